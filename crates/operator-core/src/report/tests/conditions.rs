//! Tests for the conditions and their messages.

use std::sync::Arc;

use dmq_api::rest::cluster_health::ClusterHealth;
use dmq_crd::condition::{
    AVAILABLE, BROKERS_FAILED_REASON, BROKERS_READY, HEALTHY, PAUSED, PROJECTION_HEALTHY,
    QUORUM_HEALTHY, READY, RECONCILING, SPREAD, STALLED, UP_TO_DATE,
};
use dmq_crd::names::annotation::BROKER_REVISION;
use dmq_crd::status::Phase;

use super::fixture::{Reconcile, applied_just_now, at, condition, formatted, running, summary};
use crate::plan::Stage;

#[test]
fn healthy_quorum_reports_healthy_conditions() {
    let status = running().status(None);
    for kind in [
        READY,
        QUORUM_HEALTHY,
        SPREAD,
        UP_TO_DATE,
        PROJECTION_HEALTHY,
    ] {
        assert_eq!(summary(&status, kind), "True AsExpected");
    }
    assert_eq!(summary(&status, AVAILABLE), "True LeaderConfirmed");
    assert_eq!(summary(&status, PAUSED), "False NotSuspended");
    assert_eq!(status.conditions.len(), 7);
    assert_eq!(
        condition(&status, AVAILABLE).message,
        "meta-0 is the leader in term 3."
    );
    assert!(
        status
            .conditions
            .iter()
            .all(|one| one.observed_generation == Some(1))
    );
}

#[test]
fn ready_is_false_until_the_generation_is_applied() {
    let before = running().settled();
    let status = running().generation(2).not_applied().status(Some(&before));
    assert_eq!(summary(&status, READY), "False Applying");
    assert_eq!(summary(&status, RECONCILING), "True Applying");
    assert_eq!(summary(&status, UP_TO_DATE), "False Applying");
    assert_eq!(condition(&status, READY).observed_generation, Some(2));
    assert_eq!(summary(&status, AVAILABLE), "True LeaderConfirmed");
}

#[test]
fn ready_waits_until_kubernetes_has_processed_the_template() {
    let mut reconcile = running();
    reconcile
        .observed
        .stateful_set
        .as_mut()
        .expect("a StatefulSet")
        .generation = 2;
    assert_eq!(summary(&reconcile.status(None), READY), "False Applying");
}

#[test]
fn scaling_reports_its_current_step() {
    let reconcile = running()
        .stage(Stage::Scaling)
        .progress("CatchingUp", "Pod meta-3 is catching up.");
    let status = reconcile.status(Some(&running().settled()));
    assert_eq!(summary(&status, READY), "False CatchingUp");
    assert_eq!(summary(&status, RECONCILING), "True CatchingUp");
    assert_eq!(summary(&status, AVAILABLE), "True LeaderConfirmed");
    assert_eq!(status.phase, Some(Phase::Scaling));
}

#[test]
fn quorum_is_reconciling_and_available_during_a_rolling_update() {
    let reconcile = running()
        .target("meta-b")
        .revision(2, "meta-b")
        .stage(Stage::Rolling)
        .progress("RollingUpdate", "Waiting for meta-2.");
    let status = reconcile.status(Some(&running().settled()));
    assert_eq!(summary(&status, READY), "False RollingUpdate");
    assert_eq!(summary(&status, UP_TO_DATE), "False RollingUpdate");
    assert_eq!(summary(&status, RECONCILING), "True RollingUpdate");
    assert_eq!(summary(&status, AVAILABLE), "True LeaderConfirmed");
    let message = &condition(&status, READY).message;
    assert_eq!(
        message,
        "1 of 3 pods are on the latest revision. Waiting for meta-2."
    );
    assert_eq!(status.phase, Some(Phase::Updating));
}

