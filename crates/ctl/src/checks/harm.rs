//! Decides which changes to topics destroy records or are hard to undo. Nothing here does I/O.

use dmq_api::rest::topics::TopicSummary;

use crate::output::{counted, exact_period};

/// Kafka's internal topics, and what is lost with each.
const INTERNAL_TOPICS: [(&str, &str); 4] = [
    (
        "__consumer_offsets",
        "the committed offsets of all consumer groups",
    ),
    ("__transaction_state", "the state of all transactions"),
    ("__share_group_state", "the progress of all share groups"),
    (
        "__remote_log_metadata",
        "the locations of all records in tiered storage",
    ),
];
/// Kafka finds the state of a group or transaction by hashing its ID over these topics' partitions.
const COORDINATOR_TOPICS: [&str; 3] = [
    "__consumer_offsets",
    "__share_group_state",
    "__transaction_state",
];
/// Growth by this factor is more likely a typing error than a plan.
const GROWTH_FACTOR: u32 = 10;

/// An effect of a change that needs a confirmation.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Harm {
    pub(super) description: String,
    pub(super) risks_records: bool,
}

/// The effective value of a config before and after a change.
#[derive(Debug, Default)]
pub(crate) struct Change {
    pub(crate) name: String,
    pub(crate) old: String,
    pub(crate) new: String,
}

/// The configs that can do harm, of a topic or of the brokers that topics inherit them from.
#[derive(Debug, Default)]
pub(crate) struct ConfigChanges {
    pub(crate) cleanup_policy: Change,
    pub(crate) retention_ms: Change,
    pub(crate) retention_bytes: Change,
    pub(crate) min_isr: Change,
}

impl Harm {
    fn to_records(description: String) -> Self {
        Self {
            description,
            risks_records: true,
        }
    }

    fn to_clients(description: String) -> Self {
        Self {
            description,
            risks_records: false,
        }
    }
}

pub(crate) fn of_deletion(topic: &str, partitions: u32, delay_ms: u64) -> Harm {
    let destruction = destruction(topic, partitions);
    Harm::to_records(match delay_ms {
        0 => format!("deleting {destruction}"),
        _ => format!(
            "deleting {destruction} after {}, and stops its clients now",
            exact_period(delay_ms)
        ),
    })
}

pub(crate) fn of_purge(topic: &str, partitions: u32) -> Harm {
    Harm::to_records(format!("purging {}", destruction(topic, partitions)))
}

fn destruction(topic: &str, partitions: u32) -> String {
    let internal = INTERNAL_TOPICS.iter().find(|(name, _)| *name == topic);
    let loss = internal.map_or("all its records", |(_, loss)| loss);
    let partitions = counted(partitions, "partition");
    format!("topic {topic} ({partitions}) destroys {loss}")
}

pub(crate) fn is_coordinator_topic(topic: &str) -> bool {
    COORDINATOR_TOPICS.contains(&topic)
}

pub(crate) fn of_growth(topic: &str, old: u32, new: u32) -> Option<Harm> {
    let effect = if new > old && is_coordinator_topic(topic) {
        "Kafka will no longer find the state stored in it"
    } else if new >= old.saturating_mul(GROWTH_FACTOR) {
        "keys will map to other partitions"
    } else {
        return None;
    };
    Some(Harm::to_clients(format!(
        "topic {topic} goes from {old} to {new} partitions, which cannot be undone, and {effect}"
    )))
}

pub(crate) fn of_replication_factor(topic: &str, old: usize, new: u32) -> Option<Harm> {
    (new == 1 && old > 1).then(|| {
        Harm::to_records(format!(
            "topic {topic} goes from {old} replicas to 1, so one failed disk loses records"
        ))
    })
}

impl ConfigChanges {
    /// Whether the changes can harm any topic. If not, the caller need not read the topics.
    pub(crate) fn may_harm(&self) -> bool {
        self.cleanup_policy.old != self.cleanup_policy.new
            || self.retention_ms.lowers_limit()
            || self.retention_bytes.lowers_limit()
            || self.raised_min_isr().is_some()
    }

