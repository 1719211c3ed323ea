//! Plans replica moves for a broker drain, a rebalance or a replication factor change. [`plan`] is
//! a pure function: the same cluster and goal always produce the same plan.
//!
//! # Priorities
//!
//! Among the assignments that a [`Goal`] allows, a plan picks the best by these criteria, in order:
//!
//! 1. Each partition's replicas are spread over racks as evenly as possible. Brokers without a rack
//!    form one rack, as they do when a topic is created.
//! 2. Replica counts per broker are as even as possible.
//! 3. As few replicas as possible are copied.
//! 4. For those replicas, preferred leaders are as even as possible, with the fewest changes.
//!
//! Ties are broken in favour of spreading each topic over the brokers. That is a heuristic, whereas
//! the criteria above are met exactly.
//!
//! # Algorithm
//!
//! Moving replicas greedily from the fullest broker to the emptiest is not enough. Racks can forbid
//! the direct move while a chain of moves still works, and an early choice can make a later one
//! more expensive. The problem is a minimum-cost flow, which we solve with successive shortest
//! paths:
//!
//! - `goal` turns each partition into a choice of some brokers out of several. Adding replicas,
//!   dropping replicas and picking a leader are all such choices, so one solver handles them.
//! - `assignment` starts with the cheapest choice that has the best rack spread. From then on, it
//!   only allows moves that keep that spread.
//! - `graph` counts the possible moves between each pair of brokers. Searches therefore run on a
//!   graph of brokers, whose size does not depend on the number of partitions.
//! - `even_load` shifts load along the cheapest paths in that graph. A path may undo or redirect an
//!   earlier move, so the assignment is always the cheapest one for its loads.

mod assignment;
mod brokers;
mod cluster;
mod even_load;
mod goal;
mod graph;
mod lists;
mod outcome;
mod partitions;
mod solver;
mod spread;

pub use cluster::{Broker, Cluster, Partition};
pub use goal::Goal;
pub use outcome::{BrokerChange, Load, Move, Plan, PlanError, SkipReason, Skipped};
pub use solver::plan;

/// The most brokers that a plan can cover, including unregistered ones that hold replicas. Memory
/// grows with the square of the broker count, and time with up to its cube.
pub const MAX_BROKERS: usize = 1_000;

#[cfg(test)]
mod tests;
