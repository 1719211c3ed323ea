//! Tests for `spec.kafka`: the pod template, and the resources that brokers use.

use dmq_api::rest::security::TlsMode;
use dmq_crd::{DmqMetadataCluster, TlsPort};
use serde_json::{Value, json};

use super::super::{Desired, Task, invalid};
use super::{cluster, settings};
use crate::observed::Protection;

/// The pod template's settings once the listener's certificate exists.
pub(super) const LISTENING: Protection = Protection {
    peers: TlsMode::Disabled,
    clients: TlsMode::Disabled,
    accounts: false,
    kafka: Some(TlsMode::Required),
};

fn with_kafka(kafka: Value) -> DmqMetadataCluster {
    let mut cluster = cluster("minimal");
    cluster.spec.kafka = Some(serde_json::from_value(kafka).unwrap());
    cluster
}

fn template(cluster: &DmqMetadataCluster, protection: Protection) -> Value {
    let settings = settings();
    let desired = Desired::new(cluster, &settings, "dmq").with_protection(protection);
    json!(desired.stateful_set(3).spec.unwrap().template)
}

fn variable(kafka: Value, protection: Protection, name: &str) -> Value {
    let template = template(&with_kafka(kafka), protection);
    let all = template["spec"]["containers"][0]["env"].as_array().unwrap();
    let found = all.iter().find(|variable| variable["name"] == name);
    found.map_or(Value::Null, |variable| variable["value"].clone())
}

fn published(cluster: &DmqMetadataCluster, cluster_id: &str) -> Value {
    let map = Desired::new(cluster, &settings(), cluster_id).kafka_config_map();
    json!(map.and_then(|map| map.data))
}

#[test]
fn template_is_unchanged_until_the_listener_can_start() {
    let off = Protection::default();
    assert_eq!(
        template(&with_kafka(json!({})), off),
        template(&cluster("minimal"), off)
    );
}

#[test]
fn protection_annotation_is_unchanged_without_kafka() {
    let protection = Protection {
        peers: TlsMode::Required,
        ..Protection::default()
    };
    assert_eq!(
        json!(protection),
        json!({"peers": "required", "clients": "disabled", "accounts": false})
    );
}

/// Older releases exit on an unknown flag or config key, but ignore unknown variables.
#[test]
fn listener_adds_no_flags_or_config_keys() {
    let before = template(&cluster("minimal"), Protection::default());
    let after = template(&with_kafka(json!({"superUsers": ["User:a"]})), LISTENING);
    for same in [
        "/spec/containers/0/args",
        "/spec/initContainers",
        "/metadata/annotations/dmq.io~1config-hash",
    ] {
        assert_eq!(before.pointer(same).unwrap(), after.pointer(same).unwrap());
    }
}

#[test]
fn brokers_are_super_users_only_if_the_authorizer_is_on() {
    let users = |kafka| variable(kafka, LISTENING, "DMQ_KAFKA_SUPER_USERS");
    assert_eq!(users(json!({})), Value::Null);
    assert_eq!(
        users(json!({"allowEveryoneIfNoAclFound": true})),
        "User:CN=meta-broker"
    );
    assert_eq!(
        users(json!({"superUsers": ["User:a"]})),
        "User:a;User:CN=meta-broker"
    );
    assert_eq!(
        users(json!({"superUsers": ["User:a"], "tls": {"mode": "Disabled"}})),
        "User:a"
    );
}

#[test]
fn super_users_cannot_expand_variables_or_add_principals() {
    let kafka = json!({"superUsers": ["User:$(STORE_USER)"]});
    assert_eq!(
        variable(kafka, LISTENING, "DMQ_KAFKA_SUPER_USERS"),
        "User:$$(STORE_USER);User:CN=meta-broker"
    );
    for (user, violations) in [
        ("User:a", 0),
        ("User:a;User:b", 1),
        ("User:a\n", 1),
        ("User:a,User:b", 1),
        ("User:\u{a0}", 1),
    ] {
        let cluster = with_kafka(json!({"superUsers": [user]}));
        assert_eq!(invalid(&cluster, &settings()).len(), violations, "{user}");
    }
}

