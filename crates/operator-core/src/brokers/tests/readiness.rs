//! Tests of the condition `BrokersReady`.

use dmq_crd::condition::BROKERS_READY;
use dmq_crd::names::annotation;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::*;
use crate::brokers::configs::ConfigsState;

const READY: &str = "AsExpected";
const WAITING: &str = "WaitingForBrokers";
const FAILED: &str = "BrokersFailed";

struct Release {
    cluster: DmqMetadataCluster,
    observed: ObservedBrokers,
    last: Vec<Condition>,
}

impl Release {
    fn new() -> Self {
        let (mut cluster, mut observed) = (cluster(), healthy());
        cluster.metadata.generation = Some(1);
        (cluster.annotations_mut()).insert(annotation::BROKER_REVISION.to_owned(), "a".to_owned());
        observed.stateful_sets.push(BrokerStatefulSet {
            client_protocol: None,
            revision: Some("a".to_owned()),
            replicas: 3,
        });
        let last = Vec::new();
        Self {
            cluster,
            observed,
            last,
        }
    }

    fn reason(&mut self, now: i64) -> String {
        let stops = Stops::decide(&self.observed, at(now).0);
        self.last = conditions(&self.cluster, &self.observed, &stops, &self.last, &at(now)).0;
        let found = self
            .last
            .iter()
            .find(|it| it.type_ == BROKERS_READY)
            .unwrap();
        assert_eq!(found.observed_generation, self.cluster.metadata.generation);
        assert_eq!(found.status == "True", found.reason == READY);
        found.reason.clone()
    }

    /// Returns the reason at once, after a minute and after the progress deadline.
    fn reasons(&mut self) -> [String; 3] {
        let deadline = self.cluster.spec.update_strategy.progress_deadline_seconds;
        [0, 60, deadline.into()].map(|now| self.reason(now))
    }
}

fn stop(observed: &mut ObservedBrokers, container: &Value) {
    observed.fence(2);
    let status = json!({"containerStatuses": [container]});
    observed.pod(2).status = serde_json::from_value(status).unwrap();
}

fn crash(observed: &mut ObservedBrokers) {
    let exit = json!({"terminated": {"exitCode": 1, "reason": "Error"}});
    stop(
        observed,
        &json!({"name": "kafka", "restartCount": 2, "lastState": exit}),
    );
}

#[track_caller]
fn check(change: impl Fn(&mut ObservedBrokers), expected: [&str; 3]) {
    let mut release = Release::new();
    change(&mut release.observed);
    assert_eq!(release.reasons(), expected);
}

#[test]
fn update_is_complete_only_once_every_broker_has_the_revision_and_is_in_sync() {
    check(|_| {}, [READY; 3]);
    check(|it| it.stateful_sets[0].revision = None, [WAITING; 3]);
    check(|it| it.is_revision_pending = true, [WAITING; 3]);
    check(|it| it.stateful_sets[0].replicas = 4, [WAITING; 3]);
    check(
        |it| it.outdated = ["kafka-0".to_owned()].into(),
        [WAITING; 3],
    );
    check(|it| it.controller = None, [WAITING; 3]);
    check(|it| it.lag(1), [WAITING; 3]);
    // Recovering large logs can take any time.
    check(
        |it| stop(it, &json!({"name": "kafka", "state": {"running": {}}})),
        [WAITING; 3],
    );
}

#[test]
fn certain_failure_is_reported_after_a_minute_and_any_other_after_the_deadline() {
    check(crash, [WAITING, FAILED, FAILED]);
    let rejected = ConfigsState::Rejected("bad".to_owned());
    check(
        |it| it.configs = rejected.clone(),
        [WAITING, FAILED, FAILED],
    );
    let pulling = json!({"name": "kafka", "state": {"waiting": {"reason": "ErrImagePull"}}});
    check(|it| stop(it, &pulling), [WAITING, WAITING, FAILED]);
    for (offline, after_a_minute) in [(0, WAITING), (5, FAILED)] {
        let cut_off = |it: &mut ObservedBrokers| {
            it.fence(1);
            let running = json!([{"type": "ContainersReady", "status": "True"}]);
            it.pod(1).status.as_mut().unwrap().conditions =
                serde_json::from_value(running).unwrap();
            it.view().health.offline_partitions = offline;
        };
        check(cut_off, [WAITING, after_a_minute, FAILED]);
    }
}

#[test]
fn failure_does_not_fail_the_update_that_repairs_it() {
    let mut release = Release::new();
    crash(&mut release.observed);
    assert_eq!([0, 100].map(|now| release.reason(now)), [WAITING, FAILED]);
    release.cluster.metadata.generation = Some(2);
    assert_eq!(
        [101, 160, 161].map(|now| release.reason(now)),
        [WAITING, WAITING, FAILED]
    );
    release.observed.outdated.insert("kafka-2".to_owned());
    assert_eq!(release.reason(200), WAITING);
    release.observed.outdated.clear();
    release.observed.pod(2).metadata.creation_timestamp = Some(at(300));
    assert_eq!([301, 360].map(|now| release.reason(now)), [WAITING, FAILED]);
}
