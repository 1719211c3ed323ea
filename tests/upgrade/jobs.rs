//! A move job and a quarantine of the previous release continue through an upgrade and a rollback.
//! The brokers are fakes.

use dmq_api::rest::plans::ThrottlesResponse;
use dmq_harness::local::{Quorum, QuorumOptions, report_in_sync, start_fake_brokers, wait_until};
use dmq_harness::terminal::Shell;
use serde_json::json;

#[tokio::test]
#[ignore = "needs real nodes of the previous release: cargo xtask test upgrade"]
async fn job_and_quarantine_survive_upgrade_and_rollback() -> anyhow::Result<()> {
    let old = crate::previous_server()?;
    let mut quorum = Quorum::prepare(&QuorumOptions::of(1).with_long_sessions()).await?;
    quorum.node(1)?.set_program(Some(&old));
    quorum.start_all()?;
    quorum.registered().await?;
    start_fake_brokers(&quorum.rest(1)?).await?;
    for topic in [
        json!({"topicName": "moved", "assignments": vec![[101]; 3]}),
        json!({"topicName": "sick", "assignments": [[103, 101, 102]]}),
    ] {
        quorum.post("/topics", &topic).await?;
    }
    let shell = Shell::new(&format!("127.0.0.1:{}", quorum.node(1)?.rest_port))?;
    let old_dmqctl = old.with_file_name("dmqctl");
    let dmqctl = |arguments: &str| shell.out(&format!("'{}' {arguments}", old_dmqctl.display()));
    dmqctl("brokers quarantine 103")?;
    let job = dmqctl(
        "topics alter moved --replication-factor 2 --throttle 1MB --wave-size 1 --detach -o name",
    )?;

    // Each version completes a move that the other one has started.
    for server in [None, Some(&*old), None] {
        let partition = wait_until("the job starts a move", async || {
            let moving = quorum.rest(1)?.get("/reassignments").await?.success()?;
            Ok(moving.json["partitions"][0]["partitionId"].as_u64())
        })
        .await?;
        let node = quorum.node(1)?;
        node.stop().await?;
        node.set_program(server);
        node.start()?;
        node.wait_until_ready().await?;
        let rest = quorum.rest(1)?;
        let rejected = report_in_sync(&rest, "sick", 0).await?.text;
        assert!(rejected.contains("INELIGIBLE_REPLICA"), "{rejected}");
        let throttles: ThrottlesResponse = rest.get("/reassignments/throttles").await?.body()?;
        assert_eq!(throttles.brokers[0].leader_rate, Some(1_000_000));
        report_in_sync(&rest, "moved", partition).await?.success()?;
    }
    dmqctl(&format!("jobs wait {} --max-wait 2m", job.trim()))?;
    dmqctl("brokers release 103")?;
    let rest = quorum.rest(1)?;
    let throttles: ThrottlesResponse = rest.get("/reassignments/throttles").await?.body()?;
    assert_eq!(throttles, ThrottlesResponse::default());
    report_in_sync(&rest, "sick", 0).await?.success().map(drop)
}