#[test]
fn sasl_plain_waits_for_the_accounts() {
    let kafka = json!({"superUsers": ["User:a"], "saslMechanisms": ["PLAIN", "SCRAM-SHA-512"]});
    for (accounts, expected) in [(false, "SCRAM-SHA-512"), (true, "PLAIN,SCRAM-SHA-512")] {
        let protection = Protection {
            accounts,
            ..LISTENING
        };
        let found = variable(kafka.clone(), protection, "DMQ_KAFKA_SASL_MECHANISMS");
        assert_eq!(found, expected);
    }
}

#[test]
fn bootstrap_servers_survive_scaling_and_are_in_the_certificate() {
    let (mut cluster, settings) = (with_kafka(json!({})), settings());
    let three = published(&cluster, "dmq");
    cluster.spec.replicas = 7;
    assert_eq!(published(&cluster, "dmq"), three);
    cluster.spec.replicas = 1;
    let names = Desired::new(&cluster, &settings, "dmq").needed_names(TlsPort::Kafka);
    let servers = three["controller.quorum.bootstrap.servers"].as_str();
    let servers: Vec<&str> = servers.unwrap().split(',').collect();
    assert_eq!(servers[0], "meta-kafka.queue.svc.cluster.local:9094");
    assert_eq!(servers.len(), 4);
    for server in servers {
        assert!(names.contains(server.trim_end_matches(":9094")), "{server}");
    }
}

#[test]
fn config_map_waits_for_the_cluster_id_of_a_backup() {
    assert_eq!(published(&with_kafka(json!({})), ""), Value::Null);
}

#[test]
fn broker_properties_have_no_stores_without_tls() {
    let data = published(&with_kafka(json!({"tls": {"mode": "Disabled"}})), "dmq");
    let properties = data["broker.properties"].as_str().unwrap();
    assert!(!properties.contains("ssl"), "{properties}");
    assert!(properties.ends_with("\nmin.insync.replicas=2\n"));
}

/// A task has no `--auth.file` flag, without which the listener's settings can be invalid.
#[test]
fn task_pod_has_no_listener() {
    let (cluster, settings) = (with_kafka(json!({})), settings());
    let desired = Desired::new(&cluster, &settings, "dmq").with_protection(LISTENING);
    let pod = desired.task_pod(&Task {
        name: "meta-0-recover".to_owned(),
        ordinal: 0,
        command: vec!["recover".to_owned()],
        volumes: Vec::new(),
    });
    let text = json!(pod).to_string().to_lowercase();
    assert!(!text.contains("kafka"), "{text}");
}

#[test]
fn cert_manager_issues_a_long_lived_pkcs8_certificate_for_brokers() {
    let tls = json!({"mode": "CertManager", "issuerRef": {"name": "ca"}, "commonName": "nodes"});
    let (cluster, settings) = (with_kafka(json!({"tls": tls})), settings());
    let spec = &cluster.spec.kafka.as_ref().unwrap().tls;
    let all = Desired::new(&cluster, &settings, "dmq").certificate_requests(TlsPort::Kafka, spec);
    let (nodes, brokers) = (&all[0].body["spec"], &all[1].body["spec"]);
    assert_eq!(nodes["secretName"], "meta-kafka-issued");
    assert_eq!(nodes.get("uris"), None);
    assert_eq!(brokers["secretName"], "meta-kafka-broker-issued");
    assert_eq!(brokers["commonName"], "meta-broker");
    assert_eq!(brokers["duration"], "43800h0m0s");
    assert_eq!(brokers["privateKey"]["encoding"], "PKCS8");
}

#[test]
fn kafka_keys_of_the_config_stay_out_of_the_file_that_older_nodes_read() {
    let (plain, mut configured) = (with_kafka(json!({})), with_kafka(json!({})));
    let key = "kafka.initial-replication-factor".to_owned();
    configured.spec.config.insert(key, "3".to_owned());
    let [mut before, mut after] = [plain, configured].map(|it| template(&it, LISTENING));
    let environment = after["spec"]["containers"][0]["env"].take();
    let variable = json!({"name": "DMQ_KAFKA_INITIAL_REPLICATION_FACTOR", "value": "3"});
    assert!(
        environment.as_array().unwrap().contains(&variable),
        "{environment}"
    );
    // The name of the ConfigMap includes the hash of its file.
    assert_eq!(before["spec"]["volumes"].take(), after["spec"]["volumes"]);
}

