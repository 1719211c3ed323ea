//! Compatibility with the previous release.

mod database;
mod jobs;
mod rolling;

use std::path::PathBuf;

use anyhow::Context as _;

/// Returns the path of the previous release's server. Its `dmqctl` is in the same directory.
fn previous_server() -> anyhow::Result<PathBuf> {
    let path = std::env::var_os("DMQ_RELEASE_7_BIN").map(PathBuf::from);
    path.context("DMQ_RELEASE_7_BIN is not set: run `cargo xtask test upgrade`")
}
