//! Reads from the observed state whether a recovery was requested and how far it is.
//! [`super::recover`] acts on it.

use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::{self, annotation::RECOVER_QUORUM};
use dmq_crd::status::{Operation, OperationType};

use crate::observed::{CreateOnce, Observed, Recovery, is_initialized};

/// What the annotation asks for.
pub(super) struct Request<'a> {
    /// The whole text.
    pub(super) text: &'a str,
    /// Name of the DMQ cluster.
    pub(super) cluster_id: &'a str,
    /// The pod to go on with; `None` if the text has another form.
    pub(super) ordinal: Option<i32>,
}

impl<'a> Request<'a> {
    /// The request, if there is one.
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

/// How far a recovery is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The pods stop.
    Stopping,
    /// The survivor's volume begins the next incarnation.
    Converting,
    /// The pods start.
    Starting,
}

/// The step of the recovery that is under way, and the ordinal of the survivor.
pub(super) fn step(observed: &Observed) -> Option<(Step, i32)> {
    if observed.leader.is_some() {
        return None;
    }
    let recorded = recorded(observed);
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
    // Pods that run without an operation belong to a quorum that was recovered before, and whose ConfigMap is lost.
    let set = observed.stateful_set.as_ref();
    let is_stopped = set.is_none_or(|set| set.replicas == 0);
    (is_stopped || recorded.is_some()).then_some((Step::Converting, survivor))
}

/// The operation in the status, if it is a recovery.
pub(super) fn recorded(observed: &Observed) -> Option<&Operation> {
    let operation = observed.cluster.status.as_ref()?.operation.as_ref()?;
    (operation.type_ == OperationType::Recover).then_some(operation)
}

fn ordinal(operation: &Operation) -> Option<i32> {
    operation.pod_name.rsplit_once('-')?.1.parse().ok()
}

/// The recovery that began the present incarnation, until a controller of that is confirmed.
pub(super) fn unconfirmed(observed: &Observed) -> Option<&Recovery> {
    let recovery = observed.recovery.as_ref();
    recovery.filter(|_| observed.voters == CreateOnce::Absent)
}

/// Number of pods during a recovery. `None`: there is none.
pub(super) fn pods(observed: &Observed) -> Option<i32> {
    let (step, survivor) = step(observed)?;
    Some(match step {
        Step::Stopping | Step::Converting => 0,
        Step::Starting => observed.cluster.spec.replicas.max(survivor + 1),
    })
}
