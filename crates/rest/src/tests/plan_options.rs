//! Tests plans with sizes, checks, topic patterns and the goals for leaders.

use std::collections::BTreeSet;
use std::time::Duration;

use dmq_api::rest::plans::{Plan, PlanSpec, matches};
use dmq_metadata::{
    BrokerEpoch, BrokerId, BrokerSession, Command, CreateTopic, PartitionId, TopicConfigs, TopicId,
    TopicLayout,
};
use dmq_runtime::brokers::{BrokerClient, Report, Snapshot, Space};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use serde_json::{Value, json};
use uuid::Uuid;

use super::fake::TestServer;
use super::plans::{PLAN, expect};

const MB: u64 = 1_000_000;
const TOPIC: TopicId = TopicId(Uuid::from_u128(100));

/// Creates brokers 1 and up, each with the used and total megabytes of its disk, and the topic `t`.
/// Each partition has one replica, with its broker and megabytes.
fn sized(disks: &[Option<(u64, u64)>], partitions: &[(u32, u64)]) -> TestServer {
    sized_with(disks, partitions, |_| {})
}

fn sized_with(
    disks: &[Option<(u64, u64)>],
    partitions: &[(u32, u64)],
    change: fn(&mut Snapshot),
) -> TestServer {
    let reports = (1..).zip(disks).filter_map(|(id, disk)| {
        let (used, capacity) = (*disk)?;
        let held = (0..).zip(partitions).filter(|(_, (on, _))| *on == id);
        let held = held.map(|(number, (_, size))| ((TOPIC, PartitionId(number)), size * MB));
        let space = Space {
            capacity_bytes: capacity * MB,
            free_bytes: (capacity - used) * MB,
        };
        Some((BrokerId(id), Report::new(held.collect(), Some(space))))
    });
    let mut snapshot = reports.collect();
    change(&mut snapshot);
    let sizes = BrokerClient::fixed(snapshot);
    let server = TestServer::with_settings(&[], |settings| settings.brokers = sizes);
    for (id, _) in (1..).zip(disks) {
        server.member.broker(id);
    }
    let replicas = partitions.iter().map(|(on, _)| vec![BrokerId(*on)]);
    server.member.commit(Command::CreateTopic(CreateTopic {
        topic_id: TOPIC,
        name: "t".parse().unwrap(),
        layout: TopicLayout::Assigned(replicas.collect()),
        configs: TopicConfigs::default(),
    }));
    server
}

/// Creates a broker for each letter, which names its rack. A dash means no rack.
async fn with_topics(racks: &str, names: &[&str], assignments: &Value) -> TestServer {
    let server = TestServer::new();
    for (id, rack) in (1..).zip(racks.chars()) {
        let rack = (rack != '-').then_some(rack);
        let body = json!({"id": id, "host": "localhost", "port": 9000 + id, "rack": rack});
        let registered = expect(&server, "POST", "/brokers", &body).await.json();
        server.member.commit(Command::UnfenceBroker(BrokerSession {
            broker_id: BrokerId(id),
            epoch: BrokerEpoch(registered["brokerEpoch"].as_u64().unwrap()),
        }));
    }
    for name in names {
        let body = json!({"topicName": name, "assignments": assignments});
        expect(&server, "POST", "/topics", &body).await;
    }
    server
}

async fn plan(server: &TestServer, request: &Value) -> Plan {
    let text = expect(server, "POST", PLAN, request).await.text;
    serde_json::from_str(&text).unwrap()
}

fn warns(plan: &Plan, parts: &[&str]) -> bool {
    (plan.warnings.iter()).any(|text| parts.iter().all(|part| text.contains(part)))
}

fn checks(plan: &Plan, parts: &[&str]) -> bool {
    let has_parts = |text: &String| parts.iter().all(|part| text.contains(part));
    plan.checks.iter().any(has_parts) && warns(plan, parts)
}

fn file(entries: &[(&str, u32, &[u32])]) -> Value {
    let entry =
        |it: &(&str, u32, &[u32])| json!({"topic": it.0, "partition": it.1, "replicas": it.2});
    let entries: Vec<Value> = entries.iter().map(entry).collect();
    json!({"goal": "ASSIGNMENTS", "assignments": entries})
}

#[tokio::test]
async fn file_has_checks_for_lost_replicas_and_racks() {
    let server = with_topics("abca-", &["t"], &json!([[1, 2, 3]])).await;
    for (to, expected) in [
        (&[1][..], "FEWER_REPLICAS"),
        (&[1, 4], "FEWER_REPLICAS FEWER_RACKS"),
        (&[1, 2, 5], "FEWER_RACKS"),
        (&[4, 3, 2], ""),
        (&[1, 2, 3, 4], ""),
    ] {
        let plan = plan(&server, &file(&[("t", 0, to)])).await;
        assert_eq!(plan.check_kinds.join(" "), expected, "{plan:?}");
    }
}

