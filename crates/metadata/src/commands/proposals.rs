//! Decides which commands the controller proposes by itself.
//!
//! `apply` uses the parts of `min_isr`, `throttle` and `undo` that judge a client's config edits, so
//! those must not change without a feature level.

pub mod balance;
pub mod floor;
pub mod liveness;
pub mod min_isr;
pub mod throttle;
pub mod undo;
