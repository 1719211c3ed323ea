//! The operator's decision logic, as pure functions of the observed state and the operator's
//! settings. This crate performs no I/O.
//!
//! Start with [`observed`] (the input), then read [`plan`] (the next actions), [`desired`] (the
//! owned resources) and [`report`] (status and events). [`schedule`] evaluates cron expressions,
//! and [`quiescence`] decides whether a quorum is at rest. [`broker_gate`] and [`brokers`]
//! cover the pods of Kafka brokers, and [`entities`] their topics and users.
//! [`topic_policies`] compares the spec's policies with the quorum's.

pub mod broker_gate;
pub mod brokers;
pub mod desired;
pub mod entities;
pub mod observed;
pub mod plan;
pub mod quiescence;
pub mod report;
pub mod schedule;
pub mod settings;
pub mod topic_policies;
mod version;