#[tokio::test]
async fn file_error_lists_every_invalid_entry() {
    let server = with_topics("--", &["t"], &json!(vec![[1]; 4])).await;
    expect(&server, "PUT", "/brokers/2/cordon", &json!({})).await;
    let request = file(&[
        ("x", 0, &[1]),
        ("t", 4, &[1]),
        ("t", 0, &[9]),
        ("t", 0, &[1]),
        ("t", 1, &[]),
        ("t", 2, &[1, 1]),
        ("t", 3, &[2]),
    ]);
    let got = server.json("POST", PLAN, &request.to_string()).await;
    for cause in [
        "x:0: the topic does not",
        "t:4: the topic's last",
        "t:0: broker 9",
        "t:0: the partition is listed twice",
        "is empty",
        "more than once",
        "cordoned",
    ] {
        assert!(got.status == 422 && got.text.contains(cause), "{got:?}");
    }
}

#[tokio::test]
async fn file_does_not_count_on_departures() {
    let server = sized(&[Some((500, 1_000)); 2], &[(1, 400), (2, 300)]);
    let swap = plan(&server, &file(&[("t", 0, &[2]), ("t", 1, &[1])])).await;
    assert_eq!(swap.check_kinds, ["DISK_LIMIT"]);
    assert!(checks(&swap, &["broker 2 can get 90% full"]));
    assert_eq!(swap.brokers[1].fullest_directory_percent, Some(60));
}

#[tokio::test]
async fn move_that_weakens_other_partitions_is_skipped_only_on_request() {
    let server = with_topics("---", &["t"], &json!([[1, 2], [1, 2]])).await;
    let shrink = json!({"partitions": [{"topicName": "t", "partitionId": 1, "replicas": [1]}]});
    expect(&server, "PUT", "/reassignments", &shrink).await;
    let minimum = json!({"set": {"min.insync.replicas": 2}});
    expect(&server, "PATCH", "/configs/brokers/default", &minimum).await;
    let drain = json!({"goal": "DRAIN", "brokers": [1]});
    for mut request in [drain, file(&[("t", 0, &[3, 2]), ("t", 1, &[3])])] {
        assert_eq!(plan(&server, &request).await.moves.len(), 2);
        request["acceptLowerMinIsr"] = json!(false);
        let careful = plan(&server, &request).await;
        let left = careful.brokers[0].after.replicas;
        assert_eq!((careful.moves.len(), careful.skipped, left), (1, 1, 1));
        assert!(warns(&careful, &["t:1", "--accept-lower-min-isr"]));
        assert!(!warns(&careful, &["lowers it"]));
    }
}

#[tokio::test]
async fn limit_of_100_percent_is_no_limit() {
    let server = sized(&[Some((200, 1_000)), Some((0, 100))], &[(1, 200)]);
    let drain = |percent: u8| json!({"goal": "DRAIN", "brokers": [1], "maxDiskPercent": percent});
    assert!(warns(
        &plan(&server, &drain(99)).await,
        &["100 means no limit"]
    ));
    let unlimited = plan(&server, &drain(100)).await;
    assert_eq!((unlimited.moves.len(), unlimited.skipped), (1, 0));
    assert!(warns(&unlimited, &["2 (200%)"]));
}

#[tokio::test]
async fn outdated_or_missing_reports_are_checks_if_the_plan_copies() {
    let (disks, partitions) = ([Some((10, 1_000)); 2], [(1, 10)]);
    let drain = json!({"goal": "DRAIN", "brokers": [1]});
    let outdated = sized_with(&disks, &partitions, |sizes| {
        sizes.flag_reports_before(Duration::from_secs(1));
    });
    let risky = plan(&outdated, &drain).await;
    assert!(checks(&risky, &["broker 2", "not responded in time"]));
    assert_eq!(risky.checks.len(), 1);

    let failing = sized_with(&disks, &partitions, |it| {
        *it = Snapshot::unknown("wrong password");
    });
    let blind = plan(&failing, &drain).await;
    assert!(checks(&blind, &["only counts replicas", "wrong password"]));
    let leaders = plan(&failing, &json!({"goal": "REBALANCE_LEADERS"})).await;
    assert!(leaders.warnings.is_empty());
}

#[tokio::test]
async fn rebalance_reports_what_it_does_to_unequal_disks() {
    let rebalance = json!({"goal": "REBALANCE"});
    let partitions = [vec![(1, 100); 4], vec![(2, 100); 16]].concat();
    let server = sized(&[Some((400, 1_000)), Some((1_600, 4_000))], &partitions);
    let filling = plan(&server, &rebalance).await;
    assert!(checks(
        &filling,
        &["broker 1 will be 80% full", "40% full now"]
    ));

    let server = sized(&[Some((95, 100)), Some((95, 1_000))], &[(1, 95), (2, 95)]);
    let empty = plan(&server, &rebalance).await;
    assert!(empty.moves.is_empty() && empty.checks.is_empty());
    assert!(warns(&empty, &["more than 85% full: 1 (95%)"]));
}

