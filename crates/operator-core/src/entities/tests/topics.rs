//! Tests of the changes that a `DmqTopic` asks for.

use dmq_api::rest::jobs::{Job, JobRequest, JobState};
use dmq_api::rest::plans::{Goal, Plan};
use dmq_crd::{DmqTopic, DmqTopicStatus};
use serde_json::{Value, json};

use super::{parse, resource};
use crate::entities::topics::*;
use crate::entities::{Verdict, reason};

/// A quorum with the topic `orders`, which has 6 partitions and 3 replicas.
pub(super) fn state(configs: Value) -> Topics {
    let topic = Topic {
        id: "1".to_owned(),
        partitions: 6,
        replicas: 3..=3,
        configs: parse(configs),
        is_reassigning: false,
        is_under_replicated: false,
    };
    Topics {
        cluster_id: Some("c".to_owned()),
        incarnation: Some("1-a".to_owned()),
        by_name: [("orders".to_owned(), topic)].into(),
        default_partitions: Some(4),
        default_replicas: Some(3),
        default_min_isr: Some(2),
        ..Topics::default()
    }
}

fn orders(all: &mut Topics) -> &mut Topic {
    all.by_name.get_mut("orders").unwrap()
}

fn managing() -> DmqTopicStatus {
    parse(json!({"topicId": "1", "clusterId": "c", "incarnation": "1-a"}))
}

fn planned(spec: Value, all: &Topics, status: &mut DmqTopicStatus) -> Result<TopicPlan, Verdict> {
    plan(&resource::<DmqTopic>("orders", spec), all, status)
}

fn update(spec: Value, all: &Topics, status: &mut DmqTopicStatus) -> TopicUpdate {
    match planned(spec, all, status) {
        Ok(TopicPlan::Update(update)) => *update,
        other => panic!("{other:?}"),
    }
}

fn job(state: JobState, replicas: u32, owner: &str) -> Job {
    let mut job = Job::default();
    (job.id, job.state, job.owner) = (7, state, owner.to_owned());
    job.plan.goal = Goal::ReplicationFactor;
    job.plan.topics = Some(vec!["orders".to_owned()]);
    job.plan.replication_factor = Some(replicas);
    job
}

fn started(update: TopicUpdate) -> JobRequest {
    match update.replicas {
        Some(ReplicasStep::Start(request)) => request,
        other => panic!("{other:?}"),
    }
}

#[test]
fn new_topic_gets_the_defaults_and_values_of_any_scalar_type() {
    let mut all = state(json!({}));
    all.by_name.clear();
    let spec = json!({"config": {"retention.ms": 6.048e8, "preallocate": true, "a": 0.5, "b": 1}});
    let Ok(TopicPlan::Create(request)) = planned(spec, &all, &mut DmqTopicStatus::default()) else {
        panic!("no creation");
    };
    let configs = json!({"retention.ms": "604800000", "preallocate": true, "a": "0.5", "b": 1});
    let expected = json!({"topicName": "orders", "numPartitions": 4, "replicationFactor": 3, "configs": configs});
    assert_eq!(json!(request), expected);
}

#[test]
fn lists_throttles_and_internal_topics_are_not_allowed() {
    let all = state(json!({}));
    for (spec, words) in [
        (
            json!({"config": {"cleanup.policy": ["compact"]}}),
            "spec.config.cleanup.policy",
        ),
        (json!({"config": {THROTTLE_LISTS[0]: "*"}}), "jobs set this"),
        (json!({"topicName": "__consumer_offsets"}), "internal topic"),
        (json!({"config": {"retentionMs": 1}}), "as retention.ms"),
    ] {
        let verdict = planned(spec, &all, &mut managing()).unwrap_err();
        assert!(
            verdict.reason == reason::NOT_ALLOWED && verdict.message.contains(words),
            "{verdict:?}"
        );
    }
}

#[test]
fn missing_topic_is_recreated_unless_a_restore_has_lost_it() {
    for (cluster, incarnation, is_lost) in
        [("c", "1-a", false), ("c", "2-b", true), ("d", "1-b", false)]
    {
        let mut all = state(json!({}));
        all.by_name.clear();
        (all.cluster_id, all.incarnation) = (Some(cluster.into()), Some(incarnation.into()));
        let mut status = managing();
        let verdict = planned(json!({}), &all, &mut status).err();
        assert_eq!(
            verdict.map(|it| it.reason),
            is_lost.then_some(reason::TOPIC_LOST)
        );
        assert_eq!(status, managing(), "the next pass must decide the same");
    }
}

