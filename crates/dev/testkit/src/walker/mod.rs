//! An untimed random walk over a cluster of Raft cores. Each step performs a random action: it
//! delivers, drops or duplicates a message, completes or loses writes, crashes a member, proposes,
//! reads, transfers leadership, takes a snapshot, purges, changes the membership or wipes a disk.
//! Raft's invariants are checked against a global view of the cluster. Because there is no clock,
//! the walker reaches interleavings that timed simulations miss.
//!
//! Walks are deterministic. Pass the seed of a failure to [`walk`] to replay it, or to [`shrink`]
//! to find the shortest part that still fails.

mod action;
mod checks;
mod choice;
mod coverage;
mod disk;
mod ghost;
mod ids;
mod liveness;
mod membership;
mod network;
mod payloads;
mod process;
mod rules;
mod run;
mod setup;
mod shrink;
mod trace;
mod world;

pub use coverage::{Coverage, Event};
pub use run::{Budget, Failure, Totals, walk, walk_on};
pub use shrink::{ShrunkWalk, shrink};

/// The number of choices in one walk.
pub const STEPS: usize = 400;
