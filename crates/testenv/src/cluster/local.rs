//! The provider `local`: a cluster of processes on this machine. `cluster.sh` says what they are.

use std::fs;
use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::thread;
use std::time::Instant;

use anyhow::{Context as _, anyhow, bail, ensure};

use super::folder::{Cluster, clusters};
use super::options::Options;
use super::processes::{self, Parts, SCRIPT};
use super::running::Running;
use super::{binaries, images, owner};
use crate::apt;
use crate::image::Archive;
use crate::process::{output, own_program, say};
use crate::progress::Steps;

/// Programs that a cluster runs, and the Debian packages that have them.
const PROGRAMS: [(&str, &str); 9] = [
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

/// Starts the cluster, or finds it running and loads the images that have changed.
pub(super) fn up(cluster: &Cluster, options: &Options) -> anyhow::Result<Running> {
    let steps = Steps::new(4);
    steps.begin("checking the machine");
    check_machine(&cluster.run)?;
    steps.begin("getting the programs of Kubernetes");
    let bin = binaries::provide_all()?;
    steps.begin("building the images");
    let archives = images::archives(options.kept_images, options.images)?;
    steps.begin("starting the nodes");
    let _turn = take_turn()?;
    let mut owner = None;
    if is_healthy(cluster) {
        cluster.check_nodes(options.nodes)?;
        say(&format!("cluster `{}` is running", cluster.name));
        images::load(cluster, options.nodes, &archives)?;
    } else {
        ensure!(
            !cluster.run.join("state.json").exists(),
            "cluster `{0}` was made by an earlier version: `cargo xtask cluster down --name {0}` first",
            cluster.name
        );
        processes::remove(cluster)?;
        make_folder(cluster, &bin)?;
        if options.owned {
            owner = Some(owner::hold(cluster)?);
        }
        let started = start(cluster, options.nodes, &archives);
        if started.is_err() {
            processes::stop(cluster)?;
            let logs = cluster.logs();
            say(&format!(
                "the logs of the failed start lie in {}",
                logs.display()
            ));
        }
        started?;
    }
    Ok(Running::new(cluster, owner))
}

/// Ends the cluster and removes its folder.
pub(super) fn down(cluster: &Cluster) -> anyhow::Result<()> {
    let _turn = take_turn()?;
    let there = cluster.run.exists() || processes::any_runs(cluster);
    processes::remove(cluster)?;
    say(&if there {
        format!("cluster `{}` is gone", cluster.name)
    } else {
        format!("there is no cluster `{}`", cluster.name)
    });
    Ok(())
}

/// Fails with the reason where no local cluster can run. Installs what is missing.
fn check_machine(run: &Path) -> anyhow::Result<()> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "a local cluster needs root for its namespaces and containers: run it as root, or with `--provider kind`"
    );
    let private = ["/run", "/var/lib", "/var/log"];
    if let Some(folder) = private.iter().find(|folder| run.starts_with(folder)) {
        bail!(
            "{} lies below {folder}, which each node has for itself: set DMQ_CACHE_DIR to another folder",
            run.display()
        );
    }
    ensure!(
        !run.to_string_lossy().contains(['"', '\\', ':']),
        "{}: configuration files cannot name this path: set DMQ_CACHE_DIR to another folder",
        run.display()
    );
    let mut programs = PROGRAMS.to_vec();
    if !Path::new("/opt/cni/bin/ptp").is_file() {
        programs.push(("/usr/lib/cni/ptp", "containernetworking-plugins"));
    }
    apt::provide(&programs).context("a local cluster needs more programs")
}

/// Lets one `up` or `down` run at a time.
fn take_turn() -> anyhow::Result<fs::File> {
    let folder = clusters()?;
    fs::create_dir_all(&folder).with_context(|| format!("cannot make {}", folder.display()))?;
    let turn = fs::File::open(&folder)?;
    if turn.try_lock().is_err() {
        say("waiting for another `cluster up` or `cluster down`");
        turn.lock()?;
    }
    Ok(turn)
}

