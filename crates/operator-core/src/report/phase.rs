//! Computes the phase shown in the STATUS column. Automation should use the conditions instead.
//!
//! The phase describes availability, not whether intervention is needed. A healthy quorum whose
//! scaling request was rejected is `Running`, an available quorum with missing members is
//! `Degraded`, and only an unavailable quorum can be `Failed`.

use dmq_crd::status::Phase;

use super::inputs::Inputs;
use super::pod_problems;
use crate::observed::CreateOnce;
use crate::plan::Stage;

pub(super) fn phase(inputs: &Inputs<'_>) -> Phase {
    match inputs.stage() {
        Stage::Deleting => Phase::Deleting,
        Stage::Suspended => Phase::Suspended,
        Stage::Hibernated => Phase::Hibernated,
        Stage::DataLost => Phase::Failed,
        Stage::QuorumLost => Phase::QuorumLost,
        Stage::Recovering => Phase::Recovering,
        Stage::Bootstrapping | Stage::Invalid | Stage::Blocked if !inputs.has_leader() => {
            during_bootstrap(inputs)
        }
        _ if !inputs.has_leader() => Phase::NoLeader,
        Stage::Rolling | Stage::Replacing => Phase::Updating,
        Stage::Scaling => Phase::Scaling,
        _ if is_degraded(inputs) => Phase::Degraded,
        _ => Phase::Running,
    }
}

fn during_bootstrap(inputs: &Inputs<'_>) -> Phase {
    let observed = inputs.observed;
    if !pod_problems::stalled(inputs).is_empty() {
        Phase::Failed
    } else if observed.identity == CreateOnce::Absent && observed.stateful_set.is_none() {
        Phase::Pending
    } else {
        Phase::Bootstrapping
    }
}

fn is_degraded(inputs: &Inputs<'_>) -> bool {
    let counts = inputs.counts();
    counts.is_none_or(|counts| inputs.ready_pods() < counts.voters || !counts.all_healthy())
}
