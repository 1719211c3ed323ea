//! `partitions rejoin`: returns a Java broker's replicas to the ISR after their files were copied.
//!
//! The command sends the ISR update that a Java leader never sends. The update carries the topic ID
//! and every epoch that was read, so the controller rejects it if anything has changed since.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail, ensure};
use dmq_api::rest::batch::{AlterPartitionsRequest, BatchResponse, IsrItem};
use dmq_api::rest::brokers::BrokerResponse;
use dmq_api::rest::controller::CompactClusterResponse;
use dmq_api::rest::topics::{PartitionResponse, TopicResponse};
use http::Method;

use crate::commands::partitions::{self, TopicPartition};
use crate::commands::topic_lookup;
use crate::connect::Connection;
use crate::output::{Format, print_stderr};

/// Maximum number of partitions per request.
const BATCH_SIZE: usize = 1000;

#[derive(clap::Args)]
pub(crate) struct Rejoin {
    /// ID of the broker that the files were copied to.
    broker: u32,
    /// Rejoin the broker's replicas of this topic.
    #[arg(long, value_parser = topic_lookup::name, required_unless_present = "all")]
    topic: Option<String>,
    /// Rejoin only this partition of the topic.
    #[arg(long, value_name = "N", requires = "topic", conflicts_with = "all")]
    partition: Option<u32>,
    /// Rejoin all replicas of the broker.
    #[arg(long, conflicts_with = "topic")]
    all: bool,
    /// Show the result without changing anything.
    #[arg(long)]
    dry_run: bool,
}

/// The ISR updates to send, and the replicas that cannot rejoin.
#[derive(Debug, Default)]
struct Plan {
    /// Topic names and ISR updates, keyed by the ID and epoch of the leader they are sent on behalf
    /// of.
    reports: BTreeMap<(u32, u64), Vec<(String, IsrItem)>>,
    failures: Vec<String>,
}

