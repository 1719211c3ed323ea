//! Decides whether the topic policies allow a change, and which topics break them.
//!
//! A requirement rejects only a change that takes a topic further from it. A new policy therefore
//! blocks neither a repair nor a step towards compliance.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::retention::{CLEANUP_POLICY, Loss, RETENTION_BYTES, RETENTION_MS, Retention};
use crate::image::Image;
use crate::rows::config::{ConfigSpec, MIN_INSYNC_REPLICAS};
use crate::rows::ids::{BrokerId, FeatureLevel, TopicId};
use crate::rows::names::TopicName;
use crate::rows::policy::TopicPolicy;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::scope::Scope;
use crate::rows::topic::Topic;

/// The topic configs that policies depend on, and that a topic can inherit from its brokers.
const INHERITED: [&str; 4] = [
    CLEANUP_POLICY,
    RETENTION_MS,
    RETENTION_BYTES,
    MIN_INSYNC_REPLICAS,
];

/// No coordinator uses this internal topic. It has the location of every record in tiered storage.
const REMOTE_LOG_METADATA: &str = "__remote_log_metadata";

/// The configured `min.insync.replicas` of each topic for which a move has lowered it.
type Lowered = BTreeMap<TopicId, u32>;

/// A topic before or after an edit.
#[derive(Clone, Copy)]
pub(crate) struct Version<'a> {
    pub(crate) image: &'a Image,
    pub(crate) topic: &'a Topic,
    /// The `min.insync.replicas` that the topic returns to, if a move has lowered it.
    pub(crate) configured_min_isr: Option<u32>,
}

/// All policies of a cluster.
#[derive(Debug)]
pub struct Policies {
    /// In the order of their patterns.
    all: Vec<TopicPolicy>,
    protects_internal_topics: bool,
}

/// A requirement that a topic does not meet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation<'a> {
    pub topic: &'a TopicName,
    /// The pattern of the policy.
    pub policy: &'a str,
    /// What the policy requires, such as `at least 3 replicas`.
    pub requirement: String,
}

/// A topic's configs as they apply on one broker. An unlimited retention is `u64::MAX`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Effective {
    min_isr: u32,
    retention_ms: u64,
}

/// The policies that match one topic.
pub(crate) struct Matching<'a> {
    topic: &'a TopicName,
    /// The most specific first.
    policies: Vec<&'a TopicPolicy>,
    is_internal: bool,
}

impl Policies {
    pub fn of(image: &Image) -> Self {
        let rows = image.configs_in(&Scope::TopicPolicies);
        Self {
            all: rows.filter_map(TopicPolicy::from_row).collect(),
            protects_internal_topics: image.feature_level() >= FeatureLevel::TOPIC_POLICIES
                && image.serves_kafka(),
        }
    }

    pub fn all(&self) -> &[TopicPolicy] {
        &self.all
    }

    /// No prefix matches an internal topic, because a broker must always be able to create it.
    pub(crate) fn matching<'a>(&'a self, topic: &'a TopicName) -> Matching<'a> {
        let is_internal = self.protects_internal_topics
            && (topic.is_internal() || topic.as_str() == REMOTE_LOG_METADATA);
        let applies = |policy: &&TopicPolicy| match policy.specificity(topic) {
            Some(_) if is_internal => policy.pattern == topic.as_str(),
            specificity => specificity.is_some(),
        };
        let mut policies: Vec<_> = self.all.iter().filter(applies).collect();
        policies.sort_by_key(|policy| Reverse(policy.specificity(topic)));
        Matching {
            topic,
            policies,
            is_internal,
        }
    }

    /// Returns the requirements that existing topics do not meet.
    pub fn violations<'a>(&'a self, image: &'a Image, lowered: &Lowered) -> Vec<Violation<'a>> {
        let (mut violations, brokers) = (Vec::new(), overriding_brokers(image));
        for topic in image.live_topics().take_while(|_| !self.all.is_empty()) {
            let matching = self.matching(&topic.name);
            if matching.policies.is_empty() {
                continue;
            }
            let configs = Version::of(image, topic, lowered).weakest(&brokers);
            let replicas = image.partitions_of(topic.id).map(|row| row.target().len());
            violations.extend(matching.unmet(topic, replicas.min().unwrap_or(0), configs));
        }
        violations
    }

