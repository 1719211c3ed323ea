//! Injects the faults of a round, and ends them.
//!
//! A broker's files are damaged just before it returns. Until then, no process reads them.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Instant;

use dmq_harness::kafka::Broker;

use super::records::{Replicas, segments};
use super::round::{BROKERS, Fault, NodeFault, Strike};
use super::trial::{BLOCKED_AFTER, Trial};

#[derive(Default)]
pub(super) struct Outages {
    /// The faults that have yet to strike.
    pub(super) pending: Vec<Strike>,
    brokers: [BrokerOutage; BROKERS],
    node: Option<(u32, NodeFault)>,
}

#[derive(Default)]
struct BrokerOutage {
    is_paused: bool,
    is_sick: bool,
    has_failed_directory: bool,
    damage: Vec<Damage>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Damage {
    Truncated { kept_percent: u64 },
    DirectoryReplaced,
    Wiped,
}

impl Outages {
    pub(super) fn lost_node(&self) -> Option<u32> {
        self.node.map(|(id, _)| id)
    }

    pub(super) fn is_wiped(&self, broker: usize) -> bool {
        self.brokers[broker].damage.contains(&Damage::Wiped)
    }

    fn take(&mut self, is_due: impl Fn(&Strike) -> bool) -> Vec<Strike> {
        self.pending
            .extract_if(.., |strike| is_due(strike))
            .collect()
    }
}

impl Trial<'_> {
    /// Injects the faults that are due at this point of the procedure.
    pub(super) async fn reach(&mut self, point: usize) -> anyhow::Result<()> {
        for strike in self.outages.take(|it| it.point <= point) {
            Box::pin(self.inject(strike.fault)).await?;
            Box::pin(self.expect_writes_or_alarm()).await?;
            if !strike.lasts {
                Box::pin(self.end(strike.fault)).await?;
            }
        }
        Ok(())
    }

    /// Like [`Self::reach`], while no node runs. No broker can start then, so the faults last.
    /// Those that need a controller wait for the next point.
    pub(super) async fn reach_without_quorum(&mut self, point: usize) -> anyhow::Result<()> {
        let is_due = |it: &Strike| {
            it.point <= point && !matches!(it.fault, Fault::Stop(_) | Fault::LoseController(_))
        };
        for strike in self.outages.take(is_due) {
            Box::pin(self.inject(strike.fault)).await?;
        }
        Ok(())
    }

    async fn inject(&mut self, fault: Fault) -> anyhow::Result<()> {
        self.step(&format!("fault: {fault:?}"));
        match fault {
            Fault::Kill(id) => self.crash(id, 100),
            Fault::Truncate(id) => self.crash(id, 50),
            Fault::Stop(id) => self.stop_broker(id).await,
            Fault::Pause(id) if self.cluster.brokers[id].is_running() => {
                self.outages.brokers[id].is_paused = true;
                self.cluster.brokers[id].pause()
            }
            Fault::Pause(_) => Ok(()),
            Fault::Sick(id, sickness) => {
                self.outages.brokers[id].is_sick = true;
                self.cluster.brokers[id].inject(sickness)
            }
            Fault::Wipe(id) => {
                self.outages.brokers[id].damage.push(Damage::Wiped);
                self.crash(id, 100)
            }
            Fault::FailDirectory {
                broker,
                is_replaced,
            } => self.fail_directory(broker, is_replaced),
            Fault::PowerCut {
                kept_percent,
                hits_nodes,
            } => {
                (0..BROKERS).try_for_each(|id| self.crash(id, kept_percent[id]))?;
                if hits_nodes {
                    self.restore_node()?;
                    let nodes = self.cluster.quorum.nodes().iter_mut();
                    let mut nodes: Vec<_> = nodes.filter(|node| node.is_running()).collect();
                    nodes.iter_mut().try_for_each(|node| node.kill())?;
                    nodes.iter_mut().try_for_each(|node| node.start())?;
                }
                Ok(())
            }
            Fault::LoseController(fault) => self.lose_controller(fault).await,
        }
    }

    async fn end(&mut self, fault: Fault) -> anyhow::Result<()> {
        let ids: Vec<usize> = match fault {
            Fault::Kill(id)
            | Fault::Stop(id)
            | Fault::Pause(id)
            | Fault::Sick(id, _)
            | Fault::Wipe(id)
            | Fault::Truncate(id)
            | Fault::FailDirectory { broker: id, .. } => vec![id],
            Fault::PowerCut { .. } => (0..BROKERS).collect(),
            Fault::LoseController(_) => {
                // Only a successor can serve this.
                self.query("topics list").await?;
                return self.restore_node();
            }
        };
        Box::pin(self.restore_brokers(&ids)).await?;
        // A broker cannot register while another is held.
        let started = Instant::now();
        while !ids.iter().all(|id| self.is_up(*id)) && started.elapsed() < 4 * BLOCKED_AFTER {
            self.tick().await?;
        }
        Ok(())
    }

    /// Whether a broker serves clients, and has no fault.
    pub(super) fn is_up(&self, id: usize) -> bool {
        self.cluster.brokers[id].is_ready() && !self.has_fault(id)
    }

    fn has_fault(&self, id: usize) -> bool {
        let outage = &self.outages.brokers[id];
        outage.is_paused
            || outage.is_sick
            || outage.has_failed_directory
            || !self.cluster.brokers[id].is_running()
    }

    pub(super) fn faulty_brokers(&self) -> Vec<usize> {
        (0..BROKERS).filter(|id| self.has_fault(*id)).collect()
    }

