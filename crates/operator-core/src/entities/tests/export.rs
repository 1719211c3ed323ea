//! Tests that exported resources are valid, and change nothing.

use std::collections::BTreeSet;

use dmq_crd::{DmqTopic, DmqTopicStatus};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use super::users::acl;
use super::{cluster, parse, resource};
use crate::entities::topics::{MIN_ISR, THROTTLE_LISTS, TopicPlan, TopicUpdate, plan};
use crate::entities::{Verdict, export};

fn config() -> ProptestConfig {
    ProptestConfig {
        rng_seed: RngSeed::Fixed(100),
        failure_persistence: None,
        ..ProptestConfig::default()
    }
}

fn any_acl() -> impl Strategy<Value = Value> {
    (
        select(&["TOPIC", "GROUP", "TRANSACTIONAL_ID"][..]),
        select(&["a", "b", "*"][..]),
        select(&["READ", "ALL", "DESCRIBE_CONFIGS"][..]),
        select(&["LITERAL", "PREFIXED"][..]),
        select(&["*", "10.0.0.1"][..]),
        select(&["ALLOW", "DENY"][..]),
    )
        .prop_map(|(kind, name, operation, pattern, host, permission)| {
            let mut acl = acl("CN=Shop", kind, name, operation);
            for (field, value) in [
                ("patternType", pattern),
                ("host", host),
                ("permission", permission),
            ] {
                acl[field] = json!(value);
            }
            acl
        })
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn exported_topics_have_distinct_valid_names_and_change_nothing(
        names in prop::collection::btree_set("[aA1._-]{1,4}|[a.]{60,70}", 1..20),
        fewest in 1..=3_u32,
        is_reassigning in any::<bool>(),
    ) {
        let configs = json!({MIN_ISR: "1", "retention.ms": "5", THROTTLE_LISTS[0]: "0:1"});
        let mut all = super::topics::state(configs);
        let mut topic = all.by_name.remove("orders").unwrap();
        (topic.replicas, topic.is_reassigning) = (fewest..=3, is_reassigning);
        all.by_name = names.iter().map(|it| (it.clone(), topic.clone())).collect();
        let mut seen = BTreeSet::new();
        for manifest in export::topics(&all, &cluster(), &[]) {
            prop_assert_eq!(manifest["spec"]["config"][MIN_ISR].is_null(), is_reassigning);
            let resource: DmqTopic = parse(manifest);
            let name = resource.metadata.name.clone().unwrap();
            prop_assert!(export::is_resource_name(&name), "{}", name);
            seen.insert(name);
            let nothing = TopicUpdate {
                configs: None,
            loss: None,
                partitions: None,
                replicas: None,
                verdict: Verdict::ready(),
            };
            let planned = plan(&resource, &all, &mut DmqTopicStatus::default());
            prop_assert_eq!(planned, Ok(TopicPlan::Update(Box::new(nothing))));
        }
        prop_assert_eq!(seen.len(), names.len());
    }

    /// The export checks its own output, and returns an error if it would change anything.
    #[test]
    fn any_ordinary_user_can_be_exported(
        acls in prop::collection::vec(any_acl(), 0..12),
        rate in 0.001..1e12,
    ) {
        let quota = json!({"entity": {"user": "CN=Shop"}, "name": "producer_byte_rate", "value": rate});
        let exported = export::users(&super::users::state(&acls, &[quota]), &cluster(), &[]);
        prop_assert!(matches!(exported[..], [Ok(_)]), "{:?}", exported);
    }
}

#[test]
fn export_leaves_existing_resources_and_privileged_users_alone() {
    let all = super::topics::state(json!({}));
    let manager = resource("other", json!({"topicName": "orders"}));
    assert_eq!(
        export::topics(&all, &cluster(), &[manager]),
        [Value::Null; 0]
    );
    let namesake = resource("orders", json!({"topicName": "other"}));
    let exported = export::topics(&all, &cluster(), &[namesake]);
    assert_ne!(exported[0]["metadata"]["name"], "orders");

    let acls = [
        acl("admin", "TOPIC", "a", "READ"),
        acl("b", "DELEGATION_TOKEN", "a", "DESCRIBE"),
    ];
    let exported = export::users(&super::users::state(&acls, &[]), &cluster(), &[]);
    assert!(matches!(exported[..], [Err(_), Err(_)]), "{exported:?}");
}
