//! Quarantined, suspected and slow brokers.

use dmq_api::rest::broker_health::{BrokerHealth, FindingKind};
use dmq_harness::browser::Browser;
use dmq_harness::local::{Quorum, QuorumOptions};
use serde_json::json;

use crate::steps::{MARKUP, assert_is_text_and_fits, navigate, respond, wait_for_text};

#[tokio::test]
#[ignore = "needs a server and Chromium: cargo xtask test ui"]
async fn web_ui_names_a_sick_broker_with_the_reason_and_the_next_step() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::of(1)).await?;
    let (rest, browser) = (quorum.rest(1)?, Browser::start().await?);
    browser.emulate_screen(375, 700, "light").await?;
    browser.open(quorum.node(1)?.rest_port).await?;
    wait_for_text(&browser, "#verdict", "is healthy").await?;
    let body = json!({"reason": MARKUP});
    rest.put("/brokers/103/quarantine", &body)
        .await?
        .success()?;
    for part in ["Broker 103 is quarantined", MARKUP, "brokers release 103"] {
        wait_for_text(&browser, "#verdict", part).await?;
    }
    wait_for_text(&browser, "#events", MARKUP).await?;
    assert_is_text_and_fits(&browser).await?;
    navigate(&browser, "broker=103").await?;
    for part in ["quarantined", "manual, since", MARKUP] {
        wait_for_text(&browser, "#broker", part).await?;
    }
    assert_is_text_and_fits(&browser).await?;

    let found = |kind: FindingKind, id: u32| kind.finding("", "").about("broker", id);
    let mut health = rest.get("/broker-health").await?.json;
    health["problems"] = json!([found(FindingKind::BrokerSuspected, 101)]);
    health["warnings"] = json!([
        found(FindingKind::BrokerSlow, 102),
        found(FindingKind::BrokerOnProbation, 103)
    ]);
    respond::<BrokerHealth>(&browser, "/broker-health", health).await?;
    // The page reloads after a write. With Kafka brokers, the no-op entries provide one.
    let topic = json!({"topicName": "more", "assignments": [[102]]});
    quorum.post("/topics", &topic).await?;
    navigate(&browser, "view=brokers&sort=id").await?;
    let states = ["appears sick", "slow", "on probation"];
    browser
        .wait("#brokers td:nth-child(2)", |shown| shown == states)
        .await
}
