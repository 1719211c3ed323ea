//! What users read: the status of the object and the Events on it, made from what was observed and planned. Pure functions.
//!
//! The same observation gives the same status, byte for byte. The status has no index, no lag and no time of a pass, so the
//! operator writes it only when something has changed. Figures that change all the time are metrics.
//!
//! Reading order: `members` (the rows), `facts` (counts, versions, revisions), `verdict` and `conditions` (what that means),
//! `placement` (machines), `certificates`, `advice` (what a user can do), `phase` (the state in one word), `events` (what changed).

mod advice;
mod certificates;
mod conditions;
mod events;
mod facts;
mod members;
mod phase;
mod placement;
mod projection;
#[cfg(test)]
mod tests;
mod text;
mod verdict;

use dmq_api::rest::security::TlsMode;
use dmq_crd::DmqMetadataClusterStatus;
use dmq_crd::names::{self, annotation};
use dmq_crd::status::{Leader, Replacement};

pub use self::certificates::Dates;
pub use self::events::{EventNote, NOTE_MAX, events};
use self::facts::{Counts, Facts};
pub use self::text::cut;
use crate::desired;
use crate::observed::Observed;
use crate::plan::Plan;

/// The next status of the object. `last_status` is the stored one. It keeps what cannot be observed now: versions of silent
/// members, the last term, the times of conditions, the operation.
pub fn status(
    observed: &Observed,
    plan: &Plan,
    last_status: Option<&DmqMetadataClusterStatus>,
) -> DmqMetadataClusterStatus {
    let facts = Facts::new(observed, plan, last_status);
    let (current_revision, update_revision) = facts.revisions();
    let quorum = facts.counts();
    DmqMetadataClusterStatus {
        observed_generation: observed.cluster.metadata.generation,
        phase: Some(phase::phase(&facts)),
        cluster_id: facts.cluster_id(),
        leader: leader(&facts),
        term: facts.term(),
        membership_index: facts.membership_index(),
        voters: quorum.map(|counts| counts.voters),
        learners: quorum.map(|counts| counts.learners),
        quorum_size: quorum.map(Counts::quorum_size),
        healthy_voters: quorum.map(|counts| counts.healthy),
        failures_tolerated: quorum.map(|counts| counts.failures_tolerated(facts.has_leader())),
        replicas: facts.pods(),
        ready_replicas: facts.ready_pods(),
        updated_replicas: facts.updated_pods(),
        selector: Some(names::selector(observed.cluster.instance())),
        version: facts.version(),
        target_version: facts.target_version(),
        current_revision,
        update_revision,
        conditions: conditions::conditions(&facts),
        operation: last_status.and_then(|last| last.operation.clone()),
        replacement: replacement(observed, plan, last_status),
        automatic_replacement: placement::automatic_replacement(observed, plan, last_status),
        spread_pod_uid: placement::spread_pod_uid(observed, last_status),
        recovery_request: recovery_request(observed, last_status),
        operator: last_status.and_then(|last| last.operator.clone()),
        members: facts.members,
    }
}

/// The member that is to be replaced. It is kept after that, as long as the request stands, so that the request is done only once.
fn replacement(
    observed: &Observed,
    plan: &Plan,
    last_status: Option<&DmqMetadataClusterStatus>,
) -> Option<Replacement> {
    let next = plan.report.replacement.clone();
    next.or_else(|| {
        observed.cluster.annotation(annotation::REPLACE)?;
        last_status?.replacement.clone()
    })
}

/// The request to recover the quorum, once a controller leads: it was carried out or refused. It must not count again when the
/// majority is lost another time.
fn recovery_request(
    observed: &Observed,
    last_status: Option<&DmqMetadataClusterStatus>,
) -> Option<String> {
    let request = observed.cluster.annotation(annotation::RECOVER_QUORUM)?;
    let answered = last_status.and_then(|last| last.recovery_request.as_deref());
    // An object that is created with a request was made from the copy of another one.
    let is_answered =
        observed.leader.is_some() || answered == Some(request) || last_status.is_none();
    is_answered.then(|| request.to_owned())
}

/// The confirmed leader. `since` stays the same while node id and term do.
fn leader(facts: &Facts<'_>) -> Option<Leader> {
    let observed = facts.observed;
    let leader = observed.leader.as_ref()?;
    let id = i32::try_from(leader.id).ok()?;
    let since = facts.last_status.and_then(|last| {
        let before = last.leader.as_ref()?;
        (before.id == id && last.term == facts.term()).then(|| before.since.clone())
    });
    let mut endpoint = desired::rest_url(&observed.cluster, &observed.settings, leader.ordinal());
    let pod = observed.security.pods.get(&leader.ordinal());
    if pod.is_some_and(|pod| pod.clients == TlsMode::Required) {
        endpoint = endpoint.replacen("http:", "https:", 1);
    }
    Some(Leader {
        id,
        endpoint,
        pod_name: facts.pod_name(leader.ordinal()),
        since: since.unwrap_or_else(|| conditions::seconds(observed.now)),
    })
}