    /// Checks an edit of a broker's configs, or of the defaults, against every topic that inherits
    /// them. Only topics with a policy count, so that a cluster without one allows any default.
    pub(crate) fn check_inheritance(
        &self,
        (before, lowered_before): (&Image, &Lowered),
        (after, lowered_after): (&Image, &Lowered),
        changed: &[&str],
    ) -> Result<(), Rejection> {
        if self.all.is_empty() || !changed.iter().any(|name| is_inherited(name)) {
            return Ok(());
        }
        let brokers = &overriding_brokers(before) | &overriding_brokers(after);
        for topic in before.topics() {
            let matching = self.matching(&topic.name);
            if !matching.policies.is_empty() {
                let old = Version::of(before, topic, lowered_before);
                matching.check_on(&brokers, old, Version::of(after, topic, lowered_after))?;
            }
        }
        Ok(())
    }
}

impl<'a> Matching<'a> {
    pub(crate) fn check_creation(&self, image: &Image, topic: &Topic) -> Result<(), Rejection> {
        if self.policies.is_empty() {
            return Ok(());
        }
        let replicas = topic.replication_factor as usize;
        let configs =
            Version::of(image, topic, &Lowered::new()).weakest(&overriding_brokers(image));
        let mut unmet = self.unmet(topic, replicas, configs);
        unmet.next().map_or(Ok(()), |first| Err(first.into()))
    }

    pub(crate) fn check_deletion(&self) -> Result<(), Rejection> {
        self.check_unprotected("deletion")
    }

    /// Returns the delay of a deletion in milliseconds, and the pattern of the policy that sets it.
    pub(crate) fn deletion_delay(&self) -> Option<(u64, &'a str)> {
        self.field(|policy| policy.deletion_delay_ms)
    }

    /// The partition of a group or transaction depends on its internal topic's number of partitions.
    pub(crate) fn check_growth(&self, partitions: u32) -> Result<(), Rejection> {
        if self.is_internal {
            self.check_unprotected("added partitions")?;
        }
        reject(self.too_many_partitions(partitions))
    }

    /// Checks a reassignment that leaves a partition with fewer replicas than it had.
    pub(crate) fn check_replicas(&self, replicas: usize) -> Result<(), Rejection> {
        reject(self.too_few_replicas(replicas))
    }

    pub(crate) fn check_configs(
        &self,
        before: Version<'_>,
        after: Version<'_>,
    ) -> Result<(), Rejection> {
        if self.policies.is_empty() && !self.is_internal {
            return Ok(());
        }
        self.check_on(&overriding_brokers(before.image), before, after)
    }

    fn check_on(
        &self,
        brokers: &BTreeSet<Option<BrokerId>>,
        before: Version<'_>,
        after: Version<'_>,
    ) -> Result<(), Rejection> {
        for &broker in brokers {
            let (old, new) = (before.on(broker), after.on(broker));
            self.check_losses(before.retention(broker), after.retention(broker))?;
            let is_shorter = new.retention_ms < old.retention_ms;
            reject(self.too_short_retention(new).filter(|_| is_shorter))?;
            reject(
                self.too_low_min_isr(new)
                    .filter(|_| new.min_isr < old.min_isr),
            )?;
        }
        Ok(())
    }

    fn check_losses(&self, old: Retention<'_>, new: Retention<'_>) -> Result<(), Rejection> {
        // For a coordinator's topic, compaction is a repair.
        let is_repair = |loss: &Loss| {
            self.topic.is_internal() && loss.config() == CLEANUP_POLICY && new.cleans("compact")
        };
        match old.losses(new).find(|loss| !is_repair(loss)) {
            None => Ok(()),
            Some(loss @ Loss::Unknown(_)) => self.check_unprotected(&format!(
                "{loss}; an admin can lift the protection for this one change"
            )),
            Some(loss) => self.check_unprotected(&loss.to_string()),
        }
    }

    fn check_unprotected(&self, harm: &str) -> Result<(), Rejection> {
        let rule = match self.field(|policy| policy.protected) {
            Some((true, policy)) => format!("topic policy '{policy}' protects it from {harm}"),
            None if self.is_internal => format!(
                "Kafka's internal topics are protected from {harm}; an admin can lift that with a \
                 topic policy for this name that sets protected to false"
            ),
            Some((false, _)) | None => return Ok(()),
        };
        Err(violation(self.topic, &rule))
    }

    fn unmet(
        &self,
        topic: &Topic,
        replicas: usize,
        configs: Effective,
    ) -> impl Iterator<Item = Violation<'a>> + use<'a> {
        let unmet = [
            self.too_few_replicas(replicas),
            self.too_low_min_isr(configs),
            self.too_short_retention(configs),
            self.too_many_partitions(topic.partition_count),
        ];
        unmet.into_iter().flatten()
    }

