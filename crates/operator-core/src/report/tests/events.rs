//! Checks that each change emits exactly one event, and that nothing else does.

use super::fixture::{Reconcile, applied_just_now, at, formatted, running};
use crate::observed::Voter;
use crate::plan::{Action, MemberChange, Stage};
use crate::report::events;
use dmq_crd::DmqMetadataClusterStatus;
use dmq_crd::status::{Operation, OperationType};

/// Returns the events between two reconciles of a quorum that may never have been up.
fn between(before: &Reconcile, after: &Reconcile) -> Vec<String> {
    emitted(&before.settled(), after)
}

/// Returns the events between two reconciles of a quorum that has been up before.
fn between_later(before: &Reconcile, after: &Reconcile) -> Vec<String> {
    emitted(&before.status(Some(&running().settled())), after)
}

fn emitted(previous: &DmqMetadataClusterStatus, after: &Reconcile) -> Vec<String> {
    let next = after.status(Some(previous));
    let notes = events("meta", Some(previous), &next, &after.plan, &[]);
    // Repeating the reconcile must not emit any events.
    let again = after.status(Some(&next));
    assert_eq!(events("meta", Some(&next), &again, &after.plan, &[]), []);
    notes
        .into_iter()
        .map(|note| format!("{} {}", note.reason, note.note))
        .collect()
}

#[test]
fn unchanged_status_emits_no_events() {
    assert_eq!(between(&running(), &running()), [""; 0]);
}

#[test]
fn leader_change_event_names_both_pods_and_terms() {
    assert_eq!(
        between(&running(), &running().led_by(1, 4)),
        ["LeaderChanged meta-1 became leader in term 4 (previously meta-0 in term 3)"]
    );
    assert_eq!(
        between(&running(), &running().led_by(0, 4)),
        ["LeaderChanged meta-0 became leader in term 4 (previously meta-0 in term 3)"]
    );
}

#[test]
fn first_election_emits_an_event() {
    assert_eq!(
        between(&formatted(), &running()),
        ["LeaderChanged meta-0 became leader in term 3"]
    );
}

#[test]
fn leader_loss_and_next_election_emit_separate_events() {
    let without = running().leaderless().gone(0).stage(Stage::NoLeader);
    assert_eq!(
        between(&running(), &without),
        [
            "LeaderLost meta-0 is no longer the leader (term 3), and no new leader has been \
             elected yet"
        ]
    );
    let previous = without.status(Some(&running().settled()));
    let reconcile = running().led_by(1, 4);
    let next = reconcile.status(Some(&previous));
    let notes = events("meta", Some(&previous), &next, &reconcile.plan, &[]);
    assert_eq!(
        notes[0].note,
        "meta-1 became leader in term 4 (the previous term was 3)"
    );
    assert_eq!((notes.len(), notes[0].pod.as_deref()), (1, Some("meta-1")));
}

#[test]
fn leadership_transfer_emits_no_leader_lost_warning() {
    let mut previous = running().settled();
    previous.operation = Some(Operation {
        type_: OperationType::TransferLeadership,
        pod_name: "meta-0".to_owned(),
        pod_uid: "uid".to_owned(),
        reason: "outdated".to_owned(),
        started_at: at(900),
    });
    let reconcile = running().leaderless().stage(Stage::NoLeader);
    let next = reconcile.status(Some(&previous));
    assert_eq!(
        events("meta", Some(&previous), &next, &reconcile.plan, &[]),
        []
    );
}

fn asked(change: MemberChange) -> Action {
    Action::ChangeMembers {
        controller: 0,
        change,
        expected_index: 1,
    }
}

