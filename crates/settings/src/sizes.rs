//! How the `kafka.sizes.*` settings combine. The operator checks this too, so that it never starts
//! a node that would exit.

use crate::Setting;
use crate::table::{
    KAFKA_SIZES_CA_FILE as CA_FILE, KAFKA_SIZES_CERTIFICATE_FILE as CERTIFICATE_FILE,
    KAFKA_SIZES_KEY_FILE as KEY_FILE, KAFKA_SIZES_SASL_MECHANISM as MECHANISM,
    KAFKA_SIZES_SASL_PASSWORD_FILE as PASSWORD_FILE, KAFKA_SIZES_SASL_USER as USER,
    KAFKA_SIZES_SECURITY_PROTOCOL as PROTOCOL,
};

/// The start of the settings' paths. All of them may be set in `spec.config`.
pub const PREFIX: &str = "kafka.sizes.";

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
/// `kafka.sizes.security-protocol`. A password travels without TLS only if that asks for it.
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
                       has no TLS, set `kafka.sizes.security-protocol` instead";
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
