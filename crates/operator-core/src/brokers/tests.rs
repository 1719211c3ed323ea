//! Tests of the decisions about the brokers' pods. Pod `kafka-N` runs broker N.

mod certificates;
mod configs;
mod readiness;

use dmq_api::rest::broker_health::FindingKind;
use dmq_crd::names::label;
use serde_json::{Value, json};

use super::*;

fn at(seconds: i64) -> Time {
    Time(Timestamp::from_second(seconds).unwrap())
}

fn cluster() -> DmqMetadataCluster {
    let metadata = json!({"name": "meta", "namespace": "ns", "uid": "u"});
    let object = json!({"apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataCluster", "metadata": metadata, "spec": {}});
    serde_json::from_value(object).unwrap()
}

fn healthy() -> ObservedBrokers {
    let (mut observed, mut view) = (ObservedBrokers::default(), ControllerView::default());
    for id in 0..3_u32 {
        let labels = json!({label::BROKER_OF: "meta", label::SAFE_STOP: "true", label::POD_INDEX: id.to_string()});
        let pod = json!({
            "metadata": {"name": format!("kafka-{id}"), "labels": labels},
            "spec": {"containers": [{"name": "kafka"}]},
            "status": {
                "conditions": [{"type": "Ready", "status": "True"}],
                "containerStatuses": [{"name": "kafka", "state": {"running": {"startedAt": at(1)}}}],
            },
        });
        observed
            .pods
            .push(Arc::new(serde_json::from_value(pod).unwrap()));
        view.load.push(BrokerLoad {
            id,
            registered: true,
            replicas: 6,
            ..BrokerLoad::default()
        });
        view.post_restart.entry(id).or_default().is_online = true;
        let probe = view.pre_restart.entry(id).or_default();
        (probe.broker_id, probe.safe) = (id, true);
    }
    observed.controller = Some(view);
    observed
}

impl ObservedBrokers {
    fn view(&mut self) -> &mut ControllerView {
        self.controller.as_mut().unwrap()
    }

    fn pod(&mut self, id: usize) -> &mut Pod {
        Arc::make_mut(&mut self.pods[id])
    }

    fn fence(&mut self, id: u32) {
        self.view().load[id as usize].fenced = true;
        self.view().post_restart.remove(&id);
        self.view().pre_restart.remove(&id);
    }

    fn lag(&mut self, id: u32) {
        self.view().post_restart.entry(id).or_default().leaders = vec![0];
    }

    fn need(&mut self, id: u32) {
        let probe = self.view().pre_restart.entry(id).or_default();
        (probe.safe, probe.reason) = (false, Some("t-0 needs it".to_owned()));
    }

    fn suspect(&mut self, id: u32) {
        let finding = FindingKind::BrokerSuspected
            .finding("", "")
            .about("broker", id);
        self.view().health.problems.push(finding.critical(true));
    }

    fn budget(&self) -> Value {
        self.budget_at(0)
    }

    fn budget_at(&self, now: i64) -> Value {
        json!(budget(
            &cluster(),
            self,
            &Stops::decide(self, at(0).0),
            at(now).0
        ))
    }

    fn next(&self) -> String {
        match Stops::decide(self, at(0).0).next_replacement(self) {
            Some(Replacement::Delete(it)) => format!("delete {}", pod::broker_id(it).unwrap()),
            Some(Replacement::Evict(it)) => format!("evict {}", pod::broker_id(it).unwrap()),
            None => "wait".to_owned(),
        }
    }

    fn report(
        &self,
        last: &[k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition],
    ) -> Vec<String> {
        let (_, events) = conditions(
            &cluster(),
            self,
            &Stops::decide(self, at(0).0),
            last,
            &at(9),
        );
        events.into_iter().map(|it| it.note).collect()
    }
}

