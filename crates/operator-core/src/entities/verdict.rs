//! The outcome of reconciling a topic or a user, and the conditions that report it.

use dmq_api::problem::Problem;
use dmq_api::status::Code;
use dmq_crd::condition::{BROKERS_READY, READY, RECONCILING, STALLED};
use dmq_crd::{DmqMetadataCluster, Readiness};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use crate::report::cut;

const MESSAGE_MAX: usize = 2_048;

/// The reasons of the conditions. The manual explains each.
pub mod reason {
    pub const IN_SYNC: &str = "InSync";
    pub const QUORUM_UNAVAILABLE: &str = "QuorumUnavailable";
    pub const ACCEPTED: &str = "Accepted";
    pub const RETRYING: &str = "Retrying";
    pub const WAITING_FOR_BROKERS: &str = "WaitingForBrokers";
    pub const WAITING_FOR_SECRET: &str = "WaitingForSecret";
    pub const CHANGING_REPLICAS: &str = "ChangingReplicas";
    pub const DELETING: &str = "Deleting";
    pub const PROTECTED: &str = "Protected";
    pub const REJECTED: &str = "Rejected";
    pub const NOT_ALLOWED: &str = "NotAllowed";
    pub const NO_AUTHORIZER: &str = "NoAuthorizer";
    pub const CONFLICT: &str = "Conflict";
    pub const HANDOVER: &str = "Handover";
    pub const UNCONFIRMED: &str = "Unconfirmed";
    pub const JOB_STOPPED: &str = "JobStopped";
    pub const TOPIC_LOST: &str = "TopicLost";
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The spec is in effect.
    Ready,
    /// It is expected to take effect without help.
    Reconciling,
    /// Somebody has to act.
    Stalled,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    pub progress: Progress,
    pub reason: &'static str,
    pub message: String,
}

impl Verdict {
    pub fn ready() -> Self {
        Self::new(Progress::Ready, reason::IN_SYNC, "The spec is in effect")
    }

    pub fn reconciling(reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(Progress::Reconciling, reason, message)
    }

    pub fn stalled(reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(Progress::Stalled, reason, message)
    }

    fn new(progress: Progress, reason: &'static str, message: impl Into<String>) -> Self {
        Self {
            progress,
            reason,
            message: message.into(),
        }
    }

    /// Reports an error of the controller in its own words.
    pub fn of_problem(problem: &Problem, cluster: &DmqMetadataCluster) -> Self {
        let message = format!("{}: {}", problem.code, problem.detail);
        let is = |code: Code| problem.code == code.row().name;
        let brokers = (cluster.status.as_ref()).and_then(|it| it.condition(BROKERS_READY));
        // Helm and Flux give up on a stalled resource, although more brokers may be starting.
        if is(Code::InvalidReplicationFactor) && brokers.is_none_or(|it| it.status != "True") {
            Self::reconciling(reason::WAITING_FOR_BROKERS, message)
        } else if problem.retriable || problem.outcome_unknown || is(Code::TopicAlreadyExists) {
            Self::reconciling(reason::RETRYING, message)
        } else {
            Self::stalled(reason::REJECTED, message)
        }
    }

    /// Replaces the conditions. One that has not flipped keeps its time.
    pub fn report(&self, readiness: &mut Readiness, generation: Option<i64>, now: &Time) {
        let condition = |type_: &str, status: &str| {
            let mut before = readiness.conditions.iter();
            let same = before.find(|it| it.type_ == type_ && it.status == status);
            Condition {
                type_: type_.to_owned(),
                status: status.to_owned(),
                reason: self.reason.to_owned(),
                message: cut(&self.message, MESSAGE_MAX),
                observed_generation: generation,
                last_transition_time: same.map_or(now, |it| &it.last_transition_time).clone(),
            }
        };
        readiness.conditions = match self.progress {
            Progress::Ready => vec![condition(READY, "True")],
            Progress::Reconciling => {
                vec![condition(READY, "False"), condition(RECONCILING, "True")]
            }
            Progress::Stalled => vec![condition(READY, "False"), condition(STALLED, "True")],
        };
        readiness.observed_generation = generation;
    }
}
