//! What one pass saw of certificates and accounts. Keys and tokens are not part of it: certificates are known by their fingerprints.

use std::collections::{BTreeMap, BTreeSet};

use dmq_api::rest::security::TlsMode;
use dmq_crd::names::annotation;
use dmq_crd::{Certificates, Port, TokenRole};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

/// Certificates and accounts of one quorum.
#[derive(Clone, Debug, Default)]
pub struct Security {
    /// What the template of the StatefulSet says. `None` without a StatefulSet.
    pub template: Option<Protection>,
    /// What each pod was made with, by ordinal.
    pub pods: BTreeMap<i32, Protection>,
    /// When each pod was told last that a Secret has changed.
    pub told: BTreeMap<i32, Timestamp>,
    /// The ports that have TLS or should have it. Empty until the cluster id is written down.
    pub ports: BTreeMap<Port, PortSecrets>,
    /// The Secrets of `spec.auth`. `None` until the cluster id is written down.
    pub accounts: Option<AccountSecrets>,
}

impl Security {
    /// Whether the template or a pod has TLS on this port.
    pub fn has_tls(&self, port: Port) -> bool {
        let mut all = self.template.iter().chain(self.pods.values());
        all.any(|protection| protection.mode(port) != TlsMode::Disabled)
    }
}

/// What a node is started with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Protection {
    /// TLS between the nodes.
    pub peers: TlsMode,
    /// TLS for REST.
    pub clients: TlsMode,
    /// Callers need an account.
    pub accounts: bool,
}

impl Protection {
    /// What the annotation of a pod or a template says.
    pub fn of(meta: &ObjectMeta) -> Self {
        let text = meta
            .annotations
            .as_ref()
            .and_then(|all| all.get(annotation::PROTECTION));
        text.and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default()
    }

    /// The mode of a port.
    pub fn mode(self, port: Port) -> TlsMode {
        match port {
            Port::Peers => self.peers,
            Port::Clients => self.clients,
        }
    }
}

/// The Secrets of one port.
#[derive(Clone, Debug)]
pub struct PortSecrets {
    /// The spec, with its defaults.
    pub spec: Certificates,
    /// The names that the certificate should have.
    pub names: BTreeSet<String>,
    /// Where the next certificate comes from.
    pub source: Source,
    /// The Certificate for cert-manager is missing or outdated.
    pub needs_request: bool,
    /// The Secret that the pods mount. `None`: it is missing or cannot be used.
    pub mounted: Option<Bundle>,
    /// The authorities in `<name>-client-ca`, and since when. Always `None` for the peers.
    pub published: Option<(BTreeSet<String>, Timestamp)>,
}

/// Where the next certificate comes from.
#[derive(Clone, Debug)]
pub enum Source {
    /// The operator's authority. `None`: it is missing or cannot be used.
    Own(Option<Certificate>),
    /// The Secret of cert-manager or of the user, or why it cannot be used.
    Given(Result<Bundle, String>),
}

/// A certificate whose key is known, and the trusted authorities.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bundle {
    /// The certificate.
    pub leaf: Certificate,
    /// The one of the authorities that it comes from.
    pub signer: Certificate,
    /// Fingerprints of all authorities.
    pub authorities: BTreeSet<String>,
}

/// A certificate of the nodes or of an authority.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// Its fingerprint, as the nodes report it.
    pub fingerprint: String,
    /// When it becomes valid.
    pub not_before: Timestamp,
    /// When it expires, or an intermediate certificate does.
    pub not_after: Timestamp,
    /// Its DNS names and URIs.
    pub names: BTreeSet<String>,
}

/// The Secrets of `spec.auth`.
#[derive(Clone, Debug)]
pub struct AccountSecrets {
    /// Tokens that the spec asks for and that do not exist.
    pub missing_tokens: Vec<TokenRole>,
    /// Fingerprint of the file that the nodes should have. `None`: no file can be made.
    pub wanted: Option<String>,
    /// Why the user's accounts cannot be used.
    pub problem: Option<String>,
    /// Fingerprint of the file that the pods mount.
    pub mounted: Option<String>,
}