#[test]
fn image_pull_failure_names_the_pod_and_the_fix() {
    let reconcile = running().broken(2, "ImagePullBackOff", "Back-off pulling image \"x:9\"");
    let status = reconcile.status(Some(&running().settled()));
    assert_eq!(summary(&status, READY), "False PodsNotReady");
    let message = &condition(&status, READY).message;
    assert_eq!(
        message,
        "2 of 3 pods are Ready. Pod meta-2: ImagePullBackOff: Back-off pulling image \"x:9\". \
         Check spec.version, spec.image and spec.image.pullSecrets."
    );
    assert_eq!(summary(&status, QUORUM_HEALTHY), "False MembersUnhealthy");
    assert!(condition(&status, QUORUM_HEALTHY).message.starts_with(
        "2 of 3 voters are healthy; the quorum cannot tolerate another failure. meta-2: "
    ));
}

#[test]
fn two_voter_quorum_tolerates_no_failures() {
    let mut reconcile = running();
    let leader = reconcile.observed.leader.as_mut().expect("a leader");
    leader.quorum.voters.retain(|voter| voter.id != 3);
    let status = reconcile.status(Some(&running().settled()));
    assert_eq!(
        condition(&status, QUORUM_HEALTHY).message,
        "All 2 voters are healthy; the quorum cannot tolerate a failure."
    );
}

#[test]
fn growing_crash_backoff_does_not_change_the_status() {
    let crash = |delay: &str| {
        let message = format!("back-off {delay} restarting failed container=dmq-metadata");
        running().broken(2, "CrashLoopBackOff", &message)
    };
    let first = crash("10s").status(Some(&running().settled()));
    assert_eq!(crash("2m40s").status(Some(&first)), first);
    assert!(
        condition(&first, READY)
            .message
            .contains("logs meta-2 --all-containers --previous")
    );
}

#[test]
fn bootstrap_reports_what_it_is_waiting_for() {
    let first = applied_just_now().status(None);
    assert_eq!(summary(&first, READY), "False Bootstrapping");
    assert_eq!(summary(&first, AVAILABLE), "False Bootstrapping");
    assert_eq!(summary(&first, RECONCILING), "True Bootstrapping");
    let waits = formatted().progress("WaitingForPods", "2 of 3 members answer.");
    let waits = waits.broken(1, "Unschedulable", "0/3 nodes are available");
    let status = waits.status(Some(&first));
    let message = &condition(&status, READY).message;
    assert!(message.starts_with("2 of 3 members answer."), "{message}");
    assert!(
        message.contains("Pod meta-1: Unschedulable: 0/3 nodes are available. Add capacity"),
        "{message}"
    );
    assert_eq!(summary(&status, RECONCILING), "True WaitingForPods");
}

#[test]
fn stalled_bootstrap_sets_the_phase_to_failed() {
    let reconcile =
        applied_just_now().stalled("SecretMissing", "Secret db of spec.store is not there.");
    let status = reconcile.status(None);
    assert_eq!(summary(&status, READY), "False SecretMissing");
    assert_eq!(summary(&status, STALLED), "True SecretMissing");
    assert_eq!(status.condition(RECONCILING), None);
    assert_eq!(status.phase, Some(Phase::Failed));
}

#[test]
fn leaderless_quorum_is_unavailable_and_reconciling() {
    let before = running().settled();
    let status = running()
        .leaderless()
        .stage(Stage::NoLeader)
        .status(Some(&before));
    assert_eq!(summary(&status, AVAILABLE), "False NoLeader");
    assert_eq!(summary(&status, READY), "False NoLeader");
    assert_eq!(summary(&status, QUORUM_HEALTHY), "False NoLeader");
    assert_eq!(summary(&status, RECONCILING), "True NoLeader");
    assert_eq!(
        condition(&status, AVAILABLE).message,
        "The quorum has no leader. 3 of 3 voters are up; electing a leader requires 2."
    );
}

#[test]
fn lost_quorum_is_stalled_and_not_reconciling() {
    let reconcile = running()
        .leaderless()
        .gone(1)
        .gone(2)
        .stage(Stage::QuorumLost);
    let status = reconcile.status(Some(&running().settled()));
    assert_eq!(summary(&status, STALLED), "True QuorumLost");
    assert_eq!(summary(&status, AVAILABLE), "False QuorumLost");
    assert_eq!(status.condition(RECONCILING), None);
    for kind in [READY, AVAILABLE, QUORUM_HEALTHY, STALLED] {
        assert_eq!(condition(&status, kind).message, "As the plan says.");
    }
    assert_eq!(status.phase, Some(Phase::QuorumLost));
}

