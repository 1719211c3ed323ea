//! Computes the phase shown in the STATUS column. Automation should use the conditions instead.
//!
//! The phase describes availability, not whether intervention is needed. A healthy quorum whose
//! scaling request was rejected is `Running`, an available quorum with missing members is
//! `Degraded`, and only an unavailable quorum can be `Failed`.

use dmq_crd::status::Phase;

use super::inputs::Facts;
use super::pod_problems;
use crate::observed::CreateOnce;
use crate::plan::Stage;

pub(super) fn phase(facts: &Facts<'_>) -> Phase {
    match facts.stage() {
        Stage::Deleting => Phase::Deleting,
        Stage::Suspended => Phase::Suspended,
        Stage::Hibernated => Phase::Hibernated,
        Stage::DataLost => Phase::Failed,
        Stage::QuorumLost => Phase::QuorumLost,
        Stage::Recovering => Phase::Recovering,
        Stage::Bootstrapping | Stage::Invalid | Stage::Blocked if !facts.has_leader() => {
            during_bootstrap(facts)
        }
        _ if !facts.has_leader() => Phase::NoLeader,
        Stage::Rolling | Stage::Replacing => Phase::Updating,
        Stage::Scaling => Phase::Scaling,
        _ if is_degraded(facts) => Phase::Degraded,
        _ => Phase::Running,
    }
}

fn during_bootstrap(facts: &Facts<'_>) -> Phase {
    let observed = facts.observed;
    if !pod_problems::stalled(facts).is_empty() {
        Phase::Failed
    } else if observed.identity == CreateOnce::Absent && observed.stateful_set.is_none() {
        Phase::Pending
    } else {
        Phase::Bootstrapping
    }
}

fn is_degraded(facts: &Facts<'_>) -> bool {
    let counts = facts.counts();
    counts.is_none_or(|counts| facts.ready_pods() < counts.voters || !counts.all_healthy())
}
