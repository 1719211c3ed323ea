//! `cluster`: a real Kubernetes on this machine with our images on its nodes. After `down`, only the
//! empty folder `/tmp/hostpath_pv` is left.

mod binaries;
mod folder;
mod images;
mod kind;
mod local;
mod options;
mod owner;
mod processes;
mod running;
mod serve;
mod teardown;

use std::path::PathBuf;

use anyhow::ensure;
use clap::Subcommand;

use crate::process::say;
use folder::Cluster;
use options::DEFAULT_NAME;
pub use options::{Options, Provider};
pub use running::Running;
pub use teardown::down;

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
        Command::Watch { name } => teardown::watch(&name),
    }
}

/// Starts the cluster or finds it running. It takes pods on return.
pub fn up(options: &Options) -> anyhow::Result<Running> {
    let cluster = Cluster::of(&options.name)?;
    teardown::end_abandoned();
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
