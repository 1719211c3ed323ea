//! Runs the example with the listener's settings that the operator has to translate.

use anyhow::{Context as _, ensure};
use dmq_harness::kube::{Namespace, Operator};
use serde_json::{Value, json};

use super::describe_features;
use super::pods::{Cluster, TRUST, manifests, print_logs};

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn brokers_run_with_mapping_rules_plain_users_and_another_listener_name() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-settings")?;
    let run = || {
        let mut cluster = Cluster::start_with(namespace.name(), &objects()?)?;
        let right = describe_features(&cluster.quorum, "right.properties")?;
        ensure!(cluster.run(&["tool", &right])?.contains("metadata.version"));
        let wrong = describe_features(&cluster.quorum, "wrong.properties")?;
        let result = cluster.try_run(&["tool", &wrong])?;
        let is_rejected = result
            .as_ref()
            .is_err_and(|it| it.contains("Authentication"));
        ensure!(is_rejected, "{result:?}");
        cluster.finish()
    };
    run().inspect_err(|_| print_logs(namespace.name()))?;
    namespace.passed();
    Ok(())
}

fn objects() -> anyhow::Result<Vec<Value>> {
    let mut objects = manifests()?;
    let spec = &mut objects[0]["spec"];
    spec["kafka"] =
        json!({"saslMechanisms": ["PLAIN"], "superUsers": ["User:ANONYMOUS", "User:alice"]});
    for (key, value) in [
        ("kafka.listener-name", "QUORUM"),
        ("kafka.fence-crashed-brokers", "false"),
        ("kafka.sasl-plain-users-file", "users/users.yaml"),
        // By itself, this would rename the brokers, which would then not be super users.
        ("kafka.ssl-principal-mapping-rules", "RULE:^CN=(.*)$/$1/U"),
    ] {
        spec["config"][key] = json!(value);
    }
    for object in objects.iter_mut().filter(|it| it["kind"] == "ConfigMap") {
        let is_client = object["metadata"]["name"] == "client";
        let files = &mut object["data"];
        if is_client {
            for password in ["right", "wrong"] {
                files[format!("{password}.properties")] = json!(format!(
                    "{TRUST}security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config=\
                     org.apache.kafka.common.security.plain.PlainLoginModule required \
                     username=\"alice\" password=\"{password}\";"
                ));
            }
        } else {
            let properties = files["server.properties"].as_str().context("no broker")?;
            files["server.properties"] = json!(properties.replace("CONTROLLER:", "QUORUM:"));
        }
    }
    objects.push(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "users"},
        "stringData": {"users.yaml": "alice: right"},
    }));
    Ok(objects)
}
