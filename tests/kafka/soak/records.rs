//! The load, and the check that its records survive.
//!
//! A fault may destroy the last copy of a record. The test reads the brokers' segment files before
//! and after it damages them, and so knows exactly which records no replica has any more. Every
//! other acknowledged record must survive.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::ensure;
use dmq_harness::kafka::Broker;
use kafka_protocol::records::RecordBatchDecoder;
use serde_json::json;

use super::outages::failed_path;
use super::trial::{TIMEOUT, Trial, items};

/// How many large records start each partition. They outweigh all later ones, so that a truncated
/// log also loses records that a replica which stopped early has.
const LARGE_RECORDS: u64 = 24;

/// The values of records. Record 7 of the partition `orders-0` has the value `orders-0:7`.
pub(super) type Records = BTreeSet<String>;
/// The number of acknowledged records in each partition.
pub(super) type Counts = BTreeMap<String, u64>;
/// The replicas of each partition.
pub(super) type Replicas = BTreeMap<String, Vec<usize>>;

impl Trial<'_> {
    /// Creates a topic, and writes to each of its partitions until the round ends.
    pub(super) async fn start_writing(
        &mut self,
        topic: &str,
        assignment: &[Vec<usize>],
    ) -> anyhow::Result<()> {
        // A new topic has equally many replicas in each partition.
        let fewest = assignment.iter().map(Vec::len).min().unwrap_or_default();
        let lists = assignment.iter().map(|replicas| {
            let ids: Vec<String> = replicas[..fewest].iter().map(usize::to_string).collect();
            ids.join(":")
        });
        let lists = lists.collect::<Vec<_>>().join(",");
        let create = format!("dmqctl topics create {topic} --if-not-exists");
        self.insist(&format!("{create} --replica-assignment {lists}"))
            .await?;
        if assignment.iter().any(|replicas| replicas.len() > fewest) {
            let rows = assignment.iter().enumerate();
            let rows =
                rows.map(|(id, it)| json!({"topicName": topic, "partitionId": id, "replicas": it}));
            let body = json!({"partitions": rows.collect::<Vec<_>>()});
            let response = self
                .cluster
                .rest()
                .await?
                .put("/reassignments", &body)
                .await?;
            ensure!(response.number("failed")? == 0, "{}", response.text);
            self.insist("dmqctl reassignments wait").await?;
        }
        let (partitions, large) = (assignment.len().to_string(), LARGE_RECORDS.to_string());
        let start = ["writers-start", topic, &partitions, &large];
        self.cluster.run(&start).await.map(drop)
    }

    /// Waits until every partition has its large records, and returns whether it has.
    pub(super) async fn fill(&mut self, timeout: Duration) -> anyhow::Result<bool> {
        let started = Instant::now();
        while started.elapsed() < timeout {
            self.tick().await?;
            if self.counts().await?.values().all(|it| *it >= LARGE_RECORDS) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) async fn counts(&mut self) -> anyhow::Result<Counts> {
        Ok(serde_json::from_str(
            &self.cluster.run(&["writers-counts"]).await?,
        )?)
    }

    /// Returns the partitions that have acknowledged no record that was sent after `since`.
    pub(super) async fn stalled(&mut self, since: &Counts) -> anyhow::Result<Vec<String>> {
        let mut counts = self.counts().await?;
        counts.retain(|partition, count| *count < since[partition] + 2);
        Ok(counts.into_keys().collect())
    }

    pub(super) async fn replicas(&mut self) -> anyhow::Result<Replicas> {
        let mut all = Replicas::new();
        for row in items(&self.query("partitions list").await?) {
            let topic = row["topicName"].as_str().unwrap_or_default();
            let replicas = serde_json::from_value(row["replicas"].clone())?;
            all.insert(format!("{topic}-{}", row["partitionId"]), replicas);
        }
        Ok(all)
    }

    /// Damages the files of a stopped broker, and notes the records that had no other copy.
    pub(super) fn damage(
        &mut self,
        id: usize,
        replicas: &Replicas,
        destroy: impl FnOnce(&Broker) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let brokers = &self.cluster.brokers;
        let own = replicas
            .keys()
            .flat_map(|partition| stored(&brokers[id], partition));
        let mut gone: Records = own.collect();
        destroy(&brokers[id])?;
        let mut left = Vec::new();
        for (partition, ids) in replicas {
            let mut sizes = BTreeMap::new();
            for &replica in ids {
                let copy = stored(&brokers[replica], partition);
                gone.retain(|record| !copy.contains(record));
                sizes.insert(replica, copy.len());
            }
            left.push(format!("{partition} {sizes:?}"));
        }
        let (count, left) = (gone.len(), left.join(", "));
        self.step(&format!(
            "broker {id} loses the last copy of {count} records, leaving {left}"
        ));
        self.destroyed.extend(gone);
        Ok(())
    }

    /// Fails if the controller has forgotten a partition, whose records the brokers then delete.
    pub(super) async fn expect_all_partitions(&mut self) -> anyhow::Result<()> {
        let (replicas, mut missing) = (self.replicas().await?, self.counts().await?);
        missing.retain(|partition, _| !replicas.contains_key(partition));
        ensure!(
            missing.is_empty(),
            "acknowledged records were lost with their partitions: {missing:?}"
        );
        Ok(())
    }

    /// Ends the faults and the load, and looks for every record with a consumer and in every
    /// replica's files. Returns the number of records.
    pub(super) async fn verify(&mut self) -> anyhow::Result<usize> {
        self.heal().await?;
        let counts = self.counts().await?;
        self.cluster.run(&["writers-stop"]).await?;
        let mut consumed = Records::new();
        for topic in self.insist("dmqctl topics list -o name").await?.lines() {
            let values = self
                .cluster
                .run(&["consume", topic, "read_uncommitted"])
                .await?;
            consumed.extend(values.split_whitespace().map(str::to_owned));
        }
        let lost = counts
            .iter()
            .filter_map(|(name, count)| self.lacks(&consumed, name, *count));
        let lost = lost.collect::<Vec<_>>().join("\n");
        ensure!(
            lost.is_empty(),
            "acknowledged records were lost that a replica had:\n{lost}"
        );

        let started = Instant::now();
        while let Some(gap) = self.incomplete_replica(&counts).await? {
            ensure!(started.elapsed() < TIMEOUT, "a replica has diverged: {gap}");
            self.tick().await?;
        }
        let (read, destroyed) = (consumed.len(), self.destroyed.len());
        self.step(&format!(
            "read {read} records back; the faults left no copy of {destroyed}"
        ));
        Ok(read)
    }

    async fn incomplete_replica(&mut self, counts: &Counts) -> anyhow::Result<Option<String>> {
        for (partition, ids) in self.replicas().await? {
            for id in ids {
                let copy = stored(&self.cluster.brokers[id], &partition);
                if let Some(gap) = self.lacks(&copy, &partition, counts[&partition]) {
                    return Ok(Some(format!("on broker {id}, {gap}")));
                }
            }
        }
        Ok(None)
    }

    /// Describes the records of a partition that should be in `found`, but are not.
    fn lacks(&self, found: &Records, partition: &str, count: u64) -> Option<String> {
        let is_lost = |number: &u64| {
            let record = format!("{partition}:{number}");
            !found.contains(&record) && !self.destroyed.contains(&record)
        };
        let lost: Vec<u64> = (0..count).filter(is_lost).collect();
        let (first, last, lost) = (lost.first()?, lost.last()?, lost.len());
        Some(format!(
            "{partition} lacks {lost} of {count} records, from {first} to {last}"
        ))
    }
}

/// Returns the files of a replica, even in a failed directory. No log outgrows its first segment.
pub(super) fn segments(broker: &Broker, partition: &str) -> Vec<PathBuf> {
    let dirs = broker.log_dirs().iter();
    let dirs = dirs.flat_map(|dir| [dir.clone(), failed_path(dir)]);
    let files = dirs.map(|dir| dir.join(partition).join("00000000000000000000.log"));
    files.filter(|file| file.exists()).collect()
}

/// Returns the records of a replica, up to the first torn batch.
fn stored(broker: &Broker, partition: &str) -> Records {
    let mut records = Records::new();
    for file in segments(broker, partition) {
        // A running broker may have just deleted a replica that has moved away.
        let bytes = fs::read(file).unwrap_or_default();
        let mut rest = bytes.as_slice();
        while let Ok(batch) = RecordBatchDecoder::decode(&mut rest) {
            let values = batch.records.into_iter().filter_map(|record| record.value);
            records.extend(values.map(|value| String::from_utf8_lossy(&value).into_owned()));
        }
    }
    records
}
