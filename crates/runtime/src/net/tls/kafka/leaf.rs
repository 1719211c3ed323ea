//! Reads the subject and the public key of a certificate of any X.509 version.

use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer};
use rustls::{CertificateError, Error};
use x509_cert::Certificate;
use x509_cert::der::asn1::AnyRef;
use x509_cert::der::{self, Decode as _, Encode};

/// The identity in a certificate. Reading it verifies nothing.
pub struct Leaf {
    subject: Vec<u8>,
    pub(super) key: SubjectPublicKeyInfoDer<'static>,
}

impl Leaf {
    /// # Errors
    /// Fails if the certificate is malformed.
    pub fn parse(certificate: &CertificateDer<'_>) -> Result<Self, Error> {
        if let Ok(parsed) = webpki::EndEntityCert::try_from(certificate) {
            return Ok(Self {
                subject: parsed.subject().to_vec(),
                key: parsed.subject_public_key_info(),
            });
        }
        let parsed = decode(certificate)?.tbs_certificate;
        let key = parsed.subject_public_key_info.to_der();
        Ok(Self {
            subject: content(&parsed.subject).map_err(malformed)?,
            key: key.map_err(malformed)?.into(),
        })
    }

    /// Returns the subject as Kafka prints it, after `User:`, or `None` if it is malformed.
    pub fn principal(&self) -> Option<String> {
        dmq_kafka::x500_name::principal(&self.subject)
    }
}

/// `pkix_path` checks a signature against its own encoding of the certificate. That must be the
/// one that the client sent, or the client could reorder parts of its subject.
pub(super) fn decode(certificate: &CertificateDer<'_>) -> Result<Certificate, Error> {
    let parsed = Certificate::from_der(certificate).map_err(malformed)?;
    if parsed.to_der().map_err(malformed)? != certificate[..] {
        return Err(CertificateError::BadEncoding.into());
    }
    Ok(parsed)
}

/// Encodes a value without its tag and length, the form in which `webpki` has it.
pub(super) fn content(value: &impl Encode) -> der::Result<Vec<u8>> {
    let encoded = value.to_der()?;
    Ok(AnyRef::from_der(&encoded)?.value().to_vec())
}

pub(super) fn malformed(_: der::Error) -> Error {
    CertificateError::BadEncoding.into()
}
