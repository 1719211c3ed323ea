//! A port's current TLS configuration, which is reloaded when its files change.

use std::ops::Range;
use std::sync::Arc;

use arc_swap::ArcSwap;
use dmq_api::crypto;
use dmq_api::rest::security::{TlsMode, TlsResponse, fingerprint};
use rustls::client::Resumption;
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ServerConfig};

use super::files::Contents;
use super::validity::validity;
use super::{Material, MemberVerifier, TlsFileError, expiry};
use crate::config::TlsFiles;
use crate::config::{Reloads, TlsConfig};
use crate::identity::NodeIdentity;

/// Builds the TLS configuration for one kind of port.
type MakeKeys = fn(&TlsFiles, &NodeIdentity, &Material) -> Result<Keys, TlsFileError>;

/// Reloadable TLS state for one port.
pub struct PortTls {
    pub config: TlsConfig,
    pub own: NodeIdentity,
    make: MakeKeys,
    now: ArcSwap<Loaded>,
}

/// The state built from one version of the files.
struct Loaded {
    keys: Keys,
    report: TlsResponse,
    validity: Option<Range<u64>>,
    /// Validity period of the issuer in the chain that expires first.
    chain_validity: Option<Range<u64>>,
    authority_validity: Option<Range<u64>>,
    /// Whether the certificate appears to be renewed automatically: its file is a symlink, as in a
    /// Kubernetes volume, or it replaced a short-lived one.
    is_auto_renewed: bool,
    /// Whether other nodes would have accepted this or any earlier version of the files.
    has_worked: bool,
}

/// Server and client configurations built from the same files.
pub(crate) struct Keys {
    pub server_config: Arc<ServerConfig>,
    /// Used to connect to the same port on other nodes. `None` if nodes never connect to that port.
    pub client_config: Option<ClientConfig>,
    /// The reason why other nodes would reject this certificate, if any.
    pub fault: Option<String>,
}

impl PortTls {
    /// Loads the files. Returns `None` if TLS is disabled.
    pub(crate) fn open(
        config: Option<&TlsConfig>,
        own: &NodeIdentity,
        make: MakeKeys,
    ) -> Result<Option<Arc<Self>>, TlsFileError> {
        let Some(config) = config else {
            return Ok(None);
        };
        let now = load(config, own, make, &config.files.read()?)?;
        warn_of_fault(config, &now.keys);
        Ok(Some(Arc::new(Self {
            config: config.clone(),
            own: own.clone(),
            make,
            now: ArcSwap::from_pointee(now),
        })))
    }

    /// Returns the configuration for the next inbound connection.
    pub fn server_config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.now.load().keys.server_config)
    }

    /// Returns the configuration for the next connection to another node.
    pub fn client_config(&self) -> Option<ClientConfig> {
        self.now.load().keys.client_config.clone()
    }

    /// Returns the TLS mode and the fingerprints in use.
    pub fn report(&self) -> TlsResponse {
        self.now.load().report.clone()
    }

    /// Returns the validity period of the current certificate.
    pub(crate) fn validity(&self) -> Option<Range<u64>> {
        self.now.load().validity.clone()
    }

    /// Describes each certificate in use that expires soon. `now` is a Unix timestamp in seconds.
    pub fn expiring(&self, now: u64) -> Vec<String> {
        let (loaded, files) = (self.now.load(), &self.config.files);
        let own = Some(&files.certificate);
        let all = [
            (own, "the certificate", &loaded.validity),
            (own, "a CA certificate in the chain", &loaded.chain_validity),
            (
                files.authorities.as_ref(),
                "every CA certificate",
                &loaded.authority_validity,
            ),
        ];
        let described = all.into_iter().filter_map(|(file, which, valid)| {
            let warning = expiry::warning(valid.as_ref()?, loaded.is_auto_renewed, now)?;
            Some(
                file?
                    .unusable(format!("{which} {warning}; renew it"))
                    .to_string(),
            )
        });
        described.collect()
    }

    /// Reloads the files whenever they change, without affecting open connections. `what`
    /// identifies the files in the log.
    pub async fn follow(&self, what: &'static str, reloads: Reloads) {
        let files = self.config.files.clone();
        reloads
            .follow(what, move || files.read(), |contents| self.take(contents))
            .await;
    }

    /// Applies these file contents to new connections.
    ///
    /// # Errors
    /// Fails if the contents are invalid or would break a working certificate. A change to the
    /// trusted CAs takes effect even if it breaks the certificate.
    pub fn take(&self, contents: &Contents) -> Result<(), TlsFileError> {
        let mut now = load(&self.config, &self.own, self.make, contents)?;
        let before = self.now.load();
        // Never replace a working certificate with a broken one, unless the CAs changed: removing a
        // CA must not be delayed.
        let still_works =
            before.keys.fault.is_none() && before.report.authorities == now.report.authorities;
        if let Some(fault) = now.keys.fault.as_ref().filter(|_| still_works) {
            return Err(self.config.files.certificate.unusable(fault));
        }
        if before.keys.fault != now.keys.fault {
            warn_of_fault(&self.config, &now.keys);
        }
        let is_renewal =
            before.is_auto_renewed || before.report.certificate != now.report.certificate;
        now.is_auto_renewed |=
            is_renewal && before.validity.as_ref().is_some_and(expiry::is_short_lived);
        now.has_worked |= before.has_worked;
        let broken = now.keys.fault.clone().filter(|_| now.has_worked);
        self.now.store(Arc::new(now));
        broken.map_or(Ok(()), |fault| {
            Err(self.config.files.certificate.unusable(fault))
        })
    }
}

