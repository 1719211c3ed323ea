//! Assembles images from Debian's packages, for hosts that reach no registry.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Context as _;
use serde_json::Value;

use super::oci;
use super::store::{Archive, Store};
use crate::apt;
use crate::process::{output, say};
use crate::sha256::hash;

/// An image whose only layer is written by a script.
pub(super) struct DebianImage<'a> {
    pub(super) reference: &'a str,
    /// Builds on `debian.sh`, and defines a function `layer` that writes `layer.tar`.
    pub(super) script: &'a str,
    /// The arguments of `layer`. They are part of the cache key, so a path must change with its
    /// contents.
    pub(super) arguments: &'a [&'a Path],
    /// The names and contents of the files that the script needs in its working directory.
    pub(super) files: &'a [(&'a str, &'a str)],
    /// Returns the image's configuration, given the file names of its packages.
    pub(super) config: fn(&str) -> Value,
}

impl DebianImage<'_> {
    /// Returns the cached image, or builds it if any of its inputs has changed.
    pub(super) fn archive(&self, store: &Store) -> anyhow::Result<Archive> {
        let built = self.build(store).or_else(|first| {
            // The package lists may be missing, or name packages that have since been replaced.
            apt::update().map_err(|_| first)?;
            self.build(store)
        });
        built.with_context(|| format!("failed to build {} from packages", self.reference))
    }

    fn build(&self, store: &Store) -> anyhow::Result<Archive> {
        let dir = tempfile::tempdir()?;
        let script = [include_str!("debian.sh"), self.script, r#""$@""#].concat();
        fs::write(dir.path().join("image.sh"), &script)?;
        let call = |function: &str| {
            let mut command = Command::new("sh");
            command.args(["image.sh", function]).args(self.arguments);
            command.current_dir(dir.path());
            output(command)
        };
        let packages = call("packages")?;
        let config = (self.config)(&packages);
        let inputs = (&packages, &script, &config, self.arguments, self.files);
        let key = hash(&serde_json::to_vec(&inputs)?);
        if let Some(archive) = store.find(self.reference, &key) {
            return Ok(archive);
        }
        say(&format!("building {} from packages", self.reference));
        for (name, contents) in self.files {
            fs::write(dir.path().join(name), contents)?;
        }
        call("layer")?;
        let layer = fs::read(dir.path().join("layer.tar"))?;
        let image = oci::archive(self.reference, &config, &layer)?;
        store.write(self.reference, &key, &image)
    }
}
