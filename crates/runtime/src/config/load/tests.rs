//! Tests for loading from the file, environment and flags, and for the errors on invalid values.

use std::path::Path;
use std::time::Duration;

use dmq_settings::Setting;
use dmq_settings::table::SETTINGS;

use super::*;
use crate::config::{Bind, LogFormat};

const THREE: &str = "
dmq:
  kraft:
    node-id: 1
    cluster:
      id: dmq
      nodes:
        - { id: 1, host: localhost, port: 9093 }
        - { id: 2, host: localhost, port: 9094 }
        - { id: 3, host: localhost, port: 9095 }
";

/// Loads the configuration from this YAML text and these flags.
fn read(yaml: &str, flags: &[(&str, &str)]) -> Result<Config, ConfigError> {
    read_with(yaml, &[], flags)
}

fn read_with(
    yaml: &str,
    environment: &[(&str, &str)],
    flags: &[(&str, &str)],
) -> Result<Config, ConfigError> {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("node.yaml");
    std::fs::write(&file, yaml).unwrap();
    let owned = |pair: &(&str, &str)| (pair.0.to_owned(), pair.1.to_owned());
    load(&Sources {
        file: Some(file),
        environment: environment.iter().map(owned).collect(),
        flags: flags.iter().map(owned).collect(),
    })
}

/// Asserts that the three-node file with these flags fails with an error that contains all of
/// `parts`.
fn assert_rejected(flags: &[(&str, &str)], parts: &[&str]) {
    assert_file_rejected(THREE, flags, parts);
}

fn assert_file_rejected(yaml: &str, flags: &[(&str, &str)], parts: &[&str]) {
    let text = read(yaml, flags)
        .expect_err("the configuration should be rejected")
        .to_string();
    for part in parts {
        assert!(text.contains(part), "expected `{part}` in: {text}");
    }
}

#[test]
fn minimal_configuration_gets_the_defaults() {
    let config = read(THREE, &[]).unwrap();
    assert_eq!(config.node_id.0, 1);
    assert_eq!(config.cluster_id.as_ref().unwrap().as_str(), "dmq");
    assert_eq!(config.nodes.len(), 3);
    assert_eq!(config.raft.election_timeout, Duration::from_secs(1));
    assert_eq!(config.raft.heartbeat_interval, Duration::from_millis(150));
    assert_eq!(config.server.port, 8080);
    assert_eq!(config.server.advertised_url, "http://localhost:8080");
    assert!(!config.listens_beyond_loopback());
    assert_eq!(config.store_url, "sqlite:");
    assert_eq!(config.broker_session_timeout, Duration::from_secs(9));
    assert!(config.server.idle_timeout > Duration::from_mins(1));
    assert_eq!(config.node_dir(), Path::new("./data/raft-log/node-1"));
}

#[test]
fn flags_override_environment_which_overrides_file() {
    let yaml = format!("{THREE}\nserver: {{ port: 8081 }}\n");
    let port =
        |environment: &[_], flags: &[_]| read_with(&yaml, environment, flags).unwrap().server.port;
    assert_eq!(port(&[], &[]), 8081);
    assert_eq!(port(&[("SERVER_PORT", "8082")], &[]), 8082);
    assert_eq!(
        port(&[("SERVER_PORT", "8082")], &[("server.port", "8083")]),
        8083
    );
}

#[test]
fn environment_variable_names_are_unique() {
    let mut names: Vec<String> = SETTINGS.iter().map(Setting::environment_variable).collect();
    assert!(names.contains(&"DMQ_KRAFT_NODE_ID".to_owned()));
    names.sort();
    names.dedup();
    assert_eq!(names.len(), SETTINGS.len());
}

