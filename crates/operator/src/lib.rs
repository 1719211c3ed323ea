//! The Kubernetes operator, which creates and maintains a quorum for each `DmqMetadataCluster`.
//!
//! Each reconcile reads the live state ([`observe`]), computes a [`plan`], writes the status
//! ([`report`]), executes the plan ([`act`]) and publishes Events. A plan contains at most one
//! disruptive action.
//!
//! The pure decision logic lives in `dmq-operator-core`: [`observed`], [`plan`], [`desired`] (owned
//! resources) and [`report`]. This crate does the I/O: [`observe`], [`act`], [`member_client`] and
//! [`access`] (the members' REST API), [`certificates`], [`streams`] (member events),
//! [`node_index`] (pod placement) and [`runtime`] (leader election, health and metrics).
//!
//! [`backup`] runs its own independent controllers.

pub mod access;
pub mod act;
pub mod args;
pub mod backup;
pub mod certificates;
mod connector;
pub mod context;
pub mod error;
#[cfg(test)]
mod fixture;
pub mod key;
pub mod member_client;
pub mod node_index;
pub mod observe;
mod resources;
pub mod runtime;
mod shutdown;
pub mod streams;

pub use dmq_operator_core::{desired, observed, plan, quiescence, report, settings};
