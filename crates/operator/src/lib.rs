//! The operator: creates a quorum for each `DmqMetadataCluster` and keeps it running.
//!
//! Every pass has the same steps: [`observe`] (live reads) -> [`plan`] (pure) -> [`act`] (at most one disruptive action) ->
//! [`report`].
//!
//! The crate `dmq-planner` decides: [`observed`], [`plan`], [`desired`] (the children as they should be), [`report`] (status and Events).
//! This one does: [`observe`], [`act`], [`nodes`] (REST of the members, with [`access`]), [`certificates`],
//! [`streams`] (their events), [`places`] (their machines), [`process`] (lease,
//! health, metrics).
//!
//! [`backup`] is apart from all that: it has passes of its own.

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
pub mod nodes;
pub mod observe;
pub mod places;
pub mod process;
mod resources;
mod stop;
pub mod streams;

pub use dmq_planner::{desired, observed, plan, report, settings};