#[test]
fn controller_port_can_be_set_by_file_flag_or_either_variable() {
    let port = |environment: &[_], flags: &[_]| {
        let config = read_with(THREE, environment, flags).unwrap();
        config.server.controller_port
    };
    assert_eq!(port(&[], &[]), None);
    assert_eq!(port(&[("SERVER_CONTROLLER_PORT", "8090")], &[]), Some(8090));
    let operator = ("DMQ_SERVER_CONTROLLER_PORT", "8091");
    assert_eq!(port(&[operator], &[]), Some(8091));
    let flag = ("server.controller-port", "8092");
    assert_eq!(port(&[operator], &[flag]), Some(8092));
    let yaml = format!("{THREE}\nserver: {{ controller-port: 8093 }}\n");
    let config = read(&yaml, &[]).unwrap();
    assert_eq!(config.server.controller_port, Some(8093));
    for taken in ["8080", "9093", "8079", "0", "x"] {
        assert_rejected(
            &[
                ("management.port", "8079"),
                ("server.controller-port", taken),
            ],
            &["server.controller-port", taken],
        );
    }
}

#[test]
fn configuration_can_come_entirely_from_the_environment() {
    let nodes = "[{id: 4, host: meta-0.meta, port: 9093}]";
    let environment = [
        ("DMQ_KRAFT_NODE_ID", "4"),
        ("DMQ_KRAFT_CLUSTER_NODES", nodes),
        ("LOG_FORMAT", "json"),
    ];
    let owned = |pair: &(&str, &str)| (pair.0.to_owned(), pair.1.to_owned());
    let environment = environment.iter().map(owned).collect();
    let config = load(&Sources {
        environment,
        ..Sources::default()
    })
    .unwrap();
    assert_eq!(config.own().authority(), "meta-0.meta:9093");
    assert_eq!(config.log.format, LogFormat::Json);
    assert!(
        config.listens_beyond_loopback(),
        "a node with a non-loopback host should listen on all addresses"
    );
}

#[test]
fn timeouts_used_by_the_java_service_are_accepted() {
    let flags = [
        ("dmq.kraft.raft.election-timeout-ms", "5000"),
        ("dmq.kraft.raft.heartbeat-interval-ms", "1000"),
    ];
    assert_eq!(
        read(THREE, &flags).unwrap().raft.election_timeout,
        Duration::from_secs(5)
    );
}

#[test]
fn election_timeout_below_three_heartbeats_is_rejected() {
    assert_rejected(
        &[("dmq.kraft.raft.election-timeout-ms", "449")],
        &[
            "dmq.kraft.raft.election-timeout-ms",
            "`449`",
            "at least 3 times",
            "450",
            "flag --dmq.kraft.raft.election-timeout-ms",
        ],
    );
    let flags = [("dmq.kraft.raft.election-timeout-ms", "450")];
    assert!(read(THREE, &flags).is_ok());
}

#[test]
fn node_id_missing_from_the_address_book_is_rejected() {
    assert_rejected(
        &[("dmq.kraft.node-id", "4")],
        &["dmq.kraft.node-id", "`4`", "1, 2, 3"],
    );
}

#[test]
fn missing_node_id_is_reported() {
    let yaml = THREE.replace("node-id: 1", "");
    assert_file_rejected(&yaml, &[], &["dmq.kraft.node-id", "not set"]);
}

#[test]
fn out_of_range_node_ids_are_rejected() {
    for id in ["0", "-1", "2147483648", "one", "1.5", ""] {
        assert_rejected(
            &[("dmq.kraft.node-id", id)],
            &["dmq.kraft.node-id", "1 to 2147483647"],
        );
    }
}

#[test]
fn duplicate_ids_and_addresses_are_rejected() {
    let nodes = "dmq.kraft.cluster.nodes";
    let twice = "[{id: 1, host: a, port: 1}, {id: 1, host: b, port: 1}]";
    assert_rejected(&[(nodes, twice)], &[nodes, "id 1", "unique node IDs"]);
    let twice = "[{id: 1, host: a, port: 1}, {id: 2, host: A, port: 1}]";
    assert_rejected(
        &[(nodes, twice)],
        &[nodes, "node 1 and node 2", "a unique host:port"],
    );
}

