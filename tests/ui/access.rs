//! The views of Kafka's ACLs and client quotas.

use dmq_harness::browser::{Browser, ENTER};
use dmq_harness::local::{Quorum, QuorumOptions, READER_TOKEN, Rest, reader_account};
use serde_json::{Value, json};

use crate::steps::{
    MARKUP, assert_is_text_and_fits, follow, navigate, wait_for_rows, wait_for_text,
};

async fn add_acls(rest: &Rest) -> anyhow::Result<()> {
    let acl = |number: u32| {
        json!({
            "resourceType": "TOPIC", "patternType": "LITERAL",
            "resourceName": format!("topic-{number:04}"), "principal": format!("User:app-{number}"),
            "host": "*", "operation": "READ", "permission": "ALLOW",
        })
    };
    let mut acls: Vec<Value> = (1..10_000).map(acl).collect();
    acls.push(json!({
        "resourceType": "TRANSACTIONAL_ID", "patternType": "PREFIXED",
        "resourceName": MARKUP, "principal": format!("User:{MARKUP}"),
        "host": "192.0.2.1", "operation": "ALL", "permission": "DENY",
    }));
    for create in acls.chunks(2_500) {
        let body = json!({"create": create});
        rest.patch("/kafka/acls", &body).await?.success()?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server and Chromium: cargo xtask test ui"]
async fn web_ui_lets_a_reader_search_10000_acls_and_the_quotas() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with_kafka();
    let mut quorum = Quorum::start(&options.with("kafka.super-users", "User:ANONYMOUS")).await?;
    let rest = quorum.rest(1)?;
    let browser = Browser::start().await?;
    browser.emulate_screen(375, 700, "light").await?;
    browser.open(quorum.node(1)?.rest_port).await?;
    follow(&browser, "#tabs a", "Quotas").await?;
    wait_for_text(&browser, "#quotas", "There are no client quotas.").await?;
    for body in [
        json!({"entity": {"user": null, "client-id": MARKUP}, "set": {"request_percentage": 12.5}}),
        json!({"entity": {"user": "alice"}, "set": {"producer_byte_rate": 10_000_000}}),
    ] {
        rest.patch("/kafka/quotas", &body).await?.success()?;
    }
    let default = format!("default\t{MARKUP}\t–\trequest_percentage\t12.5 %");
    let alice = "alice\t–\t–\tproducer_byte_rate\t10.0 MB/s";
    wait_for_rows(&browser, "#quotas", &[&default, alice]).await?;
    assert_is_text_and_fits(&browser).await?;
    browser.press("/ALI").await?;
    wait_for_rows(&browser, "#quotas", &[alice]).await?;

    add_acls(&rest).await?;
    let accounts = reader_account(&quorum.dir())?;
    let node = quorum.node(1)?;
    node.stop().await?;
    node.set("auth.file", &accounts);
    // A node with accounts does not start with an open Kafka listener.
    node.set("kafka.sasl-mechanisms", "SCRAM-SHA-256");
    node.start()?;
    node.wait_until_ready().await?;
    browser.open(node.rest_port).await?;
    wait_for_text(&browser, "#verdict", "requires a token").await?;
    browser.press(&format!("{READER_TOKEN}{ENTER}")).await?;
    follow(&browser, "#tabs a", "ACLs").await?;
    wait_for_text(&browser, "#acls .pager", "1–100 of 10,000").await?;
    assert_eq!(browser.texts("#acls tbody tr").await?.len(), 100);
    browser.press("/app-9999 read").await?;
    let last = "User:app-9999\tallow\tread\ttopic\ttopic-9999\t*";
    wait_for_rows(&browser, "#acls", &[last]).await?;
    navigate(&browser, "view=acls&search=deny").await?;
    let denied = format!("User:{MARKUP}\tdeny\tall\ttransactional id\t{MARKUP} prefix\t192.0.2.1");
    wait_for_rows(&browser, "#acls", &[&denied]).await?;
    assert_is_text_and_fits(&browser).await?;
    navigate(&browser, "view=quotas").await?;
    wait_for_rows(&browser, "#quotas", &[&default, alice]).await
}
