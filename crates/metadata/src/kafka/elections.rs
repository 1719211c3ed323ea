//! What a Kafka cluster stores about unclean elections from feature level 8: whether they compare
//! logs, and how many there were recently.

use std::collections::BTreeMap;
use std::fmt;

use crate::changes::Change;
use crate::command::{Command, SetLogComparison};
use crate::envelope::Envelope;
use crate::ids::{FeatureLevel, LogTime};
use crate::image::Image;
use crate::longest_log::Coverage;
use crate::names::TopicName;
use crate::partition::{LeaderRecovery, PartitionKey};
use crate::scope::Scope;

/// The property in [`Scope::Kafka`] that exists, as `true`, while the controller compares logs.
pub(crate) const LOG_COMPARISON: &str = "log.comparison";
/// The property in [`Scope::Kafka`] that exists, as `true`, once a broker has served a comparison.
pub(crate) const COMPARISON_WORKED: &str = "log.comparison.worked";
/// The property in [`Scope::Kafka`] of the form `TIME TOPIC COMPLETE PARTIAL SKIPPED`.
pub(crate) const UNCLEAN_ELECTIONS: &str = "unclean.elections";

const RECENT_MS: u64 = 24 * 60 * 60 * 1_000;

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

impl Image {
    /// Whether unclean elections wait for the controller to compare the replicas' logs.
    pub fn compares_logs(&self) -> bool {
        self.kafka().compares_logs
    }

    /// Returns what is stored about the controller's connection to the brokers.
    pub fn log_comparison(&self) -> SetLogComparison {
        SetLogComparison {
            enabled: self.kafka().compares_logs,
            has_worked: self.kafka().has_comparison_worked,
        }
    }

    /// Returns `None` unless the latest unclean election was less than a day before `now`.
    pub fn recent_unclean_elections(&self, now: LogTime) -> Option<&UncleanElections> {
        let recorded = self.kafka().unclean_elections.as_deref();
        recorded.filter(|it| now.0.saturating_sub(it.latest_at.0) < RECENT_MS)
    }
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

/// Whether the cluster stores how its unclean elections were decided.
pub(crate) fn are_counted(image: &Image) -> bool {
    image.serves_kafka() && image.feature_level() >= FeatureLevel::LONGEST_LOG
}

/// Returns the partitions that have an unclean election among `changes`, and how it was decided.
pub(crate) fn unclean(
    image: &Image,
    command: &Command,
    changes: &[Change],
) -> BTreeMap<PartitionKey, Coverage> {
    let mut compared = None;
    let elected = changes.iter().filter_map(|change| match change {
        Change::PutPartition(new) if new.recovery == LeaderRecovery::Recovering => {
            let old = image.partition(new.topic_id, new.partition_id)?;
            new.is_unclean_successor_of(old).then_some(old)
        }
        _ => None,
    });
    let decided = elected.map(|old| {
        let compared = compared.get_or_insert_with(|| coverages(image, command.clone()));
        let coverage = match compared.get(&old.key()) {
            Some(coverage) => *coverage,
            None if old.replicas.len() == 1 => Coverage::Complete,
            None => Coverage::Skipped,
        };
        (old.key(), coverage)
    });
    // A batch can write a partition more than once.
    decided.collect()
}

/// Returns the change that counts the unclean elections among `changes`, if there are any.
pub(crate) fn record(image: &Image, envelope: &Envelope, changes: &[Change]) -> Option<Change> {
    if !are_counted(image) {
        return None;
    }
    let elected = unclean(image, &envelope.command, changes);
    let (topic, _) = elected.keys().next_back()?;
    let (now, topic) = (image.log_time(), &image.topic_by_id(*topic)?.name);
    let earlier = image.recent_unclean_elections(now);
    let mut counts = earlier.map_or_default(|it| it.counts);
    for coverage in elected.values() {
        counts.add(*coverage, 1);
    }
    let ElectionCounts {
        complete,
        partial,
        skipped,
    } = counts;
    let value = format!("{now} {topic} {complete} {partial} {skipped}");
    Some(Change::put(Scope::Kafka, UNCLEAN_ELECTIONS, value))
}

fn coverages(image: &Image, mut command: Command) -> BTreeMap<PartitionKey, Coverage> {
    let mut found = BTreeMap::new();
    for update in command.elections_mut() {
        if let Some(choice) = update.election.choice()
            && let Some(topic) = image.topic(&update.topic)
        {
            found.insert((topic.id, update.partition_id), choice.coverage);
        }
    }
    found
}
