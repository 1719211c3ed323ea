//! The options of `cargo xtask bench`, shared with the `dmq-bench` binary that it runs.

pub mod bench;
