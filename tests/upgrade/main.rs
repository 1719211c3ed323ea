//! Compatibility with earlier releases.

mod jobs;
mod moves;
mod rolling;
mod rust_api;
mod watcher;