#[tokio::test]
async fn rebalance_evens_out_bytes_and_reports_them() {
    let disks = [Some((500, 1_000)), Some((20, 2_000))];
    let server = sized(&disks, &[(1, 100), (1, 100), (2, 10), (2, 10)]);
    let plan = plan(&server, &json!({"goal": "REBALANCE"})).await;
    let brokers = plan.brokers.iter();
    let brokers = brokers.map(|it| (it.bytes_before, it.bytes_after, it.disk_percent_after));
    let expected =
        [(200, 41), (20, 6)].map(|(had, full)| (Some(had * MB), Some(110 * MB), Some(full)));
    assert_eq!(brokers.collect::<Vec<_>>(), expected);
    let moved: Vec<_> = plan.moves.iter().map(|step| step.bytes).collect();
    assert_eq!(moved, [Some(100 * MB), Some(10 * MB)]);
    assert_eq!((plan.bytes, plan.unknown_reason), (Some(110 * MB), None));
    assert!(plan.sizes_age_ms.is_some() && plan.warnings.is_empty());
}

#[tokio::test]
async fn disk_limit_counts_other_data_and_copies_in_progress() {
    let server = sized(&[Some((200, 1_000)), Some((700, 1_000))], &[(1, 100); 2]);
    let mut drain = json!({"goal": "DRAIN", "brokers": [1]});
    let first = plan(&server, &drain).await;
    assert_eq!((first.moves.len(), first.skipped), (1, 1));
    assert!(warns(&first, &["cannot move", "85%", "--max-disk-percent"]));

    let number = first.moves[0].partition_id;
    let start = json!({"partitions": [{"topicName": "t", "partitionId": number, "replicas": [2]}]});
    expect(&server, "PUT", "/reassignments", &start).await;
    let second = plan(&server, &drain).await;
    assert_eq!((second.moves.len(), second.skipped), (0, 1));
    let rebalance = plan(&server, &json!({"goal": "REBALANCE"})).await;
    assert!(rebalance.moves.is_empty(), "{rebalance:?}");

    drain["maxDiskPercent"] = json!(90);
    let raised = plan(&server, &drain).await;
    assert_eq!((raised.moves.len(), raised.skipped), (1, 0));
    let percents = raised.brokers.iter().map(|it| it.disk_percent_after);
    assert!(percents.eq([Some(0), Some(90)]));
}

#[tokio::test]
async fn rebalance_warns_about_a_full_disk_without_failing() {
    let server = sized(&[Some((200, 1_000)), Some((90, 100))], &[(1, 50); 4]);
    let plan = plan(&server, &json!({"goal": "REBALANCE"})).await;
    assert_eq!((plan.moves.len(), plan.skipped), (0, 0));
    assert!(warns(
        &plan,
        &["broker 2 has too little", "--max-disk-percent"]
    ));
}

#[tokio::test]
async fn plan_says_which_sizes_are_unknown() {
    let server = sized(&[Some((100, 1_000)), None], &[(1, 100), (2, 100)]);
    let known = plan(&server, &json!({"goal": "DRAIN", "brokers": [1]})).await;
    assert_eq!(known.bytes, Some(100 * MB));
    assert!(checks(&known, &["broker 2", "free disk space is unknown"]));
    assert!(checks(&known, &["not even out disk usage"]));
    assert!(warns(&known, &["partition t:1 will count as empty"]));
    let unknown = plan(&server, &json!({"goal": "DRAIN", "brokers": [2]})).await;
    let target = &unknown.brokers[0];
    let figures = [unknown.bytes, target.bytes_after, target.disk_percent_after];
    assert_eq!(figures, [None; 3]);
    assert!(unknown.unknown_reason.unwrap().contains("t:1"));

    let server = with_topics("--", &["a"], &json!([[1], [1]])).await;
    let off = plan(&server, &json!({"goal": "REBALANCE"})).await;
    assert_eq!(
        (off.moves.len(), off.bytes, off.brokers[1].bytes_before),
        (1, None, None)
    );
    assert!(off.warnings.is_empty());
    assert!(
        off.unknown_reason
            .unwrap()
            .contains("kafka.brokers.connect")
    );
}

