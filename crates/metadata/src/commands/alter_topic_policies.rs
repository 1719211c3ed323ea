//! `ALTER_TOPIC_POLICIES` sets and deletes topic policies. It changes no topic.

use super::body::Body;
use super::decision::{Context, Decision, count, repeated};
use crate::rows::changes::Change;
use crate::rows::policy::TopicPolicy;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::Reply;
use crate::rows::scope::Scope;
use crate::rows::wire::wire_struct;

/// The most policies of a cluster. Every change to a topic is matched against all of them.
pub const TOPIC_POLICIES_MAX: usize = 100;

/// A set of changes that is applied atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AlterTopicPolicies {
    /// Each replaces the policy with the same pattern.
    pub set: Vec<TopicPolicy>,
    /// The patterns of the policies to delete. They need not exist.
    pub delete: Vec<String>,
}

impl Body for AlterTopicPolicies {
    fn check(&self) -> Result<(), Rejection> {
        check_count("set", self.set.len())?;
        check_count("delete", self.delete.len())?;
        self.set.iter().try_for_each(TopicPolicy::check)?;
        let patterns = self.set.iter().map(|policy| &policy.pattern);
        repeated(patterns.chain(&self.delete)).map_or(Ok(()), |pattern| {
            let (code, rule) = (RejectionCode::InvalidRequest, "it is listed more than once");
            Err(Rejection::new(code, "pattern", pattern, rule))
        })
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let set = vec![TopicPolicy {
            pattern: "prod-*".to_owned(),
            min_replicas: Some(3),
            min_insync_replicas: Some(2),
            min_retention_ms: Some(86_400_000),
            max_partitions: Some(100),
            protected: Some(true),
            deletion_delay_ms: Some(3_600_000),
        }];
        let delete = vec!["orders".to_owned()];
        Some((Self { set, delete }, Reply::ConfigsAltered(2)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let mut alter = Self::example()?.0;
        if rng.once_in(2) {
            alter.delete = vec![alter.set.pop()?.pattern];
        }
        Some(alter)
    }
}

impl AlterTopicPolicies {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let stored = |pattern: &str| context.image.property(&Scope::TopicPolicies, pattern);
        let deleted = self
            .delete
            .iter()
            .filter(|pattern| stored(pattern).is_some());
        let keys = deleted.map(|pattern| Scope::TopicPolicies.key(pattern));
        let mut changes: Vec<Change> = keys.map(Change::DeleteProperty).collect();
        let mut total = context.image.configs_in(&Scope::TopicPolicies).count() - changes.len();
        for row in self.set.iter().map(TopicPolicy::row) {
            total += usize::from(stored(&row.name).is_none());
            if stored(&row.name) != Some(&row.value) {
                changes.push(Change::PutProperty(row.into()));
            }
        }
        check_count("set", total)?;
        Ok(Decision::new(
            Reply::ConfigsAltered(count(changes.len())),
            changes,
        ))
    }
}

fn check_count(field: &str, policies: usize) -> Result<(), Rejection> {
    if policies <= TOPIC_POLICIES_MAX {
        return Ok(());
    }
    let value = format!("{policies} policies");
    let rule = format!("a cluster can have at most {TOPIC_POLICIES_MAX}");
    Err(Rejection::new(
        RejectionCode::InvalidRequest,
        field,
        value,
        &rule,
    ))
}

wire_struct! { AlterTopicPolicies = AlterTopicPolicies { set, delete } }
