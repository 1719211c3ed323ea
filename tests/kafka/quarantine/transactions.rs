//! A quarantine must not leave a transactional producer with two coordinators.

use anyhow::ensure;
use dmq_api::rest::quarantine::QuarantineStage;
use dmq_harness::kafka::{BrokerFault, DiskFault};
use dmq_harness::local::QuorumOptions;

use super::{inject, reach, run_with_verdicts};
use crate::cluster::Cluster;
use crate::faults::{self, LOAD};
use crate::sized_moves::{dmqctl, expect};

const STATE: &str = "__transaction_state";
const LEDGER: &str = "ledger";
/// How long a transaction gets to fail before the disk is repaired, in seconds.
const CHANCE_TO_FAIL: &str = "10";

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn transaction_waits_for_a_coordinator_whose_disk_hangs() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        start_blocked_transaction(cluster, DiskFault::Hung).await?;
        cluster.step("repairing broker 1");
        cluster.brokers[1].heal()?;
        cluster.run(&["transaction-finish"]).await.map(drop)
    };
    run(
        "transaction_waits_for_a_coordinator_whose_disk_hangs",
        steps,
    )
    .await
}

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn transaction_commits_once_its_hung_coordinator_is_killed() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        // This broker still fetches the metadata log, but cannot apply it.
        start_blocked_transaction(cluster, DiskFault::HungExceptMetadata).await?;
        cluster.step("killing broker 1");
        cluster.brokers[1].kill()?;
        cluster.run(&["transaction-finish"]).await?;
        cluster.step("the transaction has committed");
        cluster.brokers[1].heal()?;
        cluster.brokers[1].start()?;
        cluster.brokers[1].wait_until_ready().await
    };
    run(
        "transaction_commits_once_its_hung_coordinator_is_killed",
        steps,
    )
    .await
}

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn transaction_commits_while_its_old_coordinator_is_cut_off() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        inject(cluster, 1, BrokerFault::CutOff).await?;
        reach(cluster, 1, QuarantineStage::Quarantined).await?;
        cluster.run(&["transaction-start", LEDGER, "b"]).await?;
        cluster.run(&["transaction-finish"]).await?;
        cluster.step("the transaction has committed");
        cluster.brokers[1].heal()
    };
    run(
        "transaction_commits_while_its_old_coordinator_is_cut_off",
        steps,
    )
    .await
}

/// Starts a transaction while the disk of its coordinator hangs. On KRaft, it waits for the disk.
async fn start_blocked_transaction(cluster: &mut Cluster, fault: DiskFault) -> anyhow::Result<()> {
    inject(cluster, 1, BrokerFault::Disk(fault)).await?;
    reach(cluster, 1, QuarantineStage::Quarantined).await?;
    faults::progress(cluster).await?;
    cluster.run(&["transaction-start", LEDGER, "b"]).await?;
    cluster.run(&["transaction-wait", CHANCE_TO_FAIL]).await?;
    let state = cluster.partitions(STATE).await?;
    ensure!(
        state.iter().all(|row| row.leader == Some(1)),
        "the coordinator moved: {state:?}"
    );
    expect(
        &dmqctl(cluster, 1, "check").await?,
        &["transaction coordinator"],
    )?;
    Ok(())
}

/// Makes broker 1 the coordinator of a producer that has committed `a`. The steps must commit `b`.
async fn run(
    name: &str,
    steps: impl AsyncFnOnce(&mut Cluster) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let with_producer = async move |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        for broker in &mut cluster.brokers {
            broker.enable_faults()?;
        }
        cluster.start_brokers().await?;
        cluster.create(STATE, "1:2:0,1:0:2").await?;
        cluster.create(LEDGER, "2:0:1").await?;
        // Broker 1 only follows the load. Hung writes would occupy all its request threads.
        cluster.create(LOAD, "0:1:2,2:1:0").await?;
        cluster.run(&["load-start", LOAD]).await?;
        cluster.run(&["transaction-start", LEDGER, "a"]).await?;
        cluster.run(&["transaction-finish"]).await?;
        Box::pin(steps(cluster)).await?;
        cluster.run(&["transaction-start", LEDGER, "c"]).await?;
        cluster.run(&["transaction-finish"]).await?;
        let is_visible = async |cluster: &mut Cluster| {
            Ok(cluster.run(&["consume", LEDGER, "read_committed"]).await? == "a b c")
        };
        cluster
            .until("all transactions are visible", is_visible)
            .await?;
        faults::finish_load(cluster).await
    };
    let name = format!("transactions::{name}");
    Box::pin(run_with_verdicts(
        &name,
        QuorumOptions::default(),
        with_producer,
    ))
    .await
}
