//! Builds reproducible OCI archives with a single layer, a config, a manifest and an index.
//!
//! containerd (`ctr images import`, `kind load image-archive`) reads `index.json` and takes the
//! image name from an annotation. Docker before version 25 only reads its own `manifest.json`.

use serde_json::{Value, json};
use tar::{Builder, Header};

use crate::sha256::hash;

const INDEX: &str = "application/vnd.oci.image.index.v1+json";
const LAYOUT_VERSION: &[u8] = br#"{"imageLayoutVersion":"1.0.0"}"#;

/// Builds the archive for the image `reference` (`registry/repository:tag`). `run` is the `config`
/// object of the OCI image configuration, and `layer` is a tar archive.
pub(super) fn archive(reference: &str, run: &Value, layer: &[u8]) -> anyhow::Result<Vec<u8>> {
    let (config, manifest, mut described) = image(architecture(), run, layer);
    described["annotations"] = json!({
        "io.containerd.image.name": reference,
        "org.opencontainers.image.ref.name": tag(reference),
    });
    let index = index(&[described]);
    let (config, manifest) = (config.as_bytes(), manifest.as_bytes());
    let for_docker = json!([{
        "Config": blob(config), "RepoTags": [reference], "Layers": [blob(layer)],
    }])
    .to_string();
    pack(&[
        (&blob(config), 0o644, config),
        (&blob(manifest), 0o644, manifest),
        (&blob(layer), 0o644, layer),
        ("index.json", 0o644, index.as_bytes()),
        ("manifest.json", 0o644, for_docker.as_bytes()),
        ("oci-layout", 0o644, LAYOUT_VERSION),
    ])
}

/// Returns the paths and contents of the files of a multi-platform image, which has one layer for
/// each architecture.
pub(super) fn layout(
    tag: &str,
    run: &Value,
    layers: Vec<(&str, Vec<u8>)>,
) -> Vec<(String, Vec<u8>)> {
    let (mut blobs, mut manifests) = (Vec::new(), Vec::new());
    for (architecture, layer) in layers {
        let (config, manifest, described) = image(architecture, run, &layer);
        blobs.extend([config.into_bytes(), manifest.into_bytes(), layer]);
        manifests.push(described);
    }
    let platforms = index(&manifests).into_bytes();
    let mut described = descriptor(INDEX, &platforms);
    described["annotations"] = json!({"org.opencontainers.image.ref.name": tag});
    blobs.push(platforms);
    let mut files = vec![
        ("index.json".to_owned(), index(&[described]).into_bytes()),
        ("oci-layout".to_owned(), LAYOUT_VERSION.to_vec()),
    ];
    files.extend(blobs.into_iter().map(|it| (blob(&it), it)));
    files
}

/// Returns an image's configuration, its manifest, and the manifest's entry in an index.
fn image(architecture: &str, run: &Value, layer: &[u8]) -> (String, String, Value) {
    let date = "1970-01-01T00:00:00Z";
    let config = json!({
        "architecture": architecture,
        "os": "linux",
        "created": date,
        "config": run,
        "rootfs": {"type": "layers", "diff_ids": [digest(layer)]},
        "history": [{"created": date, "created_by": "cargo xtask images"}],
    })
    .to_string();
    let kind = "application/vnd.oci.image.manifest.v1+json";
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": kind,
        "config": descriptor("application/vnd.oci.image.config.v1+json", config.as_bytes()),
        "layers": [descriptor("application/vnd.oci.image.layer.v1.tar", layer)],
    })
    .to_string();
    let mut described = descriptor(kind, manifest.as_bytes());
    described["platform"] = json!({"architecture": architecture, "os": "linux"});
    (config, manifest, described)
}

fn index(manifests: &[Value]) -> String {
    json!({"schemaVersion": 2, "mediaType": INDEX, "manifests": manifests}).to_string()
}

