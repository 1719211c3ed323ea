//! The first release and this build as one quorum: nodes are exchanged one by one and back, and each version leads the other.

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use dmq_harness::local::{Load, Quorum, check_exactly_once, wait_until};
use serde_json::json;

/// Which program a node runs.
#[derive(Clone, Copy, Debug)]
enum Version {
    First,
    Ours,
}

fn program(version: Version) -> anyhow::Result<Option<PathBuf>> {
    match version {
        Version::Ours => Ok(None),
        Version::First => {
            let path = std::env::var_os("DMQ_FIRST_RELEASE_BIN").map(PathBuf::from);
            path.context("`cargo xtask test upgrade` builds the first release")
                .map(Some)
        }
    }
}

/// Three nodes of the first release under load.
async fn start() -> anyhow::Result<(Quorum, Load)> {
    let mut quorum = Quorum::prepare_purging().await?;
    let first = program(Version::First)?;
    for node in quorum.nodes() {
        node.set_program(first.as_deref());
    }
    quorum.start_all()?;
    let controller = quorum.controller().await?;
    let ports: Vec<u16> = quorum.nodes().iter().map(|node| node.rest_port).collect();
    let load = Load::start(&quorum.rest(controller)?, &ports, 4).await?;
    load.progress(20).await?;
    Ok((quorum, load))
}

/// Stops a node in order and starts the other program on its data, as a rollout does.
async fn exchange(
    quorum: &mut Quorum,
    id: u32,
    version: Version,
    load: &Load,
) -> anyhow::Result<()> {
    let node = quorum.node(id)?;
    let status = node.stop().await?;
    ensure!(
        status.success(),
        "node {id}: {status}: {}",
        node.log_tail(20)
    );
    node.set_program(program(version)?.as_deref());
    node.start()?;
    node.wait_until_ready().await?;
    load.progress(20).await
}

/// Makes a node the controller by killing the others in office, so that it wins an ordinary election.
async fn elect(quorum: &mut Quorum, id: u32, load: &Load) -> anyhow::Result<()> {
    wait_until(&format!("node {id} wins an election"), async || {
        let controller = quorum.controller().await?;
        if controller == id {
            return Ok(Some(()));
        }
        quorum.node(controller)?.kill()?;
        load.progress(20).await?;
        quorum.node(controller)?.start()?;
        quorum.node(controller)?.wait_until_ready().await?;
        Ok(None)
    })
    .await?;
    load.progress(20).await
}

/// Hands the office to a node.
async fn hand_over(quorum: &mut Quorum, id: u32, load: &Load) -> anyhow::Result<()> {
    wait_until(&format!("node {id} is given the office"), async || {
        let controller = quorum.controller().await?;
        if controller == id {
            return Ok(Some(()));
        }
        let rest = quorum.rest(controller)?;
        let answer = rest
            .post("/quorum/leader:transfer", &json!({ "target": id }))
            .await?;
        ensure!(
            answer.is_success() || answer.may_repeat(),
            "{}",
            answer.text
        );
        Ok(None)
    })
    .await?;
    load.progress(20).await
}

/// Brings the load to its end: no write is lost, none is done twice, and all nodes have one state.
async fn finish(mut quorum: Quorum, load: Load) -> anyhow::Result<()> {
    let history = load.finish().await?;
    quorum.applied(history.last_index()).await?;
    quorum.same_state_everywhere().await?;
    let controller = quorum.controller().await?;
    check_exactly_once(&quorum.rest(controller)?, &history).await
}

#[tokio::test]
#[ignore = "needs real nodes of the first release: cargo xtask test upgrade"]
async fn nodes_are_exchanged_one_by_one_and_one_goes_back() -> anyhow::Result<()> {
    let (mut quorum, load) = start().await?;
    // The controller comes last.
    let controller = quorum.controller().await?;
    let [first, second] = quorum.others(controller)[..] else {
        anyhow::bail!("not three nodes");
    };
    for id in [first, second, controller] {
        exchange(&mut quorum, id, Version::Ours, &load).await?;
    }
    exchange(&mut quorum, first, Version::First, &load).await?;
    hand_over(&mut quorum, first, &load).await?;
    hand_over(&mut quorum, second, &load).await?;
    finish(quorum, load).await
}

#[tokio::test]
#[ignore = "needs real nodes of the first release: cargo xtask test upgrade"]
async fn each_version_wins_elections_among_the_other() -> anyhow::Result<()> {
    let (mut quorum, load) = start().await?;
    exchange(&mut quorum, 1, Version::Ours, &load).await?;
    elect(&mut quorum, 1, &load).await?;
    exchange(&mut quorum, 2, Version::Ours, &load).await?;
    elect(&mut quorum, 3, &load).await?;
    finish(quorum, load).await
}

#[tokio::test]
#[ignore = "needs real nodes of the first release: cargo xtask test upgrade"]
async fn each_version_takes_the_snapshots_of_the_other() -> anyhow::Result<()> {
    let (mut quorum, load) = start().await?;
    let controller = quorum.controller().await?;
    let away = quorum.others(controller)[0];
    let had = quorum.outdate(away).await?;
    quorum.node(away)?.set_program(None);
    quorum.catch_up_by_snapshot(away, had).await?;

    hand_over(&mut quorum, away, &load).await?;
    let old = quorum.others(away)[0];
    let had = quorum.outdate(old).await?;
    quorum.catch_up_by_snapshot(old, had).await?;
    finish(quorum, load).await
}
