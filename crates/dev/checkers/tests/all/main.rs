//! Tests that the history checkers accept valid histories and detect injected bugs.

#![allow(clippy::unwrap_used, clippy::panic, reason = "test code")]

mod blackbox;
mod generated;
mod service;
mod wgl;
mod witness;
