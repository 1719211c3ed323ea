//! The controller moves leadership back to preferred leaders, unless automatic rebalancing is
//! disabled.

use dmq_harness::local::{Quorum, wait_until};
use reqwest::Method;
use serde_json::json;

use super::{one_node, write};

/// A partition whose preferred leader is broker 101.
const PARTITION: &str = "/topics/audit/partitions/0";

async fn set_balancing(quorum: &mut Quorum, on: bool) -> anyhow::Result<()> {
    let body = json!({"set": {
        "leader.imbalance.check.interval.seconds": 1,
        "auto.leader.rebalance.enable": on,
    }});
    write(quorum, Method::PATCH, "/configs/brokers/default", &body).await?;
    Ok(())
}

async fn move_leader(quorum: &mut Quorum) -> anyhow::Result<()> {
    let (path, body) = (format!("{PARTITION}/leader"), json!({"brokerId": 102}));
    let moved = write(quorum, Method::POST, &path, &body).await?;
    assert_eq!(moved.number("leaderId")?, 102);
    Ok(())
}

async fn leader(quorum: &mut Quorum) -> anyhow::Result<u64> {
    quorum.rest(1)?.get(PARTITION).await?.number("leaderId")
}

async fn leader_returns(quorum: &mut Quorum) -> anyhow::Result<()> {
    wait_until("the preferred leader is elected", async || {
        Ok((leader(quorum).await? == 101).then_some(()))
    })
    .await
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn preferred_leader_is_restored_only_when_rebalancing_is_enabled() -> anyhow::Result<()> {
    let mut off = Quorum::with_sample_data(one_node()).await?;
    let mut on = Quorum::with_sample_data(one_node()).await?;
    set_balancing(&mut off, false).await?;
    move_leader(&mut off).await?;
    set_balancing(&mut on, true).await?;
    // Three rebalances in one quorum prove that the other has had time to rebalance too.
    for _ in 0..3 {
        move_leader(&mut on).await?;
        leader_returns(&mut on).await?;
    }
    assert_eq!(leader(&mut off).await?, 102);
    set_balancing(&mut off, true).await?;
    leader_returns(&mut off).await
}
