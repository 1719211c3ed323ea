//! The `local` provider, which runs a cluster as host processes. `cluster.sh` defines the
//! components.

use std::fs;
use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::time::Instant;

use anyhow::{Context as _, bail, ensure};

use super::directory::{Cluster, clusters};
use super::handle::RunningCluster;
use super::options::Options;
use super::processes::{self, Components, SCRIPT};
use super::{binaries, images, owner};
use crate::apt;
use crate::image::Archive;
use crate::process::{output, own_executable, say};
use crate::progress::Steps;

/// The system binaries that a cluster needs, with their Debian packages.
const BINARIES: [(&str, &str); 9] = [
    ("containerd", "containerd"),
    ("ctr", "containerd"),
    ("runc", "runc"),
    ("ip", "iproute2"),
    ("nft", "nftables"),
    ("iptables", "iptables"),
    ("ipset", "ipset"),
    ("openssl", "openssl"),
    ("nsenter", "util-linux"),
];

/// The number of steps that [`up`] announces.
pub(super) const STEPS: usize = 3;

/// Starts the cluster, unless it is already running.
pub(super) fn up(
    cluster: &Cluster,
    options: &Options,
    steps: &Steps,
) -> anyhow::Result<RunningCluster> {
    steps.announce("checking prerequisites");
    check_host(&cluster.run)?;
    steps.announce("installing the Kubernetes binaries");
    let bin = binaries::provide_all()?;
    steps.announce("starting the nodes");
    let _lock = lock_clusters()?;
    let mut owner = None;
    if is_healthy(cluster) {
        cluster.check_nodes(options.nodes)?;
        say(&format!("cluster `{}` is already running", cluster.name));
    } else {
        ensure!(
            !cluster.run.join("state.json").exists(),
            "cluster `{0}` was created by an older version: run `cargo xtask cluster down --name \
             {0}` first",
            cluster.name
        );
        processes::remove(cluster)?;
        create_run_dir(cluster, &bin)?;
        if options.owned {
            owner = Some(owner::hold(cluster)?);
        }
        let started = start(cluster, options.nodes);
        if started.is_err() {
            processes::stop(cluster)?;
            let logs = cluster.logs();
            say(&format!(
                "the cluster failed to start; see the logs in {}",
                logs.display()
            ));
        }
        started?;
    }
    Ok(RunningCluster::new(cluster, owner))
}

/// Loads the images that have changed.
pub(super) fn load(cluster: &Cluster, archives: &[Archive]) -> anyhow::Result<()> {
    let _lock = lock_clusters()?;
    let nodes = cluster
        .nodes()
        .context("the cluster is no longer running")?;
    images::load(cluster, nodes, archives)
}

/// Stops the cluster and removes its directory.
pub(super) fn down(cluster: &Cluster) -> anyhow::Result<()> {
    let _lock = lock_clusters()?;
    let there = cluster.run.exists() || processes::any_running(cluster);
    processes::remove(cluster)?;
    say(&if there {
        format!("deleted cluster `{}`", cluster.name)
    } else {
        format!("cluster `{}` does not exist", cluster.name)
    });
    Ok(())
}

/// Checks that this host can run a local cluster, and installs any missing packages.
fn check_host(run: &Path) -> anyhow::Result<()> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "a local cluster needs root to create namespaces and containers: run as root or use \
         `--provider kind`"
    );
    let private = ["/run", "/var/lib", "/var/log"];
    if let Some(folder) = private.iter().find(|folder| run.starts_with(folder)) {
        bail!(
            "{} is under {folder}, which each node mounts over: set DMQ_CACHE_DIR to another \
             directory",
            run.display()
        );
    }
    ensure!(
        !run.to_string_lossy().contains(['"', '\\', ':']),
        "{} contains a quote, backslash or colon: set DMQ_CACHE_DIR to another directory",
        run.display()
    );
    let mut binaries = BINARIES.to_vec();
    if !Path::new("/opt/cni/bin/ptp").is_file() {
        binaries.push(("/usr/lib/cni/ptp", "containernetworking-plugins"));
    }
    apt::provide(&binaries).context("failed to install the local cluster's dependencies")
}

