//! The events that record completed actions.

use dmq_crd::status::{Operation, OperationType};
use dmq_crd::{DmqMetadataClusterStatus as Status, Reason, names};

use super::EventNote;
use crate::plan::{Action, MemberChange, REBUILD_REASON, voter_count};
use crate::topic_policies::patterns;

pub(super) fn of_action(name: &str, action: &Action) -> Option<EventNote> {
    match action {
        Action::DeletePod { pod, reason, .. } => {
            let note = format!("Restarting pod {pod}: {reason}");
            Some(EventNote::normal(Reason::PodRestarted, &note).about(pod))
        }
        Action::Transfer { from, target, .. } => {
            let from = names::pod(name, *from);
            let to = names::pod(name, names::ordinal(*target));
            let note = format!("Transferred leadership from {from} to {to}");
            Some(EventNote::normal(Reason::LeadershipTransferred, &note).about(&to))
        }
        Action::ScaleStatefulSet { replicas: 0 } => {
            let note = "Stopping the last node; all data is retained on the volumes";
            Some(EventNote::normal(Reason::Hibernated, note))
        }
        Action::GrowClaim { claim, size, .. } => {
            let note = format!("Requested expansion of PVC {claim} to {size}");
            Some(EventNote::normal(Reason::GrowingVolume, &note))
        }
        Action::DeleteStatefulSet { .. } => {
            let note = "Deleted the StatefulSet, leaving its pods running, to recreate it with the new \
                 volume size";
            Some(EventNote::normal(Reason::GrowingVolume, note))
        }
        Action::RaiseFeatureLevel { level, .. } => {
            let note = format!(
                "Raised the feature level to {level}; releases that do not support this level \
                 can no longer read the data"
            );
            Some(EventNote::normal(Reason::FeatureLevelRaised, &note))
        }
        Action::AlterTopicPolicies(request) => {
            let note = format!(
                "Changed the topic policies {} to match the spec",
                patterns(request)
            );
            Some(EventNote::normal(Reason::TopicPoliciesChanged, &note))
        }
        Action::Initialize {
            cluster_id, voters, ..
        } => {
            let voters = voter_count(voters.len());
            let note =
                format!("Bootstrapped the quorum for DMQ cluster {cluster_id} with {voters}");
            Some(EventNote::normal(Reason::ClusterBootstrapped, &note))
        }
        _ => None,
    }
}

/// Returns the event for the start or end of a recovery.
pub(super) fn of_recovery(name: &str, action: &Action) -> Option<EventNote> {
    match action {
        Action::BeginOperation(Operation {
            type_: OperationType::Recover,
            pod_name,
            reason,
            ..
        }) => {
            let cause = if reason == REBUILD_REASON {
                "The state was rebuilt from the brokers"
            } else {
                "The quorum lost its majority"
            };
            let note = format!("{cause}. Stopping all pods to recover from the data on {pod_name}");
            Some(EventNote::warning(Reason::RecoveryStarted, &note).about(pod_name))
        }
        Action::EndRecovery { survivor, .. } => {
            let pod = names::pod(name, *survivor);
            let note = format!(
                "Recovered the quorum with {pod} as leader; the other members will rejoin with \
                 empty volumes"
            );
            Some(EventNote::normal(Reason::RecoveryCompleted, &note).about(&pod))
        }
        _ => None,
    }
}

/// Whether a member replacement is in progress, including one that this reconcile started.
pub(super) fn is_replacing(last: &Status, done: &[Action]) -> bool {
    let begun = done.iter().rev().find_map(|action| match action {
        Action::BeginOperation(operation) => Some(operation),
        _ => None,
    });
    let operation = begun.or(last.operation.as_ref());
    operation.is_some_and(|operation| operation.type_ == OperationType::Replace)
}

/// Returns one event for each member that was added, promoted or removed.
pub(super) fn of_members(name: &str, action: &Action, replaces: bool) -> Vec<EventNote> {
    let note = |reason: &Reason, id: u32, what: &str| {
        let pod = names::pod(name, names::ordinal(id));
        EventNote::normal(reason.clone(), &format!("{pod} {what}")).about(&pod)
    };
    let Action::ChangeMembers { change, .. } = action else {
        return Vec::new();
    };
    match change {
        MemberChange::AddObserver(member) => {
            let what =
                "joined as an observer and will be promoted once all new members have caught up";
            vec![note(&Reason::MemberAdded, member.id, what)]
        }
        MemberChange::RemoveObserver(id) => {
            let what = "was removed from the quorum (it was not a voter)";
            vec![note(&Reason::MemberRemoved, *id, what)]
        }
        MemberChange::Voters {
            promoted, removed, ..
        } => {
            let (reason, what) = if replaces {
                let what = "was replaced: it caught up on a new volume and is a voter again";
                (Reason::MemberReplaced, what)
            } else {
                (Reason::MemberPromoted, "was promoted to voter")
            };
            let promoted = promoted.iter().map(|id| note(&reason, *id, what));
            let what = "was removed from the quorum and is no longer a voter";
            let removed = removed.iter();
            let removed = removed.map(|id| note(&Reason::MemberRemoved, *id, what));
            promoted.chain(removed).collect()
        }
    }
}
