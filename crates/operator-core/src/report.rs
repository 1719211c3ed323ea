//! Derives the custom resource's status and events from the observed state and the plan, using pure
//! functions.
//!
//! The same observation always produces a byte-identical status. Values that change constantly,
//! such as the commit index, replication lag and reconcile time, are exposed as metrics instead, so
//! the operator writes the status only when something has changed.
//!
//! Start with `members` and `inputs` (counts, versions and revisions), then read `condition_rules`
//! and `conditions`, `placement` (Kubernetes nodes), `certificates`, `pod_problems`
//! (troubleshooting hints), `phase` and `events`.

mod brokers;
mod certificates;
mod condition_rules;
mod conditions;
mod events;
mod inputs;
mod kafka;
mod members;
mod phase;
mod placement;
mod pod_problems;
mod projection;
#[cfg(test)]
mod tests;
mod text;

use dmq_api::rest::security::TlsMode;
use dmq_crd::DmqMetadataClusterStatus;
use dmq_crd::names::{self, annotation};
use dmq_crd::status::{Leader, Replacement};

pub use self::brokers::{directory_event, finding_events};
pub use self::certificates::Dates;
pub use self::events::{EventNote, NOTE_MAX, events};
use self::inputs::{Counts, Inputs};
pub use self::text::cut;
use crate::desired;
use crate::observed::{Observed, is_blank};
use crate::plan::Plan;

/// Computes the next status. Anything that cannot be observed now is carried over from
/// `last_status`: the versions of unresponsive members, the last term, condition timestamps and the
/// current operation.
pub fn status(
    observed: &Observed,
    plan: &Plan,
    last_status: Option<&DmqMetadataClusterStatus>,
) -> DmqMetadataClusterStatus {
    let inputs = Inputs::new(observed, plan, last_status);
    let (current_revision, update_revision) = inputs.revisions();
    let quorum = inputs.counts();
    DmqMetadataClusterStatus {
        observed_generation: observed.cluster.metadata.generation,
        phase: Some(phase::phase(&inputs)),
        cluster_id: inputs.cluster_id(),
        leader: leader(&inputs),
        term: inputs.term(),
        membership_index: inputs.membership_index(),
        voters: quorum.map(|counts| counts.voters),
        learners: quorum.map(|counts| counts.learners),
        quorum_size: quorum.map(Counts::quorum_size),
        healthy_voters: quorum.map(|counts| counts.healthy),
        failures_tolerated: quorum.map(|counts| counts.failures_tolerated(inputs.has_leader())),
        replicas: inputs.pods(),
        ready_replicas: inputs.ready_pods(),
        updated_replicas: inputs.updated_pods(),
        selector: Some(names::selector(observed.cluster.instance())),
        version: inputs.version(),
        target_version: inputs.target_version(),
        current_revision,
        update_revision,
        conditions: conditions::conditions(&inputs),
        operation: last_status.and_then(|last| last.operation.clone()),
        replacement: replacement(observed, plan, last_status),
        automatic_replacement: placement::automatic_replacement(observed, plan, last_status),
        spread_pod_uid: placement::spread_pod_uid(observed, plan, last_status),
        recovery_request: recovery_request(observed, last_status),
        operator: last_status.and_then(|last| last.operator.clone()),
        members: inputs.members,
    }
}

/// Returns the member to replace. The entry is kept for as long as the annotation is set, so that
/// the request runs only once. A request that a new resource comes with selects no member.
fn replacement(
    observed: &Observed,
    plan: &Plan,
    last_status: Option<&DmqMetadataClusterStatus>,
) -> Option<Replacement> {
    let next = plan.report.replacement.clone();
    next.or_else(|| {
        let request = observed.cluster.request(annotation::REPLACE)?;
        if !is_blank(last_status) {
            return last_status?.replacement.clone();
        }
        let ordinal: u8 = request.parse().ok()?;
        Some(Replacement {
            pod_name: names::pod(observed.cluster.instance(), ordinal.into()),
            directory_id: String::new(),
            claim_uid: None,
        })
    })
}

/// Returns the recovery request to record as handled. Once there is a leader, the request has been
/// completed or rejected, and it must not fire again if the majority is lost later.
fn recovery_request(
    observed: &Observed,
    last_status: Option<&DmqMetadataClusterStatus>,
) -> Option<String> {
    let request = observed.cluster.annotation(annotation::RECOVER_QUORUM)?;
    let handled = last_status.and_then(|last| last.recovery_request.as_deref());
    let is_handled = observed.leader.is_some() || handled == Some(request) || is_blank(last_status);
    is_handled.then(|| request.to_owned())
}

/// Returns the confirmed leader. `since` is preserved while the node ID and term are unchanged.
fn leader(inputs: &Inputs<'_>) -> Option<Leader> {
    let observed = inputs.observed;
    let leader = observed.leader.as_ref()?;
    let id = i32::try_from(leader.id).ok()?;
    let since = inputs.last_status.and_then(|last| {
        let before = last.leader.as_ref()?;
        (before.id == id && last.term == inputs.term()).then(|| before.since.clone())
    });
    let mut endpoint = desired::rest_url(&observed.cluster, &observed.settings, leader.ordinal());
    let pod = observed.security.pods.get(&leader.ordinal());
    if pod.is_some_and(|pod| pod.clients == TlsMode::Required) {
        endpoint = endpoint.replacen("http:", "https:", 1);
    }
    Some(Leader {
        id,
        endpoint,
        pod_name: inputs.pod_name(leader.ordinal()),
        since: since.unwrap_or_else(|| conditions::seconds(observed.now)),
    })
}
