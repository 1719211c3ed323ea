//! Tests Kubernetes node outages under load, with node-local and with movable volumes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use dmq_harness::kube::{Load, Namespace, Operator, Quorum, get, kubectl, now_ms, signal, until};
use serde_json::Value;

const SPEC: &str = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}
  updateStrategy: {minReadySeconds: 1}
  pod: {terminationGracePeriodSeconds: 10}";

/// A StorageClass whose volumes can be mounted on any Kubernetes node.
const MOVABLE: &str = "movable";

/// Kubernetes treats the pods on a node with this taint as lost.
const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn quorum_on_local_volumes_survives_node_drain_and_node_loss() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-drains")?;
    let quorum = Quorum::apply(namespace.name(), "meta", &spec("Automatic", 3600))?;
    settled(&quorum)?;
    let load = Load::start(namespace.name(), "load", "meta-controller")?;
    evicted_pod_waits_for_its_node(&quorum, &load)?;
    let lost = lose_node_with_its_disk(&quorum, &load)?;
    pinned_voter_is_moved_by_replacement(&quorum, &load, lost)?;
    quorum.same_state_everywhere()?;
    quorum.wait_described(&["LeadershipTransferred", "SharedMachine", "MemberReplaced"])?;
    load.stop()?;
    namespace.passed();
    Ok(())
}

/// The drain puts two members on one Kubernetes node. After the uncordon, the operator moves one of
/// them by restarting its pod.
#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn quorum_on_movable_volumes_is_spread_again_after_drain() -> anyhow::Result<()> {
    if kubectl(&["get", "storageclass", MOVABLE, "--ignore-not-found"])?.is_empty() {
        println!("SKIPPED: this cluster has no StorageClass `{MOVABLE}`; kind provides none");
        return Ok(());
    }
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-movable")?;
    let volume = format!("size: 1Gi, storageClassName: {MOVABLE}");
    let spec = spec("Automatic", 10).replace("size: 1Gi", &volume);
    let quorum = Quorum::apply(namespace.name(), "meta", &spec)?;
    let members = voters(&settled(&quorum)?);
    let load = Load::start(namespace.name(), "load", "meta-controller")?;
    let started = (Instant::now(), now_ms());
    let node = KubeNode::of(&quorum, &quorum.leader()?.0)?;
    node.drain()?;
    wait_shared(&quorum, "Add or uncordon")?;
    drop(node);
    let status = settled(&quorum)?;
    assert_eq!(voters(&status), members, "no member must be replaced");
    report_timing("drain and rebalance", &load, started)?;
    load.stop()?;
    namespace.passed();
    Ok(())
}

fn spec(replacement: &str, after_seconds: u32) -> String {
    let policy = format!("memberReplacement: {replacement}, replaceAfterSeconds: {after_seconds}");
    format!("{SPEC}\n  recovery: {{{policy}}}")
}

/// Cordoning the controller's Kubernetes node transfers leadership. The evicted pod then stays
/// Pending, and returns with its data after the uncordon.
fn evicted_pod_waits_for_its_node(quorum: &Quorum, load: &Load) -> anyhow::Result<()> {
    let (leader, _) = quorum.leader()?;
    let node = KubeNode::of(quorum, &leader)?;
    let (pods, members) = (quorum.pod_uids()?, voters(&quorum.status()?));
    let started = (Instant::now(), now_ms());
    kubectl(&["cordon", &node.0])?;
    until("another member is the leader", || {
        Ok((quorum.leader()?.0 != leader).then_some(()))
    })?;
    assert_eq!(
        quorum.pod_uids()?,
        pods,
        "the transfer must not restart pods"
    );
    report_timing("leadership transfer after cordon", load, started)?;

    let started = (Instant::now(), now_ms());
    node.drain()?;
    quorum.wait_unschedulable(&leader)?;
    load.wait_more(100)?;
    kubectl(&["uncordon", &node.0])?;
    let status = settled(quorum)?;
    assert_eq!(quorum.pods()?[&leader]["spec"]["nodeName"], node.0);
    assert_eq!(voters(&status), members, "no member must be replaced");
    report_timing("drain and return", load, started)
}

/// Freezes a member and marks its Kubernetes node as out of service, until the returned value is
/// dropped. The replacement has to share a Kubernetes node with another voter.
fn lose_node_with_its_disk(quorum: &Quorum, load: &Load) -> anyhow::Result<KubeNode> {
    let (leader, _) = quorum.leader()?;
    let clients = get(&["pod", "load", "-n", quorum.namespace()])?["spec"]["nodeName"].clone();
    let pods = quorum.pods()?;
    let mut pods = pods.iter();
    let victim = pods.find(|(name, pod)| **name != leader && pod["spec"]["nodeName"] != clients);
    let victim = victim.unwrap().0;
    let node = KubeNode::of(quorum, victim)?;
    let old = voters(&quorum.status()?)[victim].clone();
    let started = (Instant::now(), now_ms());
    signal(quorum, victim, "STOP")?;
    let taint = format!("{OUT_OF_SERVICE}=nodeshutdown:NoExecute");
    kubectl(&["taint", "node", &node.0, &taint])?;
    let gone = format!("is on Kubernetes node {}, which no longer exists", node.0);
    quorum.wait_status("the status names the pod and its node", |status| {
        let condition = Quorum::condition(status, "Reconciling");
        condition
            .is_some_and(|condition| condition.2.contains(victim) && condition.2.contains(&gone))
    })?;
    // So far the operator has only reported the loss, because `replaceAfterSeconds` has not
    // elapsed.
    quorum.reapply(&spec("Automatic", 10))?;
    quorum.wait_status("the member has a new directory ID", |status| {
        let is_new = voters(status).get(victim).is_some_and(|new| *new != old);
        is_new && is_true(status, "Ready") && status["operation"].is_null()
    })?;
    report_timing(&format!("{victim} replaced after node loss"), load, started)?;
    Ok(node)
}

