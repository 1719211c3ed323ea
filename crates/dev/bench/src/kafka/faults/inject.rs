//! The faults. Each fails its trial if it finds that it had no effect.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use dmq_harness::chaos::Cut;
use dmq_harness::kafka::DiskFault;
use dmq_xtask::bench::KafkaFault as Fault;
use tokio::time::sleep;

use super::admin::PLACEMENT;
use super::clients::{Clients, PARTITIONS, write_one_record};
use super::cluster::{
    CORRUPT_TOPIC, Cluster, DATA_DIRS, METADATA_DIR, VICTIM, WITNESS, is_in_sync,
};
use crate::kafka::connection::{create_once, create_request, topic};
use crate::kafka::hosts::PORT;
use crate::kafka::supervised::Supervised;

/// How long a server is away. It outlasts a controller failover, and a broker's session.
const OUTAGE: Duration = Duration::from_secs(15);
/// Faults that end before Kafka would shrink an ISR, so that waiting loses nothing.
const BLIP: Duration = Duration::from_secs(8);
const BRIEF_HANG: Duration = Duration::from_secs(10);
/// Separates two steps of a fault.
const MOMENT: Duration = Duration::from_secs(1);
/// How long traffic pauses. It outlasts a broker's session.
const LULL: Duration = Duration::from_secs(12);
const THROTTLE_BYTES_PER_SECOND: &str = "300000";
const ZONE_LOSS: Cut = Cut::Percent(20);
const MANY_PARTITIONS: u16 = 2_000;
/// How much of its logs each broker keeps in a power cut.
const KEPT_PERCENT: [u64; 3] = [50, 80, 100];

/// Whether a broker that is away must have something to catch up on.
pub(super) fn has_bulk_traffic(fault: Fault) -> bool {
    matches!(fault, Fault::Throttle | Fault::Rolling)
}

/// Assigns the clients' partitions to these brokers, which lead them in turn.
fn spread(brokers: &[i32]) -> Vec<Vec<i32>> {
    let replicas = |first| {
        brokers
            .iter()
            .copied()
            .cycle()
            .skip(first)
            .take(brokers.len())
            .collect()
    };
    (0..PARTITIONS).map(replicas).collect()
}

