//! The course of one round, and the commands that it runs.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, anyhow, ensure};
use dmq_harness::terminal::Shell;
use serde_json::Value;

use super::outages::Outages;
use super::records::Records;
use super::round::{Overlap, POINTS, Round, SingleFault};
use crate::cluster::Cluster;
use crate::faults;

/// Only guards against hangs, even on a saturated machine.
pub(super) const TIMEOUT: Duration = Duration::from_mins(4);
/// How long to wait for something that a fault may prevent. The round continues either way.
pub(super) const BLOCKED_AFTER: Duration = Duration::from_secs(12);
const POLL_INTERVAL: Duration = Duration::from_millis(700);

/// A round in progress.
pub(super) struct Trial<'a> {
    pub(super) cluster: &'a mut Cluster,
    pub(super) outages: Outages,
    /// The records of which faults have destroyed every copy.
    pub(super) destroyed: Records,
    pub(super) shell: Shell,
    seed: u64,
}

/// The result of a command.
pub(super) struct Printed {
    pub(super) succeeded: bool,
    pub(super) stdout: String,
    /// Standard output, followed by standard error.
    pub(super) text: String,
}

impl<'a> Trial<'a> {
    pub(super) fn new(cluster: &'a mut Cluster, seed: u64) -> anyhow::Result<Self> {
        Ok(Self {
            cluster,
            outages: Outages::default(),
            destroyed: Records::new(),
            shell: Shell::new("")?,
            seed,
        })
    }

    /// Returns the number of records that were read back.
    pub(super) async fn run(mut self) -> anyhow::Result<usize> {
        let (seed, round) = (self.seed, Round::new(self.seed));
        let now = SystemTime::UNIX_EPOCH.elapsed()?.as_secs();
        let time = format!(
            "{:02}:{:02}:{:02}",
            now / 3600 % 24,
            now / 60 % 60,
            now % 60
        );
        self.step(&format!("ROUND {seed} at {time} UTC: {round:?}"));
        let result = match round {
            Round::Single(fault) => Box::pin(self.single(fault)).await,
            Round::Overlap(overlap) => Box::pin(self.overlap(&overlap)).await,
        };
        if result.is_ok() {
            Box::pin(self.clean_up()).await?;
        } else {
            for view in [
                "check",
                "kafka status",
                "brokers list",
                "partitions list -o wide",
            ] {
                self.show(&format!("dmqctl {view}")).await?;
            }
        }
        result
    }

    async fn overlap(&mut self, overlap: &Overlap) -> anyhow::Result<usize> {
        Box::pin(self.start_writing(&self.topic(0), &overlap.assignment())).await?;
        ensure!(self.fill(TIMEOUT).await?, "the new topic accepts no writes");
        self.outages.pending.clone_from(&overlap.strikes);
        self.reach(0).await?;
        Box::pin(self.perform(overlap)).await?;
        self.reach(POINTS).await?;
        Box::pin(self.verify()).await
    }

    async fn single(&mut self, fault: SingleFault) -> anyhow::Result<usize> {
        let cluster = &mut *self.cluster;
        faults::start_load(cluster).await?;
        match fault {
            SingleFault::PauseController => faults::pause_controller(cluster).await,
            SingleFault::IsolateController => faults::isolate_controller(cluster).await,
            SingleFault::WipeBroker => faults::wipe_broker(cluster).await,
            SingleFault::KillAllBrokers => faults::kill_all_brokers(cluster).await,
            SingleFault::RestartBrokers => faults::restart_brokers(cluster).await,
            SingleFault::Reassign => faults::reassign(cluster).await,
            SingleFault::LagBeyondKeptLog => faults::lag_beyond_kept_log(cluster).await,
            SingleFault::KillController => faults::kill_controller(cluster).await,
            SingleFault::KillControllerAndBroker(broker) => {
                faults::kill_controller_and_broker(cluster, broker).await
            }
            SingleFault::KillAllNodes => faults::kill_all_nodes(cluster).await,
            SingleFault::RestartNodes => faults::restart_nodes(cluster).await,
        }?;
        let records = cluster.run(&["load-finish"]).await?.parse()?;
        self.heal().await?;
        Ok(records)
    }

