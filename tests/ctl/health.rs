//! Checks that every node and every tool reports the same health.

use anyhow::Context as _;
use dmq_api::rest::health::{QuorumHealth, QuorumStatus};
use dmq_api::rest::history::HistoryPage;
use dmq_api::rest::summary::PartitionList;
use dmq_harness::local::{Quorum, wait_until};
use reqwest::Method;
use serde_json::{Value, json};

use super::{has, sample_quorum, wait_for_check};

/// Waits until `node` reports the given status and number of tolerated failures.
async fn wait_for_verdict(
    quorum: &mut Quorum,
    node: u32,
    expected: (QuorumStatus, Option<u32>),
) -> anyhow::Result<QuorumHealth> {
    let rest = quorum.rest(node)?;
    wait_until(&format!("node {node} reports {expected:?}"), async || {
        let health: QuorumHealth = rest.get("/quorum/health").await?.success()?.body()?;
        // Running members report their version when they first poll a new controller.
        let mut running = health.members.iter().filter(|it| it.state == "Up");
        let is_complete = running.all(|member| member.version.is_some());
        let matches = (health.status, health.failures_tolerated) == expected;
        Ok((matches && is_complete).then_some(health))
    })
    .await
}

/// Waits until `node` has an event of this kind about member or broker `id`.
async fn wait_for_event(
    quorum: &mut Quorum,
    node: u32,
    (kind, id): (&str, u32),
) -> anyhow::Result<()> {
    let (rest, suffix) = (quorum.rest(node)?, format!("/{id}"));
    wait_until(&format!("node {node} records {kind} {id}"), async || {
        let page: HistoryPage = rest.get(&format!("/events?kind={kind}")).await?.body()?;
        let mut subjects = page.events.iter().map(|event| &event.subject);
        Ok(subjects
            .any(|subject| subject.ends_with(&suffix))
            .then_some(()))
    })
    .await
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn survivors_report_that_no_more_failures_are_tolerated() -> anyhow::Result<()> {
    let (mut quorum, _shell) = sample_quorum(3).await?;
    for node in 1..=3 {
        wait_for_verdict(&mut quorum, node, (QuorumStatus::Healthy, Some(1))).await?;
    }
    let killed = quorum.controller().await?;
    let survivors = quorum.others(killed);
    quorum.fence_broker().await?;
    quorum.node(killed)?.kill()?;
    for &node in &survivors {
        wait_for_event(&mut quorum, node, ("BROKER_FENCED", 103)).await?;
        wait_for_event(&mut quorum, node, ("MEMBER_LOST", killed)).await?;
        let health = wait_for_verdict(&mut quorum, node, (QuorumStatus::Degraded, Some(0))).await?;
        assert_eq!((health.node_id, health.from_controller), (node, true));
        let lost = format!("node {killed} is not responding");
        let mut problems = health.problems.iter();
        assert!(problems.any(|it| it.starts_with(&lost)), "{health:?}");
    }

    quorum.node(killed)?.start()?;
    for &node in &survivors {
        wait_for_event(&mut quorum, node, ("MEMBER_RETURNED", killed)).await?;
        wait_for_verdict(&mut quorum, node, (QuorumStatus::Healthy, Some(1))).await?;
    }

    quorum.node(killed)?.kill()?;
    quorum.node(survivors[0])?.kill()?;
    let alone = (QuorumStatus::Unavailable, None);
    let health = wait_for_verdict(&mut quorum, survivors[1], alone).await?;
    assert!(!health.from_controller, "{health:?}");
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn summary_filters_check_and_metrics_agree_on_partition_states() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    for topic in [
        json!({"topicName": "moving", "assignments": [[101]]}),
        json!({"topicName": "strict", "assignments": [[101, 103]], "configs": {"min.insync.replicas": "2"}}),
    ] {
        quorum.post("/topics", &topic).await?;
    }
    let moves =
        json!({"partitions": [{"topicName": "moving", "partitionId": 0, "replicas": [102]}]});
    assert_eq!(rest.put("/reassignments", &moves).await?.json["failed"], 0);
    wait_for_check(&shell, &[]).await?;

    quorum.fence_broker().await?;
    let summary = rest.get("/summary?consistency=linearizable").await?;
    let metrics = rest.send(Method::GET, "/metrics", None, &[]).await?.text;
    for (filter, metric, expected) in [
        ("offline", "offline", "sessions:1=Offline"),
        (
            "underMinIsr",
            "under_min_isr",
            "sessions:1=Offline strict:0=UnderMinIsr",
        ),
        (
            "underReplicated",
            "under_replicated",
            "orders:1=UnderReplicated orders:2=UnderReplicated strict:0=UnderMinIsr",
        ),
        ("reassigning", "reassigning", "moving:0=Reassigning"),
    ] {
        let path = format!("/partitions?{filter}=true");
        let page: PartitionList = rest.get(&path).await?.body()?;
        let listed = page.partitions.iter().map(|it| {
            let (topic, number) = (&it.topic_name, it.partition.partition_id);
            format!("{topic}:{number}={}", it.state)
        });
        assert_eq!(listed.collect::<Vec<_>>().join(" "), expected);

        let (count, field) = (page.partitions.len() as u64, format!("{filter}Partitions"));
        assert_eq!(summary.number(&field)?, count, "{field}");
        let topics = summary.json["topics"].as_array().context("no topics")?;
        let sum: Option<u64> = topics.iter().map(|topic| topic[&field].as_u64()).sum();
        assert_eq!(sum, Some(count), "{field}");
        let sample = format!("dmq_controller_{metric}_partitions {count}");
        assert!(metrics.lines().any(|line| line == sample), "{sample}");
    }
    let reasons = [
        "broker 103 is fenced;",
        "offline partitions: 1;",
        "under-min-isr partitions: 2;",
        "under-replicated partitions: 3;",
    ];
    wait_for_check(&shell, &reasons).await
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn rejoin_shows_a_partition_that_stays_under_min_isr() -> anyhow::Result<()> {
    let (quorum, shell) = sample_quorum(1).await?;
    let configs = json!({"min.insync.replicas": "3"});
    let topic = json!({"topicName": "strict", "assignments": [[7, 8, 9]], "configs": configs});
    let mut epochs = Vec::new();
    let heartbeat = async |id: u32, body: Value| {
        let path = format!("/brokers/{id}/heartbeat");
        wait_until("the heartbeat takes effect", async || {
            let response = quorum.post(&path, &body).await?;
            Ok((response["isFenced"] == body["wantFence"]).then_some(()))
        })
        .await
    };
    for id in [7, 8, 9] {
        let broker = json!({"id": id, "host": "127.0.0.1", "port": id});
        let epoch = quorum.post("/brokers", &broker).await?["brokerEpoch"].take();
        heartbeat(id, json!({"brokerEpoch": epoch, "wantFence": false})).await?;
        epochs.push(epoch);
    }
    quorum.post("/topics", &topic).await?;
    heartbeat(9, json!({"brokerEpoch": epochs[2], "wantFence": true})).await?;
    for fence in [true, false] {
        heartbeat(8, json!({"brokerEpoch": epochs[1], "wantFence": fence})).await?;
    }
    for flags in ["--dry-run", ""] {
        let printed = shell.out(&format!("dmqctl partitions rejoin 8 --all {flags}"))?;
        has(&printed, &["UnderMinIsr"]);
    }
    Ok(())
}
