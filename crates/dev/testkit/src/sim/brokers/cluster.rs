//! The model brokers and their partitions together, and their responses to the controller.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dmq_controller::elections::{Found, Questions};
use dmq_controller::stalls::{Mode, Question, Reading};
use dmq_controller::transfers::{Logs, Survey};
use dmq_ids::Rng;
use dmq_metadata::log_dirs::{Directory, LogDirs, Space};
use dmq_metadata::longest_log;
use dmq_metadata::{
    BrokerId, Command, CreateTopic, Image, LeaderEpoch, Partition, PartitionKey, TopicConfigs,
    TopicId, TopicLayout, TopicName,
};
use dmq_rebalance::sizes::Report;
use uuid::Uuid;

use super::partition::SimPartition;
use super::{BUSY, Brokers, DISK_BYTES, Health, IDLE, SimBroker};
use crate::sim::history::Violation;
use crate::sim::params::SECOND;

#[derive(Debug)]
pub(in crate::sim) struct Cluster {
    pub(in crate::sim) brokers: Brokers,
    pub(in crate::sim) topics: Vec<CreateTopic>,
    /// Whether the nodes can ask the brokers for offsets and sizes.
    pub(in crate::sim) is_reachable: bool,
    /// Whether the run has outages. Its brokers then act on the metadata that they have fetched.
    /// Otherwise they know it at once, and their producers write in bursts.
    pub(in crate::sim) has_outages: bool,
    /// The nodes' `kafka.quarantine`.
    pub(in crate::sim) mode: Mode,
    partitions: BTreeMap<PartitionKey, SimPartition>,
}

impl Cluster {
    /// Draws three to five brokers, each of which is to lead one partition of every topic.
    pub(in crate::sim) fn new(has_outages: bool, mode: Mode, rng: &mut Rng) -> Self {
        let count = 3 + rng.scaled(3);
        let kinds = [
            ("busy", 3, None),
            ("idle", 3, None),
            ("single", 1, None),
            ("pair", 2, None),
            ("lax", 3, Some(("min.insync.replicas", "1"))),
            (
                "unclean",
                3,
                Some(("unclean.leader.election.enable", "true")),
            ),
        ];
        let topics = (BUSY.0.as_u128()..).zip(kinds);
        let topics = topics.map(|(id, (name, factor, config))| {
            let replicas = |first: u32| {
                let positions = first..first + factor;
                positions.map(|it| BrokerId(1 + it % count)).collect()
            };
            CreateTopic {
                topic_id: TopicId(Uuid::from_u128(id)),
                name: TopicName::parse(name).expect("a valid name"),
                layout: TopicLayout::Assigned((0..count).map(replicas).collect()),
                configs: TopicConfigs::parse(config).expect("a valid config"),
            }
        });
        let topics = topics.filter(|it| it.topic_id == BUSY || has_outages != rng.once_in(3));
        let brokers = (1..=count).map(|id| (BrokerId(id), SimBroker::default()));
        Self {
            brokers: brokers.collect(),
            topics: topics.collect(),
            is_reachable: !rng.once_in(5),
            has_outages,
            mode,
            partitions: BTreeMap::new(),
        }
    }

    /// Lets the brokers start, heal and fetch metadata.
    pub(in crate::sim) fn advance(
        &mut self,
        image: &Image,
        now: u64,
        rng: &mut Rng,
    ) -> Result<(), Violation> {
        for (&id, broker) in &mut self.brokers {
            let starts = broker.starts;
            broker.advance(id, image, now);
            let is_late = self.has_outages && broker.starts == starts && rng.once_in(3);
            let fetches = broker.health.fetches_metadata();
            if fetches && !is_late {
                broker.read = image.index();
                broker.read_offset = image.kafka_offset();
            } else if is_late || self.has_outages || broker.health == Health::Down {
                // Without metadata, it cannot follow a new leader.
                if !fetches && now >= broker.sick_since + 2 * SECOND {
                    broker.stalled_at = Some(now);
                }
                continue;
            }
            for row in image.partitions() {
                self.partitions
                    .entry(row.key())
                    .or_default()
                    .learn(id, row, now)?;
            }
        }
        Ok(())
    }

    /// Stops a running broker at once. Without power, it loses some of the records in each log.
    pub(in crate::sim) fn crash(&mut self, id: BrokerId, is_without_power: bool, rng: &mut Rng) {
        for partition in self.partitions.values_mut() {
            let kept = match rng.below(4) {
                0 if is_without_power => 0,
                1 | 2 if is_without_power => rng.between(900, 1_000),
                _ => 1_000,
            };
            partition.crash(id, kept);
        }
        if let Some(broker) = self.brokers.get_mut(&id) {
            broker.health = Health::Down;
            broker.is_without_power = is_without_power;
        }
    }

