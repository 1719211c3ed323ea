//! A cluster that outlives its faults, and the definition of its normal state.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{Distribution, FaultyDisk};
use dmq_xtask::bench::{KafkaFault, KafkaSide};
use kafka_protocol::messages::BrokerId;
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use tokio::time::{sleep, timeout};

use crate::kafka::connection::metadata;
use crate::kafka::controllers::{Controllers, Sizing};
use crate::kafka::hosts::Hosts;
use crate::kafka::real::{broker, broker_dir, format_log_dir};
use crate::kafka::supervised::{STEP_TIMEOUT, Supervised};

/// The broker that faults strike. A broker's index is also its ID.
pub(super) const VICTIM: usize = 0;
/// A broker that is never the only one to fail.
pub(super) const WITNESS: usize = 2;
pub(super) const METADATA_DIR: &str = "metadata";
pub(super) const DATA_DIRS: [&str; 2] = ["data-0", "data-1"];
/// A topic that no controller can bring back in sync, so it does not count.
pub(super) const CORRUPT_TOPIC: &str = "corrupt";

const SIZING: Sizing = Sizing {
    heap_gibibytes: None,
    balance_seconds: Some(5),
    ..Sizing::DEFAULT
};
const PROPERTIES: &str = "auto.create.topics.enable=false\n\
    offsets.topic.num.partitions=1\n\
    transaction.state.log.num.partitions=1\n\
    group.initial.rebalance.delay.ms=500\n\
    initial.broker.registration.timeout.ms=300000\n";
const LONG_TIMEOUTS: &str = "broker.heartbeat.interval.ms=4000\n\
    controller.quorum.fetch.timeout.ms=10000\n\
    replica.fetch.wait.max.ms=5000\n\
    replica.fetch.backoff.ms=5000\n\
    replica.lag.time.max.ms=120000\n";

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A broker that takes longer to respond is not back to normal.
const RESPONSE_LIMIT: Duration = Duration::from_secs(3);
/// How long the normal state must last, because a reaction to a short fault can follow its end.
const STABLE_FOR: Duration = Duration::from_secs(3);

/// What a fault needs of the brokers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    Standard,
    /// Three racks, with a fourth broker in the victim's.
    Zones,
    LongTimeouts,
}

impl Shape {
    pub(super) fn of(fault: KafkaFault) -> Self {
        match fault {
            KafkaFault::SickZone => Self::Zones,
            KafkaFault::LongTimeoutsPause | KafkaFault::LongTimeoutsRestart => Self::LongTimeouts,
            _ => Self::Standard,
        }
    }

    fn brokers(self) -> usize {
        if self == Self::Zones { 4 } else { 3 }
    }

    fn properties(self, id: i32, home: &Path) -> String {
        let path = |name: &str| home.join(name).display().to_string();
        let own = match self {
            Self::Standard => String::new(),
            Self::Zones => format!("broker.rack=zone-{}\n", id % 3),
            Self::LongTimeouts => LONG_TIMEOUTS.to_owned(),
        };
        format!(
            "{PROPERTIES}{own}metadata.log.dir={}\nlog.dirs={}\n",
            path(METADATA_DIR),
            DATA_DIRS.map(path).join(",")
        )
    }
}

pub(super) struct Cluster<'a> {
    pub(super) shape: Shape,
    pub(super) hosts: &'a Hosts,
    pub(super) controllers: Controllers,
    pub(super) brokers: Vec<Supervised>,
    pub(super) addresses: Vec<SocketAddr>,
    /// The parent of each broker's log directories.
    pub(super) homes: Vec<PathBuf>,
    /// The victim's disk.
    pub(super) disk: FaultyDisk,
    /// The topic of the current fault's clients.
    pub(super) topic: String,
    /// The length of each controller's log file before the current fault.
    log_starts: Vec<usize>,
}

