//! Options for `cluster up`, and provider selection.

use clap::{Args, ValueEnum};

use crate::apt;
use crate::image::Contents;

pub(super) const DEFAULT_NAME: &str = "dmq";

/// Options for starting a cluster.
#[derive(Debug, Clone, Args)]
pub struct Options {
    /// Number of worker nodes, each in its own zone (a, b, c).
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=3))]
    pub nodes: u8,
    /// How to run the cluster. Defaults to `kind` for non-root users who have it installed, and to
    /// `local` otherwise.
    #[arg(long, value_enum)]
    pub provider: Option<Provider>,
    /// The `kind` node image, which selects the Kubernetes version, such as `kindest/node:v1.34.0`.
    #[arg(long, value_name = "IMAGE")]
    pub node_image: Option<String>,
    /// Name of the cluster, for running several on one host.
    #[arg(long, default_value = DEFAULT_NAME)]
    pub name: String,
    /// Load the previously built images instead of building them.
    #[arg(long)]
    pub kept_images: bool,
    #[command(flatten)]
    pub images: Contents,
    /// Deletes the cluster when this process exits, instead of waiting for `down`.
    #[arg(skip)]
    pub owned: bool,
}

/// How a cluster is run. Tests do not depend on the provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Provider {
    /// Host processes in separate namespaces (requires Linux and root).
    Local,
    /// Docker containers created by `kind`.
    Kind,
}

impl Provider {
    /// Picks the default provider. If neither can work, picks `local`, which reports why.
    fn choose(root: bool, has_kind: bool) -> Self {
        if !root && has_kind {
            Self::Kind
        } else {
            Self::Local
        }
    }

    /// Returns the requested provider, or the default for this host.
    pub fn or_default(requested: Option<Self>) -> Self {
        let is_root = rustix::process::geteuid().is_root();
        requested.unwrap_or_else(|| Self::choose(is_root, apt::find("kind").is_some()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kind_is_the_default_only_if_installed_and_the_user_is_not_root() {
        assert_eq!(Provider::choose(true, true), Provider::Local);
        assert_eq!(Provider::choose(false, true), Provider::Kind);
        assert_eq!(Provider::choose(false, false), Provider::Local);
    }
}
