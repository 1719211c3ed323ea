//! Validation of the `kafka.*` keys.

use std::path::PathBuf;
use std::time::Duration;

use dmq_controller::stalls::Mode;
use dmq_kafka::auth::Policy;
use dmq_kafka::principal_mapper::PrincipalMapper;
use dmq_kafka::sasl::Mechanism;
use dmq_metadata::{Host, ListenerName};
use dmq_settings::table::{
    AUTH_FILE, KAFKA_ACKNOWLEDGE_AUTHORIZER_OFF, KAFKA_ADVERTISED_HOST, KAFKA_ALLOW_IF_NO_ACL,
    KAFKA_BROKER_THREAD_POOLS, KAFKA_FENCE_CRASHED_BROKERS, KAFKA_INITIAL_REPLICATION_FACTOR,
    KAFKA_KEPT_RECORDS, KAFKA_LISTENER_NAME, KAFKA_NODE_ID_BASE, KAFKA_PORT, KAFKA_QUARANTINE,
    KAFKA_QUOTA_BURST_SECONDS, KAFKA_SASL_MECHANISMS, KAFKA_SASL_PLAIN_USERS_FILE,
    KAFKA_SSL_PRINCIPAL_MAPPING_RULES, KAFKA_SUPER_USERS, TLS_KAFKA_CA_FILE, TLS_KAFKA_MODE,
};

use super::values::{Values, is_host, narrow, without_brackets};
use super::{
    BrokersConfig, ConfigError, MemoryConfig, NodeAddress, TlsConfig, TokensConfig, brokers, tls,
};

/// Settings of the listener for Apache Kafka brokers (`kafka.*` and `tls.kafka.*`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaConfig {
    pub endpoint: KafkaEndpoint,
    /// Added to node IDs in Kafka's protocol. Used only if this node enables Kafka; afterwards the
    /// stored base applies.
    pub id_base: i32,
    /// The default replication factor to store while the cluster has none.
    pub initial_replication_factor: Option<u32>,
    /// The thread pool sizes in the brokers' files, by config name. A name can repeat.
    pub broker_thread_pools: Vec<(String, u64)>,
    /// Number of recent records kept in memory for brokers that lag.
    pub kept_records: usize,
    /// How much of its mutation quota a client may use at once.
    pub quota_burst: Duration,
    pub fences_crashed_brokers: bool,
    pub quarantine: Mode,
    /// `None` for plaintext.
    pub tls: Option<TlsConfig>,
    /// The mechanisms that clients without a certificate must use. Empty if SASL is disabled.
    pub sasl_mechanisms: Vec<Mechanism>,
    /// The users that PLAIN accepts besides the accounts. `None` unless PLAIN is enabled.
    pub plain_users_file: Option<PathBuf>,
    pub principal_mapper: PrincipalMapper,
    pub policy: Policy,
    pub tokens: TokensConfig,
    /// `None` unless the controller connects to the brokers.
    pub brokers: Option<BrokersConfig>,
}

/// The address at which brokers reach a node's Kafka listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaEndpoint {
    pub listener: ListenerName,
    pub host: Host,
    pub port: u16,
}

impl KafkaConfig {
    /// Whether every client must present a certificate from a trusted CA, or use SASL.
    pub fn authenticates_clients(&self) -> bool {
        let tls = self.tls.as_ref();
        !self.sasl_mechanisms.is_empty()
            || tls.is_some_and(|tls| tls.is_required && tls.files.authorities.is_some())
    }

    /// Whether a client can send a password or an account's token over a plaintext connection.
    pub fn exposes_passwords(&self) -> bool {
        let requires_tls = self.tls.as_ref().is_some_and(|tls| tls.is_required);
        self.sasl_mechanisms.contains(&Mechanism::Plain) && !requires_tls
    }
}