#[test]
fn invalid_address_book_entries_are_rejected() {
    let nodes = "dmq.kraft.cluster.nodes";
    for (entry, rule) in [
        ("{id: 0, host: a, port: 1}", "`id`"),
        ("{id: 1, host: a, port: 0}", "`port`"),
        ("{id: 1, host: a, port: 65536}", "`port`"),
        ("{id: 1, host: 'a b', port: 1}", "`host`"),
        ("{id: 1, host: '', port: 1}", "`host`"),
        ("{id: 1, host: a}", "missing field `port`"),
        ("{id: 1, host: a, port: 1, rack: x}", "unknown field `rack`"),
        ("{id: x, host: a, port: 1}", "each entry"),
        ("nonsense", "each entry"),
    ] {
        assert_rejected(&[(nodes, &format!("[{entry}]"))], &[nodes, rule]);
    }
    assert_rejected(&[(nodes, "[]")], &[nodes, "1 to 32 entries"]);
    assert_rejected(&[(nodes, "text")], &[nodes, "a list of"]);
    assert_rejected(&[(nodes, "[{id: 1")], &[nodes, "a YAML list"]);
}

#[test]
fn unknown_keys_are_rejected_with_a_suggestion() {
    let yaml = format!("{THREE}    raft: {{ election_timeout_ms: 900 }}\n");
    assert_file_rejected(
        &yaml,
        &[],
        &[
            "dmq.kraft.raft.election_timeout_ms",
            "did you mean `dmq.kraft.raft.election-timeout-ms`",
        ],
    );
    assert_file_rejected(
        &format!("{THREE}\nservr: {{ port: 1 }}\n"),
        &[],
        &["servr", "unknown key"],
    );
}

#[test]
fn scalar_in_place_of_a_section_is_rejected() {
    assert_file_rejected(
        &format!("{THREE}\nserver: 8080\n"),
        &[],
        &["`server`", "`8080`", "a section"],
    );
    assert_file_rejected("- 1\n- 2\n", &[], &["(top level)", "a section"]);
}

#[test]
fn missing_or_malformed_file_is_named_in_the_error() {
    let sources = Sources {
        file: Some("/nowhere/node.yaml".into()),
        ..Sources::default()
    };
    assert!(
        load(&sources)
            .unwrap_err()
            .to_string()
            .contains("/nowhere/node.yaml")
    );
    assert_file_rejected("dmq: [", &[], &["node.yaml", "not valid YAML"]);
    assert_file_rejected(
        &format!("{THREE}\nlog: {{}}\nlog: {{}}\n"),
        &[],
        &["node.yaml"],
    );
}

#[test]
fn cluster_ids_are_validated() {
    let long = "x".repeat(65);
    assert_rejected(
        &[("dmq.kraft.cluster.id", "")],
        &["dmq.kraft.cluster.id", "non-empty"],
    );
    for id in ["a b", "ä", long.as_str()] {
        assert_rejected(
            &[("dmq.kraft.cluster.id", id)],
            &["dmq.kraft.cluster.id", "1 to 64 characters"],
        );
    }
    // YAML parses unquoted digits as a number, but they are still a valid cluster ID.
    let config = read(&THREE.replace("id: dmq", "id: 42"), &[]).unwrap();
    assert_eq!(config.cluster_id.unwrap().as_str(), "42");
}

#[test]
fn ports_must_be_in_range_and_distinct() {
    for port in ["0", "65536", "-1", "http"] {
        assert_rejected(
            &[("server.port", port)],
            &["server.port", port, "from 1 to 65535"],
        );
    }
    assert_rejected(
        &[("server.port", "9093")],
        &["server.port", "this node's peer port"],
    );
    assert_rejected(
        &[("management.port", "8080")],
        &["management.port", "other than `server.port`"],
    );
    assert_eq!(
        read(THREE, &[("management.port", "9000")])
            .unwrap()
            .management_port,
        Some(9000)
    );
}