/// Takes the lock that serialises `up` and `down`.
fn lock_clusters() -> anyhow::Result<fs::File> {
    let folder = clusters()?;
    fs::create_dir_all(&folder)
        .with_context(|| format!("failed to create {}", folder.display()))?;
    let lock = fs::File::open(&folder)?;
    if lock.try_lock().is_err() {
        say("waiting for another `cluster up` or `cluster down` to finish");
        lock.lock()?;
    }
    Ok(lock)
}

fn create_run_dir(cluster: &Cluster, bin: &Path) -> anyhow::Result<()> {
    for folder in [&cluster.logs(), &cluster.run.join("volumes")] {
        fs::create_dir_all(folder)
            .with_context(|| format!("failed to create {}", folder.display()))?;
    }
    fs::set_permissions(&cluster.run, fs::Permissions::from_mode(0o711))?;
    // Volumes are world-writable, so keep other host users out of their parent directory.
    fs::set_permissions(
        cluster.run.join("volumes"),
        fs::Permissions::from_mode(0o700),
    )?;
    symlink(bin, cluster.bin())?;
    let script = cluster.run.join(SCRIPT);
    Ok(fs::write(script, include_str!("cluster.sh"))?)
}

fn start(cluster: &Cluster, nodes: u8) -> anyhow::Result<()> {
    let begun = Instant::now();
    let mut parts = Components::new(cluster);
    let control = parts.open(0, "")?;
    serve(&mut parts, control)?;
    for part in ["etcd", "apiserver"] {
        parts.start_script(control, part, 0)?;
    }
    let mut holders = Vec::new();
    for node in 1..=nodes {
        let holder = parts.open(node, &control.to_string())?;
        parts.start_script(holder, "containerd", node)?;
        holders.push((node, holder));
    }
    make_kubernetes(&mut parts, control, &holders)?;
    let seconds = begun.elapsed().as_secs_f64();
    say(&format!("{nodes} nodes ready after {seconds:.1} s"));
    cluster.complete(nodes)
}

/// Forwards a host port to the API server, and writes a kubeconfig that points to it.
fn serve(parts: &mut Components<'_>, control: u32) -> anyhow::Result<()> {
    let cluster = parts.cluster;
    let listener = TcpListener::bind("127.0.0.1:0").context("failed to bind a loopback port")?;
    let port = listener.local_addr()?;
    let components = cluster.run.join("components.kubeconfig");
    let text = fs::read_to_string(&components)?;
    let text = text.replace("198.18.255.1:6443", &port.to_string());
    // Copy first to preserve the original's permissions.
    fs::copy(&components, cluster.kubeconfig())?;
    fs::write(cluster.kubeconfig(), text)?;
    let binary = own_executable();
    let mut command = cluster.command(Some(control), &[&binary, "cluster", "serve"]);
    command.stdin(OwnedFd::from(listener));
    parts.start("serve".to_owned(), command).map(drop)
}

/// Waits for the API server, starts the remaining components, and waits until pods can be
/// scheduled.
fn make_kubernetes(
    parts: &mut Components<'_>,
    control: u32,
    holders: &[(u8, u32)],
) -> anyhow::Result<()> {
    let cluster = parts.cluster;
    let script = |part: &str, value: &str| output(cluster.script(Some(control), part, 0, value));
    parts.wait("the API server", || script("api-is-ready", "").is_ok())?;
    for part in ["controller-manager", "scheduler", "provisioner", "coredns"] {
        parts.start_script(control, part, 0)?;
    }
    for (node, holder) in holders {
        parts.start_script(*holder, "kubelet", *node)?;
        parts.start_script(*holder, "proxy", *node)?;
        parts.start_script(*holder, "policies", *node)?;
    }
    script("make-storage-classes", "")?;
    let nodes = holders.len().to_string();
    parts.wait("the nodes", || script("takes-pods", &nodes).is_ok())
}

/// Returns whether the cluster finished starting, all its processes are running and the API server
/// is ready.
fn is_healthy(cluster: &Cluster) -> bool {
    let answers = || {
        let control = processes::holder(cluster, 0)?;
        output(cluster.script(Some(control), "api-is-ready", 0, ""))
    };
    cluster.nodes().is_some() && processes::all_running(cluster) && answers().is_ok()
}
