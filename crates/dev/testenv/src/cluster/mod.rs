//! The `cluster` command, which runs a real Kubernetes cluster on this host with our images
//! preloaded. `down` removes everything except the empty directory `/tmp/hostpath_pv`.

pub mod addons;
mod binaries;
pub mod demo;
mod directory;
mod handle;
mod images;
mod kind;
mod local;
mod options;
mod owner;
mod prerequisites;
mod processes;
mod serve;
mod teardown;

use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::ensure;
use clap::Subcommand;

use crate::image::{Archive, kind_node};
use crate::process::say;
use crate::progress::Steps;
use crate::tools;
use directory::Cluster;
pub use handle::RunningCluster;
use options::DEFAULT_NAME;
pub use options::{Options, Provider};
pub use teardown::down;

/// The variable that passes [`RunningCluster::network`] to the tests.
pub const NETWORK: &str = "DMQ_TEST_CLUSTER_NETWORK";

/// The `cluster` subcommands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Start a cluster with our images, or load changed images into a running one, and print the
    /// shell variables for using it.
    Up {
        #[command(flatten)]
        options: Options,
        /// Also build cert-manager and kstatus, which some e2e tests run.
        #[arg(long)]
        with_addons: bool,
    },
    /// Stop a cluster and delete all its data.
    Down {
        /// Name of the cluster.
        #[arg(long, default_value = DEFAULT_NAME)]
        name: String,
    },
    /// Forward the API server's port. Started by `up` for every local cluster.
    #[command(hide = true)]
    Serve,
    /// Delete a cluster when its owner exits. Started by `up` for every owned cluster.
    #[command(hide = true)]
    Watch {
        /// Name of the cluster.
        #[arg(long)]
        name: String,
    },
}

/// Runs a `cluster` subcommand.
pub fn run(command: Command) -> anyhow::Result<()> {
    match command {
        Command::Up {
            options,
            with_addons,
        } => {
            let mut variables = Vec::new();
            if with_addons {
                variables.extend([addons::cert_manager()?, addons::kstatus()?]);
            }
            let running = up(&options)?;
            let path = std::env::join_paths(running.path()?)?;
            variables.push(("KUBECONFIG", running.kubeconfig));
            variables.extend(running.network.map(|network| (NETWORK, network)));
            for (name, value) in variables {
                say(&format!("export {name}=\"{}\"", value.display()));
            }
            say(&format!("export PATH=\"{}:$PATH\"", path.display()));
            Ok(())
        }
        Command::Down { name } => down(&name),
        Command::Serve => serve::run(),
        Command::Watch { name } => teardown::watch(&name),
    }
}

/// Starts the cluster, or reuses it if it is already running. On return, it can schedule pods.
pub fn up(options: &Options) -> anyhow::Result<RunningCluster> {
    let steps = Steps::new(step_count(Provider::or_default(options.provider)));
    let running = start(options, &steps)?;
    steps.announce("building the images");
    let archives = images::archives(options.kept_images, options.images)?;
    load(&Cluster::of(&options.name)?, &archives, &steps)?;
    Ok(running)
}

/// Returns the number of steps to start a cluster, build the images and load them.
fn step_count(provider: Provider) -> usize {
    let to_start = match provider {
        Provider::Local => local::STEPS,
        Provider::Kind => kind::STEPS,
    };
    to_start + 2
}

/// Starts the cluster without our images. This comes before their slow build, so that a broken
/// setup fails early.
fn start(options: &Options, steps: &Steps) -> anyhow::Result<RunningCluster> {
    let cluster = Cluster::of(&options.name)?;
    let provider = Provider::or_default(options.provider);
    ensure!(
        options.node_image.is_none() || provider == Provider::Kind,
        "--node-image only applies to kind: add `--provider kind`"
    );
    teardown::remove_abandoned();
    ensure!(
        !cluster.run.exists() || kind::made(&cluster) == (provider == Provider::Kind),
        "cluster `{0}` was created by another provider: run `cargo xtask cluster down --name \
         {0}` first",
        options.name
    );
    match provider {
        Provider::Local => local::up(&cluster, options, steps),
        Provider::Kind => kind::up(&cluster, options, steps),
    }
}

fn load(cluster: &Cluster, archives: &[Archive], steps: &Steps) -> anyhow::Result<()> {
    steps.announce("loading the images");
    if kind::made(cluster) {
        kind::load(cluster, archives)
    } else {
        local::load(cluster, archives)
    }
}

/// Installs what a test needs to run kind on a host without Docker or a registry, and returns the
/// environment variables that point to it.
pub fn offline_kind() -> anyhow::Result<Vec<(&'static str, OsString)>> {
    let dockerd = tools::dockerd()?;
    let node = kind_node::archive(&binaries::provide_all()?)?;
    Ok(vec![
        ("DMQ_TEST_KIND", tools::kind()?.into()),
        ("DMQ_TEST_KIND_NODE_ARCHIVE", node.path.into()),
        ("DMQ_TEST_DOCKER", dockerd.with_file_name("docker").into()),
        ("DMQ_TEST_DOCKERD", dockerd.into()),
    ])
}

/// Installs a local cluster's binaries ahead of time. Errors are ignored here, because `up` reports
/// them.
pub fn prepare(provider: Option<Provider>) {
    if Provider::or_default(provider) == Provider::Local {
        // Install Helm first, because the chart tests need it long before the cluster is needed.
        drop(tools::helm());
        if rustix::process::geteuid().is_root() {
            drop(binaries::provide_all());
            drop(tools::kind());
        }
    }
}

/// Returns the path of the local cluster's `etcd`, building it if necessary.
pub fn etcd() -> anyhow::Result<PathBuf> {
    Ok(binaries::provide(&["etcd"])?.join("etcd"))
}
