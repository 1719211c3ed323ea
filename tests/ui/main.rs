//! The web UI.
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "test code that prints its measurements"
)]

mod access;
mod browser;
mod events;
mod moves;
mod quarantine;
mod sizes;
mod steps;
