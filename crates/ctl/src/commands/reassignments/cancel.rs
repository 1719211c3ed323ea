//! `reassignments cancel`: returns moving partitions to their original replicas.

use std::collections::BTreeSet;

use anyhow::{bail, ensure};
use clap::ArgGroup;
use dmq_api::rest::planning::{Goal, PlanSpec};
use dmq_api::rest::topics::PartitionResponse;

use super::print;
use crate::moves::Topics;
use crate::moves::api::Api;
use crate::moves::blockers::{self, Brokers};
use crate::moves::flags::is_pattern;
use crate::moves::limit::removal_note;
use crate::moves::replicas::Key;
use crate::output::{Format, counted, listed, print_stderr};

/// How often `cancel` looks for moves that started while it was cancelling the others.
const PASSES_MAX: usize = 10;

#[derive(clap::Args)]
#[command(
    group = ArgGroup::new("moves").args(["included", "broker", "all"]).required(true).multiple(true)
)]
pub(crate) struct Cancel {
    #[command(flatten)]
    topics: Topics,
    /// Cancel only the reassignment of this partition of the topic.
    #[arg(long, value_name = "N", requires = "included", conflicts_with = "all")]
    partition: Option<u32>,
    /// Cancel the moves that copy to this broker or wait for it. Moves away from it continue.
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    broker: Vec<u32>,
    /// Cancel all reassignments.
    #[arg(long, conflicts_with_all = ["included", "broker"])]
    all: bool,
}

struct Filter {
    topics: PlanSpec,
    partition: Option<u32>,
    brokers: Vec<u32>,
}

impl Cancel {
    pub(super) async fn run(self, api: Api<'_>, format: Format) -> anyhow::Result<()> {
        let filter = self.filter(api).await?;
        let (mut tried, mut cancelled, mut failures) =
            (BTreeSet::new(), BTreeSet::new(), Vec::new());
        let (mut reverting, mut leaving) = (0, 0);
        for _ in 0..PASSES_MAX {
            let (mut moving, brokers) = (api.moving().await?, api.brokers().await?);
            reverting = moving.keys().filter(|key| cancelled.contains(*key)).count();
            moving.retain(|key, _| filter.selects(key) && !tried.contains(key));
            let (selected, others): (Vec<_>, Vec<_>) =
                (moving.into_iter()).partition(|(_, it)| filter.selects_move(it, &brokers));
            let is_leaving = |it: &PartitionResponse| filter.has_any(&it.removing_replicas);
            leaving = others.iter().filter(|(_, it)| is_leaving(it)).count();
            let keys: Vec<Key> = selected.into_iter().map(|(key, _)| key).collect();
            if keys.is_empty() {
                break;
            }
            tried.extend(keys.iter().cloned());
            let errors = api.cancel(&keys).await?;
            for (key, error) in keys.into_iter().zip(errors) {
                match error {
                    None => {
                        cancelled.insert(key);
                    }
                    // The move has just completed, or its topic was deleted.
                    Some(it) if it.code == "NO_REASSIGNMENT_IN_PROGRESS" || it.status == 404 => {}
                    Some(error) => failures.push(format!("{key}: {}", error.detail)),
                }
            }
        }
        if let Some(rate) = api.release_throttles().await? {
            print_stderr(&removal_note(rate));
        }
        if leaving > 0 {
            print_stderr(&format!(
                "Left {} away from the broker in progress. Use --topic or --all to cancel those.",
                counted(leaving, "move")
            ));
        } else if cancelled.is_empty() && failures.is_empty() {
            print_stderr(
                "No such move is in progress. A dmqctl that is between two moves keeps running, so \
                 stop it with Ctrl-C.",
            );
        }
        if reverting > 0 {
            print_stderr(
                "Some partitions keep a new replica until their original ones are in sync. Run \
                 `reassignments wait` to wait for that.",
            );
        }
        ensure!(
            failures.is_empty(),
            "cancelled {}, but failed to cancel these:\n{}",
            counted(cancelled.len(), "reassignment"),
            listed(failures)
        );
        print(&cancelled, "cancelled", format)
    }

    async fn filter(self, api: Api<'_>) -> anyhow::Result<Filter> {
        let topics = self.topics.spec(api, Goal::default()).await?;
        if let Some(number) = self.partition {
            let name = match topics.topics.as_deref() {
                Some([name]) if !is_pattern(name) => name,
                _ => bail!("--partition needs exactly one --topic, which cannot be a pattern"),
            };
            let count = api.topic(name).await?.num_partitions;
            ensure!(
                number < count,
                "topic {name} has only {}, numbered from 0",
                counted(count, "partition")
            );
        }
        if !self.broker.is_empty() {
            let load = api.load().await?;
            for id in &self.broker {
                ensure!(
                    load.iter().any(|broker| broker.id == *id),
                    "broker {id} is not registered and has no replicas; see `brokers list`"
                );
            }
        }
        Ok(Filter {
            topics,
            partition: self.partition,
            brokers: self.broker,
        })
    }
}

impl Filter {
    fn selects(&self, key: &Key) -> bool {
        self.topics.selects(&key.topic) && self.partition.is_none_or(|it| it == key.partition)
    }

    /// A move away from a broker that has died restores the partition's replicas, so it must go on.
    fn selects_move(&self, partition: &PartitionResponse, brokers: &Brokers) -> bool {
        let mut waits = blockers::of(partition, brokers).into_iter();
        self.brokers.is_empty()
            || self.has_any(&partition.adding_replicas)
            || waits.any(|wait| self.brokers.contains(&wait.broker_id))
    }

    fn has_any(&self, replicas: &[u32]) -> bool {
        replicas.iter().any(|id| self.brokers.contains(id))
    }
}
