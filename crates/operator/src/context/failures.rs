//! Carries each failure over to the next status update, because a reconcile writes the status
//! before it executes the plan.

use std::time::{Duration, Instant};

use dmq_crd::Reason;

use crate::error::Error;
use crate::observed::Problem;
use crate::plan::Report;

/// Why a quorum's last plan could not be executed, if it failed.
#[derive(Debug, Default)]
pub(crate) struct LastFailure(Option<Failure>);

#[derive(Clone, Debug)]
struct Failure {
    problem: Problem,
    is_permanent: bool,
    /// When the current run of consecutive failures started.
    since: Instant,
}

impl LastFailure {
    /// Records the outcome of executing a plan. Conflicts are ignored.
    pub(crate) fn record(&mut self, outcome: &Result<(), Error>) {
        let error = match outcome {
            Ok(()) => {
                self.0 = None;
                return;
            }
            Err(error) if error.is_conflict() => return,
            Err(error) => error,
        };
        let since = self.0.take().map_or_else(Instant::now, |last| last.since);
        self.0 = Some(Failure {
            problem: Problem::new(Reason::ApplyFailed, error.to_string()),
            is_permanent: error.is_permanent(),
            since,
        });
    }

    /// Adds the last failure to the report, and returns whether there was one. A transient failure,
    /// such as an overloaded API server, only counts as stalled after `deadline`. A stall reported
    /// by the plan takes precedence.
    pub(crate) fn add_to(&self, report: &mut Report, deadline: Duration) -> bool {
        let Some(failure) = &self.0 else {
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
}

#[cfg(test)]
mod tests {
    use super::*;

    fn api_error(code: u16, reason: &str) -> Result<(), Error> {
        let mut status = kube::core::response::Status::failure("no such class", reason);
        status.code = code;
        Err(Error::Kube {
            what: "applying StatefulSet meta".to_owned(),
            source: kube::Error::Api(status.boxed()),
        })
    }

    fn reported(last: &LastFailure, deadline: Duration) -> (Option<String>, Option<String>) {
        let mut report = Report::default();
        last.add_to(&mut report, deadline);
        let message = |problem: Option<Problem>| problem.map(|problem| problem.message);
        (message(report.progress), message(report.stalled))
    }

    #[test]
    fn permanent_failure_is_reported_as_stalled_until_the_next_success() {
        let mut last = LastFailure::default();
        last.record(&api_error(422, "Invalid"));
        let expected = Some("error applying StatefulSet meta: no such class".to_owned());
        assert_eq!(reported(&last, Duration::MAX), (expected.clone(), expected));
        last.record(&Ok(()));
        assert_eq!(reported(&last, Duration::ZERO), (None, None));
    }

    #[test]
    fn transient_failure_is_reported_as_stalled_only_after_the_deadline() {
        let mut last = LastFailure::default();
        for _ in 0..9 {
            last.record(&api_error(503, "ServiceUnavailable"));
            let (progress, stalled) = reported(&last, Duration::MAX);
            assert!(progress.is_some() && stalled.is_none());
        }
        assert!(reported(&last, Duration::ZERO).1.is_some());
    }

    #[test]
    fn conflict_is_not_reported_as_failure() {
        let mut last = LastFailure::default();
        last.record(&api_error(409, "Conflict"));
        last.record(&Err(Error::Changed(String::new())));
        assert_eq!(reported(&last, Duration::ZERO), (None, None));
    }
}