/// Brings the lost Kubernetes node back. A restart cannot move a voter there, so the operator
/// advises a replacement, and performs it only if the policy allows that.
fn pinned_voter_is_moved_by_replacement(
    quorum: &Quorum,
    load: &Load,
    lost: KubeNode,
) -> anyhow::Result<()> {
    quorum.reapply(&spec("Manual", 10))?;
    let members = voters(&quorum.wait_settled()?);
    let pods = quorum.pod_uids()?;
    drop(lost);
    // Once the operator has reconciled a later spec, it has also seen the node return.
    quorum.reapply(&spec("Manual", 11))?;
    quorum.wait_settled()?;
    println!("{}", wait_shared(quorum, "dmq.io/replace")?);
    load.wait_more(300)?;
    assert_eq!(quorum.pod_uids()?, pods, "no pod must be restarted");

    let started = (Instant::now(), now_ms());
    quorum.reapply(&spec("Automatic", 10))?;
    let status = settled(quorum)?;
    let replaced = changed(&members, &voters(&status));
    assert_eq!(replaced.len(), 1, "{status:#}");
    let restarted = changed(&pods, &quorum.pod_uids()?);
    assert_eq!(restarted, replaced, "no other pod must be restarted");
    report_timing("pinned voter replaced on a free node", load, started)
}

/// Waits until the quorum is Ready, with three voters on separate Kubernetes nodes, and returns its
/// status.
fn settled(quorum: &Quorum) -> anyhow::Result<Value> {
    until("each member has its own Kubernetes node", || {
        let pods = quorum.pods()?;
        let nodes = pods
            .values()
            .filter_map(|pod| pod["spec"]["nodeName"].as_str());
        Ok((nodes.collect::<BTreeSet<_>>().len() == 3).then_some(()))
    })?;
    quorum.wait_status("the quorum is Ready and spread", |status| {
        let is_idle = status["operation"].is_null() && voters(status).len() == 3;
        is_idle && is_true(status, "Ready") && is_true(status, "Spread")
    })
}

/// Waits until the `Spread` condition reports a shared Kubernetes node with this advice, and
/// returns its message.
fn wait_shared(quorum: &Quorum, advice: &str) -> anyhow::Result<String> {
    let status = quorum.wait_status("two members share a Kubernetes node", |status| {
        Quorum::condition(status, "Spread").is_some_and(|(value, reason, message)| {
            value == "False" && reason == "SharedMachine" && message.contains(advice)
        })
    })?;
    Ok(Quorum::condition(&status, "Spread").unwrap().2.to_owned())
}

fn report_timing(what: &str, load: &Load, started: (Instant, u64)) -> anyhow::Result<()> {
    let took = started.0.elapsed().as_secs_f64();
    let report = load.wait_more(50)?;
    let gap = load.gap_since(started.1)?.as_millis();
    println!("FIGURE {what}: {took:.1} s, max write gap: {gap} ms");
    anyhow::ensure!(report.failed == 0, "{report:?}");
    Ok(())
}

fn is_true(status: &Value, kind: &str) -> bool {
    Quorum::condition(status, kind).is_some_and(|condition| condition.0 == "True")
}

/// Returns the directory IDs of the voters by pod name.
fn voters(status: &Value) -> BTreeMap<String, String> {
    let members = status["members"].as_array().into_iter().flatten();
    let text = |value: &Value| value.as_str().map(str::to_owned);
    members
        .filter(|member| member["role"] == "Leader" || member["role"] == "Follower")
        .filter_map(|member| text(&member["podName"]).zip(text(&member["directoryId"])))
        .collect()
}

/// Returns the keys whose values differ.
fn changed(before: &BTreeMap<String, String>, after: &BTreeMap<String, String>) -> Vec<String> {
    let keys = before.keys();
    let changed = keys.filter(|key| after.get(*key) != before.get(*key));
    changed.cloned().collect()
}

/// A Kubernetes node that is made schedulable again on drop, even if the test fails.
struct KubeNode(String);

impl KubeNode {
    fn of(quorum: &Quorum, pod: &str) -> anyhow::Result<Self> {
        let node = quorum.pods()?[pod]["spec"]["nodeName"].clone();
        Ok(Self(node.as_str().unwrap().to_owned()))
    }

    /// Evicts only the members, so that the load generator keeps running.
    fn drain(&self) -> anyhow::Result<()> {
        let ours = "--pod-selector=app.kubernetes.io/name=dmq-metadata";
        let data = "--delete-emptydir-data";
        kubectl(&["drain", &self.0, "--ignore-daemonsets", data, ours]).map(drop)
    }
}

impl Drop for KubeNode {
    fn drop(&mut self) {
        let _ = kubectl(&["uncordon", &self.0]);
        // The taint may not be set.
        let _ = kubectl(&["taint", "node", &self.0, &format!("{OUT_OF_SERVICE}-")]);
    }
}