#[test]
fn membership_change_emits_one_event_per_member() {
    let status = running().settled();
    let directory_id = super::fixture::directory(3);
    let done = [
        MemberChange::AddObserver(Voter {
            id: 4,
            directory_id,
        }),
        MemberChange::Voters {
            voters: Vec::new(),
            promoted: vec![4, 5],
            removed: vec![2],
        },
        MemberChange::RemoveObserver(6),
    ]
    .map(asked);
    let notes = events("meta", Some(&status), &status, &running().plan, &done);
    let emitted: Vec<(&str, Option<&str>)> = notes
        .iter()
        .map(|note| (note.reason.as_str(), note.pod.as_deref()))
        .collect();
    let expected = [
        ("MemberAdded", Some("meta-3")),
        ("MemberPromoted", Some("meta-3")),
        ("MemberPromoted", Some("meta-4")),
        ("MemberRemoved", Some("meta-1")),
        ("MemberRemoved", Some("meta-5")),
    ];
    assert_eq!(emitted, expected);
}

#[test]
fn promoting_a_replacement_emits_a_member_replaced_event() {
    let mut status = running().settled();
    let operation = |type_| Operation {
        type_,
        pod_name: "meta-2".to_owned(),
        pod_uid: "uid".to_owned(),
        reason: "lost".to_owned(),
        started_at: at(900),
    };
    let vote = asked(MemberChange::Voters {
        voters: Vec::new(),
        promoted: vec![3],
        removed: Vec::new(),
    });
    let reason = |status: &DmqMetadataClusterStatus, done: &[Action]| {
        let notes = events("meta", Some(status), status, &running().plan, done);
        notes.first().map(|note| note.reason.as_str().to_owned())
    };
    let begun = Action::BeginOperation(operation(OperationType::Replace));
    let replaced = Some("MemberReplaced".to_owned());
    assert_eq!(reason(&status, &[begun, vote.clone()]), replaced);
    status.operation = Some(operation(OperationType::Replace));
    assert_eq!(reason(&status, std::slice::from_ref(&vote)), replaced);
    status.operation = Some(operation(OperationType::ScaleOut));
    assert_eq!(reason(&status, &[vote]), Some("MemberPromoted".to_owned()));
}

#[test]
fn action_events_reference_their_pod() {
    let status = running().settled();
    let done = [
        Action::DeletePod {
            pod: "meta-2".to_owned(),
            uid: "uid".to_owned(),
            resource_version: "7".to_owned(),
            reason: "its template changed".to_owned(),
        },
        Action::Transfer {
            from: 0,
            target: 3,
            expected_term: 3,
        },
        Action::Initialize {
            ordinal: 0,
            cluster_id: "orders".to_owned(),
            incarnation: "1".to_owned(),
            voters: Vec::new(),
        },
        Action::ApplyOwnedResources,
    ];
    let notes = events("meta", Some(&status), &status, &running().plan, &done);
    let emitted: Vec<(&str, Option<&str>)> = notes
        .iter()
        .map(|note| (note.reason.as_str(), note.pod.as_deref()))
        .collect();
    assert_eq!(
        emitted,
        [
            ("PodRestarted", Some("meta-2")),
            ("LeadershipTransferred", Some("meta-2")),
            ("ClusterBootstrapped", None)
        ]
    );
    assert_eq!(
        notes[1].note,
        "Transferred leadership from meta-0 to meta-2"
    );
}

#[test]
fn rollback_event_names_the_abandoned_revision() {
    let rolls = running().target("meta-b").stage(Stage::Rolling);
    let back = running().stage(Stage::Rolling).revision(1, "meta-b");
    let emitted = between(&rolls, &back);
    assert!(
        emitted[0].ends_with("from revision meta-b to meta-a"),
        "{emitted:?}"
    );
}

#[test]
fn rolling_update_emits_start_and_completion_events() {
    let rolls = running()
        .target("meta-b")
        .stage(Stage::Rolling)
        .progress("RollingUpdate", "x");
    assert_eq!(
        between(&running(), &rolls),
        [
            "RollingUpdateStarted Restarting pods one at a time, the controller last, to update \
             from revision meta-a to meta-b"
        ]
    );
    let all = (0..3).fold(running().target("meta-b"), |reconcile, ordinal| {
        reconcile.revision(ordinal, "meta-b")
    });
    assert_eq!(
        between(&rolls, &all),
        ["RollingUpdateCompleted All pods are on revision meta-b"]
    );
}