#[test]
fn data_loss_is_reported_as_failed_rather_than_reconciling() {
    let reconcile = running().leaderless().stage(Stage::DataLost);
    let status = reconcile.status(Some(&running().settled()));
    assert_eq!(summary(&status, STALLED), "True DataLost");
    assert_eq!(summary(&status, AVAILABLE), "False DataLost");
    assert_eq!(
        (status.phase, status.condition(RECONCILING)),
        (Some(Phase::Failed), None)
    );
}

#[test]
fn rejected_scaling_sets_stalled_but_the_phase_stays_running() {
    let reconcile = running()
        .spec(|spec| spec.replicas = 5)
        .rejected("ScaleRejected", "Set spec.replicas back to 3.");
    let status = reconcile.status(Some(&running().settled()));
    assert_eq!(summary(&status, READY), "False ScaleRejected");
    assert_eq!(summary(&status, STALLED), "True ScaleRejected");
    assert_eq!(summary(&status, AVAILABLE), "True LeaderConfirmed");
    assert_eq!(summary(&status, QUORUM_HEALTHY), "True AsExpected");
    assert_eq!(summary(&status, UP_TO_DATE), "True AsExpected");
    assert_eq!(
        (status.phase, status.condition(RECONCILING)),
        (Some(Phase::Running), None)
    );
}

#[test]
fn each_rejection_is_reported_once() {
    let reconcile = running()
        .stalled("UpgradeRejected", "No way down")
        .rejected("UpgradeRejected", "No way down")
        .rejected("ResizeRejected", "Not bigger either.");
    let status = reconcile.status(None);
    assert_eq!(
        condition(&status, STALLED).message,
        "No way down. Not bigger either."
    );
}

#[test]
fn rolling_update_and_rejection_are_both_reported() {
    let reconcile = running()
        .target("meta-b")
        .stage(Stage::Rolling)
        .progress("RollingUpdate", "Replacing meta-2.")
        .rejected("ScaleRejected", "Set spec.replicas back to 3.");
    let status = reconcile.status(None);
    assert_eq!(summary(&status, RECONCILING), "True RollingUpdate");
    assert_eq!(summary(&status, STALLED), "True ScaleRejected");
    let kinds = status.conditions.iter().map(|one| one.type_.as_str());
    let kinds: Vec<&str> = kinds
        .filter(|kind| [STALLED, RECONCILING].contains(kind))
        .collect();
    assert_eq!(
        kinds,
        [STALLED, RECONCILING],
        "Stalled must precede Reconciling"
    );
}

#[test]
fn limit_range_violation_names_the_fields_to_set() {
    for why in [
        "minimum cpu usage per Container is 200m, but request is 25m",
        "cpu max limit to request ratio per Container is 2, but provided ratio is 10.000000",
        "spec.containers[0].resources.requests: Invalid value: \"256Mi\": must be less than or \
         equal to memory limit of 128Mi",
    ] {
        let reconcile = formatted().refused(0, why);
        let status = reconcile.progress("WaitingForPods", "waiting").status(None);
        let message = &condition(&status, READY).message;
        assert!(
            message.contains("describe limitrange) in spec.pod.resources"),
            "{message}"
        );
    }
}

#[test]
fn pod_creation_failures_are_reported_once() {
    let why = "pods \"meta-0\" is forbidden: exceeded quota: small";
    let reconcile = (0..3).fold(formatted(), |reconcile, ordinal| {
        reconcile.refused(ordinal, why)
    });
    let reconcile = reconcile.progress(
        "WaitingForPods",
        "waiting for the nodes of meta-0, meta-1, meta-2",
    );
    let status = reconcile.status(None);
    assert_eq!(
        condition(&status, READY).message,
        "waiting for the nodes of meta-0, meta-1, meta-2. Kubernetes failed to create meta-0, \
         meta-1, meta-2: pods \"meta-0\" is forbidden: exceeded quota: small. Raise the quota \
         (kubectl -n prod describe resourcequota), or lower spec.pod.resources."
    );
    assert_eq!(summary(&status, UP_TO_DATE), "False Bootstrapping");
    let later = reconcile.stage(Stage::Steady).status(None);
    assert_eq!(summary(&later, UP_TO_DATE), "False PodsNotReady");
}

