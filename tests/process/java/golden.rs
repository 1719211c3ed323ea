//! The expected bodies of responses and pushes. [`NUMBER`] is a placeholder for values that vary
//! between runs.

use dmq_harness::local::HttpResponse;
use serde_json::{Value, json};

use super::broker::Broker;

pub(crate) const NUMBER: &str = "a whole number";

const VOLATILE: [&str; 16] = [
    "appliedIndex",
    "brokerEpoch",
    "commitIndex",
    "controllerTerm",
    "createdAt",
    "currentTerm",
    "featureLevel",
    "lastApplied",
    "lastModifiedAt",
    "lastSeen",
    "metadataVersion",
    "projectedIndex",
    "registeredAt",
    "term",
    "timestamp",
    "version",
];

/// Replaces timestamps, terms and indexes in `body` with [`NUMBER`].
pub(crate) fn masked(body: &Value) -> Value {
    let field = |(name, value): (&String, &Value)| {
        let changes = VOLATILE.contains(&name.as_str()) && value.is_u64();
        (
            name.clone(),
            if changes {
                json!(NUMBER)
            } else {
                masked(value)
            },
        )
    };
    match body {
        Value::Object(fields) => fields.iter().map(field).collect(),
        Value::Array(items) => items.iter().map(masked).collect(),
        other => other.clone(),
    }
}

#[track_caller]
pub(crate) fn is(response: &HttpResponse, expected: &Value) {
    assert_eq!(response.status, 200, "{}", response.text);
    let found = masked(&response.json);
    assert!(found == *expected, "found\n{found}\nexpected\n{expected}");
}

#[track_caller]
pub(crate) fn is_empty(response: &HttpResponse, status: u16) {
    assert_eq!((response.status, &*response.text), (status, ""));
}

#[track_caller]
pub(crate) fn has_status(response: &HttpResponse, status: u16) {
    assert_eq!(response.status, status, "{}", response.text);
}

/// Checks the `X-Error-Message` header, which the Java client prints instead of the body.
#[track_caller]
pub(crate) fn is_rejection(response: &HttpResponse, status: u16, part: &str) {
    has_status(response, status);
    let message = response.header("x-error-message").unwrap_or_default();
    assert!(message.contains(part), "expected `{part}` in {response:?}");
}

/// Returns the expected `GET /controller` body for a single node. Values that the test cannot
/// predict are copied from `found`.
pub(crate) fn controller(url: &str, found: &Value) -> Value {
    json!({
        "controllerId": 1, "controllerUrl": url, "controllerTerm": NUMBER, "timestamp": NUMBER,
        "isLeader": true, "leaderId": 1, "leaderUrl": url, "term": NUMBER, "state": "LEADER", "nodeId": 1,
        "clusterId": found["clusterId"], "incarnation": found["incarnation"], "version": env!("CARGO_PKG_VERSION"),
        "commitIndex": NUMBER, "appliedIndex": NUMBER, "projectedIndex": NUMBER, "featureLevel": NUMBER, "alarms": found["alarms"],
    })
}

pub(crate) fn raft_status(node: u32, leader: u32) -> Value {
    json!({
        "nodeId": node, "currentTerm": NUMBER, "state": if node == leader { "LEADER" } else { "FOLLOWER" },
        "leader": node == leader, "leaderId": leader, "commitIndex": NUMBER, "lastApplied": NUMBER,
    })
}

pub(crate) fn broker(broker: &Broker, is_online: bool) -> Value {
    json!({
        "id": broker.id, "host": "127.0.0.1", "port": broker.port, "address": address(broker),
        "status": if is_online { "ONLINE" } else { "OFFLINE" }, "registeredAt": NUMBER,
        "rack": "default", "brokerEpoch": NUMBER, "incarnationId": null, "fenced": !is_online,
    })
}

pub(crate) fn heartbeat() -> Value {
    json!({"success": true, "metadataVersion": NUMBER, "message": "Heartbeat received", "timestamp": NUMBER})
}

/// Returns the request that the Java CLI sends to create a single-partition topic.
pub(crate) fn creation(name: &str) -> Value {
    json!({
        "topicName": name, "partitionCount": 1, "replicationFactor": 1, "retentionMs": null, "retentionBytes": null,
        "segmentBytes": null, "compressionType": null, "minInsyncReplicas": null,
    })
}

/// Returns the topic that [`creation`] produces on this broker.
pub(crate) fn topic(name: &str, broker: &Broker) -> Value {
    let node = json!({
        "brokerId": broker.id, "host": "127.0.0.1", "port": broker.port, "status": "ONLINE", "address": address(broker),
    });
    json!({
        "topicName": name, "partitionCount": 1, "replicationFactor": 1, "createdAt": NUMBER,
        "partitions": [{
            "topicName": name, "partitionId": 0, "leader": node, "replicas": [node], "isr": [node], "startOffset": 0, "endOffset": 0,
        }],
        "config": {
            "retentionMs": 604_800_000, "retentionBytes": -1, "segmentBytes": 1_073_741_824, "compressionType": "none",
            "minInsyncReplicas": 1,
        },
    })
}

/// Returns the expected `GET /cluster` body for one node, one broker and the topic `orders`.
pub(crate) fn cluster(url: &str, only: &Broker, cluster_id: &Value) -> Value {
    let (mut topic, mut broker) = (topic("orders", only), broker(only, true));
    topic["partitions"][0]["leaderEpoch"] = json!(0);
    broker["alive"] = json!(true);
    json!({
        "version": NUMBER, "clusterId": cluster_id, "brokers": [broker], "topics": [topic], "timestamp": NUMBER,
        "controllerLeaderId": 1, "totalPartitions": 1,
        "controllerInfo": {"controllerId": 1, "controllerUrl": url, "controllerTerm": NUMBER, "timestamp": NUMBER},
        "activeMetadataNodes": [{"id": 1, "url": url, "isLeader": true, "healthy": true, "lastSeen": NUMBER}],
    })
}

/// Returns the consumer group of the application `billing` on the topic `orders`.
pub(crate) fn group(broker: &Broker) -> Value {
    json!({
        "groupId": "G_orders_billing", "topic": "orders", "appId": "billing", "groupLeaderBrokerId": broker.id,
        "groupLeaderUrl": address(broker), "createdAt": NUMBER, "lastModifiedAt": NUMBER,
    })
}

/// Returns a metadata push. Each broker is paired with its `alive` flag.
pub(crate) fn push(kind: &str, brokers: &[(&Broker, bool)], partitions: &Value) -> Value {
    let shown = |(broker, alive): &(&Broker, bool)| json!({"id": broker.id, "host": "127.0.0.1", "port": broker.port, "alive": alive});
    json!({
        "updateType": kind, "version": NUMBER, "timestamp": NUMBER,
        "brokers": brokers.iter().map(shown).collect::<Value>(), "partitions": partitions,
    })
}

/// Returns a topic's only partition as it appears in a push. The first replica is the leader.
pub(crate) fn partition(topic: &str, replicas: &[u32], isr: &[u32], epoch: u32) -> Value {
    json!({
        "topic": topic, "partition": 0, "leaderId": replicas[0], "followerIds": replicas[1..], "isrIds": isr, "leaderEpoch": epoch,
    })
}

pub(crate) fn announcement(controller: u32, url: &str) -> Value {
    json!({
        "updateType": "CONTROLLER_CHANGED", "version": null, "timestamp": NUMBER,
        "controllerId": controller, "controllerUrl": url, "controllerTerm": NUMBER,
    })
}

fn address(broker: &Broker) -> String {
    format!("127.0.0.1:{}", broker.port)
}
