//! `partitions elect`: runs preferred or unclean leader elections.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use dmq_api::rest::batch::{BatchResponse, ElectionItem, ElectionsRequest, OperationResult};
use dmq_api::rest::log_ends::{LogEndList, ReplicaLogEnd};
use dmq_api::rest::topics::ElectionType;
use http::Method;
use serde::Serialize;

use super::{TopicPartition, list_latest, rows_of};
use crate::commands::topic_lookup;
use crate::connect::{Connection, Freshness};
use crate::output::{Format, counted, line, or_dash, print_stderr, write};
use crate::table::Table;

/// Maximum number of elections per request.
const BATCH_SIZE: usize = 1000;
/// Maximum number of failures, and of follow-up commands, in the error message.
const LINES_MAX: usize = 20;
const UNCLEAN_CONFIG: &str = "unclean.leader.election.enable";

#[derive(clap::Args)]
pub(crate) struct Elect {
    /// Elect leaders for the partitions of this topic.
    #[arg(long, value_parser = topic_lookup::name, required_unless_present = "all")]
    topic: Option<String>,
    /// Elect a leader for only this partition of the topic.
    #[arg(long, value_name = "N", requires = "topic", conflicts_with = "all")]
    partition: Option<u32>,
    /// Elect leaders for the partitions of all topics.
    #[arg(long, conflicts_with = "topic")]
    all: bool,
    /// Elect leaders for offline partitions, even replicas that are out of sync. Acknowledged
    /// records that the new leader lacks are lost. Shows the log ends and elects the longest log if
    /// the controller can connect to the brokers and may read the topic.
    #[arg(long)]
    unclean: bool,
    /// Show the result without changing anything.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Outcome {
    elected: Vec<TopicPartition>,
    not_needed: usize,
    failed: Vec<Failure>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Failure {
    topic_name: String,
    partition_id: u32,
    code: String,
    detail: String,
}

impl Elect {
    pub(super) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let selected = self.selected(connection).await?;
        let items: Vec<ElectionItem> = selected.iter().filter_map(|row| self.item(row)).collect();
        let mut shown = Vec::new();
        if self.unclean && !items.is_empty() {
            match Box::pin(self.show_log_ends(connection)).await {
                Ok(replicas) => shown = replicas,
                Err(error) => print_stderr(&format!("warning: failed to get log ends: {error:#}")),
            }
            print_stderr(
                "warning: unclean elections lose the records that the new leaders do not have.",
            );
        }
        let mut outcome = Outcome {
            not_needed: selected.len() - items.len(),
            ..Outcome::default()
        };
        for batch in items.chunks(BATCH_SIZE) {
            self.elect(connection, batch.to_vec(), &mut outcome).await?;
        }
        outcome.warn_of_changes(&shown);
        if self.dry_run {
            print_stderr("Nothing was changed. The result would be:");
        }
        let printed = outcome.show(format);
        // Report failures even if printing failed on a closed pipe.
        ensure!(outcome.failed.is_empty(), outcome.explain_failures());
        printed
    }

    async fn elect(
        &self,
        connection: &Connection,
        partitions: Vec<ElectionItem>,
        outcome: &mut Outcome,
    ) -> anyhow::Result<()> {
        let path = format!("/elections?validateOnly={}", self.dry_run);
        let mut request = ElectionsRequest { partitions };
        while !request.partitions.is_empty() {
            let sent = connection.client.write(Method::POST, &path, Some(&request));
            let stopped = || format!("elections stopped ({})", outcome.summary());
            let response: BatchResponse = sent.await.with_context(stopped)?.body;
            request.partitions = outcome.settle(request.partitions, response.results);
        }
        Ok(())
    }

