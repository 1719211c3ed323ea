//! What the chart secures by default, and the upgrades that it rejects.

use std::fs;
use std::path::Path;

use dmq_harness::release::Release;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{chart, object, objects, rendered, rendered_with_flags};

const GUIDE: &str = "docs/guides/kafka-chart.md#secure-a-running-release";
const KEEP_OPEN: &str = "--set insecure=true";

/// The values of 0.6.0, each with the value that its upgrade takes.
const RELEASED: [(&str, &str); 7] = [
    ("replicas=3", "insecure=true"),
    (
        "external.enabled=true,tls.replication=true",
        "insecure=true",
    ),
    ("tls.secretName=tls", "insecure=true"),
    ("scram.enabled=true", "insecure=true"),
    ("scram.enabled=true,tls.replication=true", "insecure=true"),
    (
        "scram.enabled=true,tls.secretName=tls",
        "tls.replication=false",
    ),
    (
        "scram.enabled=true,tls.secretName=tls,tls.replication=true",
        "",
    ),
];

fn properties(set: &Value) -> &str {
    let annotations = &set["spec"]["template"]["metadata"]["annotations"];
    annotations["dmq.io/server-properties"].as_str().unwrap()
}

fn assert_has_lines(values: &Value, lines: &[&str]) {
    let set = object(values, "StatefulSet", "kafka");
    for line in lines {
        let text = properties(&set);
        assert!(text.lines().any(|it| it == *line), "{line} in {text}");
    }
}

fn find(text: &str, kind: &str) -> Value {
    let mut all = objects(text).into_values();
    all.find(|object| object["kind"] == kind).unwrap()
}

fn render(chart: &Path, values: &[&str]) -> Result<String, String> {
    let values = values.iter().filter(|value| !value.is_empty());
    let flags: Vec<&str> = values.flat_map(|value| ["--set", value]).collect();
    rendered_with_flags(chart.to_str().unwrap(), &flags)
}

/// A copy of the chart, in which a file stands in for the StatefulSet that `lookup` would find.
struct Upgrade(TempDir);

