//! Steps that the tests share.

use dmq_api::client::Client;
use dmq_harness::browser::{Browser, ENTER};
use dmq_harness::local::{Quorum, Rest, wait_until};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub(crate) const MARKUP: &str = r#"<img src=x onerror="document.title='run'">&amp;</td>"#;

pub(crate) async fn wait_for_text(
    browser: &Browser,
    selector: &str,
    part: &str,
) -> anyhow::Result<()> {
    browser
        .wait(selector, |texts| texts.concat().contains(part))
        .await
}

pub(crate) async fn wait_for_rows(
    browser: &Browser,
    card: &str,
    rows: &[&str],
) -> anyhow::Result<()> {
    browser
        .wait(&format!("{card} tbody tr"), |shown| shown == rows)
        .await
}

/// Waits until a card's table starts with the given rows.
pub(crate) async fn wait_for_first_rows(
    browser: &Browser,
    card: &str,
    rows: &[&str],
) -> anyhow::Result<()> {
    browser
        .wait(&format!("{card} tbody tr"), |shown| {
            shown.get(..rows.len()).is_some_and(|first| first == rows)
        })
        .await
}

pub(crate) async fn navigate(browser: &Browser, hash: &str) -> anyhow::Result<()> {
    let script = format!("location.hash = {hash:?}");
    browser.value(&script).await.map(drop)
}

/// Follows a link with the keyboard.
pub(crate) async fn follow(browser: &Browser, selector: &str, text: &str) -> anyhow::Result<()> {
    browser
        .wait(selector, |links| links.iter().any(|link| link == text))
        .await?;
    let links = format!("[...document.querySelectorAll({selector:?})]");
    let focus = format!("{links}.find(link => link.innerText === {text:?}).focus()");
    browser.value(&focus).await?;
    browser.press(&ENTER.to_string()).await
}

/// Registers a broker and unfences it.
pub(crate) async fn add_broker(quorum: &Quorum, id: u32) -> anyhow::Result<()> {
    let host = format!("kafka-{id}");
    let listener = json!({"name": "TLS", "host": host, "port": 9093, "securityProtocol": "SSL"});
    let broker = json!({"id": id, "host": host, "port": 9092, "listeners": [listener]});
    let epoch = &quorum.post("/brokers", &broker).await?["brokerEpoch"];
    let (path, heartbeat) = (
        format!("/brokers/{id}/heartbeat"),
        json!({"brokerEpoch": epoch}),
    );
    wait_until("the broker is unfenced", async || {
        let response = quorum.post(&path, &heartbeat).await?;
        Ok((response["isFenced"] == false).then_some(()))
    })
    .await
}

pub(crate) async fn cordon(quorum: &mut Quorum, id: u32) -> anyhow::Result<()> {
    let controller = quorum.controller().await?;
    let url = format!("http://127.0.0.1:{}", quorum.node(controller)?.rest_port);
    Client::new([url])?.cordon_broker(id).await?;
    Ok(())
}

pub(crate) async fn reassign(rest: &Rest, topic: &str, replicas: &[u32]) -> anyhow::Result<()> {
    let item = json!({"topicName": topic, "partitionId": 0, "replicas": replicas});
    let body = json!({"partitions": [item]});
    let response = rest.put("/reassignments", &body).await?.success()?;
    anyhow::ensure!(response.number("failed")? == 0, "{}", response.json);
    Ok(())
}

/// Waits until a card has exactly these facts, each written as `name: value`.
pub(crate) async fn wait_for_facts(
    browser: &Browser,
    card: &str,
    facts: &[&str],
) -> anyhow::Result<()> {
    let is_same = |shown: &[String]| {
        let shown = shown.iter().map(|fact| fact.replacen('\n', ": ", 1));
        shown.eq(facts.iter().copied())
    };
    browser.wait(&format!("{card} .facts div"), is_same).await
}

/// Makes the page's requests for a route return a JavaScript expression, until it is reloaded.
pub(crate) async fn intercept(browser: &Browser, path: &str, response: &str) -> anyhow::Result<()> {
    let is_route = format!("url.split('?')[0] === 'api/v1/metadata{path}'");
    let wrap =
        format!("real => async (url, options) => {is_route} ? {response} : real(url, options)");
    let script = format!("void (window.fetch = ({wrap})(window.fetch))");
    browser.value(&script).await.map(drop)
}

/// Replaces a route's response, to get figures that do not depend on timing. The body passes
/// through `T`, so the page gets the fields that the API's type has.
pub(crate) async fn respond<T: Serialize + DeserializeOwned>(
    browser: &Browser,
    path: &str,
    body: Value,
) -> anyhow::Result<()> {
    let body = serde_json::to_string(&serde_json::from_value::<T>(body)?)?;
    intercept(browser, path, &format!("Response.json({body})")).await
}

/// Checks that no name has become markup, and that nothing is wider than a phone.
pub(crate) async fn assert_is_text_and_fits(browser: &Browser) -> anyhow::Result<()> {
    let hash = browser.value("location.hash").await?;
    assert_eq!(browser.value("document.images.length").await?, 0, "{hash}");
    let width = browser.value("document.documentElement.scrollWidth");
    assert_eq!(width.await?, 375, "{hash}");
    Ok(())
}
