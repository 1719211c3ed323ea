//! Why a disruptive step cannot be taken now.

use dmq_crd::Reason;

use crate::observed::Problem;

/// Why a roll does not continue.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Blocked {
    /// The roll continues by itself.
    Wait(Problem),
    /// The roll needs a human or a new template.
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
