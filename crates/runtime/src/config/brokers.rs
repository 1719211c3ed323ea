//! Validation of the `kafka.brokers.*` keys.

use std::path::PathBuf;
use std::time::Duration;

use dmq_kafka::sasl::Mechanism;
use dmq_metadata::ListenerName;
use dmq_settings::Setting;
use dmq_settings::broker_connection::{self, Conflict, ListenerTls, Protocol};
use dmq_settings::table::{
    KAFKA_BROKERS_CA_FILE as CA_FILE, KAFKA_BROKERS_CERTIFICATE_FILE as CERTIFICATE_FILE,
    KAFKA_BROKERS_CONNECT, KAFKA_BROKERS_ELECTION_WAIT_MS, KAFKA_BROKERS_INTERVAL_MS,
    KAFKA_BROKERS_KEY_FILE as KEY_FILE, KAFKA_BROKERS_LISTENER as LISTENER,
    KAFKA_BROKERS_SASL_MECHANISM as MECHANISM, KAFKA_BROKERS_SASL_PASSWORD_FILE as PASSWORD_FILE,
    KAFKA_BROKERS_SASL_USER as USER, KAFKA_BROKERS_SECURITY_PROTOCOL as PROTOCOL,
    KAFKA_BROKERS_VERIFY_HOSTNAME,
};

use super::values::Values;
use super::{ConfigError, TlsConfig, TlsFile};

/// How the controller connects to Kafka brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokersConfig {
    /// `None` if the controller finds a listener itself. There is then no `login`, and `tls` has
    /// the node's own files, for the listeners that use TLS.
    pub listener: Option<ListenerName>,
    pub interval: Duration,
    pub election_wait: Duration,
    pub tls: Option<BrokerTls>,
    pub login: Option<BrokerLogin>,
}

/// The TLS settings for connections to brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerTls {
    pub authorities: TlsFile,
    /// The client certificate and its key.
    pub identity: Option<(TlsFile, TlsFile)>,
    pub verifies_hostname: bool,
}

/// The SASL settings for connections to brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerLogin {
    pub mechanism: Mechanism,
    pub user: String,
    pub password_file: PathBuf,
}

impl BrokersConfig {
    /// Whether the controller finds a listener itself. No administrator has then asked for the
    /// connection, so nothing may depend on it.
    pub fn is_automatic(&self) -> bool {
        self.listener.is_none()
    }

    /// Returns Kafka's name for the security protocol of a named listener.
    pub fn protocol(&self) -> &'static str {
        match (&self.login, &self.tls) {
            (None, None) => "PLAINTEXT",
            (None, Some(_)) => "SSL",
            (Some(_), None) => "SASL_PLAINTEXT",
            (Some(_), Some(_)) => "SASL_SSL",
        }
    }
}

/// Returns `None` if the connection is off. `own` is the TLS of the node's Kafka listener.
pub(super) fn read(
    values: &Values<'_>,
    own: Option<&TlsConfig>,
) -> Result<Option<BrokersConfig>, ConfigError> {
    if !values.flag(KAFKA_BROKERS_CONNECT)? {
        return Ok(None);
    }
    let automatic = BrokersConfig {
        listener: None,
        interval: values.millis(KAFKA_BROKERS_INTERVAL_MS)?,
        election_wait: values.millis(KAFKA_BROKERS_ELECTION_WAIT_MS)?,
        tls: own.and_then(mutual_tls),
        login: None,
    };
    let Some(name) = values.text(LISTENER)? else {
        return Ok(Some(automatic));
    };
    let rule = "the name of one of the brokers' listeners, such as PLAINTEXT or BROKER";
    let listener = ListenerName::parse(&name).map_err(|_| values.invalid(LISTENER, &name, rule))?;
    let Protocol { has_sasl, has_tls } = protocol(values, own)?;
    // With SASL, the user identifies the controller.
    let tls = has_tls.then(|| tls(values, own, !has_sasl));
    Ok(Some(BrokersConfig {
        listener: Some(listener),
        login: has_sasl.then(|| login(values)).transpose()?,
        tls: tls.transpose()?,
        ..automatic
    }))
}