/// Returns a quorum with these `kafka.sizes.*` keys, which are given as `name=value` words.
fn with_sizes(kafka: Value, keys: &str) -> DmqMetadataCluster {
    let mut cluster = with_kafka(kafka);
    for (name, value) in keys.split(' ').filter_map(|pair| pair.split_once('=')) {
        let key = format!("kafka.sizes.{name}");
        cluster.spec.config.insert(key, value.to_owned());
    }
    cluster
}

#[test]
fn broker_connection_adds_only_variables_and_optional_secrets() {
    let keys = "listener=BROKER sasl-user=dmq sasl-password-file=login/password";
    let cluster = with_sizes(json!({}), keys);
    assert_eq!(invalid(&cluster, &settings()), [""; 0]);
    let before = template(&with_kafka(json!({})), LISTENING);
    let after = template(&cluster, LISTENING);
    for same in [
        "/spec/containers/0/args",
        "/spec/initContainers",
        "/metadata/annotations/dmq.io~1config-hash",
    ] {
        assert_eq!(before.pointer(same).unwrap(), after.pointer(same).unwrap());
    }
    let added = |list: &str| {
        let [old, new] = [&before, &after].map(|it| it.pointer(list).unwrap().as_array().unwrap());
        new.iter()
            .filter(|item| !old.contains(item))
            .cloned()
            .collect::<Value>()
    };
    let file = "/etc/dmq-kafka-sizes/sasl-password-file";
    let variables = json!([
        {"name": "DMQ_KAFKA_BROKERS_LISTENER", "value": "BROKER"},
        {"name": "DMQ_KAFKA_BROKERS_SASL_USER", "value": "dmq"},
        {"name": "DMQ_KAFKA_BROKERS_SASL_PASSWORD_FILE", "value": file},
    ]);
    assert_eq!(added("/spec/containers/0/env"), variables);
    let mount =
        json!({"name": "kafka-sizes", "mountPath": "/etc/dmq-kafka-sizes", "readOnly": true});
    assert_eq!(added("/spec/containers/0/volumeMounts"), json!([mount]));
    let items = json!([{"key": "password", "path": "sasl-password-file"}]);
    let sources = json!([{"secret": {"name": "login", "items": items, "optional": true}}]);
    assert_eq!(added("/spec/volumes")[0]["projected"]["sources"], sources);

    let off = Protection::default();
    let without = template(&with_kafka(json!({})), off);
    assert_eq!(template(&cluster, off), without);
}

#[test]
fn only_an_image_of_the_previous_release_gets_the_former_variables() {
    let digest = format!("sha256:{}", "0".repeat(64));
    for (version, image, expected) in [
        ("0.6.0", json!({}), "SIZES"),
        ("0.7.0", json!({"tag": "v0.6.1"}), "SIZES"),
        ("0.7.0", json!({}), "BROKERS"),
        ("0.7.0-rc.1", json!({}), "BROKERS"),
        ("0.6.0", json!({"tag": "0.7.0"}), "BROKERS"),
        ("0.6.0", json!({"tag": "latest"}), "BROKERS"),
        ("0.6.0", json!({"digest": digest}), "BROKERS"),
    ] {
        let mut cluster = with_sizes(json!({}), "listener=A");
        cluster.spec.version = Some(version.to_owned());
        cluster.spec.image = serde_json::from_value(image.clone()).unwrap();
        let pod = template(&cluster, LISTENING).to_string();
        for section in ["SIZES", "BROKERS"] {
            let has_variable = pod.contains(&format!("DMQ_KAFKA_{section}_LISTENER"));
            assert_eq!(has_variable, section == expected, "{version} {image}");
        }
    }
}

#[test]
fn current_key_names_give_the_same_pods_and_override_the_former_ones() {
    let former = with_sizes(json!({}), "listener=A sasl-user=dmq sasl-password-file=a/b");
    let mut current = with_sizes(json!({}), "listener=B");
    for (key, value) in &former.spec.config {
        let key = key.replace("sizes", "brokers");
        current.spec.config.insert(key, value.clone());
    }
    assert_eq!(invalid(&current, &settings()), [""; 0]);
    assert_eq!(template(&current, LISTENING), template(&former, LISTENING));
}

