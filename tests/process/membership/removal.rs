//! Tests which member removals the controller rejects, and which routes a removed node still
//! serves.

use anyhow::Context as _;
use dmq_harness::local::{Quorum, wait_until};
use reqwest::Method;
use serde_json::json;

use super::{is, options};

/// Waits until the node reports its removal, then checks which routes it still serves.
async fn check_removed(quorum: &mut Quorum, id: u32) -> anyhow::Result<()> {
    wait_until("the node reports its removal", async || {
        let seen = quorum.seen_by(id).await.unwrap_or_default();
        Ok((seen["alarms"] == json!(["REMOVED"])).then_some(()))
    })
    .await
    .with_context(|| quorum.logs())?;
    let rest = quorum.rest(id)?;
    let ready = rest.send(Method::GET, "/readyz", None, &[]).await?;
    is(&ready, 503, "NOT_READY")?;
    for path in [
        "/topics",
        "/brokers?consistency=linearizable",
        "/features?minIndex=1",
        "/snapshot",
        "/changes",
    ] {
        let response = rest.get(path).await?;
        is(&response, 503, "NOT_READY")?;
        assert!(response.text.contains("was removed"), "{}", response.text);
    }
    for path in ["/controller", "/quorum?minIndex=1"] {
        rest.get(path).await?.success()?;
    }
    let live = rest.send(Method::GET, "/livez", None, &[]).await?;
    live.success().map(drop)
}

async fn add_again(quorum: &mut Quorum, id: u32) -> anyhow::Result<()> {
    quorum.add_observer(id).await?;
    quorum.node(id)?.wait_until_ready().await?;
    quorum.rest(id)?.get("/topics").await?.success().map(drop)
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn removed_node_serves_no_metadata_until_it_is_added_again() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options(3, 0)).await?;
    quorum.node(3)?.wait_until_ready().await?;
    let port = quorum.node(3)?.rest_port;
    let url = format!("http://127.0.0.1:{port}/api/v1/metadata/changes?follow=true");
    let http = dmq_api::client::http_builder().build()?;
    let stream = http.get(url).send().await?.error_for_status()?;

    quorum.set_voters(&[1, 2]).await?.success()?;
    check_removed(&mut quorum, 3).await?;
    let events = stream.text().await?;
    let last = events.lines().last().context("no event")?;
    assert!(last.contains("NOT_READY"), "{events}");
    let log = quorum.node(3)?.log();
    assert_eq!(log.matches("was removed").count(), 1, "{log}");

    quorum.node(3)?.kill()?;
    quorum.node(3)?.start()?;
    check_removed(&mut quorum, 3).await?;
    add_again(&mut quorum, 3).await?;
    quorum.remove_observer(3).await?;
    check_removed(&mut quorum, 3).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn dead_voter_can_be_removed_and_learns_of_it_on_restart() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options(3, 0)).await?;
    let controller = quorum.leading().await?;
    let (dead, live) = (quorum.others(controller)[0], quorum.others(controller)[1]);
    let voters = [quorum.member(controller).await?, quorum.member(dead).await?];
    quorum.node(dead)?.kill()?;
    let rejected = quorum
        .change_members(Method::PUT, "/voters", &json!({ "voters": voters }))
        .await?;
    is(&rejected, 409, "NOT_CAUGHT_UP")?;
    let seen = quorum.seen_by(live).await.context("no response")?;
    assert_eq!(seen["membershipIndex"], 1, "{seen}");

    quorum.set_voters(&[controller, live]).await?.success()?;
    quorum.node(dead)?.start()?;
    check_removed(&mut quorum, dead).await?;
    add_again(&mut quorum, dead).await
}
