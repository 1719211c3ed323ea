//! Warns about keys that are present but have no effect. They are valid, so the node starts, but a
//! template that renders an empty value must not silently disable security.

use dmq_settings::table::{
    ADMIN_TOKEN_FILE, AUTH_FILE, CLUSTER_ID, COMPAT_DMQ_JAVA, KAFKA_BROKERS_LISTENER, KAFKA_PORT,
    KAFKA_SASL_MECHANISMS, KAFKA_SASL_PLAIN_USERS_FILE, KAFKA_SSL_PRINCIPAL_MAPPING_RULES,
    KAFKA_SUPER_USERS, SETTINGS, TLS_KAFKA_CA_FILE, TLS_KAFKA_MODE, TLS_MANAGEMENT_CA_FILE,
    TLS_MANAGEMENT_MODE, TLS_PEERS_MODE, TLS_SERVER_CA_FILE, TLS_SERVER_MODE,
    WRONG_TOKENS_PER_SECOND,
};
use dmq_settings::{Setting, broker_connection};

use super::sources::Table;
use super::values::display;

/// Settings that enable the rest of their section, each with the value that enables it.
const SWITCHES: [(Setting, &str); 6] = [
    (TLS_PEERS_MODE, "required"),
    (TLS_SERVER_MODE, "required"),
    (TLS_MANAGEMENT_MODE, "required"),
    (TLS_KAFKA_MODE, "required"),
    (KAFKA_PORT, "9193"),
    (COMPAT_DMQ_JAVA, "true"),
];

/// The consequence of leaving a setting unset, where the default alone does not make it obvious.
const EFFECTS: [(Setting, &str); 15] = [
    (
        CLUSTER_ID,
        "--bootstrap creates a new cluster `dmq`, and a data directory of any cluster is accepted",
    ),
    (
        AUTH_FILE,
        "there are no accounts, and every client can read and write metadata",
    ),
    (
        ADMIN_TOKEN_FILE,
        "there is no admin token, and without `auth.file` every client on this machine is an administrator",
    ),
    (TLS_PEERS_MODE, "the peer port uses plaintext"),
    (TLS_SERVER_MODE, "the REST port uses plaintext"),
    (TLS_MANAGEMENT_MODE, "the management port uses plaintext"),
    (
        TLS_SERVER_CA_FILE,
        "the REST port accepts no client certificates",
    ),
    (
        TLS_MANAGEMENT_CA_FILE,
        "the management port requires no client certificate",
    ),
    (TLS_KAFKA_MODE, "the Kafka port uses plaintext"),
    (
        TLS_KAFKA_CA_FILE,
        "the Kafka port requires no client certificate",
    ),
    (KAFKA_PORT, "Kafka brokers are not served"),
    (KAFKA_SUPER_USERS, "the Kafka port has no super users"),
    (KAFKA_SASL_MECHANISMS, "the Kafka port does not use SASL"),
    (
        KAFKA_BROKERS_LISTENER,
        "the controller uses only a listener that needs no password",
    ),
    (COMPAT_DMQ_JAVA, "Java brokers and clients are not served"),
];

/// Returns one warning per problem. `empty` lists the paths that appear in the file without a
/// value.
pub(super) fn of(table: &Table, empty: &[String]) -> Vec<String> {
    let empty = empty.iter().filter_map(|path| without_value(table, path));
    let off = SWITCHES
        .iter()
        .filter_map(|(switch, on)| without_switch(table, switch, on));
    let unused = [
        without_tokens,
        without_plain,
        without_client_certificates,
        without_broker_listener,
    ];
    let unused = unused.iter().filter_map(|check| check(table));
    empty.chain(off).chain(unused).collect()
}

/// Warns about a key or section that is empty in the file, unless a variable or flag sets it.
fn without_value(table: &Table, path: &str) -> Option<String> {
    if table.keys().any(|key| is_within(key, path)) {
        return None;
    }
    let effect = match SETTINGS.iter().find(|setting| setting.path == path) {
        Some(setting) => effect(setting),
        None => section_effect(path),
    };
    Some(format!(
        "`{path}` has no value in the configuration file, so {effect}; set or remove it"
    ))
}

