//! The options of `cluster up`, and the choice of a provider.

use clap::{Args, ValueEnum};

use crate::apt;
use crate::image::Contents;

pub(super) const DEFAULT_NAME: &str = "dmq";

/// Which cluster.
#[derive(Debug, Clone, Args)]
pub struct Options {
    /// Nodes that take pods, one in each of the zones a, b and c.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=3))]
    pub nodes: u8,
    /// Processes of this machine (Linux, root), or containers of Docker through `kind`. Without it: `local` for root, `kind` for
    /// others where it is installed.
    #[arg(long, value_enum)]
    pub provider: Option<Provider>,
    /// Tells several clusters of one machine apart.
    #[arg(long, default_value = DEFAULT_NAME)]
    pub name: String,
    /// Load the images as an earlier build left them, without building.
    #[arg(long)]
    pub kept_images: bool,
    /// What goes into the images.
    #[command(flatten)]
    pub images: Contents,
    /// The cluster ends with this process, instead of with `down`.
    #[arg(skip)]
    pub owned: bool,
}

/// What a cluster is made of. No test knows on which it runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Provider {
    /// Processes in namespaces of their own, built from published modules.
    Local,
    /// Containers of Docker, made by `kind`.
    Kind,
}

impl Provider {
    /// The choice for a user without a wish. Where neither provider works, `local` says why.
    fn choose(root: bool, has_kind: bool) -> Self {
        if !root && has_kind {
            Self::Kind
        } else {
            Self::Local
        }
    }

    /// The wish, or the choice for this machine.
    pub fn or_default(wish: Option<Self>) -> Self {
        let is_root = rustix::process::geteuid().is_root();
        wish.unwrap_or_else(|| Self::choose(is_root, apt::find("kind").is_some()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn root_needs_no_docker_and_others_need_kind() {
        assert_eq!(Provider::choose(true, true), Provider::Local);
        assert_eq!(Provider::choose(false, true), Provider::Kind);
        assert_eq!(Provider::choose(false, false), Provider::Local);
    }
}