#[test]
fn pod_problems_include_a_troubleshooting_hint() {
    let advice = |reason: &str, message: &str| {
        let reconcile = running()
            .broken(1, reason, message)
            .stalled("PodStuck", "meta-1 is late");
        let status = reconcile.status(Some(&running().settled()));
        condition(&status, STALLED).message.clone()
    };
    for (reason, message, words) in [
        (
            "Unschedulable",
            "0/3 nodes: too little memory",
            "Add capacity",
        ),
        (
            "Unschedulable",
            "1 node(s) had volume node affinity conflict",
            "describe pvc log-meta-1",
        ),
        ("FailedMount", "no such device", "describe pvc log-meta-1"),
        ("ImagePullBackOff", "no such image", "spec.image"),
        ("CrashLoopBackOff", "exit code 1", "logs meta-1"),
        (
            "NodeNotReady",
            "worker-1 is NotReady",
            "kubectl taint node node1",
        ),
    ] {
        let actual = advice(reason, message);
        assert!(
            actual.starts_with("meta-1 is late. ") && actual.contains(words),
            "{actual}"
        );
    }
}

#[test]
fn paused_rolling_update_names_the_pod_and_its_problem() {
    let reconcile = running()
        .target("meta-b")
        .revision(2, "meta-b")
        .broken(2, "ImagePullBackOff", "no such image")
        .stage(Stage::RollPaused);
    let status = reconcile.status(Some(&running().settled()));
    assert_eq!(summary(&status, UP_TO_DATE), "False RollPaused");
    assert_eq!(summary(&status, STALLED), "True RollPaused");
    let (what, advice) = (
        "Pod meta-2: ImagePullBackOff: no such image.",
        "Check spec.version, spec.image and spec.image.pullSecrets.",
    );
    let message = &condition(&status, UP_TO_DATE).message;
    assert!(message.contains(what), "{message}");
    let message = &condition(&status, STALLED).message;
    assert_eq!(*message, format!("As the plan says. {advice}"));
    assert_eq!(status.phase, Some(Phase::Degraded));
}

#[test]
fn suspended_up_to_date_quorum_is_ready_and_paused() {
    let reconcile = running()
        .spec(|spec| spec.suspend = true)
        .stage(Stage::Suspended);
    let status = reconcile.status(None);
    assert_eq!(summary(&status, PAUSED), "True Suspended");
    assert_eq!(summary(&status, READY), "True AsExpected");
    assert_eq!(
        (status.phase, status.condition(RECONCILING)),
        (Some(Phase::Suspended), None)
    );
    let changed = reconcile.generation(2).not_applied().status(Some(&status));
    assert_eq!(summary(&changed, READY), "False Suspended");
    assert_eq!(changed.condition(RECONCILING), None);
}

#[test]
fn database_failure_is_reported_without_affecting_ready() {
    let mut reconcile = running();
    let member = reconcile.observed.members.get_mut(&1).expect("a member");
    let projection = &mut member.quorum.projection;
    projection.healthy = false;
    projection.error = Some("the server refuses the password.".to_owned());
    let status = reconcile.status(Some(&running().settled()));
    assert_eq!(
        summary(&status, PROJECTION_HEALTHY),
        "False ProjectionBehind"
    );
    assert!(condition(&status, PROJECTION_HEALTHY).message.starts_with(
        "The database of meta-1 is not writable: the server refuses the password. The"
    ));
    assert!(
        condition(&status, PROJECTION_HEALTHY)
            .message
            .ends_with(" logs meta-1 -c dmq-metadata.")
    );
    assert_eq!(summary(&status, READY), "True AsExpected");
}

