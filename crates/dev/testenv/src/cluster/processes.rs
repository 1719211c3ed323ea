//! Starts, finds and stops a cluster's processes. Each one has the cluster's directory and its
//! component name in its environment, so it can be found through `/proc` even after `up` was
//! killed.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};

use super::directory::Cluster;
use crate::apt;

/// The environment variable that holds the directory of a process's cluster.
const CLUSTER: &str = "DMQ_CLUSTER_RUN";

/// The environment variable that holds the component name.
const PART: &str = "DMQ_CLUSTER_PART";

/// The cgroup mount point.
const GROUPS: &str = "/sys/fs/cgroup";

/// Timeout for every wait. It is generous because the host may be heavily loaded.
const LIMIT: Duration = Duration::from_mins(5);

/// The script that defines the components.
pub(super) const SCRIPT: &str = "cluster.sh";

impl Cluster {
    /// Builds a command that runs in the namespaces of the process `holder`, or in new namespaces
    /// if it is `None`.
    pub(super) fn command(&self, holder: Option<u32>, words: &[&str]) -> Command {
        // Each of these wrappers execs the next, so the child's PID is that of the final command.
        let mut command = Command::new("setsid");
        match holder {
            Some(pid) => command.args(["nsenter", "-t", &pid.to_string(), "-n", "-m", "--"]),
            None => command.args(["unshare", "-n", "-m", "--propagation", "private", "--"]),
        };
        let path = std::iter::once(self.bin()).chain(apt::search_path());
        command
            .args(words)
            .stdin(Stdio::null())
            .env_clear()
            .env("PATH", std::env::join_paths(path).unwrap_or_default())
            .env("HOME", &self.run)
            .env("GROUP", self.group())
            .env(CLUSTER, &self.run);
        command
    }

    /// Builds a command that runs one part of `cluster.sh`.
    pub(super) fn script(&self, holder: Option<u32>, part: &str, node: u8, value: &str) -> Command {
        let script = self.run.join(SCRIPT);
        let words = [
            "sh",
            &script.to_string_lossy(),
            part,
            &node.to_string(),
            value,
        ];
        self.command(holder, &words)
    }
}

/// Starts a cluster's components and detects when one exits.
#[derive(Debug)]
pub(super) struct Components<'a> {
    pub(super) cluster: &'a Cluster,
    children: Vec<(String, Child)>,
}

impl<'a> Components<'a> {
    pub(super) fn new(cluster: &'a Cluster) -> Self {
        Self {
            cluster,
            children: Vec::new(),
        }
    }

    /// Starts `command` as the component `name`, with its own log file, and returns its PID.
    pub(super) fn start(&mut self, name: String, mut command: Command) -> anyhow::Result<u32> {
        let path = log(self.cluster, &name);
        let log =
            File::create(&path).with_context(|| format!("failed to create {}", path.display()))?;
        command
            .env(PART, &name)
            .stdout(log.try_clone()?)
            .stderr(log);
        let child = command
            .spawn()
            .with_context(|| format!("failed to start {name}"))?;
        let pid = child.id();
        self.children.push((name, child));
        Ok(pid)
    }

    /// Starts a part of `cluster.sh` in the namespaces of the process `holder`.
    pub(super) fn start_script(&mut self, holder: u32, part: &str, node: u8) -> anyhow::Result<()> {
        let command = self.cluster.script(Some(holder), part, node, "");
        self.start(name(part, node), command).map(drop)
    }

    /// Creates the namespaces of a node or the control plane, and returns the PID of the process
    /// that holds them.
    pub(super) fn open(&mut self, node: u8, value: &str) -> anyhow::Result<u32> {
        let command = self.cluster.script(None, "namespace", node, value);
        let pid = self.start(name("namespace", node), command)?;
        self.wait("a namespace", || {
            // The script execs `sleep` once the setup is complete.
            let program = fs::read_to_string(format!("/proc/{pid}/comm"));
            program.is_ok_and(|program| program.trim() == "sleep")
        })?;
        Ok(pid)
    }

