//! The progress of moves, what an interrupted drain leaves behind, and the preview of a rebalance.

use dmq_api::rest::planning::Plan;
use dmq_api::rest::plans::PlanResponse;
use dmq_api::rest::progress::Progress;
use dmq_harness::browser::Browser;
use dmq_harness::local::{Quorum, QuorumOptions, Rest};
use serde_json::json;

use crate::steps::{
    MARKUP, add_broker, assert_is_text_and_fits, cordon, follow, intercept, navigate, reassign,
    respond, wait_for_facts, wait_for_rows, wait_for_text,
};

const PROGRESS: &str = "/reassignments/progress";

#[tokio::test]
#[ignore = "needs a server and Chromium: cargo xtask test ui"]
async fn web_ui_previews_a_rebalance_and_follows_a_drain() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::of(1)).await?;
    let rest = quorum.rest(1)?;
    add_broker(&quorum, 104).await?;
    let browser = Browser::start().await?;
    browser.emulate_screen(375, 700, "light").await?;
    browser.open(quorum.node(1)?.rest_port).await?;
    assert_previews_a_rebalance(&browser, &rest).await?;
    assert_follows_a_drain(&browser, &mut quorum).await
}

async fn assert_follows_a_drain(browser: &Browser, quorum: &mut Quorum) -> anyhow::Result<()> {
    let rest = quorum.rest(1)?;
    cordon(quorum, 101).await?;
    let rate = json!({"set": {"leader.replication.throttled.rate": 50_000_000}});
    rest.patch("/configs/brokers/101", &rate).await?.success()?;
    let list = json!({"set": {"leader.replication.throttled.replicas": "0:101"}});
    rest.patch("/configs/topics/audit", &list)
        .await?
        .success()?;
    navigate(browser, "view=overview").await?;
    let throttle = "50.0 MB/s per broker, on 1 broker and 1 topic";
    for part in [
        "Cordoned broker 101 still has 4 replicas, and nothing is moving.",
        "If its drain was interrupted, repeat",
        "dmqctl brokers drain 101",
        "dmqctl brokers uncordon 101",
        &format!("A throttle is set although nothing is moving: {throttle}."),
        "dmqctl reassignments wait",
        "dmqctl configs unset",
    ] {
        wait_for_text(browser, "#unfinished.warn", part).await?;
    }
    follow(browser, "#unfinished a", "All reassignments").await?;
    wait_for_rows(browser, "#cordoned", &["101\t4\t0\t4"]).await?;

    reassign(&rest, "audit", &[104, 102]).await?;
    reassign(&rest, "sessions", &[103]).await?;
    quorum.fence_broker().await?;
    let (moving, throttle) = ("Moving: 2 partitions", format!("Throttle: {throttle}"));
    let facts = [moving, "Not started: 2 replicas", "Stuck: 1", &throttle];
    wait_for_facts(browser, "#reassignments", &facts).await?;
    let names = "#reassignments td:first-child";
    browser
        .wait(names, |shown| shown == ["sessions:0 stuck", "audit:0"])
        .await?;
    wait_for_text(browser, "#reassignments td:nth-child(3)", " s").await?;
    wait_for_text(browser, "#reassignments .note", "Sizes are unknown").await?;
    wait_for_text(browser, "#reassignments code", "cancel --broker 103").await?;
    assert!(browser.texts(".bar").await?.is_empty());

    assert_shows_bytes(browser, &throttle).await?;

    intercept(browser, PROGRESS, "Promise.reject(new Error('no route'))").await?;
    let rows = [
        "audit:0\tbroker 104\t–\t101\t104",
        "sessions:0\tbroker 103 fenced\t–\t101\t103",
    ];
    wait_for_rows(browser, "#reassignments", &rows).await?;
    wait_for_text(browser, "#reassignments .note", "no route").await?;
    wait_for_text(browser, "#unfinished.info", "still has 4 replicas.").await?;

    reassign(&rest, "orders", &[101, 102, 104]).await?;
    navigate(browser, "view=topics&sort=name").await?;
    let factors = "#topics td:nth-child(4)";
    browser
        .wait(factors, |shown| shown == ["2", "2–3", "1"])
        .await?;
    follow(browser, "#topics a", "orders").await?;
    wait_for_text(browser, "#topic", "Replication factor\n2–3").await
}

