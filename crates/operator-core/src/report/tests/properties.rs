//! Property tests for the status: it is stable, has correct timestamps, follows kstatus and is
//! valid for the API server.

use dmq_crd::DmqMetadataClusterStatus;
use dmq_crd::condition::{READY, RECONCILING, STALLED};
use proptest::prelude::*;

use super::fixture::{Reconcile, applied_just_now, directory, formatted, problem, running};
use crate::plan::Stage;
use crate::report::events;

const STAGES: [Stage; 13] = [
    Stage::Deleting,
    Stage::Suspended,
    Stage::Invalid,
    Stage::Blocked,
    Stage::Bootstrapping,
    Stage::DataLost,
    Stage::NoLeader,
    Stage::QuorumLost,
    Stage::Rolling,
    Stage::RollPaused,
    Stage::Scaling,
    Stage::Replacing,
    Stage::Steady,
];

/// A deviation from a healthy running quorum.
#[derive(Clone, Debug)]
enum Deviation {
    Gone(i32),
    Refused(i32),
    Broken(i32),
    Unready(i32),
    Terminating(i32),
    Slow(i32),
    OtherData(i32),
    BrokenDatabase(i32),
    Leader(i32, u64),
    Leaderless,
    NotApplied,
    Target,
    Updated(i32),
    Stalled,
    Rejected,
    Progress,
    Suspend,
    Version,
}

fn deviation() -> impl Strategy<Value = Deviation> {
    let pod = 0..3_i32;
    prop_oneof![
        pod.clone().prop_map(Deviation::Gone),
        pod.clone().prop_map(Deviation::Refused),
        pod.clone().prop_map(Deviation::Broken),
        pod.clone().prop_map(Deviation::Unready),
        pod.clone().prop_map(Deviation::Terminating),
        pod.clone().prop_map(Deviation::Slow),
        pod.clone().prop_map(Deviation::OtherData),
        pod.clone().prop_map(Deviation::BrokenDatabase),
        (pod.clone(), 3..6_u64).prop_map(|(pod, term)| Deviation::Leader(pod, term)),
        Just(Deviation::Leaderless),
        Just(Deviation::NotApplied),
        Just(Deviation::Target),
        pod.prop_map(Deviation::Updated),
        Just(Deviation::Stalled),
        Just(Deviation::Rejected),
        Just(Deviation::Progress),
        Just(Deviation::Suspend),
        Just(Deviation::Version),
    ]
}

fn apply_deviation(mut reconcile: Reconcile, deviation: &Deviation) -> Reconcile {
    match *deviation {
        Deviation::Gone(pod) => reconcile.gone(pod),
        Deviation::Refused(pod) => reconcile.refused(pod, "exceeded quota"),
        Deviation::Broken(pod) if reconcile.observed.pods.contains_key(&pod) => {
            reconcile.broken(pod, "CrashLoopBackOff", "back-off 10s restarting")
        }
        Deviation::Leader(pod, term) => reconcile.led_by(pod, term),
        Deviation::Leaderless => reconcile.leaderless(),
        Deviation::NotApplied => reconcile.not_applied(),
        Deviation::Target => reconcile.target("meta-b"),
        Deviation::Stalled => reconcile.stalled("PodStuck", "meta-1 is stuck."),
        Deviation::Rejected => reconcile.rejected("ScaleRejected", "Set it back."),
        Deviation::Progress => reconcile.progress("RollingUpdate", "On its way."),
        Deviation::Suspend => reconcile.spec(|spec| spec.suspend = true),
        Deviation::Version => reconcile.spec(|spec| spec.version = Some("1.2.0".to_owned())),
        Deviation::Unready(pod)
        | Deviation::Terminating(pod)
        | Deviation::Updated(pod)
        | Deviation::Broken(pod) => {
            if let Some(found) = reconcile.observed.pods.get_mut(&pod) {
                match deviation {
                    Deviation::Unready(_) => found.ready = false,
                    Deviation::Updated(_) => found.revision = Some("meta-b".to_owned()),
                    _ => found.terminating = true,
                }
            }
            reconcile
        }
        Deviation::Slow(pod) => {
            reconcile.observed.members.remove(&pod);
            reconcile
        }
        Deviation::OtherData(pod) | Deviation::BrokenDatabase(pod) => {
            if let Some(member) = reconcile.observed.members.get_mut(&pod) {
                match deviation {
                    Deviation::BrokenDatabase(_) => member.quorum.projection.healthy = false,
                    _ => member.quorum.directory_id = directory(99),
                }
            }
            reconcile
        }
    }
}

