//! How the `kafka.brokers.*` settings combine. The operator checks this too, so that it never starts
//! a node that would exit.

use crate::Setting;
use crate::table::{
    KAFKA_BROKERS_CA_FILE as CA_FILE, KAFKA_BROKERS_CERTIFICATE_FILE as CERTIFICATE_FILE,
    KAFKA_BROKERS_KEY_FILE as KEY_FILE, KAFKA_BROKERS_SASL_MECHANISM as MECHANISM,
    KAFKA_BROKERS_SASL_PASSWORD_FILE as PASSWORD_FILE, KAFKA_BROKERS_SASL_USER as USER,
    KAFKA_BROKERS_SECURITY_PROTOCOL as PROTOCOL, KAFKA_BROKERS_VERIFY_HOSTNAME as VERIFY_HOSTNAME,
    SETTINGS,
};

/// The start of the settings' paths. All of them may be set in `spec.config`.
pub const PREFIX: &str = "kafka.brokers.";

/// The settings' former prefix. A node rejects it, and the operator converts it.
pub const FORMER_PREFIX: &str = "kafka.sizes.";

const FORMER_PATHS: [&str; 11] = [
    "kafka.sizes.listener",
    "kafka.sizes.interval-ms",
    "kafka.sizes.election-wait-ms",
    "kafka.sizes.security-protocol",
    "kafka.sizes.ca-file",
    "kafka.sizes.certificate-file",
    "kafka.sizes.key-file",
    "kafka.sizes.verify-hostname",
    "kafka.sizes.sasl-mechanism",
    "kafka.sizes.sasl-user",
    "kafka.sizes.sasl-password-file",
];

impl Setting {
    /// Returns the setting under its former name, if it has one.
    pub fn former(&self) -> Option<Self> {
        let name = self.path.strip_prefix(PREFIX)?;
        let mut paths = FORMER_PATHS.into_iter();
        let path = paths.find(|path| path.strip_prefix(FORMER_PREFIX) == Some(name))?;
        Some(Self { path, ..*self })
    }

    /// Returns the setting whose former name is `path`.
    pub fn formerly(path: &str) -> Option<&'static Self> {
        let had_path = |setting: &&Self| setting.former().is_some_and(|former| former.path == path);
        SETTINGS.iter().find(had_path)
    }
}

/// The settings that apply only to a listener that is named, so that no credential goes to one that
/// the controller has chosen.
pub const SECURITY: [Setting; 8] = [
    PROTOCOL,
    CA_FILE,
    CERTIFICATE_FILE,
    KEY_FILE,
    VERIFY_HOSTNAME,
    MECHANISM,
    USER,
    PASSWORD_FILE,
];

/// The settings whose value is a file.
pub const FILES: [Setting; 4] = [CA_FILE, CERTIFICATE_FILE, KEY_FILE, PASSWORD_FILE];

/// The TLS of the node's own Kafka listener, which supplies the defaults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListenerTls {
    Disabled,
    WithoutCa,
    WithCa,
}

/// The security protocol of the brokers' listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Protocol {
    pub has_sasl: bool,
    pub has_tls: bool,
}

/// Why the settings do not fit together. Each variant describes a valid value.
#[derive(Clone, Debug)]
pub enum Conflict {
    Protocol(String),
    Missing(Setting, &'static str),
}

/// Returns the protocol, provided that every setting that it needs is set. `given` is the value of
/// `kafka.brokers.security-protocol`. A password travels without TLS only if that asks for it.
pub fn protocol(
    given: Option<&str>,
    is_set: impl Fn(&Setting) -> bool,
    own: ListenerTls,
) -> Result<Protocol, Conflict> {
    let sasl_key = [USER, PASSWORD_FILE, MECHANISM].into_iter().find(&is_set);
    let tls_key = [CA_FILE, CERTIFICATE_FILE, KEY_FILE]
        .into_iter()
        .find(&is_set);
    let (has_sasl, has_tls) = match given.map(str::to_ascii_uppercase) {
        Some(name) if !PROTOCOL.accepts(&name) => return Err(Conflict::Protocol(PROTOCOL.rule())),
        Some(name) => (name.starts_with("SASL"), name.ends_with("SSL")),
        None => (
            sasl_key.is_some(),
            sasl_key.or(tls_key).is_some() || own != ListenerTls::Disabled,
        ),
    };
    for (key, is_used, allowed) in [
        (sasl_key, has_sasl, "SASL_SSL or SASL_PLAINTEXT"),
        (tls_key, has_tls, "SSL or SASL_SSL"),
    ] {
        if let Some(key) = key.filter(|_| !is_used) {
            let rule = format!("{allowed}, because `{key}` is set");
            return Err(Conflict::Protocol(rule));
        }
    }
    let user = "a user name, because the brokers' listener uses SASL";
    let password = "a file with the password, because the brokers' listener uses SASL";
    let authorities = "a PEM file with the CAs of the brokers' certificates; if their listener \
                       has no TLS, set `kafka.brokers.security-protocol` instead";
    let pair = "a PEM file, because a client certificate needs both files";
    let needs = [
        (has_sasl, USER, user),
        (has_sasl, PASSWORD_FILE, password),
        (has_tls && own != ListenerTls::WithCa, CA_FILE, authorities),
        (is_set(&CERTIFICATE_FILE), KEY_FILE, pair),
        (is_set(&KEY_FILE), CERTIFICATE_FILE, pair),
    ];
    let mut needs = needs.into_iter();
    match needs.find(|(is_needed, key, _)| *is_needed && !is_set(key)) {
        Some((_, key, rule)) => Err(Conflict::Missing(key, rule)),
        None => Ok(Protocol { has_sasl, has_tls }),
    }
}
