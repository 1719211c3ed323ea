//! Tests that `spec.topicPolicies` takes effect, and that `DmqTopic` resources obey it.

use anyhow::{Context as _, ensure};
use dmq_harness::kube::{Namespace, Operator, Quorum, kubectl, until};
use serde_json::{Value, json};

use super::{Entity, FakeBrokers, SPEC, has_topic};

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn topics_obey_the_policies_of_the_spec_until_they_are_lifted() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-topic-policies")?;
    let ns = namespace.name();
    let strict =
        json!([{"pattern": "prod-*", "minReplicas": 3, "maxPartitions": 2, "protected": true}]);
    let quorum = Quorum::apply(ns, "meta", &format!("{SPEC}\n  topicPolicies: {strict}"))?;
    let policies = || -> anyhow::Result<Value> {
        quorum.wait_settled()?;
        Ok(quorum.read("meta-controller", "/topic-policies")?["policies"].take())
    };
    ensure!(policies()? == strict, "Ready came before the policies");
    let (pods, _brokers) = (quorum.pod_uids()?, FakeBrokers::start(&quorum)?);

    let (wide, orders) = (
        Entity::topic(ns, "prod-wide"),
        Entity::topic(ns, "prod-orders"),
    );
    wide.apply(&json!({"cluster": "meta", "partitions": 3, "replicas": 3}))?;
    orders.apply(
        &json!({"cluster": "meta", "partitions": 1, "replicas": 3, "deletionPolicy": "Delete"}),
    )?;
    wide.wait("Rejected", "at most 2 partitions")?;
    orders.wait("InSync", "")?;
    orders.patch(&json!({"replicas": 2}))?;
    orders.wait("Rejected", "at least 3 replicas")?;
    kubectl(&["delete", "dmqtopic/prod-orders", "-n", ns, "--wait=false"])?;
    until("the deletion has stalled", || {
        let object = orders.object()?;
        let stalled = Quorum::condition(&object["status"], "Stalled").context("not stalled")?;
        Ok((stalled.1 == "Protected" && stalled.2.contains("'prod-*'")).then_some(()))
    })?;
    ensure!(has_topic(&quorum, "prod-orders")?);

    quorum.patch(&json!({"topicPolicies": []}))?;
    ensure!(policies()? == json!([]));
    wide.wait("InSync", "")?;
    until("the topic is deleted", || {
        Ok((!has_topic(&quorum, "prod-orders")?).then_some(()))
    })?;
    ensure!(quorum.pod_uids()? == pods, "a pod has restarted");
    namespace.passed();
    Ok(())
}