/// The node shows its certificate only to a host that its own CA vouches for.
fn mutual_tls(own: &TlsConfig) -> Option<BrokerTls> {
    Some(BrokerTls {
        authorities: own.files.authorities.clone()?,
        identity: Some((own.files.certificate.clone(), own.files.key.clone())),
        verifies_hostname: true,
    })
}

fn protocol(values: &Values<'_>, own: Option<&TlsConfig>) -> Result<Protocol, ConfigError> {
    let own = match own.map(|tls| &tls.files.authorities) {
        None => ListenerTls::Disabled,
        Some(None) => ListenerTls::WithoutCa,
        Some(Some(_)) => ListenerTls::WithCa,
    };
    let given = values.text(PROTOCOL)?;
    let is_set = |key: &Setting| values.table.contains_key(key.path);
    broker_connection::protocol(given.as_deref(), is_set, own).map_err(|conflict| match conflict {
        Conflict::Protocol(rule) => values.invalid(PROTOCOL, given.unwrap_or_default(), rule),
        Conflict::Missing(Setting { path: key, .. }, rule) => ConfigError::Missing { key, rule },
    })
}

fn tls(
    values: &Values<'_>,
    own: Option<&TlsConfig>,
    presents_own: bool,
) -> Result<BrokerTls, ConfigError> {
    let file = |key: Setting| -> Result<Option<TlsFile>, ConfigError> {
        let setting = key.path;
        Ok(values.path(key)?.map(|path| TlsFile { setting, path }))
    };
    let own = own.map(|tls| &tls.files);
    let authorities = file(CA_FILE)?.or_else(|| own?.authorities.clone());
    let default = own.filter(|_| presents_own);
    let default = default.map(|files| (files.certificate.clone(), files.key.clone()));
    Ok(BrokerTls {
        authorities: required(authorities, CA_FILE)?,
        identity: file(CERTIFICATE_FILE)?.zip(file(KEY_FILE)?).or(default),
        verifies_hostname: values.flag(KAFKA_BROKERS_VERIFY_HOSTNAME)?,
    })
}

fn required<T>(value: Option<T>, setting: Setting) -> Result<T, ConfigError> {
    value.ok_or(ConfigError::Missing {
        key: setting.path,
        rule: "a value, because the security protocol requires one",
    })
}

