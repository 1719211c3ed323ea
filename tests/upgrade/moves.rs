//! Runs the `dmqctl` of 0.3.0, which moves replicas itself, against this build. The brokers are fakes.

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use dmq_api::rest::plans::ThrottlesResponse;
use dmq_harness::local::{
    Process, Quorum, QuorumOptions, Rest, report_in_sync, start_fake_brokers, wait_until,
};
use dmq_harness::terminal::Shell;
use serde_json::{Value, json};

#[tokio::test]
#[ignore = "needs real nodes of an earlier release: cargo xtask test upgrade"]
async fn throttled_drain_of_release_4_works_across_and_at_level_8() -> anyhow::Result<()> {
    let server = std::env::var_os("DMQ_RELEASE_4_BIN").map(PathBuf::from);
    let server = server.context("DMQ_RELEASE_4_BIN is not set")?;
    let mut quorum = Quorum::prepare(&QuorumOptions::of(1).with_long_sessions()).await?;
    quorum.node(1)?.set_program(Some(&server));
    quorum.start_all()?;
    quorum.registered().await?;
    let node = quorum.node(1)?;
    node.stop().await?;
    node.set_program(None);
    node.start()?;
    node.wait_until_ready().await?;
    let shell = Shell::new(&format!("127.0.0.1:{}", node.rest_port))?;
    let rest = quorum.rest(1)?;
    assert_eq!(rest.get("/features").await?.number("featureLevel")?, 7);
    start_fake_brokers(&rest).await?;
    let topic = json!({"topicName": "single", "assignments": [[101], [101]]});
    quorum.post("/topics", &topic).await?;
    shell.out("dmqctl configs set brokers default min.insync.replicas=2")?;

    let dmqctl = server.with_file_name("dmqctl");
    for (drained, moves) in [(101, 2), (102, 1)] {
        let line = format!(
            "exec '{}' brokers drain {drained} --throttle 1MB --wave-size 1",
            dmqctl.display()
        );
        let log = shell.dir().join(format!("drain-{drained}"));
        let mut drain = Process::start(&mut shell.command(&line), log)?;
        for number in 0..moves {
            let row = next_move(&rest, &mut drain).await?;
            let rejected =
                shell.exits(1, "dmqctl configs set topic single min.insync.replicas=1")?;
            ensure!(rejected.contains("wait for the move"), "{rejected}");
            if (drained, number) == (101, 0) {
                raise_level(&rest).await?;
            }
            check_and_complete(&rest, &row).await?;
        }
        ensure!(drain.wait().await?.success(), "{}", drain.output());
        for warning in [
            "did not set",
            "removed the throttle of these",
            "changed the throttle",
        ] {
            ensure!(!drain.output().contains(warning), "{}", drain.output());
        }
        let throttles: ThrottlesResponse = rest.get("/reassignments/throttles").await?.body()?;
        assert_eq!(throttles, ThrottlesResponse::default());
        let is_restored = async || Ok((minimum(&rest).await? == 2).then_some(()));
        wait_until("the minimum is restored", is_restored).await?;
    }
    Ok(())
}

async fn next_move(rest: &Rest, drain: &mut Process) -> anyhow::Result<Value> {
    wait_until("a move starts under the lowered minimum", async || {
        drain.check()?;
        let moving = rest.get("/reassignments").await?.success()?.json;
        let is_lowered = minimum(rest).await? == 1;
        Ok(moving["partitions"].get(0).filter(|_| is_lowered).cloned())
    })
    .await
}

async fn raise_level(rest: &Rest) -> anyhow::Result<()> {
    assert!(has_fictitious_user(rest).await?);
    wait_until(
        "the level is raised and the user is converted",
        async || {
            // This is rejected until the node has registered its new version.
            rest.put("/features", &json!({"featureLevel": 8})).await?;
            Ok((!has_fictitious_user(rest).await?).then_some(()))
        },
    )
    .await
}

/// Checks that the move is throttled and writable, and reports its new replica as in sync.
async fn check_and_complete(rest: &Rest, row: &Value) -> anyhow::Result<()> {
    let throttles: ThrottlesResponse = rest.get("/reassignments/throttles").await?.body()?;
    let (number, leader, added) = (
        &row["partitionId"],
        &row["leaderId"],
        &row["addingReplicas"][0],
    );
    let pair = format!("{number}:{added},");
    assert!(
        throttles.topics[0].follower.contains(&pair),
        "{throttles:?}"
    );
    for id in [leader, added] {
        let broker = throttles.brokers.iter().find(|it| *id == it.id);
        assert_eq!(broker.and_then(|it| it.leader_rate), Some(1_000_000));
    }
    assert_eq!(minimum(rest).await?, 1);
    assert!(!has_fictitious_user(rest).await?);
    let number = number.as_u64().context("partitionId")?;
    report_in_sync(rest, "single", number)
        .await?
        .success()
        .map(drop)
}

async fn minimum(rest: &Rest) -> anyhow::Result<u64> {
    let topic = rest.get("/topics/single").await?;
    topic.number("minInsyncReplicas")
}

async fn has_fictitious_user(rest: &Rest) -> anyhow::Result<bool> {
    let snapshot = rest.get("/snapshot").await?.success()?;
    Ok(snapshot.text.contains("lowered-min-isr:"))
}