/// Returns the listener's settings, or `None` if it is disabled.
pub(super) fn read(
    values: &Values<'_>,
    own: &NodeAddress,
    nodes: &[NodeAddress],
    memory: &MemoryConfig,
) -> Result<Option<KafkaConfig>, ConfigError> {
    let tls = tls::kafka(values)?;
    let Some(port) = values.optional(KAFKA_PORT)? else {
        return match tls {
            None => Ok(None),
            Some(_) => Err(ConfigError::Missing {
                key: KAFKA_PORT.path,
                rule: "a port number, because `tls.kafka.mode` enables TLS",
            }),
        };
    };
    let sasl_mechanisms = sasl_mechanisms(values)?;
    let has_plain = sasl_mechanisms.contains(&Mechanism::Plain);
    let plain_users_file = values.path(KAFKA_SASL_PLAIN_USERS_FILE)?;
    let config = KafkaConfig {
        endpoint: KafkaEndpoint {
            listener: listener_name(values)?,
            host: advertised_host(values, own)?,
            port: narrow(port),
        },
        id_base: id_base(values, nodes)?,
        initial_replication_factor: values
            .optional(KAFKA_INITIAL_REPLICATION_FACTOR)?
            .map(narrow),
        broker_thread_pools: broker_thread_pools(values)?,
        kept_records: memory.kept_rows(values, KAFKA_KEPT_RECORDS)?,
        quota_burst: Duration::from_secs(values.number(KAFKA_QUOTA_BURST_SECONDS)?),
        fences_crashed_brokers: values.flag(KAFKA_FENCE_CRASHED_BROKERS)?,
        quarantine: quarantine(values)?,
        brokers: brokers::read(values, tls.as_ref())?,
        tls,
        sasl_mechanisms,
        plain_users_file: plain_users_file.filter(|_| has_plain),
        principal_mapper: principal_mapper(values)?,
        tokens: TokensConfig::read(values)?,
        policy: Policy {
            super_users: super_users(values)?,
            allow_if_no_acl: values.flag(KAFKA_ALLOW_IF_NO_ACL)?,
            may_be_off: values.flag(KAFKA_ACKNOWLEDGE_AUTHORIZER_OFF)?,
        },
    };
    let policy = &config.policy;
    if !config.sasl_mechanisms.is_empty() && policy.super_users.is_empty() && !policy.may_be_off {
        return Err(ConfigError::Missing {
            key: KAFKA_SUPER_USERS.path,
            rule: "the brokers' principals, because `kafka.sasl-mechanisms` is set and every user \
                   that can log in would otherwise have full access; to accept that, as on a \
                   cluster without an authorizer, set `kafka.acknowledge-authorizer-off: true` \
                   instead",
        });
    }
    if values.path(AUTH_FILE)?.is_some() {
        require_authentication(values, &config)?;
    } else if has_plain && config.plain_users_file.is_none() {
        return Err(ConfigError::Missing {
            key: KAFKA_SASL_PLAIN_USERS_FILE.path,
            rule: "the path of a file with users and passwords, or accounts in `auth.file`, \
                   because `kafka.sasl-mechanisms` includes PLAIN",
        });
    }
    Ok(Some(config))
}

fn quarantine(values: &Values<'_>) -> Result<Mode, ConfigError> {
    let text = values.text(KAFKA_QUARANTINE)?;
    let text = text.as_deref().unwrap_or(KAFKA_QUARANTINE.default);
    match text.to_ascii_lowercase().as_str() {
        // Tools that read YAML 1.1, such as Helm and Ansible, turn an unquoted `off` into `false`.
        "off" | "false" => Ok(Mode::Off),
        "report" => Ok(Mode::Report),
        "safe" => Ok(Mode::Safe),
        "act" => Ok(Mode::Act),
        _ => Err(values.invalid(KAFKA_QUARANTINE, text, KAFKA_QUARANTINE.rule())),
    }
}

fn sasl_mechanisms(values: &Values<'_>) -> Result<Vec<Mechanism>, ConfigError> {
    let mut mechanisms = Vec::new();
    for name in &values.list(KAFKA_SASL_MECHANISMS)? {
        let Some(mechanism) = Mechanism::from_name(name) else {
            let rule = "PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512, separated by commas";
            return Err(values.invalid(KAFKA_SASL_MECHANISMS, name, rule));
        };
        if !mechanisms.contains(&mechanism) {
            mechanisms.push(mechanism);
        }
    }
    Ok(mechanisms)
}

fn principal_mapper(values: &Values<'_>) -> Result<PrincipalMapper, ConfigError> {
    let key = KAFKA_SSL_PRINCIPAL_MAPPING_RULES;
    let Some(rules) = values.text(key)? else {
        return Ok(PrincipalMapper::default());
    };
    rules.parse().map_err(|cause| {
        let rule = format!("valid and supported mapping rules ({cause})");
        values.invalid(key, &rules, rule)
    })
}

