//! Request handlers, one module per resource. `submit`, `operation`, `confirm`, `convert` and
//! `pagination` contain shared helpers.

pub(crate) mod batch;
pub(crate) mod broker_health;
pub(crate) mod broker_probes;
pub(crate) mod brokers;
pub(crate) mod changes;
pub(crate) mod cluster;
pub(crate) mod configs;
pub(crate) mod confirm;
pub(crate) mod controller;
pub(crate) mod convert;
pub(crate) mod disk;
pub(crate) mod event_log;
pub(crate) mod events;
pub(crate) mod features;
pub(crate) mod health;
pub(crate) mod kafka;
pub(crate) mod load;
mod log_directories;
pub(crate) mod log_ends;
mod lowerings;
pub(crate) mod membership;
mod operation;
pub(crate) mod pagination;
pub(crate) mod partitions;
pub(crate) mod plans;
pub(crate) mod probes;
pub(crate) mod progress;
pub(crate) mod quorum;
pub(crate) mod quorum_health;
pub(crate) mod sizes;
pub(crate) mod snapshots;
pub(crate) mod submit;
pub(crate) mod summary;
pub(crate) mod topics;
pub(crate) mod transaction;
pub(crate) mod ui;
