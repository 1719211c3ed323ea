//! Compatibility with earlier releases.

mod rolling;
mod rust_api;
