//! Tests the filters, formats and start positions of the change stream.

use serde_json::{Value, json};

use super::controller::{creation, ok, orders};
use super::fake::request_with;

#[tokio::test]
async fn changes_are_filtered_and_compacted_ones_return_410() {
    let server = orders().await;
    ok(
        &server,
        "POST",
        "/topics:batch",
        json!({ "operations": [creation("a"), creation("b")] }),
    )
    .await;
    let kinds = async |query: &str| -> Vec<String> {
        let text = server.get(&format!("/changes?{query}")).await.text;
        let events = text
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).unwrap());
        let rows = events.flat_map(|event| event["changes"].as_array().unwrap().clone());
        rows.map(|row| row["kind"].as_str().unwrap().to_owned())
            .collect()
    };
    assert_eq!(
        kinds("from=2&topic=a&kinds=topics,partitions").await,
        ["topic", "partition"]
    );
    assert_eq!(kinds("from=2&kinds=brokers").await, ["broker"; 6]);
    assert_eq!(kinds("from=9&kinds=topics").await, ["topic"; 2]);
    for count in [2000, 4000] {
        ok(
            &server,
            "POST",
            "/topics/a/partitions",
            json!({ "count": count }),
        )
        .await;
    }
    let gone = server.get("/changes?from=2").await;
    assert!(
        gone.status == 410 && gone.text.contains("/snapshot"),
        "{gone:?}"
    );
}

#[tokio::test]
async fn server_sent_events_resume_after_the_last_event_id() {
    let server = orders().await;
    let headers = [("accept", "text/event-stream"), ("last-event-id", "6")];
    let got = server
        .send(request_with("GET", "/changes?from=2", "", &headers))
        .await;
    assert_eq!(got.header("content-type"), Some("text/event-stream"));
    let shown = |event: &str| {
        let (id, data) = event.split_once("\ndata: ").unwrap();
        let data: Value = serde_json::from_str(data).unwrap();
        format!("{id} {} {}", data["index"], data["type"].as_str().unwrap())
    };
    let events: Vec<String> = got.text.split_terminator("\n\n").map(shown).collect();
    assert_eq!(
        events,
        ["id: 7 7 changes", "id: 8 8 changes", "id: 8 8 progress"]
    );
}