fn super_users(values: &Values<'_>) -> Result<Vec<String>, ConfigError> {
    let check = |user: String| match principal_rule(&user) {
        Some(rule) => Err(values.invalid(KAFKA_SUPER_USERS, user, rule)),
        None => Ok(user),
    };
    let users = values.list(KAFKA_SUPER_USERS)?;
    users.into_iter().map(check).collect()
}

/// Returns the rule that a principal breaks. Such a principal would silently match no client.
fn principal_rule(principal: &str) -> Option<&'static str> {
    let (kind, name) = principal.split_once(':').unwrap_or_default();
    let is_word = !kind.is_empty() && !kind.contains(['=', ',', ' ']);
    let mut later_words = name.split([',', ' ']).skip(1);
    if kind.is_empty() && principal.contains('=') {
        Some("a principal of the form Type:name; inside [...], quote a name that contains commas")
    } else if !is_word || name.is_empty() || name.starts_with(' ') {
        Some("a principal of the form Type:name, such as User:alice or User:CN=broker")
    } else if kind != "User" && kind.eq_ignore_ascii_case("User") {
        Some("the type `User`, because principals are case-sensitive")
    } else if later_words.any(|word| word.starts_with("User:")) {
        Some("principals that are separated by semicolons, not commas or spaces")
    } else {
        None
    }
}

/// Rejects a listener that would let any client bypass the accounts.
fn require_authentication(values: &Values<'_>, config: &KafkaConfig) -> Result<(), ConfigError> {
    if config.authenticates_clients() {
        return Ok(());
    }
    if config.tls.as_ref().is_some_and(|tls| tls.is_required) {
        return Err(ConfigError::Missing {
            key: TLS_KAFKA_CA_FILE.path,
            rule: "the path of a PEM file, because `auth.file` is set, so `kafka.port` must \
                   require client certificates or SASL (`kafka.sasl-mechanisms`)",
        });
    }
    let mode = values.text(TLS_KAFKA_MODE)?;
    let mode = mode.as_deref().unwrap_or(TLS_KAFKA_MODE.default);
    let rule = format!(
        "`required` together with `{TLS_KAFKA_CA_FILE}`, because `{AUTH_FILE}` is set, so \
         `{KAFKA_PORT}` must require client certificates or SASL (`{KAFKA_SASL_MECHANISMS}`)"
    );
    Err(values.invalid(TLS_KAFKA_MODE, mode, rule))
}

fn broker_thread_pools(values: &Values<'_>) -> Result<Vec<(String, u64)>, ConfigError> {
    let key = KAFKA_BROKER_THREAD_POOLS;
    let list = values.text(key)?.unwrap_or_default();
    key.pool_sizes(&list)
        .ok_or_else(|| values.invalid(key, &list, key.rule()))
}

fn listener_name(values: &Values<'_>) -> Result<ListenerName, ConfigError> {
    let text = values.text(KAFKA_LISTENER_NAME)?;
    let text = text.as_deref().unwrap_or(KAFKA_LISTENER_NAME.default);
    let rule = "1 to 64 characters from A-Z 0-9 . _ -";
    ListenerName::parse(text).map_err(|_| values.invalid(KAFKA_LISTENER_NAME, text, rule))
}

fn advertised_host(values: &Values<'_>, own: &NodeAddress) -> Result<Host, ConfigError> {
    let text = values.text(KAFKA_ADVERTISED_HOST)?;
    let text = without_brackets(text.as_deref().unwrap_or(&own.host));
    let is_wildcard = text
        .parse::<std::net::IpAddr>()
        .is_ok_and(|address| address.is_unspecified());
    let host = Host::parse(text).ok();
    host.filter(|_| is_host(text) && !is_wildcard)
        .ok_or_else(|| {
            let rule = "a host name or IP address that brokers can connect to, without a port";
            values.invalid(KAFKA_ADVERTISED_HOST, text, rule)
        })
}

fn id_base(values: &Values<'_>, nodes: &[NodeAddress]) -> Result<i32, ConfigError> {
    let base = values.signed(KAFKA_NODE_ID_BASE)?;
    let highest = nodes.iter().map(|node| node.id.0).max().unwrap_or(0);
    let most = i32::MAX.saturating_sub_unsigned(highest);
    let valid = i32::try_from(base).ok().filter(|base| *base <= most);
    valid.ok_or_else(|| {
        let rule = format!("at most {most}, so that node {highest} has a valid Kafka ID");
        values.invalid(KAFKA_NODE_ID_BASE, base, rule)
    })
}

#[cfg(test)]
mod tests;
