//! A node that falls behind the retained log catches up from a snapshot while the others keep
//! serving.

use dmq_harness::local::{Load, Quorum, check_exactly_once, finish_and_check, wait_until};

async fn start() -> anyhow::Result<(Quorum, Load)> {
    let mut quorum = Quorum::prepare_purging().await?;
    quorum.start_all()?;
    let controller = quorum.controller().await?;
    let ports: Vec<u16> = quorum.nodes().iter().map(|node| node.rest_port).collect();
    let load = Load::start(&quorum.rest(controller)?, &ports, 4).await?;
    load.progress(20).await?;
    Ok((quorum, load))
}

/// Polls each member's post-restart probe under load, as the operator does during a rolling update.
async fn wait_until_all_caught_up(quorum: &mut Quorum) -> anyhow::Result<()> {
    let controller = quorum.controller().await?;
    for id in 1..=3 {
        let (leading, asked) = (quorum.rest(controller)?, quorum.rest(id)?);
        wait_until(
            &format!("node {id} reports that it has caught up"),
            async || {
                let committed = leading.get("/quorum").await?.success()?;
                let index = committed.number("commitIndex")?;
                let probe = format!("/quorum/probe/post-restart?index={index}");
                let response = asked.get(&probe).await?.success()?;
                Ok((response.json["caughtUp"] == true).then_some(()))
            },
        )
        .await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn node_behind_the_retained_log_receives_a_snapshot() -> anyhow::Result<()> {
    let (mut quorum, load) = start().await?;
    let controller = quorum.controller().await?;
    let offline = quorum.others(controller)[0];
    let last_index = quorum.leave_behind(offline).await?;
    quorum.catch_up_by_snapshot(offline, last_index).await?;
    load.progress(20).await?;
    wait_until_all_caught_up(&mut quorum).await?;
    let history = load.finish().await?;
    quorum.applied(history.last_index()).await?;
    quorum.same_state_everywhere().await?;
    check_exactly_once(&quorum.rest(offline)?, &history).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn full_restart_recovers_from_snapshots() -> anyhow::Result<()> {
    let (mut quorum, load) = start().await?;
    quorum.fill_until_purged(1).await?;
    for id in 1..=3 {
        quorum.node(id)?.kill()?;
    }
    quorum.start_all()?;
    load.progress(20).await?;
    finish_and_check(&mut quorum, load).await
}
