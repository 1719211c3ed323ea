//! `cluster`: a real Kubernetes on this machine with our images on its nodes. After `down`, only the
//! empty folder `/tmp/hostpath_pv` is left.

mod binaries;
mod folder;
mod images;
mod kind;
mod local;
mod owner;
mod processes;
mod serve;

use std::fs::File;
use std::path::PathBuf;

use anyhow::ensure;
use clap::{Args, Subcommand, ValueEnum};

pub(crate) use binaries::go;

use crate::apt;
use crate::image::Contents;
use crate::process::say;
use folder::Cluster;

/// What to do with a cluster.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Starts a cluster with our images, or brings changed images onto a running one; prints what a shell needs.
    Up(Options),
    /// Ends a cluster and removes all of it.
    Down {
        /// The cluster's name.
        #[arg(long, default_value = DEFAULT_NAME)]
        name: String,
    },
    /// `up` starts this for every local cluster.
    #[command(hide = true)]
    Serve,
    /// `up` starts this for every cluster that has an owner.
    #[command(hide = true)]
    Watch {
        /// The cluster's name.
        #[arg(long)]
        name: String,
    },
}

const DEFAULT_NAME: &str = "dmq";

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

/// A cluster that is ready.
#[derive(Debug)]
pub struct Running {
    /// For `KUBECONFIG`.
    pub kubeconfig: PathBuf,
    /// The folder of `kubectl` and `helm`, for `PATH`.
    pub bin: PathBuf,
    _owner: Option<File>,
}

impl Running {
    fn new(cluster: &Cluster, owner: Option<File>) -> Self {
        Self {
            kubeconfig: cluster.kubeconfig(),
            bin: cluster.bin(),
            _owner: owner,
        }
    }
}

/// Does what the command line says.
pub fn run(command: Command) -> anyhow::Result<()> {
    match command {
        Command::Up(options) => {
            let running = up(&options)?;
            say(&format!(
                "export KUBECONFIG=\"{}\"",
                running.kubeconfig.display()
            ));
            say(&format!("export PATH=\"{}:$PATH\"", running.bin.display()));
            Ok(())
        }
        Command::Down { name } => down(&name),
        Command::Serve => serve::run(),
        Command::Watch { name } => owner::watch(&name),
    }
}

/// Starts the cluster or finds it running. It takes pods on return.
pub fn up(options: &Options) -> anyhow::Result<Running> {
    let cluster = Cluster::of(&options.name)?;
    owner::end_abandoned();
    let provider = Provider::or_default(options.provider);
    ensure!(
        !cluster.run.exists() || kind::made(&cluster) == (provider == Provider::Kind),
        "cluster `{0}` was made by another provider: `cargo xtask cluster down --name {0}` first",
        options.name
    );
    match provider {
        Provider::Local => local::up(&cluster, options),
        Provider::Kind => kind::up(&cluster, options),
    }
}

/// Ends the cluster and removes all of it. Without such a cluster, nothing happens.
pub fn down(name: &str) -> anyhow::Result<()> {
    let cluster = Cluster::of(name)?;
    if kind::made(&cluster) {
        kind::down(&cluster)
    } else {
        local::down(&cluster)
    }
}

/// Builds the programs of a local cluster ahead of its start, which reports what goes wrong.
pub fn prepare(provider: Option<Provider>) {
    if Provider::or_default(provider) == Provider::Local {
        // The tests of the charts need Helm long before anything needs the rest.
        drop(helm());
        if rustix::process::geteuid().is_root() {
            drop(binaries::provide_all());
        }
    }
}

/// The folder of the `helm` that the charts are tested with, built if it is missing.
pub fn helm() -> anyhow::Result<PathBuf> {
    binaries::provide(&["helm"])
}

/// The `etcd` of a local cluster, built if it is missing.
pub fn etcd() -> anyhow::Result<PathBuf> {
    Ok(binaries::provide(&["etcd"])?.join("etcd"))
}

/// That `helm`, if it was built before.
pub fn built_helm() -> Option<PathBuf> {
    binaries::built("helm")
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
