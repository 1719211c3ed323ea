//! Upgrades the previous release's operator, quorum and example while its `kubectl dmq` drains a
//! broker under load.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use dmq_api::rest::plans::ThrottlesResponse;
use dmq_harness::kube::{Namespace, Operator, Quorum, chart, kubectl, until};
use dmq_harness::local::Process;
use dmq_harness::release::Release;
use serde_json::{Value, json};

use super::pods::{Cluster, EXAMPLE, apply_all, manifests, manifests_of, print_logs};
use super::settle;

const PREVIOUS: Release = Release::NEWEST;
const TOPIC: &str = "drained";
/// A throttled follower still gets a megabyte whenever its quota window has passed, so the two
/// copies take about 25 minutes.
const PARTITION_BYTES: &str = "80000000";
const SLOW_RATE: u64 = 10_000;

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn previous_version_upgrades_during_a_throttled_drain() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let sources = tempfile::tempdir()?;
    PREVIOUS.extract(&format!("charts/dmq-operator {EXAMPLE}"), sources.path())?;
    let released_chart = sources.path().join("charts/dmq-operator");
    operator.replace_with(&released_chart.display().to_string())?;
    let namespace = Namespace::new("e2e-kafka-upgrade")?;
    run(&operator, namespace.name(), sources.path())
        .inspect_err(|_| print_logs(namespace.name()))?;
    namespace.passed();
    Ok(())
}

fn run(operator: &Operator, ns: &str, sources: &Path) -> anyhow::Result<()> {
    let mut cluster = Cluster::start_with(ns, &with_fourth_broker(manifests_of(sources)?))?;
    ensure!(cluster.quorum.status()?["version"] == PREVIOUS.version);
    cluster.announce("starting the drain");
    cluster.create(TOPIC, "3:0:1,1:2:3")?;
    cluster.run(&["load-start", TOPIC])?;
    cluster.run(&["load-fill", "2", PARTITION_BYTES])?;
    let mut drain = start_released_drain(&cluster)?;
    expect_slow_drain(&cluster.quorum, &mut drain)?;

    cluster.announce("upgrading the operator and the quorum");
    operator.replace_with(&chart("dmq-operator"))?;
    wait_upgraded(&cluster.quorum)?;
    cluster.verify()?;
    // The released plugin does not reopen its port-forward, so it must be run again.
    drain.kill()?;
    is_moving_slowly(&cluster.quorum)?;
    drain = start_released_drain(&cluster)?;
    expect_slow_drain(&cluster.quorum, &mut drain)?;

    cluster.announce("applying the new example");
    apply_new_example(&mut cluster)?;
    cluster.verify()?;
    expect_slow_drain(&cluster.quorum, &mut drain)?;

    cluster.announce("finishing the drain with this build");
    drain.kill()?;
    finish_drain(&cluster)?;
    cluster.verify()?;
    let records = cluster.run(&["load-finish"])?;
    cluster.announce(&format!("all {records} records of {TOPIC} are stored"));
    cluster.run(&["load-select", "load"])?;
    cluster.finish()
}

fn with_fourth_broker(mut objects: Vec<Value>) -> Vec<Value> {
    for set in objects.iter_mut().filter(|it| it["kind"] == "StatefulSet") {
        set["spec"]["replicas"] = json!(4);
    }
    objects
}

/// Moves one partition at a time, so that the other is still waiting after the upgrade.
fn start_released_drain(cluster: &Cluster) -> anyhow::Result<Process> {
    let server = std::env::var_os("DMQ_RELEASE_4_BIN").map(PathBuf::from);
    let server = server.context("DMQ_RELEASE_4_BIN is not set")?;
    let (shell, ns) = (&cluster.shell, cluster.quorum.namespace());
    let plugin = shell.dir().join("released/kubectl-dmq");
    if !plugin.exists() {
        std::fs::create_dir(plugin.with_file_name(""))?;
        std::os::unix::fs::symlink(server.with_file_name("dmqctl"), &plugin)?;
    }
    let line = format!(
        "exec released/kubectl-dmq brokers drain 3 -n {ns} --throttle {SLOW_RATE} --wave-size 1 \
         --max-disk-percent 100"
    );
    Process::start(&mut shell.command(&line), shell.dir().join("drain.log"))
}