impl Rejoin {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let cluster: CompactClusterResponse = connection.read("/cluster?compact=true").await?;
        let Plan {
            reports,
            mut failures,
        } = self.plan(&cluster)?;
        let path = format!("/partitions:alter?validateOnly={}", self.dry_run);
        let mut rejoined = Vec::new();
        for ((broker_id, broker_epoch), items) in reports {
            for batch in items.chunks(BATCH_SIZE) {
                let request = AlterPartitionsRequest {
                    broker_id,
                    broker_epoch,
                    partitions: batch.iter().map(|(_, item)| item.clone()).collect(),
                };
                let sent = connection.client.write(Method::POST, &path, Some(&request));
                let response: BatchResponse = sent.await?.body;
                for ((name, item), result) in batch.iter().zip(response.results) {
                    if let Some(error) = result.error {
                        failures.push(format!("{name}/{}: {}", item.partition_id, error.detail));
                    } else if let Some(partition) = result.partition {
                        rejoined.push(TopicPartition {
                            topic_name: name.clone(),
                            partition,
                        });
                    }
                }
            }
        }
        rejoined.sort_by_cached_key(|row| (row.topic_name.clone(), row.partition.partition_id));
        if self.dry_run {
            print_stderr("Nothing was changed. The result would be:");
        }
        if failures.is_empty() || !rejoined.is_empty() {
            let statuses = partitions::with_states(connection, self.broker, &rejoined).await?;
            let table = partitions::table(&statuses, format);
            format.list(&rejoined, &table, "out-of-sync replicas")?;
        }
        ensure!(
            failures.is_empty(),
            "failed to return {} replica(s) of broker {} to the ISR:\n{}",
            failures.len(),
            self.broker,
            failures.join("\n")
        );
        Ok(())
    }

    /// Plans the ISR updates. Replicas that are already in sync are skipped, so the command is
    /// idempotent.
    fn plan(&self, cluster: &CompactClusterResponse) -> anyhow::Result<Plan> {
        let id = self.broker;
        let brokers: BTreeMap<u32, &BrokerResponse> =
            (cluster.brokers.iter().map(|broker| (broker.id, broker))).collect();
        let broker = brokers
            .get(&id)
            .with_context(|| format!("broker {id} is not registered; see `brokers list`"))?;
        ensure!(
            !broker.fenced,
            "broker {id} is fenced; start it and wait until `brokers list` shows it as Online"
        );
        let mut plan = Plan::default();
        for (topic, row) in self.selected(&cluster.topics)? {
            if row.isr.contains(&id) {
                continue;
            }
            let name = format!("{}/{}", topic.topic_name, row.partition_id);
            let Some(leader) = row.leader_id.and_then(|leader| brokers.get(&leader)) else {
                let reason = "the partition is offline; start a broker in its ISR first";
                plan.failures.push(format!("{name}: {reason}"));
                continue;
            };
            if leader.incarnation_id.is_some() {
                let reason = "its leader is not a Java broker and maintains the ISR itself";
                plan.failures.push(format!("{name}: {reason}"));
                continue;
            }
            let isr: Vec<u32> = row.isr.iter().copied().chain([id]).collect();
            let epoch = |member: &u32| brokers.get(member).map_or(0, |found| found.broker_epoch);
            let item = IsrItem {
                topic_name: format!("id:{}", topic.topic_id),
                partition_id: row.partition_id,
                leader_epoch: row.leader_epoch,
                partition_epoch: row.partition_epoch,
                isr_epochs: Some(isr.iter().map(epoch).collect()),
                isr,
                leader_recovery_state: None,
            };
            let reports = plan.reports.entry((leader.id, leader.broker_epoch));
            reports.or_default().push((topic.topic_name.clone(), item));
        }
        Ok(plan)
    }

    /// Returns the partitions that match the arguments and have a replica on the broker.
    fn selected<'a>(
        &self,
        topics: &'a [TopicResponse],
    ) -> anyhow::Result<Vec<(&'a TopicResponse, &'a PartitionResponse)>> {
        let of_topic = |topic: &'a TopicResponse| {
            let rows = topic.partitions.iter();
            rows.map(move |row| (topic, row))
        };
        let has_replica = |row: &PartitionResponse| row.replicas.contains(&self.broker);
        let Some(name) = self.topic.as_ref().filter(|_| !self.all) else {
            let all = topics.iter().flat_map(of_topic);
            return Ok(all.filter(|(_, row)| has_replica(row)).collect());
        };
        let is_named = |topic: &&TopicResponse| {
            *name == topic.topic_name || *name == format!("id:{}", topic.topic_id)
        };
        let Some(topic) = topics.iter().find(is_named) else {
            bail!("topic {name} does not exist; see `topics list`");
        };
        let rows: Vec<_> = of_topic(topic)
            .filter(|(_, row)| {
                self.partition
                    .is_none_or(|wanted| wanted == row.partition_id)
            })
            .filter(|(_, row)| has_replica(row))
            .collect();
        ensure!(
            !rows.is_empty(),
            "broker {} has no replica of {name}{}; see `partitions list --topic {name}`",
            self.broker,
            (self.partition).map_or_else(String::new, |number| format!("/{number}"))
        );
        Ok(rows)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const ID: &str = "00000000-0000-0000-0000-000000000009";

    /// Returns a cluster in which broker 3 is fenced, broker 4 is not a Java broker, and each
    /// broker's epoch is ten times its ID.
    fn cluster() -> CompactClusterResponse {
        let brokers = [1, 2, 3, 4].map(|id: u32| {
            json!({
                "id": id, "host": "h", "port": 1, "status": "ONLINE", "address": "h:1",
                "registeredAt": 0, "brokerEpoch": id * 10, "fenced": id == 3,
                "incarnationId": (id == 4).then_some(ID),
            })
        });
        let partition = |number: u32, leader: Value, replicas: &[u32], isr: &[u32]| {
            json!({
                "partitionId": number, "leaderId": leader, "leaderEpoch": 5, "partitionEpoch": 6,
                "replicas": replicas, "isr": isr, "leaderRecoveryState": "RECOVERED",
            })
        };
        let partitions = [
            partition(0, json!(1), &[1, 2], &[1]),
            partition(1, json!(1), &[1, 2], &[1, 2]),
            partition(2, Value::Null, &[3, 2], &[3]),
            partition(3, json!(4), &[4, 2], &[4]),
            partition(4, json!(1), &[1, 3], &[1]),
        ];
        let topic = json!({
            "topicName": "orders", "topicId": ID, "numPartitions": 5, "replicationFactor": 2,
            "createdAt": 0, "minInsyncReplicas": 1, "configs": {}, "partitions": partitions,
        });
        serde_json::from_value(json!({
            "version": 1, "clusterId": "dmq", "totalPartitions": 5, "brokers": brokers,
            "topics": [topic],
        }))
        .unwrap()
    }

    fn plan(broker: u32, topic: Option<&str>, partition: Option<u32>) -> anyhow::Result<Plan> {
        let rejoin = Rejoin {
            broker,
            topic: topic.map(str::to_owned),
            partition,
            all: topic.is_none(),
            dry_run: false,
        };
        rejoin.plan(&cluster())
    }

    #[test]
    fn rejoin_update_carries_the_topic_id_and_every_epoch() {
        let item = IsrItem {
            topic_name: format!("id:{ID}"),
            partition_id: 0,
            leader_epoch: 5,
            partition_epoch: 6,
            isr: vec![1, 2],
            isr_epochs: Some(vec![10, 20]),
            leader_recovery_state: None,
        };
        let expected = BTreeMap::from([((1, 10), vec![("orders".to_owned(), item)])]);
        let one = plan(2, Some("orders"), Some(0)).unwrap();
        assert_eq!((&one.reports, one.failures.len()), (&expected, 0));
        for topic in [Some("orders"), None] {
            let Plan { reports, failures } = plan(2, topic, None).unwrap();
            assert_eq!((&reports, failures.len()), (&expected, 2));
            assert!(failures[0].starts_with("orders/2: the partition is offline"));
            assert!(failures[1].starts_with("orders/3: its leader is not a Java broker"));
        }
    }

    #[test]
    fn rejoin_rejects_invalid_brokers_topics_and_partitions() {
        for (result, part) in [
            (plan(9, None, None), "broker 9 is not registered"),
            (plan(3, None, None), "broker 3 is fenced"),
            (plan(2, Some("other"), None), "topic other does not exist"),
            (plan(2, Some("orders"), Some(4)), "no replica of orders/4"),
            (plan(2, Some("orders"), Some(9)), "no replica of orders/9"),
        ] {
            let message = result.unwrap_err().to_string();
            assert!(message.contains(part), "{message}");
        }
    }
}
