//! Verifies the certificates of Kafka clients. `webpki` decides, unless the client's certificate is
//! X.509 v1 or has `CA:TRUE`. It supports neither, so `pkix_path` validates those chains.
//! Either way, the path must also pass the checks in `restrictions`.

use std::cell::Cell;
use std::sync::Arc;

use dmq_api::crypto;
use pkix_path::{SignatureVerifier, TrustAnchor, ValidationPolicy};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{CryptoProvider, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, PeerMisbehaved,
    RootCertStore, SignatureScheme,
};
use webpki::{EndEntityCert, KeyUsage, VerifiedPath};
use x509_cert::Certificate;
use x509_cert::der::oid::db::rfc5280::ID_KP_CLIENT_AUTH;
use x509_cert::der::{Decode as _, Encode as _};
use x509_cert::ext::pkix::ExtendedKeyUsage;
use x509_cert::spki::{AlgorithmIdentifierRef, SubjectPublicKeyInfoRef};

use super::algorithms::{self, ALGORITHMS};
use super::leaf::{Leaf, content, decode, malformed};
use super::restrictions::{self, Violation, may_issue};

/// The limit of `webpki`: a client's certificate and six intermediates.
const PATH_LENGTH_MAX: usize = 7;

/// A reason to reject a certificate, for which `rustls` has no error.
#[derive(Debug, thiserror::Error)]
pub(super) enum Defect {
    #[error(
        "the key type of the certificate is not supported; reissue it for an RSA key of 2048 to \
         8192 bits, or a P-256, P-384, P-521 or Ed25519 key"
    )]
    UnsupportedKey,
    #[error(
        "the extended key usage of the certificate or an intermediate does not allow this use; \
         reissue it with extendedKeyUsage=serverAuth,clientAuth"
    )]
    NotForClients,
    #[error(
        "the certificate names itself as its issuer, but is not in the truststore \
         (tls.kafka.ca-file); add it there if it is self-signed, or else add its CA to the \
         client's keystore"
    )]
    SelfIssued,
    #[error("the chain is invalid ({0}); reissue the certificate within the limits of its CAs")]
    Path(pkix_path::Error),
}

impl From<Defect> for Error {
    fn from(defect: Defect) -> Self {
        other(defect)
    }
}

fn other(error: impl std::error::Error + Send + Sync + 'static) -> Error {
    CertificateError::Other(OtherError(Arc::new(error))).into()
}

/// Accepts the clients whose certificates are valid, and are trusted or come from a trusted CA.
#[derive(Debug)]
pub struct ClientVerifier {
    trusted: Vec<CertificateDer<'static>>,
    webpki: Arc<dyn ClientCertVerifier>,
    all: Roots,
    /// Both libraries let any root issue certificates. A client that is trusted for itself could
    /// then act as any principal, so other clients must also have a path to one of these.
    authorities: Roots,
    is_mandatory: bool,
}

/// The same roots for both libraries.
#[derive(Debug)]
struct Roots {
    store: Arc<RootCertStore>,
    anchors: Vec<TrustAnchor>,
}

