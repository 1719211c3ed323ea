//! The `partitions` subcommand.

mod elect;

use std::collections::BTreeMap;

use clap::Subcommand;
use dmq_api::rest::summary::{PartitionList, PartitionState, PartitionStatus};
use dmq_api::rest::topics::{PartitionResponse, TopicResponse};
use serde::Serialize;

use self::elect::Elect;
use crate::commands::rejoin::Rejoin;
use crate::commands::topic_lookup;
use crate::connect::{Connection, Freshness};
use crate::output::{Format, joined, or_dash};
use crate::sizes::{OfTopics, Scope, age_cell, bytes_cell};
use crate::table::Table;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List partitions, sorted by topic and partition number. If you select several states, a
    /// partition in any of them is listed.
    #[command(alias = "describe")]
    List(Filter),
    /// Move leadership back to the preferred replicas, or elect leaders for offline partitions.
    Elect(Elect),
    /// Return a Java broker's replicas to the ISR. Copy the leaders' files to the broker first:
    /// messages missing from a replica are lost if it becomes the leader.
    Rejoin(Rejoin),
}

#[derive(clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a command-line flag")]
pub(crate) struct Filter {
    /// Show only partitions of this topic.
    #[arg(long, value_parser = topic_lookup::name)]
    topic: Option<String>,
    /// Show only partitions that have a replica on this broker.
    #[arg(long, value_name = "ID")]
    broker: Option<u32>,
    /// Show partitions that are short of in-sync replicas, not counting replicas being added.
    #[arg(long)]
    under_replicated: bool,
    /// Show partitions that have too few in-sync replicas for writes with acks=all.
    #[arg(long)]
    under_min_isr: bool,
    /// Show partitions that have no leader.
    #[arg(long)]
    offline: bool,
    /// Show partitions that are being reassigned.
    #[arg(long, visible_alias = "moving")]
    reassigning: bool,
}

/// A partition that a write has changed, or is about to.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TopicPartition {
    pub(super) topic_name: String,
    #[serde(flatten)]
    pub(super) partition: PartitionResponse,
}

/// A partition in the JSON and YAML output.
#[derive(Serialize)]
struct Row<'a> {
    #[serde(flatten)]
    status: &'a PartitionStatus,
    #[serde(skip_serializing_if = "Option::is_none")]
    size: Option<Size>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Size {
    bytes: u64,
    /// The age of the topic's oldest figure.
    age_ms: u64,
}

impl Command {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        match self {
            Self::List(filter) => show(connection, &filter.read(connection).await?, format).await,
            Self::Elect(elect) => elect.run(connection, format).await,
            Self::Rejoin(rejoin) => rejoin.run(connection, format).await,
        }
    }
}

impl Filter {
    async fn read(&self, connection: &Connection) -> anyhow::Result<Vec<PartitionStatus>> {
        let states = [
            (self.offline, "offline=true"),
            (self.under_replicated, "underReplicated=true"),
            (self.under_min_isr, "underMinIsr=true"),
            (self.reassigning, "reassigning=true"),
        ];
        let selected = states.into_iter().filter(|(is_on, _)| *is_on);
        let mut query: Vec<String> = selected.map(|(_, state)| state.to_owned()).collect();
        // The lookup resolves an ID, and fails if the topic does not exist.
        let topic = match &self.topic {
            Some(name) => Some(topic_lookup::get(connection, name).await?),
            None => None,
        };
        let name = topic.as_ref().map(|topic| &topic.topic_name);
        query.extend(name.map(|name| format!("topic={name}")));
        query.extend(self.broker.map(|id| format!("broker={id}")));
        list(connection, &query.join("&")).await
    }
}

async fn show(
    connection: &Connection,
    partitions: &[PartitionStatus],
    format: Format,
) -> anyhow::Result<()> {
    let (Some(first), Some(last)) = (partitions.first(), partitions.last()) else {
        return format.list(&partitions, &table(partitions, format), "partitions");
    };
    let scope = if first.topic_name == last.topic_name {
        Scope::PartitionsOf(&first.topic_name)
    } else {
        Scope::AllPartitions
    };
    let sizes = OfTopics::read(connection, scope, format).await;
    let rows = partitions.iter().map(|status| Row {
        status,
        size: size(status, &sizes),
    });
    let table = sized_table(partitions, &sizes, format);
    format.list(&rows.collect::<Vec<_>>(), &table, "partitions")?;
    sizes.explain(format);
    Ok(())
}

fn size(row: &PartitionStatus, sizes: &OfTopics) -> Option<Size> {
    Some(Size {
        bytes: sizes.of_partition(&row.topic_name, row.partition.partition_id)?,
        age_ms: sizes.of(&row.topic_name)?.age_ms,
    })
}

fn is_moving(partition: &PartitionResponse) -> bool {
    !partition.adding_replicas.is_empty() || !partition.removing_replicas.is_empty()
}

/// Reads all pages of `/partitions?QUERY`. With `--local`, the result may be stale.
pub(crate) async fn list(
    connection: &Connection,
    query: &str,
) -> anyhow::Result<Vec<PartitionStatus>> {
    pages(connection, "/partitions", query, Freshness::AsRequested).await
}

