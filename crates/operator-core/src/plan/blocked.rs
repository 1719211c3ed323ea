//! Reasons why a disruptive step cannot run yet.

use dmq_crd::Reason;

use crate::observed::Problem;

/// Why a rolling update or membership change cannot proceed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Blocked {
    /// Expected to resolve without intervention.
    Wait(Problem),
    /// Requires manual intervention or a new pod template.
    Stop(Problem),
}

impl Blocked {
    pub(super) fn wait(reason: Reason, message: String) -> Self {
        Self::Wait(Problem::new(reason, message))
    }

    pub(super) fn stop(reason: Reason, message: String) -> Self {
        Self::Stop(Problem::new(reason, message))
    }
}