    /// Writes to standard error, because scripts parse the result.
    async fn show_log_ends(&self, connection: &Connection) -> anyhow::Result<Vec<ReplicaLogEnd>> {
        let path = match (&self.topic, self.partition) {
            (Some(topic), Some(number)) => format!("/log-ends?topic={topic}&partition={number}"),
            (Some(topic), None) => format!("/log-ends?topic={topic}"),
            (None, _) => "/log-ends".to_owned(),
        };
        let list: LogEndList = connection.read_at(&path, Freshness::Latest).await?;
        if let Some(reason) = &list.unknown_reason {
            print_stderr(&format!("warning: the logs are not compared: {reason}."));
        }
        let rows = list.replicas.iter().map(|replica| {
            let gap = replica
                .gap_offset
                .map(|offset| format!("gap at offset {offset}"));
            let notes = [
                replica.is_chosen.then_some("chosen"),
                gap.as_deref(),
                replica.error.as_deref(),
            ];
            vec![
                replica.topic_name.clone(),
                replica.partition_id.to_string(),
                replica.broker_id.to_string(),
                or_dash(replica.last_epoch),
                or_dash(replica.end_offset),
                notes.into_iter().flatten().collect::<Vec<_>>().join("; "),
            ]
        });
        let table = Table::new("TOPIC PARTITION BROKER LAST-EPOCH LOG-END NOTE", "", rows);
        if !table.is_empty() {
            print_stderr(table.render(false, None).trim_end());
        }
        if list.omitted_partitions > 0 {
            let omitted = counted(list.omitted_partitions, "more partition");
            print_stderr(&format!(
                "and {omitted}; select them with --topic and --partition"
            ));
        }
        if list.replicas.iter().any(|it| it.error.is_some()) {
            print_stderr("warning: a replica whose log end is unknown may have more records.");
        }
        Ok(list.replicas)
    }

    async fn selected(&self, connection: &Connection) -> anyhow::Result<Vec<TopicPartition>> {
        let Some(name) = self.topic.as_ref().filter(|_| !self.all) else {
            let all = list_latest(connection, "").await?;
            let rows = all.into_iter().map(|status| TopicPartition {
                topic_name: status.topic_name,
                partition: status.partition,
            });
            return Ok(rows.collect());
        };
        let mut rows = rows_of(&topic_lookup::latest(connection, name).await?);
        if let Some(number) = self.partition {
            rows.retain(|row| row.partition.partition_id == number);
            ensure!(
                !rows.is_empty(),
                "topic {name} has no partition {number}; see `topics get {name}`"
            );
        }
        Ok(rows)
    }

    /// Returns the election that a partition needs, if any.
    fn item(&self, row: &TopicPartition) -> Option<ElectionItem> {
        let partition = &row.partition;
        let (kind, is_needed) = if self.unclean {
            (ElectionType::Unclean, partition.leader_id.is_none())
        } else {
            let preferred = partition.replicas.first().copied();
            (ElectionType::Preferred, partition.leader_id != preferred)
        };
        is_needed.then(|| ElectionItem {
            topic_name: row.topic_name.clone(),
            partition_id: partition.partition_id,
            kind: Some(kind),
            ..ElectionItem::default()
        })
    }
}

impl Outcome {
    /// Records a response, and returns the elections to repeat. One request may not have the time to
    /// compare all logs, so unclean elections are repeated for as long as some of them succeed.
    fn settle(
        &mut self,
        items: Vec<ElectionItem>,
        results: Vec<OperationResult>,
    ) -> Vec<ElectionItem> {
        let has_progress = results.iter().any(|result| result.error.is_none());
        let mut repeated = Vec::new();
        for (item, result) in items.into_iter().zip(results) {
            if has_progress && result.error.is_some() && item.kind == Some(ElectionType::Unclean) {
                repeated.push(item);
            } else {
                self.record(&item, result);
            }
        }
        repeated
    }

    fn record(&mut self, item: &ElectionItem, result: OperationResult) {
        let topic_name = item.topic_name.clone();
        match (result.error, result.partition) {
            (Some(error), _) if error.code != "ELECTION_NOT_NEEDED" => self.failed.push(Failure {
                topic_name,
                partition_id: item.partition_id,
                code: error.code,
                detail: error.detail,
            }),
            (None, Some(partition)) => self.elected.push(TopicPartition {
                topic_name,
                partition,
            }),
            _ => self.not_needed += 1,
        }
    }

    /// The election asks the brokers again, so its winner can differ from the one that was shown.
    fn warn_of_changes(&self, shown: &[ReplicaLogEnd]) {
        let chosen = shown.iter().filter(|it| it.is_chosen);
        let chosen: BTreeMap<_, _> = chosen
            .map(|it| ((&it.topic_name, it.partition_id), it.broker_id))
            .collect();
        for row in &self.elected {
            let (topic, number) = (&row.topic_name, row.partition.partition_id);
            if let Some(&broker) = chosen.get(&(topic, number))
                && row.partition.leader_id != Some(broker)
            {
                print_stderr(&format!(
                    "warning: {topic}:{number}: broker {broker} is no longer the choice, because \
                     the replicas' responses changed."
                ));
            }
        }
    }

