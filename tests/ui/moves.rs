//! Jobs, the progress of moves, unfinished work, and the preview of a rebalance.

use dmq_api::rest::jobs::JobList;
use dmq_api::rest::plans::Plan;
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

#[tokio::test]
#[ignore = "needs a server and Chromium: cargo xtask test ui"]
async fn web_ui_lists_a_job_with_what_it_waits_for() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::of(1)).await?;
    let (rest, browser) = (quorum.rest(1)?, Browser::start().await?);
    browser.emulate_screen(375, 700, "light").await?;
    browser.open(quorum.node(1)?.rest_port).await?;
    navigate(&browser, "view=reassignments").await?;
    wait_for_text(&browser, "#jobs", "No jobs.").await?;
    let plan =
        json!({"goal": "DRAIN", "brokers": [101], "topics": ["audit"], "throttle": 1_000_000});
    let request = json!({"plan": plan});
    let mut job = rest.post("/move-jobs", &request).await?.success()?.json;
    let running = format!("running\t{}\t20", job["owner"].as_str().unwrap());
    for part in [
        running.as_str(),
        "0 of 1",
        "1.00 MB/s",
        "broker 103 (catching up)",
    ] {
        wait_for_text(&browser, "#jobs tbody", part).await?;
    }
    let path = format!("/move-jobs/{}", job["id"]);
    rest.patch(&path, &json!({"state": "PAUSED"}))
        .await?
        .success()?;
    navigate(&browser, "view=overview").await?;
    wait_for_text(&browser, "#unfinished", "is paused with 1 move left").await?;

    (job["state"], job["error"]) = (json!("FAILED"), json!(MARKUP));
    (job["bytes"], job["copiedBytes"]) = (json!(4_000), json!(1_000));
    respond::<JobList>(&browser, "/move-jobs", json!({"jobs": [job]})).await?;
    follow(&browser, "#unfinished a", "All reassignments").await?;
    for part in ["failed", "1.00 kB of 4.00 kB", MARKUP] {
        wait_for_text(&browser, "#jobs tbody", part).await?;
    }
    assert_is_text_and_fits(&browser).await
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
    for part in [
        "Broker 101 is cordoned and still has 4 replicas.",
        "brokers uncordon 101",
        "a throttle that no job has set",
    ] {
        wait_for_text(browser, "#unfinished", part).await?;
    }
    follow(browser, "#unfinished a", "All reassignments").await?;

    reassign(&rest, "audit", &[104, 102]).await?;
    reassign(&rest, "sessions", &[103]).await?;
    quorum.fence_broker().await?;
    let facts = [
        "Moving: 2 partitions",
        "Stuck: 1",
        "Throttle: 50.0 MB/s per broker",
    ];
    wait_for_facts(browser, "#reassignments", &facts).await?;
    let names = "#reassignments td:first-child";
    browser
        .wait(names, |shown| shown == ["sessions:0 stuck", "audit:0"])
        .await?;
    wait_for_text(browser, "#reassignments td:nth-child(3)", " s").await?;
    wait_for_text(browser, "#reassignments .note", "Sizes are unknown").await?;
    wait_for_text(browser, "#reassignments code", "cancel --broker 103").await?;
    assert!(browser.texts(".bar").await?.is_empty());

    assert_shows_bytes(browser).await?;

    intercept(browser, PROGRESS, "Promise.reject(new Error('no route'))").await?;
    let rows = [
        "audit:0\t–\t–\tbroker 101\tbroker 104",
        "sessions:0\t–\t–\tbroker 101\tbroker 103",
    ];
    wait_for_rows(browser, "#reassignments", &rows).await?;
    wait_for_text(browser, "#reassignments .note", "no route").await?;

    reassign(&rest, "orders", &[101, 102, 104]).await?;
    navigate(browser, "view=topics&sort=name").await?;
    let factors = "#topics td:nth-child(4)";
    browser
        .wait(factors, |shown| shown == ["2", "2–3", "1"])
        .await?;
    follow(browser, "#topics a", "orders").await?;
    wait_for_text(browser, "#topic", "Replication factor\n2–3").await
}

async fn assert_shows_bytes(browser: &Browser) -> anyhow::Result<()> {
    let copying = |topic: &str, remaining_ms: Option<u32>| {
        json!({
            "topicName": topic, "partitionId": 0, "ageMs": 200_000, "waiting": "a reason",
            "addingReplicas": [104], "removingReplicas": [101], "downBrokers": [],
            "targetReplicas": [104], "waitingFor": [],
            "bytes": 4_000, "copiedBytes": 1_000, "bytesPerSecond": 50, "remainingMs": remaining_ms,
        })
    };
    let progress = json!({
        "movingPartitions": 1_001, "throttles": [], "throttledTopics": 0,
        "bytes": 8_000, "copiedBytes": 2_000, "bytesPerSecond": 100, "remainingMs": 3_720_000,
        "moves": [copying("audit", Some(60_000)), copying("unlisted", None)],
        "cordonedBrokers": [], "waitingFor": [],
    });
    respond::<Progress>(browser, PROGRESS, progress).await?;
    let facts = [
        "Moving: 1,001 partitions",
        "Copied: 2.00 kB of 8.00 kB",
        "Rate: 100 B/s",
        "Time left: 1 h 2 min",
        "Throttle: none",
    ];
    wait_for_facts(browser, "#reassignments", &facts).await?;
    let rows = [
        "audit:0\t1.00 kB of 4.00 kB\t1 min 0 s\ta reason\t3 min 20 s\tbroker 101\tbroker 104",
        "unlisted:0\t1.00 kB of 4.00 kB\tnot gaining\ta reason\t3 min 20 s\tbroker 101\tbroker 104",
    ];
    wait_for_rows(browser, "#reassignments", &rows).await?;
    wait_for_text(browser, "#reassignments .note", "the first 1,000 moves").await?;
    let filled = browser.value("document.querySelector('.bar span').style.width");
    assert_eq!(filled.await?, "25%");
    assert_is_text_and_fits(browser).await
}

async fn assert_previews_a_rebalance(browser: &Browser, rest: &Rest) -> anyhow::Result<()> {
    let path = "/reassignments:plan";
    navigate(browser, "view=reassignments").await?;
    wait_for_text(browser, "#preview", "A preview moves nothing.").await?;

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

    plan["bytes"] = json!(77_000_000);
    plan["checks"] = json!([MARKUP]);
    plan["warnings"] = json!([MARKUP]);
    for (field, value) in [
        ("bytesBefore", 0),
        ("bytesAfter", 77_000_000),
        ("fullestDirectoryPercent", 31),
    ] {
        plan["brokers"][3][field] = json!(value);
    }
    plan["brokers"][3]["fullestDirectory"] = json!("/b");
    respond::<Plan>(browser, path, plan).await?;
    follow(browser, "button", "Plan again").await?;
    for part in ["To copy\n77.0 MB", "0 B → 77.0 MB\t31 % /b", MARKUP] {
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
