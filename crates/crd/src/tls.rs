//! TLS for peer and client connections.

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::cluster::DmqMetadataClusterSpec;
use crate::names;
use crate::rule::{Violation, rule, set_list};
use crate::store::SecretRef;

/// TLS for peer and client connections. The two use separate CAs.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Tls {
    /// TLS between nodes. Defaults to `SelfManaged`, except that a quorum already running without
    /// TLS is left as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peers: Option<Certificates>,
    /// TLS for the REST API. The CAs that clients must trust are published in the Secret
    /// `<name>-client-ca`. Defaults to `SelfManaged`, unless `insecure` is set, or the quorum was
    /// created with it or before 0.7.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<ClientTls>,
}

/// Certificate settings for a port.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = rules)]
pub struct Certificates {
    /// Source of the certificate: the operator, cert-manager or your own Secret. Switching to or
    /// from `Disabled` triggers two rolling restarts. Other changes take effect without a restart.
    pub mode: CertificateSource,
    /// Issuer to use in `CertManager` mode. It must populate `ca.crt` with its CA certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerRef>,
    /// Common name to request in `CertManager` mode, at most 64 characters. Defaults to
    /// `<name>.<namespace>.svc`, or to `<name>` if that is too long. An empty string requests none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub common_name: Option<String>,
    /// Type of private key to request in `CertManager` mode. Defaults to `ECDSA`, on curve P-256.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_type: Option<KeyType>,
    /// Secret to use in `Secrets` mode. It must contain `tls.crt`, `tls.key` and `ca.crt`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<SecretRef>,
    /// Certificate lifetime in days, from 1 to 3650, in `SelfManaged` and `CertManager` modes. The
    /// certificate is renewed after two thirds of its lifetime.
    #[schemars(range(min = 1, max = 3650))]
    pub certificate_days: i32,
    /// CA lifetime in days in `SelfManaged` mode. Must be at least three times `certificateDays`
    /// and at most 36500. The CA is rotated after two thirds of its lifetime.
    #[schemars(range(min = 3, max = 36_500))]
    pub authority_days: i32,
}

impl Default for Certificates {
    fn default() -> Self {
        Self {
            mode: CertificateSource::SelfManaged,
            issuer_ref: None,
            common_name: None,
            key_type: None,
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
        let message = format!(
            "{field} is required in mode {mode} and is not allowed in other TLS-enabled modes"
        );
        rule(schema, "", expression, Violation::Invalid(&message));
    }
    rule(
        schema,
        "",
        "self.mode in ['CertManager', 'Disabled'] || !has(self.commonName) && !has(self.keyType)",
        Violation::Invalid("commonName and keyType apply only in mode CertManager"),
    );
    rule(
        schema,
        "authorityDays",
        "self.mode != 'SelfManaged' || self.authorityDays >= 3 * self.certificateDays",
        Violation::Invalid(
            "authorityDays must be at least three times certificateDays, so that no certificate \
             outlives its CA",
        ),
    );
}

/// TLS for the REST API.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientTls {
    /// Certificate settings for the REST port.
    #[serde(flatten)]
    pub certificates: Certificates,
    /// Whether the port also accepts plaintext connections, so that clients can migrate to TLS
    /// gradually.
    pub allow_plaintext: bool,
    /// Additional DNS names for the certificate, such as that of a load balancer. The Service and
    /// pod names are always included.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 253), pattern(DNS_NAME)), transform = set_list)]
    pub dns_names: Vec<String>,
    /// Seconds between publishing a new CA in `<name>-client-ca` and serving certificates signed by
    /// it, from 0 to 31536000.
    #[schemars(range(min = 0, max = 31_536_000))]
    pub authority_notice_seconds: i32,
}

/// Regex for a lowercase DNS name with an optional wildcard. The last label must start with a
/// letter, which rules out IP addresses.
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
    /// The operator issues certificates from its own CA.
    SelfManaged,
    /// A cert-manager issuer provides the certificates.
    CertManager,
    /// The user provides the certificate in a Secret.
    Secrets,
    /// TLS is disabled.
    Disabled,
}

/// The algorithm and size of a private key.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "UPPERCASE")]
pub enum KeyType {
    /// ECDSA on curve P-256.
    Ecdsa,
    /// RSA with 2048 bits.
    Rsa2048,
    /// RSA with 3072 bits.
    Rsa3072,
    /// RSA with 4096 bits.
    Rsa4096,
}

/// Reference to a cert-manager issuer.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct IssuerRef {
    /// Name of the issuer.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Kind of the issuer. Defaults to `Issuer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub kind: Option<String>,
    /// API group of the issuer. Defaults to `cert-manager.io`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub group: Option<String>,
}

/// A port that has its own certificate and CA.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Port {
    /// The Raft port, used between nodes.
    Peers,
    /// The REST port.
    Clients,
}

impl Port {
    /// Both ports.
    pub const ALL: [Self; 2] = [Self::Peers, Self::Clients];
}

/// Formats the port as its field name in `spec.tls`.
impl std::fmt::Display for Port {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Peers => "peers",
            Self::Clients => "clients",
        })
    }
}

/// Any port that has its own certificate and CA. Unlike [`Port`], this includes the ports that are
/// configured outside `spec.tls`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsPort {
    /// The Raft port, used between nodes.
    Peers,
    /// The REST port.
    Clients,
    /// The listener for Kafka brokers.
    Kafka,
}

impl TlsPort {
    /// All ports.
    pub const ALL: [Self; 3] = [Self::Peers, Self::Clients, Self::Kafka];

    /// Returns the path of the field that configures this port's certificate.
    pub const fn field(self) -> &'static str {
        match self {
            Self::Peers => "spec.tls.peers",
            Self::Clients => "spec.tls.clients",
            Self::Kafka => "spec.kafka.tls",
        }
    }

    /// Returns the value of [`Self::field`].
    pub fn certificates(self, spec: &DmqMetadataClusterSpec) -> Option<&Certificates> {
        match self {
            Self::Peers => spec.certificates(Port::Peers),
            Self::Clients => spec.certificates(Port::Clients),
            Self::Kafka => Some(&spec.kafka.as_ref()?.tls),
        }
    }

    /// Like [`names::mounted_certificate`], for any port.
    pub fn mounted_name(self, name: &str) -> String {
        self.name(name, names::mounted_certificate, "mounted-kafka")
    }

    /// Like [`names::authority`], for any port.
    pub fn authority_name(self, name: &str) -> String {
        self.name(name, names::authority, "kafka-authority")
    }

    /// Like [`names::issued`], for any port.
    pub fn issued_name(self, name: &str) -> String {
        self.name(name, names::issued, "kafka-issued")
    }

    fn name(self, name: &str, of_port: fn(&str, Port) -> String, kafka_suffix: &str) -> String {
        match self {
            Self::Peers => of_port(name, Port::Peers),
            Self::Clients => of_port(name, Port::Clients),
            Self::Kafka => format!("{name}-{kafka_suffix}"),
        }
    }
}

/// Formats the port as it appears in resource names and metric labels.
impl std::fmt::Display for TlsPort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Peers => "peers",
            Self::Clients => "clients",
            Self::Kafka => "kafka",
        })
    }
}