/// Builds a reproducible tar archive of root-owned files from `(path, mode, contents)` tuples.
pub(super) fn pack(files: &[(&str, u32, &[u8])]) -> anyhow::Result<Vec<u8>> {
    let mut builder = Builder::new(Vec::new());
    for (path, mode, contents) in files {
        let mut header = Header::new_gnu();
        header.set_entry_type(tar::EntryType::Regular);
        header.set_mode(*mode);
        header.set_uid(0);
        header.set_gid(0);
        header.set_size(contents.len() as u64);
        builder.append_data(&mut header, path, *contents)?;
    }
    Ok(builder.into_inner()?)
}

fn descriptor(media_type: &str, blob: &[u8]) -> Value {
    json!({"mediaType": media_type, "digest": digest(blob), "size": blob.len()})
}

fn blob(contents: &[u8]) -> String {
    format!("blobs/sha256/{}", hash(contents))
}

fn digest(blob: &[u8]) -> String {
    format!("sha256:{}", hash(blob))
}

/// Returns the tag of an image reference. A colon followed by a slash marks a registry port, not a
/// tag.
pub(super) fn tag(reference: &str) -> &str {
    match reference.rsplit_once(':') {
        Some((_, tag)) if !tag.contains('/') => tag,
        _ => "latest",
    }
}

/// Returns the OCI name of the host architecture, which differs from Rust's.
pub fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::io::Read as _;

    use super::*;

    const REFERENCE: &str = "ghcr.io/dmq-io/dmq-metadata:0.1.0";

    fn sample() -> Vec<u8> {
        archive(REFERENCE, &json!({"User": "65532:65532"}), b"a layer").unwrap()
    }

    fn files(archive: &[u8]) -> BTreeMap<String, Vec<u8>> {
        let mut files = BTreeMap::new();
        for entry in tar::Archive::new(archive).entries().unwrap() {
            let mut entry = entry.unwrap();
            assert_eq!(entry.header().mtime().unwrap(), 0);
            let path = entry.path().unwrap().to_string_lossy().into_owned();
            let mut contents = Vec::new();
            entry.read_to_end(&mut contents).unwrap();
            files.insert(path, contents);
        }
        files
    }

    fn parse(blob: &[u8]) -> Value {
        serde_json::from_slice(blob).unwrap()
    }

    fn follow(files: &BTreeMap<String, Vec<u8>>, descriptor: &Value) -> Vec<u8> {
        let digest = descriptor["digest"].as_str().unwrap();
        let blob = files[&digest.replace("sha256:", "blobs/sha256/")].clone();
        assert_eq!(super::digest(&blob), digest);
        assert_eq!(descriptor["size"], json!(blob.len()));
        blob
    }

    #[test]
    fn index_resolves_to_config_and_layer() {
        let files = files(&sample());
        let described = &parse(&files["index.json"])["manifests"][0];
        assert_eq!(
            described["annotations"]["io.containerd.image.name"],
            REFERENCE
        );
        let manifest = parse(&follow(&files, described));
        assert_eq!(follow(&files, &manifest["layers"][0]), b"a layer");
        let config = parse(&follow(&files, &manifest["config"]));
        assert_eq!(config["config"]["User"], "65532:65532");
        assert_eq!(config["rootfs"]["diff_ids"][0], digest(b"a layer"));
    }

    #[test]
    fn docker_manifest_references_the_same_blobs() {
        let files = files(&sample());
        let docker = &parse(&files["manifest.json"])[0];
        assert_eq!(docker["RepoTags"], json!([REFERENCE]));
        assert_eq!(files[docker["Layers"][0].as_str().unwrap()], b"a layer");
        assert!(files.contains_key(docker["Config"].as_str().unwrap()));
    }

    #[test]
    fn archive_is_reproducible() {
        assert_eq!(sample(), sample());
        assert_ne!(
            sample(),
            archive(REFERENCE, &json!({}), b"a layer").unwrap()
        );
    }

    #[test]
    fn tag_parsing_ignores_registry_ports() {
        assert_eq!(tag(REFERENCE), "0.1.0");
        assert_eq!(tag("localhost:5000/x"), "latest");
        assert_eq!(tag("localhost:5000/x:y"), "y");
    }
}
