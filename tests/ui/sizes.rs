//! The sizes of brokers, topics and partitions, and the views without them.

use dmq_api::rest::broker_health::{BrokerHealth, BrokerProblem};
use dmq_api::rest::cluster_health::ClusterHealth;
use dmq_api::rest::sizes::{BrokerSizes, ByteSize, TopicSizes};
use dmq_harness::browser::Browser;
use dmq_harness::local::{Quorum, QuorumOptions, wait_until};
use dmq_ids::Rng;
use serde_json::json;

use crate::steps::{
    MARKUP, assert_is_text_and_fits, follow, intercept, navigate, respond, wait_for_first_rows,
    wait_for_rows, wait_for_text,
};

#[tokio::test]
#[ignore = "needs a server and Chromium: cargo xtask test ui"]
async fn web_ui_shows_sizes_and_works_while_they_are_off_failing_or_hanging() -> anyhow::Result<()>
{
    let mut quorum = Quorum::with_sample_data(QuorumOptions::of(1)).await?;
    let (browser, port) = (Browser::start().await?, quorum.node(1)?.rest_port);
    browser.emulate_screen(375, 700, "dark").await?;
    browser.open(port).await?;
    let off = quorum.rest(1)?.get("/sizes").await?.json;
    let off = off["unknownReason"].as_str().unwrap().replace('`', "");
    assert_works_without_sizes(&browser, &off, &off).await?;

    browser.open(port).await?;
    assert_shows_sizes(&browser).await?;
    assert_formats_bytes_as_dmqctl_does(&browser).await?;
    assert_asks_for_long_names_in_short_urls(&browser).await?;

    browser.open(port).await?;
    let failing = "Response.json({detail: 'out of order'}, {status: 500})";
    intercept(&browser, "/sizes", failing).await?;
    intercept(&browser, "/sizes/topics", "new Promise(() => {})").await?;
    assert_works_without_sizes(&browser, "load sizes: out of order", "Loading sizes…").await?;
    quorum.fence_broker().await?;
    wait_for_text(&browser, "#verdict.bad", "Offline partitions: 1").await?;
    wait_for_text(&browser, "#topics", "1 offline").await?;
    assert_names_log_directories(&browser, &mut quorum).await?;
    intercept(&browser, "/health", failing).await?;
    wait_for_text(&browser, "#verdict.bad strong", "health: out of order").await
}

async fn assert_names_log_directories(
    browser: &Browser,
    quorum: &mut Quorum,
) -> anyhow::Result<()> {
    let mut health = quorum.rest(1)?.get("/broker-health").await?.json;
    health["demotedBrokers"] = json!([102]);
    health["logDirectories"] = json!([
        {"brokerId": 102, "id": "abc", "path": "/a", "isOffline": true, "offlineReplicas": 2,
         "leaderlessReplicas": 0},
        {"brokerId": 102, "path": "/b", "isOffline": false, "offlineReplicas": 0,
         "leaderlessReplicas": 0, "percentUsed": 93},
    ]);
    respond::<BrokerHealth>(browser, "/broker-health", health).await?;
    let mut verdict = quorum.rest(1)?.get("/health").await?.json;
    verdict["warnings"] = json!([BrokerProblem::new("/b is 93% full", "")]);
    respond::<ClusterHealth>(browser, "/health", verdict).await?;
    // Any write makes the page load the directories again.
    let topic = json!({"topicName": "more", "assignments": [[102]]});
    quorum.post("/topics", &topic).await?;
    wait_for_text(browser, "#verdict", "Warning: /b is 93% full").await?;
    navigate(browser, "broker=102").await?;
    wait_for_text(browser, "#broker", "directory /a offline demoted").await?;
    let rows = ["/a\tabc\toffline\t–\t2", "/b\t–\tonline\t93%\t0"];
    wait_for_rows(browser, "#directories", &rows).await?;
    navigate(browser, "").await
}

/// Expects each view to give its reason once, and ends on the topic list.
async fn assert_works_without_sizes(
    browser: &Browser,
    of_brokers: &str,
    of_topics: &str,
) -> anyhow::Result<()> {
    let (broker, partition) = (
        "101\tonline\t4\t3\t127.0.0.1:9092\t–",
        "0\tin sync\t101\t101, 102\t101, 102",
    );
    let topic = "audit\tin sync\t1\t2";
    for (hash, card, row, reason) in [
        ("view=brokers", "#brokers", broker, of_brokers),
        ("topic=audit", "#partitions", partition, of_topics),
        ("view=topics&sort=name", "#topics", topic, of_topics),
    ] {
        navigate(browser, hash).await?;
        wait_for_first_rows(browser, card, &[row]).await?;
        let is_said_once = |shown: &[String]| shown.concat().matches(reason).count() == 1;
        browser.wait("main", is_said_once).await?;
        wait_for_text(browser, "#verdict.good", "tolerates no failures.").await?;
    }
    Ok(())
}

