//! Fuzzes the parsers of REST request bodies.

use dmq_rest::fuzzing::BODIES;

use crate::{Target, Verdict};

pub(super) const TARGET: Target = Target {
    name: "rest_body",
    run,
    seeds,
    memory_base: 256 << 10,
    // Nested lists of numbers take about 40 times as much memory as their JSON text.
    memory_factor: 128,
};

/// Parses the input as every body type, and checks that each accepted body survives a round trip.
fn run(input: &[u8]) -> Verdict {
    let mut all = Verdict::refused(&"none");
    for (name, read) in BODIES {
        all = all.or(match read(input) {
            Err(rejection) => Verdict::refused(&rejection),
            Ok(written) => {
                let again = read(&written);
                assert_eq!(again.as_ref(), Ok(&written), "{name}");
                Verdict::accepted(&String::from_utf8_lossy(&written))
            }
        });
    }
    all
}

fn seeds() -> Vec<Vec<u8>> {
    let uuid = "00000000-0000-4000-8000-000000000001";
    let bodies = [
        r#"{"topicName": "orders", "numPartitions": 3, "replicationFactor": 2}"#.to_owned(),
        r#"{"topicName": "a.b", "partitionCount": 1, "configs": {"retention.ms": 1000, "cleanup.policy": "compact",
            "unclean.leader.election.enable": true}}"#
            .to_owned(),
        r#"{"topicName": "x", "assignments": [[1, 2], [2, 3]]}"#.to_owned(),
        format!(
            r#"{{"id": 101, "host": "localhost", "port": 8081, "rack": "r", "incarnationId": "{uuid}", "clusterId": "dmq"}}"#
        ),
        r#"{"id": 1, "host": "::1", "port": 1}"#.to_owned(),
        r#"{"brokerEpoch": 7, "currentMetadataIndex": 9, "wantFence": false, "wantShutDown": null}"#.to_owned(),
        r#"{"featureLevel": 1}"#.to_owned(),
        format!(
            r#"{{"clusterId": "dmq", "incarnation": "1", "voters": [{{"id": 1, "directoryId": "{uuid}"}}]}}"#
        ),
        r#"{"target": 2, "expectedTerm": 4}"#.to_owned(),
        format!(
            r#"{{"voters": [{{"id": 2, "directoryId": "{uuid}"}}], "expectedMembershipIndex": 9}}"#
        ),
        format!(r#"{{"id": 4, "directoryId": "{uuid}", "expectedMembershipIndex": 9}}"#),
        r#"{"count": 3, "assignments": [[1, 2]]}"#.to_owned(),
        r#"{"set": {"min.cleanable.dirty.ratio": 0.5}, "delete": ["segment.ms"], "append": {"cleanup.policy": "compact"}}"#.to_owned(),
        r#"{"partitions": [{"topicName": "a", "partitionId": 0, "replicas": [2, 1]}]}"#.to_owned(),
        r#"{"operations": [{"deleteTopic": {"topicName": "a"}}, {"createPartitions": {"topicName": "b", "count": 2}}]}"#.to_owned(),
        r#"{"compare": [{"field": "leaderId", "op": "LESS", "value": 0, "topicName": "a", "partitionId": 0}],
            "then": [{"electLeader": {"topicName": "a", "partitionId": 0, "type": "UNCLEAN"}}], "else": []}"#.to_owned(),
        r#"{"create": [{"resourceType": "TOPIC", "patternType": "LITERAL", "resourceName": "a", "principal": "User:b",
            "host": "*", "operation": "READ", "permission": "ALLOW"}], "delete": []}"#.to_owned(),
        r#"{"entity": {"user": "a", "client-id": null}, "set": {"request_percentage": 12.5}, "delete": ["b"]}"#.to_owned(),
        r#"{"goal": "DRAIN", "brokers": [1, 2], "topics": ["a"], "replicationFactor": null}"#.to_owned(),
        r"{}".to_owned(),
    ];
    bodies.into_iter().map(String::into_bytes).collect()
}
