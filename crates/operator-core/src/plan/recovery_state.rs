//! Determines from the observed state whether a recovery was requested and how far it has
//! progressed. [`super::recover`] acts on the result.

use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::{self, annotation::REBUILD_FROM, annotation::RECOVER_QUORUM};
use dmq_crd::status::{Operation, OperationType};

use crate::observed::{CreateOnce, Observed, Recovery, is_initialized};

/// The parsed `dmq.io/recover-quorum` annotation.
pub(super) struct Request<'a> {
    /// The raw annotation value.
    pub(super) text: &'a str,
    pub(super) cluster_id: &'a str,
    /// The pod to recover from, or `None` if the value is malformed.
    pub(super) ordinal: Option<i32>,
}

impl<'a> Request<'a> {
    pub(super) fn of(cluster: &'a DmqMetadataCluster) -> Option<Self> {
        let text = cluster.annotation(RECOVER_QUORUM)?;
        let (cluster_id, ordinal) = text.split_once(':').unwrap_or((text, ""));
        Some(Self {
            text,
            cluster_id: names::bare(cluster_id),
            ordinal: names::bare(ordinal).parse().ok(),
        })
    }
}

/// The parsed `dmq.io/rebuild-from` annotation.
pub(super) struct RebuildRequest<'a> {
    /// The pod whose volume has the rebuilt state. The rebuild deletes it, so the request can neither
    /// run twice nor apply to another quorum.
    pub(super) pod_uid: &'a str,
    /// The number of the rebuilt state's incarnation.
    pub(super) incarnation: u32,
    /// The Unix time after which the state is too old to start with. A request that was left behind
    /// must not replace the quorum at some later election.
    pub(super) deadline: i64,
}

impl<'a> RebuildRequest<'a> {
    /// Returns `None` once the request has started an incarnation.
    pub(super) fn of(observed: &'a Observed) -> Option<Self> {
        let (pod_uid, rest) = observed.cluster.annotation(REBUILD_FROM)?.split_once(':')?;
        let (incarnation, deadline) = rest.split_once(':')?;
        let recovery = observed.recovery.as_ref();
        let is_done = recovery.is_some_and(|it| it.rebuilt_from.as_deref() == Some(pod_uid));
        let incarnation = incarnation.parse().ok().filter(|_| !is_done)?;
        Some(Self {
            pod_uid,
            incarnation,
            deadline: deadline.parse().ok()?,
        })
    }

    /// Returns the request if it is the one that `status.operation` carries out.
    pub(super) fn running(observed: &'a Observed) -> Option<Self> {
        let operation = recorded(observed).filter(|_| unconfirmed(observed).is_none())?;
        Self::of(observed).filter(|request| request.pod_uid == operation.pod_uid)
    }
}

/// The phase of a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The pods are stopping.
    Stopping,
    /// The survivor's volume is being converted to the next incarnation.
    Converting,
    /// The pods are starting.
    Starting,
}

/// Returns the current phase of the recovery and the survivor's ordinal.
pub(super) fn step(observed: &Observed) -> Option<(Step, i32)> {
    let recorded = recorded(observed);
    // A rebuild also replaces a quorum that has a controller, but holds its brokers.
    if RebuildRequest::running(observed).is_some() {
        let survivor = ordinal(recorded?).filter(|it| !observed.has_doomed_log(*it))?;
        return Some((Step::Stopping, survivor));
    }
    if observed.leader.is_some() {
        return None;
    }
    let Some(recovery) = unconfirmed(observed) else {
        let survivor = ordinal(recorded?)?;
        let request = Request::of(&observed.cluster)?;
        let may_stop = request.ordinal == Some(survivor) && !observed.has_doomed_log(survivor);
        return may_stop.then_some((Step::Stopping, survivor));
    };
    let survivor = recovery.survivor;
    let task = observed
        .tasks
        .get(&names::recovery_pod(observed.cluster.instance(), survivor));
    let is_converted = task.is_some_and(|task| task.succeeded)
        || recorded.is_some() && observed.members.values().any(is_initialized);
    if is_converted {
        return Some((Step::Starting, survivor));
    }
    // Pods running without a recorded operation belong to a quorum that was recovered earlier and
    // has since lost its voters ConfigMap.
    let set = observed.stateful_set.as_ref();
    let is_stopped = set.is_none_or(|set| set.replicas == 0);
    (is_stopped || recorded.is_some()).then_some((Step::Converting, survivor))
}

/// Returns `status.operation` if it is a recovery.
pub(super) fn recorded(observed: &Observed) -> Option<&Operation> {
    let operation = observed.cluster.status.as_ref()?.operation.as_ref()?;
    (operation.type_ == OperationType::Recover).then_some(operation)
}

fn ordinal(operation: &Operation) -> Option<i32> {
    operation.pod_name.rsplit_once('-')?.1.parse().ok()
}

/// Returns the recovery that started the current incarnation, until that incarnation has a
/// confirmed controller.
pub(super) fn unconfirmed(observed: &Observed) -> Option<&Recovery> {
    let recovery = observed.recovery.as_ref();
    recovery.filter(|_| observed.voters == CreateOnce::Absent)
}

/// Returns the desired number of pods during a recovery, or `None` if no recovery is in progress.
pub(super) fn pods(observed: &Observed) -> Option<i32> {
    let (step, survivor) = step(observed)?;
    Some(match step {
        Step::Stopping | Step::Converting => 0,
        Step::Starting => observed.cluster.spec.replicas.max(survivor + 1),
    })
}