impl ClientVerifier {
    /// Unless `is_mandatory` is set, a client may connect without a certificate.
    ///
    /// # Errors
    /// Fails if `trusted` is empty, or has a malformed certificate.
    pub fn new(trusted: &[CertificateDer<'_>], is_mandatory: bool) -> Result<Self, Error> {
        let trusted: Vec<_> = trusted.iter().map(|it| it.clone().into_owned()).collect();
        let authorities: Vec<_> = trusted.iter().filter(|it| may_issue(it)).cloned().collect();
        let all = Roots::new(&trusted)?;
        let provider = Arc::new(CryptoProvider {
            signature_verification_algorithms: *ALGORITHMS,
            ..CryptoProvider::clone(&crypto::provider())
        });
        let builder = WebPkiClientVerifier::builder_with_provider(Arc::clone(&all.store), provider);
        let webpki = builder.build();
        Ok(Self {
            webpki: webpki.map_err(|error| Error::General(error.to_string()))?,
            all,
            authorities: Roots::new(&authorities)?,
            trusted,
            is_mandatory,
        })
    }

    fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        // As in Java, the restrictions do not apply to a certificate that is trusted for itself.
        let is_pinned = self.trusted.iter().any(|it| it[..] == leaf[..]);
        match self.webpki.verify_client_cert(leaf, others, now) {
            Ok(_) if is_pinned => Ok(()),
            Ok(_) => self
                .authorities
                .find_allowed_path(leaf, others, now)
                .map_err(other),
            Err(error) if is_unsupported_by_webpki(&error) => {
                let mut chain = vec![decode(leaf)?];
                let issuers = others.iter().take(PATH_LENGTH_MAX - 1);
                chain.extend(issuers.map_while(|issuer| decode(issuer).ok()));
                self.all.validate(&chain, now)?;
                if is_pinned {
                    return Ok(());
                }
                let length = self.authorities.validate(&chain, now);
                let length = length.map_err(|_| other(Violation::RootUsage))?;
                restrictions::check(leaf, &others[..length - 1]).map_err(other)
            }
            Err(error) => Err(error),
        }
    }
}