impl Upgrade {
    fn from(running: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut cp = std::process::Command::new("cp");
        cp.args(["-R", &(chart("dmq-kafka") + "/.")]);
        assert!(cp.arg(directory.path()).status().unwrap().success());
        let set = find(running, "StatefulSet").to_string();
        fs::write(directory.path().join("running.json"), set).unwrap();
        let checks = directory.path().join("templates/checks/changes.yaml");
        let (text, lookup) = (
            fs::read_to_string(&checks).unwrap(),
            r#"lookup "apps/v1" "StatefulSet" $ns $name"#,
        );
        assert!(text.contains(lookup));
        let text = text.replace(lookup, r#".Files.Get "running.json" | fromJson"#);
        fs::write(checks, text).unwrap();
        Self(directory)
    }

    /// `helm upgrade --reuse-values` also replaces the new chart's defaults.
    fn reuse_values(&self, released: &Path) {
        fs::copy(
            released.join("values.yaml"),
            self.0.path().join("values.yaml"),
        )
        .unwrap();
    }

    fn to(&self, values: &[&str]) -> Result<String, String> {
        render(self.0.path(), values)
    }
}

/// Returns what decides how brokers, clients and the controller connect.
fn connections(text: &str) -> Value {
    // The operator converts these former names.
    let text = &text.replace("kafka.sizes.", "kafka.brokers.");
    let (set, mut quorum) = (find(text, "StatefulSet"), find(text, "DmqMetadataCluster"));
    quorum["metadata"]["annotations"]["dmq.io/broker-revision"].take();
    let is_setting = |line: &&str| !line.starts_with('#') && !line.starts_with("metadata.log.");
    let all = objects(text).into_values();
    json!({
        "properties": properties(&set).lines().filter(is_setting).collect::<Vec<_>>(),
        "pod": set["spec"]["template"]["spec"],
        "claims": set["spec"]["volumeClaimTemplates"],
        "services": all.filter(|object| object["kind"] == "Service").collect::<Vec<_>>(),
        "hasHook": text.contains("kind: Job"),
        "annotations": quorum["metadata"]["annotations"],
        "quorum": (["auth", "config", "kafka", "tls"].map(|field| &quorum["spec"][field])),
    })
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn defaults_have_tls_scram_acls_and_encrypted_replication() {
    let lines = [
        "listeners=INTERNAL://:9091,CLIENT://:9092",
        "listener.security.protocol.map=CONTROLLER:SSL,INTERNAL:SASL_SSL,CLIENT:SASL_SSL,EXTERNAL:SASL_SSL",
        "listener.name.client.sasl.enabled.mechanisms=SCRAM-SHA-512",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:broker;User:admin",
    ];
    assert_has_lines(&json!({}), &lines);
    let text = rendered(&json!({})).unwrap();
    assert!(!text.contains("ANONYMOUS") && !text.contains("insecure"));
    let quorum = find(&text, "DmqMetadataCluster");
    assert_eq!(
        quorum["metadata"]["annotations"]["dmq.io/kafka-certificate"],
        dmq_crd::names::broker_authority("kafka-meta")
    );
    // No pod may have the CA's key.
    assert!(!text.contains("secretName: kafka-meta-broker-authority"));
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn issued_certificate_covers_every_advertised_host() {
    let hosts = |external: Value| {
        let values = json!({"replicas": 4, "external": external});
        let quorum = object(&values, "DmqMetadataCluster", "kafka-meta");
        quorum["metadata"]["annotations"]["dmq.io/kafka-certificate-hosts"].clone()
    };
    let internal = "kafka.default.svc,kafka,kafka.default,kafka.default.svc.cluster.local,\
                    *.kafka-brokers.default.svc";
    assert_eq!(hosts(json!({"host": "unused"})), internal);
    assert_eq!(
        hosts(json!({"enabled": true})),
        format!("{internal},{{nodes}}")
    );
    assert_eq!(
        hosts(json!({"enabled": true, "host": "k{id}.example"})),
        format!("{internal},k0.example,k1.example,k2.example,k3.example")
    );
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn client_certificates_replace_scram_which_moves_to_the_secure_listener() {
    let mut values = json!({"tls": {"clientCaSecretName": "ca"}, "external": {"enabled": true}});
    let lines = [
        "listener.security.protocol.map=CONTROLLER:SSL,INTERNAL:SASL_SSL,CLIENT:SSL,EXTERNAL:SSL,SECURE:SASL_SSL,SECURE_EXTERNAL:SASL_SSL",
        "listener.name.client.ssl.client.auth=required",
        "listener.name.external.ssl.client.auth=required",
        "listener.name.client.ssl.truststore.location=/etc/kafka/client-ca/ca.crt",
        "super.users=User:broker;User:admin",
    ];
    assert_has_lines(&values, &lines);
    let quorum = object(&values, "DmqMetadataCluster", "kafka-meta");
    let bootstrap = &quorum["metadata"]["annotations"]["dmq.io/kafka-bootstrap"];
    assert_eq!(bootstrap, "SASL_SSL://kafka.default.svc:9093");
    values["external"]["firstSecureNodePort"] = json!(31092);
    assert!(rendered(&values).unwrap_err().contains("must differ"));
    values["insecure"] = json!(true);
    assert!(
        rendered(&values)
            .unwrap_err()
            .contains("cannot be combined")
    );
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn upgrade_from_the_last_release_changes_no_connection_or_names_the_value_that_keeps_them() {
    let sources = tempfile::tempdir().unwrap();
    Release::NEWEST
        .extract("charts/dmq-kafka", sources.path())
        .unwrap();
    let released = sources.path().join("charts/dmq-kafka");
    for (values, keep) in RELEASED {
        let running = render(&released, &[values]).unwrap();
        let upgrade = Upgrade::from(&running);
        for reuses_values in [false, true] {
            if reuses_values {
                upgrade.reuse_values(&released);
            }
            // The old default of `tls.replication` is then among the values.
            if keep == "insecure=true" || !(keep.is_empty() || reuses_values) {
                let error = upgrade.to(&[values]).unwrap_err();
                let names_both = error.contains(&format!("--set {keep}")) && error.contains(GUIDE);
                assert!(names_both, "{values}: {error}");
            } else {
                assert_eq!(
                    connections(&upgrade.to(&[values]).unwrap()),
                    connections(&running)
                );
            }
            let kept = upgrade.to(&[values, keep]).unwrap();
            assert_eq!(connections(&kept), connections(&running), "{values}");
        }
    }
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn open_port_needs_insecure_even_where_helm_cannot_see_the_release() {
    let error = rendered(&json!({"scram": {"enabled": false}})).unwrap_err();
    assert!(
        error.contains(KEEP_OPEN) && error.contains(GUIDE),
        "{error}"
    );
    let quorum = object(
        &json!({"insecure": true}),
        "DmqMetadataCluster",
        "kafka-meta",
    );
    assert_eq!(quorum["spec"]["insecure"], true);
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn open_port_closes_only_after_a_period_with_both_listeners() {
    let open = rendered(&json!({"insecure": true})).unwrap();
    let close = "secureListener=true,tls.replication=false";
    let error = Upgrade::from(&open).to(&[close]).unwrap_err();
    assert!(error.contains("from PLAINTEXT to SASL_SSL"), "{error}");

    let both = Upgrade::from(&open)
        .to(&["insecure=true,secureListener=true"])
        .unwrap();
    let set = find(&both, "StatefulSet");
    for part in [
        "CLIENT://:9092,SECURE://:9093",
        "CLIENT:PLAINTEXT",
        "User:admin;User:ANONYMOUS",
    ] {
        assert!(properties(&set).contains(part), "{part}");
    }
    assert_eq!(
        set["metadata"]["annotations"]["dmq.io/client-protocol"],
        "PLAINTEXT"
    );

    // The clients have moved to the port that this would remove.
    let upgrade = Upgrade::from(&both);
    assert!(
        upgrade
            .to(&["tls.replication=false"])
            .unwrap_err()
            .contains("lock out")
    );
    let closed = upgrade.to(&[close]).unwrap();
    assert!(!closed.contains("ANONYMOUS") && closed.contains("CLIENT:SASL_SSL"));
    Upgrade::from(&closed)
        .to(&["tls.replication=false"])
        .unwrap();
}
