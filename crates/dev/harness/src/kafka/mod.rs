//! Runs unmodified Apache Kafka servers on loopback, and speaks their protocol.
//!
//! Reading order: [`Distribution`] (one Kafka version), [`Broker`] (a broker that uses our quorum),
//! [`Controller`] (a KRaft controller to compare with), [`Connection`] (sends single requests),
//! [`FakeBroker`] (a broker without a JVM).
//! [`QuorumOptions::with_kafka`](crate::local::QuorumOptions::with_kafka) gives a quorum its
//! listeners.

mod broker;
mod churn;
mod connection;
mod controller;
mod controllers;
pub mod differential;
mod distribution;
mod fake_broker;
mod fake_replicas;
mod faults;
mod faulty_disk;
mod log_reader;
mod quorum;
mod sample_data;
mod server;

pub use broker::Broker;
pub use churn::{RECREATE_WRITES, recreate_topic};
pub use connection::Connection;
pub use controller::Controller;
pub use controllers::Controllers;
pub use distribution::Distribution;
pub use fake_broker::{FETCH_VERSION, FakeBroker};
pub use fake_replicas::FakeReplicas;
pub use faults::BrokerFault;
pub use faulty_disk::{DiskFault, FaultyDisk};
pub use log_reader::{FetchedRecords, LogReader};
pub use server::first_fault;

/// The cluster ID of local quorums, and of the KRaft controller.
pub const CLUSTER_ID: &str = "dmq";

/// The flags of `kafka-storage.sh format` for the feature levels that our quorum starts with.
pub const FORMAT_FEATURES: [&str; 4] = [
    "--release-version",
    "4.0",
    "--feature",
    "eligible.leader.replicas.version=1",
];

/// The configs of a producer that soon gives up on an unresponsive broker.
pub const SHORT_TIMEOUTS: [&str; 4] = [
    "request.timeout.ms=2000",
    "socket.connection.setup.timeout.ms=1000",
    "socket.connection.setup.timeout.max.ms=2000",
    "metadata.max.age.ms=2000",
];

/// The default of `kafka.node-id-base`. Kafka sees node 1 as `ID_BASE + 1`.
pub const ID_BASE: u32 = 9000;
