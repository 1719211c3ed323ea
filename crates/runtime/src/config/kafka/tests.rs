//! Tests of the `kafka.*` keys.

use dmq_controller::stalls::Mode;
use dmq_metadata::{ClusterId, Image};

use crate::config::{Config, Sources, ignored_variables, load};

const PORT: (&str, &str) = ("kafka.port", "9193");
const ACKNOWLEDGE: (&str, &str) = ("kafka.acknowledge-authorizer-off", "true");
const USERS: (&str, &str) = ("kafka.sasl-plain-users-file", "/users");
const RULES: &str = "kafka.ssl-principal-mapping-rules";

fn sources(environment: &[(&str, &str)], flags: &[(&str, &str)]) -> Sources {
    let fixed = [
        ("dmq.kraft.node-id", "2"),
        (
            "dmq.kraft.cluster.nodes",
            "[{id: 2, host: meta-2, port: 9093}]",
        ),
    ];
    let owned = |pair: &(&str, &str)| (pair.0.to_owned(), pair.1.to_owned());
    Sources {
        file: None,
        environment: environment.iter().map(owned).collect(),
        flags: fixed.iter().chain(flags).map(owned).collect(),
    }
}

fn config(flags: &[(&str, &str)]) -> Config {
    load(&sources(&[], flags)).unwrap()
}

#[track_caller]
fn assert_rejected(flags: &[(&str, &str)], parts: &[&str]) {
    let text = load(&sources(&[], flags)).unwrap_err().to_string();
    for part in parts {
        assert!(text.contains(part), "expected `{part}` in: {text}");
    }
}

#[test]
fn listener_is_disabled_without_a_port() {
    assert_eq!(config(&[]).kafka, None);
    let ignored = config(&[("kafka.listener-name", "QUORUM")]);
    assert_eq!(ignored.kafka, None);
    let warning = ignored.warnings.concat();
    assert!(
        warning.contains("ignoring `kafka.listener-name`: `kafka.port` is not set"),
        "{warning}"
    );
}

#[test]
fn listener_defaults_to_the_host_in_the_address_book() {
    let kafka = config(&[PORT]).kafka.unwrap();
    let endpoint = &kafka.endpoint;
    assert_eq!(endpoint.listener.as_str(), "CONTROLLER");
    assert_eq!((endpoint.host.as_str(), endpoint.port), ("meta-2", 9193));
    assert_eq!((kafka.id_base, kafka.tls), (9000, None));
}

#[test]
fn listener_settings_are_normalised() {
    let flags = [
        PORT,
        ("kafka.listener-name", "quorum"),
        ("kafka.advertised-host", "[fd00::2]"),
        ("kafka.node-id-base", "-1"),
        ("kafka.kept-records", "10"),
        ("kafka.broker-thread-pools", " Num.IO.Threads = 32 ,"),
    ];
    let kafka = config(&flags).kafka.unwrap();
    assert_eq!(
        kafka.broker_thread_pools,
        [("num.io.threads".to_owned(), 32)]
    );
    assert_eq!(kafka.endpoint.listener.as_str(), "QUORUM");
    assert_eq!(kafka.endpoint.host.as_str(), "fd00::2");
    assert_eq!((kafka.id_base, kafka.kept_records), (-1, 10));
}

#[test]
fn invalid_listener_settings_are_rejected() {
    for (key, value) in [
        ("kafka.listener-name", "A B"),
        ("kafka.advertised-host", "meta-2:9193"),
        ("kafka.advertised-host", "0.0.0.0"),
        ("kafka.node-id-base", "2147483646"),
        ("kafka.kept-records", "0"),
        ("kafka.initial-replication-factor", "0"),
        ("kafka.broker-thread-pools", "num.io.threads"),
    ] {
        assert_rejected(&[PORT, (key, value)], &[key, value]);
    }
    for taken in ["8080", "9093", "8079", "8091"] {
        let flags = [
            ("management.port", "8079"),
            ("server.controller-port", "8091"),
            ("kafka.port", taken),
        ];
        assert_rejected(&flags, &["`kafka.port`", taken]);
    }
}

#[test]
fn variables_of_kafka_itself_are_neither_read_nor_reported() {
    let foreign = [
        ("KAFKA_PORT", "9092"),
        ("KAFKA_HOME", "/opt/kafka"),
        ("KAFKA_NODE_ID", "1"),
        ("KAFKA_NODE_ID_BASE", "x"),
        ("KAFKA_LISTENER_NAME", "a b"),
        ("KAFKA_ADVERTISED_HOST", ""),
        ("TLS_KAFKA_MODE", "on"),
        ("DMQ_KAFKA_PORT", "tcp://10.0.0.1:9092"),
    ];
    let foreign = sources(&foreign, &[]);
    let loaded = load(&foreign).unwrap();
    assert_eq!((loaded.kafka, loaded.warnings.len()), (None, 0));
    assert_eq!(ignored_variables(&foreign), []);
    let own = load(&sources(&[("DMQ_KAFKA_PORT", "9193")], &[])).unwrap();
    assert_eq!(own.kafka.unwrap().endpoint.port, 9193);
}