    fn summary(&self) -> String {
        let (elected, failed) = (self.elected.len(), self.failed.len());
        let not_needed = self.not_needed;
        format!("{elected} elected, {not_needed} not needed, {failed} failed")
    }

    fn show(&self, format: Format) -> anyhow::Result<()> {
        let rows = self.elected.iter().map(|row| {
            vec![
                row.topic_name.clone(),
                row.partition.partition_id.to_string(),
                or_dash(row.partition.leader_id),
            ]
        });
        let table = Table::new("TOPIC PARTITION LEADER", "", rows).named_by(2);
        if format == Format::Name {
            return write(&table.names());
        }
        format.one(self, "", || {
            format.table(&table)?;
            line(&self.summary())
        })
    }

    fn explain_failures(&self) -> String {
        let count = self.failed.len();
        let leaders = counted(count, "leader");
        let mut lines = vec![format!("failed to elect {leaders}:")];
        lines.extend(self.failed.iter().take(LINES_MAX).map(|failure| {
            let (topic, partition) = (&failure.topic_name, failure.partition_id);
            format!("{topic}:{partition}: {}", failure.detail)
        }));
        if count > LINES_MAX {
            lines.push(format!("and {} more; see -o json", count - LINES_MAX));
        }
        // The config is not changed on the user's behalf: it would apply to every partition of the
        // topic, and stay on if the command were interrupted.
        let blocked = self.failed.iter();
        let blocked = blocked.filter(|failure| failure.detail.contains(UNCLEAN_CONFIG));
        let topics: BTreeSet<&String> = blocked.map(|failure| &failure.topic_name).collect();
        if !topics.is_empty() {
            lines.push(
                "To accept the loss of records in any offline partition of a topic, run:"
                    .to_owned(),
            );
        }
        for topic in topics.into_iter().take(LINES_MAX) {
            lines.extend([
                format!("  dmqctl configs set topics {topic} {UNCLEAN_CONFIG}=true"),
                format!("  dmqctl partitions elect --unclean --topic {topic}"),
                // Unsetting it would leave it on if the cluster's default is true.
                format!("  dmqctl configs set topics {topic} {UNCLEAN_CONFIG}=false"),
            ]);
        }
        lines.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Elects partitions 0 to 2 through a server that finishes one in each request, but never the
    /// last. Returns the number of requests, and the summary.
    fn elect(kind: ElectionType) -> (u32, String) {
        let item = |partition_id| ElectionItem {
            partition_id,
            kind: Some(kind),
            ..ElectionItem::default()
        };
        let (mut items, mut outcome) = (Vec::from([0, 1, 2].map(item)), Outcome::default());
        let mut requests = 0;
        while !items.is_empty() {
            let respond = |item: &ElectionItem| result(item.partition_id == requests.min(1));
            let results = items.iter().map(respond).collect();
            items = outcome.settle(items, results);
            requests += 1;
        }
        (requests, outcome.summary())
    }

    fn result(is_elected: bool) -> OperationResult {
        let body = if is_elected {
            json!({"topicName": "t", "partition": {
                "partitionId": 0, "leaderId": 1, "leaderEpoch": 1, "partitionEpoch": 1,
                "replicas": [1], "isr": [1], "leaderRecoveryState": "RECOVERING",
            }})
        } else {
            json!({"topicName": "t", "error": {
                "type": "about:blank", "title": "Conflict", "status": 409,
                "code": "ELIGIBLE_LEADERS_NOT_AVAILABLE", "detail": "retry",
                "retriable": false, "outcomeUnknown": false,
            }})
        };
        serde_json::from_value(body).unwrap()
    }

    #[test]
    fn only_unclean_elections_are_repeated_and_only_while_some_succeed() {
        let summary = "2 elected, 0 not needed, 1 failed".to_owned();
        assert_eq!(elect(ElectionType::Unclean), (3, summary));
        let summary = "1 elected, 0 not needed, 2 failed".to_owned();
        assert_eq!(elect(ElectionType::Preferred), (1, summary));
    }
}
