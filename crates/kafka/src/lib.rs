//! The controller's side of Kafka's KRaft protocol, without I/O. See
//! `docs/development/kafka-listener.md`.

mod admin;
mod api;
pub mod auth;
mod brokers;
mod call;
mod context;
pub mod epoch;
mod error_response;
mod failure;
pub mod fetch;
mod footprint;
mod frame;
mod length_check;
pub mod log;
pub mod migrate;
mod plan;
mod ratio;
mod response;
pub mod sasl;
pub mod snapshot;
mod versions;
pub mod x500_name;

pub use admin::check_acl_host;
pub use brokers::heartbeat;
pub use call::{Call, Requires};
pub use context::{Context, Quorum, ReplicaState};
pub use failure::{Failure, Outcome};
pub use footprint::Footprint;
pub use frame::{
    Body, FrameError, HEADER_BYTES, Header, REQUEST_BYTES_MAX, REQUEST_ITEMS_MAX, Request,
    Responder, request_length,
};
pub use kafka_protocol::{ResponseError, messages, protocol};
pub use log::MetadataLog;
pub use plan::{Plan, Respond};
pub use response::{Encoded, ErrorCode, Response};
pub use snapshot::Snapshot;
