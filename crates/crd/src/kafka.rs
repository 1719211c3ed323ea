//! The listener for Apache Kafka brokers.

use dmq_settings::Setting;
use dmq_settings::table::{KAFKA_LISTENER_NAME, KAFKA_SASL_PLAIN_USERS_FILE};
use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::rule::{Violation, rule, set_list};
use crate::store::SecretRef;
use crate::tls::{CertificateSource, Certificates};

/// The listener for Apache Kafka brokers.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = rules)]
pub struct Kafka {
    /// Port of the listener, from 1 to 65535. Immutable.
    #[schemars(range(min = 1, max = 65_535))]
    pub port: u16,
    /// Added to the node IDs 1 to 7 to form the IDs that Kafka sees, which no broker may use.
    /// Immutable.
    #[schemars(range(min = -1, max = 2_147_483_639))]
    pub node_id_base: i32,
    /// Mutual TLS, with a CA of its own. Has the same fields as `spec.tls.peers`. `authorityDays`
    /// is also the lifetime of the brokers' certificate. `mode` cannot be changed to or from
    /// `Disabled`.
    pub tls: Certificates,
    /// Secret with the brokers' certificate in `Secrets` mode. It must contain `tls.crt` with the
    /// subject `CN=<name>-broker`, `tls.key` and `ca.crt`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker_secret_ref: Option<SecretRef>,
    /// Principals that bypass ACLs, such as `User:admin`, at most 64. Setting any enables the
    /// authorizer, and adds the principal of the brokers' certificate. Changes trigger a rolling
    /// restart.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 512)), transform = set_list)]
    pub super_users: Vec<String>,
    /// If true, enables the authorizer and allows access to any resource that has no ACL. Changes
    /// trigger a rolling restart.
    pub allow_everyone_if_no_acl_found: bool,
    /// SASL mechanisms for clients without a certificate. `PLAIN` checks the accounts of
    /// `spec.auth` and `kafka.sasl-plain-users-file`. Changes trigger a rolling restart.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 3), transform = set_list)]
    pub sasl_mechanisms: Vec<SaslMechanism>,
    /// NetworkPolicy peers allowed to reach the port, at most 32. By default, all sources are
    /// allowed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub clients: Vec<NetworkPolicyPeer>,
}

impl Default for Kafka {
    fn default() -> Self {
        Self {
            port: 9094,
            node_id_base: 9000,
            tls: Certificates::default(),
            broker_secret_ref: None,
            super_users: Vec::new(),
            allow_everyone_if_no_acl_found: false,
            sasl_mechanisms: Vec::new(),
            clients: Vec::new(),
        }
    }
}

impl Kafka {
    /// Whether the listener requires TLS.
    pub fn has_tls(&self) -> bool {
        self.tls.mode != CertificateSource::Disabled
    }

    /// Whether these settings enable the authorizer.
    pub fn has_authorizer(&self) -> bool {
        !self.super_users.is_empty() || self.allow_everyone_if_no_acl_found
    }
}

/// A SASL mechanism.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaslMechanism {
    /// An account name and one of its tokens.
    #[serde(rename = "PLAIN")]
    Plain,
    /// A stored SCRAM-SHA-256 credential.
    #[serde(rename = "SCRAM-SHA-256")]
    ScramSha256,
    /// A stored SCRAM-SHA-512 credential.
    #[serde(rename = "SCRAM-SHA-512")]
    ScramSha512,
}

impl SaslMechanism {
    /// Returns the mechanism's name in Kafka.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha512 => "SCRAM-SHA-512",
        }
    }
}

/// Returns a CEL expression that is true if the optional list has items.
fn any(list: &str) -> String {
    format!("(has({list}) && size({list}) > 0)")
}

/// Returns a CEL expression that is true if the spec's `config` has the key.
fn is_set(spec: &str, key: &str) -> String {
    format!("(has({spec}.config) && '{key}' in {spec}.config)")
}

/// Returns [`Kafka::has_authorizer`] as a CEL expression.
fn authorizer(kafka: &str) -> String {
    let super_users = any(&format!("{kafka}.superUsers"));
    format!("({super_users} || {kafka}.allowEveryoneIfNoAclFound)")
}