#[test]
fn database_certificate_error_is_reported_with_its_fix() {
    for (name, fix) in [
        ("UnsupportedCertVersion", "with a subjectAltName extension"),
        ("CaUsedAsEndEntity", "CA:FALSE"),
    ] {
        let mut reconcile = running();
        let member = reconcile.observed.members.get_mut(&1).expect("a member");
        let error = format!("invalid peer certificate: Other(OtherError({name}))");
        member.quorum.projection.healthy = false;
        member.quorum.projection.error = Some(error);
        let status = reconcile.status(None);
        let message = &condition(&status, PROJECTION_HEALTHY).message;
        assert!(message.contains(fix), "{message}");
    }
}

#[test]
fn projection_condition_is_unchanged_if_a_member_does_not_respond() {
    let mut unhealthy = running();
    unhealthy
        .observed
        .members
        .get_mut(&1)
        .expect("a member")
        .quorum
        .projection
        .healthy = false;
    let before = unhealthy.status(None);
    let mut slow = running();
    slow.observed.members.remove(&1);
    assert_eq!(
        summary(&slow.status(Some(&before)), PROJECTION_HEALTHY),
        "False ProjectionBehind"
    );
    assert_eq!(
        summary(&slow.status(Some(&running().settled())), PROJECTION_HEALTHY),
        "True AsExpected"
    );
    assert_eq!(
        summary(&running().gone(1).status(Some(&before)), PROJECTION_HEALTHY),
        "Unknown Unknown"
    );
}

#[test]
fn version_mismatch_is_reported_while_up_to_date_stays_true() {
    let reconcile = running().spec(|spec| spec.version = Some("1.1.1".to_owned()));
    let status = reconcile.status(None);
    assert_eq!(summary(&status, UP_TO_DATE), "True AsExpected");
    assert!(
        condition(&status, UP_TO_DATE)
            .message
            .contains("version 1.1.0, not 1.1.1")
    );
}

#[test]
fn terminating_resource_is_not_ready() {
    let status = running().stage(Stage::Deleting).status(None);
    assert_eq!(summary(&status, READY), "False Deleting");
    assert_eq!(status.phase, Some(Phase::Deleting));
}

#[test]
fn transition_time_is_kept_while_the_status_is_unchanged() {
    let first = running().status(None);
    let other_leader = running().led_by(1, 4).at(2_000).status(Some(&first));
    let available = condition(&other_leader, AVAILABLE);
    assert_eq!(available.message, "meta-1 is the leader in term 4.");
    assert_eq!(available.last_transition_time, at(1_000));
    let none = running()
        .leaderless()
        .stage(Stage::NoLeader)
        .at(3_000)
        .status(Some(&other_leader));
    assert_eq!(condition(&none, AVAILABLE).last_transition_time, at(3_000));
    assert_eq!(condition(&none, UP_TO_DATE).last_transition_time, at(1_000));
}

#[test]
fn default_ready_condition_is_replaced_on_first_reconcile() {
    let mut before = dmq_crd::DmqMetadataClusterStatus::default();
    let mut placeholder = condition(&running().status(None), READY).clone();
    placeholder.status = "Unknown".to_owned();
    placeholder.reason = "Pending".to_owned();
    before.conditions.push(placeholder);
    let status = running().at(5_000).status(Some(&before));
    assert_eq!(condition(&status, READY).last_transition_time, at(5_000));
}

#[test]
fn projection_problems_are_not_reported_just_after_startup() {
    let filling = |ready_for: i64| {
        let mut reconcile = running();
        let now = reconcile.observed.now;
        reconcile.pod(1).ready_since = Some(now - jiff::SignedDuration::from_secs(ready_for));
        let member = reconcile.observed.members.get_mut(&1).expect("a member");
        member.quorum.projection.healthy = false;
        reconcile
    };
    let before = running().settled();
    assert_eq!(
        summary(&filling(29).status(Some(&before)), PROJECTION_HEALTHY),
        "True AsExpected"
    );
    assert_eq!(
        summary(&filling(29).status(None), PROJECTION_HEALTHY),
        "Unknown Unknown"
    );
    assert_eq!(
        summary(&filling(30).status(Some(&before)), PROJECTION_HEALTHY),
        "False ProjectionBehind"
    );
}