/// Makes a change, and checks the obstacle, the pods outside the budget and the next replacement.
#[track_caller]
fn check(change: impl Fn(&mut ObservedBrokers), obstacle: &str, broken: &[u32], next: &str) {
    let mut observed = healthy();
    observed.outdated = (0..3).map(|id| format!("kafka-{id}")).collect();
    change(&mut observed);
    let found = Stops::decide(&observed, at(0).0)
        .obstacle
        .unwrap_or_default();
    assert!(
        found.contains(obstacle) && found.is_empty() == obstacle.is_empty(),
        "{found}"
    );
    let mut exempted = BTreeSet::new();
    for now in 0..60 {
        let spec = &observed.budget_at(now)["spec"];
        let names = spec["selector"]["matchExpressions"][0]["values"].as_array();
        let names = names.map_or(&[][..], Vec::as_slice);
        exempted.extend(names.iter().map(|it| it.as_str().unwrap().to_owned()));
        // The operator may leave at any time, and then all pods may recover.
        let evictable = observed.pods.len() as u64 - spec["minAvailable"].as_u64().unwrap();
        assert_eq!(names.len(), broken.len().min(1));
        assert_eq!(
            evictable,
            u64::from(obstacle.is_empty() || !broken.is_empty())
        );
    }
    let names = broken.iter().map(|id| format!("kafka-{id}"));
    assert_eq!(exempted, names.collect());
    assert_eq!(observed.next(), next);
}

#[test]
fn healthy_brokers_stop_one_at_a_time() {
    check(|_| {}, "", &[], "evict 2");
    check(|it| it.outdated.clear(), "", &[], "wait");
    let stop = |it: &mut ObservedBrokers| it.pod(2).metadata.deletion_timestamp = Some(at(9));
    check(stop, "(pod kafka-2) is stopping", &[], "wait");
    let start = |it: &mut ObservedBrokers| it.pod(2).status = None;
    check(start, "(pod kafka-2) is not Ready", &[2], "delete 2");
}

#[test]
fn controller_can_veto_every_stop() {
    check(
        |it| it.need(1),
        "(pod kafka-1) is needed: t-0 needs it",
        &[],
        "wait",
    );
    check(|it| it.controller = None, "no controller", &[], "wait");
    let wipe = |it: &mut ObservedBrokers| *it.view() = ControllerView::default();
    check(wipe, "is not registered", &[], "wait");
}

#[test]
fn broken_broker_blocks_the_others_and_is_replaced_first() {
    check(|it| it.fence(1), "(pod kafka-1) is down", &[1], "delete 1");
    check(|it| it.lag(1), "is catching up", &[1], "delete 1");
    let is_needed_but_sick = |it: &mut ObservedBrokers| {
        it.suspect(1);
        it.need(1);
    };
    check(is_needed_but_sick, "is sick", &[1], "delete 1");
    let quarantine = |it: &mut ObservedBrokers| {
        it.view().post_restart.entry(1).or_default().is_quarantined = true;
    };
    check(quarantine, "is sick", &[1], "delete 1");
}

#[test]
fn budget_from_a_cold_start_protects_all_brokers_but_one() {
    let stop_all = |it: &mut ObservedBrokers| (0..3).for_each(|id| it.fence(id));
    check(stop_all, "is down", &[0, 1, 2], "delete 0");
}

#[test]
fn bad_image_stops_the_update_and_is_rolled_back_even_without_a_controller() {
    let update = |it: &mut ObservedBrokers| {
        it.fence(2);
        it.outdated.remove("kafka-2");
    };
    check(update, "is down", &[2], "wait");
    let roll_back = |it: &mut ObservedBrokers| {
        (it.controller, it.pod(2).status) = (None, None);
        it.outdated.retain(|name| name == "kafka-2");
    };
    check(roll_back, "no controller", &[2], "delete 2");
}

#[test]
fn pause_during_a_bad_update_does_not_spread_it() {
    let pause = |it: &mut ObservedBrokers| {
        (1..3).for_each(|id| it.fence(id));
        it.outdated.remove("kafka-2");
    };
    check(pause, "is down", &[1, 2], "wait");
    let roll_back = |it: &mut ObservedBrokers| {
        (1..3).for_each(|id| it.fence(id));
        let looping = json!({"containerStatuses": [{"name": "kafka", "state": {"waiting": {}}}]});
        it.pod(2).status = serde_json::from_value(looping).unwrap();
        it.outdated.retain(|name| name == "kafka-2");
    };
    check(roll_back, "is down", &[1, 2], "delete 2");
}

