//! The web UI.

mod browser;
