//! Connection settings for the nodes of one quorum: each pod's URL scheme, the CAs of the REST
//! port, and the token.

mod token;

use std::collections::BTreeSet;
use std::sync::Arc;

use dmq_api::client::{Client, ClientError};
use dmq_api::crypto;
use dmq_api::rest::security::TlsMode;
use dmq_crd::names::{self, key};
use dmq_crd::{DmqMetadataCluster, Port};
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{Api, ResourceExt as _};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, SignatureScheme};

pub use self::token::Token;
use crate::certificates::{certificates, store, verify, verify_host};
use crate::desired::service_host;
use crate::error::{Error, ErrorContext as _};
use crate::observed::Protection;

/// TLS settings and credentials for the nodes of one quorum. The default is plaintext with no
/// token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Access {
    trust: Option<Arc<Trust>>,
    /// Only set if reads require it, because a deleted pod's IP may have been reassigned to an
    /// untrusted pod.
    token: Option<Token>,
}

/// Verifies a quorum's REST certificate against its Service name, whichever address is dialled.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Trust {
    host: String,
    authorities: Vec<CertificateDer<'static>>,
    /// The certificate in the pods' Secret. It is accepted even after it expires, or the operator
    /// would report the quorum as lost.
    mounted: CertificateDer<'static>,
}

impl Access {
    /// Reads the TLS settings and credentials that these pods require.
    pub async fn read(
        client: &kube::Client,
        cluster: &DmqMetadataCluster,
        pods: &[Pod],
        token: Option<&Token>,
    ) -> Result<Self, Error> {
        let has_accounts = pods
            .iter()
            .any(|pod| Protection::of(&pod.metadata).accounts);
        let token = token.filter(|_| has_accounts).cloned();
        if pods_with_tls(pods).is_empty() {
            return Ok(Self { trust: None, token });
        }
        let secrets: Api<Secret> = Api::namespaced(client.clone(), cluster.in_namespace());
        let name = names::mounted_certificate(cluster.instance(), Port::Clients);
        let secret = secrets
            .get_opt(&name)
            .await
            .doing(format!("reading Secret {name}"))?;
        let trust = secret.and_then(|secret| Trust::of(&secret, service_host(cluster)));
        Ok(Self {
            trust: trust.map(Arc::new),
            token,
        })
    }

    /// Builds a client that tries `url` first.
    pub fn client(&self, url: &str) -> Result<Client, ClientError> {
        let mut client = Client::new([url])?;
        if let Some(trust) = self.trust.clone() {
            let tls = crypto::client_builder()
                .dangerous()
                .with_custom_certificate_verifier(trust);
            client = client.with_tls(tls.with_no_client_auth())?;
        }
        match &self.token {
            Some(token) => client.with_token(token.reveal()),
            None => Ok(client),
        }
    }
}

/// Returns the names of the pods that accept TLS on the REST port.
pub fn pods_with_tls(pods: &[Pod]) -> BTreeSet<String> {
    let with_tls = pods
        .iter()
        .filter(|pod| Protection::of(&pod.metadata).clients != TlsMode::Disabled);
    with_tls.map(Pod::name_any).collect()
}

impl Trust {
    fn of(secret: &Secret, host: String) -> Option<Self> {
        Some(Self {
            host,
            authorities: certificates(secret, key::AUTHORITIES).ok()?,
            mounted: certificates(secret, key::CERTIFICATE)
                .ok()?
                .into_iter()
                .next()?,
        })
    }
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _address: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if *leaf != self.mounted {
            let authorities = store(&self.authorities).map_err(rustls::Error::General)?;
            verify(leaf, intermediates, &authorities, now)?;
            verify_host(leaf, &self.host)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, leaf, signature, &algorithms())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, leaf, signature, &algorithms())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        algorithms().supported_schemes()
    }
}

fn algorithms() -> WebPkiSupportedAlgorithms {
    crypto::provider().signature_verification_algorithms
}

#[cfg(test)]
mod tests {
    use jiff::{SignedDuration, Timestamp};
    use rustls::pki_types::pem::PemObject as _;

    use super::*;
    use crate::certificates::{InSecret as _, Pair, issue, new_authority};
    use crate::fixture::secret;

    #[test]
    fn verifier_accepts_only_this_quorums_certificates() {
        let now = Timestamp::now();
        let long_ago = now - SignedDuration::from_hours(100);
        let [ours, theirs] = ["ours", "theirs"].map(|name| new_authority(name, 9, now).unwrap());
        let made = |by, host: &str, at| issue(by, &[host.to_owned()].into(), 1, at).unwrap();
        let expired = made(&ours, "meta.n.svc", long_ago);
        let trust = Trust::of(
            &secret(&expired.with(&ours.certificate)),
            "meta.n.svc".to_owned(),
        )
        .unwrap();
        let accepts = |pair: &Pair| {
            let leaf = CertificateDer::from_pem_slice(pair.certificate.as_bytes()).unwrap();
            let address = ServerName::try_from("127.0.0.1").unwrap();
            trust
                .verify_server_cert(&leaf, &[], &address, &[], UnixTime::now())
                .is_ok()
        };
        assert!(
            accepts(&expired),
            "the mounted certificate should be accepted"
        );
        assert!(accepts(&made(&ours, "meta.n.svc", now)));
        assert!(!accepts(&made(&ours, "meta.n.svc", long_ago)));
        assert!(!accepts(&made(&ours, "other.n.svc", now)));
        assert!(!accepts(&made(&theirs, "meta.n.svc", now)));
    }
}
