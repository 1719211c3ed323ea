//! Shared support for tests that use real processes: running nodes locally or on Kubernetes,
//! injecting faults, and recording client histories. Shipped crates must not depend on this crate.

pub mod browser;
pub mod chaos;
pub mod image;
pub mod kafka;
pub mod kube;
pub mod load;
pub mod local;
pub mod release;
mod rest;
pub mod terminal;
mod wait;

use std::path::{Path, PathBuf};

/// Returns the root of the checkout in which the test is running. It is looked up at run time,
/// because the build directory may be shared or copied.
pub fn checkout() -> PathBuf {
    let here = std::env::current_dir().unwrap_or_default();
    let is_root = |dir: &&Path| dir.join("Cargo.lock").is_file();
    here.ancestors()
        .find(is_root)
        .unwrap_or(&here)
        .to_path_buf()
}