#[tokio::test]
async fn mixed_and_lost_racks_are_checks_that_are_also_warnings() {
    let server = with_topics("aabb-", &["a"], &json!([[1, 2, 3], [3, 4, 1]])).await;
    let mixed = plan(&server, &json!({"goal": "REBALANCE"})).await;
    assert!(warns(
        &mixed,
        &["2 partitions", "without a rack (5)", "broker.rack"]
    ));
    assert_eq!(mixed.checks, mixed.warnings);

    let server = with_topics("aab", &["a"], &json!([[1, 3]])).await;
    let lost = plan(&server, &json!({"goal": "DRAIN", "brokers": [3]})).await;
    assert!(warns(&lost, &["partition a:0 will span fewer racks"]));
    assert_eq!(lost.checks, lost.warnings);
}

#[tokio::test]
async fn leader_goals_only_reorder_and_spare_a_cordoned_broker() {
    let server = with_topics("---", &["a"], &json!(vec![[1, 2, 3]; 4])).await;
    expect(&server, "PUT", "/brokers/3/cordon", &json!({})).await;
    for (request, expected) in [
        (json!({"goal": "REBALANCE_LEADERS"}), vec![[2, 1, 3]; 2]),
        (json!({"goal": "REBALANCE"}), vec![[2, 1, 3]; 2]),
        (
            json!({"goal": "DEMOTE", "brokers": [1]}),
            vec![[2, 3, 1]; 4],
        ),
    ] {
        let moves = plan(&server, &request).await.moves;
        let targets: Vec<_> = moves.into_iter().map(|row| row.to).collect();
        assert_eq!(targets, expected, "{request}");
    }
    let all = plan(&server, &json!({"goal": "DEMOTE", "brokers": [1, 2, 3]})).await;
    assert!(all.skipped == 4 && warns(&all, &["no other in-sync replica"]));
}

#[tokio::test]
async fn named_topic_is_spread_although_a_broker_is_empty() {
    let server = with_topics("---", &["hot", "x", "y"], &json!([[1], [2]])).await;
    let request = json!({"goal": "REBALANCE", "topics": ["hot"]});
    assert_eq!(plan(&server, &request).await.moves.len(), 1);
}

#[tokio::test]
async fn patterns_and_exclusions_select_what_the_client_expects() {
    let names = ["log", "logs.a", "logs.b", "my-logs", "orders"];
    let server = with_topics("--", &names, &json!([[1]])).await;
    let drain = |topics: Value, excluded: Value| json!({"goal": "DRAIN", "brokers": [1], "topics": topics, "excludedTopics": excluded});
    let moved = async |request: &Value| {
        let moves = plan(&server, request).await.moves.into_iter();
        moves.map(|row| row.topic_name).collect::<BTreeSet<_>>()
    };
    for (request, count) in [
        (drain(json!(["logs.*", "orders"]), json!([])), 3),
        (drain(json!(["*log*", "l*"]), json!(["*.b", "log"])), 2),
        (drain(Value::Null, json!(["*s"])), 3),
    ] {
        let spec: PlanSpec = serde_json::from_value(request.clone()).unwrap();
        let selected = names.iter().filter(|name| spec.selects(name));
        let moved = moved(&request).await;
        assert!(
            moved.len() == count && moved.iter().eq(selected),
            "{moved:?}"
        );
    }
    let topic = server.get("/topics/log").await.json();
    let id = format!("id:{}", topic["topicId"].as_str().unwrap());
    assert_eq!(moved(&drain(json!(["l*"]), json!([id]))).await.len(), 2);
    for (request, status, hint) in [
        (drain(json!(["order.*"]), Value::Null), 404, "regular"),
        (drain(Value::Null, json!(["^log$"])), 404, "regular"),
        (drain(json!(["log"]), json!(["l*"])), 422, "every selected"),
    ] {
        let got = server.json("POST", PLAN, &request.to_string()).await;
        assert!(got.status == status && got.text.contains(hint), "{got:?}");
    }
}

fn matches_by_backtracking(pattern: &str, name: &str) -> bool {
    match pattern.split_at_checked(1) {
        None => name.is_empty(),
        Some(("*", rest)) => (0..=name.len()).any(|at| matches_by_backtracking(rest, &name[at..])),
        Some((first, rest)) => {
            (name.strip_prefix(first)).is_some_and(|name| matches_by_backtracking(rest, name))
        }
    }
}

proptest! {
    #![proptest_config(Config {
        cases: 2_000,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    })]

    #[test]
    fn selection_agrees_with_backtracking(
        included in "[ab*]{0,5}",
        excluded in "[ab*]{0,5}",
        name in "[ab]{0,6}",
    ) {
        let is_included = matches_by_backtracking(&included, &name);
        prop_assert_eq!(matches(&included, &name), is_included);
        let expected = is_included && !matches_by_backtracking(&excluded, &name);
        let mut spec = PlanSpec::default();
        (spec.topics, spec.excluded_topics) = (Some(vec![included]), Some(vec![excluded]));
        prop_assert_eq!(spec.selects(&name), expected);
    }
}
