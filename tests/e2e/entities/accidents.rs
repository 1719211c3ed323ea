//! Tests that ordinary accidents with manifests leave topics as they are.

use anyhow::{Context as _, ensure};
use dmq_harness::kube::{Namespace, Operator, Quorum, kubectl, until};
use serde_json::{Value, json};

use super::{Entity, FakeBrokers, SPEC, has_topic};

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn accident_with_a_manifest_destroys_nothing() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let namespace = Namespace::new("e2e-accidents")?;
    let ns = namespace.name();
    let quorum = Quorum::apply(ns, "meta", SPEC)?;
    let _brokers = FakeBrokers::start(&quorum)?;
    let (orders, renamed) = (Entity::topic(ns, "orders"), Entity::topic(ns, "renamed"));
    let spec = |policy: Value| {
        json!({
            "cluster": "meta", "topicName": "orders", "partitions": 1, "replicas": 3,
            "deletionPolicy": "Delete", "config": {"cleanup.policy": policy, "segment.ms": 9_000},
        })
    };
    let is_compacted = || -> anyhow::Result<bool> {
        let topic = quorum.read("meta-controller", "/topics/orders")?;
        Ok(topic["configs"]["cleanup.policy"] == "compact" && topic["numPartitions"] == 1)
    };
    orders.apply(&spec(json!("compact")))?;
    let id = orders.wait("InSync", "")?["topicId"].take();

    println!("blanking a value");
    orders.apply(&spec(Value::Null))?;
    orders.wait("Unconfirmed", "State cleanup.policy")?;
    until("the metric counts it", || {
        let metrics = operator.metrics()?;
        let mut lines = metrics.lines();
        let is_counted = |it: &str| it.starts_with("dmq_stalled_resources") && it.ends_with(" 1");
        Ok(lines.any(is_counted).then_some(()))
    })?;
    ensure!(is_compacted()?);

    println!("pruning, and applying a spec that does not fit");
    orders.delete()?;
    ensure!(!has_topic(&quorum, "orders")?);
    let mut example = spec(json!("delete"));
    example["partitions"] = json!(12);
    orders.apply(&example)?;
    orders.wait("Unconfirmed", id.as_str().context("no ID")?)?;
    ensure!(is_compacted()?);
    orders.apply(&spec(json!("compact")))?;
    ensure!(orders.wait("InSync", "")?["topicId"] == id);

    println!("renaming");
    renamed.apply(&spec(json!("compact")))?;
    renamed.wait("Handover", "orders already manages")?;
    orders.delete()?;
    ensure!(renamed.wait("InSync", "")?["topicId"] == id);

    println!("discarding records on purpose");
    renamed.apply(&spec(json!("delete")))?;
    renamed.wait("InSync", "")?;
    let events = kubectl(&["events", "-n", ns, "--for=dmqtopic/renamed"])?;
    ensure!(events.contains("RecordsDiscarded"), "{events}");

    namespace.passed();
    Ok(())
}