/// Warns about settings that are ignored because their switch is unset. An explicitly disabled
/// switch is assumed to be deliberate.
fn without_switch(table: &Table, switch: &Setting, on: &str) -> Option<String> {
    let (section, _) = switch.path.rsplit_once('.')?;
    let keys = table.keys().filter(|key| is_within(key, section));
    let ignored: Vec<String> = keys.map(|key| format!("`{key}`")).collect();
    (!ignored.is_empty() && !table.contains_key(switch.path)).then(|| {
        format!(
            "ignoring {}: `{switch}` is not set, so {}; set it to `{on}`",
            ignored.join(", "),
            effect(switch)
        )
    })
}

fn without_tokens(table: &Table) -> Option<String> {
    let is_set = |setting: &Setting| table.contains_key(setting.path);
    let checks_tokens = [
        AUTH_FILE,
        ADMIN_TOKEN_FILE,
        COMPAT_DMQ_JAVA,
        KAFKA_SASL_MECHANISMS,
    ]
    .iter()
    .any(is_set);
    (is_set(&WRONG_TOKENS_PER_SECOND) && !checks_tokens).then(|| {
        format!(
            "ignoring `{WRONG_TOKENS_PER_SECOND}`: the node checks no tokens; set `{AUTH_FILE}` or \
             `{ADMIN_TOKEN_FILE}`"
        )
    })
}

fn without_plain(table: &Table) -> Option<String> {
    let mechanisms = table.get(KAFKA_SASL_MECHANISMS.path);
    let has_plain =
        mechanisms.is_some_and(|it| display(&it.value).to_uppercase().contains("PLAIN"));
    let key = KAFKA_SASL_PLAIN_USERS_FILE;
    (is_set_on_listener(table, key) && !has_plain)
        .then(|| format!("ignoring `{key}`: `{KAFKA_SASL_MECHANISMS}` does not include PLAIN"))
}

fn without_client_certificates(table: &Table) -> Option<String> {
    let (key, ca_file) = (KAFKA_SSL_PRINCIPAL_MAPPING_RULES, TLS_KAFKA_CA_FILE);
    (is_set_on_listener(table, key) && !table.contains_key(ca_file.path)).then(|| {
        let effect = effect(&ca_file);
        format!("ignoring `{key}`: `{ca_file}` is not set, so {effect}")
    })
}

fn without_broker_listener(table: &Table) -> Option<String> {
    let listener = KAFKA_BROKERS_LISTENER;
    let keys = broker_connection::SECURITY
        .into_iter()
        .filter(|key| is_set_on_listener(table, *key));
    let ignored: Vec<String> = keys.map(|key| format!("`{key}`")).collect();
    (!ignored.is_empty() && !table.contains_key(listener.path)).then(|| {
        let effect = effect(&listener);
        format!(
            "ignoring {}: `{listener}` is not set, so {effect}",
            ignored.join(", ")
        )
    })
}

/// Without the listener, another warning covers all its keys.
fn is_set_on_listener(table: &Table, setting: Setting) -> bool {
    table.contains_key(KAFKA_PORT.path) && table.contains_key(setting.path)
}

fn effect(setting: &Setting) -> String {
    let known = EFFECTS.iter().find(|(known, _)| known.path == setting.path);
    match (known, setting.default) {
        (Some((_, effect)), _) => (*effect).to_owned(),
        (None, "") => "it is ignored".to_owned(),
        (None, default) => format!("the default `{default}` applies"),
    }
}

/// Describes the effect of an empty section by its first entry in `EFFECTS`, the most important
/// one.
fn section_effect(section: &str) -> String {
    let known = EFFECTS
        .iter()
        .find(|(known, _)| is_within(known.path, section));
    let example = known.map_or_else(String::new, |(_, effect)| format!(" ({effect})"));
    format!("all its keys use their defaults{example}")
}

