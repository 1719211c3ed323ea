//! Carries each failure over to the next status update, because a reconcile writes the status
//! before it executes the plan.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use dmq_crd::Reason;

use crate::error::Error;
use crate::key::Key;
use crate::observed::Problem;
use crate::plan::Report;

/// The last failure of each custom resource whose plan could not be executed.
#[derive(Debug, Default)]
pub struct Failures(Mutex<HashMap<Key, Failure>>);

#[derive(Clone, Debug)]
struct Failure {
    problem: Problem,
    is_permanent: bool,
    /// When the current run of consecutive failures started.
    since: Instant,
}

impl Failures {
    /// Records the outcome of executing a plan. Conflicts are ignored.
    pub fn record(&self, key: &Key, outcome: &Result<(), Error>) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let error = match outcome {
            Ok(()) => {
                all.remove(key);
                return;
            }
            Err(error) if error.is_conflict() => return,
            Err(error) => error,
        };
        let since = all
            .get(key)
            .map_or_else(Instant::now, |failure| failure.since);
        let failure = Failure {
            problem: Problem::new(Reason::ApplyFailed, error.to_string()),
            is_permanent: error.is_permanent(),
            since,
        };
        all.insert(key.clone(), failure);
    }

    /// Adds the last failure to the report, and returns whether there was one. A transient failure,
    /// such as an overloaded API server, only counts as stalled after `deadline`. A stall reported
    /// by the plan takes precedence.
    pub fn add_to(&self, report: &mut Report, key: &Key, deadline: Duration) -> bool {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(failure) = all.get(key) else {
            return false;
        };
        report.progress = Some(failure.problem.clone());
        if failure.is_permanent || failure.since.elapsed() >= deadline {
            report
                .stalled
                .get_or_insert_with(|| failure.problem.clone());
        }
        true
    }

    pub fn forget(&self, key: &Key) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key() -> Key {
        Key {
            namespace: "n".to_owned(),
            name: "meta".to_owned(),
        }
    }

    fn api_error(code: u16, reason: &str) -> Result<(), Error> {
        let mut status = kube::core::response::Status::failure("no such class", reason);
        status.code = code;
        Err(Error::Kube {
            what: "applying StatefulSet meta".to_owned(),
            source: kube::Error::Api(status.boxed()),
        })
    }

    fn reported(failures: &Failures, deadline: Duration) -> (Option<String>, Option<String>) {
        let mut report = Report::default();
        failures.add_to(&mut report, &key(), deadline);
        let message = |problem: Option<Problem>| problem.map(|problem| problem.message);
        (message(report.progress), message(report.stalled))
    }

    #[test]
    fn permanent_failure_is_reported_as_stalled_until_the_next_success() {
        let failures = Failures::default();
        failures.record(&key(), &api_error(422, "Invalid"));
        let expected = Some("error applying StatefulSet meta: no such class".to_owned());
        assert_eq!(
            reported(&failures, Duration::MAX),
            (expected.clone(), expected)
        );
        failures.record(&key(), &Ok(()));
        assert_eq!(reported(&failures, Duration::ZERO), (None, None));
    }

    #[test]
    fn transient_failure_is_reported_as_stalled_only_after_the_deadline() {
        let failures = Failures::default();
        for _ in 0..9 {
            failures.record(&key(), &api_error(503, "ServiceUnavailable"));
            let (progress, stalled) = reported(&failures, Duration::MAX);
            assert!(progress.is_some() && stalled.is_none());
        }
        assert!(reported(&failures, Duration::ZERO).1.is_some());
    }

    #[test]
    fn conflict_is_not_reported_as_failure() {
        let failures = Failures::default();
        failures.record(&key(), &api_error(409, "Conflict"));
        failures.record(&key(), &Err(Error::Changed(String::new())));
        assert_eq!(reported(&failures, Duration::ZERO), (None, None));
    }
}