#[test]
fn update_waits_for_a_broker_without_replicas_too() {
    let update = |it: &mut ObservedBrokers| {
        it.fence(2);
        it.view().load[2].replicas = 0;
        it.outdated.remove("kafka-2");
    };
    check(update, "is down", &[2], "wait");
}

#[test]
fn sick_broker_that_is_needed_is_not_replaced_while_another_is_down() {
    let update = |it: &mut ObservedBrokers| {
        it.fence(2);
        it.outdated.remove("kafka-2");
        it.suspect(1);
        it.need(1);
    };
    check(update, "is sick", &[1, 2], "wait");
}

#[test]
fn lagging_brokers_may_stop_only_alone_and_if_not_needed() {
    check(
        |it| (1..3).for_each(|id| it.lag(id)),
        "catching up",
        &[],
        "wait",
    );
    let is_needed = |it: &mut ObservedBrokers| {
        it.lag(1);
        it.need(1);
    };
    check(is_needed, "catching up", &[], "wait");
    let all_suspected = |it: &mut ObservedBrokers| {
        (0..3).for_each(|id| it.suspect(id));
        it.need(0);
    };
    check(all_suspected, "is needed", &[], "wait");
}

#[test]
fn missing_broker_blocks_stops_only_while_it_has_replicas() {
    for (replicas, obstacle, next, used) in [
        (6, "broker 2 is down", "wait", "0,1,2"),
        (0, "", "evict 1", "0,1"),
    ] {
        let scale_down = |it: &mut ObservedBrokers| {
            it.fence(2);
            it.view().load[2].replicas = replicas;
            it.pods.pop();
            let annotations = &it.budget()["metadata"]["annotations"];
            assert_eq!(annotations["dmq.io/brokers-with-replicas"], used);
        };
        check(scale_down, obstacle, &[], next);
    }
}

#[test]
fn budget_exists_only_for_pods_that_opt_in_and_have_no_other() {
    let mut observed = healthy();
    observed.other_budget = Some("kafka".to_owned());
    assert_eq!(observed.budget(), Value::Null);
    observed.other_budget = None;
    observed.outdated.insert("kafka-0".to_owned());
    for id in 0..3 {
        observed
            .pod(id)
            .metadata
            .labels
            .as_mut()
            .unwrap()
            .remove(label::SAFE_STOP);
    }
    assert_eq!(
        (observed.budget(), observed.next().as_str()),
        (Value::Null, "wait")
    );
    assert!(!observed.need_quorum(&cluster(), at(0).0));
}

#[test]
fn deleted_quorum_waits_for_stopping_brokers_but_not_for_ever() {
    let (mut observed, mut cluster) = (healthy(), cluster());
    assert!(observed.need_quorum(&cluster, at(500).0));
    cluster.metadata.deletion_timestamp = Some(at(100));
    let needed =
        |it: &ObservedBrokers| [105, 150, 221].map(|now| it.need_quorum(&cluster, at(now).0));
    assert_eq!(needed(&observed), [true, false, false]);
    observed.pod(1).metadata.deletion_timestamp = Some(at(220));
    assert_eq!(needed(&observed), [true, true, false]);
}