impl<'a> Cluster<'a> {
    pub(super) async fn start(
        kafka: &Distribution,
        hosts: &'a Hosts,
        side: KafkaSide,
        dir: &Path,
        shape: Shape,
    ) -> anyhow::Result<Self> {
        // A trial that failed may have left its rules behind.
        for host in hosts.all() {
            hosts.network.reconnect(host)?;
        }
        let mut cluster = Self {
            shape,
            hosts,
            controllers: Controllers::start(kafka, hosts, side, dir, SIZING).await?,
            brokers: Vec::new(),
            addresses: Vec::new(),
            homes: Vec::new(),
            disk: FaultyDisk::new(dir, dir)?,
            topic: String::new(),
            log_starts: vec![0; hosts.controllers.len()],
        };
        for (index, id) in (0..shape.brokers()).zip(0..) {
            let properties = shape.properties(id, &broker_dir(dir, id));
            let (server, home) = broker(kafka, hosts, dir, (index, id), &[], &properties)?;
            cluster.brokers.push(server);
            cluster.homes.push(home);
            cluster.addresses.push(hosts.broker_address(index)?);
        }
        cluster.disk.attach(&mut cluster.brokers[VICTIM].command);
        cluster.start_servers()?;
        cluster.expect_normal().await?;
        // Random placement would give the two sides different coordinators.
        for topic in ["__consumer_offsets", "__transaction_state"] {
            cluster
                .create(topic, &[vec![0, 1, 2]], &[("cleanup.policy", "compact")])
                .await?;
        }
        Ok(cluster)
    }

    /// Starts the servers that are not running, and formats log directories that are missing.
    pub(super) fn start_servers(&mut self) -> anyhow::Result<()> {
        for (home, id) in self.homes.iter().zip(0..) {
            let dirs = DATA_DIRS
                .into_iter()
                .chain([METADATA_DIR])
                .map(|it| home.join(it));
            for dir in dirs.filter(|it| !it.exists()) {
                format_log_dir(&dir, id)?;
            }
        }
        self.servers().try_for_each(Supervised::start)
    }

    pub(super) fn servers(&mut self) -> impl Iterator<Item = &mut Supervised> {
        self.controllers.servers.iter_mut().chain(&mut self.brokers)
    }

    /// Removes the traces of the previous fault.
    pub(super) async fn reset(&mut self) -> anyhow::Result<()> {
        let leader = self.controllers.heal().await?;
        self.expect_normal().await?;
        self.delete_topics().await?;
        if !self.quarantines()?.is_empty() {
            // Otherwise the controller would remember the broker, and double its next quarantine.
            self.controllers.servers[leader].stop().await?;
            self.controllers.heal().await?;
        }
        for (server, start) in self.controllers.servers.iter().zip(&mut self.log_starts) {
            *start = server.log.metadata()?.len().try_into()?;
        }
        Ok(())
    }

    /// Returns the log line of each quarantine since the last reset.
    pub(super) fn quarantines(&self) -> anyhow::Result<Vec<String>> {
        let mut lines = Vec::new();
        for (server, &start) in self.controllers.servers.iter().zip(&self.log_starts) {
            let log = std::fs::read(&server.log)?;
            let log = String::from_utf8_lossy(&log[start..]);
            let starts = log.lines().filter(|line| starts_quarantine(line));
            lines.extend(starts.map(str::to_owned));
        }
        Ok(lines)
    }

    /// Repeats `check` until it succeeds. Fails as soon as a server has exited.
    pub(super) async fn until(
        &mut self,
        what: &str,
        check: impl AsyncFn(&Self) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let started = Instant::now();
        loop {
            self.servers().try_for_each(Supervised::check)?;
            match check(self).await {
                Err(_) if started.elapsed() < STEP_TIMEOUT => sleep(POLL_INTERVAL).await,
                result => return result.with_context(|| format!("timed out waiting until {what}")),
            }
        }
    }

    pub(super) async fn expect_normal(&mut self) -> anyhow::Result<()> {
        self.until("ISRs and leaders are normal", async |it| {
            it.check_partitions(is_normal).await
        })
        .await
    }

