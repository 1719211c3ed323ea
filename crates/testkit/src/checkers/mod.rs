//! Checkers: pure functions from what clients saw, and what is there in the end, to what is wrong.
//!
//! Of histories of [`operation`]s: [`witness`] holds every answer against the log, in which the answers' indexes say where
//! to look; [`blackbox`] does not look at indexes or logs and searches, object by object, for an order that explains the
//! answers ([`wgl`]). Of loads that repeat each write until it is done: [`exactly_once`].

mod answers;
pub mod blackbox;
pub mod expected_responses;
mod history;
mod judge;
mod log;
pub mod operation;
mod realtime;
pub mod wgl;
pub mod witness;

pub use history::{Final, History, Write, exactly_once};
pub use judge::{Judgement, judge};
pub use log::{CommittedLog, SeenLogs};
