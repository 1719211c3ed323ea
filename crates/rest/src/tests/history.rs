//! Tests the filters, pages and reach of `GET /events`.

use dmq_api::rest::history::HistoryPage;
use dmq_metadata::events::{EventKind, EventSubject};
use dmq_metadata::fixtures::set;
use dmq_metadata::{Command, RecordEvent, Scope};

use super::broker_health::cluster;
use super::fake::TestServer;

pub(super) fn credential_event() -> Command {
    Command::RecordEvent(RecordEvent {
        kind: EventKind::CredentialSet,
        subject: EventSubject::Scope(Scope::ScramCredentials),
        message: "set the credential of ann".to_owned(),
    })
}

async fn page(server: &TestServer, query: &str) -> HistoryPage {
    let response = server.get(&format!("/events?{query}")).await;
    serde_json::from_value(response.json()).unwrap()
}

async fn kinds(server: &TestServer, query: &str) -> Vec<String> {
    let events = page(server, query).await.events.into_iter();
    events.map(|event| event.kind).collect()
}

#[tokio::test]
async fn filters_are_combined() {
    let server = cluster().await;
    server.member.commit(set("orders", "retention.ms", "1"));
    server.member.fence(2);
    let of_topic = ["TOPIC_CREATED", "CONFIG_CHANGED"];
    assert_eq!(kinds(&server, "topic=orders").await, of_topic);
    let query = "broker=2&kind=broker-fenced,%20Broker_Registered";
    let of_broker = ["BROKER_REGISTERED", "BROKER_FENCED"];
    assert_eq!(kinds(&server, query).await, of_broker);
    let created = page(&server, "kind=TOPIC_CREATED").await.events.remove(0);
    let (actor, time) = (created.actor, created.time_ms);
    for (query, count) in [
        (format!("actor={actor}"), 1),
        ("actor=nobody".to_owned(), 0),
        ("job=1".to_owned(), 0),
        (format!("sinceMs={time}&untilMs={}", time + 1), 1),
        (format!("sinceMs={}", time + 1), 0),
        (format!("untilMs={time}"), 0),
    ] {
        let found = kinds(&server, &format!("kind=TOPIC_CREATED&{query}")).await;
        assert_eq!(found.len(), count, "{query}");
    }
}

#[tokio::test]
async fn pages_cover_the_history_in_both_directions() {
    let server = cluster().await;
    let all = page(&server, "").await.events;
    let (mut backwards, mut forwards) = (page(&server, "limit=3").await, Vec::new());
    while backwards.has_more {
        let before = format!("limit=3&before={}", backwards.events[0].id);
        let later = std::mem::replace(&mut backwards, page(&server, &before).await);
        backwards.events.extend(later.events);
    }
    let mut after = "0-0".to_owned();
    loop {
        let next = page(&server, &format!("limit=3&after={after}")).await;
        forwards.extend(next.events);
        after.clone_from(&forwards.last().unwrap().id);
        if !next.has_more {
            break;
        }
    }
    assert!(all.len() > 6);
    assert_eq!((&backwards.events, &forwards), (&all, &all));
}

#[tokio::test]
async fn response_says_how_far_back_it_reaches() {
    let server = TestServer::new();
    for number in 0..230 {
        let value = format!("{number}{}", "x".repeat(30_000));
        let change = set("brokers/default", "ssl.cipher.suites", &value);
        server.member.commit(change);
    }
    let truncated = page(&server, "limit=1").await.truncated;
    assert!(truncated.len() == 1 && truncated[0].dropped > 0);
    let other = page(&server, "kind=TOPIC_DELETED").await;
    assert!(other.truncated.is_empty() && other.starts_at_ms.is_some());
}

#[tokio::test]
async fn reader_is_told_how_many_events_it_has_missed() {
    let server = TestServer::new();
    let flood = |numbers: std::ops::Range<usize>| {
        for number in numbers {
            let value = format!("{number}{}", "x".repeat(30_000));
            let change = set("brokers/default", "ssl.cipher.suites", &value);
            server.member.commit(change);
        }
    };
    // These drop events that the reader does not ask for.
    flood(0..230);
    let first = page(&server, "limit=1").await;
    let (id, mut cursor) = (&first.events[0].id, first.cursor.clone().unwrap());
    flood(230..240);
    assert_eq!(page(&server, &format!("after={id}")).await.missed, 0);
    flood(240..530);
    let bound = page(&server, &format!("after={id}&limit=1")).await.missed;
    let other = page(&server, &format!("after={id}&kind=TOPIC_DELETED")).await;
    assert_eq!(other.missed, 0);
    let (mut read, mut missed) = (0, Vec::new());
    for _ in 0..4 {
        let next = page(&server, &format!("after={cursor}")).await;
        read += next.events.len() as u64;
        missed.push(next.missed);
        cursor = next.cursor.unwrap();
    }
    assert_eq!(missed, [300 - read, 0, 0, 0]);
    assert!(0 < missed[0] && missed[0] <= bound);
}

#[tokio::test]
async fn invalid_parameter_is_named() {
    let server = TestServer::new();
    for (query, field) in [
        ("kind=FENCED", "kind"),
        ("after=7", "after"),
        ("after=7-0.x", "after"),
        ("before=x-1", "before"),
        ("topic=a/b", "topic"),
        ("limit=1001", "limit"),
    ] {
        let problem = server.get(&format!("/events?{query}")).await.json();
        assert_eq!(problem["field"], field, "{problem}");
    }
    let problem = server.get("/events?kind=x").await.json();
    let last = EventKind::ALL.last().unwrap().as_str();
    assert!(problem["detail"].as_str().unwrap().ends_with(last));
}
