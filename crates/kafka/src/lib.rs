//! The controller's side of Kafka's KRaft protocol, without I/O. See
//! `docs/development/kafka-listener.md`.

mod admin;
mod api;
pub mod auth;
mod brokers;
mod call;
mod context;
pub mod epoch;
mod failure;
pub mod fetch;
mod frame;
pub mod log;
pub mod migrate;
mod plan;
mod ratio;
mod refusal;
pub mod sasl;
mod shape;
pub mod snapshot;
pub mod subject;
mod versions;

pub use admin::check_acl_host;
pub use brokers::heartbeat;
pub use call::{Call, Requires};
pub use context::{Context, Quorum, ReplicaState};
pub use failure::{Failure, Outcome};
pub use frame::{
    Body, Encoded, FrameError, REQUEST_BYTES_MAX, REQUEST_ITEMS_MAX, Request, Responder,
    request_length,
};
pub use kafka_protocol::{ResponseError, messages, protocol};
pub use log::MetadataLog;
pub use plan::{Plan, Respond};
pub use snapshot::Snapshot;
