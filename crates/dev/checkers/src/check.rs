//! Runs the witness and black-box checks on a chaos history and summarises the results.

use std::fmt;
use std::time::Duration;

use dmq_metadata::ClusterId;

use super::log::CommittedLog;
use super::{blackbox, witness};
use crate::operation::Operation;

/// The results of both checks.
#[derive(Clone, Debug, Default)]
pub struct CheckReport {
    /// The check against the log.
    pub witness: witness::Verdict,
    /// The check that does not use the log.
    pub blackbox: blackbox::Verdict,
}

/// Runs the witness check on the log up to `commit`, then the black-box check for at most `budget`.
pub fn check_history(
    history: &[Operation],
    log: &CommittedLog,
    cluster: &ClusterId,
    commit: u64,
    budget: Duration,
) -> CheckReport {
    CheckReport {
        witness: witness::check(history, log, cluster, commit),
        blackbox: blackbox::check(history, budget),
    }
}

impl CheckReport {
    /// Returns all violations, including objects whose search timed out, since they have not been
    /// shown to be correct.
    pub fn violations(&self) -> Vec<String> {
        let undecided = self
            .blackbox
            .undecided
            .iter()
            .map(|object| format!("search timed out: {object}"));
        let mut all = self.witness.violations.clone();
        all.extend(self.blackbox.violations.iter().cloned());
        all.extend(undecided);
        all
    }
}

impl fmt::Display for CheckReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (witness, blackbox) = (&self.witness, &self.blackbox);
        write!(
            f,
            "witness: {} responses checked, unknown outcomes: {} applied and {} not applied, {} \
             deduplicated; black box: {} objects, {} operations, {} undecided; {} violations",
            witness.checked,
            witness.unknown.0,
            witness.unknown.1,
            witness.repeated,
            blackbox.objects,
            blackbox.operations,
            blackbox.undecided.len(),
            witness.violations.len() + witness.more + blackbox.violations.len(),
        )
    }
}
