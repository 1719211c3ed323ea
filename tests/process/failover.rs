//! Kills or shuts down the controller under load. No acknowledged write may be lost or applied
//! twice, and no request may hang.

use dmq_harness::local::{Load, Quorum, QuorumOptions, check_exactly_once, wait_until};

fn options(nodes: u32) -> QuorumOptions {
    QuorumOptions::of(nodes).with_long_sessions()
}

async fn load(quorum: &mut Quorum, clients: u32) -> anyhow::Result<Load> {
    let controller = quorum.controller().await?;
    let ports: Vec<u16> = quorum.nodes().iter().map(|node| node.rest_port).collect();
    Load::start(&quorum.rest(controller)?, &ports, clients).await
}

/// Waits for many more writes, then checks that every client got a response to its in-flight
/// request. A hung request shows up as one client stalling while the others progress.
async fn assert_no_client_hangs(load: &Load, before: &[u64]) -> anyhow::Result<()> {
    load.progress(20 * before.len() as u64).await?;
    let waiting = load
        .responses()
        .iter()
        .zip(before)
        .filter(|(now, before)| now <= before)
        .count();
    assert_eq!(
        waiting, 0,
        "{waiting} clients are still waiting for the old controller"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn controller_crash_under_load_neither_loses_nor_duplicates_writes() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options(3)).await?;
    let load = load(&mut quorum, 8).await?;
    for _ in 0..3 {
        load.progress(50).await?;
        let controller = quorum.controller().await?;
        let responses = load.responses();
        quorum.node(controller)?.kill()?;
        assert_no_client_hangs(&load, &responses).await?;
        let successor = quorum.controller().await?;
        assert_ne!(successor, controller);
        quorum.node(controller)?.start()?;
    }
    let history = load.finish().await?;
    let controller = quorum.controller().await?;
    quorum.applied(history.last_index()).await?;
    check_exactly_once(&quorum.rest(controller)?, &history).await?;
    quorum.same_state_everywhere().await.map(drop)
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn five_node_quorum_survives_two_crashes() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options(5)).await?;
    let load = load(&mut quorum, 4).await?;
    for _ in 0..2 {
        load.progress(20).await?;
        let controller = quorum.controller().await?;
        quorum.node(controller)?.kill()?;
        load.progress(20).await?;
    }
    let history = load.finish().await?;
    let controller = quorum.controller().await?;
    check_exactly_once(&quorum.rest(controller)?, &history).await?;
    quorum.same_state_everywhere().await.map(drop)
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn controller_transfers_leadership_on_shutdown() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options(3)).await?;
    let load = load(&mut quorum, 8).await?;
    for _ in 0..3 {
        load.progress(50).await?;
        let controller = quorum.controller().await?;
        let responses = load.responses();
        let status = quorum.node(controller)?.stop().await?;
        assert!(status.success(), "{status}: {}", quorum.logs());
        assert_no_client_hangs(&load, &responses).await?;
        quorum.node(controller)?.start()?;
        quorum.node(controller)?.wait_until_ready().await?;
    }
    let history = load.finish().await?;
    let controller = quorum.controller().await?;
    quorum.applied(history.last_index()).await?;
    check_exactly_once(&quorum.rest(controller)?, &history).await?;
    quorum.same_state_everywhere().await.map(drop)
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn leadership_transfer_elects_the_target_node() -> anyhow::Result<()> {
    let mut quorum = Quorum::of_three().await?;
    let controller = quorum.controller().await?;
    let target = quorum.others(controller)[0];
    let body = serde_json::json!({ "target": target });
    let rest = quorum.rest(controller)?;
    let response = rest
        .post("/quorum/leader:transfer", &body)
        .await?
        .success()?;
    assert_eq!(
        response.number("leaderId")?,
        u64::from(target),
        "{}",
        response.text
    );
    wait_until("all nodes follow the new controller", async || {
        Ok((quorum.controller().await? == target).then_some(()))
    })
    .await
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn load_generator_can_start_against_a_follower() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options(3)).await?;
    let controller = quorum.controller().await?;
    let follower = quorum.rest(quorum.others(controller)[0])?;
    let load = Load::start(&follower, &quorum.rest_ports(), 2).await?;
    load.progress(10).await?;
    let history = load.finish().await?;
    quorum.applied(history.last_index()).await?;
    check_exactly_once(&follower, &history).await
}
