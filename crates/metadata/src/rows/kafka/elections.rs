//! What a Kafka cluster stores about unclean elections from feature level 8: whether they compare
//! logs, and how many there were recently.

use std::fmt;

use crate::rows::changes::Change;
use crate::rows::ids::LogTime;
use crate::rows::log_ends::Coverage;
use crate::rows::names::TopicName;
use crate::rows::scope::Scope;

/// The property in [`Scope::Kafka`] that exists, as `true`, while the controller compares logs.
pub(crate) const LOG_COMPARISON: &str = "log.comparison";
/// The property in [`Scope::Kafka`] that exists, as `true`, once a broker has served a comparison.
pub(crate) const COMPARISON_WORKED: &str = "log.comparison.worked";
/// The property in [`Scope::Kafka`] of the form `TIME TOPIC COMPLETE PARTIAL SKIPPED`.
pub(crate) const UNCLEAN_ELECTIONS: &str = "unclean.elections";

/// The unclean elections since the last full day without one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UncleanElections {
    /// In log time, because the wall clock must not affect a decision.
    pub latest_at: LogTime,
    pub latest_topic: TopicName,
    pub counts: ElectionCounts,
}

/// A number of unclean elections for each [`Coverage`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ElectionCounts {
    complete: u64,
    partial: u64,
    skipped: u64,
}

impl UncleanElections {
    pub(super) fn parse(value: &str) -> Option<Self> {
        let mut words = value.split(' ');
        let parsed = Self {
            latest_at: LogTime(words.next()?.parse().ok()?),
            latest_topic: TopicName::parse(words.next()?).ok()?,
            counts: ElectionCounts {
                complete: words.next()?.parse().ok()?,
                partial: words.next()?.parse().ok()?,
                skipped: words.next()?.parse().ok()?,
            },
        };
        words.next().is_none().then_some(parsed)
    }

    pub(crate) fn put(&self) -> Change {
        let (time, topic) = (self.latest_at, &self.latest_topic);
        let ElectionCounts {
            complete,
            partial,
            skipped,
        } = self.counts;
        let value = format!("{time} {topic} {complete} {partial} {skipped}");
        Change::put(Scope::Kafka, UNCLEAN_ELECTIONS, value)
    }
}

impl ElectionCounts {
    pub(crate) fn add(&mut self, coverage: Coverage, elections: u64) {
        let count = match coverage {
            Coverage::Complete => &mut self.complete,
            Coverage::Partial => &mut self.partial,
            Coverage::Skipped => &mut self.skipped,
        };
        *count = count.saturating_add(elections);
    }
}

impl fmt::Display for ElectionCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            (self.complete, "chose the longest log of all replicas"),
            (self.partial, "chose among the replicas that responded"),
            (self.skipped, "did not compare logs"),
        ];
        let parts = parts.iter().filter(|(count, _)| *count > 0);
        let parts: Vec<String> = parts.map(|(count, how)| format!("{count} {how}")).collect();
        f.write_str(&parts.join(", "))
    }
}