#[test]
fn adopted_configs_stay_until_the_spec_has_named_them() {
    let mut all = state(json!({"flush.ms": "9", THROTTLE_LISTS[0]: "0:1"}));
    let mut status = DmqTopicStatus::default();
    assert_eq!(update(json!({}), &all, &mut status).configs, None);
    assert_eq!(status.unmanaged_configs, ["flush.ms"]);
    orders(&mut all)
        .configs
        .insert("segment.ms".into(), "1".into());
    let drift = update(json!({"config": {"flush.ms": 9}}), &all, &mut status).configs;
    assert_eq!(json!(drift), json!({"set": {}, "delete": ["segment.ms"]}));
    let removed = update(json!({}), &all, &mut status).configs;
    assert_eq!(json!(removed)["delete"], json!(["flush.ms", "segment.ms"]));
}

#[test]
fn rejected_update_claims_neither_the_topic_nor_an_adopted_config() {
    let all = state(json!({"retention.ms": "-1"}));
    let mut adopted = DmqTopicStatus::default();
    update(json!({}), &all, &mut adopted);
    for before in [DmqTopicStatus::default(), adopted] {
        let mut status = before.clone();
        update(
            json!({"config": {"retention.ms": "365d"}}),
            &all,
            &mut status,
        );
        retract(&mut status, before.clone());
        assert_eq!(status, before);
    }
}

#[test]
fn deleted_topic_returns_with_its_partitions_and_replicas() {
    let (mut all, mut status) = (state(json!({})), managing());
    orders(&mut all).replicas = 2..=2;
    update(json!({}), &all, &mut status);
    all.by_name.clear();
    let Ok(TopicPlan::Create(request)) = planned(json!({}), &all, &mut status) else {
        panic!("no creation");
    };
    assert_eq!(
        (request.num_partitions, request.replication_factor),
        (Some(6), Some(2))
    );
}

#[test]
fn minimum_isr_is_never_raised_while_that_could_block_writes() {
    for (spec, is_raised) in [
        (json!({}), true),
        (json!({MIN_ISR: 2}), true),
        (json!({MIN_ISR: "0"}), false),
    ] {
        for (is_reassigning, is_under_replicated) in [(false, false), (true, false), (false, true)]
        {
            let mut all = state(json!({MIN_ISR: "1"}));
            let topic = orders(&mut all);
            (topic.is_reassigning, topic.is_under_replicated) =
                (is_reassigning, is_under_replicated);
            let update = update(json!({"config": spec}), &all, &mut managing());
            let waits = is_raised && (is_reassigning || is_under_replicated);
            assert_eq!(update.configs.is_none(), waits, "{spec}: {update:?}");
            assert_eq!(update.verdict == Verdict::ready(), !waits);
        }
    }
}

#[test]
fn adoption_does_nothing_irreversible_until_it_is_confirmed_for_that_topic() {
    let all = state(json!({"cleanup.policy": "compact"}));
    for (mut spec, words) in [
        (json!({"replicas": 1}), "fewer replicas than its 3"),
        (json!({"partitions": 12}), "from 6 to 12 partitions"),
        (
            json!({"config": {"cleanup.policy": "delete"}}),
            "losing compaction",
        ),
    ] {
        let mut status = DmqTopicStatus::default();
        spec["confirmAdoption"] = json!("2");
        let verdict = planned(spec.clone(), &all, &mut status).unwrap_err();
        assert_eq!(verdict.reason, reason::UNCONFIRMED);
        assert!(verdict.message.contains(words), "{verdict:?}");
        assert_eq!(status, DmqTopicStatus::default());
        spec["confirmAdoption"] = json!("1");
        update(spec, &all, &mut status);
    }
    let harmless = json!({"partitions": 6, "replicas": 4, "config": {"retention.ms": 1}});
    update(harmless, &all, &mut DmqTopicStatus::default());
}

#[test]
fn missing_key_never_shortens_retention_or_ends_compaction() {
    for (name, value, default, is_reset) in [
        ("retention.ms", "-1", None, false),
        ("retention.bytes", "-1", Some("9"), false),
        ("cleanup.policy", "compact", None, false),
        // The brokers' own default may be shorter still.
        ("retention.ms", "1000", None, false),
        ("retention.ms", "1000", Some("999"), false),
        ("retention.ms", "1000", Some("1000"), true),
    ] {
        let mut all = state(json!({name: value}));
        all.default_configs
            .extend(default.map(|it| (format!("log.{name}"), it.to_owned())));
        let update = update(json!({"config": {"segment.ms": 9}}), &all, &mut managing());
        let request = update.configs.unwrap();
        assert_eq!(request.delete.unwrap().len(), usize::from(is_reset));
        assert!(request.set.unwrap().contains_key("segment.ms"));
        let is_reported = update.verdict.reason == reason::UNCONFIRMED
            && update.verdict.message.contains(&format!("{name}={value}"));
        assert_eq!(is_reported, !is_reset, "{name}={value}");
    }
    let all = state(json!({"cleanup.policy": "compact", "min.compaction.lag.ms": "9"}));
    let spec = json!({"config": {"cleanup.policy": "compact"}});
    assert_eq!(update(spec, &all, &mut managing()).configs, None);
}

