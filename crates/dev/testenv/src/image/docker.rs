//! Exports third-party images from Docker in a form that `kind` can load.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::store::{Archive, Store};
use crate::process::output;
use crate::sha256::hash;

/// The files that make containerd read an archive as an OCI layout.
const OCI_FILES: [&str; 2] = ["index.json", "oci-layout"];

/// Pulls an image if Docker does not have it, and caches it as an archive.
pub(super) fn archive(store: &Store, reference: &str) -> anyhow::Result<Archive> {
    let id = || docker(&["image", "inspect", "--format", "{{.Id}}", reference]);
    if id().is_err() {
        docker(&["pull", "--quiet", reference])?;
    }
    let key = hash((id()? + include_str!("docker.rs")).as_bytes());
    if let Some(archive) = store.find(reference, &key) {
        return Ok(archive);
    }
    let file = tempfile::NamedTempFile::new()?;
    let path = file.path().to_string_lossy();
    docker(&["save", "--output", &path, reference])?;
    store.write(reference, &key, &without_index(&fs::read(file.path())?)?)
}

pub(super) fn docker(arguments: &[&str]) -> anyhow::Result<String> {
    let mut command = Command::new("docker");
    command.args(arguments);
    output(command)
}

/// Removes the OCI index from the output of `docker save`.
///
/// With the containerd image store, the index lists every platform of the image, but only the
/// host's was pulled. `kind` imports all of them and fails with "content digest not found". Without
/// the index, containerd reads `manifest.json`, which lists only the host's platform. Unlike
/// `docker save --platform`, this also works before Docker 28.
fn without_index(saved: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut builder = tar::Builder::new(Vec::new());
    for entry in tar::Archive::new(saved).entries()? {
        let entry = entry?;
        let (path, mut header) = (entry.path()?.into_owned(), entry.header().clone());
        if !OCI_FILES.iter().any(|name| path == Path::new(name)) {
            builder.append_data(&mut header, path, entry)?;
        }
    }
    Ok(builder.into_inner()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::image::oci::pack;

    #[test]
    fn saved_image_keeps_everything_except_the_oci_index() {
        let file = |name| (name, 0o644, str::as_bytes(name));
        let saved = [
            "blobs/sha256/a",
            "index.json",
            "manifest.json",
            "oci-layout",
        ]
        .map(file);
        let kept = ["blobs/sha256/a", "manifest.json"].map(file);
        let loadable = without_index(&pack(&saved).unwrap()).unwrap();
        assert_eq!(loadable, pack(&kept).unwrap());
    }
}