#[test]
fn security_lists_ignore_spaces_and_empty_items() {
    let flags = [
        PORT,
        ("kafka.super-users", " User:CN=a,O=b c ;; Group:x:y;"),
        ("kafka.allow-everyone-if-no-acl-found", "True"),
        ("kafka.sasl-mechanisms", "scram-sha-512 , SCRAM-SHA-512,"),
    ];
    let kafka = config(&flags).kafka.unwrap();
    assert_eq!(kafka.policy.super_users, ["User:CN=a,O=b c", "Group:x:y"]);
    assert!(kafka.policy.allow_if_no_acl && !kafka.exposes_passwords());
    let names = kafka.sasl_mechanisms.iter().map(|it| it.as_str());
    assert_eq!(names.collect::<Vec<_>>(), ["SCRAM-SHA-512"]);
}

#[test]
fn super_user_that_could_never_match_is_rejected() {
    for (user, rule) in [
        ("alice", "Type:name"),
        ("User:", "Type:name"),
        (":alice", "Type:name"),
        ("User: alice", "Type:name"),
        ("CN=a:b", "Type:name"),
        ("user:alice", "case-sensitive"),
        ("User:a, User:b", "semicolons"),
    ] {
        let list = format!("User:valid;{user}");
        let flags = [PORT, ("kafka.super-users", list.as_str())];
        assert_rejected(&flags, &[&format!("`{user}`"), rule]);
    }
}

#[test]
fn sasl_requires_super_users_and_plain_requires_users() {
    let unknown = [PORT, ("kafka.sasl-mechanisms", "PLAIN,GSSAPI")];
    assert_rejected(&unknown, &["`GSSAPI`", "SCRAM-SHA-256"]);
    let mut flags = vec![PORT, ("kafka.sasl-mechanisms", "PLAIN")];
    assert_rejected(&flags, &["`kafka.super-users` is not set", ACKNOWLEDGE.0]);
    flags.push(("kafka.super-users", "User:broker"));
    assert_rejected(&flags, &[USERS.0, "`auth.file`", "PLAIN"]);
    flags.push(("auth.file", "/accounts"));
    let kafka = config(&flags).kafka.unwrap();
    assert!(kafka.authenticates_clients() && kafka.exposes_passwords());
}

#[test]
fn plain_needs_neither_accounts_nor_an_authorizer() {
    let limit = ("auth.wrong-tokens-per-second", "5");
    let mut flags = vec![PORT, ACKNOWLEDGE, USERS, limit];
    flags.push(("kafka.sasl-mechanisms", "plain"));
    let loaded = config(&flags);
    assert_eq!(loaded.plain_users_file(), Some("/users".as_ref()));
    assert_eq!(loaded.warnings, [""; 0]);
    let image = Image::new(ClusterId::parse("dmq").unwrap());
    assert!(!loaded.kafka.unwrap().policy.is_enabled(&image));

    flags.push(("kafka.sasl-mechanisms", "SCRAM-SHA-256"));
    let loaded = config(&flags);
    assert_eq!(loaded.plain_users_file(), None);
    assert!(loaded.warnings.concat().contains(USERS.0));
}

#[test]
fn mapping_rules_are_checked_at_startup() {
    let loaded = config(&[PORT, (RULES, "RULE:^CN=(.*?),O=.*$/$1/L, DEFAULT")]);
    assert!(loaded.warnings.concat().contains("`tls.kafka.ca-file`"));
    let mapper = loaded.kafka.unwrap().principal_mapper;
    assert_eq!(mapper.map("CN=Ann,O=Shop").as_deref(), Ok("ann"));
    let flags = [PORT, (RULES, "DEFAULT,RULE:(?!a).*/b/")];
    assert_rejected(&flags, &[RULES, "rule 2", "look-around"]);
}

#[test]
fn node_with_accounts_requires_client_certificates_on_the_listener() {
    let mut flags = vec![PORT, ("auth.file", "/accounts")];
    let reason = "client certificates";
    assert_rejected(&flags, &["`tls.kafka.mode`", "`disabled`", reason]);
    flags.push(("tls.kafka.certificate-file", "/a.pem"));
    flags.push(("tls.kafka.key-file", "/a.key"));
    flags.push(("tls.kafka.mode", "required"));
    assert_rejected(&flags, &["`tls.kafka.ca-file` is not set", reason]);
    flags.push(("tls.kafka.ca-file", "/ca.pem"));
    assert!(config(&flags).kafka.unwrap().authenticates_clients());
    assert_rejected(&flags[1..], &["`kafka.port` is not set"]);
    flags.push(("tls.kafka.mode", "permissive"));
    assert_rejected(&flags, &["`tls.kafka.mode`", "`permissive`", reason]);
}

#[test]
fn quarantine_is_safe_by_default_and_accepts_an_unquoted_off() {
    assert_eq!(config(&[PORT]).kafka.unwrap().quarantine, Mode::Safe);
    for (text, mode) in [
        ("off", Mode::Off),
        ("false", Mode::Off),
        ("Report", Mode::Report),
        ("safe", Mode::Safe),
        ("act", Mode::Act),
    ] {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("kafka:\n  quarantine: {text}\n")).unwrap();
        let mut given = sources(&[], &[PORT]);
        given.file = Some(file.path().to_owned());
        assert_eq!(load(&given).unwrap().kafka.unwrap().quarantine, mode);
    }
    let flags = [PORT, ("kafka.quarantine", "on")];
    assert_rejected(
        &flags,
        &["kafka.quarantine", "off or report or safe or act"],
    );
}
