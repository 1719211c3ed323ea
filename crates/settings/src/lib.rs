//! Node settings and member health thresholds, shared by the node, the CRD and the operator.
//!
//! [`table`] defines the settings, [`quorum`] holds the thresholds, [`log_filter`] parses log
//! filters, [`units`] parses durations, and [`broker_connection`] checks the settings for
//! connections to Kafka brokers.

pub mod broker_connection;
pub mod log_filter;
pub mod quorum;
mod setting;
pub mod spec_config;
pub mod table;
pub mod units;

pub use self::setting::{Kind, Setting};
