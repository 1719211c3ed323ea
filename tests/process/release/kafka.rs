//! What a release served to Kafka's brokers, which every later version must serve too.

use std::fs;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{CLUSTER_ID, LogReader};
use dmq_harness::local::Quorum;
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{
    BrokerHeartbeatRequest, BrokerId, BrokerRegistrationRequest, UpdateFeaturesRequest,
};
use kafka_protocol::records::Record;
use serde::{Deserialize, Serialize};
use serde_json::json;
use uuid::Uuid;

use super::Release;

const FILE: &str = "kafka.json";
/// How the value of a `PartitionRecord` starts: the frame version and the record type.
const PARTITION: &str = "0103";
/// The first `metadata.version` with cordoned log directories.
const METADATA_VERSION: i16 = 30;

#[derive(Serialize, Deserialize)]
pub(crate) struct ServedMetadata {
    /// The position of a broker that has everything in the nodes' snapshots.
    offset: i64,
    last_epoch: i32,
    /// The offset, epoch, timestamp and value of each record from that position on.
    log: Vec<String>,
    /// The values in the snapshot that a new broker gets.
    snapshot: Vec<String>,
    /// Whether its throttles have marks, which the leader removes.
    #[serde(skip)]
    has_marks: bool,
}

impl ServedMetadata {
    pub(crate) async fn record(
        release: Release,
        quorum: &mut Quorum,
        start: LogReader,
    ) -> anyhow::Result<()> {
        let served = Self {
            offset: start.offset,
            last_epoch: start.last_epoch,
            log: log(quorum, start).await?,
            snapshot: snapshot(quorum).await?,
            has_marks: false,
        };
        let text = serde_json::to_string_pretty(&served)? + "\n";
        Ok(fs::write(release.golden(FILE), text)?)
    }

    pub(crate) fn by(release: Release) -> anyhow::Result<Self> {
        let text = fs::read_to_string(release.golden(FILE))?;
        let mut served: Self = serde_json::from_str(&text)?;
        served.has_marks = release == Release(4);
        Ok(served)
    }

    /// Checks a quorum that has opened the release's data directories.
    pub(crate) async fn check(&self, quorum: &mut Quorum) -> anyhow::Result<()> {
        let start = LogReader {
            offset: self.offset,
            last_epoch: self.last_epoch,
        };
        let mut now = log(quorum, start).await?;
        now.truncate(self.log.len());
        assert_eq!(now, self.log);
        let mut snapshots = [snapshot(quorum).await?, self.snapshot.clone()];
        for values in &mut snapshots {
            values.retain(|value| !value.contains(&hex::encode(super::moves::LEADER_LIST)));
            values.retain(|value| !self.is_converted(value));
        }
        assert_eq!(snapshots[0], snapshots[1]);
        Ok(())
    }

    /// Checks a quorum that was restored from the release's backup, which raises the epochs of the
    /// partitions.
    pub(crate) async fn check_restored(&self, quorum: &mut Quorum) -> anyhow::Result<()> {
        let mut now = snapshot(quorum).await?;
        assert_eq!(now.len(), self.snapshot.len());
        let is_kept = |value: &String| !value.starts_with(PARTITION) && !self.is_converted(value);
        let mut before = self.snapshot.clone();
        now.retain(is_kept);
        before.retain(is_kept);
        assert_eq!(now, before);
        Ok(())
    }

    fn is_converted(&self, value: &str) -> bool {
        self.has_marks && value.contains(&hex::encode("replication.throttled"))
    }
}

/// Exercises the features added in level 6, using a dedicated user and Kafka broker.
pub(crate) async fn write_level_6(
    quorum: &mut Quorum,
    user: &str,
    broker: i32,
) -> anyhow::Result<()> {
    quorum.serves_kafka(&super::NODES).await?;
    let mut connection = quorum.kafka_connection().await?;
    connection.add_user(user).await?;
    let response = connection.send(&registration(broker), 4).await?;
    ensure!(response.error_code == 0, "{response:?}");
    let controller = quorum.controller().await?;
    let (rest, path) = (
        quorum.rest(controller)?,
        format!("/brokers/{broker}/cordon"),
    );
    rest.put(&path, &json!({})).await?.success().map(drop)
}

/// Cordons one of the log directories of a broker that [`write_level_6`] has registered.
pub(crate) async fn cordon_directory(quorum: &mut Quorum, broker: i32) -> anyhow::Result<()> {
    quorum.serves_kafka(&super::NODES).await?;
    let mut connection = quorum.kafka_connection().await?;
    let update = FeatureUpdateKey::default()
        .with_feature("metadata.version".into())
        .with_max_version_level(METADATA_VERSION);
    let request = UpdateFeaturesRequest::default().with_feature_updates(vec![update]);
    let response = connection.send(&request, 2).await?;
    ensure!(response.error_code == 0, "{response:?}");

    let controller = quorum.controller().await?;
    let path = format!("/brokers/{broker}");
    let row = quorum.rest(controller)?.get(&path).await?.success()?;
    let cordoned = registration(broker).log_dirs[..1].to_vec();
    let request = BrokerHeartbeatRequest::default()
        .with_broker_id(BrokerId(broker))
        .with_broker_epoch(i64::try_from(row.number("brokerEpoch")?)?)
        .with_want_fence(true)
        .with_cordoned_log_dirs(Some(cordoned));
    let response = connection.send(&request, 2).await?;
    ensure!(response.error_code == 0, "{response:?}");
    Ok(())
}

fn registration(broker: i32) -> BrokerRegistrationRequest {
    let features = [
        ("eligible.leader.replicas.version", 1),
        ("group.version", 1),
        ("kraft.version", 1),
        ("metadata.version", METADATA_VERSION),
        ("transaction.version", 2),
    ];
    let features = features.map(|(name, max)| {
        Feature::default()
            .with_name(name.into())
            .with_max_supported_version(max)
    });
    let listener = Listener::default()
        .with_name("PLAINTEXT".into())
        .with_host("kafka.example".into())
        .with_port(9092);
    let id = |kind| Uuid::from_u64_pair(kind, broker.unsigned_abs().into());
    BrokerRegistrationRequest::default()
        .with_broker_id(BrokerId(broker))
        .with_cluster_id(CLUSTER_ID.into())
        .with_incarnation_id(id(1))
        .with_listeners(vec![listener])
        .with_features(features.into())
        .with_log_dirs(vec![id(2), id(3)])
}

async fn log(quorum: &mut Quorum, mut reader: LogReader) -> anyhow::Result<Vec<String>> {
    let mut connection = quorum.kafka_connection().await?;
    let fetched = reader.catch_up(&mut connection).await?;
    ensure!(fetched.snapshot.is_none(), "the log starts too late");
    let line = |record: &Record| {
        let (offset, epoch) = (record.offset, record.partition_leader_epoch);
        format!("{offset} {epoch} {} {}", record.timestamp, value(record))
    };
    Ok(fetched.records.iter().map(line).collect())
}

/// Omits the control records, because the voters' ports differ in every run.
async fn snapshot(quorum: &mut Quorum) -> anyhow::Result<Vec<String>> {
    let mut connection = quorum.kafka_connection().await?;
    let fetched = LogReader::default().catch_up(&mut connection).await?;
    let records = fetched.snapshot.context("a new broker got no snapshot")?;
    let records = records.iter().filter(|record| !record.control);
    Ok(records.map(value).collect())
}

fn value(record: &Record) -> String {
    hex::encode(record.value.as_deref().unwrap_or_default())
}
