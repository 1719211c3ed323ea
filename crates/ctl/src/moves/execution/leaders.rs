//! Moves leadership to where the plan has put it. No election gives a cordoned broker a leader.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::ensure;
use dmq_api::rest::batch::ElectionItem;
use dmq_api::rest::planning::Goal;
use dmq_api::rest::topics::{ElectionType, PartitionResponse};

use super::Execution;
use crate::moves::api::Partitions;
use crate::moves::replicas::{is_moving, target};
use crate::output::{counted, listed};

/// Reading the cordons scans every partition, which is too slow to do for each wave of reorderings.
const CORDONS_AGE_MAX: Duration = Duration::from_secs(1);
/// How often a demotion elects again, because ISRs and leaders can change at the same time.
const DEMOTION_PASSES_MAX: usize = 3;

impl Execution<'_> {
    /// Queues the election that makes the first replica the leader, if that is needed and possible.
    pub(super) fn queue_election(&mut self, topic_name: String, partition: &PartitionResponse) {
        let Some((&preferred, leader)) = partition.replicas.first().zip(partition.leader_id) else {
            return;
        };
        if leader != preferred && partition.isr.contains(&preferred) {
            let election = ElectionItem {
                topic_name,
                partition_id: partition.partition_id,
                kind: Some(ElectionType::Preferred),
                ..ElectionItem::default()
            };
            self.elections.push((preferred, election));
        }
    }

    pub(super) async fn elect(&mut self) -> anyhow::Result<()> {
        if self.elections.is_empty() {
            return Ok(());
        }
        let cordoned = self.cordoned().await?;
        let mut allowed = Vec::new();
        for (id, election) in &self.elections {
            if cordoned.contains(id) {
                let text = format!("Broker {id} is cordoned, so it is not elected as a leader.");
                self.progress.print_once(text);
            } else {
                allowed.push(election.clone());
            }
        }
        if self.api.elect(&allowed).await? > 0 {
            let text = "warning: some preferred leaders could not be elected; run `partitions \
                        elect` once their brokers are in sync.";
            self.progress.print_once(text.to_owned());
        }
        self.elections.clear();
        Ok(())
    }

    /// Runs the elections that no move of this run has led to.
    pub(super) async fn elect_remaining(&mut self) -> anyhow::Result<()> {
        if self.source.is(Goal::Demote) {
            return self.demote().await;
        }
        let load = self.api.load().await?;
        let is_settled = load.iter().all(|it| it.leaders == it.preferred_leaders);
        if is_settled || self.source.is(Goal::Drain) {
            return Ok(());
        }
        // Their moves may have completed while no `dmqctl` was watching.
        for (key, partition) in self.api.imbalanced().await? {
            if self.source.covers(&key, &partition.replicas) && !is_moving(&partition) {
                self.queue_election(key.topic, &partition);
            }
        }
        self.elect().await
    }

    /// Takes the remaining leaders off the demoted brokers, such as those that stand in for a
    /// preferred replica, and fails if any is left.
    async fn demote(&mut self) -> anyhow::Result<()> {
        let mut led = self.led_by_demoted().await?;
        for _ in 0..DEMOTION_PASSES_MAX {
            let cordoned = self.cordoned().await?;
            let elections = led.iter().filter_map(|(key, partition)| {
                Some(ElectionItem {
                    topic_name: key.topic.clone(),
                    partition_id: key.partition,
                    broker_id: Some(successor(partition, &cordoned)?),
                    leader_epoch: Some(partition.leader_epoch),
                    kind: None,
                })
            });
            let elections: Vec<ElectionItem> = elections.collect();
            if elections.is_empty() {
                break;
            }
            self.api.elect(&elections).await?;
            led = self.led_by_demoted().await?;
        }
        ensure!(
            led.is_empty(),
            "failed to move the leadership of {}, which needs another replica that is in sync and \
             not cordoned:\n{}",
            counted(led.len(), "partition"),
            listed(led.iter().filter_map(|(key, partition)| {
                Some(format!("{key} is led by broker {}", partition.leader_id?))
            }))
        );
        Ok(())
    }

    async fn led_by_demoted(&self) -> anyhow::Result<Partitions> {
        let mut led = Partitions::new();
        for &id in self.source.brokers() {
            led.extend(self.api.led_by(id).await?);
        }
        led.retain(|key, partition| self.source.covers(key, &partition.replicas));
        Ok(led)
    }

    async fn cordoned(&mut self) -> anyhow::Result<BTreeSet<u32>> {
        if let Some((read_at, ids)) = &self.cordons
            && read_at.elapsed() < CORDONS_AGE_MAX
        {
            return Ok(ids.clone());
        }
        let load = self.api.load().await?;
        let ids: BTreeSet<u32> = load
            .iter()
            .filter(|it| it.cordoned)
            .map(|it| it.id)
            .collect();
        self.cordons = Some((Instant::now(), ids.clone()));
        Ok(ids)
    }
}

/// Returns the most preferred replica that can take over from the leader.
fn successor(partition: &PartitionResponse, cordoned: &BTreeSet<u32>) -> Option<u32> {
    let leaving = partition.removing_replicas.iter().copied();
    let mut replicas = target(partition).into_iter().chain(leaving);
    replicas.find(|id| {
        partition.leader_id != Some(*id) && partition.isr.contains(id) && !cordoned.contains(id)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::moves::tests::partition;

    #[test]
    fn successor_is_in_sync_and_not_cordoned() {
        for (fields, expected) in [
            (json!({"replicas": [2, 4, 5, 1], "isr": [1, 5, 4]}), Some(4)),
            (json!({"replicas": [3, 2, 1], "isr": [1, 2, 3]}), Some(2)),
            (json!({"replicas": [2, 3, 1], "isr": [1, 3]}), None),
            (
                json!({"replicas": [4, 1, 2], "addingReplicas": [4], "removingReplicas": [2]}),
                Some(2),
            ),
        ] {
            assert_eq!(successor(&partition(&fields), &[1, 3].into()), expected);
        }
    }
}