    /// Waits for a condition. If a component exits first, fails with the tail of its log.
    pub(super) fn wait(
        &mut self,
        what: &str,
        mut ready: impl FnMut() -> bool,
    ) -> anyhow::Result<()> {
        wait(what, || {
            for (name, child) in &mut self.children {
                if let Some(status) = child.try_wait()? {
                    let log = log(self.cluster, name);
                    let end = tail(&log);
                    bail!(
                        "{name} exited ({status}); last lines of {}:\n{end}",
                        log.display()
                    );
                }
            }
            Ok(ready())
        })
    }
}

/// Returns a component name such as `kubelet-node1`, or just `etcd` for the control plane (node 0).
fn name(part: &str, node: u8) -> String {
    match node {
        0 => part.to_owned(),
        _ => format!("{part}-node{node}"),
    }
}

fn log(cluster: &Cluster, name: &str) -> PathBuf {
    cluster.logs().join(name).with_extension("log")
}

/// Returns the last lines of a log file.
fn tail(log: &Path) -> String {
    let text = fs::read(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(8)..].join("\n")
}

/// Polls until `ready` returns true or the timeout expires. Errors are returned immediately.
fn wait(what: &str, mut ready: impl FnMut() -> anyhow::Result<bool>) -> anyhow::Result<()> {
    let started = Instant::now();
    while !ready()? {
        let seconds = LIMIT.as_secs();
        ensure!(
            started.elapsed() < LIMIT,
            "timed out after {seconds} s waiting for {what}"
        );
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}

/// Returns the PID and component name of each cluster process outside containers. Child processes
/// inherit their parent's component name.
fn running(cluster: &Cluster) -> Vec<(u32, String)> {
    let run = cluster.run.to_string_lossy();
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    processes
        .filter_map(|entry| {
            let pid = entry.file_name().to_str()?.parse().ok()?;
            let environment = fs::read(entry.path().join("environ")).ok()?;
            Some((pid, part_of(&environment, &run)?))
        })
        .collect()
}

/// Returns the component name from a process environment, if the process belongs to the cluster in
/// `run`.
fn part_of(environment: &[u8], run: &str) -> Option<String> {
    let value = |name: &str| {
        environment.split(|byte| *byte == 0).find_map(|variable| {
            let text = std::str::from_utf8(variable).ok()?;
            text.strip_prefix(name)?.strip_prefix('=')
        })
    };
    (value(CLUSTER)? == run).then(|| value(PART).unwrap_or_default().to_owned())
}

/// Returns the PID of the process that holds the namespaces of a node, or of the control plane
/// (node 0).
pub(super) fn holder(cluster: &Cluster, node: u8) -> anyhow::Result<u32> {
    let wanted = name("namespace", node);
    let found = running(cluster)
        .into_iter()
        .find(|(_, part)| *part == wanted);
    found
        .map(|(pid, _)| pid)
        .with_context(|| format!("{wanted} is not running"))
}

/// Returns whether every component that was started, i.e. that has a log file, is still running.
pub(super) fn all_running(cluster: &Cluster) -> bool {
    let running: BTreeSet<String> = running(cluster).into_iter().map(|(_, part)| part).collect();
    let logs = fs::read_dir(cluster.logs()).into_iter().flatten().flatten();
    let mut parts = logs.filter_map(|entry| Some(entry.path().file_stem()?.to_str()?.to_owned()));
    !running.is_empty() && parts.all(|part| running.contains(&part))
}

/// Returns whether any of the cluster's processes is running, including those in containers.
pub(super) fn any_running(cluster: &Cluster) -> bool {
    !everything(cluster).is_empty()
}

/// Returns the PIDs of all cluster processes. Containers are found by cgroup, and the rest by
/// environment.
fn everything(cluster: &Cluster) -> BTreeSet<u32> {
    let mut found: BTreeSet<u32> = running(cluster).into_iter().map(|(pid, _)| pid).collect();
    for group in groups(cluster) {
        let text = fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default();
        found.extend(text.lines().filter_map(|line| line.parse::<u32>().ok()));
    }
    found
}

/// Returns the cluster's cgroups, parents first. With cgroup v1, there is one hierarchy per
/// controller.
fn groups(cluster: &Cluster) -> Vec<PathBuf> {
    let name = cluster.group();
    let mount = Path::new(GROUPS);
    let roots = std::iter::once(mount.to_path_buf()).chain(subdirs(mount));
    let mut found: Vec<PathBuf> = roots
        .map(|root| root.join(&name))
        .filter(|group| group.is_dir())
        .collect();
    let mut next = 0;
    while next < found.len() {
        found.extend(subdirs(&found[next]));
        next += 1;
    }
    found
}

fn subdirs(parent: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .map(|entry| entry.path())
        .collect()
}

/// Kills all processes but keeps the directory and its logs. Namespaces and mounts disappear with
/// their last process.
pub(super) fn stop(cluster: &Cluster) -> anyhow::Result<()> {
    wait("the cluster's processes to exit", || {
        let left = everything(cluster);
        for pid in left
            .iter()
            .filter_map(|pid| Pid::from_raw(pid.cast_signed()))
        {
            // The process may have already exited.
            let _ = kill_process(pid, Signal::KILL);
        }
        // A cgroup can only be removed some time after its last process has exited.
        let removed = |group: &PathBuf| fs::remove_dir(group).is_ok() || !group.exists();
        Ok(left.is_empty() && groups(cluster).iter().rev().all(removed))
    })
}

/// Kills all processes and removes the cluster's directory.
pub(super) fn remove(cluster: &Cluster) -> anyhow::Result<()> {
    stop(cluster)?;
    if cluster.run.exists() {
        fs::remove_dir_all(&cluster.run)
            .with_context(|| format!("failed to remove {}", cluster.run.display()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_is_matched_by_exact_cluster_path() {
        let environment = b"PATH=/bin\0DMQ_CLUSTER_RUN=/c/dmq\0DMQ_CLUSTER_PART=etcd\0";
        assert_eq!(part_of(environment, "/c/dmq").as_deref(), Some("etcd"));
        assert_eq!(part_of(environment, "/c/dm"), None);
        assert_eq!(part_of(b"DMQ_CLUSTER_RUN_OTHER=/c/dmq\0", "/c/dmq"), None);
    }

    /// With cgroup v2 the controllers are delegated. With v1 the cpuset's CPUs and memory nodes are
    /// copied.
    #[test]
    fn new_cgroup_inherits_from_its_parent() {
        let (functions, _) = include_str!("cluster.sh")
            .split_once("\ncase $part in")
            .unwrap();
        let script = format!("{functions}\nmake_group . group");
        for (files, written, text) in [
            (
                &["cgroup.controllers"][..],
                "cgroup.subtree_control",
                "+pids\n",
            ),
            (&["cpuset.cpus", "cpuset.mems"], "group/cpuset.cpus", "pids"),
        ] {
            let parent = tempfile::tempdir().unwrap();
            for file in files {
                fs::write(parent.path().join(file), "pids").unwrap();
            }
            let mut shell = Command::new("sh");
            shell
                .args(["-c", &script, "cluster.sh", "", "1"])
                .current_dir(parent.path());
            assert!(shell.env("HOME", "/").status().unwrap().success());
            assert_eq!(
                fs::read_to_string(parent.path().join(written)).unwrap(),
                text
            );
        }
    }

    #[test]
    fn exited_component_is_detected() {
        let folder = tempfile::tempdir().unwrap();
        let cluster = Cluster {
            name: "whole".to_owned(),
            run: folder.path().to_path_buf(),
        };
        fs::create_dir(cluster.logs()).unwrap();
        assert!(!all_running(&cluster), "nothing has been started yet");
        let mut parts = Components::new(&cluster);
        for part in ["one", "two"] {
            let mut sleep = Command::new("sleep");
            sleep.arg("60").env(CLUSTER, &cluster.run);
            parts.start(part.to_owned(), sleep).unwrap();
        }
        parts.wait("both parts", || all_running(&cluster)).unwrap();
        let (_, one) = &mut parts.children[0];
        one.kill().unwrap();
        let error = parts.wait("a failure", || false).unwrap_err().to_string();
        assert!(
            error.starts_with("one exited") && !all_running(&cluster),
            "{error}"
        );
        remove(&cluster).unwrap();
        assert!(!any_running(&cluster) && !folder.path().exists());
    }
}
