//! Upgrades the previous release's operator and `dmq-kafka` chart under load, while a job drains a
//! quarantined broker. Then it renews the brokers' certificate, and scrapes them.

mod open;

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use dmq_api::rest::jobs::{Job, JobState};
use dmq_harness::kube::{Namespace, Operator, chart, helm, until};
use dmq_harness::release;
use serde_json::{Value, json};

use super::pods::print_logs;
use super::release::Release;
use super::{metrics, renewal, secret, settle};

const PREVIOUS: release::Release = release::Release::NEWEST;
const BROKERS: usize = 4;
const TOPIC: &str = "drained";
/// Each of the two copies takes about 20 minutes at the slow rate.
const PARTITION_BYTES: &str = "12000000";
const SLOW_RATE: u64 = 10_000;

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn previous_version_upgrades_during_a_throttled_drain() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let sources = tempfile::tempdir()?;
    PREVIOUS.extract("charts", sources.path())?;
    let released = |name| format!("{}/charts/{name}", sources.path().display());
    operator.replace_with(&released("dmq-operator"))?;
    let namespace = Namespace::new("e2e-kafka-upgrade")?;
    // A throttled follower gets a megabyte per quota window, which by default lasts only 11 s.
    let properties = json!({"replication.quota.window.num": 120});
    Release::install(
        namespace.name(),
        &released("dmq-kafka"),
        BROKERS,
        &properties,
    )
    .and_then(|mut kafka| run(&operator, &mut kafka))
    .inspect_err(|_| print_logs(namespace.name()))?;
    namespace.passed();
    Ok(())
}

fn run(operator: &Operator, kafka: &mut Release) -> anyhow::Result<()> {
    ensure!(kafka.quorum.status()?["version"] == PREVIOUS.version);
    let brokers = kafka.broker_processes()?;
    println!("starting the drain");
    let job = start_drain(kafka)?;
    released_plugin(kafka, "brokers quarantine 3 --reason upgrade")?;
    expect_slow_drain(kafka, &job)?;

    println!("upgrading the operator and the quorum");
    operator.replace_with(&chart("dmq-operator"))?;
    wait_upgraded(kafka)?;
    ensure!(
        kafka.broker_processes()? == brokers,
        "a broker has restarted"
    );
    kafka.run(&["load-progress"])?;
    expect_slow_drain(kafka, &job)?;
    let rows: Value = serde_json::from_str(&kafka.plugin("brokers list -o json")?)?;
    ensure!(rows[3]["quarantine"]["reason"] == "upgrade", "{rows}");

    println!("upgrading the chart, and finishing the drain");
    let jar = metrics::start_mirror(kafka)?;
    kafka.upgrade(&format!("metrics.enabled=true,metrics.jar={jar}"))?;
    kafka.plugin("brokers release 3")?;
    finish_drain(kafka, &job)?;
    kafka.plugin("wait")?;

    println!("renewing the certificate");
    // The brokers must not depend on the download again.
    metrics::stop_mirror(kafka)?;
    renewal::check(kafka)?;
    println!("scraping the brokers");
    metrics::check(kafka)?;
    for topic in [TOPIC, "load"] {
        kafka.run(&["load-select", topic])?;
        let records = kafka.run(&["load-finish"])?;
        println!("all {records} records of {topic} are stored");
    }
    change_admin_password(kafka)
}

fn change_admin_password(kafka: &Release) -> anyhow::Result<()> {
    let password = || secret(&kafka.quorum, "kafka-passwords", "admin");
    let old = password()?;
    kafka.run_guide("admin-password")?;
    ensure!(password()? != old);
    // It logs in with the password in the Secret.
    helm(&["test", "kafka", "-n", kafka.quorum.namespace()]).map(drop)
}

/// Runs the previous release's `kubectl dmq`.
fn released_plugin(kafka: &Release, arguments: &str) -> anyhow::Result<String> {
    let server = std::env::var_os("DMQ_RELEASE_7_BIN").map(PathBuf::from);
    let server = server.context("DMQ_RELEASE_7_BIN is not set")?;
    let plugin = kafka.shell.dir().join("released/kubectl-dmq");
    if !plugin.exists() {
        std::fs::create_dir(plugin.with_file_name(""))?;
        std::os::unix::fs::symlink(server.with_file_name("dmqctl"), &plugin)?;
    }
    let ns = kafka.quorum.namespace();
    let line = format!("released/kubectl-dmq {arguments} -q kafka-meta -n {ns}");
    kafka.shell.out(&line)
}

/// Returns the ID of a job that moves one partition at a time, so that this build starts the other.
fn start_drain(kafka: &mut Release) -> anyhow::Result<String> {
    kafka.plugin(&format!(
        "topics create {TOPIC} --replica-assignment 3:0:1,1:2:3"
    ))?;
    kafka.run(&["load-start", TOPIC])?;
    kafka.run(&["load-fill", "2", PARTITION_BYTES])?;
    let drain = format!(
        "brokers drain 3 --throttle {SLOW_RATE} --wave-size 1 --max-disk-percent 100 --detach \
         -o name"
    );
    Ok(released_plugin(kafka, &drain)?.trim().to_owned())
}

/// Retries, because nothing moves between two waves.
fn expect_slow_drain(kafka: &Release, id: &str) -> anyhow::Result<()> {
    until("the job is running a throttled move", || {
        let printed = released_plugin(kafka, &format!("jobs get {id} -o json"))?;
        let job: Job = serde_json::from_str(&printed)?;
        let found = (job.state, job.running_moves, job.throttle);
        ensure!(found == (JobState::Running, 1, Some(SLOW_RATE)), "{job:?}");
        Ok(is_throttled(&topic(kafka)?).then_some(()))
    })
}

fn topic(kafka: &Release) -> anyhow::Result<Value> {
    let printed = kafka.plugin(&format!("topics get {TOPIC} -o json"))?;
    Ok(serde_json::from_str(&printed)?)
}

fn is_throttled(topic: &Value) -> bool {
    topic["configs"]["follower.replication.throttled.replicas"].is_string()
}

fn wait_upgraded(kafka: &Release) -> anyhow::Result<()> {
    kafka
        .quorum
        .wait_status("the members run this build", |status| {
            status["version"] == env!("CARGO_PKG_VERSION")
        })?;
    settle(&kafka.quorum).map(drop)
}

fn finish_drain(kafka: &Release, job: &str) -> anyhow::Result<()> {
    kafka.plugin(&format!("jobs throttle {job} 100MB"))?;
    kafka.plugin(&format!("jobs wait {job} --max-wait 5m"))?;
    until("the new replicas are in sync and not throttled", || {
        let topic = topic(kafka)?;
        for partition in [&topic["partitions"][0], &topic["partitions"][1]] {
            let mut isr: Vec<u32> = serde_json::from_value(partition["isr"].clone())?;
            isr.sort_unstable();
            ensure!(isr == [0, 1, 2], "{partition}");
        }
        Ok((!is_throttled(&topic)).then_some(()))
    })
}
