//! A minority promptly rejects requests that need a majority, but still serves local reads.

use dmq_harness::local::{HttpResponse, Quorum, QuorumOptions, start_fake_brokers, wait_until};
use serde_json::{Value, json};

fn options() -> QuorumOptions {
    QuorumOptions::default().with_long_sessions()
}

fn topic(name: &str) -> Value {
    json!({ "topicName": name, "numPartitions": 1, "replicationFactor": 1 })
}

fn assert_definite_rejection(response: &HttpResponse) {
    assert_eq!(response.status, 503, "{}", response.text);
    assert_eq!(response.json["retriable"], json!(true), "{}", response.text);
    assert_eq!(
        response.json["outcomeUnknown"],
        json!(false),
        "{}",
        response.text
    );
    assert!(
        ["NO_LEADER", "NO_QUORUM", "NOT_CONTROLLER", "LEADER_CHANGED"].contains(&response.code()),
        "{}",
        response.text
    );
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn sole_survivor_of_three_serves_only_local_reads() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options()).await?;
    let controller = quorum.controller().await?;
    let rest = quorum.rest(controller)?;
    start_fake_brokers(&rest).await?;
    let index = rest
        .post("/topics", &topic("before"))
        .await?
        .success()?
        .index()?;
    quorum.applied(index).await?;
    for id in quorum.others(controller) {
        quorum.node(id)?.kill()?;
    }
    // A write in flight when the majority is lost must still get a response.
    let orphan = rest.post("/topics", &topic("orphan")).await?;
    assert!(
        [503, 504].contains(&orphan.status),
        "{} {}",
        orphan.status,
        orphan.text
    );
    wait_until("the survivor steps down", async || {
        let view = rest.get("/controller").await?.success()?;
        Ok(view.json["leaderId"].is_null().then_some(()))
    })
    .await?;
    assert_definite_rejection(&rest.post("/topics", &topic("refused")).await?);
    assert_definite_rejection(&rest.get("/topics/before?consistency=linearizable").await?);
    let local = rest
        .get("/topics/before?consistency=local")
        .await?
        .success()?;
    assert_eq!(local.json["topicName"], json!("before"));
    assert!(local.index()? >= index);
    quorum.start_all()?;
    let controller = quorum.controller().await?;
    let rest = quorum.rest(controller)?;
    rest.post("/topics", &topic("after")).await?.success()?;
    let rejected = rest.get("/topics/refused?consistency=linearizable").await?;
    assert_eq!(
        rejected.status, 404,
        "a rejected write was applied: {}",
        rejected.text
    );
    let late = rest.get("/topics/orphan?consistency=linearizable").await?;
    let unknown = orphan.json["outcomeUnknown"] == json!(true);
    assert!(
        unknown || late.status == 404,
        "the write was applied despite the response {}",
        orphan.text
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn partitioned_controller_steps_down_and_rejoins_as_follower() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options().with_links()).await?;
    let old = quorum.controller().await?;
    let others = quorum.others(old);
    let old_rest = quorum.rest(old)?;
    start_fake_brokers(&old_rest).await?;
    quorum.links().cut_off(&[old]);
    let lost = old_rest.post("/topics", &topic("lost")).await?;
    assert!(
        [503, 504].contains(&lost.status),
        "{} {}",
        lost.status,
        lost.text
    );
    let new = quorum.controller_among(&others).await?;
    let index = quorum
        .rest(new)?
        .post("/topics", &topic("kept"))
        .await?
        .success()?
        .index()?;
    wait_until("the old controller reports no leader", async || {
        Ok(old_rest.get("/controller").await?.json["leaderId"]
            .is_null()
            .then_some(()))
    })
    .await?;
    assert_definite_rejection(&old_rest.post("/topics", &topic("refused")).await?);
    assert_definite_rejection(
        &old_rest
            .get("/topics/kept?consistency=linearizable")
            .await?,
    );
    assert_eq!(
        old_rest.get("/topics/kept").await?.status,
        404,
        "a local read must return the stale state"
    );
    quorum.links().heal();
    quorum.applied(index).await?;
    quorum.controller().await?;
    assert_eq!(
        old_rest
            .get("/topics/kept?consistency=linearizable")
            .await?
            .status,
        200
    );
    quorum.same_state_everywhere().await.map(drop)
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn partitioned_follower_does_not_disrupt_the_quorum() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options().with_links()).await?;
    let controller = quorum.controller().await?;
    let rest = quorum.rest(controller)?;
    start_fake_brokers(&rest).await?;
    let term = rest.get("/controller").await?.number("term")?;
    let isolated = quorum.others(controller)[0];
    let isolated_rest = quorum.rest(isolated)?;
    quorum.links().cut_off(&[isolated]);
    wait_until("the follower reports no leader", async || {
        Ok(isolated_rest.get("/controller").await?.json["leaderId"]
            .is_null()
            .then_some(()))
    })
    .await?;
    let index = rest
        .post("/topics", &topic("meanwhile"))
        .await?
        .success()?
        .index()?;
    quorum.links().heal();
    quorum.applied(index).await?;
    quorum.controller().await?;
    let now = rest.get("/controller").await?.number("term")?;
    assert_eq!(
        now, term,
        "pre-vote must keep a partitioned node from raising the term"
    );
    Ok(())
}
