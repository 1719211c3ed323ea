//! Pauses a controller while another is elected. When it resumes, it must not serve a stale
//! linearizable read or commit anything.

use anyhow::Context as _;
use dmq_harness::local::{Quorum, QuorumOptions, Rest, start_fake_brokers, wait_until};
use serde_json::{Value, json};

fn options() -> QuorumOptions {
    QuorumOptions::default().with_long_sessions()
}

fn topic(name: &str) -> Value {
    json!({ "topicName": name, "numPartitions": 1, "replicationFactor": 1 })
}

/// Sends requests to the paused node, where they stay in flight until it resumes.
fn in_flight(rest: &Rest, count: usize) -> tokio::task::JoinSet<(u16, Value)> {
    let mut requests = tokio::task::JoinSet::new();
    for number in 0..count {
        let rest = rest.clone();
        requests.spawn(async move {
            let response = rest
                .post("/topics", &topic(&format!("paused-{number}")))
                .await;
            // Status 0 marks a connection error, which is unexpected because the node is never
            // killed.
            response.map_or((0, Value::Null), |response| {
                (response.status, response.json)
            })
        });
    }
    requests
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn resumed_controller_serves_no_stale_reads_and_commits_nothing() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options()).await?;
    let old = quorum.controller().await?;
    let others = quorum.others(old);
    let old_rest = quorum.rest(old)?;
    start_fake_brokers(&old_rest).await?;

    quorum.node(old)?.pause()?;
    let mut requests = in_flight(&old_rest, 5);
    let stale = tokio::spawn({
        let rest = old_rest.clone();
        async move { rest.get("/topics/fresh?consistency=linearizable").await }
    });
    let new = quorum.controller_among(&others).await?;
    quorum
        .rest(new)?
        .post("/topics", &topic("fresh"))
        .await?
        .success()?;
    quorum.node(old)?.resume()?;

    // This read was sent before the write, so 200, 404 and 503 are all valid. Later reads must not
    // return 404.
    let first = stale.await??;
    assert!(
        [200, 404, 503].contains(&first.status),
        "{}: {}",
        first.status,
        first.text
    );
    for _ in 0..50 {
        let read = old_rest
            .get("/topics/fresh?consistency=linearizable")
            .await?;
        assert!(
            read.status == 200 || read.status == 503,
            "stale linearizable read: {} {}",
            read.status,
            read.text
        );
    }
    wait_until("the old controller follows the new one", async || {
        let view = old_rest.get("/controller").await?;
        Ok((view.json["leaderId"] == json!(new)).then_some(()))
    })
    .await?;

    // The in-flight requests must have completed by the time 20 newer ones have.
    for _ in 0..20 {
        old_rest
            .get("/topics/fresh?consistency=linearizable")
            .await?
            .success()?;
    }
    let mut responses = Vec::new();
    while let Some(response) = requests.try_join_next() {
        responses.push(response?);
    }
    assert_eq!(
        responses.len(),
        5,
        "requests are stuck on the old controller: {}",
        quorum.logs()
    );
    committed_only_if_acknowledged(&mut quorum, new, &responses).await?;
    quorum.same_state_everywhere().await.map(drop)
}

/// Checks that the number of topics is consistent with the responses. The old controller may report
/// an unknown outcome, but must not acknowledge a lost write or definitely reject a committed one.
async fn committed_only_if_acknowledged(
    quorum: &mut Quorum,
    controller: u32,
    responses: &[(u16, Value)],
) -> anyhow::Result<()> {
    let rest = quorum.rest(controller)?;
    let mut existing = 0;
    for number in 0..responses.len() {
        let read = rest
            .get(&format!("/topics/paused-{number}?consistency=linearizable"))
            .await?;
        existing += usize::from(read.status == 200);
    }
    let acknowledged = responses
        .iter()
        .filter(|(status, _)| *status == 200)
        .count();
    let unknown = responses
        .iter()
        .filter(|(status, body)| *status == 0 || body["outcomeUnknown"] == json!(true))
        .count();
    assert!(
        (acknowledged..=acknowledged + unknown).contains(&existing),
        "{existing} topics exist, {acknowledged} were acknowledged, {unknown} are unknown: \
         {responses:?}"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn paused_follower_does_not_block_writes_and_catches_up() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options()).await?;
    let controller = quorum.controller().await?;
    let rest = quorum.rest(controller)?;
    start_fake_brokers(&rest).await?;
    let term = rest.get("/controller").await?.number("term")?;
    let paused = quorum.others(controller)[0];
    quorum.node(paused)?.pause()?;
    let mut last = 0;
    for number in 0..20 {
        let response = rest
            .post("/topics", &topic(&format!("t{number}")))
            .await?
            .success()?;
        last = response.index()?;
    }
    quorum.node(paused)?.resume()?;
    quorum.applied(last).await?;
    quorum.same_state_everywhere().await?;
    let now = rest.get("/controller").await?;
    assert_eq!(
        now.number("term")?,
        term,
        "the resumed follower raised the term"
    );
    now.json["isLeader"]
        .as_bool()
        .filter(|leads| *leads)
        .context("the controller lost leadership")
        .map(drop)
}
