//! Writes the multi-platform images of a release. They are assembled by the same code as the
//! images that the tests run.

use std::fs;
use std::path::Path;

use anyhow::Context as _;

use super::{oci, product};

/// The contents of an image for one architecture.
pub struct Platform {
    /// The OCI name, such as `arm64`.
    pub architecture: &'static str,
    /// The name and contents of each static binary.
    pub binaries: Vec<(&'static str, Vec<u8>)>,
}

/// Writes the image `name`, such as `dmq-operator`, to `dir` as an OCI layout whose only tag is
/// `version`. `licences` has the name and contents of each text file that all platforms get.
pub fn write_layout(
    dir: &Path,
    name: &str,
    version: &str,
    platforms: &[Platform],
    licences: &[(&str, String)],
) -> anyhow::Result<()> {
    let run = product::config(name, version).with_context(|| format!("unknown image `{name}`"))?;
    let mut layers = Vec::new();
    for platform in platforms {
        let mut files = Vec::new();
        for (name, binary) in &platform.binaries {
            files.push((*name, 0o755, binary.as_slice()));
        }
        for (name, text) in licences {
            files.push((*name, 0o644, text.as_bytes()));
        }
        layers.push((platform.architecture, oci::pack(&files)?));
    }
    fs::create_dir_all(dir.join("blobs/sha256"))?;
    for (path, contents) in oci::layout(version, &run, layers) {
        let path = dir.join(path);
        fs::write(&path, contents)
            .with_context(|| format!("failed to write {}", path.display()))?;
    }
    Ok(())
}
