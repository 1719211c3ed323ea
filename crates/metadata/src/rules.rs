//! The rules that read an image: where replicas go, which one leads, and which configs are valid.
//!
//! They return rows and changes, and know no command. Every change to a partition goes through
//! `election::successor`.

pub mod ceilings;
pub(crate) mod config;
pub(crate) mod deletion;
mod departures;
pub(crate) mod directories;
pub(crate) mod election;
pub(crate) mod eligibility;
pub(crate) mod gaps;
pub(crate) mod kafka;
pub mod kept_leaders;
pub mod longest_log;
pub(crate) mod moves;
pub(crate) mod placement;
pub(crate) mod policies;
pub mod quarantine;
pub mod reassignment;
pub(crate) mod replay;
pub(crate) mod restart;
pub mod retention;
