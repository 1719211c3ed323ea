//! Decides on which topics a broker is tested, and keeps what it has denied.
//!
//! A topic is tested when the broker gets a replica of it, and when an ACL that matches it changes.
//! An authorizer can also have rules that are not in the metadata, so each periodic test adds the
//! next batch of the other topics.

use std::collections::{BTreeMap, BTreeSet};

use dmq_health::{DeniedRights, NAMED_TOPICS_MAX};
use dmq_kafka::auth::ANY_RESOURCE;
use dmq_metadata::kafka::{Acl, AclOperation, PatternType, ResourceType};
use dmq_metadata::{BrokerId, Image, PartitionId, PartitionKey, TopicId};

use crate::brokers::log_ends::BATCH_PARTITIONS;

pub(super) type Denials = BTreeMap<TopicId, BTreeSet<AclOperation>>;

/// One partition of each topic, because rights apply to whole topics.
type Topics = BTreeMap<TopicId, PartitionId>;

#[derive(Clone)]
pub(super) struct Coverage {
    broker: BrokerId,
    /// The state that the last test covered.
    tested: Option<Image>,
    denials: Denials,
    /// The topics whose ACLs the broker may not have applied yet when they were tested.
    unsettled: Topics,
    /// The topic after which the next periodic test continues.
    cursor: Option<TopicId>,
}

/// A test that has not finished yet.
pub(super) struct Plan {
    pub(super) image: Image,
    pub(super) follows_acl_change: bool,
    due: Topics,
    next: Coverage,
}

impl Coverage {
    pub(super) fn new(broker: BrokerId) -> Self {
        Self {
            broker,
            tested: None,
            denials: Denials::new(),
            unsettled: Topics::new(),
            cursor: None,
        }
    }

    pub(super) fn plan(&self, image: Image, is_periodic: bool) -> Plan {
        let mut next = self.clone();
        let mut due = Topics::new();
        let mut affected = Topics::new();
        if let Some(tested) = &self.tested {
            let replicas = tested.replica_index();
            let moved = replicas.changes_on(self.broker, &image.replica_index());
            due.extend(moved.into_iter().filter(|key| self.hosts(&image, *key)));
            affected = self.matching(&image, &changed_acls(tested, &image));
        } else {
            due.extend(self.topics_after(&image, None));
        }
        if is_periodic {
            due.append(&mut next.unsettled);
            let batch = self.topics_after(&image, self.cursor);
            let batch: Vec<PartitionKey> = batch.take(BATCH_PARTITIONS).collect();
            // Starting over at once keeps the next batch from being empty.
            let last = batch.last().map(|(topic, _)| *topic);
            next.cursor = last.filter(|_| self.topics_after(&image, last).next().is_some());
            due.extend(batch);
        }
        next.unsettled.extend(&affected);
        due.extend(&affected);
        Plan {
            image,
            follows_acl_change: !affected.is_empty(),
            due,
            next,
        }
    }

    fn hosts(&self, image: &Image, (topic, id): PartitionKey) -> bool {
        let partition = image.partition(topic, id);
        partition.is_some_and(|partition| partition.replicas.contains(&self.broker))
    }

    /// Iterates over the broker's first partition of each topic.
    fn topics_after(
        &self,
        image: &Image,
        after: Option<TopicId>,
    ) -> impl Iterator<Item = PartitionKey> {
        let next = move |after: Option<TopicId>| {
            let after = after.map(|topic| (topic, PartitionId(u32::MAX)));
            Some(image.partitions_on(self.broker, after).next()?.key())
        };
        std::iter::successors(next(after), move |(topic, _)| next(Some(*topic)))
    }

    fn matching(&self, image: &Image, patterns: &BTreeSet<(PatternType, &str)>) -> Topics {
        if patterns.is_empty() {
            return Topics::new();
        }
        let is_literal = |name: &str| patterns.contains(&(PatternType::Literal, name));
        let is_prefix = |name: &str| patterns.contains(&(PatternType::Prefixed, name));
        let matches = |(topic, _): &PartitionKey| {
            image.topic_by_id(*topic).is_some_and(|topic| {
                let name = topic.name.as_str();
                let mut prefixes = (1..=name.len()).filter_map(|end| name.get(..end));
                is_literal(ANY_RESOURCE) || is_literal(name) || prefixes.any(is_prefix)
            })
        };
        self.topics_after(image, None).filter(matches).collect()
    }
}

impl Plan {
    pub(super) fn partitions(&self) -> impl Iterator<Item = PartitionKey> {
        self.due.iter().map(|(topic, id)| (*topic, *id))
    }

    /// Takes what the broker has denied in this test, and returns all that it denies.
    pub(super) fn finish(self, mut denials: Denials) -> (Coverage, DeniedRights) {
        let Self {
            image,
            due,
            mut next,
            ..
        } = self;
        let is_hosted = |topic: TopicId| {
            let mut partitions = image.partitions_of(topic);
            partitions.any(|partition| partition.replicas.contains(&next.broker))
        };
        next.denials.retain(|topic, _| !due.contains_key(topic));
        next.denials.append(&mut denials);
        next.denials.retain(|topic, _| is_hosted(*topic));
        let mut denied = DeniedRights::new();
        for (topic, operations) in &next.denials {
            for operation in operations {
                let names = denied.entry(*operation).or_default();
                if names.len() <= NAMED_TOPICS_MAX {
                    names.extend(image.topic_by_id(*topic).map(|topic| topic.name.clone()));
                }
            }
        }
        next.tested = Some(image);
        (next, denied)
    }
}

/// Returns the topic patterns that have gained or lost an ACL.
fn changed_acls<'a>(before: &'a Image, after: &'a Image) -> BTreeSet<(PatternType, &'a str)> {
    // Images share the ACLs that have not changed, so this reads none of them.
    let addresses = |image: &'a Image| image.acls().map(std::ptr::from_ref);
    if addresses(before).eq(addresses(after)) {
        return BTreeSet::new();
    }
    let on_topics = |image: &'a Image| -> BTreeSet<&'a Acl> {
        let acls = image.acls();
        acls.filter(|acl| acl.resource_type == ResourceType::Topic)
            .collect()
    };
    on_topics(before)
        .symmetric_difference(&on_topics(after))
        .map(|acl| (acl.pattern, acl.resource_name.as_str()))
        .collect()
}