#[test]
fn initial_pod_creation_is_not_a_rolling_update() {
    assert_eq!(between(&applied_just_now(), &formatted()), [""; 0]);
}

#[test]
fn paused_rolling_update_emits_one_event() {
    let paused = running()
        .target("meta-b")
        .revision(2, "meta-b")
        .stage(Stage::RollPaused)
        .stalled("RollPaused", "meta-2 does not become Ready.");
    let rolls = running().target("meta-b").stage(Stage::Rolling);
    assert_eq!(
        between(&rolls, &paused),
        ["RollingUpdatePaused meta-2 does not become Ready."]
    );
}

#[test]
fn repeated_crashes_of_one_pod_emit_one_event() {
    let stuck = |pod: &str, delay: &str, time: &str| {
        let message = format!(
            "pod {pod}: CrashLoopBackOff: back-off {delay} restarting failed container: {{\"timestamp\":\"{time}\"}} no disk"
        );
        running().stalled("PodStuck", &message)
    };
    let first = stuck("meta-1", "10s", "2026-11-23T08:33:29Z");
    assert_eq!(
        between(&first, &stuck("meta-1", "20s", "2026-11-23T08:34:01Z")),
        [""; 0]
    );
    assert_eq!(
        between(&first, &stuck("meta-2", "10s", "2026-11-23T08:33:29Z")).len(),
        1
    );
}

#[test]
fn second_rejection_does_not_repeat_the_first_event() {
    let one = running().rejected("ScaleRejected", "Set it back.");
    assert_eq!(between(&running(), &one), ["ScaleRejected Set it back."]);
    let two = running()
        .rejected("ScaleRejected", "Set it back.")
        .rejected("ResizeRejected", "Not bigger.");
    assert_eq!(between(&one, &two), ["ResizeRejected Not bigger."]);
}

#[test]
fn losing_and_regaining_a_voter_emits_at_risk_and_recovered_events() {
    let down = running().gone(2);
    let emitted = between(&running(), &down);
    assert_eq!(
        emitted,
        [
            "QuorumAtRisk 2 of 3 voters are healthy; the quorum cannot tolerate another failure. \
             meta-2: pod meta-2 does not exist."
        ]
    );
    assert_eq!(
        between_later(&down, &running()),
        ["QuorumRecovered All 3 voters are healthy; the quorum can tolerate losing 1."]
    );
}

#[test]
fn bootstrapping_quorum_is_not_at_risk() {
    let mut young = running().progress("Bootstrapping", "Waiting for pods.");
    for ordinal in 0..3 {
        young.pod(ordinal).ready = false;
        let member = young.observed.members.get_mut(&ordinal).expect("a member");
        member.quorum.projection.healthy = false;
    }
    let mut previous = formatted().settled();
    let mut emitted = Vec::new();
    for reconcile in [&young, &running()] {
        let next = reconcile.status(Some(&previous));
        let notes = events("meta", Some(&previous), &next, &reconcile.plan, &[]);
        emitted.extend(notes.into_iter().map(|note| note.reason.to_string()));
        previous = next;
    }
    assert_eq!(emitted, ["LeaderChanged"]);
    assert_eq!(previous.current_revision.as_deref(), Some("meta-a"));
}

#[test]
fn quorum_is_not_at_risk_if_pods_are_ready_before_bootstrap() {
    // Uninitialised members are Ready, and the first controller has not heard from any follower
    // yet.
    let mut empty = formatted();
    let mut unheard = running();
    for ordinal in 0..3 {
        empty.pod(ordinal).ready = true;
    }
    for voter in &mut unheard
        .observed
        .leader
        .as_mut()
        .expect("a leader")
        .quorum
        .voters
    {
        voter.last_contact_ms = None;
    }
    assert_eq!(
        between(&empty, &unheard),
        ["LeaderChanged meta-0 became leader in term 3"]
    );
    let whole = running().status(Some(&unheard.settled()));
    let emitted = emitted(&whole, &running().gone(2));
    assert!(emitted[0].starts_with("QuorumAtRisk 2 of 3"), "{emitted:?}");
}