#[test]
fn invalid_urls_are_rejected_without_leaking_passwords() {
    for url in [
        "localhost:8080",
        "ftp://host",
        "http://",
        "http:// host",
        "",
    ] {
        assert_rejected(
            &[("server.advertised-url", url)],
            &["server.advertised-url"],
        );
    }
    for url in ["mysql://host/db", "postgres:", "sqlite", "/var/lib/db"] {
        assert_rejected(&[("store.url", url)], &["store.url", url, "postgres://"]);
    }
    assert_rejected(
        &[("store.url", "mysql://me:secret@host/db")],
        &["store.url", "mysql://me:***@host/db"],
    );
    for url in [
        "postgres://u:pw@h:99999/d",
        "postgres:///d?schema=Bad-Name",
        "sqlite::memory:",
        "sqlite://foo?mode=zz",
    ] {
        assert_rejected(
            &[("store.url", url)],
            &["`store.url`", &dmq_store::redact(url), "flag --store.url"],
        );
    }
    for url in [
        "postgres://u:secret@h:99999/d",
        "postgres://u@h:99999/d?password=secret",
        "mysql://h/d?password=secret&a=b",
    ] {
        let rejection = read(THREE, &[("store.url", url)]).unwrap_err().to_string();
        assert!(!rejection.contains("secret"), "{rejection}");
    }
    for url in [
        "sqlite:",
        "sqlite:/var/lib/meta.db",
        "postgres://u:p@db:5432/meta",
        "postgres:///meta?host=/run/postgresql",
    ] {
        assert_eq!(read(THREE, &[("store.url", url)]).unwrap().store_url, url);
    }
}

#[test]
fn database_credentials_can_be_set_outside_the_url() {
    let url = ("store.url", "postgres://db:5432/meta?sslmode=require");
    let file = ("store.password-file", "/secret/password");
    let config = read_with(THREE, &[("STORE_USER", "meta")], &[url, file]).unwrap();
    assert_eq!(config.store_credentials.user.as_deref(), Some("meta"));
    assert_eq!(
        config.store_credentials.password_file.as_deref(),
        Some(Path::new("/secret/password"))
    );
    assert_rejected(
        &[("store.url", "postgres://u:secret@db/meta"), file],
        &[
            "`store.url`",
            "u:***@",
            "store.password-file",
            "remove one of them",
        ],
    );
    assert_rejected(&[file], &["`store.url`", "`sqlite:`", "only"]);
    let url = ("store.url", "postgres://db/dmq_{id}?sslmode=require");
    assert_eq!(
        read(THREE, &[url]).unwrap().store_url,
        "postgres://db/dmq_1?sslmode=require"
    );
}

#[test]
fn invalid_hosts_log_settings_and_timeouts_are_rejected() {
    assert_rejected(
        &[("server.host", "meta-0")],
        &["server.host", "`meta-0`", "an IP address"],
    );
    assert_rejected(
        &[("log.format", "xml")],
        &["log.format", "`xml`", "human or json"],
    );
    for level in [
        "loud=?",
        "verbose",
        "fatal",
        "info,verbose",
        "dmq_raft=loud",
    ] {
        assert_rejected(&[("log.level", level)], &["log.level", level, "off, error"]);
    }
    assert_file_rejected(
        &format!("{THREE}\nlog: {{ level: verbose }}\n"),
        &[],
        &["log.level", "`verbose`", "off, error"],
    );
    assert_rejected(
        &[("broker.session-timeout-ms", "99")],
        &["broker.session-timeout-ms", "100 to 3600000"],
    );
    let config = read(THREE, &[("server.host", "0.0.0.0")]).unwrap();
    assert!(config.listens_beyond_loopback());
}

