//! TLS between the nodes and for clients.

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::rule::{Says, rule, set_list};
use crate::store::SecretRef;

/// TLS between the nodes and for clients. Each has an authority of its own.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Tls {
    /// TLS between the nodes. Left out: `SelfManaged`, but a quorum that runs without TLS stays so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peers: Option<Certificates>,
    /// TLS for REST. The Secret `<name>-client-ca` has the authorities that clients must trust. Left out: plain text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<ClientTls>,
}

/// Where the certificate of a port comes from.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = rules)]
pub struct Certificates {
    /// The source of the certificate: the operator, cert-manager, or a Secret of yours. A change to or from `Disabled` restarts the
    /// nodes one by one, twice. Other changes restart nothing.
    pub mode: CertificateSource,
    /// For `CertManager`: the issuer. It must put its authority into `ca.crt`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerRef>,
    /// For `Secrets`: a Secret with `tls.crt`, `tls.key` and `ca.crt`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<SecretRef>,
    /// For `SelfManaged` and `CertManager`: the life of the certificate in days; 1 to 3650. It is renewed after two thirds.
    #[schemars(range(min = 1, max = 3650))]
    pub certificate_days: i32,
    /// For `SelfManaged`: the life of the authority in days; three times `certificateDays` to 36500. It is replaced after two thirds.
    #[schemars(range(min = 3, max = 36_500))]
    pub authority_days: i32,
}

impl Default for Certificates {
    fn default() -> Self {
        Self {
            mode: CertificateSource::SelfManaged,
            issuer_ref: None,
            secret_ref: None,
            certificate_days: 90,
            authority_days: 1825,
        }
    }
}

fn rules(schema: &mut Schema) {
    for (mode, field) in [("CertManager", "issuerRef"), ("Secrets", "secretRef")] {
        let expression =
            format!("self.mode == 'Disabled' || has(self.{field}) == (self.mode == '{mode}')");
        let message = format!("mode {mode} and {field} go together");
        rule(schema, "", expression, Says::Invalid(&message));
    }
    rule(
        schema,
        "authorityDays",
        "self.mode != 'SelfManaged' || self.authorityDays >= 3 * self.certificateDays",
        Says::Invalid(
            "authorityDays must be at least three times certificateDays: no certificate may outlive its authority",
        ),
    );
}

/// TLS for REST.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientTls {
    /// Where the certificate comes from.
    #[serde(flatten)]
    pub certificates: Certificates,
    /// The port takes plain text too, so that clients can change one by one.
    pub allow_plaintext: bool,
    /// Further DNS names of the certificate, such as that of a load balancer. The Services and the pods are always named.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 253), pattern(DNS_NAME)), transform = set_list)]
    pub dns_names: Vec<String>,
    /// How long a new authority is in `<name>-client-ca` before the nodes show its certificate, in seconds; 0 to 31536000.
    #[schemars(range(min = 0, max = 31_536_000))]
    pub authority_notice_seconds: i32,
}

/// In lower case, with an optional wildcard. The last label begins with a letter, so an IP address does not fit.
const DNS_NAME: &str =
    "^([*][.])?([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?[.])*[a-z]([-a-z0-9]{0,61}[a-z0-9])?$";

impl Default for ClientTls {
    fn default() -> Self {
        Self {
            certificates: Certificates::default(),
            allow_plaintext: false,
            dns_names: Vec::new(),
            authority_notice_seconds: 604_800,
        }
    }
}

/// The source of a certificate.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateSource {
    /// The operator, with an authority of its own.
    SelfManaged,
    /// An issuer of cert-manager.
    CertManager,
    /// A Secret of the user.
    Secrets,
    /// None: plain text.
    Disabled,
}

/// An issuer of cert-manager.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct IssuerRef {
    /// Name of the issuer.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Its kind. Default: `Issuer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub kind: Option<String>,
    /// Its API group. Default: `cert-manager.io`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub group: Option<String>,
}

/// A port with a certificate and an authority of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Port {
    /// Between the nodes.
    Peers,
    /// REST.
    Clients,
}

impl Port {
    /// Both.
    pub const ALL: [Self; 2] = [Self::Peers, Self::Clients];
}

/// The name of its field in `spec.tls`.
impl std::fmt::Display for Port {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Peers => "peers",
            Self::Clients => "clients",
        })
    }
}
