//! Tests how `spec.topicPolicies` is applied and reported.

use dmq_api::rest::features::FeaturesResponse;
use dmq_crd::condition::{READY, STALLED, UP_TO_DATE};
use dmq_crd::{FeatureLevelRaise, Reason};
use serde_json::{Value, from_value, json};

use super::fixture::Fixture;
use crate::plan::{Action, Plan};
use crate::report;

fn protect() -> Value {
    json!([{"pattern": "prod-*", "protected": true}])
}

/// Returns a steady quorum at level 11. `null` stands for an absent field or a missing response.
fn quorum(wanted: Value, current: Value) -> Fixture {
    let mut fixture = Fixture::running(3)
        .spec(|spec| spec.topic_policies = from_value(wanted).unwrap())
        .status(|status| {
            status
                .conditions
                .retain(|stored| stored.type_ != UP_TO_DATE);
        });
    fixture.leader().topic_policies = from_value(current).unwrap();
    at_level(fixture, 11, 11)
}

fn at_level(mut fixture: Fixture, feature_level: u32, supported_max: u32) -> Fixture {
    fixture.leader().features = Some(FeaturesResponse {
        feature_level,
        supported_min: 10,
        supported_max,
        flags: Vec::new(),
    });
    fixture
}

fn request(plan: &Plan) -> Option<Value> {
    plan.actions.iter().find_map(|action| match action {
        Action::AlterTopicPolicies(request) => Some(json!(request)),
        _ => None,
    })
}

/// Returns a condition of the next status as `status reason: message`, or nothing if it is absent.
fn shown(fixture: &Fixture, type_: &str) -> String {
    let stored = fixture.observed.cluster.status.as_ref();
    let status = report::status(&fixture.observed, &fixture.plan(), stored);
    status
        .condition(type_)
        .map_or_default(|found| format!("{} {}: {}", found.status, found.reason, found.message))
}

#[test]
fn policies_that_differ_are_changed_in_one_request_with_an_event() {
    let same = json!({"pattern": "same", "protected": false});
    let changed = json!({
        "pattern": "a*", "minReplicas": 3, "minInsyncReplicas": 2, "minRetentionMs": 5,
        "maxPartitions": 7, "protected": true,
    });
    let current =
        json!([{"pattern": "a*", "minReplicas": 2}, {"pattern": "old", "protected": true}, same]);
    let fixture = quorum(json!([same, changed]), current);
    let plan = fixture.plan();
    assert_eq!(
        request(&plan),
        Some(json!({"set": [changed], "delete": ["old"]}))
    );
    assert!(!plan.actions.iter().any(Action::is_disruptive));
    let status = report::status(&fixture.observed, &plan, None);
    let events = report::events("meta", None, &status, &plan, &plan.actions);
    let event = events
        .iter()
        .find(|event| event.reason == Reason::TopicPoliciesChanged);
    assert!(event.unwrap().note.contains("'a*', 'old'"));
    let emptied = quorum(json!([]), protect()).plan();
    assert_eq!(request(&emptied), Some(json!({"delete": ["prod-*"]})));
}

#[test]
fn policies_that_are_equal_or_unmanaged_are_left_alone() {
    for fixture in [
        quorum(protect(), protect()),
        quorum(Value::Null, protect()),
        at_level(quorum(json!([]), Value::Null), 10, 10),
    ] {
        assert_eq!(request(&fixture.plan()), None);
        assert!(shown(&fixture, READY).starts_with("True"));
    }
}

#[test]
fn quorum_is_not_ready_until_its_policies_are_in_force() {
    for fixture in [
        quorum(protect(), json!([])),
        quorum(protect(), Value::Null),
        quorum(protect(), json!([])).spec(|spec| spec.suspend = true),
    ] {
        for type_ in [READY, UP_TO_DATE] {
            let condition = shown(&fixture, type_);
            assert!(
                condition.starts_with("False TopicPoliciesPending"),
                "{condition}"
            );
        }
    }
}

#[test]
fn missed_response_does_not_withdraw_confirmed_policies() {
    let confirmed = quorum(protect(), protect());
    let stored = report::status(&confirmed.observed, &confirmed.plan(), None);
    let mut fixture = confirmed.status(|status| *status = stored);
    fixture.leader().topic_policies = None;
    assert!(shown(&fixture, READY).starts_with("True"));
}

#[test]
fn policies_that_need_a_higher_level_stall_with_the_fix() {
    let old = at_level(quorum(protect(), Value::Null), 10, 10);
    let held = at_level(quorum(protect(), json!([])), 10, 11)
        .spec(|spec| spec.update_strategy.feature_level = FeatureLevelRaise::Manual);
    for (fixture, fix) in [
        (old, "upgrade the nodes"),
        (held, "featureLevel: Automatic"),
    ] {
        assert_eq!(request(&fixture.plan()), None);
        let stalled = shown(&fixture, STALLED);
        assert!(
            stalled.starts_with("True TopicPoliciesUnsupported"),
            "{stalled}"
        );
        assert!(stalled.contains(fix), "{stalled}");
    }
}

#[test]
fn policies_block_neither_the_rolling_update_nor_the_raise_that_they_need() {
    let rolling = |wanted| {
        at_level(quorum(wanted, Value::Null), 10, 10)
            .new_template()
            .plan()
    };
    assert_eq!(rolling(protect()), rolling(Value::Null));
    let upgraded = at_level(quorum(protect(), json!([])), 10, 11);
    let actions = upgraded.plan().actions;
    assert!(matches!(
        actions.last(),
        Some(Action::RaiseFeatureLevel { level: 11, .. })
    ));
    assert_eq!(shown(&upgraded, STALLED), "");
    assert!(shown(&upgraded, READY).starts_with("False"));
}
