//! A quorum member without threads, sockets or a clock, so that it can be simulated
//! deterministically. It has four parts that share no state and communicate by messages: [`Driver`]
//! (Raft and pending requests), [`LogWriter`], [`Applier`] (image and snapshots) and
//! [`ProjectorFeed`].
//!
//! Start with `messages`, which defines everything the parts exchange. `member` builds the parts
//! from a data directory, and a *runtime* runs them: the `node` crate gives each part a thread, and
//! the simulator delivers the same messages in any order that bounded queues allow. `recovery`,
//! `backup` and `offline` work on a stopped member.
//!
//! ```text
//!   requests --> Driver --Persist/Purge--> LogWriter --Persisted--> Driver
//!                  |---Apply/Install/HoldImage--> Applier --Applied--> Driver
//!                  |---Durable--> ProjectorFeed <--Changes-- Applier
//!                  '---Send/Fill/SendSnapshot--> peers    ProjectorFeed --Projection--> Driver
//! ```

mod append_reader;
mod applier;
mod backup;
mod driver;
mod feed;
mod log_writer;
mod member;
mod messages;
mod offline;
mod recovery;
mod reply;
mod requests;
mod settings;
mod snapshot;
mod status;

pub use append_reader::fill;
pub use applier::{Applier, HASH_INTERVAL};
pub use backup::{Backup, BackupError};
pub use driver::{Driver, DriverStart, KnownCommit, PacingStatus};
pub use feed::{BATCH_ROWS, FeedBatch, FeedWork, ProjectorFeed, QUEUE_BYTES_MAX};
pub use log_writer::LogWriter;
pub use member::{Member, StartError};
pub use messages::*;
pub use offline::{OfflineError, OfflineMember};
pub use recovery::{
    INDEX_GAP, Recovery, RecoveryError, RecoveryOutcome, Survey, Survivor, TERM_GAP,
};
pub use reply::*;
pub use requests::*;
pub use settings::*;
pub use snapshot::{SNAPSHOTS_KEPT, SnapshotFailure, write_snapshot};
pub use status::*;
