//! The commands that talk to a quorum, one module each, and their shared helpers.

pub(crate) mod brokers;
pub(crate) mod check;
pub(crate) mod features;
pub(crate) mod kafka;
mod members;
pub(crate) mod partitions;
pub(crate) mod quorum;
mod rejoin;
mod topic_lookup;
pub(crate) mod topics;
pub(crate) mod watch;
