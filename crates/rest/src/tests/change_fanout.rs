//! Tests that concurrent change streams share encoded rows and do not starve other tasks.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use dmq_api::rest::changes::{ChangeEvent, ChangedRow, EventKind};
use futures::future::join_all;
use http_body_util::BodyExt;
use serde_json::json;
use tokio::task::{JoinSet, yield_now};

use super::controller::{ok, orders};
use super::fake::{TestServer, request_with};

const LINES: &str = "application/x-ndjson";
const EVENTS: &str = "text/event-stream";

async fn create(server: &TestServer, name: &str, partitions: u32) {
    let topic = json!({ "topicName": name, "numPartitions": partitions, "replicationFactor": 1 });
    ok(server, "POST", "/topics", topic).await;
}

/// Reads a stream's `changes` events, and asserts that the raw text matches what serde would
/// produce.
async fn read(server: &TestServer, query: &str, format: &str) -> Vec<ChangeEvent> {
    let path = format!("/changes?{query}");
    let request = request_with("GET", &path, "", &[("accept", format)]);
    let text = server.send(request).await.text;
    let lines = text.lines().map(|line| line.trim_start_matches("data: "));
    let mut events: Vec<ChangeEvent> = lines
        .filter(|line| line.starts_with('{'))
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let mut expected = Vec::new();
    for event in &events {
        let json = serde_json::to_string(event).unwrap();
        expected.push(match format {
            EVENTS => format!("id: {}\ndata: {json}\n\n", event.index),
            _ => json + "\n",
        });
    }
    assert_eq!(text, expected.concat());
    assert_eq!(events.pop().unwrap().kind, EventKind::Progress);
    events
}

#[tokio::test]
async fn each_row_is_encoded_once_for_all_readers() {
    let server = orders().await;
    create(&server, "large", 900).await;
    let encoded = || server.rest.app.streams.encoded_rows();
    for query in ["from=9&kinds=brokers", "from=9&topic=orders"] {
        assert!(read(&server, query, LINES).await.is_empty());
    }
    assert_eq!(encoded(), 0, "filtered-out rows should not be encoded");

    let mut readers = Vec::new();
    for (query, rows) in [
        ("from=9", 901),
        ("from=9&kinds=partitions", 900),
        ("from=9&kinds=topics&prefix=l", 1),
    ] {
        for format in [LINES, EVENTS].repeat(5) {
            let server = &server;
            readers.push(async move {
                assert_eq!(read(server, query, format).await[0].changes.len(), rows);
            });
        }
    }
    join_all(readers).await;
    assert_eq!(encoded(), 901);
}

/// Reference implementation of the documented filter rules.
fn matches_filter(row: &ChangedRow, kinds: &[&str], names: &[&str]) -> bool {
    let (selected_by, topic) = match row {
        ChangedRow::Topic { topic_name, .. } => ("topics", Some(topic_name)),
        ChangedRow::TopicDeleted { topic_name, .. } => ("topics,partitions", Some(topic_name)),
        ChangedRow::Partition { topic_name, .. } => ("partitions", Some(topic_name)),
        ChangedRow::Broker { .. } | ChangedRow::BrokerDeleted { .. } => ("brokers", None),
        ChangedRow::Config { .. } | ChangedRow::ConfigDeleted { .. } => ("configs", None),
        ChangedRow::FeatureLevel { .. } | ChangedRow::Flag { .. } => ("features", None),
        ChangedRow::Group { .. } | ChangedRow::GroupDeleted { .. } => ("groups", None),
    };
    selected_by.split(',').any(|kind| kinds.contains(&kind))
        && topic.is_none_or(|topic| names.contains(&topic.as_str()))
}

#[tokio::test]
async fn filtered_stream_contains_exactly_the_matching_changes() {
    let server = orders().await;
    // Counting the topic row, these entries end just before, on and just after a block boundary.
    for (name, partitions) in [("a", 126), ("ab", 127), ("b", 128), ("c", 200)] {
        create(&server, name, partitions).await;
    }
    // Produces a single entry with rows for a broker and several topics.
    server.member.fence(1);
    let setting = json!({ "set": { "log.retention.ms": 1000 } });
    ok(&server, "PATCH", "/configs/brokers/default", setting).await;
    assert_eq!(server.json("DELETE", "/topics/ab", "").await.status, 204);
    let whole = read(&server, "from=2", LINES).await;
    let sizes = whole.iter().map(|event| event.changes.len());
    assert_eq!(
        sizes.skip(7).take(4).collect::<Vec<_>>(),
        [127, 128, 129, 201]
    );

    let all = ["topics", "partitions", "brokers", "configs", "features"];
    for subset in 1..1_usize << all.len() {
        let chosen = (0..all.len()).filter(|bit| (subset >> bit) & 1 == 1);
        let kinds: Vec<&str> = chosen.map(|bit| all[bit]).collect();
        for (narrow, names) in [
            ("", &["orders", "a", "ab", "b", "c"][..]),
            ("&prefix=a", &["a", "ab"][..]),
            ("&topic=c", &["c"][..]),
        ] {
            let mut expected = whole.clone();
            expected.retain_mut(|event| {
                event
                    .changes
                    .retain(|row| matches_filter(row, &kinds, names));
                !event.changes.is_empty()
            });
            let query = format!("from=2&kinds={}{narrow}", kinds.join(","));
            let format = [LINES, EVENTS][subset % 2];
            assert_eq!(read(&server, &query, format).await, expected, "{query}");
        }
    }
}

#[tokio::test]
async fn readers_of_a_large_entry_do_not_starve_other_tasks() {
    const READERS: usize = 250;
    let server = orders().await;
    create(&server, "large", 900).await;
    let chunks = Arc::new(AtomicUsize::new(0));
    let mut bodies = Vec::new();
    for _ in 0..READERS {
        let response = server.response("/changes?from=9").await;
        assert_eq!(response.status(), 200);
        bodies.push(response.into_body());
    }
    // A stalled client must not hold on to its permit.
    let mut stalled = bodies.split_off(READERS - 50);
    for body in &mut stalled {
        body.frame().await.unwrap().unwrap();
    }
    let mut readers = JoinSet::new();
    for mut body in bodies {
        let chunks = Arc::clone(&chunks);
        readers.spawn(async move {
            while body.frame().await.is_some() {
                chunks.fetch_add(1, Ordering::Relaxed);
            }
        });
    }
    // This task queues behind the runnable readers, just as a heartbeat would.
    let other = tokio::spawn(async move {
        let (mut seen, mut longest_wait) = (0, 0_usize);
        while seen < READERS {
            yield_now().await;
            let sent = chunks.load(Ordering::Relaxed);
            longest_wait = longest_wait.max(sent - seen);
            seen = sent;
        }
        longest_wait
    });
    readers.join_all().await;
    let longest_wait = other.await.unwrap();
    assert!(
        longest_wait < READERS / 4,
        "waited for {longest_wait} chunks"
    );
}
