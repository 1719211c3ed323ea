//! Request handlers, one module per resource. `submit`, `operation`, `confirm`, `convert` and
//! `pagination` contain shared helpers.

pub(super) mod batch;
pub(super) mod brokers;
pub(super) mod changes;
pub(super) mod cluster;
pub(super) mod configs;
pub(super) mod confirm;
pub(super) mod controller;
pub(super) mod convert;
pub(super) mod disk;
pub(super) mod event_log;
pub(super) mod events;
pub(super) mod features;
pub(super) mod health;
pub(super) mod kafka;
pub(super) mod load;
pub(super) mod membership;
mod operation;
pub(super) mod pagination;
pub(super) mod partitions;
pub(super) mod plans;
pub(super) mod probes;
pub(super) mod quorum;
pub(super) mod quorum_health;
pub(super) mod snapshots;
pub(super) mod submit;
pub(super) mod summary;
pub(super) mod topics;
pub(super) mod transaction;
pub(super) mod ui;
