//! The TLS state of each of a node's ports, and the clients that each one accepts.

use std::ops::Range;
use std::sync::Arc;

use dmq_api::crypto;
use dmq_api::rest::security::TlsResponse;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;

use crate::config::{Config, Reloads, TlsConfig, TlsFiles};
use crate::identity::NodeIdentity;
use crate::net::tls::{Keys, Material, PortTls, TlsFileError, kafka, nodes_named, server_config};
use crate::peer::PeerTls;

/// ALPN protocol names.
const PROTOCOLS: [&[u8]; 2] = [b"http/1.1", b"http/1.0"];

/// The TLS state of all of a node's ports, shared between clones. The default is plaintext.
#[derive(Clone, Default)]
pub struct NodeTls {
    pub peers: PeerTls,
    pub server: HttpTls,
    pub management: HttpTls,
    /// `None` if the Kafka listener is disabled or uses plaintext.
    pub kafka: Option<Arc<PortTls>>,
}

/// The TLS state of one HTTP port, or `None` if TLS is disabled.
#[derive(Clone, Default)]
pub struct HttpTls(pub Option<Arc<PortTls>>);

impl NodeTls {
    /// Loads the certificates and keys of all ports.
    ///
    /// # Errors
    /// Fails if a file is unreadable or invalid. The error names the file and its config key.
    pub fn new(config: &Config, own: &NodeIdentity) -> Result<Self, TlsFileError> {
        let kafka_keys = match &config.kafka {
            Some(kafka) if !kafka.sasl_mechanisms.is_empty() => kafka_keys::<true>,
            _ => kafka_keys::<false>,
        };
        Ok(Self {
            peers: PeerTls::new(config.peer_tls.as_ref(), own)?,
            server: HttpTls::server(config.server_tls.as_ref(), own)?,
            management: HttpTls::management(config.management_tls.as_ref(), own)?,
            kafka: PortTls::open(config.kafka_tls(), own, kafka_keys)?,
        })
    }

    /// Returns the name and certificate validity period of each TLS port.
    pub fn validities(&self) -> impl Iterator<Item = (&'static str, Range<u64>)> {
        let ports = [
            ("peers", &self.peers.0),
            ("server", &self.server.0),
            ("management", &self.management.0),
            ("kafka", &self.kafka),
        ];
        ports
            .into_iter()
            .filter_map(|(name, tls)| Some((name, tls.as_ref()?.validity()?)))
    }

    /// Describes each loaded certificate that expires soon. `now` is a Unix time in seconds.
    pub fn expiring(&self, now: u64) -> Vec<String> {
        let ports = [
            &self.peers.0,
            &self.server.0,
            &self.management.0,
            &self.kafka,
        ];
        let ports = ports.into_iter().flatten();
        ports.flat_map(|port| port.expiring(now)).collect()
    }

    /// Watches the files and reloads them when they change. Open connections are unaffected.
    pub async fn follow(self, reloads: Reloads) {
        let kafka = async {
            if let Some(port) = &self.kafka {
                port.follow("tls.kafka", reloads.clone()).await;
            }
        };
        tokio::join!(
            kafka,
            self.peers.follow(reloads.clone()),
            self.server.follow("tls.server", reloads.clone()),
            self.management.follow("tls.management", reloads.clone())
        );
    }
}

impl HttpTls {
    pub fn server(config: Option<&TlsConfig>, own: &NodeIdentity) -> Result<Self, TlsFileError> {
        PortTls::open(config, own, server_keys).map(Self)
    }

    pub fn management(
        config: Option<&TlsConfig>,
        own: &NodeIdentity,
    ) -> Result<Self, TlsFileError> {
        PortTls::open(config, own, management_keys).map(Self)
    }

    /// Returns the TLS mode and the fingerprints of the loaded certificates.
    pub fn report(&self) -> TlsResponse {
        self.0.as_deref().map_or_default(PortTls::report)
    }

    async fn follow(self, what: &'static str, reloads: Reloads) {
        if let Some(port) = self.0 {
            port.follow(what, reloads).await;
        }
    }
}

/// Builds the TLS configs for the REST port. With a CA file, client certificates are optional. When
/// forwarding, this node presents its certificate only if the controller would accept it as a node
/// certificate.
fn server_keys(
    files: &TlsFiles,
    own: &NodeIdentity,
    material: &Material,
) -> Result<Keys, TlsFileError> {
    let members = files.members(material)?;
    let has_ca = files.authorities.is_some();
    let client_verifier = optional_client_verifier(files, material)?;
    let is_node = has_ca
        && nodes_named(&own.cluster, &material.chain[0]).is_ok()
        && members.check(&material.chain).is_ok();
    Ok(Keys {
        fault: members.check_as_server(&material.chain).err(),
        server_config: files.server_config(material, client_verifier, &PROTOCOLS)?,
        client_config: Some(files.client_config(members, is_node.then_some(material))?),
    })
}

/// With a CA file, the management port requires client certificates.
fn management_keys(
    files: &TlsFiles,
    _own: &NodeIdentity,
    material: &Material,
) -> Result<Keys, TlsFileError> {
    let client_verifier = match files.authorities {
        Some(_) => files.members(material)?.client_verifier(),
        None => WebPkiClientVerifier::no_client_auth(),
    };
    Ok(Keys {
        server_config: files.server_config(material, client_verifier, &PROTOCOLS)?,
        client_config: None,
        fault: None,
    })
}

/// With a CA file, the Kafka listener verifies client certificates. They are optional with SASL,
/// because a client can log in instead.
fn kafka_keys<const HAS_SASL: bool>(
    files: &TlsFiles,
    _own: &NodeIdentity,
    material: &Material,
) -> Result<Keys, TlsFileError> {
    let client_verifier: Arc<dyn ClientCertVerifier> = match files.authorities {
        Some(_) => {
            let verifier = kafka::ClientVerifier::new(&material.trusted, !HAS_SASL);
            Arc::new(verifier.map_err(|error| files.untrusted(error))?)
        }
        None => WebPkiClientVerifier::no_client_auth(),
    };
    let key = kafka::certified_key(&material.chain, &material.key);
    let key = key.map_err(|error| files.blame(&error))?;
    Ok(Keys {
        server_config: server_config(key, client_verifier, &[]),
        client_config: None,
        fault: None,
    })
}

/// With a CA file, verifies the certificates of the clients that present one.
fn optional_client_verifier(
    files: &TlsFiles,
    material: &Material,
) -> Result<Arc<dyn ClientCertVerifier>, TlsFileError> {
    if files.authorities.is_none() {
        return Ok(WebPkiClientVerifier::no_client_auth());
    }
    WebPkiClientVerifier::builder_with_provider(
        Arc::clone(&material.authorities),
        crypto::provider(),
    )
    .allow_unauthenticated()
    .build()
    .map_err(|error| files.untrusted(error))
}