    /// Leaves the cluster without topics or probations, so that a round does not depend on those
    /// before it.
    async fn clean_up(&mut self) -> anyhow::Result<()> {
        self.release(|_| true).await?;
        for topic in self.insist("dmqctl topics list -o name").await?.lines() {
            self.insist(&format!("dmqctl topics delete --if-exists {topic}"))
                .await?;
            self.cluster.is_gone(topic).await?;
        }
        // Later snapshots and rebuilds then contain both kinds of change to ACLs.
        let action = if self.seed.is_multiple_of(3) {
            "--remove --force"
        } else {
            "--add"
        };
        let acl = format!(
            "{action} --allow-principal User:u{} --topic load",
            self.seed % 4
        );
        self.cluster.tool("AclCommand", &acl).await?;
        self.cluster.quorum.same_state_everywhere().await.map(drop)
    }

    pub(super) fn topic(&self, number: usize) -> String {
        format!("r{}t{number}", self.seed)
    }

    pub(super) fn step(&self, what: &str) {
        self.cluster.step(what.trim_end());
    }

    /// Waits before the next poll. Fails if a broker or a node has.
    pub(super) async fn tick(&mut self) -> anyhow::Result<()> {
        tokio::time::sleep(POLL_INTERVAL).await;
        self.cluster.check()
    }

    /// Builds a command in which `dmqctl` uses the original nodes that have no fault.
    pub(super) fn command(&self, line: &str) -> Command {
        let nodes = (1..=3).zip(self.cluster.quorum.rest_ports());
        let nodes = nodes.filter(|(id, _)| self.outages.lost_node() != Some(*id));
        let urls: Vec<String> = nodes.map(|(_, port)| format!("127.0.0.1:{port}")).collect();
        let mut command = self.shell.command(&format!("exec {line}"));
        command.env("DMQ_URL", urls.join(","));
        command
    }

    /// Runs a command that may fail. It must not block this thread, which carries the nodes' links.
    pub(super) async fn attempt(&self, line: &str) -> anyhow::Result<Printed> {
        let mut command = tokio::process::Command::from(self.command(line));
        let output = command.stdin(Stdio::null()).kill_on_drop(true).output();
        let output = Box::pin(tokio::time::timeout(TIMEOUT, output)).await;
        let output = output.map_err(|_| anyhow!("`{line}` hangs"))??;
        let stdout = String::from_utf8(output.stdout)?;
        Ok(Printed {
            succeeded: output.status.success(),
            text: format!("{stdout}{}", String::from_utf8_lossy(&output.stderr)),
            stdout,
        })
    }

    /// Like [`Self::attempt`], and prints the command with its output.
    pub(super) async fn show(&self, line: &str) -> anyhow::Result<Printed> {
        let printed = self.attempt(line).await?;
        self.step(&format!("$ {line}\n{}", printed.text));
        Ok(printed)
    }

    /// Retries a command until it succeeds, and returns its standard output. A lost node may be in
    /// its way, and so returns after the first failure.
    pub(super) async fn insist(&mut self, line: &str) -> anyhow::Result<String> {
        let (started, mut last) = (Instant::now(), String::new());
        loop {
            let printed = self.attempt(line).await?;
            if printed.succeeded {
                return Ok(printed.stdout);
            }
            if printed.text != last {
                last = printed.text;
                self.step(&format!("retrying `{line}`: {last}"));
            }
            ensure!(
                started.elapsed() < TIMEOUT,
                "`{line}` keeps failing: {last}"
            );
            self.restore_node()?;
            self.tick().await?;
        }
    }

    pub(super) async fn query(&mut self, arguments: &str) -> anyhow::Result<Value> {
        let text = self.insist(&format!("dmqctl {arguments} -o json")).await?;
        serde_json::from_str(&text).with_context(|| format!("dmqctl {arguments}: {text}"))
    }
}

/// Returns the items of a JSON array, or none if the field is absent.
pub(super) fn items(array: &Value) -> &[Value] {
    array.as_array().map_or_default(Vec::as_slice)
}
