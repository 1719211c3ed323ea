//! The consensus core: inputs in, effects out. It has no I/O, clock, task or `unsafe`, and no randomness but that of
//! a seed.
//!
//! Reading order: [`Input`] and [`Effects`] (the interface), [`Raft::step`], then `election`, `replication` with
//! `replicator` and `progress`, `follower`, `read_index`, `snapshot`, `transfer`, `membership`. `OVERVIEW.md` beside
//! the manifest explains them.
//!
//! A quorum of one member, whose disk answers at once:
//!
//! ```
//! use dmq_raft::{Config, Configuration, DirectoryId, Input, MemberId, NodeId, Raft, Restored, Role};
//!
//! let me = MemberId { node: NodeId(1), directory: DirectoryId::from_u128(1) };
//! let mut raft = Raft::new(Config::new(me, 1), Restored::default());
//! let first = Input::Initialize(Configuration::of_voters([me]));
//! for input in [first, Input::Campaign, Input::Propose(vec!["a command".into()])] {
//!     let mut effects = raft.step(input);
//!     while let Some(write) = effects.persist {
//!         effects = raft.step(Input::Persisted(write.io));
//!     }
//! }
//! assert_eq!(raft.role(), Role::Leader);
//! assert_eq!(raft.commit(), raft.last().index);
//! ```

mod config;
mod configuration;
mod effects;
mod election;
mod entry;
mod follower;
mod forwarded_reads;
mod input;
mod leader_reads;
mod leadership;
mod log;
mod membership;
mod message;
mod progress;
mod raft;
mod read_index;
mod receive;
mod replication;
mod replicator;
mod restored;
mod role;
mod snapshot;
mod status;
mod timer;
mod transfer;

pub use dmq_ids::{DirectoryId, EntryId, LogIndex, MemberId, NodeId, Term};

pub use config::*;
pub use configuration::*;
pub use effects::*;
pub use entry::*;
pub use input::*;
pub use message::*;
pub use raft::*;
pub use restored::*;
pub use role::*;
pub use status::*;