#[test]
fn stated_value_that_discards_records_is_applied_and_reported() {
    let all = state(json!({"retention.ms": "1000"}));
    for (value, is_loss) in [(999, true), (1_001, false)] {
        let spec = json!({"config": {"retention.ms": value}});
        let update = update(spec, &all, &mut managing());
        assert!(update.configs.is_some() && update.loss.is_some() == is_loss);
    }
}

#[test]
fn resource_undeletes_its_topic() {
    let mut all = state(json!({}));
    all.by_name.clear();
    all.deleted.insert("orders".to_owned(), "1".to_owned());
    for mut status in [DmqTopicStatus::default(), managing()] {
        let plan = planned(json!({}), &all, &mut status);
        assert_eq!(plan, Ok(TopicPlan::Undelete("1".to_owned())));
    }
    // The backup is from before the topic that the resource managed.
    all.deleted.insert("orders".to_owned(), "0".to_owned());
    all.incarnation = Some("2-b".to_owned());
    let verdict = planned(json!({}), &all, &mut managing()).unwrap_err();
    assert_eq!(verdict.reason, reason::TOPIC_LOST);
}

#[test]
fn minimum_isr_is_lowered_before_the_replication_factor_falls_below_it() {
    let (spec, mut all) = (
        json!({"replicas": 1, "config": {MIN_ISR: 1}}),
        state(json!({})),
    );
    let first = update(spec.clone(), &all, &mut managing());
    assert!(
        first.configs.is_some() && first.replicas.is_none(),
        "{first:?}"
    );
    assert_eq!(first.verdict.reason, reason::CHANGING_REPLICAS);
    orders(&mut all).configs = parse(json!({MIN_ISR: "1"}));
    started(update(spec, &all, &mut managing()));
}

#[test]
fn job_is_throttled_without_changing_the_rate_of_others() {
    let mut all = state(json!({}));
    let throttle = |all: &Topics| {
        started(update(json!({"replicas": 4}), all, &mut managing()))
            .plan
            .throttle
    };
    assert_eq!(throttle(&all), Some(50 << 20));
    let mut drain = Job::default();
    drain.throttle = Some(1);
    all.jobs.push(drain);
    assert_eq!(throttle(&all), None);
}

#[test]
fn job_waits_if_its_preview_is_incomplete_or_could_fill_a_disk() {
    let request = started(update(
        json!({"replicas": 4}),
        &state(json!({})),
        &mut managing(),
    ));
    for (skipped, check, starts) in [
        (0, "UNKNOWN_SIZES", true),
        (1, "UNKNOWN_SIZES", false),
        (0, "DISK_LIMIT", false),
        (0, "FEWER_RACKS", false),
    ] {
        let mut preview = Plan::default();
        (preview.skipped, preview.check_kinds) = (skipped, vec![check.to_owned()]);
        assert_eq!(
            job_request(request.clone(), preview).is_ok(),
            starts,
            "{check}"
        );
    }
}

#[test]
fn job_is_neither_resumed_nor_repeated() {
    let (mut all, mut status) = (state(json!({})), managing());
    for (state, expected) in [
        (Some(JobState::Paused), reason::CHANGING_REPLICAS),
        (Some(JobState::Cancelled), reason::JOB_STOPPED),
        (Some(JobState::Failed), reason::JOB_STOPPED),
        (None, reason::JOB_STOPPED),
    ] {
        all.jobs = Vec::from_iter(state.map(|it| job(it, 4, "admin")));
        let update = update(json!({"replicas": 4}), &all, &mut status);
        assert_eq!((update.replicas, update.verdict.reason), (None, expected));
    }
    // The topic has drifted since the job completed.
    all.jobs = vec![job(JobState::Completed, 4, "admin")];
    started(update(json!({"replicas": 4}), &all, &mut status));
}

#[test]
fn changed_spec_cancels_only_the_resources_own_job() {
    let mut all = state(json!({}));
    for (owner, expected) in [
        ("admin/DmqTopic/orders", Some(ReplicasStep::Cancel(7))),
        ("admin", None),
    ] {
        all.jobs = vec![job(JobState::Running, 4, owner)];
        assert_eq!(
            update(json!({"replicas": 3}), &all, &mut managing()).replicas,
            expected
        );
    }
}
