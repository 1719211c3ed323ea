//! A broker that stores no records, for tests that need more brokers or requests than JVMs allow.

use std::net::Ipv4Addr;
use std::sync::LazyLock;

use anyhow::{Context as _, ensure};
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use kafka_protocol::messages::{
    BrokerHeartbeatRequest, BrokerId, BrokerRegistrationRequest, FetchRequest, FetchResponse,
};
use tokio::net::TcpSocket;
use uuid::Uuid;

use super::{CLUSTER_ID, Connection};

const FETCH_INTERVAL: std::time::Duration = std::time::Duration::from_millis(10);

/// The version in which [`FakeBroker::fetch_request`] is sent.
pub const FETCH_VERSION: i16 = 17;

/// A process that speaks Kafka's protocol to the controller under a broker's ID.
#[derive(Debug)]
pub struct FakeBroker {
    pub id: i32,
    /// The broker epoch, or -1 until it has registered.
    pub epoch: i64,
    /// The controller's leader epoch.
    pub leader_epoch: i32,
    /// The end of the controller's log when the broker connected or registered.
    pub end_offset: i64,
    pub connection: Connection,
}

impl FakeBroker {
    /// Returns a loopback port that this process holds without listening, or 0 if none is free. The
    /// controller dials what a broker registers, so a fake must not name another program's port.
    pub fn closed_port() -> u16 {
        static HELD: LazyLock<std::io::Result<(u16, TcpSocket)>> = LazyLock::new(|| {
            let socket = TcpSocket::new_v4()?;
            socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
            Ok((socket.local_addr()?.port(), socket))
        });
        HELD.as_ref().map_or(0, |(port, _)| *port)
    }

    /// Connects without sending anything.
    pub async fn connect_only(port: u16, id: i32) -> anyhow::Result<Self> {
        Ok(Self {
            id,
            epoch: -1,
            leader_epoch: 0,
            end_offset: 0,
            connection: Connection::open(port).await?,
        })
    }

    /// Finds the controller's epoch and end offset, without registering.
    pub async fn connect(port: u16, id: i32) -> anyhow::Result<Self> {
        let mut broker = Self::connect_only(port, id).await?;
        broker.catch_up().await?;
        Ok(broker)
    }

    /// Follows the log under a broker's ID until `work` ends. The controller acknowledges an ISR
    /// change only once its sender has fetched it.
    pub async fn while_fetching<T>(port: u16, id: i32, work: impl Future<Output = T>) -> T {
        let follow = async || -> anyhow::Result<()> {
            let mut broker = Self::connect(port, id).await?;
            loop {
                tokio::time::sleep(FETCH_INTERVAL).await;
                broker.catch_up().await?;
            }
        };
        let mut work = std::pin::pin!(work);
        loop {
            tokio::select! {
                done = &mut work => return done,
                // The port may be overloaded, or belong to KRaft.
                _ = follow() => tokio::time::sleep(FETCH_INTERVAL).await,
            }
        }
    }

    /// Registers a broker and has it unfenced.
    pub async fn start(port: u16, id: i32) -> anyhow::Result<Self> {
        let mut broker = Self::connect(port, id).await?;
        broker.register().await?;
        broker.catch_up().await?;
        ensure!(!broker.heartbeat().await?, "broker {id} is still fenced");
        Ok(broker)
    }

    pub async fn register(&mut self) -> anyhow::Result<()> {
        let request = Self::registration(self.id, 27);
        let response = self.connection.send(&request, 4).await?;
        ensure!(response.error_code == 0, "{response:?}");
        self.epoch = response.broker_epoch;
        Ok(())
    }

    /// Returns the registration of a broker that supports up to `metadata_version`.
    pub fn registration(id: i32, metadata_version: i16) -> BrokerRegistrationRequest {
        let features = [
            ("metadata.version", 7, metadata_version),
            ("eligible.leader.replicas.version", 0, 1),
            ("group.version", 0, 1),
            ("kraft.version", 0, 1),
            ("transaction.version", 0, 2),
        ];
        let features = features.map(|(name, min, max)| {
            Feature::default()
                .with_name(name.into())
                .with_min_supported_version(min)
                .with_max_supported_version(max)
        });
        let listener = Listener::default()
            .with_name("PLAINTEXT".into())
            .with_host("127.0.0.1".into())
            .with_port(Self::closed_port());
        BrokerRegistrationRequest::default()
            .with_broker_id(BrokerId(id))
            .with_cluster_id(CLUSTER_ID.into())
            .with_incarnation_id(Uuid::new_v4())
            .with_listeners(vec![listener])
            .with_features(features.into())
            .with_rack(None)
            .with_log_dirs(vec![Uuid::new_v4()])
    }

    /// Returns whether the broker is fenced.
    pub async fn heartbeat(&mut self) -> anyhow::Result<bool> {
        let request = BrokerHeartbeatRequest::default()
            .with_broker_id(BrokerId(self.id))
            .with_broker_epoch(self.epoch)
            .with_current_metadata_offset(self.end_offset - 1);
        let response = self.connection.send(&request, 1).await?;
        ensure!(response.error_code == 0, "{response:?}");
        Ok(response.is_fenced)
    }

    /// Returns a fetch that does not wait, and accepts as many bytes as the controller sends.
    pub fn fetch_request(&self, offset: i64) -> FetchRequest {
        let partition = FetchPartition::default()
            .with_current_leader_epoch(self.leader_epoch)
            .with_fetch_offset(offset)
            .with_last_fetched_epoch(i32::from(offset > 0));
        let topic = FetchTopic::default()
            .with_topic_id(Uuid::from_u128(1))
            .with_partitions(vec![partition]);
        FetchRequest::default()
            .with_replica_state(ReplicaState::default().with_replica_id(BrokerId(self.id)))
            .with_topics(vec![topic])
    }

    pub async fn fetch(&mut self, offset: i64) -> anyhow::Result<FetchResponse> {
        let request = self.fetch_request(offset);
        self.connection.send(&request, FETCH_VERSION).await
    }

    /// Skips to the end of the log. The first fetch finds the epoch, and the next the snapshot.
    pub async fn catch_up(&mut self) -> anyhow::Result<()> {
        for _ in 0..3 {
            let response = self.fetch(self.end_offset).await?;
            let topic = response.responses.first();
            let partition = topic.and_then(|topic| topic.partitions.first());
            let partition = partition.with_context(|| format!("{response:?}"))?;
            self.leader_epoch = partition.current_leader.leader_epoch;
            let end = partition
                .snapshot_id
                .end_offset
                .max(partition.high_watermark);
            self.end_offset = self.end_offset.max(end);
        }
        Ok(())
    }
}