    /// A broker that is already down has nothing unflushed to lose.
    fn crash(&mut self, id: usize, kept_percent: u64) -> anyhow::Result<()> {
        let (broker, outage) = (&mut self.cluster.brokers[id], &mut self.outages.brokers[id]);
        if !broker.is_running() {
            return Ok(());
        }
        outage.is_paused = false;
        if kept_percent < 100 {
            outage.damage.push(Damage::Truncated { kept_percent });
        }
        broker.kill()
    }

    /// Shuts a broker down, or kills it if it is frozen or still starting, as systemd would.
    pub(super) async fn stop_broker(&mut self, id: usize) -> anyhow::Result<()> {
        if self.cluster.brokers[id].is_ready() && !self.outages.brokers[id].is_paused {
            // A hung disk would block the shutdown. The broker may still be quarantined.
            self.cluster.brokers[id].heal()?;
            self.cluster.brokers[id].stop().await
        } else {
            self.crash(id, 100)
        }
    }

    fn fail_directory(&mut self, id: usize, is_replaced: bool) -> anyhow::Result<()> {
        // A broker that is still starting may exit by itself.
        if !self.cluster.brokers[id].is_ready() {
            self.crash(id, 100)?;
        }
        let (broker, outage) = (&mut self.cluster.brokers[id], &mut self.outages.brokers[id]);
        outage
            .damage
            .extend(is_replaced.then_some(Damage::DirectoryReplaced));
        if !std::mem::replace(&mut outage.has_failed_directory, true) {
            broker.tolerate_publishing_faults();
            // Permissions do not stop root, but a file in place of the directory does.
            let dir = &broker.log_dirs()[1];
            fs::rename(dir, failed_path(dir))?;
            fs::write(dir, "")?;
        }
        Ok(())
    }

    /// Ends the faults of these brokers, without waiting for them to start.
    pub(super) async fn restore_brokers(&mut self, ids: &[usize]) -> anyhow::Result<()> {
        self.show("dmqctl partitions list -o wide").await?;
        self.step(&format!("brokers {ids:?} return"));
        Box::pin(self.settle_disks(ids)).await?;
        for &id in ids {
            let broker = &mut self.cluster.brokers[id];
            broker.heal()?;
            if std::mem::take(&mut self.outages.brokers[id]).is_paused {
                broker.resume()?;
            } else if !broker.is_running() {
                broker.start()?;
            }
        }
        Ok(())
    }

    /// Leaves the files of these brokers as they will find them when they return.
    pub(super) async fn settle_disks(&mut self, ids: &[usize]) -> anyhow::Result<()> {
        for &id in ids {
            if std::mem::take(&mut self.outages.brokers[id].has_failed_directory) {
                self.stop_broker(id).await?;
                let dir = &self.cluster.brokers[id].log_dirs()[1];
                fs::remove_file(dir)?;
                fs::rename(failed_path(dir), dir)?;
            }
            for damage in std::mem::take(&mut self.outages.brokers[id].damage) {
                let replicas = self.replicas().await?;
                self.damage(id, &replicas, |broker| damage.apply(broker, &replicas))?;
            }
        }
        Ok(())
    }

    /// Only one node is lost at a time, so the quorum keeps its majority.
    async fn lose_controller(&mut self, fault: NodeFault) -> anyhow::Result<()> {
        self.restore_node()?;
        let quorum = &mut self.cluster.quorum;
        let id = quorum.leading().await?;
        match fault {
            NodeFault::Kill => quorum.node(id)?.kill()?,
            NodeFault::Pause => quorum.node(id)?.pause()?,
            NodeFault::Isolate => quorum.links().cut_off(&[id]),
        }
        self.outages.node = Some((id, fault));
        Ok(())
    }

    pub(super) fn restore_node(&mut self) -> anyhow::Result<()> {
        let Some((id, fault)) = self.outages.node.take() else {
            return Ok(());
        };
        self.step(&format!("node {id} returns"));
        let quorum = &mut self.cluster.quorum;
        match fault {
            NodeFault::Kill => quorum.node(id)?.start()?,
            NodeFault::Pause => quorum.node(id)?.resume()?,
            NodeFault::Isolate => quorum.links().heal(),
        }
        Ok(())
    }
}

impl Damage {
    fn apply(self, broker: &Broker, partitions: &Replicas) -> anyhow::Result<()> {
        let dirs = broker.log_dirs();
        let removed = match self {
            Self::Truncated { kept_percent } => return truncate(broker, partitions, kept_percent),
            Self::DirectoryReplaced => &dirs[1..],
            Self::Wiped => dirs,
        };
        let mut removed = removed.iter().filter(|dir| dir.exists());
        Ok(removed.try_for_each(fs::remove_dir_all)?)
    }
}

fn truncate(broker: &Broker, partitions: &Replicas, kept_percent: u64) -> anyhow::Result<()> {
    for path in partitions.keys().flat_map(|it| segments(broker, it)) {
        let file = File::options().write(true).open(path)?;
        file.set_len(file.metadata()?.len() * kept_percent / 100)?;
    }
    // A broker that was killed early in its start still claims that its logs are complete.
    let markers = broker
        .log_dirs()
        .iter()
        .map(|dir| dir.join(".kafka_cleanshutdown"));
    Ok(markers
        .filter(|it| it.exists())
        .try_for_each(fs::remove_file)?)
}

/// Returns where the files of a log directory are while it has failed.
pub(super) fn failed_path(dir: &Path) -> PathBuf {
    dir.with_extension("failed")
}
