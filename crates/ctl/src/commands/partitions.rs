//! The `partitions` subcommand.

mod elect;

use std::collections::BTreeMap;

use clap::Subcommand;
use dmq_api::client::ClientError;
use dmq_api::rest::health::{PartitionState, PartitionStatus, PartitionStatusList};
use dmq_api::rest::summary::TopicPartition;
use dmq_api::rest::topics::{PartitionResponse, TopicResponse};
use serde::Serialize;

use self::elect::Elect;
use crate::commands::rejoin::Rejoin;
use crate::commands::topic_lookup;
use crate::connect::{Connection, Freshness};
use crate::legacy::with_inferred_states;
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
    let scope = if first.row.topic_name == last.row.topic_name {
        Scope::PartitionsOf(&first.row.topic_name)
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

fn size(PartitionStatus { row, .. }: &PartitionStatus, sizes: &OfTopics) -> Option<Size> {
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
    let take = |page: PartitionStatusList| {
        partitions.extend(page.partitions);
        page.next
    };
    connection.read_pages(&path, freshness, take).await?;
    Ok(partitions)
}

/// Reads the states of a topic's partitions, which the topic itself does not include.
pub(crate) async fn of_topic(
    connection: &Connection,
    topic: &TopicResponse,
) -> anyhow::Result<Vec<PartitionStatus>> {
    match list(connection, &format!("topic={}", topic.topic_name)).await {
        Err(error) if is_from_older_node(&error) => with_inferred_states(&rows_of(topic)),
        result => result,
    }
}

/// Adds states to rows that a write to the replicas of `broker` has returned. The node does not
/// have the rows of a dry run, so their state is inferred and checked against the node's minimum.
pub(super) async fn with_states(
    connection: &Connection,
    broker: u32,
    rows: &[TopicPartition],
) -> anyhow::Result<Vec<PartitionStatus>> {
    let current = match list_latest(connection, &format!("broker={broker}")).await {
        Err(error) if is_from_older_node(&error) => Vec::new(),
        result => result?,
    };
    let key = |row: &TopicPartition| (row.topic_name.clone(), row.partition.partition_id);
    let current: BTreeMap<_, _> = current.iter().map(|it| (key(&it.row), it)).collect();
    let mut statuses = with_inferred_states(rows)?;
    for status in &mut statuses {
        let Some(reported) = current.get(&key(&status.row)) else {
            continue;
        };
        status.min_insync_replicas = reported.min_insync_replicas;
        if reported.row == status.row {
            status.state = reported.state;
        } else if status.row.partition.isr.len() < reported.min_insync_replicas as usize {
            status.state = status.state.min(PartitionState::UnderMinIsr);
        }
    }
    Ok(statuses)
}

/// Whether the node rejected a list because it cannot narrow it to a topic or broker.
fn is_from_older_node(error: &anyhow::Error) -> bool {
    let problem = error
        .downcast_ref::<ClientError>()
        .and_then(ClientError::problem);
    problem.is_some_and(|problem| matches!(&*problem.code, "INVALID_PARAMETER" | "NOT_FOUND"))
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
    let is_any_moving = partitions.iter().any(|it| is_moving(&it.row.partition));
    let rows = partitions.iter().map(|status| {
        let partition = &status.row.partition;
        let mut row = vec![
            status.row.topic_name.clone(),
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