/// Retries, because nothing moves between two waves.
fn expect_slow_drain(quorum: &Quorum, drain: &mut Process) -> anyhow::Result<()> {
    until("the drain is running a throttled move", || {
        drain.check()?;
        is_moving_slowly(quorum).map(Some)
    })
}

fn is_moving_slowly(quorum: &Quorum) -> anyhow::Result<()> {
    // The released plugin starts the second move early if the first waits for a fenced broker.
    let response = quorum.read("meta", "/reassignments")?;
    let moving = response["partitions"].as_array().context("no partitions")?;
    ensure!(!moving.is_empty(), "nothing is moving");
    let throttles = throttles(quorum)?;
    // The previous release marks a throttle as its own with one additional byte per second.
    let rates = (Some(SLOW_RATE), Some(SLOW_RATE + 1));
    let is_slow = |id: &Value| {
        let mut brokers = throttles.brokers.iter();
        brokers.any(|it| *id == it.id && (it.leader_rate, it.follower_rate) == rates)
    };
    let is_listed = throttles.topics.iter().any(|it| it.topic_name == TOPIC);
    ensure!(
        is_listed && moving.iter().all(|it| is_slow(&it["addingReplicas"][0])),
        "{throttles:?}"
    );
    Ok(())
}

fn throttles(quorum: &Quorum) -> anyhow::Result<ThrottlesResponse> {
    let response = quorum.read("meta", "/reassignments/throttles")?;
    Ok(serde_json::from_value(response)?)
}

fn wait_upgraded(quorum: &Quorum) -> anyhow::Result<()> {
    quorum.wait_status("the members run this build", |status| {
        status["version"] == env!("CARGO_PKG_VERSION")
    })?;
    settle(quorum)?;
    until("the feature level is the highest supported one", || {
        let features = quorum.read("meta", "/features")?;
        Ok((features["featureLevel"] == features["supportedMax"]).then_some(()))
    })
}

/// Follows the upgrade steps, after which the operator replaces every broker's pod.
fn apply_new_example(cluster: &mut Cluster) -> anyhow::Result<()> {
    let ns = cluster.quorum.namespace();
    let uid = |pod: &str| kubectl(&["get", "pod", pod, "-n", ns, "-o=jsonpath={.metadata.uid}"]);
    let pods = ["kafka-3", "kafka-2", "kafka-1", "kafka-0"];
    let before = pods.map(uid);
    apply_all(ns, &with_fourth_broker(manifests()?))?;
    kubectl(&["delete", "pdb", "kafka", "-n", ns])?;
    for (pod, old) in pods.into_iter().zip(before) {
        let old = old?;
        until(&format!("{pod} is replaced"), || {
            Ok((uid(pod)? != old).then_some(()))
        })?;
    }
    cluster.accept_restarts()
}

fn finish_drain(cluster: &Cluster) -> anyhow::Result<()> {
    let (quorum, ns) = (&cluster.quorum, cluster.quorum.namespace());
    cluster.shell.out(&format!(
        "timeout 300 kubectl dmq brokers drain 3 -n {ns} --throttle 100MB --max-disk-percent 100"
    ))?;
    let topic = quorum.read("meta", &format!("/topics/{TOPIC}?consistency=linearizable"))?;
    for partition in [&topic["partitions"][0], &topic["partitions"][1]] {
        let mut isr: Vec<u32> = serde_json::from_value(partition["isr"].clone())?;
        isr.sort_unstable();
        ensure!(isr == [0, 1, 2], "{partition}");
    }
    until("no throttle is left", || {
        let left = throttles(quorum)?;
        ensure!(left == ThrottlesResponse::default(), "{left:?}");
        Ok(Some(()))
    })
}
