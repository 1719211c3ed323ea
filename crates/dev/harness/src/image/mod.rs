//! Reads image archives written by Docker or `cargo xtask images`, independently of the code that
//! creates them.

mod docker;

pub use docker::Docker;

use std::collections::BTreeMap;
use std::fmt;
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use flate2::read::MultiGzDecoder;
use serde_json::Value;

/// An image archive loaded into memory.
#[derive(Debug)]
pub struct Archive {
    files: BTreeMap<String, Vec<u8>>,
    manifest: Value,
}

/// A file system entry in an image.
#[derive(Clone, PartialEq, Eq)]
pub struct ImageEntry {
    /// Permission bits, without the file type bits that some archivers add.
    pub mode: u32,
    /// Numeric UID and GID.
    pub owner: (u64, u64),
    /// `None` unless the entry is a regular file.
    pub contents: Option<Vec<u8>>,
}

/// Prints the length instead of the contents, which can be several megabytes.
impl fmt::Debug for ImageEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            mode,
            owner,
            contents,
        } = self;
        let bytes = contents.as_ref().map(Vec::len);
        write!(f, "{mode:o} {owner:?} {bytes:?} bytes")
    }
}

impl Archive {
    /// Reads the archive that `cargo xtask` built for this image reference.
    ///
    /// # Errors
    /// Fails if `DMQ_TEST_IMAGES` is not set or does not list the image, or if the file is not an
    /// image archive.
    pub fn of(reference: &str) -> anyhow::Result<Self> {
        Self::read(&path_of(reference)?)
    }

    /// Reads an archive that contains a single image.
    ///
    /// # Errors
    /// Fails if the file cannot be read or has no `manifest.json` with exactly one image.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let file = std::fs::File::open(path).with_context(|| format!("{}", path.display()))?;
        let mut files = BTreeMap::new();
        for entry in tar::Archive::new(file).entries()? {
            let mut entry = entry?;
            let name = entry.path()?.to_string_lossy().into_owned();
            let mut contents = Vec::new();
            entry.read_to_end(&mut contents)?;
            files.insert(name, contents);
        }
        let manifest = files
            .get("manifest.json")
            .context("archive has no manifest.json")?;
        let manifest: Value = serde_json::from_slice(manifest)?;
        let images = manifest.as_array().map(Vec::len);
        ensure!(
            images == Some(1),
            "expected exactly one image, found {images:?}"
        );
        let manifest = manifest[0].clone();
        Ok(Self { files, manifest })
    }

    /// Returns the image's tags.
    pub fn names(&self) -> &Value {
        &self.manifest["RepoTags"]
    }

    /// Returns the `config` object of the image config (user, entrypoint, labels and so on).
    ///
    /// # Errors
    /// Fails if the config is missing or is not valid JSON.
    pub fn run(&self) -> anyhow::Result<Value> {
        let config = self.blob(&self.manifest["Config"])?;
        let config: Value = serde_json::from_slice(config)?;
        Ok(config["config"].clone())
    }

    /// Returns all entries in the image, with later layers overriding earlier ones.
    ///
    /// # Errors
    /// Fails if a layer is missing or is not a tar archive.
    pub fn contents(&self) -> anyhow::Result<BTreeMap<String, ImageEntry>> {
        let mut found = BTreeMap::new();
        for layer in self.layers()? {
            for entry in tar::Archive::new(layer).entries()? {
                let mut entry = entry?;
                let path = entry.path()?.to_string_lossy().into_owned();
                let header = entry.header();
                let mut inside = ImageEntry {
                    mode: header.mode()? & 0o7777,
                    owner: (header.uid()?, header.gid()?),
                    contents: None,
                };
                if header.entry_type().is_file() {
                    let mut contents = Vec::new();
                    entry.read_to_end(&mut contents)?;
                    inside.contents = Some(contents);
                }
                found.insert(path, inside);
            }
        }
        Ok(found)
    }

    /// Unpacks the image into `dir`, preserving owners and permissions. Requires root.
    ///
    /// # Errors
    /// Fails on the same errors as `contents`, and on I/O errors.
    pub fn unpack(&self, dir: &Path) -> anyhow::Result<()> {
        for layer in self.layers()? {
            let mut archive = tar::Archive::new(layer);
            archive.set_preserve_permissions(true);
            archive.set_preserve_ownerships(true);
            archive.unpack(dir)?;
        }
        Ok(())
    }

    /// Docker's containerd store exports a pulled image's layers still compressed.
    fn layers(&self) -> anyhow::Result<Vec<Box<dyn Read + '_>>> {
        let layers = self.manifest["Layers"]
            .as_array()
            .context("manifest has no layers")?;
        let open = |name| -> anyhow::Result<Box<dyn Read>> {
            Ok(match self.blob(name)? {
                blob @ [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(blob)),
                blob => Box::new(blob),
            })
        };
        layers.iter().map(open).collect()
    }

    fn blob(&self, name: &Value) -> anyhow::Result<&[u8]> {
        let name = name.as_str().context("blob name is not a string")?;
        let blob = self.files.get(name);
        blob.map(Vec::as_slice)
            .with_context(|| format!("blob {name} not found"))
    }
}

/// Returns the path of an image's archive.
///
/// # Errors
/// Fails if `DMQ_TEST_IMAGES` is not set or does not list the image.
pub fn path_of(reference: &str) -> anyhow::Result<PathBuf> {
    let images =
        std::env::var("DMQ_TEST_IMAGES").context("run this with `cargo xtask test image`")?;
    let images: Value = serde_json::from_str(&images)?;
    let path = images[reference].as_str();
    let path = path.with_context(|| format!("image {reference} not found in {images}"))?;
    Ok(PathBuf::from(path))
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::read::GzEncoder;
    use serde_json::json;

    use super::*;

    fn layer_with(name: &str) -> Vec<u8> {
        let mut header = tar::Header::new_gnu();
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        header.set_size(0);
        let mut builder = tar::Builder::new(Vec::new());
        builder.append_data(&mut header, name, &[][..]).unwrap();
        builder.into_inner().unwrap()
    }

    #[test]
    fn layers_are_read_with_and_without_compression() {
        let (first, mut compressed) = (layer_with("first"), Vec::new());
        let mut encoder = GzEncoder::new(&first[..], Compression::fast());
        encoder.read_to_end(&mut compressed).unwrap();
        let archive = Archive {
            files: [("a".into(), compressed), ("b".into(), layer_with("second"))].into(),
            manifest: json!({"Layers": ["a", "b"]}),
        };
        let names: Vec<String> = archive.contents().unwrap().into_keys().collect();
        assert_eq!(names, ["first", "second"]);
    }
}
