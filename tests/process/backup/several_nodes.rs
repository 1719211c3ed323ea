//! Restoring the same backup on several nodes.

use anyhow::Context as _;
use dmq_harness::local::{
    Postgres, Quorum, QuorumOptions, page_blocks, start_fake_brokers, wait_until,
};
use reqwest::Method;
use serde_json::json;

use super::{backup, create, incarnation, options, projected, restore, run_server, url, wipe_all};

/// Returns three stopped nodes with empty disks, and writes a `quorum.backup` that contains the
/// topic `kept`.
async fn lost_quorum(stores: Vec<String>) -> anyhow::Result<Quorum> {
    let options = QuorumOptions {
        stores,
        ..options(3)
    };
    let mut quorum = Quorum::start(&options).await?;
    let controller = quorum.controller().await?;
    let rest = quorum.rest(controller)?;
    start_fake_brokers(&rest).await?;
    create(&rest, "kept").await?;
    let node = url(quorum.node(controller)?.rest_port);
    let (code, output) = backup(&quorum, &node)?;
    assert_eq!(code, 0, "{output}");
    wipe_all(&mut quorum)?;
    Ok(quorum)
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn restore_with_the_all_nodes_flag_yields_one_quorum() -> anyhow::Result<()> {
    let mut quorum = lost_quorum(Vec::new()).await?;
    for id in 1..=3 {
        quorum.node(id)?.without_bootstrap();
        let (code, output) = restore(&quorum, id, &["--all-nodes"])?;
        assert_eq!(code, 0, "{output}");
    }
    quorum.start_all()?;
    quorum.registered().await?;
    let controller = quorum.controller().await?;
    let rest = quorum.rest(controller)?;
    let history = incarnation(&rest).await?;
    assert!(history.starts_with("2-"), "{history}");
    create(&rest, "new").await?;
    for id in 1..=3 {
        quorum.node(id)?.wait_until_ready().await?;
        let rest = quorum.rest(id)?;
        assert_eq!(incarnation(&rest).await?, history);
        let topics = rest.get("/topics?consistency=linearizable").await?;
        assert_eq!(topics.success()?.json["total"], json!(2));
    }
    quorum.node(controller)?.kill()?;
    let next = quorum.controller().await?;
    create(&quorum.rest(next)?, "after-failover")
        .await
        .map(drop)
}

/// Waits until a node has exactly these alarms.
async fn alarms(quorum: &mut Quorum, id: u32, expected: &[&str]) -> anyhow::Result<()> {
    wait_until(&format!("node {id} has {expected:?}"), async || {
        let seen = quorum.seen_by(id).await.unwrap_or_default();
        Ok((seen["alarms"] == json!(expected)).then_some(()))
    })
    .await
    .with_context(|| quorum.logs())
}

async fn check_superseded(quorum: &mut Quorum, id: u32) -> anyhow::Result<()> {
    let rest = quorum.rest(id)?;
    let topic = json!({ "topicName": "split", "numPartitions": 1, "replicationFactor": 1 });
    for response in [
        rest.post("/topics", &topic).await?,
        rest.get("/topics").await?,
    ] {
        assert_eq!(response.status, 503, "{}", response.text);
        for part in ["another quorum", "empty its database"] {
            assert!(response.text.contains(part), "{}", response.text);
        }
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn restoring_each_node_separately_leaves_only_one_writable() -> anyhow::Result<()> {
    let server = Postgres::start().await?;
    let stores = (1..=3).map(|id| server.create_database(&format!("node{id}")));
    let mut quorum = lost_quorum(stores.collect::<anyhow::Result<_>>()?).await?;
    for id in 1..=3 {
        let node = format!("--node-id={id}");
        let (code, output) = run_server(&quorum, &["restore", &node, "quorum.backup"])?;
        assert_eq!(code, 0, "{output}");
    }
    // Node 2 takes writes first, so it has the longest log but not the lowest id.
    quorum.node(2)?.start()?;
    quorum.node(2)?.wait_until_ready().await?;
    for number in 0..10 {
        create(&quorum.rest(2)?, &format!("used-{number}")).await?;
    }
    quorum.start_all()?;
    alarms(&mut quorum, 2, &["SPLIT_BRAIN"]).await?;
    for id in [1, 3] {
        alarms(&mut quorum, id, &["SPLIT_BRAIN", "SUPERSEDED"]).await?;
        check_superseded(&mut quorum, id).await?;
    }
    create(&quorum.rest(2)?, "after").await?;
    projected(&quorum.rest(2)?).await?;

    // The node stays superseded after a restart, even with the other nodes down.
    let marker = quorum.data_directory(1).join("superseded");
    wait_until("the marker is written", async || {
        Ok(marker.exists().then_some(()))
    })
    .await?;
    for id in 1..=3 {
        quorum.node(id)?.kill()?;
    }
    quorum.node(1)?.start()?;
    alarms(&mut quorum, 1, &["SUPERSEDED"]).await?;
    check_superseded(&mut quorum, 1).await?;

    // Follow the documented steps to keep this node instead.
    quorum.node(1)?.kill()?;
    std::fs::remove_file(marker)?;
    quorum.node(1)?.start()?;
    quorum.node(1)?.wait_until_ready().await?;
    create(&quorum.rest(1)?, "instead").await?;
    rejoin_node_1(&mut quorum, &server).await
}

/// Repairs nodes 2 and 3 as described in the guide, so that node 1's quorum has three voters.
async fn rejoin_node_1(quorum: &mut Quorum, server: &Postgres) -> anyhow::Result<()> {
    let history = incarnation(&quorum.rest(1)?).await?;
    let blocks = page_blocks("docs/guides/recover.md")?;
    let block = blocks.iter().find(|(mark, _)| mark == "empty-database");
    let (_, empty_database) = block.context("no block `empty-database`")?;

    // If its database was not emptied, the node exits and names the missing step.
    quorum.wipe_for(2, &history).await?;
    let member = quorum.member(2).await?;
    let added = quorum
        .change_members(Method::POST, "/observers", &member)
        .await?;
    added.success()?;
    assert_eq!(quorum.node(2)?.wait_for_exit().await?.code(), Some(5));
    let log = quorum.node(2)?.log();
    assert!(log.contains("split brain, empty its database"), "{log}");
    server.query("node2", empty_database)?;
    quorum.node(2)?.start()?;
    quorum.node(2)?.wait_until_ready().await?;

    server.query("node3", empty_database)?;
    quorum.wipe_for(3, &history).await?;
    quorum.add_observer(3).await?;
    quorum.set_voters(&[1, 2, 3]).await?.success()?;
    for id in 1..=3 {
        wait_until(
            &format!("node {id} has projected the winner's topics"),
            async || {
                let query = "SELECT name FROM topics ORDER BY name";
                let names = server.query(&format!("node{id}"), query);
                Ok(names
                    .is_ok_and(|names| names == "instead\nkept")
                    .then_some(()))
            },
        )
        .await
        .with_context(|| quorum.logs())?;
    }
    quorum.same_state_everywhere().await.map(drop)
}