async fn assert_shows_sizes(browser: &Browser) -> anyhow::Result<()> {
    // The page adds the time for which it has held a response, which these ages are too coarse for.
    let (day, gigabyte) = (86_400_000, 1_000_000_000_u64);
    let brokers = json!({"brokers": [
        {"id": 101, "bytes": 0, "capacityBytes": 9 * gigabyte, "freeBytes": gigabyte, "ageMs": day},
        {"id": 102, "bytes": 115_400_000, "ageMs": 2 * day, "error": MARKUP},
        {"id": 103, "error": "connection refused"},
    ]});
    respond::<BrokerSizes>(browser, "/sizes", brokers).await?;
    let topics = json!({"topics": [{
        "topicName": "orders", "bytes": 2_500, "replicaBytes": 5_000, "ageMs": day,
        "partitionBytes": [2_500, null, 0],
    }]});
    respond::<TopicSizes>(browser, "/sizes/topics", topics).await?;

    navigate(browser, "view=brokers&sort=size&order=desc").await?;
    let rows = [
        "102\tonline\t3\t1\t115 MB\t–\t2 d 0 h ago, failing\t127.0.0.1:9092\t–",
        "101\tonline\t4\t3\t0 B\t1.00 GB of 9.00 GB\t1 d 0 h ago\t127.0.0.1:9092\t–",
        "103\tonline\t3\t2\t–\t–\tnever, failing\t127.0.0.1:9092\t–",
    ];
    wait_for_rows(browser, "#brokers", &rows).await?;
    follow(browser, "#brokers a", "102").await?;
    wait_for_text(browser, "#broker", "Size\n115 MB").await?;
    wait_for_text(browser, "#broker .note", MARKUP).await?;
    assert_is_text_and_fits(browser).await?;
    navigate(browser, "view=topics&sort=name").await?;
    let rows = [
        "audit\tin sync\t1\t2\t–\t–",
        "orders\tin sync\t3\t2\t2.50 kB\t5.00 kB",
    ];
    wait_for_first_rows(browser, "#topics", &rows).await?;
    wait_for_text(browser, "#topics .note", "Sizes are up to 1 d 0 h old.").await?;
    follow(browser, "#topics a", "orders").await?;
    wait_for_text(
        browser,
        "#topic",
        "Size\nat least 2.50 kB\nWith replicas\nat least 5.00 kB",
    )
    .await?;
    let sizes = "#partitions td:last-child";
    browser
        .wait(sizes, |shown| shown == ["2.50 kB", "–", "0 B"])
        .await
}

async fn assert_formats_bytes_as_dmqctl_does(browser: &Browser) -> anyhow::Result<()> {
    let mut rng = Rng::new(1);
    let mut sizes = vec![0, 999, 1_000, 1_005, 9_995, 999_499, 999_500];
    // JavaScript's numbers are exact up to 53 bits.
    sizes.extend((0..530).map(|round| rng.next_u64() >> (11 + round % 53)));
    let script = format!("import('/page/format.js').then(it => {sizes:?}.map(it.bytes))");
    let expected: Vec<String> = sizes
        .iter()
        .map(|it| ByteSize::new(*it).to_string())
        .collect();
    assert_eq!(browser.value(&script).await?, json!(expected));
    Ok(())
}

async fn assert_asks_for_long_names_in_short_urls(browser: &Browser) -> anyhow::Result<()> {
    let names = "new URLSearchParams(url.split('?')[1]).get('topic').split(',')";
    let topics = format!("{names}.map(topicName => ({{topicName, ageMs: 0}}))");
    let echo = format!("Response.json({{topics: url.length < 8000 ? {topics} : []}})");
    intercept(browser, "/sizes/topics", &echo).await?;
    let rows = "Array.from({length: 100}, (_, at) => ({topicName: String(at).padEnd(249, 'a')}))";
    let sizes = format!("import('/page/sizes.js').then(it => it.topicSizes({rows}, false))");
    let count = format!("{sizes}.then(it => it.known.size)");
    wait_until("every topic has a size", async || {
        Ok((browser.value(&count).await? == 100).then_some(()))
    })
    .await
}