#[test]
fn crash_loop_keeps_its_cause_and_fix_while_the_container_runs() {
    let mut reconcile = running().broken(0, "OOMKilled", "killed").led_by(1, 4);
    let waiting = reconcile.status(None);
    let pod = reconcile.pod(0);
    pod.last_crash = pod.problem.take();
    let restarted = reconcile.status(None);
    assert_eq!(restarted, waiting);
    let message = &condition(&restarted, READY).message;
    assert!(message.contains("OOMKilled: killed. Raise"), "{message}");
}

#[test]
fn spread_is_unknown_during_hibernation() {
    let reconcile = running().leaderless().gone(0).gone(1).gone(2);
    let before = running().settled();
    let status = reconcile.stage(Stage::Hibernated).status(Some(&before));
    assert_eq!(summary(&status, SPREAD), "Unknown Hibernated");
}

#[test]
fn bootstrap_leads_with_a_shared_cause_and_gives_it_once() {
    let reconcile = formatted().progress("WaitingForPods", "waiting for the pods to respond");
    let reconcile = (0..3).fold(reconcile, |reconcile, pod| {
        reconcile.broken(pod, "OOMKilled", "killed")
    });
    assert_eq!(
        condition(&reconcile.status(None), READY).message,
        "Pod meta-0: OOMKilled: killed. Raise the memory limit in spec.pod.resources. The same \
         applies to meta-1, meta-2."
    );
}

#[test]
fn healthy_is_true_only_if_the_controller_and_the_pods_agree() {
    assert!(running().settled().condition(HEALTHY).is_none());
    let mut last = None;
    for (mut reconcile, verdict, expected) in [
        (running(), Some(false), "False ClusterProblems"),
        (running().gone(2), Some(true), "False MembersUnhealthy"),
        (running(), Some(true), "True AsExpected"),
        (running(), None, "Unknown Unknown"),
        (running().leaderless(), None, "False NoLeader"),
    ] {
        if let Some((leader, healthy)) = reconcile.observed.leader.as_mut().zip(verdict) {
            leader.health.insert(ClusterHealth::default()).healthy = healthy;
        }
        let status = reconcile.status(last.as_ref());
        assert_eq!(summary(&status, HEALTHY), expected);
        last = Some(status);
    }
}

/// Returns a healthy quorum that also stands for its brokers.
fn with_brokers() -> Reconcile {
    let mut reconcile = running();
    let cluster = Arc::make_mut(&mut reconcile.observed.cluster);
    cluster.metadata.annotations = Some([(BROKER_REVISION.to_owned(), "a".to_owned())].into());
    reconcile
}

#[test]
fn brokers_decide_reconciling_and_stalled_but_not_ready() {
    for (status, reason, generation, expected) in [
        ("True", "AsExpected", 1, None),
        ("True", "AsExpected", 0, Some(RECONCILING)),
        ("False", "WaitingForBrokers", 1, Some(RECONCILING)),
        ("False", BROKERS_FAILED_REASON, 1, Some(STALLED)),
        ("False", BROKERS_FAILED_REASON, 0, Some(RECONCILING)),
    ] {
        let mut last = running().settled();
        let mut brokers = condition(&last, READY).clone();
        brokers.type_ = BROKERS_READY.to_owned();
        brokers.status = status.to_owned();
        brokers.reason = reason.to_owned();
        brokers.observed_generation = Some(generation);
        last.conditions.push(brokers);
        for (reconcile, expected) in [(with_brokers(), expected), (running(), None)] {
            let next = reconcile.status(Some(&last));
            let mut types = [STALLED, RECONCILING].into_iter();
            assert_eq!(types.find(|it| next.condition(it).is_some()), expected);
            assert_eq!(summary(&next, READY), "True AsExpected");
        }
    }
}

#[test]
fn hibernation_is_ready_only_with_a_broker_revision_and_once_all_pods_are_gone() {
    let hibernated = |reconcile: Reconcile, pods| {
        let reconcile = (pods..3).fold(reconcile.leaderless(), Reconcile::gone);
        summary(&reconcile.stage(Stage::Hibernated).status(None), READY)
    };
    assert_eq!(hibernated(running(), 0), "False Hibernated");
    assert_eq!(hibernated(with_brokers(), 1), "False Hibernated");
    assert_eq!(hibernated(with_brokers(), 0), "True Hibernated");
}