    /// Returns how long it takes until ISRs and leaders stay normal, unless that exceeds `limit`.
    pub(super) async fn time_to_normal(
        &mut self,
        limit: Duration,
    ) -> anyhow::Result<Option<Duration>> {
        let started = Instant::now();
        let mut normal_since = None;
        while normal_since.is_some() || started.elapsed() < limit {
            self.servers().try_for_each(Supervised::check)?;
            let checked = self.check_partitions(is_normal).await;
            let now = started.elapsed();
            normal_since = checked.is_ok().then_some(normal_since.unwrap_or(now));
            if normal_since.is_some_and(|since| now >= since + STABLE_FOR) {
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(normal_since)
    }

    /// Fails unless every running broker lists exactly the running brokers, and only partitions
    /// that satisfy `rule`.
    pub(super) async fn check_partitions(
        &self,
        rule: fn(&MetadataResponsePartition, &[BrokerId]) -> bool,
    ) -> anyhow::Result<()> {
        let all = (0..).map(BrokerId).zip(self.addresses.iter().copied());
        let (running, addresses): (Vec<_>, Vec<_>) = all
            .zip(&self.brokers)
            .filter_map(|(it, server)| server.is_started().then_some(it))
            .unzip();
        for address in addresses {
            let response = timeout(RESPONSE_LIMIT, metadata(address, None)).await??;
            let mut listed: Vec<_> = response.brokers.iter().map(|it| it.node_id).collect();
            listed.sort_unstable();
            ensure!(listed == running, "{address} lists the brokers {listed:?}");
            for topic in response.topics {
                let name = topic.name.unwrap_or_default().0;
                let abnormal = topic.partitions.iter().find(|it| !rule(it, &running));
                ensure!(
                    abnormal.is_none() || name.as_str() == CORRUPT_TOPIC,
                    "{name} has {abnormal:?}"
                );
            }
        }
        Ok(())
    }
}

/// Whether all running replicas are in sync.
pub(super) fn is_in_sync(partition: &MetadataResponsePartition, running: &[BrokerId]) -> bool {
    let mut replicas = partition.replica_nodes.iter();
    replicas.all(|it| partition.isr_nodes.contains(it) || !running.contains(it))
}

/// Whether all running replicas are in sync, and the first of them leads.
fn is_normal(partition: &MetadataResponsePartition, running: &[BrokerId]) -> bool {
    let preferred = partition
        .replica_nodes
        .iter()
        .find(|it| running.contains(it));
    is_in_sync(partition, running) && preferred == Some(&partition.leader_id)
}

/// The second step of a quarantine, which moves the transaction coordinators, has no reason.
fn starts_quarantine(line: &str) -> bool {
    line.contains("changed a broker's quarantine")
        && line.contains("QUARANTINED")
        && !line.contains(r#"reason="""#)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_is_normal_if_running_replicas_are_in_sync_and_the_first_leads() {
        let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect::<Vec<_>>();
        let check = |leader, isr: &[i32], running: &[i32]| {
            let partition = MetadataResponsePartition::default()
                .with_replica_nodes(ids(&[0, 1]))
                .with_isr_nodes(ids(isr))
                .with_leader_id(BrokerId(leader));
            is_normal(&partition, &ids(running))
        };
        assert!(check(0, &[1, 0], &[0, 1, 2]));
        assert!(check(1, &[1], &[1, 2]));
        assert!(!check(1, &[1, 0], &[0, 1, 2]));
        assert!(!check(0, &[0], &[0, 1, 2]));
        assert!(!check(-1, &[], &[2]));
    }

    #[test]
    fn quarantine_in_two_steps_counts_once() {
        let line = r#"INFO changed a broker's quarantine broker=0 stage="QUARANTINED" reason="#;
        assert!(starts_quarantine(&format!(r#"{line}"stalled" strikes=0"#)));
        assert!(!starts_quarantine(&format!(r#"{line}"" strikes=0"#)));
    }
}