    fn too_few_replicas(&self, replicas: usize) -> Option<Violation<'a>> {
        let (least, policy) = self.field(|policy| policy.min_replicas)?;
        (replicas < least as usize)
            .then(|| self.requires(policy, format!("at least {least} replicas")))
    }

    fn too_low_min_isr(&self, configs: Effective) -> Option<Violation<'a>> {
        let (least, policy) = self.field(|policy| policy.min_insync_replicas)?;
        let requirement = || format!("a {MIN_INSYNC_REPLICAS} of at least {least}");
        (configs.min_isr < least).then(|| self.requires(policy, requirement()))
    }

    fn too_short_retention(&self, configs: Effective) -> Option<Violation<'a>> {
        let (least, policy) = self.field(|policy| policy.min_retention_ms)?;
        let requirement = || format!("a {RETENTION_MS} of at least {least}");
        (configs.retention_ms < least).then(|| self.requires(policy, requirement()))
    }

    fn too_many_partitions(&self, partitions: u32) -> Option<Violation<'a>> {
        let (most, policy) = self.field(|policy| policy.max_partitions)?;
        (partitions > most).then(|| self.requires(policy, format!("at most {most} partitions")))
    }

    fn requires(&self, policy: &'a str, requirement: String) -> Violation<'a> {
        Violation {
            topic: self.topic,
            policy,
            requirement,
        }
    }

    /// Returns a field of the most specific policy that sets it, with that policy's pattern.
    fn field<T>(&self, read: impl Fn(&TopicPolicy) -> Option<T>) -> Option<(T, &'a str)> {
        let mut policies = self.policies.iter();
        policies.find_map(|&policy| Some((read(policy)?, policy.pattern.as_str())))
    }
}

impl<'a> Version<'a> {
    fn of(image: &'a Image, topic: &'a Topic, lowered: &Lowered) -> Self {
        Self {
            image,
            topic,
            configured_min_isr: lowered.get(&topic.id).copied(),
        }
    }

    /// Returns the lowest minimum ISR and the shortest retention time on any of the brokers.
    fn weakest(self, brokers: &BTreeSet<Option<BrokerId>>) -> Effective {
        let mut weakest = self.on(None);
        for configs in brokers.iter().flatten().map(|&id| self.on(Some(id))) {
            weakest.min_isr = weakest.min_isr.min(configs.min_isr);
            weakest.retention_ms = weakest.retention_ms.min(configs.retention_ms);
        }
        weakest
    }

    /// Returns the value that the metadata has for a config. Without one, a broker uses its own.
    fn stated(self, broker: Option<BrokerId>, name: &str) -> Option<&'a str> {
        let inherited = |broker| {
            self.image
                .property(&Scope::Broker(broker), broker_name(name)?)
        };
        let own = self.topic.configs.own(name);
        own.or_else(|| inherited(broker))
            .or_else(|| inherited(None))
    }

    fn retention(self, broker: Option<BrokerId>) -> Retention<'a> {
        // Only Kafka's brokers have values of their own.
        let default = |name: &str| {
            let default = self.image.topic_setting(self.topic, name);
            default.filter(|_| !self.image.serves_kafka())
        };
        Retention::of(|name| self.stated(broker, name).or_else(|| default(name)))
    }

    /// `broker` is `None` for every broker that has only the cluster's defaults.
    fn on(self, broker: Option<BrokerId>) -> Effective {
        let stated = self.stated(broker, MIN_INSYNC_REPLICAS);
        let current = stated.and_then(|value| value.parse().ok());
        Effective {
            min_isr: self.configured_min_isr.or(current).unwrap_or(1),
            retention_ms: self.retention(broker).ms(),
        }
    }
}

impl From<Violation<'_>> for Rejection {
    fn from(unmet: Violation<'_>) -> Self {
        let rule = format!(
            "topic policy '{}' requires {}",
            unmet.policy, unmet.requirement
        );
        violation(unmet.topic, &rule)
    }
}

fn broker_name(topic_config: &str) -> Option<&'static str> {
    ConfigSpec::of_topic(topic_config).map(|spec| spec.broker_name)
}

fn is_inherited(broker_config: &str) -> bool {
    let mut names = INHERITED.into_iter().filter_map(broker_name);
    names.any(|name| name == broker_config)
}

/// Returns the brokers with their own value of an inherited config, and `None` for all others.
fn overriding_brokers(image: &Image) -> BTreeSet<Option<BrokerId>> {
    let overrides = image.broker_configs().filter(|row| is_inherited(&row.name));
    let brokers = overrides.filter_map(|row| match row.scope {
        Scope::Broker(broker) => Some(broker),
        _ => None,
    });
    brokers.chain([None]).collect()
}

fn reject(unmet: Option<Violation<'_>>) -> Result<(), Rejection> {
    unmet.map_or(Ok(()), |unmet| Err(unmet.into()))
}

fn violation(topic: &TopicName, rule: &str) -> Rejection {
    Rejection::new(RejectionCode::PolicyViolation, "topicName", topic, rule)
}