impl Cluster<'_> {
    /// Creates the clients' topic, and the conditions that precede the fault.
    pub(super) async fn prepare(&mut self, fault: Fault, trial: usize) -> anyhow::Result<()> {
        let mut assignment = spread(&[0, 1, 2]);
        let mut configs = Vec::new();
        match fault {
            Fault::Throttle => {
                configs.push(("leader.replication.throttled.replicas", "*"));
                configs.push(("follower.replication.throttled.replicas", "*"));
                self.throttle(Some(THROTTLE_BYTES_PER_SECOND)).await?;
            }
            Fault::LastLeader => {
                assignment = vec![vec![0, 1]; PARTITIONS];
                configs.push(("min.insync.replicas", "1"));
                self.create("unwritten", &assignment[..1], &configs).await?;
            }
            Fault::SickZone => assignment[3..].clone_from_slice(&spread(&[3, 1, 2])[3..]),
            Fault::CorruptBatch => self.corrupt_a_batch().await?,
            _ => {}
        }
        // The group has this name too, and must not wait for the members of an earlier trial.
        let name = format!("{fault:?}-{trial}");
        self.create(&name, &assignment, &configs).await?;
        self.topic = name;
        Ok(())
    }

    /// Returns when the fault has ended. Cuts and hung disks last for `duration`, unless their
    /// name has a time.
    pub(super) async fn inject(
        &mut self,
        fault: Fault,
        duration: Duration,
        clients: &mut Clients,
    ) -> anyhow::Result<()> {
        let leader = self.controllers.heal().await?;
        let hosts = self.hosts;
        let victim = [hosts.brokers[VICTIM]];
        let active = [hosts.controllers[leader]];
        let cut_victim = async |peers: &[u32], cut| self.cut(&victim, peers, cut, duration).await;
        match fault {
            Fault::None => sleep(OUTAGE).await,
            Fault::CutOff => cut_victim(&hosts.brokers, Cut::All).await?,
            Fault::CutOff8 => self.cut(&victim, &hosts.brokers, Cut::All, BLIP).await?,
            Fault::CutInbound => cut_victim(&hosts.brokers, Cut::Inbound(PORT)).await?,
            Fault::CutOutbound => cut_victim(&hosts.brokers, Cut::Outbound(PORT)).await?,
            Fault::CutFromController => self.cut(&victim, &active, Cut::All, OUTAGE).await?,
            Fault::LostHost => self.lose_host(duration).await?,
            Fault::SickZone => self.degrade_zone(duration).await?,
            Fault::HungDisk => self.hang("", duration).await?,
            Fault::HungDisk10 => self.hang("", BRIEF_HANG).await?,
            Fault::HungData => self.hang("data-", duration).await?,
            Fault::HungDirectory => self.hang(self.second_directory()?, duration).await?,
            Fault::HungMetadata => self.hang(METADATA_DIR, duration).await?,
            Fault::HungMetadataIdle => {
                tokio::try_join!(clients.idle(LULL), self.hang(METADATA_DIR, duration))?;
            }
            Fault::Pause2 => self.pause(2).await?,
            Fault::Pause5 | Fault::Throttle | Fault::CorruptBatch | Fault::LongTimeoutsPause => {
                self.pause(5).await?;
            }
            Fault::Pause8 => self.pause(8).await?,
            Fault::Pause15 => self.pause(15).await?,
            Fault::FailedDirectory => {
                let (original, moved) = self.fail_directory().await?;
                fs::rename(moved, original)?;
            }
            Fault::ReplacedDirectory => fs::remove_dir_all(self.fail_directory().await?.1)?,
            Fault::Crash => crash([&mut self.brokers[VICTIM]]).await,
            Fault::DoubleCrash => {
                let controller = &mut self.controllers.servers[leader];
                crash([controller, &mut self.brokers[VICTIM]]).await;
            }
            Fault::Vanish => self.crash_without_controller(active[0]).await?,
            Fault::Truncate => self.truncate(VICTIM)?,
            Fault::Wipe => {
                self.brokers[VICTIM].kill();
                fs::remove_dir_all(&self.homes[VICTIM])?;
            }
            Fault::LastLeader => return self.restart_last_leader().await,
            Fault::CrashAll => self.brokers.iter_mut().for_each(Supervised::kill),
            Fault::PowerCut => {
                self.servers().for_each(Supervised::kill);
                (0..self.brokers.len()).try_for_each(|id| self.truncate(id))?;
            }
            Fault::Rolling => self.restart_brokers(leader).await?,
            Fault::LongTimeoutsRestart => self.brokers[VICTIM].stop().await?,
            Fault::Reassign => {
                self.reassign(&spread(&[1, 2])).await?;
                sleep(MOMENT).await;
                self.reassign(&spread(&[0, 1, 2])).await?;
            }
            Fault::ControllerCrash => crash([&mut self.controllers.servers[leader]]).await,
            Fault::ControllerPause => self.controllers.servers[leader].pause(OUTAGE).await?,
            Fault::ControllerCutOff => {
                self.cut(&active, &hosts.controllers, Cut::All, OUTAGE)
                    .await?;
            }
            Fault::ControllerCrashAll => self.crash_controllers().await?,
            Fault::ControllerRolling => self.restart_controllers().await?,
            Fault::ManyPartitions => self.create_many_partitions().await?,
        }
        self.start_servers()
    }

    /// Ends the conditions that lasted through the recovery, so that all records can be read.
    pub(super) async fn conclude(&mut self, fault: Fault) -> anyhow::Result<()> {
        match fault {
            Fault::Throttle => self.throttle(None).await,
            Fault::CorruptBatch => self.check_victim_lags(CORRUPT_TOPIC).await,
            _ => self.start_servers(),
        }
    }

    async fn pause(&self, seconds: u64) -> anyhow::Result<()> {
        self.brokers[VICTIM]
            .pause(Duration::from_secs(seconds))
            .await
    }

    async fn cut(
        &self,
        hosts: &[u32],
        peers: &[u32],
        cut: Cut,
        duration: Duration,
    ) -> anyhow::Result<()> {
        for &host in hosts {
            self.hosts.network.cut_off(host, peers, cut)?;
        }
        sleep(duration).await;
        hosts.iter().try_for_each(|host| self.reconnect(*host))
    }

    fn reconnect(&self, host: u32) -> anyhow::Result<()> {
        ensure!(
            self.hosts.network.has_dropped(host)?,
            "no packet was dropped"
        );
        self.hosts.network.reconnect(host)
    }

    async fn lose_host(&self, duration: Duration) -> anyhow::Result<()> {
        let host = self.hosts.brokers[VICTIM];
        self.hosts.network.vanish(host)?;
        sleep(duration).await;
        self.reconnect(host)
    }

    async fn degrade_zone(&self, duration: Duration) -> anyhow::Result<()> {
        let [first, .., last] = self.hosts.brokers;
        let zone = [first, last];
        let mut others = self.hosts.all();
        others.retain(|it| !zone.contains(it));
        self.cut(&zone, &others, ZONE_LOSS, duration).await
    }

    async fn crash_without_controller(&mut self, controller: u32) -> anyhow::Result<()> {
        self.hosts.network.vanish(controller)?;
        sleep(MOMENT).await;
        crash([&mut self.brokers[VICTIM]]).await;
        self.reconnect(controller)
    }

    /// Blocks writes to the victim's directories whose names start with `prefix`.
    async fn hang(&self, prefix: &str, duration: Duration) -> anyhow::Result<()> {
        self.disk.select(&self.homes[VICTIM].join(prefix))?;
        self.disk.set(Some(DiskFault::Hung))?;
        sleep(duration).await;
        ensure!(self.disk.has_delayed_a_write()?, "no write was blocked");
        self.disk.set(None)
    }

    /// Returns the name of the victim's second data directory, if it has its share of partitions.
    fn second_directory(&self) -> anyhow::Result<&'static str> {
        let dir = self.homes[VICTIM].join(DATA_DIRS[1]);
        for partition in PLACEMENT[1] {
            let log = dir.join(format!("{}-{partition}", self.topic));
            ensure!(log.exists(), "{} does not exist", log.display());
        }
        Ok(DATA_DIRS[1])
    }

    /// Fails a directory, and then stops the broker. Returns where its files were, and now are.
    async fn fail_directory(&mut self) -> anyhow::Result<(PathBuf, PathBuf)> {
        let dir = self.homes[VICTIM].join(self.second_directory()?);
        let moved = dir.with_extension("failed");
        // Permissions do not stop root, but a file in place of the directory does.
        fs::rename(&dir, &moved)?;
        fs::write(&dir, "")?;
        self.until("the directory is offline", async |it| {
            it.check_victim_lags(&it.topic).await
        })
        .await?;
        sleep(MOMENT).await;
        self.brokers[VICTIM].stop().await?;
        fs::remove_file(&dir)?;
        Ok((dir, moved))
    }

    /// Kills a broker, and discards the end of its logs as if that had not been flushed.
    fn truncate(&mut self, broker: usize) -> anyhow::Result<()> {
        self.brokers[broker].kill();
        for partition in 0..PARTITIONS {
            let (file, length) = self.segment(broker, &self.topic, partition)?;
            file.set_len(length * KEPT_PERCENT[broker] / 100)?;
        }
        Ok(())
    }

    /// Opens the only segment of a replica, which must have records, and returns its length too.
    fn segment(&self, broker: usize, topic: &str, partition: usize) -> anyhow::Result<(File, u64)> {
        let name = format!("{topic}-{partition}/{:020}.log", 0);
        let paths = DATA_DIRS.map(|dir| self.homes[broker].join(dir).join(&name));
        let path = paths.iter().find(|it| it.exists());
        let path = path.with_context(|| format!("broker {broker} has no {name}"))?;
        let length = path.metadata()?.len();
        ensure!(length > 0, "{} is empty", path.display());
        Ok((File::options().write(true).open(path)?, length))
    }

    /// Leaves the victim as the follower of a partition whose first batch fails its checksum.
    async fn corrupt_a_batch(&mut self) -> anyhow::Result<()> {
        self.create(CORRUPT_TOPIC, &[vec![2, 1, 0]], &[]).await?;
        self.brokers[VICTIM].stop().await?;
        write_one_record(self.addresses[WITNESS], CORRUPT_TOPIC).await?;
        let (file, length) = self.segment(WITNESS, CORRUPT_TOPIC, 0)?;
        // The last byte counts the record's headers, and the one before it belongs to its value.
        file.write_all_at(b"?", length - 2)?;
        self.start_servers()?;
        self.expect_normal().await
    }

    /// The follower stays down until [`Self::conclude`].
    async fn restart_last_leader(&mut self) -> anyhow::Result<()> {
        crash([&mut self.brokers[1]]).await;
        self.expect_normal().await?;
        self.brokers[VICTIM].kill();
        self.brokers[VICTIM].start()
    }

    /// Follows our guide or, on KRaft, continues once nothing is under-replicated.
    async fn restart_brokers(&mut self, leader: usize) -> anyhow::Result<()> {
        for id in 0..self.brokers.len() {
            self.probe(leader, id, "pre-restart", "safe").await?;
            self.brokers[id].stop().await?;
            self.brokers[id].start()?;
            self.probe(leader, id, "post-restart", "caughtUp").await?;
        }
        Ok(())
    }

    async fn probe(
        &mut self,
        leader: usize,
        id: usize,
        probe: &str,
        field: &str,
    ) -> anyhow::Result<()> {
        self.until("the next step of the restart is safe", async |it| {
            let Some(rest) = it.controllers.rest.get(leader) else {
                return it.check_partitions(is_in_sync).await;
            };
            let response = rest.get(&format!("/brokers/{id}/probe/{probe}")).await?;
            ensure!(response.json[field] == true, "{}", response.text);
            Ok(())
        })
        .await
    }

    /// Lasts until the new controller has had the time to fence a broker by mistake.
    async fn crash_controllers(&mut self) -> anyhow::Result<()> {
        self.controllers
            .servers
            .iter_mut()
            .for_each(Supervised::kill);
        self.controllers.heal().await?;
        sleep(OUTAGE).await;
        Ok(())
    }

    async fn restart_controllers(&mut self) -> anyhow::Result<()> {
        for index in 0..self.controllers.servers.len() {
            self.controllers.servers[index].stop().await?;
            self.controllers.heal().await?;
            sleep(MOMENT).await;
        }
        Ok(())
    }

    /// Lasts until the brokers have the logs, because new partitions are in sync from the start.
    async fn create_many_partitions(&mut self) -> anyhow::Result<()> {
        let request = create_request(vec![topic("many", MANY_PARTITIONS.into(), 3)]);
        create_once(self.addresses[WITNESS], &request).await?;
        self.until("the brokers have created the logs", async |it| {
            for home in &it.homes {
                let exists = |partition| {
                    let mut dirs = DATA_DIRS.iter();
                    dirs.any(|dir| home.join(format!("{dir}/many-{partition}")).exists())
                };
                ensure!(
                    (0..MANY_PARTITIONS).all(exists),
                    "{} lacks some",
                    home.display()
                );
            }
            Ok(())
        })
        .await?;
        // The followers have yet to start fetching.
        sleep(OUTAGE).await;
        Ok(())
    }
}

/// Kills servers, and returns when it is time to restart them.
async fn crash<const N: usize>(servers: [&mut Supervised; N]) {
    servers.into_iter().for_each(Supervised::kill);
    sleep(OUTAGE).await;
}