    pub(in crate::sim) fn set_quiet(&mut self, is_quiet: bool) {
        for partition in self.partitions.values_mut() {
            partition.is_quiet = is_quiet;
        }
    }

    /// Produces and copies records. Returns the ISR changes that the leaders propose.
    pub(in crate::sim) fn replicate(
        &mut self,
        image: &Image,
        now: u64,
        rng: &mut Rng,
    ) -> Result<Vec<Command>, Violation> {
        let mut proposals = Vec::new();
        for ((topic, _), partition) in &mut self.partitions {
            // A leader that always writes never commits an earlier epoch's records by themselves.
            let is_quiet = self.has_outages && *topic != BUSY && partition.is_quiet(rng);
            let produced = if *topic == IDLE || is_quiet {
                0
            } else if !self.has_outages && rng.once_in(200) {
                20_000
            } else {
                rng.between(1, 5)
            };
            proposals.extend(partition.replicate(image, &self.brokers, produced, now, rng)?);
        }
        Ok(proposals)
    }

    /// Follows a committed change of a partition from its old row to its new one.
    pub(in crate::sim) fn follow(
        &mut self,
        command: &Command,
        image: &Image,
        rows: [&Arc<Partition>; 2],
        now: u64,
    ) -> Result<(), Violation> {
        let partition = self.partitions.entry(rows[0].key()).or_default();
        partition.follow(command, image, rows, &self.brokers, now)
    }

    pub(in crate::sim) fn responds(&self, id: BrokerId) -> bool {
        let broker = &self.brokers[&id];
        self.is_reachable && broker.is_serving && broker.health.responds()
    }

    /// Responds to the stall detector's `ListOffsets`.
    pub(in crate::sim) fn offsets(&self, question: &Question, at: Duration) -> Option<Reading> {
        let Question { broker, mark, .. } = *question;
        let offset = |&(key, epoch): &(PartitionKey, LeaderEpoch)| {
            Some((
                key,
                epoch,
                self.partitions.get(&key)?.offset(broker, epoch, mark)?,
            ))
        };
        self.responds(broker).then(|| Reading {
            broker,
            mark,
            at,
            offsets: question.partitions.iter().filter_map(offset).collect(),
        })
    }

    /// Responds to the requests of an election. `image` is that of the node that asks.
    pub(in crate::sim) fn log_ends(&self, image: &Image, questions: &Questions) -> Found {
        let mut found = Found::default();
        for (&id, keys) in questions {
            let end = |question: &longest_log::Question| {
                let key = question.key;
                let epoch = image.partition(key.0, key.1)?.leader_epoch;
                let log = self.partitions.get(&key)?.log(id, epoch)?;
                Some((id, *question, log.log_end(question.up_to)))
            };
            if self.responds(id) {
                found.ends.extend(keys.iter().filter_map(end));
            } else {
                found.failed.insert(id);
            }
        }
        found
    }

    /// Responds to the requests that compare a quarantined leader's logs with its followers'.
    pub(in crate::sim) fn logs(&self, survey: &Survey) -> Logs {
        let mut logs = Logs::new();
        for (id, rows) in survey.questions() {
            let report = |row: &Partition| {
                let log = self.partitions.get(&row.key())?.report(id, row)?;
                Some(((row.key(), id), log))
            };
            if self.responds(id) {
                logs.extend(rows.into_iter().filter_map(report));
            }
        }
        logs
    }

    /// Responds to `DescribeLogDirs`.
    pub(in crate::sim) fn sizes(&self, image: &Image, id: BrokerId, now: u64) -> Option<Report> {
        let size = |row: &Arc<Partition>| {
            Some((row.key(), self.partitions.get(&row.key())?.bytes_on(id)?, 0))
        };
        let replicas: Vec<_> = image.partitions_on(id, None).filter_map(size).collect();
        let log_bytes = replicas.iter().map(|(_, bytes, _)| bytes).sum();
        let is_full = now < self.brokers[&id].full_until;
        let directory = Directory {
            path: "/data".to_owned(),
            space: Some(Space {
                capacity_bytes: DISK_BYTES,
                free_bytes: if is_full { 0 } else { DISK_BYTES - log_bytes },
            }),
            logs: replicas.len() as u64,
            log_bytes,
            ..Directory::default()
        };
        let directories = vec![directory];
        self.responds(id).then(|| {
            Report::of(
                LogDirs {
                    directories,
                    replicas,
                },
                image,
                id,
            )
        })
    }
}