fn warn_of_fault(config: &TlsConfig, keys: &Keys) {
    if let Some(reason) = &keys.fault {
        let setting = config.files.certificate.setting;
        tracing::warn!(
            setting,
            file = %config.files.certificate.path.display(),
            reason,
            "other nodes will reject this node's certificate"
        );
    }
}

fn load(
    config: &TlsConfig,
    own: &NodeIdentity,
    make: MakeKeys,
    contents: &Contents,
) -> Result<Loaded, TlsFileError> {
    let material = config.files.material(contents)?;
    let keys = make(&config.files, own, &material)?;
    let report = TlsResponse {
        mode: if config.is_required {
            TlsMode::Required
        } else {
            TlsMode::Permissive
        },
        certificate: material.chain.first().map(|leaf| fingerprint(leaf)),
        authorities: material.trusted.iter().map(|ca| fingerprint(ca)).collect(),
    };
    let issuers = material.chain.iter().skip(1).filter_map(validity);
    Ok(Loaded {
        has_worked: keys.fault.is_none(),
        keys,
        report,
        validity: material.chain.first().and_then(validity),
        chain_validity: issuers.min_by_key(|valid| valid.end),
        authority_validity: material.authority_validity,
        is_auto_renewed: config.files.certificate.path.is_symlink(),
    })
}

/// Session resumption is disabled on both sides, because the trusted CAs may have changed since the
/// last connection.
pub(crate) fn server_config(
    key: CertifiedKey,
    client_verifier: Arc<dyn ClientCertVerifier>,
    protocols: &[&[u8]],
) -> Arc<ServerConfig> {
    let mut config = ServerConfig::builder_with_provider(crypto::provider())
        .with_safe_default_protocol_versions()
        .expect("ring should support TLS 1.2 and 1.3")
        .with_client_cert_verifier(client_verifier)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(key)));
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
    Arc::new(config)
}

impl TlsFiles {
    /// Builds a verifier from the CA file or, if there is none, from the node's own chain.
    pub(crate) fn members(&self, material: &Material) -> Result<MemberVerifier, TlsFileError> {
        let members = match self.authorities {
            Some(_) => MemberVerifier::new(Arc::clone(&material.authorities)),
            None => MemberVerifier::of_own_chain(&material.chain),
        };
        members.map_err(|reason| self.untrusted(reason))
    }

    /// Builds the server configuration for the given ALPN protocols.
    pub(crate) fn server_config(
        &self,
        material: &Material,
        client_verifier: Arc<dyn ClientCertVerifier>,
        protocols: &[&[u8]],
    ) -> Result<Arc<ServerConfig>, TlsFileError> {
        let (chain, key) = (material.chain.clone(), material.key.clone_key());
        let key = CertifiedKey::from_der(chain, key, &crypto::provider());
        let key = key.map_err(|error| self.unfit(&error))?;
        Ok(server_config(key, client_verifier, protocols))
    }

    /// Builds the client configuration, which presents the certificate in `own`. The caller must
    /// check the server's names after the handshake.
    pub(crate) fn client_config(
        &self,
        members: MemberVerifier,
        own: Option<&Material>,
    ) -> Result<ClientConfig, TlsFileError> {
        let client_config = crypto::client_builder()
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(members));
        let mut client_config = match own {
            Some(own) => client_config
                .with_client_auth_cert(own.chain.clone(), own.key.clone_key())
                .map_err(|error| self.unfit(&error))?,
            None => client_config.with_no_client_auth(),
        };
        client_config.resumption = Resumption::disabled();
        client_config.enable_sni = false;
        Ok(client_config)
    }

    /// Builds an error for the file that supplies the trusted CAs.
    pub(crate) fn untrusted(&self, reason: impl std::fmt::Display) -> TlsFileError {
        self.authorities
            .as_ref()
            .unwrap_or(&self.certificate)
            .unusable(reason)
    }

    fn unfit(&self, error: &rustls::Error) -> TlsFileError {
        self.key.unusable(format!(
            "the key does not work with the certificate: {error}"
        ))
    }
}
