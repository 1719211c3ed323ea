//! The Kubernetes operator, which creates and maintains a quorum for each `DmqMetadataCluster`.
//!
//! Each reconcile reads the live state ([`observe`]), computes a [`plan`], writes the status
//! ([`report`]), executes the plan ([`act`]) and publishes Events. A plan contains at most one
//! disruptive action.
//!
//! The pure decision logic lives in `dmq-operator-core`: [`observed`], [`plan`], [`desired`] (owned
//! resources) and [`report`]. This crate does the I/O. Outside tests, a module uses only those
//! listed after it:
//!
//! - [`runtime`]: the controllers, leader election and health checks
//! - `entities`: reconciles `DmqTopic` and `DmqUser` resources
//! - [`act`]: executes a plan
//! - [`context`]: metrics, and the state that is kept between reconciles
//! - [`observe`]: live reads
//! - [`backup`]: independent controllers for backups
//! - [`streams`], [`member_client`] and [`access`]: the members' events and REST API
//! - [`certificates`], `convert` (pods and PVCs as the plan sees them) and small helpers

pub mod access;
pub mod act;
pub mod args;
pub mod backup;
pub mod certificates;
mod connector;
pub mod context;
mod convert;
mod entities;
pub mod error;
mod events;
#[cfg(test)]
mod fixture;
pub mod key;
pub mod member_client;
pub mod observe;
mod resources;
pub mod runtime;
mod shutdown;
pub mod streams;

pub use dmq_operator_core::{
    broker_gate, brokers, desired, observed, plan, quiescence, report, settings,
};