fn login(values: &Values<'_>) -> Result<BrokerLogin, ConfigError> {
    let name = values.text(MECHANISM)?;
    let name = name.as_deref().unwrap_or(MECHANISM.default);
    let mechanism = Mechanism::from_name(name);
    Ok(BrokerLogin {
        mechanism: mechanism.ok_or_else(|| values.invalid(MECHANISM, name, MECHANISM.rule()))?,
        user: required(values.text(USER)?, USER)?,
        password_file: required(values.path(PASSWORD_FILE)?, PASSWORD_FILE)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Config, Sources, load};

    const NODE: &str = "dmq.kraft.node-id=1 kafka.port=9193 kafka.brokers.listener=broker";
    const TLS: &str = "tls.kafka.mode=required tls.kafka.certificate-file=/own.pem \
                       tls.kafka.key-file=/own.key tls.kafka.ca-file=/ca.pem";
    const SASL: &str = "sasl-user=dmq sasl-password-file=/password";

    /// A key without a dot is under `kafka.brokers`.
    fn read(flags: &[&str]) -> Result<BrokersConfig, String> {
        let pairs = [NODE].iter().chain(flags).flat_map(|it| it.split(' '));
        let pairs = pairs.map(|pair| pair.split_once('=').unwrap());
        let nodes = ("dmq.kraft.cluster.nodes", "[{id: 1, host: a, port: 9093}]");
        let flags = pairs.chain([nodes]).map(|(key, value)| {
            let prefix = if key.contains('.') {
                ""
            } else {
                "kafka.brokers."
            };
            (format!("{prefix}{key}"), value.to_owned())
        });
        let config = load(&Sources {
            flags: flags.collect(),
            ..Sources::default()
        });
        let config = config.map_err(|error| error.to_string())?;
        Ok(config.brokers().unwrap().clone())
    }

    fn from_file(yaml: &str, variables: &[(&str, &str)]) -> Config {
        let node = "dmq.kraft: {node-id: 1, cluster.nodes: [{id: 1, host: a, port: 9093}]}";
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("{node}\nkafka.port: 9193\n{yaml}")).unwrap();
        let owned = |pair: &(&str, &str)| (pair.0.to_owned(), pair.1.to_owned());
        let sources = Sources {
            file: Some(file.path().to_owned()),
            environment: variables.iter().map(owned).collect(),
            flags: Vec::new(),
        };
        load(&sources).unwrap()
    }

    #[test]
    fn connection_is_automatic_unless_turned_off() {
        let config = from_file("kafka.brokers.interval-ms: 500", &[]);
        assert!(config.brokers().unwrap().is_automatic() && config.warnings.is_empty());
        let off = from_file("kafka.brokers: {connect: false, listener: A}", &[]);
        assert_eq!(off.brokers(), None);
    }

    #[test]
    fn automatic_connection_gets_no_credential_but_the_nodes_certificate() {
        let own = "tls.kafka: {mode: required, certificate-file: /a, key-file: /b, ca-file: /c}";
        let given = "kafka.brokers: {sasl-user: dmq, sasl-password-file: /d, certificate-file: /e, \
                     key-file: /f, ca-file: /g, verify-hostname: false}";
        let config = from_file(&format!("{own}\n{given}"), &[]);
        assert_eq!(config.brokers(), from_file(own, &[]).brokers());
        let connection = config.brokers().unwrap();
        assert!(connection.login.is_none() && connection.tls.as_ref().unwrap().verifies_hostname);
        assert!(config.warnings[0].contains("`kafka.brokers.listener` is not set"));
    }

    #[test]
    fn protocol_defaults_to_the_safest_that_the_keys_allow() {
        let cases: [(&[&str], &str); 6] = [
            (&[], "PLAINTEXT"),
            (&[TLS], "SSL"),
            (&["ca-file=/ca.pem"], "SSL"),
            (&[TLS, SASL], "SASL_SSL"),
            (&[TLS, "security-protocol=plaintext"], "PLAINTEXT"),
            (
                &[SASL, "security-protocol=sasl_plaintext"],
                "SASL_PLAINTEXT",
            ),
        ];
        for (flags, protocol) in cases {
            let config = read(flags).unwrap();
            assert_eq!(config.protocol(), protocol, "{flags:?}");
            assert_eq!(config.listener.unwrap().as_str(), "BROKER");
        }
    }

    #[test]
    fn files_default_to_those_of_the_kafka_listener() {
        let settings = |flags: &[&str]| {
            let tls = read(flags).unwrap().tls.unwrap();
            let certificate = tls.identity.map(|(certificate, _)| certificate.setting);
            (tls.authorities.setting, certificate)
        };
        let own = Some("tls.kafka.certificate-file");
        assert_eq!(settings(&[TLS]), ("tls.kafka.ca-file", own));
        assert_eq!(settings(&[TLS, SASL]), ("tls.kafka.ca-file", None));
        let given = settings(&[TLS, "ca-file=/a certificate-file=/b key-file=/c"]);
        assert_eq!(given, (CA_FILE.path, Some(CERTIFICATE_FILE.path)));
    }

    #[test]
    fn incomplete_or_contradictory_keys_are_rejected() {
        let cases: [(&[&str], &str); 7] = [
            (&[SASL], "`kafka.brokers.ca-file`"),
            (
                &[TLS, "sasl-user=dmq"],
                "`kafka.brokers.sasl-password-file`",
            ),
            (&[TLS, "key-file=/key"], "`kafka.brokers.certificate-file`"),
            (&[TLS, SASL, "sasl-mechanism=GSSAPI"], "PLAIN or SCRAM"),
            (&[SASL, "security-protocol=SSL"], "sasl-user` is set"),
            (
                &["ca-file=/a security-protocol=PLAINTEXT"],
                "ca-file` is set",
            ),
            (&["security-protocol=TLS"], "PLAINTEXT or SSL"),
        ];
        for (flags, part) in cases {
            let error = read(flags).unwrap_err();
            assert!(error.contains(part), "{flags:?}: {error}");
        }
    }
}