#[test]
fn ipv6_hosts_are_bracketed() {
    let nodes = "[{id: 1, host: '::1', port: 9093}]";
    let config = read(THREE, &[("dmq.kraft.cluster.nodes", nodes)]).unwrap();
    assert_eq!(config.own().authority(), "[::1]:9093");
    assert_eq!(config.server.advertised_url, "http://[::1]:8080");
    assert!(!config.listens_beyond_loopback());
}

/// Loads the configuration from a file with these raw bytes.
fn read_bytes(bytes: &[u8]) -> Result<Config, ConfigError> {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("node.yaml");
    std::fs::write(&file, bytes).unwrap();
    load(&Sources {
        file: Some(file),
        ..Sources::default()
    })
}

#[test]
fn file_must_be_utf8_or_have_a_byte_order_mark() {
    let expected = read_bytes(THREE.as_bytes()).unwrap().nodes;
    let windows = format!("\u{feff}{}", THREE.replace('\n', "\r\n"));
    assert_eq!(read_bytes(windows.as_bytes()).unwrap().nodes, expected);
    let units = |order: fn(u16) -> [u8; 2], text: &str| -> Vec<u8> {
        text.encode_utf16().flat_map(order).collect()
    };
    let marked = format!("\u{feff}{THREE}");
    for bytes in [
        units(u16::to_le_bytes, &marked),
        units(u16::to_be_bytes, &marked),
    ] {
        assert_eq!(read_bytes(&bytes).unwrap().nodes, expected);
    }
    for (bytes, cause) in [
        (units(u16::to_le_bytes, THREE), "without a byte order mark"),
        (b"\n# Z\xfcrich".to_vec(), "line 2 is not valid UTF-8"),
    ] {
        let error = read_bytes(&bytes).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn repeated_key_or_document_is_reported() {
    let twice = "log.level: info\nlog.level: debug";
    assert_file_rejected(twice, &[], &["line 2 repeats the key `log.level`"]);
    let two = "log.level: info\n---\nlog.level: debug";
    assert_file_rejected(two, &[], &["line 2 starts a second YAML document"]);
    let both = format!("{THREE}\nlog.level: info\nlog: {{level: debug}}");
    let warnings = read(&both, &[]).unwrap().warnings.concat();
    assert!(warnings.contains("one value of `log.level`"), "{warnings}");
}

#[test]
fn lists_may_be_yaml_lists_or_separated_strings() {
    let file = |keys: &str| format!("{THREE}\nkafka.port: 9193\n{keys}");
    let kafka = |keys: &str, flags: &[_]| read(&file(keys), flags).unwrap().kafka.unwrap();
    let users = "kafka.super-users: User:CN=a,OU=b;User:c";
    let expected = kafka(users, &[]);
    assert_eq!(expected.policy.super_users, ["User:CN=a,OU=b", "User:c"]);
    for list in [
        "['User:CN=a,OU=b', User:c]",
        "\n- User:CN=a,OU=b\n- # User:old\n- User:c",
        "|\n  User:CN=a,OU=b\n  User:c",
    ] {
        assert_eq!(kafka(&format!("kafka.super-users: {list}"), &[]), expected);
    }
    let flag = ("kafka.super-users", "['User:CN=a,OU=b', User:c]");
    assert_eq!(kafka("", &[flag]), expected);
    let mechanisms = |list| kafka(&format!("{users}\nkafka.sasl-mechanisms: {list}"), &[]);
    assert_eq!(
        mechanisms("[SCRAM-SHA-512, scram-sha-256]"),
        mechanisms("SCRAM-SHA-512,SCRAM-SHA-256")
    );
    let level = |list| read(&file(&format!("log.level: {list}")), &[]).unwrap().log;
    assert_eq!(
        level("[info, dmq_raft=debug]"),
        level("info,dmq_raft=debug")
    );

    for list in ["[]", "\n# - User:c", "\n- # User:c"] {
        let config = read(&file(&format!("kafka.super-users: {list}")), &[]).unwrap();
        assert!(config.warnings.concat().contains("kafka.super-users"));
        assert!(config.kafka.unwrap().policy.super_users.is_empty());
    }
    for (list, cause) in [
        ("[User:CN=a,OU=b]", "quote a name"),
        ("\n- User: a", "a list of strings"),
        ("\n  User:a\n  User:b", "semicolons"),
    ] {
        assert_file_rejected(&file(&format!("kafka.super-users: {list}")), &[], &[cause]);
    }
}

#[test]
fn values_may_vary_in_quoting_case_and_whitespace() {
    let yaml = "
dmq:
  kraft:
    node-id: \"1\"
    cluster:
      id: 42
      nodes:
        - { id: '1', host: \" LocalHost \", port: \"9093\" }
        - { id: 2, host: '[::1]', port: ' 9094 ' }
    raft: { election-timeout-ms: '2000', log-dir: 2026 }
server: { port: '8081', host: LOCALHOST }
log: { format: JSON, level: WARNING }
store: { url: 'postgres://db/dmq', user: 7 }
";
    let config = read(yaml, &[]).unwrap();
    assert_eq!(config.node_id.0, 1);
    assert_eq!(config.cluster_id.as_ref().unwrap().as_str(), "42");
    assert_eq!(config.own().authority(), "LocalHost:9093");
    assert_eq!(config.nodes[1].authority(), "[::1]:9094");
    assert_eq!(config.raft.election_timeout, Duration::from_secs(2));
    assert_eq!(config.raft.log_dir, Path::new("2026"));
    assert_eq!(
        (config.server.port, config.server.host),
        (8081, Bind::Loopback)
    );
    assert_eq!(
        (config.log.format, config.log.level.as_str()),
        (LogFormat::Json, "warn")
    );
    assert_eq!(config.store_credentials.user.as_deref(), Some("7"));
    for level in ["off", "Off", "error"] {
        let yaml = format!("{THREE}\nlog: {{ level: {level} }}\n");
        assert_eq!(read(&yaml, &[]).unwrap().log.level, level.to_lowercase());
    }
    let environment = [("SERVER_PORT", "8082\r"), ("LOG_LEVEL", "debug\r")];
    let config = read_with(THREE, &environment, &[]).unwrap();
    assert_eq!(
        (config.server.port, config.log.level.as_str()),
        (8082, "debug")
    );
}

#[test]
fn tilde_expands_to_the_home_directory_in_every_path() {
    let home = std::env::home_dir().expect("the test user should have a home directory");
    let config = read(
        THREE,
        &[
            ("dmq.kraft.raft.log-dir", "~/dmq"),
            ("auth.admin-token-file", "~/token"),
            ("store.url", "sqlite:~/dmq.db"),
        ],
    )
    .unwrap();
    assert_eq!(config.raft.log_dir, home.join("dmq"));
    assert_eq!(config.admin_token_file, Some(home.join("token")));
    assert_eq!(
        config.store_url,
        format!("sqlite:{}", home.join("dmq.db").display())
    );
    let password = ("store.password-file", "~/password");
    let url = ("store.url", "postgres://db/dmq");
    let config = read(THREE, &[url, password]).unwrap();
    assert_eq!(
        config.store_credentials.password_file,
        Some(home.join("password"))
    );
    for (key, value) in [
        ("dmq.kraft.raft.log-dir", "~bob/dmq"),
        ("dmq.kraft.raft.log-dir", "$HOME/dmq"),
        ("auth.admin-token-file", "${HOME}/token"),
        ("store.url", "sqlite:~bob/x.db"),
        (
            "store.url",
            "postgres://db/dmq?sslmode=verify-full&sslrootcert=~/ca.pem",
        ),
    ] {
        assert_rejected(&[(key, value)], &[key, value, "path"]);
    }
}

#[test]
fn kubernetes_service_variables_are_ignored() {
    let environment = [
        ("SERVER_PORT", "tcp://10.0.0.1:80"),
        ("MANAGEMENT_PORT", "tcp://10.0.0.2:80"),
    ];
    let config = read_with(THREE, &environment, &[]).unwrap();
    assert_eq!((config.server.port, config.management_port), (8080, None));
}

#[test]
fn peer_tls_requires_certificate_key_and_ca_files() {
    let files = ["certificate-file", "key-file", "ca-file"].map(|name| format!("tls.peers.{name}"));
    let mut flags = vec![("tls.peers.mode", "Required")];
    for name in &files {
        assert_rejected(&flags, &[&format!("`{name}` is not set"), "a PEM file"]);
        flags.push((name, "/a.pem"));
    }
    let tls = |flags: &[_]| read(THREE, flags).unwrap().peer_tls;
    assert!(tls(&flags).unwrap().is_required);
    assert!(
        tls(&flags[1..]).is_none(),
        "files without a mode should not enable TLS"
    );
    flags[0].1 = "permissive";
    assert!(!tls(&flags).unwrap().is_required);
    flags[0].1 = "on";
    assert_rejected(
        &flags,
        &["tls.peers.mode", "`on`", "disabled or permissive"],
    );
}

#[test]
fn rest_tls_does_not_require_a_ca_file() {
    let mut flags = vec![
        ("tls.server.mode", "required"),
        ("tls.server.certificate-file", "/a.pem"),
        ("tls.server.key-file", "/a.key"),
    ];
    let authorities = |flags: &[_]| {
        read(THREE, flags)
            .unwrap()
            .server_tls
            .unwrap()
            .files
            .authorities
    };
    assert_eq!(authorities(&flags), None);
    flags.push(("tls.server.ca-file", "/ca.pem"));
    assert_eq!(authorities(&flags).unwrap().path, Path::new("/ca.pem"));
}

#[test]
fn misplaced_connection_string_is_not_quoted() {
    for line in [
        "store: postgres://u:secret@h/d",
        "store: [{url: 'host=h password=secret'}]",
        "store: {url:postgres://u:secret@h/d}",
        "store: {url: ['postgres://u:secret@h/d']}",
        "store: {url: {host: h, password: secret}}",
        "store.url: host=h password=secret",
        "store.url: postgres://u:secret: x@h/d",
        "store.url=postgres://u:secret@h/d",
    ] {
        for file in [format!("{THREE}\n{line}"), line.to_owned()] {
            let rejection = read(&file, &[]).unwrap_err().to_string();
            assert!(!rejection.contains("secret"), "{rejection}");
        }
    }
}

#[test]
fn former_key_name_is_rejected_with_the_current_one() {
    let rejection = |yaml: &str, environment: &[(&str, &str)], flags: &[(&str, &str)]| {
        let loaded = read_with(&format!("{THREE}{yaml}"), environment, flags);
        loaded.unwrap_err().to_string()
    };
    let advice = "was renamed; use `kafka.brokers.sasl-user`";
    for yaml in [
        "kafka.sizes.sasl-user: a",
        "kafka: {sizes: {sasl-user: a}}",
        "kafka: {brokers.sasl-user: a, sizes.sasl-user: a}",
    ] {
        let error = rejection(yaml, &[], &[]);
        assert!(error.ends_with(advice), "{error}");
    }
    let error = rejection("", &[], &[("kafka.sizes.sasl-user", "a")]);
    assert!(error.ends_with(advice), "{error}");
    assert_eq!(
        rejection("", &[("DMQ_KAFKA_SIZES_SASL_USER", "a")], &[]),
        "`kafka.sizes.sasl-user` (environment variable DMQ_KAFKA_SIZES_SASL_USER) was renamed; \
         use `DMQ_KAFKA_BROKERS_SASL_USER`"
    );
}
