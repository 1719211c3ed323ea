//! The commands that talk to a quorum, one module each, and their shared helpers.

pub(crate) mod acls;
pub(crate) mod backup;
pub(crate) mod brokers;
mod certificates;
pub(crate) mod check;
pub(crate) mod configs;
pub(crate) mod events;
pub(crate) mod features;
pub(crate) mod jobs;
pub(crate) mod kafka;
mod members;
pub(crate) mod partitions;
pub(crate) mod policies;
pub(crate) mod quorum;
pub(crate) mod quotas;
pub(crate) mod reassignments;
pub(crate) mod rebalance;
mod rejoin;
pub(crate) mod topic_lookup;
pub(crate) mod topics;
pub(crate) mod users;
mod wait;
pub(crate) mod watch;
