//! The `partitions` subcommand.

use clap::Subcommand;
use dmq_api::rest::summary::{PartitionList, TopicPartition};
use dmq_api::rest::topics::{PartitionResponse, TopicResponse};

use crate::commands::rejoin::Rejoin;
use crate::commands::topic_lookup;
use crate::connect::Connection;
use crate::output::{Format, joined, or_dash};
use crate::table::Table;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List partitions, sorted by topic and partition number.
    List(Filter),
    /// Return a Java broker's replicas to the ISR. Copy the leaders' files to the broker first:
    /// messages missing from a replica are lost if it becomes the leader.
    Rejoin(Rejoin),
}

#[derive(clap::Args)]
pub(crate) struct Filter {
    /// Show only partitions of this topic.
    #[arg(long, value_parser = topic_lookup::name)]
    topic: Option<String>,
    /// Show partitions that have an out-of-sync replica.
    #[arg(long)]
    under_replicated: bool,
    /// Show partitions that have no leader.
    #[arg(long)]
    offline: bool,
}

impl Command {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let filter = match self {
            Self::List(filter) => filter,
            Self::Rejoin(rejoin) => return rejoin.run(connection, format).await,
        };
        let mut partitions = match &filter.topic {
            Some(topic) => of(&topic_lookup::get(connection, topic).await?),
            None => of_all_topics(connection, &filter).await?,
        };
        partitions.retain(|row| filter.matches(&row.partition));
        format.list(&partitions, &table(&partitions), "partitions")
    }
}

pub(crate) fn of(topic: &TopicResponse) -> Vec<TopicPartition> {
    let partitions = topic.partitions.iter().cloned();
    partitions
        .map(|partition| TopicPartition {
            topic_name: topic.topic_name.clone(),
            partition,
        })
        .collect()
}

pub(crate) fn table(partitions: &[TopicPartition]) -> Table {
    let rows = partitions.iter().map(
        |TopicPartition {
             topic_name,
             partition,
         }| {
            let state = match partition.leader_id {
                None => "Offline",
                Some(_) if is_under_replicated(partition) => "UnderReplicated",
                Some(_) => "InSync",
            };
            vec![
                topic_name.clone(),
                partition.partition_id.to_string(),
                state.to_owned(),
                or_dash(partition.leader_id),
                joined(&partition.replicas),
                joined(&partition.isr),
                partition.leader_epoch.to_string(),
                partition.partition_epoch.to_string(),
                joined(&partition.eligible_leader_replicas),
            ]
        },
    );
    Table::new(
        "TOPIC PARTITION STATE LEADER REPLICAS ISR",
        "LEADER-EPOCH PARTITION-EPOCH ELIGIBLE",
        rows,
    )
    .named_by(2)
}

async fn of_all_topics(
    connection: &Connection,
    filter: &Filter,
) -> anyhow::Result<Vec<TopicPartition>> {
    let path = format!(
        "/partitions?limit=10000&offline={}&underReplicated={}",
        filter.offline, filter.under_replicated
    );
    let (mut partitions, mut position) = (Vec::new(), Some(String::new()));
    while let Some(after) = position {
        let page: PartitionList = connection.read(&format!("{path}{after}")).await?;
        partitions.extend(page.partitions);
        position = page.next.map(|next| format!("&after={next}"));
    }
    Ok(partitions)
}

impl Filter {
    fn matches(&self, partition: &PartitionResponse) -> bool {
        let matches_all = !self.offline && !self.under_replicated;
        matches_all
            || (self.offline && partition.leader_id.is_none())
            || (self.under_replicated && is_under_replicated(partition))
    }
}

/// Whether a replica is out of sync, ignoring replicas that a reassignment is still adding.
fn is_under_replicated(partition: &PartitionResponse) -> bool {
    partition.isr.len() + partition.adding_replicas.len() < partition.replicas.len()
}
