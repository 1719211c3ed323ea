//! Compatibility with earlier releases.

mod moves;
mod rolling;
mod rust_api;
mod watcher;
