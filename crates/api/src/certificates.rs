//! Explains why a certificate or key is rejected, and how to fix it. The node, the operator and
//! `dmqctl` share these messages, because the TLS library's errors give neither the cause nor the
//! fix.

use std::error::Error;
use std::io;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{AlertDescription, CertificateError, OtherError};

use crate::crypto;

/// Why a certificate chain and a private key cannot be used together.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PairError {
    /// The private key is unsupported.
    #[error(
        "the key type is not supported; create an RSA key of 2048 to 4096 bits, an ECDSA P-256 \
         or P-384 key or an Ed25519 key, and issue a certificate for it"
    )]
    UnsupportedKey,
    /// The certificate and the key do not belong together. Either could be the wrong file.
    #[error(
        "the certificate does not match the private key; use a certificate and key from the same \
         pair"
    )]
    KeyMismatch,
    /// The certificate chain is invalid.
    #[error("{0}")]
    Certificate(String),
}

impl PairError {
    /// The key belongs to the certificate at `index` of the chain, which is not the first.
    pub fn wrong_order(index: usize) -> Self {
        Self::Certificate(format!(
            "the chain is in the wrong order: certificate {} matches the private key; put that \
             one first, followed by the intermediate certificates",
            index + 1
        ))
    }
}

/// Checks that a TLS server can load this certificate chain and private key.
pub fn check_pair(
    chain: &[CertificateDer<'static>],
    key: &PrivateKeyDer<'_>,
) -> Result<(), PairError> {
    let key = crypto::provider()
        .key_provider
        .load_private_key(key.clone_key());
    let pair = CertifiedKey::new(chain.to_vec(), key.map_err(|_| PairError::UnsupportedKey)?);
    let (Err(error), Some(public)) = (pair.keys_match(), pair.key.public_key()) else {
        return Ok(());
    };
    // Searching the raw bytes finds the key even in a certificate that rustls cannot parse.
    let public: &[u8] = &public;
    let has_key = |der: &CertificateDer<'_>| der.windows(public.len()).any(|part| part == public);
    Err(match (chain.iter().position(has_key), &error) {
        (Some(at @ 1..), _) => PairError::wrong_order(at),
        (_, rustls::Error::InconsistentKeys(_)) => PairError::KeyMismatch,
        _ => PairError::Certificate(describe(&error)),
    })
}

/// Returns the explanation from [`explain`], falling back to the error's own message.
pub fn describe(error: &(dyn Error + 'static)) -> String {
    explain(error).map_or_else(|| error.to_string(), str::to_owned)
}

/// Returns the cause and the fix if the error's source chain contains a known certificate error.
pub fn explain(error: &(dyn Error + 'static)) -> Option<&'static str> {
    match tls_error(error)? {
        rustls::Error::InvalidCertificate(defect) => of_certificate(defect),
        _ => None,
    }
}

/// Returns the cause and the fix if a server ended the handshake of a command-line tool because of
/// its client certificate.
pub fn explain_rejection(error: &(dyn Error + 'static)) -> Option<&'static str> {
    let rustls::Error::AlertReceived(alert) = tls_error(error)? else {
        return None;
    };
    Some(match alert {
        AlertDescription::CertificateRequired => {
            "the server requires a client certificate; pass one with --cert-file and --key-file"
        }
        AlertDescription::CertificateExpired => {
            "the server rejected the client certificate because it has expired or is not valid \
             yet; renew it, or check the clock"
        }
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "the server rejected the client certificate because it does not trust the issuer; use \
             a certificate from a CA in tls.server.ca-file, followed by any intermediates"
        }
        AlertDescription::BadCertificate
        | AlertDescription::CertificateUnknown
        | AlertDescription::UnsupportedCertificate => {
            "the server rejected the client certificate; check that it allows client \
             authentication and is not a CA certificate, or see the node's log for the cause"
        }
        _ => return None,
    })
}

fn tls_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    if let Some(found) = error.downcast_ref::<rustls::Error>() {
        return Some(found);
    }
    // `io::Error::source` skips the wrapped error, so unwrap it explicitly.
    match error
        .downcast_ref::<io::Error>()
        .and_then(io::Error::get_ref)
    {
        Some(wrapped) => tls_error(wrapped),
        None => tls_error(error.source()?),
    }
}

fn of_certificate(defect: &CertificateError) -> Option<&'static str> {
    Some(match defect {
        CertificateError::ExpiredContext { .. } => "the certificate has expired; renew it",
        CertificateError::NotValidYetContext { .. } => {
            "the certificate is not valid yet; check the clock"
        }
        CertificateError::BadEncoding => {
            "the data is not a valid X.509 certificate; export it again in PEM format"
        }
        CertificateError::BadSignature => {
            "the certificate was not signed by the trusted CA, although the issuer name matches; \
             check that the CA file contains the CA that issued the certificate"
        }
        CertificateError::InvalidPurposeContext { .. } => {
            "the extended key usage of the certificate does not allow this use; reissue it with \
             extendedKeyUsage=serverAuth,clientAuth"
        }
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "the signature algorithm of the certificate or the key type of its CA is not \
             supported; sign it with SHA-256, by a CA with an RSA, P-256, P-384 or Ed25519 key"
        }
        CertificateError::Other(OtherError(other)) => {
            return of_webpki(other.downcast_ref::<webpki::Error>()?);
        }
        _ => return None,
    })
}

fn of_webpki(defect: &webpki::Error) -> Option<&'static str> {
    Some(match defect {
        webpki::Error::CaUsedAsEndEntity => {
            "the certificate is a CA certificate (CA:TRUE), which cannot identify a server or \
             client; reissue it with basicConstraints=critical,CA:FALSE"
        }
        webpki::Error::EndEntityUsedAsCa => {
            "an intermediate certificate is not a CA certificate; reissue it with \
             basicConstraints=critical,CA:TRUE"
        }
        webpki::Error::UnsupportedCertVersion => {
            "the certificate is X.509 v1, and v3 is required; reissue it with a subjectAltName \
             extension (openssl x509 -req -extfile)"
        }
        webpki::Error::UnsupportedCriticalExtension => {
            "the certificate has a critical extension that is not supported; reissue it without \
             that extension"
        }
        webpki::Error::NameConstraintViolation | webpki::Error::PathLenConstraintViolated => {
            "the chain violates a name or path length constraint; reissue the certificate within \
             the limits of its CAs"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn certificate_error_is_found_inside_nested_io_errors() {
        let defect = OtherError(Arc::new(webpki::Error::CaUsedAsEndEntity));
        let error = rustls::Error::InvalidCertificate(CertificateError::Other(defect));
        let error = io::Error::other(io::Error::other(error));
        assert!(describe(&error).contains("CA:FALSE"), "{error}");
        assert_eq!(describe(&io::Error::other("reset")), "reset");
    }

    #[test]
    fn alert_about_a_missing_client_certificate_names_the_flags() {
        let alert = rustls::Error::AlertReceived(AlertDescription::CertificateRequired);
        let error = io::Error::other(alert);
        assert!(explain_rejection(&error).unwrap().contains("--cert-file"));
        assert_eq!(explain(&error), None);
    }
}
