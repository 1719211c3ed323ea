//! Renders the `dmq-kafka` chart. `e2e::kafka::chart` installs it.

mod security;

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use dmq_crd::DmqMetadataCluster;
use dmq_harness::checkout;
use dmq_harness::kube::chart;
use dmq_metadata::ConfigSpec;
use serde_json::{Value, json};

use super::{helm, lost, objects, typed};

fn rendered(values: &Value) -> Result<String, String> {
    rendered_from_yaml(&values.to_string())
}

fn rendered_from_yaml(values: &str) -> Result<String, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), values).unwrap();
    let (chart, values) = (chart("dmq-kafka"), file.path().to_str().unwrap());
    helm(&[
        "template",
        "kafka",
        &chart,
        "--kube-version=1.29.0",
        "--values",
        values,
    ])
}

fn object(values: &Value, kind: &str, name: &str) -> Value {
    objects(&rendered(values).unwrap())[&(kind.to_owned(), format!("default/{name}"))].clone()
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn output_is_repeatable_and_the_quorum_has_no_unknown_field() {
    let values = json!({
        "scram": {"enabled": true}, "tls": {"secretName": "tls"}, "external": {"enabled": true},
        "quorum": {"config": {"log.level": "debug"}},
    });
    assert_eq!(rendered(&values).unwrap(), rendered(&values).unwrap());
    let quorum = object(&values, "DmqMetadataCluster", "kafka-meta");
    assert_eq!(
        lost(&quorum, &typed::<DmqMetadataCluster>(&quorum), ""),
        // Only the CRD has this field.
        [".spec.brokerRevision"]
    );
    let config = &quorum["spec"]["config"];
    assert_eq!(
        [&config["log.level"], &config["kafka.brokers.listener"]],
        ["debug", "INTERNAL"]
    );
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn value_with_a_former_key_name_replaces_the_default() {
    let values = json!({"quorum": {"config": {"kafka.sizes.listener": "OTHER"}}});
    let quorum = object(&values, "DmqMetadataCluster", "kafka-meta");
    let config = &quorum["spec"]["config"];
    assert_eq!(config["kafka.sizes.listener"], "OTHER");
    assert_eq!(config.get("kafka.brokers.listener"), None);
    assert_eq!(config["kafka.brokers.sasl-user"], "broker");
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn property_replaces_the_pods_but_scaling_does_not() {
    let template =
        |values: &Value| object(values, "StatefulSet", "kafka")["spec"]["template"].clone();
    let values = json!({"properties": {"log.segment.bytes": 1_073_741_824, "a": "x: \"y\"", "b": 0.5, "c": false}});
    assert_eq!(template(&json!({})), template(&json!({"replicas": 5})));
    assert_ne!(template(&json!({})), template(&values));
    // Pods that have not been replaced yet read this too.
    let shared = |values: &Value| object(values, "ConfigMap", "kafka");
    assert_eq!(shared(&json!({})), shared(&values));
    let annotations = &template(&values)["metadata"]["annotations"];
    let text = annotations["dmq.io/server-properties"].as_str().unwrap();
    let expected = "a=x: \"y\"\nb=0.5\nc=false\nlog.segment.bytes=1073741824";
    assert!(text.trim_end().ends_with(expected), "{text}");
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn every_change_gives_the_quorum_a_new_generation_in_the_same_wave_as_the_brokers() {
    let revision = |values: Value| {
        let quorum = object(&values, "DmqMetadataCluster", "kafka-meta");
        let revision = quorum["spec"]["brokerRevision"].clone();
        for object in [&quorum, &object(&values, "StatefulSet", "kafka")] {
            let annotations = &object["metadata"]["annotations"];
            assert_eq!(annotations["dmq.io/broker-revision"], revision);
            assert!(annotations["argocd.argoproj.io/sync-wave"].is_null());
        }
        revision
    };
    for values in [json!({"replicas": 4}), json!({"properties": {"a": 1}})] {
        assert_ne!(revision(values), revision(json!({})));
    }
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn each_broker_gets_its_own_load_balancer() {
    let external = json!({"enabled": true, "type": "LoadBalancer", "host": "k{id}.example", "annotations": {"dns": "k{id}.example"}});
    let service = object(
        &json!({"external": external}),
        "Service",
        "kafka-2-external",
    );
    assert_eq!(service["metadata"]["annotations"]["dns"], "k2.example");
    assert_eq!(
        service["spec"]["ports"],
        json!([{"name": "external", "port": 9094}])
    );
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn unsafe_or_unknown_value_is_rejected_with_its_name() {
    for (values, expected) in [
        (json!({"replicas": 2}), "replicas"),
        (
            json!({"properties": {"super.users": "User:a"}}),
            "super.users",
        ),
        (
            json!({"quorum": {"kafka": {"superUsers": ["User:a"]}}}),
            "superUsers",
        ),
        (
            json!({"quorum": {"config": {"kafka.listener-name": "A"}}}),
            "kafka.listener-name is set",
        ),
        (
            json!({"scram": {"enabled": true}, "properties": {"authorizer.class.name": ""}}),
            "authorizer.class.name is set",
        ),
        (json!({"replica": 3}), "replica"),
        (json!({"quorum": {"replics": 5}}), "quorum.replics is not"),
        (
            json!({"quorum": {"pod": {"env": [{"nam": "A"}]}}}),
            "quorum.pod.env.nam is not",
        ),
        (
            json!({"properties": {"a.b": 9_007_199_254_740_993_u64}}),
            "a.b: Helm rounds",
        ),
        (
            json!({"podLabels": {"dmq.io/safe-stop": "no"}}),
            "dmq.io/safe-stop is reserved",
        ),
        (
            json!({"quorumAnnotations": {"dmq.io/broker-revision": "a"}}),
            "revision is reserved",
        ),
        (
            json!({"quorum": {"brokerRevision": "a"}}),
            "Revision is reserved",
        ),
        (
            json!({"metrics": {"podMonitor": {"enabled": true}}}),
            "requires metrics.enabled",
        ),
        (json!({"heap": "6"}), "heap"),
        (json!({"heap": "2g"}), "heap must be below"),
        (json!({"nameOverride": "a".repeat(30)}), "at most 35"),
        (
            json!({"properties": {"node.id": 1}}),
            "node.id is set by the chart",
        ),
        (json!({"properties": {"a": "b\nnode.id=1"}}), "properties/a"),
        (json!({"external": {"host": "$(id)"}}), "external/host"),
        (
            json!({"external": {"enabled": true, "type": "LoadBalancer"}}),
            "must contain {id}",
        ),
    ] {
        let error = rendered(&values).unwrap_err();
        assert!(error.contains(expected), "{values}: {error}");
    }
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn properties_that_would_stop_writes_or_brokers_are_rejected() {
    let with_tls = |properties| json!({"tls": {"secretName": "tls"}, "properties": properties});
    let command = "configs set topics TOPIC min.insync.replicas=3 -q kafka-meta";
    for (key, value, expected) in [
        ("min.insync.replicas", "1", "can lose records"),
        ("min.insync.replicas", "3", command),
        ("default.replication.factor", "2", "at least 3"),
        ("default.replication.factor", "4", "must not exceed"),
        ("offsets.topic.replication.factor", "1", "at least 3"),
        ("transaction.state.log.min.isr", "3", "must be below"),
        (
            "share.coordinator.state.topic.min.isr",
            "3",
            "must be below",
        ),
        ("broker.session.timeout.ms", "3000", "at least twice"),
        ("ssl.truststore.location", "/etc/kafka/tls/a.jks", "mount"),
    ] {
        let mut values = with_tls(json!({key: value}));
        let error = rendered(&values).unwrap_err();
        let flag = format!("--set 'uncheckedProperties={{{key}}}'");
        assert!(error.contains(&flag) && error.contains(expected), "{error}");
        values["uncheckedProperties"] = json!([key]);
        let text = rendered(&values).unwrap();
        assert!(text.contains(&format!(" {key}={value}\n")), "{key}");
    }
    let safe = json!({
        "default.replication.factor": 3, "transaction.state.log.min.isr": " 2",
        "broker.session.timeout.ms": 3000, "broker.heartbeat.interval.ms": 500,
        "ssl.truststore.location": "/etc/kafka/tls/ca.crt",
    });
    rendered(&with_tls(safe)).unwrap();
    // Without TLS, nothing restarts the brokers unattended, and 0.4.0 accepted this.
    let mut values =
        json!({"insecure": true, "properties": {"offsets.topic.replication.factor": 1}});
    rendered(&values).unwrap();
    let issued = json!({"mode": "CertManager", "issuerRef": {"name": "a"}});
    values["quorum"] = json!({"kafka": {"tls": issued}});
    assert!(rendered(&values).unwrap_err().contains("at least 3"));
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn topic_config_is_rejected_and_an_authorizer_admits_the_brokers() {
    for name in ["retention.ms", "cleanup.policy", "max.message.bytes"] {
        let error = rendered(&json!({"properties": {name: "1"}})).unwrap_err();
        let proper = ConfigSpec::of_topic(name).unwrap().broker_name;
        assert!(
            error.contains(&format!("all topics is {proper}")),
            "{error}"
        );
    }
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let values = json!({"insecure": true, "properties": {"authorizer.class.name": authorizer}});
    assert!(
        rendered(&values)
            .unwrap()
            .contains("super.users=User:broker\n")
    );
    rendered(&json!({"properties": {"retention.ms": null}})).unwrap();
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn unchecked_minimum_isr_reaches_the_quorum_and_the_brokers() {
    let mut values = json!({
        "replicas": 5, "properties": {"default.replication.factor": 5, "min.insync.replicas": 3},
    });
    let error = rendered(&values).unwrap_err();
    let flag = "--set 'uncheckedProperties={min.insync.replicas}'";
    assert!(error.contains(flag), "{error}");

    values["uncheckedProperties"] = json!(["min.insync.replicas"]);
    let expected = "default.replication.factor=5\nmin.insync.replicas=3";
    let quorum = object(&values, "DmqMetadataCluster", "kafka-meta");
    assert_eq!(
        quorum["metadata"]["annotations"]["dmq.io/cluster-configs"],
        expected
    );
    let brokers = object(&values, "StatefulSet", "kafka");
    let annotations = &brokers["spec"]["template"]["metadata"]["annotations"];
    let text = annotations["dmq.io/server-properties"].as_str().unwrap();
    assert!(text.trim_end().ends_with(expected), "{text}");
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn error_lists_every_checked_property_and_one_complete_flag() {
    let mut values = json!({
        "insecure": true, "tls": {"secretName": "tls"},
        "properties": {
            "authorizer.class.name": "org.example.Authorizer", "min.insync.replicas": 3,
            "transaction.state.log.replication.factor": 1, "transaction.state.log.min.isr": 1,
        },
        "uncheckedProperties": ["min.insync.replicas"],
    });
    let names = [
        "min.insync.replicas",
        "authorizer.class.name",
        "transaction.state.log.min.isr",
        "transaction.state.log.replication.factor",
    ];
    let error = rendered(&values).unwrap_err();
    let is_reported = names.map(|name| error.contains(&format!("properties: {name} ")));
    assert_eq!(is_reported, [false, true, true, true], "{error}");
    let flag = format!("--set 'uncheckedProperties={{{}}}'", names.join(","));
    assert!(error.contains(&flag), "{error}");
    values["uncheckedProperties"] = json!(names);
    rendered(&values).unwrap();
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn property_that_the_chart_sets_cannot_be_unchecked() {
    let values = json!({"properties": {"node.id": 1}, "uncheckedProperties": ["node.id"]});
    let error = rendered(&values).unwrap_err();
    assert!(error.contains("node.id is set by the chart"), "{error}");
}

const PROTECTED: &str = "--set=quorum.deletionProtection=true";
const HAS_CRDS: &str = "--api-versions=dmq.io/v1alpha1";

fn rendered_with_flags(chart: &str, flags: &[&str]) -> Result<String, String> {
    let base = ["template", "kafka", chart, "--kube-version=1.29.0"];
    helm(&[&base, flags].concat())
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn deletion_protection_adds_a_hook_unless_helm_is_offline() {
    let hooks = |flags: &[&str]| -> Vec<Value> {
        let all = objects(&rendered_with_flags(&chart("dmq-kafka"), flags).unwrap()).into_values();
        all.filter(|object| object["metadata"]["annotations"]["helm.sh/hook"] == "pre-delete")
            .collect()
    };
    assert!(hooks(&[HAS_CRDS]).is_empty());
    assert!(hooks(&[PROTECTED]).is_empty());
    let [hook] = hooks(&[PROTECTED, HAS_CRDS]).try_into().unwrap();
    assert_eq!(hook["kind"], "UninstallRejected");
    let name = hook["metadata"]["name"].as_str().unwrap();
    assert!(name.ends_with("--set quorum.deletionProtection=false"));
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn flags_in_errors_start_with_the_alias_of_a_subchart() {
    let directory = tempfile::tempdir().unwrap();
    let subcharts = directory.path().join("charts");
    fs::create_dir(&subcharts).unwrap();
    let mut cp = Command::new("cp");
    cp.args(["-R", &chart("dmq-kafka")]).arg(subcharts);
    assert!(cp.status().unwrap().success());
    let metadata = json!({
        "apiVersion": "v2", "name": "shop", "version": "1.0.0",
        "dependencies": [{"name": "dmq-kafka", "version": "*", "alias": "bus"}],
    });
    fs::write(directory.path().join("Chart.yaml"), metadata.to_string()).unwrap();
    let parent = directory.path().to_str().unwrap();

    let property = r"--set=bus.properties.min\.insync\.replicas=3";
    let value = "bus.uncheckedProperties={min.insync.replicas}";
    let error = rendered_with_flags(parent, &[property]).unwrap_err();
    assert!(error.contains(&format!("--set '{value}'")), "{error}");
    let protected = "--set=bus.quorum.deletionProtection=true";
    let text =
        rendered_with_flags(parent, &[property, "--set", value, protected, HAS_CRDS]).unwrap();
    assert!(text.contains("--set bus.quorum.deletionProtection=false"));
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn every_property_of_the_controller_reaches_the_quorum_or_is_rejected() {
    let specs = ConfigSpec::controller_configs().map(|it| (it.name, it.default));
    let shared = [
        ("default.replication.factor", "3"),
        ("min.insync.replicas", "2"),
        ("unclean.leader.election.enable", "true"),
    ];
    let mut properties: BTreeMap<_, _> = specs.chain(shared).collect();
    let lines: Vec<_> = properties
        .iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    properties.extend([
        ("log.retention.hours", "72"),
        (
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        ),
        ("broker.session.timeout.ms", "18000"),
        ("metadata.max.idle.interval.ms", "500"),
        ("allow.everyone.if.no.acl.found", "TRUE"),
    ]);
    let quorum = object(
        &json!({"insecure": true, "properties": properties}),
        "DmqMetadataCluster",
        "kafka-meta",
    );
    assert_eq!(
        quorum["metadata"]["annotations"]["dmq.io/cluster-configs"],
        lines.join("\n")
    );
    let spec = &quorum["spec"];
    assert_eq!(spec["config"]["broker.session-timeout-ms"], "18000");
    assert_eq!(spec["config"]["dmq.kraft.raft.max-idle-interval-ms"], "500");
    assert_eq!(spec["kafka"]["allowEveryoneIfNoAclFound"], true);

    let lists = fs::read_to_string(chart("dmq-kafka") + "/data/properties.yaml").unwrap();
    let lists: Value = serde_yaml::from_str(&lists).unwrap();
    for (key, advice) in lists["rejected"].as_object().unwrap() {
        // With SCRAM, the chart sets the authorizer itself.
        let mut values = json!({"insecure": true, "properties": {key: "1"}});
        let error = rendered(&values).unwrap_err();
        assert!(
            error.contains(key) && error.contains(advice.as_str().unwrap()),
            "{error}"
        );
        values["uncheckedProperties"] = json!([key]);
        rendered(&values).unwrap();
    }
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn unquoted_values_and_postgres_mean_what_the_user_wrote() {
    let values = "
properties: {log.retention.ms: 9223372036854775807}
quorum:
  store: {postgres: {}}
  config: {kafka.quarantine: off, kafka.kept-records: 10000000, kafka.brokers.connect: false}";
    let text = rendered_from_yaml(values).unwrap();
    assert!(text.contains("log.retention.ms=9223372036854775807\n"));
    let all = objects(&text);
    let quorum = all.values().find(|it| it["kind"] == "DmqMetadataCluster");
    let spec = &quorum.unwrap()["spec"];
    assert_eq!(spec["store"], json!({"postgres": {"sidecar": {}}}));
    let keys = [
        "kafka.quarantine",
        "kafka.kept-records",
        "kafka.brokers.connect",
    ];
    assert_eq!(
        keys.map(|it| &spec["config"][it]),
        ["off", "10000000", "false"]
    );
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn topic_policies_reach_the_quorum_and_restart_no_broker() {
    let parts = |values: Value| {
        let all = objects(&rendered(&values).unwrap());
        let spec =
            |kind: &str| &all.values().find(|object| object["kind"] == kind).unwrap()["spec"];
        let policies = spec("DmqMetadataCluster")["topicPolicies"].clone();
        (policies, spec("StatefulSet")["template"].clone())
    };
    let (absent, pod) = parts(json!({}));
    assert_eq!(absent, Value::Null);
    let policy = json!({"pattern": "*", "minRetentionMs": 31_536_000_000_u64, "protected": false});
    for policies in [json!([]), json!([policy])] {
        let values = json!({"quorum": {"topicPolicies": policies}});
        assert_eq!(parts(values), (policies, pod.clone()));
    }
    let misspelt = json!({"quorum": {"topicPolicies": [{"pattern": "*", "protect": true}]}});
    assert!(rendered(&misspelt).is_err());
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn list_of_quorum_fields_is_up_to_date() {
    fn collect(path: &str, schema: &Value, lines: &mut BTreeMap<String, String>) {
        let schema = schema.get("items").unwrap_or(schema);
        let is_closed = schema["x-kubernetes-preserve-unknown-fields"].is_null();
        let Some(fields) = schema["properties"].as_object().filter(|_| is_closed) else {
            return;
        };
        let names: Vec<&str> = fields.keys().map(String::as_str).collect();
        lines.insert(path.to_owned(), format!("{path}: [{}]\n", names.join(", ")));
        for (name, field) in fields {
            collect(&format!("{path}.{name}"), field, lines);
        }
    }
    let crd = json!(dmq_crd::definition::definition());
    let spec = crd.pointer("/spec/versions/0/schema/openAPIV3Schema/properties/spec");
    let mut lines = BTreeMap::new();
    collect("quorum", spec.unwrap(), &mut lines);
    let mut expected = "# Generated from the CRD by `cargo xtask fix`: do not edit.\n".to_owned();
    expected.extend(lines.into_values());
    dmq_golden::check_file("charts/dmq-kafka/data/quorum-fields.yaml", &expected);
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn name_and_pod_values_reach_every_resource_and_pod() {
    let values = json!({
        "enabled": true, "nameOverride": "bus", "scram": {"enabled": true}, "openshift": true,
        "external": {"enabled": true}, "tls": {"secretName": "tls", "replication": true},
        "podLabels": {"team": 7}, "podAnnotations": {"a/b": "x: \"y\"\n#"}, "serviceAccountName": "sa",
        "hookLabels": {"team": 7}, "hookAnnotations": {"a/b": "x: \"y\"\n#"},
        "podSecurityContext": {"seccompProfile": null}, "quorumAnnotations": {"a/b": true},
        "containerSecurityContext": {"readOnlyRootFilesystem": false},
    });
    let mut pods = 0;
    for ((kind, name), object) in objects(&rendered(&values).unwrap()) {
        assert!(name.starts_with("default/kafka-bus"), "{name}");
        let text = object.to_string();
        for stale in [
            "kafka-meta",
            "kafka-brokers",
            "\"kafka-passwords",
            "kafka.default",
        ] {
            assert!(!text.contains(stale), "{stale} in {text}");
        }
        let pod = match kind.as_str() {
            "Pod" => &object,
            "Job" | "StatefulSet" => &object["spec"]["template"],
            _ => continue,
        };
        pods += 1;
        assert_eq!(pod["metadata"]["labels"]["team"], "7");
        assert_eq!(
            pod["metadata"]["annotations"]["a/b"],
            values["podAnnotations"]["a/b"]
        );
        assert_eq!(pod["spec"]["serviceAccountName"], "sa");
        let security = json!({"runAsNonRoot": true, "fsGroupChangePolicy": "OnRootMismatch"});
        assert_eq!(pod["spec"]["securityContext"], security);
        let container = &pod["spec"]["containers"][0];
        assert_eq!(
            container["securityContext"]["readOnlyRootFilesystem"],
            false
        );
        assert!(container["resources"]["limits"]["memory"].is_string());
    }
    assert_eq!(pods, 3);
    let quorum = object(&values, "DmqMetadataCluster", "kafka-bus-meta");
    assert_eq!(quorum["metadata"]["annotations"]["a/b"], "true");
}

/// What Kubernetes does not let an upgrade change, and what clients and the stored data depend on.
const STABLE_FIELDS: [&str; 9] = [
    "/spec/selector",
    "/spec/serviceName",
    "/spec/podManagementPolicy",
    "/spec/volumeClaimTemplates",
    "/spec/clusterIP",
    "/spec/ports",
    "/spec/storage",
    "/spec/store",
    "/metadata/annotations/dmq.io~1kafka-passwords",
];

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn release_5_values_render_the_same_names_and_immutable_fields() {
    compare_with_release(5);
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn release_6_values_render_the_same_names_and_immutable_fields() {
    compare_with_release(6);
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn release_7_values_render_the_same_names_and_immutable_fields() {
    compare_with_release(7);
}

fn compare_with_release(number: u8) {
    let golden = checkout().join(format!("tests/golden/release-{number}"));
    let directory = tempfile::tempdir().unwrap();
    let copy = directory.path().join("dmq-kafka");
    let mut cp = Command::new("cp");
    cp.args(["-R", &chart("dmq-kafka")]).arg(&copy);
    assert!(cp.status().unwrap().success());
    // `helm upgrade --reuse-values` also replaces the new chart's defaults.
    fs::copy(
        golden.join("dmq-kafka-values.yaml"),
        copy.join("values.yaml"),
    )
    .unwrap();
    let released = objects(&fs::read_to_string(golden.join("dmq-kafka.yaml")).unwrap());
    assert!(!released.is_empty());
    for chart in [copy.to_str().unwrap(), &chart("dmq-kafka")] {
        let values = "--set=scram.enabled=true,external.enabled=true,tls.secretName=tls";
        let text = rendered_with_flags(chart, &[values, "--set=tls.replication=false"]);
        let now = objects(&text.unwrap());
        // The hook's name changes with its template.
        for (key, before) in released.iter().filter(|it| it.0.0 != "Job") {
            assert!(now.contains_key(key), "{key:?} is missing");
            for field in STABLE_FIELDS {
                assert_eq!(
                    now[key].pointer(field),
                    before.pointer(field),
                    "{key:?} {field}"
                );
            }
        }
    }
}