fn make_folder(cluster: &Cluster, bin: &Path) -> anyhow::Result<()> {
    for folder in [&cluster.logs(), &cluster.run.join("volumes")] {
        fs::create_dir_all(folder).with_context(|| format!("cannot make {}", folder.display()))?;
    }
    fs::set_permissions(&cluster.run, fs::Permissions::from_mode(0o711))?;
    // Every user may write into a volume, but only a pod gets one.
    fs::set_permissions(
        cluster.run.join("volumes"),
        fs::Permissions::from_mode(0o700),
    )?;
    symlink(bin, cluster.bin())?;
    let script = cluster.run.join(SCRIPT);
    Ok(fs::write(script, include_str!("cluster.sh"))?)
}

fn start(cluster: &Cluster, nodes: u8, archives: &[Archive]) -> anyhow::Result<()> {
    let begun = Instant::now();
    let ready = |what: &str| {
        let seconds = begun.elapsed().as_secs_f64();
        say(&format!("{what} ready after {seconds:.1} s"));
    };
    let mut parts = Parts::new(cluster);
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
    thread::scope(|scope| {
        let loading = scope.spawn(|| images::load(cluster, nodes, archives));
        let made = make_kubernetes(&mut parts, control, &holders);
        if made.is_err() {
            // Loading would otherwise wait for a node that never comes.
            processes::stop(cluster)?;
        }
        made?;
        ready(&format!("{nodes} nodes"));
        let loaded = loading.join();
        loaded.map_err(|_| anyhow!("loading images panicked"))??;
        ready(&format!("{} images on every node", archives.len()));
        cluster.complete(nodes)
    })
}

/// Joins a port of this machine with the API server, and writes the kubeconfig that names the port.
fn serve(parts: &mut Parts<'_>, control: u32) -> anyhow::Result<()> {
    let cluster = parts.cluster;
    let listener = TcpListener::bind("127.0.0.1:0").context("no port on the loopback")?;
    let port = listener.local_addr()?;
    let components = cluster.run.join("components.kubeconfig");
    let text = fs::read_to_string(&components)?;
    let text = text.replace("198.18.255.1:6443", &port.to_string());
    // The copy has the permissions of the original.
    fs::copy(&components, cluster.kubeconfig())?;
    fs::write(cluster.kubeconfig(), text)?;
    let program = own_program();
    let mut command = cluster.command(Some(control), &[&program, "cluster", "serve"]);
    command.stdin(OwnedFd::from(listener));
    parts.start("serve".to_owned(), command).map(drop)
}

/// From an API server that starts, and nodes with a container runtime, to a cluster that takes pods.
fn make_kubernetes(
    parts: &mut Parts<'_>,
    control: u32,
    holders: &[(u8, u32)],
) -> anyhow::Result<()> {
    let cluster = parts.cluster;
    let script = |part: &str, value: &str| output(cluster.script(Some(control), part, 0, value));
    parts.wait("the API server", || script("api-is-ready", "").is_ok())?;
    for part in ["controller-manager", "scheduler", "coredns"] {
        parts.start_script(control, part, 0)?;
    }
    for (node, holder) in holders {
        parts.start_script(*holder, "kubelet", *node)?;
        parts.start_script(*holder, "proxy", *node)?;
        parts.start_script(*holder, "policies", *node)?;
    }
    script("make-storage-class", "")?;
    let nodes = holders.len().to_string();
    parts.wait("the nodes", || script("takes-pods", &nodes).is_ok())
}

/// Whether the cluster was completed, all of its processes run, and the API server answers.
fn is_healthy(cluster: &Cluster) -> bool {
    let answers = || {
        let control = processes::holder(cluster, 0)?;
        output(cluster.script(Some(control), "api-is-ready", 0, ""))
    };
    cluster.nodes().is_some() && processes::all_run(cluster) && answers().is_ok()
}
