//! Verification of the certificates that quorum members present to each other.

use std::sync::Arc;

use dmq_api::certificates::describe;
use dmq_api::crypto;
use dmq_metadata::ClusterId;
use dmq_raft::NodeId;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

/// Maximum number of names listed in an error, since a certificate may have hundreds.
const NAMES_SHOWN: usize = 3;

/// Accepts any currently valid certificate from a trusted CA. [`nodes_named`] checks its names
/// after the handshake. Host names and IP addresses are ignored because pod addresses change.
#[derive(Debug)]
pub(crate) struct MemberVerifier {
    authorities: Arc<RootCertStore>,
    client_verifier: Arc<dyn ClientCertVerifier>,
    provider: Arc<CryptoProvider>,
    /// This node's own certificate, which other nodes may share. It is accepted without a trusted
    /// issuer.
    own: Option<CertificateDer<'static>>,
}

/// Returns the nodes of `cluster` that a certificate identifies through URIs such as
/// `dmq://<cluster id>/node/2`.
///
/// # Errors
/// Fails if there are none. The message lists the names that the certificate does contain.
pub fn nodes_named(
    cluster: &ClusterId,
    certificate: &CertificateDer<'_>,
) -> Result<Vec<NodeId>, String> {
    let parsed = webpki::EndEntityCert::try_from(certificate).map_err(|error| error.to_string())?;
    let prefix = format!("dmq://{cluster}/node/");
    let nodes = parsed
        .valid_uri_names()
        .filter_map(|name| name.strip_prefix(&prefix)?.parse().ok());
    let nodes: Vec<NodeId> = nodes.map(NodeId).collect();
    if nodes.is_empty() {
        let names = parsed.valid_uri_names().chain(parsed.valid_dns_names());
        let names: Vec<&str> = names.take(NAMES_SHOWN).collect();
        let names = if names.is_empty() {
            "none".to_owned()
        } else {
            names.join(", ")
        };
        return Err(format!(
            "the certificate must have the URI {prefix}<node id>; names found: {names}"
        ));
    }
    Ok(nodes)
}

impl MemberVerifier {
    /// Creates a verifier that trusts the given CAs.
    pub(crate) fn new(authorities: Arc<RootCertStore>) -> Result<Self, String> {
        let client_verifier = WebPkiClientVerifier::builder_with_provider(
            Arc::clone(&authorities),
            crypto::provider(),
        );
        Ok(Self {
            authorities,
            client_verifier: client_verifier.build().map_err(|error| error.to_string())?,
            provider: crypto::provider(),
            own: None,
        })
    }

    /// Creates a verifier for a port without a CA file. It trusts this node's own certificate and
    /// the CAs in its chain.
    pub(crate) fn of_own_chain(chain: &[CertificateDer<'static>]) -> Result<Self, String> {
        let mut authorities = RootCertStore::empty();
        authorities.add_parsable_certificates(chain.iter().cloned());
        Ok(Self {
            own: chain.first().cloned(),
            ..Self::new(Arc::new(authorities))?
        })
    }

    /// Returns the equivalent verifier for client certificates.
    pub(crate) fn client_verifier(&self) -> Arc<dyn ClientCertVerifier> {
        Arc::clone(&self.client_verifier)
    }

    /// Checks that nodes with the same CAs would currently accept this chain as a server
    /// certificate.
    pub(crate) fn check_as_server(&self, chain: &[CertificateDer<'static>]) -> Result<(), String> {
        let (leaf, others) = chain
            .split_first()
            .ok_or("the certificate chain is empty")?;
        self.verify_server(leaf, others, UnixTime::now())
            .map_err(|error| explain(&error))
    }

    /// Checks that the chain would be accepted both as a server and as a client certificate.
    pub(crate) fn check(&self, chain: &[CertificateDer<'static>]) -> Result<(), String> {
        self.check_as_server(chain)?;
        let caller =
            self.client_verifier
                .verify_client_cert(&chain[0], &chain[1..], UnixTime::now());
        caller.map(drop).map_err(|error| explain(&error))
    }

    fn verify_server(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let verified = rustls::client::verify_server_cert_signed_by_trust_anchor(
            &ParsedCertificate::try_from(leaf)?,
            &self.authorities,
            others,
            now,
            self.provider.signature_verification_algorithms.all,
        );
        // Validity and key usage are checked before the issuer, so they apply to our own
        // certificate too.
        match verified {
            Err(Error::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::BadSignature,
            )) if self.own.as_deref() == Some(&leaf[..]) => Ok(()),
            other => other,
        }
    }
}

/// Describes a verification error. The text omits the current time, so that a persistent error is
/// logged only once.
fn explain(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "the issuing CA is not in the port's ca-file; add it there, or append the \
             intermediate certificates to the certificate file"
                .to_owned()
        }
        other => describe(other),
    }
}

impl ServerCertVerifier for MemberVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify_server(leaf, others, now)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.client_verifier
            .verify_tls12_signature(message, leaf, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.client_verifier
            .verify_tls13_signature(message, leaf, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.client_verifier.supported_verify_schemes()
    }
}
