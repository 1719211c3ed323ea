//! Checkers: pure functions that take what clients observed and the final state, and return
//! violations.
//!
//! - [`witness`] compares each response in a history of [`operation`]s with the log entry at the
//!   index that the response reports.
//! - [`blackbox`] ignores indexes and logs. For each object, it uses [`wgl`] to search for an order
//!   that explains the responses.
//! - [`exactly_once`] checks workloads that retry each write until it is acknowledged.

pub mod blackbox;
mod check;
pub mod expected_responses;
mod history;
mod log;
pub mod operation;
mod realtime;
mod responses;
pub mod wgl;
pub mod witness;

pub use check::{CheckReport, check_history};
pub use history::{FinalState, History, Write, exactly_once};
pub use log::{CommittedLog, SeenLogs};
