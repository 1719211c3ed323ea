//! Basic types shared by all crates: quorum member IDs, log positions and a seeded random number
//! generator.

mod member;
mod position;
mod rng;
mod seeded_rng;

pub use member::{DirectoryId, MemberId, NodeId};
pub use position::{EntryId, Incarnation, LogIndex, Term};
pub use rng::Rng;
pub use seeded_rng::SeededRng;