/// Like [`list`], but linearizable even with `--local`, for reads that lead to a write.
pub(crate) async fn list_latest(
    connection: &Connection,
    query: &str,
) -> anyhow::Result<Vec<PartitionStatus>> {
    pages(connection, "/partitions", query, Freshness::Latest).await
}

/// Lists the partitions whose move has neither ended nor been cancelled.
pub(crate) async fn list_moving(connection: &Connection) -> anyhow::Result<Vec<PartitionStatus>> {
    pages(connection, "/reassignments", "", Freshness::AsRequested).await
}

async fn pages(
    connection: &Connection,
    route: &str,
    query: &str,
    freshness: Freshness,
) -> anyhow::Result<Vec<PartitionStatus>> {
    let separator = if query.is_empty() { "" } else { "&" };
    let path = format!("{route}?limit=10000{separator}{query}");
    let mut partitions = Vec::new();
    let take = |page: PartitionList| {
        partitions.extend(page.partitions);
        page.next
    };
    connection.read_pages(&path, freshness, take).await?;
    Ok(partitions)
}

/// Adds states to rows that a write to the replicas of `broker` has returned.
pub(super) async fn with_states(
    connection: &Connection,
    broker: u32,
    rows: &[TopicPartition],
) -> anyhow::Result<Vec<PartitionStatus>> {
    let current = list_latest(connection, &format!("broker={broker}")).await?;
    let minimums: BTreeMap<(&str, u32), u32> = current
        .iter()
        .map(|status| {
            let key = (status.topic_name.as_str(), status.partition.partition_id);
            (key, status.min_insync_replicas)
        })
        .collect();
    let with_state = |TopicPartition {
                          topic_name,
                          partition,
                      }: &TopicPartition| {
        let key = (topic_name.as_str(), partition.partition_id);
        let minimum = minimums.get(&key).copied().unwrap_or_default();
        let state = state_of(partition, minimum);
        PartitionStatus::new(topic_name.clone(), partition.clone(), state, minimum)
    };
    Ok(rows.iter().map(with_state).collect())
}

/// Derives the state, because no node has the rows of a dry run.
fn state_of(partition: &PartitionResponse, min_insync_replicas: u32) -> PartitionState {
    if partition.is_offline() {
        PartitionState::Offline
    } else if partition.isr.len() < min_insync_replicas as usize {
        PartitionState::UnderMinIsr
    } else if partition.is_under_replicated() {
        PartitionState::UnderReplicated
    } else if is_moving(partition) {
        PartitionState::Reassigning
    } else {
        PartitionState::InSync
    }
}

fn rows_of(topic: &TopicResponse) -> Vec<TopicPartition> {
    let partitions = topic.partitions.iter().cloned();
    partitions
        .map(|partition| TopicPartition {
            topic_name: topic.topic_name.clone(),
            partition,
        })
        .collect()
}

/// Builds the table for `format`. The columns of a reassignment follow the others, which scripts
/// must find in place, and the default format has them only if a partition is moving.
pub(crate) fn table(partitions: &[PartitionStatus], format: Format) -> Table {
    let is_wide = format == Format::Wide;
    let is_any_moving = partitions.iter().any(|it| is_moving(&it.partition));
    let rows = partitions.iter().map(|status| {
        let partition = &status.partition;
        let mut row = vec![
            status.topic_name.clone(),
            partition.partition_id.to_string(),
            status.state.to_string(),
            or_dash(partition.leader_id),
            joined(&partition.replicas),
            joined(&partition.isr),
        ];
        if is_wide {
            row.extend([
                partition.leader_epoch.to_string(),
                partition.partition_epoch.to_string(),
                joined(&partition.eligible_leader_replicas),
                or_dash(Some(status.min_insync_replicas).filter(|count| *count > 0)),
            ]);
        }
        if is_wide || is_any_moving {
            row.extend([&partition.adding_replicas, &partition.removing_replicas].map(joined));
        }
        row
    });
    let more = if is_wide {
        "LEADER-EPOCH PARTITION-EPOCH ELIGIBLE MIN-ISR ADDING REMOVING"
    } else if is_any_moving {
        "ADDING REMOVING"
    } else {
        ""
    };
    let headings = format!("TOPIC PARTITION STATE LEADER REPLICAS ISR {more}");
    Table::new(&headings, "", rows).named_by(2)
}

/// Like [`table`], followed by the sizes.
pub(crate) fn sized_table(
    partitions: &[PartitionStatus],
    sizes: &OfTopics,
    format: Format,
) -> Table {
    let sizes = || partitions.iter().map(|status| size(status, sizes));
    let bytes = sizes().map(|size| bytes_cell(size.map(|it| it.bytes)));
    let table = table(partitions, format).with_column("SIZE", bytes);
    if format != Format::Wide {
        return table;
    }
    let ages = sizes().map(|size| age_cell(size.map(|it| it.age_ms)));
    table.with_column("SIZE-AGE", ages)
}
