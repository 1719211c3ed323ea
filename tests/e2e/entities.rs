//! Tests what happens to `DmqTopic` resources around their quorum, whose brokers store nothing.
//! `kafka::entities` has real brokers.

mod accidents;
mod policies;
mod resource;

use std::process::Child;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use dmq_harness::kube::{Namespace, Operator, Quorum, apply, get, kubectl, start_s3, until};
use dmq_harness::terminal::Shell;
use serde_json::{Value, json};

pub(crate) use self::resource::Entity;

const SPEC: &str = "  replicas: 1
  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}";

/// Runs `kubectl dmq brokers fake` until it is dropped.
struct FakeBrokers(Child, Shell);

impl FakeBrokers {
    fn start(quorum: &Quorum) -> anyhow::Result<Self> {
        quorum.wait_settled()?;
        let shell = Shell::new("")?;
        let line = format!("exec kubectl dmq brokers fake -n {}", quorum.namespace());
        Ok(Self(shell.command(&line).spawn()?, shell))
    }
}

impl Drop for FakeBrokers {
    /// After SIGKILL, the plugin would leave its port-forward behind.
    fn drop(&mut self) {
        let _ = self.1.out(&format!("kill {}", self.0.id()));
        let _ = self.0.wait();
    }
}

fn has_topic(quorum: &Quorum, name: &str) -> anyhow::Result<bool> {
    let list = quorum.read("meta-controller", "/topics")?;
    let mut topics = list["topics"].as_array().context("no topics")?.iter();
    Ok(topics.any(|it| it["topicName"] == name))
}

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn restores_and_deletions_neither_empty_a_topic_nor_hang() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    kubectl(&["delete", "crd", "dmqtopics.dmq.io", "dmqusers.dmq.io"])?;
    operator.kill()?;
    let namespace = Namespace::new("e2e-entities")?;
    let ns = namespace.name();
    let spec = format!("{SPEC}\n  backup: {{destination: {}}}", start_s3(ns)?);
    let quorum = Quorum::apply(ns, "meta", &spec)?;
    quorum.wait_settled().context("without the CRDs")?;
    operator.upgrade(&[])?;

    let (kept, lost) = (Entity::topic(ns, "kept"), Entity::topic(ns, "lost"));
    let deletable =
        json!({"cluster": "meta", "partitions": 2, "replicas": 3, "deletionPolicy": "Delete"});
    kept.apply(&deletable)?;
    kept.wait("QuorumUnavailable", "no broker has registered")?;
    let brokers = FakeBrokers::start(&quorum)?;
    let before = kept.wait("InSync", "")?;
    back_up(ns)?;
    lost.apply(&deletable)?;
    lost.wait("InSync", "")?;

    drop(brokers);
    kubectl(&["delete", "dmqmc/meta", "-n", ns, "--cascade=foreground"])?;
    let orphan = Entity::user(ns, "orphan");
    orphan.apply(&json!({"cluster": "meta"}))?;
    orphan.wait("QuorumUnavailable", "no such DmqMetadataCluster")?;
    orphan.delete()?;
    let restore = "bootstrap: {restoreFrom: {backup: {name: one}}}";
    quorum.reapply(&format!("{spec}\n  {restore}"))?;
    quorum.wait_settled()?;
    lost.wait("TopicLost", "may still have its records")?;
    ensure!(kept.wait("InSync", "")?["topicId"] == before["topicId"]);
    ensure!(!has_topic(&quorum, "lost")?, "the lost topic was recreated");
    lost.delete()?;

    let user = Entity::user(ns, "user");
    user.apply(&json!({"cluster": "meta", "authentication": {"type": "external"}}))?;
    user.wait("NoAuthorizer", "no spec.kafka")?;
    for resource in [kept, user] {
        ensure!(resource.object()?["metadata"]["finalizers"].is_array());
    }
    kubectl(&["delete", "namespace", ns, "--timeout=4m"])?;
    namespace.passed();
    Ok(())
}

fn back_up(ns: &str) -> anyhow::Result<()> {
    let backup = "apiVersion: dmq.io/v1alpha1\nkind: DmqMetadataBackup\nmetadata: {name: one}\n\
                  spec: {clusterName: meta}";
    apply(ns, backup)?;
    kubectl(&[
        "wait",
        "dmqmb/one",
        "-n",
        ns,
        "--for=condition=Ready",
        "--timeout=4m",
    ])
    .map(drop)
}

/// The resources exist before the brokers, so that the printed time is the operator's and not that of
/// `kubectl`.
#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn five_thousand_topics_sync_within_the_default_memory() -> anyhow::Result<()> {
    const TOPICS: usize = 5_000;
    let operator = Operator::install()?;
    let namespace = Namespace::new("e2e-many-topics")?;
    let ns = namespace.name();
    let quorum = Quorum::apply(ns, "meta", SPEC)?;
    let spec = json!({"cluster": "meta", "partitions": 3, "replicas": 3, "config": {"retention.ms": 1000}});
    let items = (0..TOPICS).map(|it| Entity::topic(ns, &format!("topic-{it}")).manifest(&spec));
    let items: Vec<Value> = items.collect();
    for chunk in items.chunks(500) {
        apply(
            ns,
            &json!({"apiVersion": "v1", "kind": "List", "items": chunk}).to_string(),
        )?;
    }
    let pods = operator.pods()?;
    let (_brokers, started) = (FakeBrokers::start(&quorum)?, Instant::now());
    for wanted in (500..=TOPICS).step_by(500) {
        until(&format!("{wanted} topics exist"), || {
            let total = quorum.read("meta-controller", "/topics?limit=1")?["total"].as_u64();
            Ok((total >= Some(wanted.try_into()?)).then_some(()))
        })?;
    }
    println!(
        "FIGURE first sync: {:.0} s",
        started.elapsed().as_secs_f64()
    );
    kubectl(&[
        "wait",
        "dmqtopic/topic-999",
        "-n",
        ns,
        "--for=condition=Ready",
        "--timeout=4m",
    ])?;
    for pod in pods {
        let status = get(&["pod", &pod, "-n", Operator::NAMESPACE])?["status"].take();
        ensure!(
            status["containerStatuses"][0]["restartCount"] == 0,
            "{status}"
        );
    }
    let metrics = operator.metrics()?;
    let figures = metrics
        .lines()
        .filter(|it| it.contains("reconcile_duration"));
    figures.for_each(|it| println!("FIGURE {it}"));
    namespace.passed();
    Ok(())
}