#[test]
fn automatic_connection_can_be_tuned_or_turned_off_without_a_listener() {
    let mut cluster = with_sizes(json!({}), "interval-ms=1000");
    let key = "kafka.brokers.connect".to_owned();
    cluster.spec.config.insert(key, "false".to_owned());
    assert_eq!(invalid(&cluster, &settings()), [""; 0]);
    let variable = json!({"name": "DMQ_KAFKA_BROKERS_CONNECT", "value": "false"});
    let pod = template(&cluster, LISTENING).to_string();
    assert!(pod.contains(&variable.to_string()), "{pod}");
}

#[test]
fn broker_connection_that_would_stop_a_node_or_have_no_effect_is_rejected() {
    let (tls, plain) = (json!({}), json!({"tls": {"mode": "Disabled"}}));
    for (kafka, keys, part) in [
        (&tls, "ca-file=a/b", "listener] is not set"),
        (&tls, "listener=kafka:9092", "brokers' listeners"),
        (&tls, "listener=A listner=B", "unknown"),
        (&tls, "listener=A interval-ms=1s", "whole number"),
        (&tls, "listener=A security-protocol=TLS", "PLAINTEXT or SSL"),
        (&tls, "listener=A sasl-user=a", "password-file] is not set"),
        (&tls, "listener=A ca-file=/etc/dmq-token/token", "a Secret"),
        (&tls, "listener=A key-file=a/b", "certificate-file] is not"),
        (
            &plain,
            "listener=A security-protocol=SSL",
            "ca-file] is not",
        ),
    ] {
        let found = invalid(&with_sizes(kafka.clone(), keys), &settings());
        assert!(found.len() == 1 && found[0].contains(part), "{found:?}");
    }
    let mut cluster = with_sizes(tls, "listener=A");
    assert_eq!(invalid(&cluster, &settings()), [""; 0]);
    cluster.spec.kafka = None;
    assert!(invalid(&cluster, &settings())[0].contains("spec.kafka is not set"));
}

#[test]
fn listener_settings_reach_the_nodes_and_the_brokers() {
    let mut cluster = with_kafka(json!({"saslMechanisms": ["PLAIN"], "superUsers": ["User:a"]}));
    let config = json!({
        "kafka.listener-name": "Quorum",
        "kafka.fence-crashed-brokers": "false",
        "kafka.sasl-plain-users-file": "logins/users.yaml",
        "kafka.ssl-principal-mapping-rules": "DEFAULT",
        "kafka.tokens.secret-key-file": "tokens/key",
    });
    cluster.spec.config = serde_json::from_value(config).unwrap();
    assert_eq!(invalid(&cluster, &settings()), [""; 0]);
    let pod = template(&cluster, LISTENING)["spec"].to_string();
    let rules = format!("RULE:^(CN={}-broker)$$/$$1/,DEFAULT", cluster.instance());
    for (name, value) in [
        ("LISTENER_NAME", "Quorum"),
        ("FENCE_CRASHED_BROKERS", "false"),
        ("SASL_MECHANISMS", "PLAIN"),
        ("SASL_PLAIN_USERS_FILE", "/etc/dmq-kafka-users/users.yaml"),
        ("SSL_PRINCIPAL_MAPPING_RULES", &rules),
        ("TOKENS_SECRET_KEY_FILE", "/etc/dmq-kafka-token-key/key"),
    ] {
        let variable = json!({"name": format!("DMQ_KAFKA_{name}"), "value": value});
        assert!(pod.contains(&variable.to_string()), "{variable}: {pod}");
    }
    for secret in ["logins", "tokens"] {
        assert!(
            pod.contains(&format!(r#""secretName":"{secret}""#)),
            "{pod}"
        );
    }
    let properties = published(&cluster, "dmq")["broker.properties"].to_string();
    for part in ["names=Quorum", "listener.name.quorum.ssl.keystore"] {
        assert!(properties.contains(part), "{properties}");
    }
}
