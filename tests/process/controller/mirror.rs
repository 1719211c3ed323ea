//! A client-side copy of the metadata, built from a snapshot and the change stream.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use dmq_api::rest::brokers::BrokerResponse;
use dmq_api::rest::changes::{ChangeEvent, ChangedRow, EventKind};
use dmq_api::rest::topics::{PartitionResponse, TopicList, TopicResponse};
use dmq_harness::local::Rest;

/// The metadata at one index. Applying an event also checks the invariants.
#[derive(Debug, Default)]
pub(super) struct Mirror {
    pub(super) index: u64,
    pub(super) brokers: BTreeMap<u32, BrokerResponse>,
    pub(super) topics: BTreeMap<String, Topic>,
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct Topic {
    pub(super) id: String,
    count: u32,
    configs: BTreeMap<String, String>,
    pub(super) partitions: BTreeMap<u32, PartitionResponse>,
}

/// Parses the body of a finished change stream.
pub(super) fn events(text: &str) -> anyhow::Result<Vec<ChangeEvent>> {
    let parse = |line: &str| serde_json::from_str(line).with_context(|| line.to_owned());
    text.lines().map(parse).collect()
}

impl Mirror {
    pub(super) async fn from_snapshot(rest: &Rest) -> anyhow::Result<Self> {
        let response = rest.get("/snapshot").await?.success()?;
        let mut mirror = Self::default();
        mirror.apply(&response.body()?)?;
        ensure!(mirror.index == response.index()?, "{:?}", response.headers);
        Ok(mirror)
    }

    pub(super) fn is_active(&self, broker: u32) -> bool {
        let row = self.brokers.get(&broker);
        row.is_some_and(|row| !row.fenced && !row.shutting_down)
    }

    pub(super) fn apply(&mut self, event: &ChangeEvent) -> anyhow::Result<()> {
        let has_rows = matches!(event.kind, EventKind::Changes | EventKind::Snapshot);
        let lowest = self.index + u64::from(has_rows);
        ensure!(
            event.index >= lowest,
            "{event:?} after index {}",
            self.index
        );
        self.index = event.index;
        if !has_rows {
            return Ok(());
        }
        let put = event.changes.iter().try_for_each(|row| self.put(row));
        put.and_then(|()| self.check_leaders())
            .with_context(|| format!("at index {}", event.index))
    }

    fn put(&mut self, row: &ChangedRow) -> anyhow::Result<()> {
        match row {
            ChangedRow::Topic {
                topic_name,
                topic_id,
                num_partitions,
                configs,
            } => {
                let topic = self.topics.entry(topic_name.clone()).or_default();
                (topic.id, topic.count) = (topic_id.to_string(), *num_partitions);
                topic.configs.clone_from(configs);
            }
            ChangedRow::TopicDeleted { topic_name, .. } => {
                self.topics.remove(topic_name).context("no such topic")?;
            }
            ChangedRow::Partition {
                topic_name,
                partition: new,
                ..
            } => {
                let topic = self.topics.get_mut(topic_name).context("no such topic")?;
                if let Some(old) = topic.partitions.insert(new.partition_id, new.clone()) {
                    let lowest = old.leader_epoch + u32::from(old.leader_id != new.leader_id);
                    let grows = new.partition_epoch > old.partition_epoch;
                    ensure!(grows && new.leader_epoch >= lowest, "{old:?} to {new:?}");
                }
            }
            ChangedRow::Broker { broker: new } => {
                if let Some(old) = self.brokers.insert(new.id, new.clone()) {
                    let is_new_run = old.incarnation_id != new.incarnation_id;
                    let lowest = old.broker_epoch + u64::from(is_new_run);
                    ensure!(new.broker_epoch >= lowest, "{old:?} to {new:?}");
                    ensure!(!is_new_run || old.fenced, "{new:?} replaces {old:?}");
                }
            }
            ChangedRow::BrokerDeleted { broker_id } => {
                self.brokers.remove(broker_id).context("no such broker")?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Every leader is an active in-sync replica. A partition is offline only if no
    /// in-sync or eligible replica is active.
    fn check_leaders(&self) -> anyhow::Result<()> {
        for (name, topic) in &self.topics {
            for row in topic.partitions.values() {
                let may_lead = |id: &u32| row.isr.contains(id) && self.is_active(*id);
                let mut candidates = row.isr.iter().chain(&row.eligible_leader_replicas);
                let has_valid_leader = match row.leader_id {
                    Some(leader) => may_lead(&leader),
                    None => !candidates.any(|id| self.is_active(*id)),
                };
                let are_replicas = row.isr.iter().all(|id| row.replicas.contains(id));
                ensure!(
                    has_valid_leader
                        && are_replicas
                        && (!row.isr.is_empty() || row.last_known_leader_id.is_some()),
                    "{name}: {row:?}"
                );
            }
        }
        Ok(())
    }

    /// Checks that the regular read routes return this state. The metadata must not change during
    /// the call.
    pub(super) async fn check_against(&self, rest: &Rest) -> anyhow::Result<()> {
        let path = format!("/brokers?minIndex={}&timeoutMs=60000", self.index);
        let brokers: Vec<BrokerResponse> = rest.get(&path).await?.success()?.body()?;
        ensure!(brokers.iter().eq(self.brokers.values()), "{brokers:?}");
        let list: TopicList = rest.get("/topics?limit=1000").await?.success()?.body()?;
        let names = list.topics.iter().map(|topic| &topic.topic_name);
        ensure!(names.eq(self.topics.keys()), "{list:?}");
        for (name, ours) in &self.topics {
            let response = rest.get(&format!("/topics/{name}")).await?;
            let shown: TopicResponse = response.success()?.body()?;
            let rows = shown.partitions.into_iter();
            let theirs = Topic {
                id: shown.topic_id.to_string(),
                count: shown.num_partitions,
                configs: shown.configs,
                partitions: rows.map(|row| (row.partition_id, row)).collect(),
            };
            ensure!(theirs == *ours, "{name}: {theirs:?}, mirror has {ours:?}");
        }
        Ok(())
    }
}