#[test]
fn fenced_broker_causes_one_event_with_its_pod_cause_and_last_copies() {
    let mut observed = healthy();
    (1..3).for_each(|id| observed.fence(id));
    observed.view().load[2].only_copies = 4;
    observed.pods.pop();
    let killed = json!({"containerStatuses": [{"name": "kafka", "lastState": {"terminated": {"exitCode": 137, "reason": "OOMKilled"}}}]});
    observed.pod(1).status = serde_json::from_value(killed).unwrap();
    let expected = [
        "Broker 1 (pod kafka-1) is fenced: its container has exited (OOMKilled). Keep its volume; other copies are down too.",
        "Broker 2 has no pod; bring it back, or run `kubectl dmq brokers drain 2 -q meta -n ns`. Keep its volume; partitions whose last copy it may hold: 4.",
    ];
    assert_eq!(observed.report(&[]), expected);
    let (last, _) = conditions(
        &cluster(),
        &observed,
        &Stops::decide(&observed, at(0).0),
        &[],
        &at(5),
    );
    assert_eq!(last[0].message, expected.join(" "));
    assert_eq!(observed.report(&last), [""; 0]);
    assert_eq!(
        conditions(
            &cluster(),
            &observed,
            &Stops::decide(&observed, at(0).0),
            &last,
            &at(9)
        )
        .0,
        last
    );
    observed.pod(1).metadata.deletion_timestamp = Some(at(9));
    assert_eq!(observed.report(&last), [""; 0]);
    observed
        .lost_nodes
        .insert("kafka-1".to_owned(), "n1".to_owned());
    observed.view().load[2].fenced = false;
    assert!(observed.report(&last)[0].ends_with("node or zone n1. It holds no last copy."));
}

#[test]
fn error_of_a_broker_is_quoted_even_if_it_has_never_registered() {
    let exited = |name, code| {
        let exit = json!({"exitCode": code, "reason": "Error", "message": "a.E: 7d\n\tat a.B"});
        json!([{"name": name, "lastState": {"terminated": exit}}])
    };
    let waiting = json!([{"name": "kafka", "state": {"waiting": {"reason": "PodInitializing"}}}]);
    for (init, main, expected) in [
        (
            json!([]),
            exited("kafka", 1),
            Some("container has exited (Error): a.E: 7d"),
        ),
        (
            json!([]),
            exited("kafka", 137),
            Some("container has exited (Error)"),
        ),
        (
            exited("jars", 1),
            waiting.clone(),
            Some("init container jars has exited (Error): a.E: 7d"),
        ),
        (json!([]), waiting, None),
    ] {
        let mut observed = healthy();
        observed.view().load.pop();
        let status = json!({"initContainerStatuses": init, "containerStatuses": main});
        observed.pod(2).status = serde_json::from_value(status).unwrap();
        let note =
            expected.map(|it| format!("Broker 2 (pod kafka-2) has not registered: its {it}."));
        assert_eq!(observed.report(&[]), note.as_slice());
    }
}

#[test]
fn client_protocol_changes_only_once_every_broker_has_the_secure_listener() {
    let (open, both) = ("CLIENT:PLAINTEXT", "CLIENT:PLAINTEXT,SECURE:SASL_SSL");
    let closed = "CLIENT:SASL_SSL,SECURE:SASL_SSL";
    for (running, next, is_held) in [
        ([open; 3], Some("SASL_SSL"), true),
        (["CLIENT:SASL_PLAINTEXT"; 3], Some("SASL_SSL"), true),
        ([open, both, both], Some("SASL_SSL"), true),
        ([open, open, both], Some("PLAINTEXT"), false),
        ([both, both, closed], Some("SASL_SSL"), false),
        // The chart of 0.6.0 has no other way to secure a release.
        ([open; 3], None, false),
    ] {
        let mut observed = healthy();
        observed.outdated.insert("kafka-0".to_owned());
        observed.stateful_sets.push(BrokerStatefulSet {
            revision: None,
            client_protocol: next.map(str::to_owned),
            replicas: 3,
        });
        for (id, listeners) in running.into_iter().enumerate() {
            let text = format!("a=b\nlistener.security.protocol.map=CONTROLLER:SSL,{listeners}\n");
            let annotations = observed.pod(id).annotations_mut();
            annotations.insert(annotation::SERVER_PROPERTIES.to_owned(), text);
        }
        let stops = Stops::decide(&observed, at(2).0);
        assert_eq!(stops.next_replacement(&observed).is_none(), is_held);
        let obstacle = stops.obstacle.unwrap_or_default();
        assert_eq!(obstacle.contains("insecure=true"), is_held, "{obstacle}");
    }
}