fn rules(schema: &mut Schema) {
    let (sasl, super_users) = (any("self.saslMechanisms"), any("self.superUsers"));
    for (expression, message) in [
        (
            "self.tls.mode == 'Disabled' || has(self.brokerSecretRef) == (self.tls.mode == 'Secrets')"
                .to_owned(),
            "brokerSecretRef is required in TLS mode Secrets and is not allowed in other \
             TLS-enabled modes",
        ),
        (
            "!has(self.superUsers) || self.superUsers.all(user, user.matches('^User:[^;[:cntrl:]]+$') && !user.matches('^User: | $|, *User:'))"
                .to_owned(),
            "each of superUsers must be one User:name, without semicolons, control characters or \
             spaces around the name",
        ),
        (
            format!("!{sasl} || {super_users}"),
            "saslMechanisms requires superUsers, or any user could read all metadata",
        ),
        (
            format!(
                "self.tls.mode != 'Disabled' || !{} || {sasl} || (has(self.superUsers) && 'User:ANONYMOUS' in self.superUsers)",
                authorizer("self")
            ),
            "without TLS, the authorizer would reject the brokers; set saslMechanisms or add \
             User:ANONYMOUS to superUsers",
        ),
    ] {
        rule(schema, "", expression, Violation::Invalid(message));
    }
    for (expression, message) in [
        (
            "self.port == oldSelf.port && self.nodeIdBase == oldSelf.nodeIdBase".to_owned(),
            "port and nodeIdBase cannot be changed, because brokers depend on them",
        ),
        (
            "(self.tls.mode == 'Disabled') == (oldSelf.tls.mode == 'Disabled')".to_owned(),
            "tls.mode cannot be changed to or from Disabled, because that would disconnect every \
             broker",
        ),
        (
            format!("{} || !{}", authorizer("self"), authorizer("oldSelf")),
            "keep superUsers or allowEveryoneIfNoAclFound, because existing ACLs would otherwise \
             lock out the brokers",
        ),
    ] {
        rule(schema, "", expression, Violation::Forbidden(message));
    }
}

/// Adds the rules that relate `spec.kafka` to the rest of the spec.
pub(crate) fn spec_rules(schema: &mut Schema) {
    rule(
        schema,
        "",
        "has(self.kafka) || !has(oldSelf.kafka)",
        Violation::Forbidden(
            "kafka cannot be removed, because brokers depend on it; if you are applying an older \
             manifest, add the current spec.kafka to it",
        ),
    );
    let name = |spec| {
        let Setting { path, default, .. } = KAFKA_LISTENER_NAME;
        format!(
            "({} ? {spec}.config['{path}'] : '{default}')",
            is_set(spec, path)
        )
    };
    rule(
        schema,
        "",
        format!(
            "!has(oldSelf.kafka) || {} == {}",
            name("self"),
            name("oldSelf")
        ),
        Violation::Forbidden("kafka.listener-name cannot be changed, because brokers depend on it"),
    );
    let has_users = is_set("self", KAFKA_SASL_PLAIN_USERS_FILE.path);
    let has_accounts = "(has(self.auth) ? self.auth.required : !self.insecure)";
    // The operator checks the default. A rule would make stored resources invalid, and Kubernetes
    // 1.29 would then reject their status.
    let asks_for_accounts = "(has(self.auth) && self.auth.required)";
    for (expression, message) in [
        (
            "!(self.kafka.port in [self.service.restPort, self.service.raftPort, 8090, 8091, 8092, 8093])"
                .to_owned(),
            "kafka.port must differ from restPort, raftPort and the reserved ports 8090 to 8093",
        ),
        (
            format!("self.kafka.tls.mode != 'Disabled' || !{asks_for_accounts}"),
            "kafka.tls.mode must not be Disabled while auth is required, because the listener \
             would bypass authentication",
        ),
        (
            format!(
                "!has(self.kafka.saslMechanisms) || !('PLAIN' in self.kafka.saslMechanisms) || {has_accounts} || {has_users}"
            ),
            "the SASL mechanism PLAIN requires auth with required: true, or kafka.sasl-plain-users-file",
        ),
        (
            format!("self.networkPolicy.enabled || !{}", any("self.kafka.clients")),
            "kafka.clients requires networkPolicy.enabled",
        ),
    ] {
        let expression = format!("!has(self.kafka) || {expression}");
        rule(schema, "", expression, Violation::Invalid(message));
    }
}
