//! Entries that the controller writes on its own: member registrations and no-op entries.

use dmq_harness::local::{Quorum, check_rows, wait_until};
use reqwest::Method;
use serde_json::{Value, json};

use super::{one_node, write};

async fn shown(quorum: &mut Quorum, by: u32, node: u32) -> anyhow::Result<Option<Value>> {
    let response = quorum.rest(by)?.get("/quorum").await?.success()?;
    let mut nodes = response.json["nodes"].as_array().into_iter().flatten();
    Ok(nodes.find(|row| row["id"] == node).cloned())
}

async fn index(quorum: &mut Quorum) -> anyhow::Result<u64> {
    quorum.rest(1)?.get("/quorum").await?.number("appliedIndex")
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn registration_of_a_down_member_survives_a_full_restart() -> anyhow::Result<()> {
    let mut quorum = Quorum::of_three().await?;
    let address = "http://third.example:8080";
    quorum.node(3)?.stop().await?;
    quorum.node(3)?.set("server.advertised-url", address);
    quorum.node(3)?.start()?;
    quorum.node(3)?.wait_until_ready().await?;
    let level = dmq_metadata::FeatureLevel::MAX.0;
    let directory = &quorum.member(3).await?["directoryId"];
    let third = json!({"id": 3, "directoryId": directory, "url": address, "supportedMin": 10, "supportedMax": level, "registered": true});
    wait_until("the new address is registered", async || {
        let shown = shown(&mut quorum, 1, 3).await?;
        Ok(shown.filter(|shown| *shown == third).map(drop))
    })
    .await?;
    for node in quorum.nodes() {
        node.kill()?;
    }
    for id in [1, 2] {
        quorum.node(id)?.start()?;
    }
    quorum.controller().await?;
    for id in [1, 2] {
        quorum.node(id)?.wait_until_ready().await?;
        let rest = quorum.rest(id)?;
        let current = async || {
            Ok(rest
                .get("/features?consistency=linearizable")
                .await?
                .success()
                .ok())
        };
        wait_until("the node has caught up", current).await?;
        assert_eq!(shown(&mut quorum, id, 3).await?.as_ref(), Some(&third));
    }
    quorum.node(1)?.stop().await?;
    check_rows(&quorum, 1).await.map(drop)
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn idle_quorum_writes_noops_only_when_configured() -> anyhow::Result<()> {
    let options = one_node().with("dmq.kraft.raft.max-idle-interval-ms", "100");
    let (mut on, mut off) = (
        Quorum::with_sample_data(options).await?,
        Quorum::with_sample_data(one_node()).await?,
    );
    let nothing = json!({"flags": {}});
    let start = write(&mut on, Method::PUT, "/features", &nothing)
        .await?
        .index()?;
    let quiet = write(&mut off, Method::PUT, "/features", &nothing)
        .await?
        .index()?;
    // Ten no-ops in one quorum prove that the other has had time to write one too.
    wait_until("the index advances without writes", async || {
        Ok((index(&mut on).await? >= start + 10).then_some(()))
    })
    .await?;
    assert_eq!(index(&mut off).await?, quiet);
    let metrics = on
        .rest(1)?
        .send(Method::GET, "/metrics", None, &[])
        .await?
        .text;
    let waits = metrics
        .lines()
        .find_map(|line| line.strip_prefix("dmq_raft_event_queue_seconds_count "));
    assert!(waits.is_some_and(|count| count != "0"), "{metrics}");
    let path = format!("/changes?from={}", start + 1);
    let events = super::mirror::events(&on.rest(1)?.get(&path).await?.success()?.text)?;
    assert!(
        events.iter().all(|event| event.changes.is_empty()),
        "{events:?}"
    );
    assert!(events.last().is_some_and(|event| event.index >= start + 10));
    Ok(())
}