/// Whether `key` equals `path` or is nested under it.
fn is_within(key: &str, path: &str) -> bool {
    let rest = key.strip_prefix(path);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

#[cfg(test)]
mod tests {
    use dmq_settings::table::{CLUSTER_NODES, NODE_ID};

    use super::*;
    use crate::config::{Config, ConfigError, Sources, load};

    /// Loads a single-node configuration from this YAML text and these variables.
    fn read(yaml: &str, variables: &[(&str, &str)]) -> Result<Config, ConfigError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, yaml).unwrap();
        let required = [
            ("DMQ_KRAFT_NODE_ID", "1"),
            (
                "DMQ_KRAFT_CLUSTER_NODES",
                "[{id: 1, host: localhost, port: 9093}]",
            ),
        ];
        let owned = |pair: &(&str, &str)| (pair.0.to_owned(), pair.1.to_owned());
        load(&Sources {
            file: Some(file.path().to_owned()),
            environment: required.iter().chain(variables).map(owned).collect(),
            flags: Vec::new(),
        })
    }

    #[track_caller]
    fn check(yaml: &str, variables: &[(&str, &str)], parts: &[&str]) {
        let warnings = read(yaml, variables).unwrap().warnings;
        assert_eq!(warnings.len(), 1, "{yaml}: {warnings:?}");
        for part in parts {
            assert!(
                warnings[0].contains(part),
                "expected `{part}` in {warnings:?}"
            );
        }
    }

    fn optional_settings() -> impl Iterator<Item = &'static Setting> {
        let required = [NODE_ID.path, CLUSTER_NODES.path];
        SETTINGS
            .iter()
            .filter(move |setting| !required.contains(&setting.path))
    }

    #[test]
    fn null_value_produces_a_warning_for_every_key() {
        for setting in optional_settings() {
            for null in ["", "~", "null"] {
                check(
                    &format!("{setting}: {null}\n"),
                    &[],
                    &[&format!("`{setting}` has no value")],
                );
            }
        }
    }

    #[test]
    fn empty_variable_produces_an_error_or_warning_for_every_key() {
        for setting in optional_settings() {
            let text = match read("log.level: info", &[(&setting.environment_variable(), "")]) {
                Ok(config) => config.warnings.concat(),
                Err(error) => error.to_string(),
            };
            assert!(text.contains(&format!("`{setting}`")), "{setting}: {text}");
        }
    }

    #[test]
    fn empty_key_or_section_is_reported_with_its_effect() {
        for (yaml, parts) in [
            (
                "auth:\n  file:\n",
                ["`auth.file`", "every client can read and write"],
            ),
            ("auth:\n", ["`auth`", "every client can read and write"]),
            (
                "dmq.kraft.cluster:\n  id:\n",
                ["cluster.id`", "new cluster `dmq`"],
            ),
            (
                "tls: {server: {}}",
                ["`tls.server`", "REST port uses plaintext"],
            ),
            ("server:\n  port:\n", ["`server.port`", "default `8080`"]),
        ] {
            check(yaml, &[], &parts);
        }
    }

    #[test]
    fn setting_without_its_prerequisite_produces_a_warning() {
        for port in ["peers", "server", "management", "kafka"] {
            let (key, mode) = (
                format!("`tls.{port}.key-file`"),
                format!("`tls.{port}.mode`"),
            );
            check(
                &format!("tls.{port}.key-file: /key"),
                &[],
                &[&key, &mode, "plaintext"],
            );
        }
        let users = [("COMPAT_USERS_FILE", "/users")];
        check(
            "log.level: info",
            &users,
            &["`compat.users-file`", "`compat.dmq-java`"],
        );
        check(
            "auth.wrong-tokens-per-second: 5",
            &[],
            &["checks no tokens"],
        );
    }

    #[test]
    fn explicitly_disabled_or_overridden_settings_produce_no_warning() {
        for yaml in [
            "tls.peers: {mode: disabled, key-file: /key}",
            "auth: {file: null, wrong-tokens-per-second: 5}",
            "auth:\n",
        ] {
            let config = read(yaml, &[("AUTH_FILE", "/accounts")]).unwrap();
            assert_eq!(config.warnings, [""; 0], "{yaml}");
        }
    }
}
