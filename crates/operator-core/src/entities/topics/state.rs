//! A quorum's topics, put together from several responses.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use dmq_api::rest::changes::{ChangeEvent, ChangedRow};
use dmq_api::rest::configs::{ConfigSource, ConfigsResponse};
use dmq_api::rest::deleted_topics::DeletedTopicList;
use dmq_api::rest::jobs::Job;
use dmq_api::rest::replica_ranges::ReplicaRanges;
use dmq_api::rest::summary::Summary;
use dmq_api::rest::topics::TopicResponse;

use super::MIN_ISR;

#[derive(Clone, Debug, Default)]
pub struct Topics {
    pub cluster_id: Option<String>,
    pub incarnation: Option<String>,
    pub by_name: BTreeMap<String, Topic>,
    /// The IDs of the topics that can be undeleted, by name.
    pub deleted: BTreeMap<String, String>,
    /// Must be read before the topics, so that these show the result of each completed job.
    pub jobs: Vec<Job>,
    pub default_partitions: Option<u32>,
    pub default_replicas: Option<u32>,
    pub default_min_isr: Option<u32>,
    /// The configs that are set for all brokers. Each broker has its own value of any other.
    pub default_configs: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    pub id: String,
    pub partitions: u32,
    /// The fewest and the most replicas of a partition, before or after its reassignment.
    pub replicas: RangeInclusive<u32>,
    /// The topic's own configs.
    pub configs: BTreeMap<String, String>,
    pub is_reassigning: bool,
    pub is_under_replicated: bool,
}

impl Topics {
    /// The paths of the responses that [`Self::new`] takes.
    pub const SNAPSHOT: &str = "/snapshot?kinds=topics";
    pub const SUMMARY: &str = "/summary?limit=100000";
    pub const RANGES: &str = "/replica-ranges";
    /// The path of the pages that [`Self::add_deleted`] takes.
    pub const DELETED: &str = "/deleted-topics?limit=1000";

    /// Leaves out a topic that was created or deleted between the responses. It then looks missing,
    /// and the controller rejects its creation if it is not.
    pub fn new(snapshot: ChangeEvent, summary: &Summary, ranges: &ReplicaRanges) -> Self {
        let rows = summary.topics.iter();
        let rows: BTreeMap<_, _> = rows.map(|row| (row.topic.topic_id, row)).collect();
        let narrow = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let mut by_name = BTreeMap::new();
        for change in snapshot.changes {
            let ChangedRow::Topic {
                topic_name,
                topic_id,
                configs,
                ..
            } = change
            else {
                continue;
            };
            let Some(row) = rows.get(&topic_id) else {
                continue;
            };
            let factor = row.topic.replication_factor;
            let replicas = match ranges.topics.get(&topic_name) {
                Some(range) => narrow(range.min)..=narrow(range.max),
                None => factor..=factor,
            };
            let topic = Topic {
                id: topic_id.to_string(),
                partitions: row.topic.num_partitions,
                replicas,
                configs,
                is_reassigning: row.reassigning_partitions > 0,
                is_under_replicated: row.under_replicated_partitions > 0,
            };
            by_name.insert(topic_name, topic);
        }
        Self {
            cluster_id: Some(snapshot.cluster_id),
            incarnation: Some(snapshot.incarnation),
            by_name,
            ..Self::default()
        }
    }

    /// Takes the defaults from the configs of `brokers/default`.
    pub fn set_defaults(&mut self, cluster: &ConfigsResponse) {
        let number = |name: &str| {
            let config = cluster.configs.iter().find(|it| it.name == name)?;
            config.value.as_ref()?.parse().ok()
        };
        self.default_partitions = number("num.partitions");
        self.default_replicas = number("default.replication.factor");
        self.default_min_isr = number(MIN_ISR);
        let stored = cluster
            .configs
            .iter()
            .filter(|it| it.source == ConfigSource::ClusterDefault);
        let stored = stored.filter_map(|it| Some((it.name.clone(), it.value.clone()?)));
        self.default_configs = stored.collect();
    }

    /// Takes a page of [`Self::DELETED`], and returns the cursor of the next.
    pub fn add_deleted(&mut self, page: DeletedTopicList) -> Option<String> {
        let topics = page.topics.into_iter();
        self.deleted
            .extend(topics.map(|it| (it.topic_name, it.topic_id.to_string())));
        page.next
    }
}

impl From<TopicResponse> for Topic {
    /// Describes a topic that has just been created.
    fn from(created: TopicResponse) -> Self {
        Self {
            id: created.topic_id.to_string(),
            partitions: created.num_partitions,
            replicas: created.replication_factor..=created.replication_factor,
            configs: created.configs,
            is_reassigning: false,
            is_under_replicated: false,
        }
    }
}
