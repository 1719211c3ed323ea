//! Compares `spec.topicPolicies` with the quorum's policies, for the plan, the status and the
//! `DmqTopic` resources.

use dmq_api::rest::policies::{AlterTopicPoliciesRequest, TopicPolicy};
use dmq_crd::{FeatureLevelRaise, Reason, condition};

use crate::observed::{Observed, Problem};

/// The feature level that introduced topic policies.
const LEVEL: u32 = 11;

/// Why the policies of the spec are not known to be in force.
#[derive(Debug)]
pub(crate) enum Gap {
    /// No controller has reported its policies.
    Unknown,
    Differs(AlterTopicPoliciesRequest),
    /// The feature level is too low, and the operator is going to raise it.
    AwaitsLevel,
    /// The feature level stays too low until the user applies this fix.
    Unsupported(&'static str),
}

impl Gap {
    pub(crate) fn of(observed: &Observed) -> Option<Self> {
        let spec = &observed.cluster.spec;
        let wanted = spec.topic_policies.as_ref()?;
        let leader = observed.leader.as_ref();
        let Some(levels) = leader.and_then(|leader| leader.features.as_ref()) else {
            return Self::unknown(observed);
        };
        if levels.feature_level >= LEVEL {
            return match &leader?.topic_policies {
                Some(current) => changes(wanted, current).map(Self::Differs),
                None => Self::unknown(observed),
            };
        }
        let is_manual = spec.update_strategy.feature_level == FeatureLevelRaise::Manual;
        if wanted.is_empty() {
            // A quorum at this level has no policies.
            None
        } else if levels.supported_max < LEVEL {
            Some(Self::Unsupported("upgrade the nodes to 0.7.0 or later"))
        } else if is_manual && levels.feature_level > 0 {
            // Level 0 is not held back: a new controller sets the first level by itself.
            Some(Self::Unsupported(
                "set `spec.updateStrategy.featureLevel: Automatic`",
            ))
        } else {
            Some(Self::AwaitsLevel)
        }
    }

    /// One missed response does not withdraw what the status has confirmed for this generation.
    fn unknown(observed: &Observed) -> Option<Self> {
        let cluster = &observed.cluster;
        let status = cluster.status.as_ref();
        let stored = status.and_then(|status| status.condition(condition::UP_TO_DATE));
        let is_confirmed = stored.is_some_and(|up_to_date| {
            up_to_date.status == "True"
                && up_to_date.observed_generation == cluster.metadata.generation
        });
        (!is_confirmed).then_some(Self::Unknown)
    }

    pub(crate) fn message(&self) -> String {
        let why = match self {
            Self::Unknown => "no controller has reported its policies".to_owned(),
            Self::Differs(request) => format!("the quorum differs in {}", patterns(request)),
            Self::AwaitsLevel => format!("the feature level has not been raised to {LEVEL} yet"),
            Self::Unsupported(fix) => {
                format!("it needs feature level {LEVEL}. Either {fix}, or remove the field")
            }
        };
        format!("spec.topicPolicies is not in force, because {why}.")
    }
}

/// Returns what keeps the resource from being ready and up to date, if the policies do.
pub(crate) fn pending(observed: &Observed) -> Option<Problem> {
    Gap::of(observed).map(|gap| Problem::new(Reason::TopicPoliciesPending, gap.message()))
}

/// Returns the request that makes `current` equal to `wanted`, or `None` if they are equal.
pub fn changes(
    wanted: &[dmq_crd::TopicPolicy],
    current: &[TopicPolicy],
) -> Option<AlterTopicPoliciesRequest> {
    let mut request = AlterTopicPoliciesRequest::default();
    request.set = wanted.iter().map(to_rest).collect();
    request.set.retain(|policy| !current.contains(policy));
    request.delete = current
        .iter()
        .map(|policy| policy.pattern.clone())
        .collect();
    let is_unwanted = |pattern: &String| wanted.iter().all(|policy| policy.pattern != *pattern);
    request.delete.retain(is_unwanted);
    (!request.set.is_empty() || !request.delete.is_empty()).then_some(request)
}

/// Lists the patterns of the policies that a request changes.
pub fn patterns(request: &AlterTopicPoliciesRequest) -> String {
    let set = request.set.iter().map(|policy| &policy.pattern);
    let all = set.chain(&request.delete);
    let quoted: Vec<String> = all.map(|pattern| format!("'{pattern}'")).collect();
    quoted.join(", ")
}

fn to_rest(wanted: &dmq_crd::TopicPolicy) -> TopicPolicy {
    let mut policy = TopicPolicy::default();
    policy.pattern.clone_from(&wanted.pattern);
    policy.min_replicas = wanted.min_replicas.map(i32::unsigned_abs);
    policy.min_insync_replicas = wanted.min_insync_replicas.map(i32::unsigned_abs);
    policy.min_retention_ms = wanted.min_retention_ms.map(i64::unsigned_abs);
    policy.max_partitions = wanted.max_partitions.map(i32::unsigned_abs);
    policy.protected = wanted.protected;
    policy.deletion_delay_ms = wanted.deletion_delay_ms.map(i64::unsigned_abs);
    policy
}