    pub(crate) fn of_topic(&self, topic: &str, replicas: u32) -> Vec<Harm> {
        let subject = format!("topic {topic}");
        // No retention limit applies to a topic that is only compacted.
        let mut harms = self.losses(&subject, includes(&self.cleanup_policy.new, "delete"));
        if self.raised_min_isr().is_some_and(|least| least > replicas) {
            let excess = format!("its replication factor of {replicas}");
            harms.push(self.blocked_writes(&subject, &excess));
        }
        harms
    }

    /// Assumes that each of `topics` inherits the configs of `brokers`, and may have any policy.
    pub(crate) fn of_defaults(&self, brokers: &str, topics: &[TopicSummary]) -> Vec<Harm> {
        if topics.is_empty() {
            return Vec::new();
        }
        let subject = format!("{brokers}, for every topic without its own value");
        let mut harms = self.losses(&subject, true);
        let least = self.raised_min_isr().unwrap_or(0);
        let is_small = |topic: &&TopicSummary| topic.replication_factor < least;
        if let Some(example) = topics.iter().find(is_small) {
            let excess = format!(
                "the replication factor of {} ({} has {})",
                counted(topics.iter().filter(is_small).count(), "topic"),
                example.topic_name,
                example.replication_factor
            );
            harms.push(self.blocked_writes(&subject, &excess));
        }
        harms
    }

    fn losses(&self, subject: &str, has_retention: bool) -> Vec<Harm> {
        let mut losses = Vec::new();
        let mut add = |change: &Change, show: fn(&str) -> String, effect: &str| {
            let change = change.describe(show);
            losses.push(Harm::to_records(format!("{subject}: {change}, {effect}")));
        };
        let Change { old, new, .. } = &self.cleanup_policy;
        if includes(old, "compact") && !includes(new, "compact") {
            let effect = "which ends compaction, so the latest record of a key is no longer kept";
            add(&self.cleanup_policy, str::to_owned, effect);
        } else if !includes(old, "delete") && includes(new, "delete") {
            let effect = "so the retention limits start to delete records";
            add(&self.cleanup_policy, str::to_owned, effect);
        } else if !includes(old, "compact") && includes(new, "compact") {
            let effect = "so all but the latest record of each key are deleted";
            add(&self.cleanup_policy, str::to_owned, effect);
        }
        if has_retention && self.retention_ms.lowers_limit() {
            add(
                &self.retention_ms,
                show_time,
                "so older records are deleted",
            );
        }
        if has_retention && self.retention_bytes.lowers_limit() {
            let effect = "so the oldest records of larger partitions are deleted";
            add(&self.retention_bytes, show_size, effect);
        }
        losses
    }

    fn raised_min_isr(&self) -> Option<u32> {
        let old: u32 = self.min_isr.old.parse().unwrap_or(1);
        self.min_isr.new.parse().ok().filter(|new| *new > old)
    }

    fn blocked_writes(&self, subject: &str, excess: &str) -> Harm {
        let change = self.min_isr.describe(str::to_owned);
        Harm::to_clients(format!(
            "{subject}: {change}, above {excess}, so writes with acks=all can fail"
        ))
    }
}

impl Change {
    fn lowers_limit(&self) -> bool {
        limit(&self.new).is_some_and(|new| limit(&self.old).is_none_or(|old| new < old))
    }

    fn describe(&self, show: fn(&str) -> String) -> String {
        let (old, new) = (show(&self.old), show(&self.new));
        format!("{} goes from {old} to {new}", self.name)
    }
}

/// Parses a retention limit. A negative one is unlimited.
fn limit(value: &str) -> Option<u64> {
    u64::try_from(value.parse::<i64>().ok()?).ok()
}