async fn assert_shows_bytes(browser: &Browser, throttle: &str) -> anyhow::Result<()> {
    let copying = |topic: &str, remaining_ms: Option<u32>| {
        json!({
            "topicName": topic, "partitionId": 0, "ageMs": 200_000,
            "addingReplicas": [104], "removingReplicas": [101], "downBrokers": [],
            "bytes": 4_000, "copiedBytes": 1_000, "bytesPerSecond": 50, "remainingMs": remaining_ms,
        })
    };
    let progress = json!({
        "movingPartitions": 1_001, "throttles": [], "throttledTopics": 0,
        "bytes": 8_000, "copiedBytes": 2_000, "bytesPerSecond": 100, "remainingMs": 3_720_000,
        "moves": [copying("audit", Some(60_000)), copying("unlisted", None)],
        "cordonedBrokers": [
            {"id": 101, "replicas": 1_326, "leavingReplicas": 1_000, "bytes": 9_000},
        ],
    });
    respond::<Progress>(browser, PROGRESS, progress).await?;
    let facts = [
        "Moving: 1,001 partitions",
        "Not started: 326 replicas",
        "Copied: 2.00 kB of 8.00 kB",
        "Rate: 100 B/s",
        "Time left for these: 1 h 2 min",
        throttle,
    ];
    wait_for_facts(browser, "#reassignments", &facts).await?;
    let rows = [
        "audit:0\t1.00 kB of 4.00 kB\t1 min 0 s\tbroker 104\t3 min 20 s\t101\t104",
        "unlisted:0\t1.00 kB of 4.00 kB\tnot gaining\t–\t3 min 20 s\t101\t104",
    ];
    wait_for_rows(browser, "#reassignments", &rows).await?;
    wait_for_rows(browser, "#cordoned", &["101\t1,326\t1,000\t326\t9.00 kB"]).await?;
    wait_for_text(browser, "#reassignments .note", "the first 1,000 moves").await?;
    let filled = browser.value("document.querySelector('.bar span').style.width");
    assert_eq!(filled.await?, "25%");
    assert_is_text_and_fits(browser).await
}

async fn assert_previews_a_rebalance(browser: &Browser, rest: &Rest) -> anyhow::Result<()> {
    let path = "/reassignments:plan";
    navigate(browser, "view=reassignments").await?;
    wait_for_text(browser, "#preview", "A preview moves nothing.").await?;
    assert!(browser.texts("#unfinished").await?.is_empty());

    follow(browser, "button", "Plan a rebalance").await?;
    let mut plan = rest.post(path, &json!({"goal": "REBALANCE"})).await?.json;
    let moves = plan["moves"].as_array().unwrap().len();
    let facts = format!("Partitions to move\n{moves}\nTo copy\nunknown");
    wait_for_text(browser, "#preview", &facts).await?;
    let gained = format!("104\t0 → {}\t", plan["brokers"][3]["after"]["replicas"]);
    wait_for_text(browser, "#preview tbody", &gained).await?;
    assert_eq!(
        rest.get("/reassignments").await?.json["partitions"],
        json!([])
    );

    // During an upgrade, the controller may be older than the node that serves the page.
    let mut released = plan.clone();
    released["warnings"] = json!(["from 0.2.0"]);
    respond::<PlanResponse>(browser, path, released).await?;
    follow(browser, "button", "Plan again").await?;
    wait_for_text(browser, "#preview", "From 0.2.0").await?;

    plan["bytes"] = json!(77_000_000);
    plan["checks"] = json!([MARKUP]);
    plan["warnings"] = json!([MARKUP]);
    for (field, value) in [
        ("bytesBefore", 0),
        ("bytesAfter", 77_000_000),
        ("diskPercentAfter", 31),
    ] {
        plan["brokers"][3][field] = json!(value);
    }
    respond::<Plan>(browser, path, plan).await?;
    follow(browser, "button", "Plan again").await?;
    for part in ["To copy\n77.0 MB", "0 B → 77.0 MB\t31 %", MARKUP] {
        wait_for_text(browser, "#preview", part).await?;
    }
    assert_eq!(browser.texts("#preview .problems li").await?.len(), 1);
    assert_is_text_and_fits(browser).await?;

    intercept(
        browser,
        path,
        "Response.json({detail: 'busy'}, {status: 503})",
    )
    .await?;
    follow(browser, "button", "Plan again").await?;
    wait_for_text(browser, "#preview", "Failed to plan: busy").await?;
    assert!(browser.texts("#preview table").await?.is_empty());
    wait_for_text(browser, "#verdict.good", "tolerates no failures.").await
}
