//! Our own images: static programs and nothing else, as the Dockerfile makes them, and those that only tests need.

use std::fs;

use anyhow::Context as _;
use clap::Args;
use serde_json::{Value, json};

use super::store::Store;
use super::{Archive, binaries, first, oci};
use crate::s3;
use crate::workspace::metadata;

/// The user and group of every image of ours. The Dockerfile has the same.
const USER: &str = "65532:65532";

/// What goes into the images. The default is the quickest to build.
#[derive(Debug, Clone, Copy, Default, Args)]
pub struct Contents {
    /// Use the optimised binaries that ship, instead of those of the test build.
    #[arg(long)]
    pub release: bool,
    /// Add an image of the first release, for upgrade tests.
    #[arg(long)]
    pub with_first_release: bool,
}

/// One image. Its program lies in it under the name of the entry point.
struct Recipe {
    repository: &'static str,
    /// `None` is the version of the workspace, which the charts ask for.
    tag: Option<&'static str>,
    program: &'static str,
    title: &'static str,
}

const RECIPES: [Recipe; 8] = [
    Recipe {
        repository: "ghcr.io/dmq-io/dmq-metadata",
        tag: None,
        program: "dmq-metadata",
        title: "A node of the DMQ metadata quorum",
    },
    // For upgrades. It reports 0.1.0 like its successor. The lower tag tells the operator that it
    // has no TLS.
    Recipe {
        repository: "ghcr.io/dmq-io/dmq-metadata",
        tag: Some("0.0.9"),
        program: FIRST,
        title: "A node of the DMQ metadata quorum",
    },
    // For rollouts: the same program under another digest.
    Recipe {
        repository: "ghcr.io/dmq-io/dmq-metadata",
        tag: Some("0.2.1"),
        program: "dmq-metadata",
        title: "A node of the DMQ metadata quorum",
    },
    // For rollouts that fail: `dmq-pause` ends with exit code 1 when it gets arguments, as a node always does.
    Recipe {
        repository: "ghcr.io/dmq-io/dmq-metadata",
        tag: Some("0.2.2-broken"),
        program: "dmq-pause",
        title: "A node of the DMQ metadata quorum",
    },
    Recipe {
        repository: "ghcr.io/dmq-io/dmq-operator",
        tag: None,
        program: "dmq-operator",
        title: "The Kubernetes operator of DMQ Metadata",
    },
    Recipe {
        repository: "ghcr.io/dmq-io/dmq-load",
        tag: None,
        program: "dmq-load",
        title: "A client that keeps writing, for tests",
    },
    Recipe {
        repository: "ghcr.io/dmq-io/dmq-s3",
        tag: None,
        program: S3,
        title: "An S3 server for tests of backups",
    },
    Recipe {
        repository: "registry.k8s.io/pause",
        tag: Some("3.10"),
        program: "dmq-pause",
        title: "Holds the namespaces of a pod",
    },
];

/// The server of the first release. It is not made of these sources, and the only one that needs libraries.
const FIRST: &str = "dmq-metadata of the first release";
/// Lies beside the server, for `kubectl exec`.
const CTL: &str = "dmqctl";
/// The only program that is not ours.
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
}

/// Builds the programs and packs each image that changed.
pub(super) fn archives(store: &Store, contents: Contents) -> anyhow::Result<Vec<Archive>> {
    let version = version()?;
    let mut programs = binaries::build(&["dmq-load", "dmq-pause"])?;
    programs.extend(if contents.release {
        binaries::build_release()?
    } else {
        binaries::build(&["dmq-metadata", "dmq-operator", CTL])?
    });
    programs.insert(S3.to_owned(), fs::read(s3::server()?)?);
    let mut libraries = Vec::new();
    if contents.with_first_release {
        let server;
        (server, libraries) = first::files()?;
        programs.insert(FIRST.to_owned(), server);
    }
    let archive = |recipe: &Recipe| {
        let tag = recipe.tag.unwrap_or(&version);
        let reference = format!("{}:{tag}", recipe.repository);
        let mut files = vec![(recipe.entry_point(), 0o755, &programs[recipe.program][..])];
        if recipe.program == "dmq-metadata" {
            files.push((CTL, 0o755, &programs[CTL][..]));
        }
        if recipe.program == FIRST {
            files.extend(
                libraries
                    .iter()
                    .map(|(path, library)| (&**path, 0o755, &library[..])),
            );
        }
        let layer = oci::pack(&files)?;
        let image = oci::archive(&reference, &recipe.run(tag), &layer)?;
        store.write(&reference, &crate::sha256::hash(&image), &image)
    };
    let is_wanted = |recipe: &&Recipe| recipe.program != FIRST || contents.with_first_release;
    RECIPES.iter().filter(is_wanted).map(archive).collect()
}

fn version() -> anyhow::Result<String> {
    let metadata = metadata()?;
    let packages = metadata.workspace_packages();
    let node = packages.iter().find(|package| package.name == "dmq-node");
    let node = node.context("the workspace has no package `dmq-node`")?;
    Ok(node.version.to_string())
}