fn show_time(value: &str) -> String {
    let meaning = limit(value).map_or_else(|| "unlimited".to_owned(), exact_period);
    format!("{value} ({meaning})")
}

fn show_size(value: &str) -> String {
    limit(value).map_or_else(|| format!("{value} (unlimited)"), |bytes| bytes.to_string())
}

fn includes(cleanup_policy: &str, action: &str) -> bool {
    let mut actions = cleanup_policy.split(',');
    actions.any(|word| word.trim().eq_ignore_ascii_case(action))
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    /// Parses the cleanup policy, both limits and the minimum ISR, each as `OLD>NEW` or one value.
    fn changes(text: &str) -> ConfigChanges {
        let mut words = text.split(' ');
        let mut next = |name: &str| {
            let word = words.next().unwrap();
            let (old, new) = word.split_once('>').unwrap_or((word, word));
            let [name, old, new] = [name, old, new].map(str::to_owned);
            Change { name, old, new }
        };
        ConfigChanges {
            cleanup_policy: next("policy"),
            retention_ms: next("ms"),
            retention_bytes: next("bytes"),
            min_isr: next("isr"),
        }
    }

    #[test]
    fn harmful_config_change_names_the_old_and_the_new_value() {
        for (text, part) in [
            ("delete 604800000>7 -1 1", "604800000 (7d) to 7 (7ms)"),
            ("delete -1>0 -1 1", "ms goes from -1 (unlimited) to 0"),
            ("delete 5 -1>100 1", "bytes goes from -1 (unlimited) to 100"),
            ("compact>delete 5 -1 1", "ends compaction"),
            ("compact,delete>delete 5 -1 1", "ends compaction"),
            ("delete>compact 5 -1 1", "all but the latest"),
            ("compact>compact,delete 5 -1 1", "start to delete"),
            (
                "delete 5 -1 1>3",
                "1 to 3, above its replication factor of 2",
            ),
        ] {
            let (changes, topic) = (changes(text), "t");
            let harms = changes.of_topic(topic, 2);
            assert!(changes.may_harm() && harms.len() == 1, "{text}: {harms:?}");
            assert!(harms[0].description.contains(part), "{harms:?}");
        }
    }

    #[test]
    fn config_change_that_keeps_records_and_writes_is_harmless() {
        for text in [
            "delete 5>6 7>-1 1>2",
            "delete 5>-1 7 4>3",
            "compact 5>1 7>1 3",
            "compact,delete>compact 5 -1 1",
        ] {
            assert_eq!(changes(text).of_topic("t", 2), [], "{text}");
        }
    }

    #[test]
    fn default_is_harmful_only_if_a_topic_can_inherit_it() {
        let changes = changes("compact 5>1 -1 1>2");
        assert_eq!(changes.of_defaults("brokers", &[]), []);
        let topics = [3, 1].map(|replication_factor| TopicSummary {
            topic_name: format!("t{replication_factor}"),
            topic_id: Uuid::nil(),
            num_partitions: 1,
            replication_factor,
        });
        assert_eq!(changes.of_defaults("brokers", &topics[..1]).len(), 1);
        let harms = changes.of_defaults("brokers", &topics);
        assert!(harms[1].description.contains("1 topic (t1 has 1)"));
    }

    #[test]
    fn growth_is_harmful_from_tenfold_or_for_a_coordinator_topic() {
        assert!(of_growth("t", 3, 29).is_none() && of_growth("t", 3, 30).is_some());
        assert!(of_growth("__consumer_offsets", 50, 50).is_none());
        assert!(of_growth("__consumer_offsets", 50, 51).is_some());
    }

    #[test]
    fn replication_factor_is_harmful_only_if_it_drops_to_one() {
        let is_harmful = |(old, new)| of_replication_factor("t", old, new).is_some();
        let found = [(3, 1), (3, 2), (1, 1)].map(is_harmful);
        assert_eq!(found, [true, false, false]);
    }
}
