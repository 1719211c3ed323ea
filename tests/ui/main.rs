//! The web UI and the manual's website.
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "test code that prints its measurements"
)]

mod access;
mod browser;
mod events;
mod manual;
mod moves;
mod quarantine;
mod sizes;
mod steps;