fn reconcile() -> impl Strategy<Value = Reconcile> {
    let start = prop_oneof![
        8 => Just(running()),
        1 => Just(applied_just_now()),
        1 => Just(formatted()),
    ];
    let stage = prop::sample::select(STAGES.to_vec());
    (
        start,
        stage,
        prop::collection::vec(deviation(), 0..6),
        1..4_i64,
    )
        .prop_map(|(start, stage, deviations, generation)| {
            let reconcile = deviations.iter().fold(start, apply_deviation);
            reconcile.stage(stage).generation(generation)
        })
}

/// Round-trips the status through JSON, as storing it in Kubernetes would.
fn stored(status: &DmqMetadataClusterStatus) -> DmqMetadataClusterStatus {
    let text = serde_json::to_string(status).expect("the status should serialise");
    serde_json::from_str(&text).expect("the status should deserialise")
}

fn check(status: &DmqMetadataClusterStatus, reconcile: &Reconcile) -> Result<(), TestCaseError> {
    prop_assert_eq!(&stored(status), status);
    let ready = status
        .condition(READY)
        .expect("Ready should always be present");
    let reconciling = status.condition(RECONCILING);
    let is_stalled = status.condition(STALLED).is_some();
    if ready.status == "True" {
        prop_assert!(reconciling.is_none() && !is_stalled);
        prop_assert_eq!(
            ready.observed_generation,
            reconcile.observed.cluster.metadata.generation
        );
        prop_assert!(
            reconcile
                .observed
                .stateful_set
                .as_ref()
                .is_some_and(|set| set.applied)
        );
        prop_assert!(status.leader.is_some());
        prop_assert_eq!(status.healthy_voters, status.voters);
    } else if reconcile.plan.report.stage != Stage::Suspended {
        prop_assert!(reconciling.is_some() || is_stalled);
    }
    let place = |kind: &str| status.conditions.iter().position(|one| one.type_ == kind);
    if let (Some(stalled), Some(reconciling)) = (place(STALLED), place(RECONCILING)) {
        prop_assert!(stalled < reconciling, "Stalled must precede Reconciling");
    }
    for condition in &status.conditions {
        prop_assert!(
            condition
                .reason
                .chars()
                .all(|letter| letter.is_ascii_alphanumeric())
        );
        prop_assert!(!condition.reason.is_empty() && condition.message.len() <= 3_000);
        prop_assert!(!condition.message.contains("  "), "{}", condition.message);
    }
    let mut keys: Vec<_> = status
        .members
        .iter()
        .map(|row| (row.id, &row.directory_id))
        .collect();
    let rows = keys.len();
    keys.dedup();
    prop_assert_eq!(keys.len(), rows, "duplicate member key");
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..ProptestConfig::default() })]

    /// Repeating an observation at any later time yields the same status and no events.
    #[test]
    fn status_is_stable_for_the_same_observation(before in reconcile(), now in reconcile(), later in 0..10_000_i64) {
        let previous = before.status(None);
        let first = now.status(Some(&previous));
        check(&first, &now)?;
        let again = now.clone().at(1_000 + later);
        let second = again.status(Some(&stored(&first)));
        prop_assert_eq!(&second, &first);
        prop_assert_eq!(events("meta", Some(&first), &second, &again.plan, &[]), vec![]);
    }

    /// `lastTransitionTime` changes if and only if `status` does. The term never decreases, and a
    /// known voter count is never lost.
    #[test]
    fn transition_times_change_only_with_the_status(before in reconcile(), now in reconcile()) {
        let previous = before.at(1_000).status(None);
        let next = now.at(2_000).status(Some(&previous));
        for condition in &next.conditions {
            let last = previous.condition(&condition.type_);
            let flipped = last.is_none_or(|last| last.status != condition.status);
            let moved = condition.last_transition_time.0.as_second() == 2_000;
            prop_assert_eq!(flipped, moved, "{}", &condition.type_);
        }
        prop_assert!(next.term >= previous.term);
        prop_assert!(next.voters.is_some() || previous.voters.is_none());
    }
}

#[test]
fn invalid_characters_are_stripped_from_reasons() {
    let mut reconcile = running();
    reconcile.plan.report.stalled = Some(problem("what is it?", "No idea."));
    let status = reconcile.status(None);
    assert_eq!(
        status
            .condition(STALLED)
            .expect("Stalled should be set")
            .reason,
        "whatisit"
    );
}