#[test]
fn planned_restarts_emit_no_at_risk_event() {
    let rolls = running().target("meta-b").stage(Stage::Rolling);
    let down = rolls.clone().gone(2);
    assert_eq!(between(&rolls, &down), [""; 0]);
    assert_eq!(between_later(&down, &rolls.revision(2, "meta-b")), [""; 0]);
}

#[test]
fn quorum_loss_and_recovery_emit_events() {
    let lost = running()
        .leaderless()
        .gone(1)
        .gone(2)
        .stage(Stage::QuorumLost);
    let emitted = between(&running(), &lost);
    assert_eq!(emitted.len(), 2);
    assert_eq!(emitted[1], "QuorumLost As the plan says.");
    let previous = lost.status(Some(&running().settled()));
    let next = running().status(Some(&previous));
    let notes = events("meta", Some(&previous), &next, &running().plan, &[]);
    assert_eq!(notes.len(), 1);
    assert_eq!(
        (notes[0].reason.as_str(), notes[0].is_warning),
        ("QuorumRecovered", false)
    );
}

#[test]
fn database_failure_and_recovery_emit_events() {
    let mut unhealthy = running();
    unhealthy
        .observed
        .members
        .get_mut(&1)
        .expect("a member")
        .quorum
        .projection
        .stopped = true;
    let emitted = between(&running(), &unhealthy);
    assert!(
        emitted[0]
            .starts_with("ProjectionUnhealthy The database of meta-1 is no longer being updated"),
        "{emitted:?}"
    );
    assert_eq!(
        between_later(&unhealthy, &running()),
        ["ProjectionRecovered All databases are up to date."]
    );
}

#[test]
fn long_event_notes_are_truncated() {
    let long = running().stalled("InvalidSpec", &"ä".repeat(2_000));
    let previous = running().settled();
    let next = long.status(Some(&previous));
    let notes = events("meta", Some(&previous), &next, &long.plan, &[]);
    assert!(notes[0].note.len() <= 1_000 && notes[0].note.ends_with("..."));
}

#[test]
fn resuming_quorum_is_not_at_risk_while_its_pods_become_ready() {
    let with_unready = |count: i32| {
        let mut reconcile = running();
        for ordinal in 0..count {
            reconcile.pod(ordinal).ready = false;
        }
        reconcile
    };
    let starting = with_unready(3).leaderless().stage(Stage::NoLeader);
    assert_eq!(between_later(&starting, &with_unready(3)), [""; 0]);
    assert_eq!(between_later(&with_unready(3), &with_unready(1)), [""; 0]);
    let status = with_unready(3).status(None);
    let message = &status.condition("QuorumHealthy").unwrap().message;
    assert!(
        message.starts_with("0 of 3 voters are healthy. "),
        "{message}"
    );
    // An election that leaves a voter behind is still reported.
    let emitted = between_later(&starting, &running().gone(2));
    assert!(emitted[0].starts_with("QuorumAtRisk 2 of 3"), "{emitted:?}");
}

#[test]
fn bootstrap_event_counts_a_single_voter_in_the_singular() {
    let done = [Action::Initialize {
        ordinal: 0,
        cluster_id: "orders".to_owned(),
        incarnation: "1".to_owned(),
        voters: vec![Voter {
            id: 1,
            directory_id: uuid::Uuid::from_u128(1),
        }],
    }];
    let status = running().settled();
    let notes = events("meta", Some(&status), &status, &running().plan, &done);
    assert!(notes[0].note.ends_with(" with 1 voter"), "{notes:?}");
}