impl Roots {
    fn new(trusted: &[CertificateDer<'_>]) -> Result<Self, Error> {
        let mut store = RootCertStore::empty();
        for certificate in trusted {
            store.add(certificate.clone())?;
        }
        // A CA that only `webpki` can parse remains usable for the certificates that it verifies.
        let anchors = trusted.iter().filter_map(|certificate| {
            TrustAnchor::try_from(Certificate::from_der(certificate).ok()?).ok()
        });
        Ok(Self {
            store: Arc::new(store),
            anchors: anchors.collect(),
        })
    }

    /// Searches a chain that `rustls` has accepted, because `rustls` does not return the path. What
    /// the client sent can have unrelated certificates, and more than one path.
    fn find_allowed_path(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Violation> {
        let violation = Cell::new(None);
        let check = |path: &VerifiedPath<'_>| {
            let issuers = path.intermediate_certificates();
            let issuers: Vec<_> = issuers.map(webpki::Cert::der).collect();
            restrictions::check(leaf, &issuers).map_err(|found| {
                violation.set(Some(found));
                webpki::Error::UnknownIssuer
            })
        };
        let client = EndEntityCert::try_from(leaf).map_err(|_| Violation::Malformed)?;
        let path = client.verify_for_usage(
            ALGORITHMS.all,
            &self.store.roots,
            others,
            now,
            KeyUsage::client_auth(),
            None,
            Some(&check),
        );
        match path {
            Ok(_) => Ok(()),
            Err(_) => Err(violation.take().unwrap_or(Violation::RootUsage)),
        }
    }

    /// Validates the chain in the order in which it was sent, and returns the length of the path.
    /// Any certificate may be the last that matters, because a client also sends its root, and an
    /// intermediate may be trusted.
    fn validate(&self, chain: &[Certificate], now: UnixTime) -> Result<usize, Error> {
        let policy = ValidationPolicy::new(now.as_secs());
        let mut first_error = None;
        for path in (1..=chain.len()).map(|length| &chain[..length]) {
            let signatures = Signatures::default();
            match pkix_path::validate_path(path, &self.anchors, &policy, &signatures) {
                Ok(_) => return path.iter().try_for_each(check_usage).map(|()| path.len()),
                Err(pkix_path::Error::NoTrustedPath) => {}
                Err(error) => {
                    first_error.get_or_insert_with(|| translate(error, path, &signatures, now));
                }
            }
        }
        let leaf = chain.first().map(|leaf| &leaf.tbs_certificate);
        Err(first_error.unwrap_or_else(|| match leaf {
            Some(leaf) if leaf.subject == leaf.issuer => Defect::SelfIssued.into(),
            _ => CertificateError::UnknownIssuer.into(),
        }))
    }
}

/// RFC 5280 leaves the extended key usage to the application. This is the rule of `webpki`.
fn check_usage(certificate: &Certificate) -> Result<(), Error> {
    let usage = certificate.tbs_certificate.get::<ExtendedKeyUsage>();
    match usage.map_err(malformed)? {
        Some((_, usage)) if !usage.0.contains(&ID_KP_CLIENT_AUTH) => {
            Err(Defect::NotForClients.into())
        }
        _ => Ok(()),
    }
}

/// Converts an error, so that both libraries give the same alert and explanation.
fn translate(
    error: pkix_path::Error,
    path: &[Certificate],
    signatures: &Signatures,
    time: UnixTime,
) -> Error {
    use pkix_path::Error as Path;
    let defect = match error {
        Path::ValidityPeriod { index } => {
            let dates = path[index].tbs_certificate.validity;
            let [not_before, not_after] = [dates.not_before, dates.not_after]
                .map(|date| UnixTime::since_unix_epoch(date.to_unix_duration()));
            if time < not_before {
                CertificateError::NotValidYetContext { time, not_before }
            } else {
                CertificateError::ExpiredContext { time, not_after }
            }
        }
        Path::SignatureInvalid { .. } => match signatures.unsupported.take() {
            Some(id) => CertificateError::UnsupportedSignatureAlgorithmContext {
                signature_algorithm_id: id,
                supported_algorithms: Vec::new(),
            },
            None => CertificateError::BadSignature,
        },
        Path::ChainBroken { .. } => CertificateError::UnknownIssuer,
        Path::NotCA { .. } => return other(webpki::Error::EndEntityUsedAsCa),
        Path::KeyUsageMissing { .. } => return other(Violation::IntermediateUsage),
        Path::UnhandledCriticalExtension { .. } => {
            return other(webpki::Error::UnsupportedCriticalExtension);
        }
        error => return Defect::Path(error).into(),
    };
    defect.into()
}

/// Gives `pkix_path` the algorithms that `webpki` uses.
#[derive(Default)]
struct Signatures {
    /// The algorithm that was missing, which the library's error cannot express.
    unsupported: Cell<Option<Vec<u8>>>,
}

impl SignatureVerifier for Signatures {
    fn verify_signature(
        &self,
        algorithm: AlgorithmIdentifierRef<'_>,
        key: SubjectPublicKeyInfoRef<'_>,
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), signature::Error> {
        let (Ok(id), Ok(key)) = (content(&algorithm), key.to_der()) else {
            return Err(signature::Error::new());
        };
        let all = ALGORITHMS.all.iter().copied();
        let candidates = all.filter(|known| known.signature_alg_id().as_ref() == id);
        let is_valid = algorithms::verify(candidates, &key.into(), message, signature);
        self.unsupported.set(is_valid.is_none().then_some(id));
        match is_valid {
            Some(true) => Ok(()),
            _ => Err(signature::Error::new()),
        }
    }
}

fn is_unsupported_by_webpki(error: &Error) -> bool {
    use webpki::Error::{CaUsedAsEndEntity, UnsupportedCertVersion};
    let Error::InvalidCertificate(CertificateError::Other(OtherError(other))) = error else {
        return false;
    };
    let error = other.downcast_ref::<webpki::Error>();
    matches!(error, Some(CaUsedAsEndEntity | UnsupportedCertVersion))
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.webpki.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        // Otherwise only the handshake's signature would fail, without a cause.
        if !algorithms::supports(&Leaf::parse(leaf)?.key) {
            return Err(Defect::UnsupportedKey.into());
        }
        self.verify(leaf, others, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let mut schemes = ALGORITHMS.mapping.iter();
        let (_, candidates) = schemes
            .find(|(scheme, _)| *scheme == signed.scheme)
            .ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
        let (candidates, key) = (candidates.iter().copied(), Leaf::parse(leaf)?.key);
        match algorithms::verify(candidates, &key, message, signed.signature()) {
            Some(true) => Ok(HandshakeSignatureValid::assertion()),
            _ => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(message, &Leaf::parse(leaf)?.key, signed, &ALGORITHMS)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ALGORITHMS.supported_schemes()
    }
}
