//! Our production and test-only images. Like those built by the Dockerfile, they contain only
//! static binaries. The exceptions are the images of earlier releases.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::Context as _;
use clap::Args;
use serde_json::{Value, json};

use super::store::Store;
use super::{Archive, binaries, dynamic, oci};
use crate::release::Release;
use crate::s3;
use crate::workspace::metadata;

/// The user and group that all our images run as. Must match the Dockerfile.
const USER: &str = "65532:65532";

/// Options for building the images. The defaults are the fastest to build.
#[derive(Debug, Clone, Copy, Default, Args)]
#[allow(clippy::struct_excessive_bools, reason = "independent flags")]
pub struct Contents {
    /// Use the optimised release binaries instead of the test build.
    #[arg(long)]
    pub release: bool,
    /// Also build images of the previous version's server and operator, for upgrade tests.
    #[arg(long)]
    pub with_latest_release: bool,
    /// Also build an image of Apache Kafka, for tests with brokers in pods.
    #[arg(long)]
    pub with_kafka: bool,
}

/// Describes one image. The binary is stored under the entry point's name.
pub(super) struct Recipe {
    repository: &'static str,
    /// `None` means the workspace version, which is the charts' default tag.
    tag: Option<&'static str>,
    pub(super) binary: &'static str,
    title: &'static str,
}

pub(super) const NODE: Recipe = Recipe {
    repository: "ghcr.io/dmq-io/dmq-metadata",
    tag: None,
    binary: "dmq-metadata",
    title: "A node of the DMQ metadata quorum",
};

pub(super) const OPERATOR: Recipe = Recipe {
    repository: "ghcr.io/dmq-io/dmq-operator",
    tag: None,
    binary: "dmq-operator",
    title: "The Kubernetes operator of DMQ Metadata",
};

pub(super) const PAUSE: Recipe = Recipe {
    repository: "registry.k8s.io/pause",
    tag: Some("3.10"),
    binary: "dmq-pause",
    title: "Holds the namespaces of a pod",
};

const RECIPES: [Recipe; 7] = [
    NODE,
    // For rollout tests: the same binary with a different image digest.
    Recipe {
        tag: Some("0.7.1"),
        ..NODE
    },
    // For failed rollouts. `dmq-pause` exits with code 1 if it is given arguments, which a node
    // always is.
    Recipe {
        tag: Some("0.7.2-broken"),
        binary: "dmq-pause",
        ..NODE
    },
    OPERATOR,
    Recipe {
        repository: "ghcr.io/dmq-io/dmq-load",
        tag: None,
        binary: "dmq-load",
        title: "A client that keeps writing, for tests",
    },
    Recipe {
        repository: "ghcr.io/dmq-io/dmq-s3",
        tag: None,
        binary: S3,
        title: "An S3 server for tests of backups",
    },
    PAUSE,
];

/// The tag that the newest release's chart and operator use by default. It must differ from the
/// workspace's version, or its images would replace this build's.
const NEWEST_TAG: &str = "0.6.0";

/// Included in the server image for use with `kubectl exec`.
pub(super) const CTL: &str = "dmqctl";
/// The only third-party binary.
const S3: &str = "gofakes3";

impl Recipe {
    fn entry_point(&self) -> &str {
        self.repository.rsplit('/').next().unwrap_or_default()
    }

    fn run(&self, tag: &str) -> Value {
        json!({
            "User": USER,
            "Env": ["PATH=/"],
            "Entrypoint": [format!("/{}", self.entry_point())],
            "Labels": {
                "org.opencontainers.image.title": self.title,
                "org.opencontainers.image.version": tag,
                "org.opencontainers.image.licenses": "Apache-2.0",
            },
        })
    }

    fn write(&self, store: &Store, tag: &str, files: &[(&str, &[u8])]) -> anyhow::Result<Archive> {
        let reference = format!("{}:{tag}", self.repository);
        let files = files.iter().map(|&(path, bytes)| (path, 0o755, bytes));
        let layer = oci::pack(&files.collect::<Vec<_>>())?;
        let image = oci::archive(&reference, &self.run(tag), &layer)?;
        store.write(&reference, &crate::sha256::hash(&image), &image)
    }

    /// Writes this image with binaries of this checkout.
    pub(super) fn write_built(
        &self,
        store: &Store,
        version: &str,
        binaries: &BTreeMap<String, Vec<u8>>,
    ) -> anyhow::Result<Archive> {
        let mut files = vec![(self.entry_point(), &binaries[self.binary][..])];
        if self.binary == NODE.binary {
            files.push((CTL, &binaries[CTL][..]));
        }
        self.write(store, self.tag.unwrap_or(version), &files)
    }

    /// Writes this image with the binary of an earlier release.
    fn write_release(&self, store: &Store, tag: &str, binary: &Path) -> anyhow::Result<Archive> {
        let files = dynamic::files(binary, self.entry_point())?;
        let files = files.iter().map(|(path, bytes)| (&path[..], &bytes[..]));
        self.write(store, tag, &files.collect::<Vec<_>>())
    }
}

/// Builds the binaries and writes each image that has changed.
pub(super) fn archives(store: &Store, contents: Contents) -> anyhow::Result<Vec<Archive>> {
    let version = version()?;
    let mut names = vec!["dmq-load", "dmq-pause"];
    if !contents.release {
        names.extend([NODE.binary, OPERATOR.binary, CTL]);
    }
    let mut binaries = binaries::build(&names)?;
    if contents.release {
        binaries.extend(binaries::build_release()?);
    }
    binaries.insert(S3.to_owned(), fs::read(s3::server()?)?);
    let mut archives = Vec::new();
    for recipe in &RECIPES {
        archives.push(recipe.write_built(store, &version, &binaries)?);
    }
    if contents.with_latest_release {
        archives.push(NODE.write_release(store, NEWEST_TAG, &Release::NEWEST.server()?)?);
        archives.push(OPERATOR.write_release(store, NEWEST_TAG, &Release::NEWEST.operator()?)?);
    }
    Ok(archives)
}

/// Returns the configuration of the image `name`, such as `dmq-operator`, at the workspace version.
pub(super) fn config(name: &str, version: &str) -> Option<Value> {
    let is_it = |recipe: &&Recipe| recipe.entry_point() == name && recipe.tag.is_none();
    RECIPES.iter().find(is_it).map(|recipe| recipe.run(version))
}

fn version() -> anyhow::Result<String> {
    let metadata = metadata()?;
    let packages = metadata.workspace_packages();
    let node = packages.iter().find(|package| package.name == "dmq-node");
    let node = node.context("package `dmq-node` not found in the workspace")?;
    Ok(node.version.to_string())
}
