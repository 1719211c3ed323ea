//! The words that all crates share: members of the quorum, positions in the log, and one generator of random numbers.

mod member;
mod position;
mod rng;

pub use member::{DirectoryId, MemberId, NodeId};
pub use position::{EntryId, Incarnation, LogIndex, Term};
pub use rng::Rng;
