//! Decides from observations whether a broker has crashed or stalled.
//!
//! This crate has no I/O or clock. A time is a `Duration` since an origin that the caller chooses.

pub mod crashes;
pub mod health;
pub mod stalls;
