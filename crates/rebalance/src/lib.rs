//! Plans replica moves and changes of preferred leaders. [`plan`] is a pure function: the same
//! cluster and goal always produce the same plan. [`assessment`] runs it on an image and checks
//! the result, and [`disks`] predicts how full moves leave the log directories.
//!
//! # Priorities
//!
//! A plan never exceeds a broker's [headroom](Broker::headroom). Among the assignments that a
//! [`Goal`] allows, it picks replicas by these criteria, in order:
//!
//! 1. Each partition's replicas are spread over racks as evenly as possible. Brokers without a rack
//!    form one rack, as they do when a topic is created.
//! 2. Each [named](Cluster::name_selected_topics) topic is spread over the brokers.
//! 3. The bytes of each open broker are within 10 % of their mean.
//! 4. Each large topic, which has a partition for every open broker, is spread over the brokers.
//! 5. Replica counts per broker are as even as possible.
//! 6. As little as possible is copied.
//!
//! It then picks preferred leaders among those replicas. A rebalance evens them out within each
//! named or large topic first, and in total second. Leaders never influence replicas.
//!
//! # Algorithm
//!
//! `goal` turns each partition into a choice of some brokers out of several. Adding replicas,
//! dropping replicas and picking a leader are all such choices. Two solvers make them.
//!
//! ## Counts alone: a minimum-cost flow
//!
//! Without sizes, and unless a rebalance has topics to spread, criteria 1, 5 and 6 are met exactly.
//! Moving replicas greedily from the fullest broker to the emptiest would not be enough. Racks can
//! forbid the direct move while a chain of moves still works, and an early choice can make a later
//! one more expensive. We therefore use successive shortest paths:
//!
//! - `assignment` starts with the cheapest choice that has the best rack spread. From then on, it
//!   only allows moves that keep that spread. It breaks ties in favour of spreading topics.
//! - `graph` counts the possible moves between each pair of brokers. Searches therefore run on a
//!   graph of brokers, whose size does not depend on the number of partitions.
//! - `even_load` shifts load along the cheapest paths in that graph. A path may undo or redirect an
//!   earlier move, so the assignment is always the cheapest one for its loads.
//!
//! `leaders` uses this solver too, and adds its own chains for the topics that must be spread.
//!
//! ## Sizes and topics: a local search
//!
//! Evening out bytes is NP-hard, so `search` is a heuristic. Its only tool is a *step*: one replica
//! moves between two brokers, and at most one other moves back. Steps keep the rack spread and
//! respect the headroom, so every intermediate state is a safe plan.
//!
//! 1. **Place** the new replicas and repair rack spread, largest partition first.
//! 2. **Probe**: a rebalance that needed no repair ends here, unless some step is clearly worth
//!    taking.
//! 3. **Rough pass**: even out topics and counts. Move bytes that have to move anyway, and
//!    otherwise the smallest replicas.
//! 4. **Fine passes**: take steps that improve one criterion without harming an earlier one, until
//!    none is left. Swaps even out bytes at no cost to the counts. Counts and large topics give way
//!    only for a broker that is still too far from the mean.
//! 5. **Trim**: take back or shrink the largest copies where that harms nothing.
//!
//! The probe looks at the same steps as the fine passes, but with stricter thresholds, which
//! `search::band` lists. A second plan is therefore empty, even if partitions have grown a little.
//! The exception is a plan with a [`Plan::full_broker`], because its moves can free the space that
//! it lacked, and one with [`Plan::repaired`] partitions, whose working replicas had to stay.

pub mod assessment;
mod assignment;
mod brokers;
mod cluster;
pub mod disks;
mod even_load;
mod goal;
mod graph;
pub mod jobs;
mod leaders;
mod lists;
mod outcome;
mod partitions;
mod problem;
mod search;
pub mod sizes;
mod solver;
mod spread;
mod tally;

pub use cluster::{Broker, Cluster, Partition};
pub use goal::Goal;
pub use outcome::{BrokerChange, Load, Move, Plan, PlanError, SkipReason, Skipped};
pub use solver::plan;

/// The most brokers that a plan can cover, including unregistered ones that hold replicas. Memory
/// grows with the square of the broker count, and time with up to its cube.
pub const MAX_BROKERS: usize = 1_000;

#[cfg(test)]
mod tests;
