//! Injects random faults into nodes and brokers for a given time, and reports the nodes' memory.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use dmq_api::rest::topics::TopicList;
use dmq_ids::SeededRng;

use crate::cluster::Cluster;
use crate::faults;

/// The time between faults, in which the cluster only runs under load.
const INTERVAL: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, Debug)]
enum Fault {
    PauseController,
    IsolateController,
    WipeBroker,
    KillAllBrokers,
    RestartBrokers,
    Reassign,
    LagBeyondKeptLog,
    KillController,
    KillControllerAndBroker,
    KillAllNodes,
    RestartNodes,
}

/// The faults that leave the nodes' processes running.
const WITHOUT_RESTARTS: [Fault; 7] = [
    Fault::PauseController,
    Fault::IsolateController,
    Fault::WipeBroker,
    Fault::KillAllBrokers,
    Fault::RestartBrokers,
    Fault::Reassign,
    Fault::LagBeyondKeptLog,
];

const WITH_RESTARTS: [Fault; 4] = [
    Fault::KillController,
    Fault::KillControllerAndBroker,
    Fault::KillAllNodes,
    Fault::RestartNodes,
];

/// Returns the number in an environment variable, or `default` if it is not set.
fn number(variable: &str, default: u64) -> anyhow::Result<u64> {
    let Ok(text) = std::env::var(variable) else {
        return Ok(default);
    };
    let parsed = text.trim().parse();
    parsed.with_context(|| format!("{variable} must be a whole number"))
}

/// Runs for `DMQ_SOAK_MINUTES`. No node restarts in the second half, so that a leak would show.
pub(crate) async fn run(cluster: &mut Cluster) -> anyhow::Result<()> {
    let duration = Duration::from_mins(number("DMQ_SOAK_MINUTES", 1)?);
    let seed = number("DMQ_TEST_SEED", 1)?;
    cluster.step(&format!("soaking for {duration:?} with the seed {seed}"));
    let (mut rng, started) = (SeededRng::new(seed), Instant::now());
    while started.elapsed() < duration {
        report_memory(cluster)?;
        let mut choices = WITHOUT_RESTARTS.to_vec();
        if started.elapsed() < duration / 2 {
            choices.extend(WITH_RESTARTS);
        }
        let fault = choices[rng.below(choices.len())];
        inject(cluster, fault, rng.below(cluster.brokers.len())).await?;
        delete_other_topics(cluster).await?;
        let action = ["--add", "--remove --force"][rng.below(2)];
        let acl = format!("--allow-principal User:u{} --topic load", rng.below(10));
        let arguments = format!("{action} {acl}");
        cluster.tool("AclCommand", &arguments).await?;
        tokio::time::sleep(INTERVAL).await;
    }
    report_memory(cluster)
}

async fn inject(cluster: &mut Cluster, fault: Fault, broker: usize) -> anyhow::Result<()> {
    match fault {
        Fault::PauseController => faults::pause_controller(cluster).await,
        Fault::IsolateController => faults::isolate_controller(cluster).await,
        Fault::WipeBroker => faults::wipe_broker(cluster).await,
        Fault::KillAllBrokers => faults::kill_all_brokers(cluster).await,
        Fault::RestartBrokers => faults::restart_brokers(cluster).await,
        Fault::Reassign => faults::reassign(cluster).await,
        Fault::LagBeyondKeptLog => faults::lag_beyond_kept_log(cluster).await,
        Fault::KillController => faults::kill_controller(cluster).await,
        Fault::KillControllerAndBroker => faults::kill_controller_and_broker(cluster, broker).await,
        Fault::KillAllNodes => faults::kill_all_nodes(cluster).await,
        Fault::RestartNodes => faults::restart_nodes(cluster).await,
    }
}

/// Deletes the topics that a fault has created, so that it can create them again.
async fn delete_other_topics(cluster: &mut Cluster) -> anyhow::Result<()> {
    let list = cluster.rest().await?.get("/topics").await?.success()?;
    for topic in list.body::<TopicList>()?.topics {
        let name = topic.topic_name;
        if name != faults::LOAD && !name.starts_with("__") {
            let arguments = format!("--delete --if-exists --topic {name}");
            cluster.tool("TopicCommand", &arguments).await?;
            cluster.is_gone(&name).await?;
        }
    }
    Ok(())
}

fn report_memory(cluster: &mut Cluster) -> anyhow::Result<()> {
    let mut sizes = Vec::new();
    for node in cluster.quorum.nodes() {
        let status = std::fs::read_to_string(format!("/proc/{}/status", node.pid()?))?;
        let size = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let size = size.context("the process status has no VmRSS field")?;
        sizes.push(format!("node {} {}", node.id, size.trim()));
    }
    cluster.step(&format!("resident memory: {}", sizes.join(", ")));
    Ok(())
}
