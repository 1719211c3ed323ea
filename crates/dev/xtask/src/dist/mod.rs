//! `cargo xtask dist` builds, packages and pushes a release. The release workflow only calls these
//! commands, so that its logic can be run and tested without GitHub.

mod binaries;
mod licences;
mod package;
mod push;
mod versions;

use std::path::PathBuf;

use clap::Subcommand;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Where the charts and the operator expect the images.
const REGISTRY: &str = "ghcr.io/dmq-io";

/// The name of each image, and the binaries in it.
const IMAGES: [(&str, &[&str]); 2] = [
    ("dmq-metadata", &["dmq-metadata", "dmqctl"]),
    ("dmq-operator", &["dmq-operator"]),
];

/// The directory names under `charts`.
const CHARTS: [&str; 3] = ["dmq-operator-crds", "dmq-operator", "dmq-kafka"];

/// The directory of a packaged release with the files that users download.
const ASSETS: &str = "assets";
/// The directory of a packaged release with an OCI layout for each image.
const LAYOUTS: &str = "images";
const CHECKSUMS: &str = "SHA256SUMS";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Check that a Git tag matches the version of the workspace, the charts and the manifests.
    Check {
        /// The tag, such as v1.2.3.
        tag: String,
    },
    /// Build the optimised binaries for this machine's architecture.
    Build {
        /// Where to put them, as `<architecture>/{static,dynamic}/<binary>`.
        #[arg(long)]
        output: PathBuf,
    },
    /// Assemble the images, charts, archives and checksums. Compiles and uploads nothing.
    Package {
        /// The output of `dist build` for both amd64 and arm64, merged into one directory.
        #[arg(long)]
        binaries: PathBuf,
        /// Where to put the release. Must not exist yet.
        #[arg(long)]
        output: PathBuf,
    },
    /// Push the images and charts of a packaged release. Requires `skopeo`.
    Push(push::Options),
}

pub(crate) fn run(command: &Command) -> anyhow::Result<()> {
    match command {
        Command::Check { tag } => versions::check_tag(tag).and_then(|()| versions::check_files()),
        Command::Build { output } => binaries::build(output),
        Command::Package { binaries, output } => package::package(binaries, output),
        Command::Push(options) => push::push(options),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workspace::root;

    fn workflow() -> String {
        std::fs::read_to_string(root().join(".github/workflows/release.yaml")).unwrap()
    }

    #[test]
    fn workflow_pushes_to_the_registry_that_the_charts_use() {
        assert!(workflow().contains(&format!(" --registry {REGISTRY}\n")));
    }

    #[test]
    fn workflow_builds_in_the_base_image_of_the_dockerfile() {
        let dockerfile = std::fs::read_to_string(root().join("Dockerfile")).unwrap();
        let after = |prefix: &str| dockerfile.lines().find_map(|it| it.strip_prefix(prefix));
        let base = after("FROM ").unwrap().trim_end_matches(" AS toolchain");
        let base = base.replace("${RUST}", after("ARG RUST=").unwrap());
        assert!(workflow().contains(&format!("image: {base}\n")), "{base}");
    }
}
