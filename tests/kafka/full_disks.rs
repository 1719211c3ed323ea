//! Moves onto brokers whose disks are small enough to fill. Producers write to every partition with
//! `acks=all` throughout, and all records are read back at the end.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;
use dmq_harness::local::{Quorum, QuorumOptions};
use rustix::fs::statvfs;

use crate::cluster::{Cluster, Partition};
use crate::crashes::{ISOLATED, run_isolated};
use crate::moves::{controller, load_of};
use crate::sized_moves::{dmqctl, expect};

/// A megabyte is one percent of a disk.
const MB: u64 = 1_000_000;
/// Four partitions of this size make a topic of 33 MB.
const PARTITION_BYTES: &str = "8192000";
/// A copy at this rate takes about six minutes.
const SLOWLY: &str = "--strict --throttle 10KB --detach";

/// A log directory with a file system of its own.
struct Disk(PathBuf);

impl Disk {
    fn mount(path: &Path) -> anyhow::Result<Self> {
        std::fs::create_dir_all(path)?;
        let options = ["-t", "tmpfs", "-o", "size=100000000", "tmpfs"];
        let status = Command::new("mount").args(options).arg(path).status()?;
        ensure!(status.success(), "failed to mount {}", path.display());
        Ok(Self(path.to_owned()))
    }

    /// Sets how much of the disk is taken by a file that Kafka knows nothing about.
    fn occupy(&self, percent: u64) -> anyhow::Result<()> {
        let bytes = vec![1_u8; usize::try_from(percent * MB)?];
        Ok(std::fs::write(self.0.join("ballast"), bytes)?)
    }

    fn percent_used(&self) -> anyhow::Result<u64> {
        let space = statvfs(&self.0)?;
        Ok(100 - space.f_bavail * 100 / space.f_blocks)
    }

    fn check_limit(&self) -> anyhow::Result<()> {
        let used = self.percent_used()?;
        ensure!(used <= 86, "{} is {used}% full", self.0.display());
        Ok(())
    }

    /// Waits until the controller knows the disk's usage.
    async fn reported(&self, cluster: &mut Cluster) -> anyhow::Result<()> {
        let is_known = async |it: &mut Cluster| {
            let health = it.rest().await?.get("/broker-health").await?.json;
            let mut rows = health["logDirectories"].as_array().into_iter().flatten();
            let own = rows.find(|row| row["path"].as_str() == self.0.to_str());
            let (reported, used) = (
                own.and_then(|row| row["percentUsed"].as_u64()),
                self.percent_used()?,
            );
            Ok(reported.is_some_and(|reported| reported.abs_diff(used) <= 1))
        };
        cluster.until("the disk is reported", is_known).await
    }
}

impl Drop for Disk {
    /// A mount would keep the test's directory from being deleted.
    fn drop(&mut self) {
        drop(Command::new("umount").arg("--lazy").arg(&self.0).status());
    }
}

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn no_move_fills_a_disk() -> anyhow::Result<()> {
    if std::env::var_os(ISOLATED).is_none() {
        return run_isolated("--mount", "full_disks::no_move_fills_a_disk");
    }
    let options = QuorumOptions::default()
        .with("kafka.brokers.listener", "PLAINTEXT")
        .with("kafka.brokers.interval-ms", "1000");
    let cluster = Cluster::new(Quorum::start(&options.with_kafka()).await?)?;
    let steps = async |cluster: &mut Cluster| {
        let [single, empty, crowded] = start(cluster).await?;
        two_drains_do_not_claim_the_same_space(cluster, &single).await?;
        fuller_of_two_disks_limits_a_drain(cluster, &crowded).await?;
        empty.check_limit()?;
        copy_gives_way_to_a_producer(cluster, &single).await?;
        for topic in ["a", "b", "growing"] {
            cluster.run(&["load-select", topic]).await?;
            cluster.run(&["load-progress"]).await?;
            cluster.run(&["load-finish"]).await?;
        }
        for broker in &mut cluster.brokers {
            ensure!(
                !broker.log().contains("No space left"),
                "broker {} ran out of space",
                broker.id
            );
            broker.kill()?;
        }
        cluster.quorum.same_state_everywhere().await.map(drop)
    };
    Box::pin(cluster.test(steps)).await
}

/// Puts topics `a` and `b` on broker 0. Returns the disk of broker 1 and the two of broker 2.
async fn start(cluster: &mut Cluster) -> anyhow::Result<[Disk; 3]> {
    cluster.add_mixed_brokers()?;
    let mount = |id: usize, at: usize| Disk::mount(&cluster.brokers[id].log_dirs()[at]);
    let disks = [mount(1, 0)?, mount(2, 0)?, mount(2, 1)?];
    for broker in &mut cluster.brokers[1..] {
        // A throttled follower fetches once in 11 seconds, however low the rate is.
        broker.set("replica.fetch.max.bytes", "300000");
        broker.format().await?;
    }
    cluster.start_brokers().await?;
    for topic in ["a", "b"] {
        cluster.create(topic, "0,0,0,0").await?;
        cluster.run(&["load-start", topic]).await?;
        cluster.run(&["load-fill", "4", PARTITION_BYTES]).await?;
    }
    let is_measured = async |it: &mut Cluster| {
        let sizes = controller(it).await?.0.broker_sizes().await?.body.brokers;
        Ok(sizes.iter().any(|size| size.bytes > Some(65 * MB)))
    };
    cluster
        .until("the topics are measured", is_measured)
        .await?;
    Ok(disks)
}

/// Either topic takes the disk to 73%, and both to 106%.
async fn two_drains_do_not_claim_the_same_space(
    cluster: &mut Cluster,
    disk: &Disk,
) -> anyhow::Result<()> {
    cluster.step("draining two topics onto one disk");
    disk.occupy(40)?;
    disk.reported(cluster).await?;
    dmqctl(cluster, 0, "brokers cordon 2").await?;
    let (first, second) = ("brokers drain 0 --topic a", "brokers drain 0 --topic b");
    dmqctl(cluster, 0, &format!("{second} --strict --dry-run")).await?;
    // Three of the four moves are pending, so the reassignments do not reveal them.
    dmqctl(cluster, 0, &format!("{first} {SLOWLY} --wave-size 1")).await?;
    let printed = dmqctl(cluster, 1, &format!("{second} --no-throttle --max-wait 1m")).await?;
    expect(&printed, &["--max-disk-percent"])?;
    dmqctl(cluster, 0, &format!("{first} --no-throttle")).await?;
    has_moved(cluster, "a", 1).await?;
    disk.check_limit()?;

    disk.occupy(0)?;
    disk.reported(cluster).await?;
    dmqctl(cluster, 0, &format!("{second} --strict")).await?;
    has_moved(cluster, "b", 1).await
}

/// The two disks together would end up 68% full, but Kafka gives each of them half of the replicas.
async fn fuller_of_two_disks_limits_a_drain(
    cluster: &mut Cluster,
    disk: &Disk,
) -> anyhow::Result<()> {
    cluster.step("draining onto a broker with one disk that is 69% full");
    disk.occupy(69)?;
    disk.reported(cluster).await?;
    dmqctl(cluster, 0, "brokers uncordon 2").await?;
    let printed = dmqctl(cluster, 1, "brokers drain 1 --max-wait 20s").await?;
    expect(&printed, &["--max-disk-percent"])?;
    dmqctl(cluster, 0, "reassignments wait").await?;
    disk.check_limit()?;

    // Two disks with the same free space could be mistaken for one.
    disk.occupy(5)?;
    disk.reported(cluster).await?;
    dmqctl(cluster, 0, "brokers drain 1 --strict").await?;
    has_moved(cluster, "a", 2).await?;
    has_moved(cluster, "b", 2).await
}

/// The copy would take the disk to 73%, but then a producer adds 43%, at 1% per second. Kafka
/// deletes a reverted copy only after a minute, so a late revert would not save the disk.
async fn copy_gives_way_to_a_producer(cluster: &mut Cluster, disk: &Disk) -> anyhow::Result<()> {
    cluster.step("starting a slow copy");
    let is_empty = async |_: &mut Cluster| Ok(disk.percent_used()? < 5);
    cluster
        .until("the old replicas are deleted", is_empty)
        .await?;
    disk.occupy(40)?;
    disk.reported(cluster).await?;
    dmqctl(cluster, 0, "brokers uncordon 1").await?;
    cluster.create("growing", "1,1,1,1").await?;
    cluster.run(&["load-start", "growing"]).await?;
    dmqctl(cluster, 0, &format!("brokers drain 2 --topic a {SLOWLY}")).await?;
    let id = controller(cluster).await?.0.jobs().await?.body.jobs[0].id;
    cluster
        .agree("a", "is being copied", |all| load_of(all, 1).0 == 4)
        .await?;

    cluster.step("killing the controller");
    let old = cluster.quorum.controller().await?;
    cluster.quorum.node(old)?.kill()?;
    let others = cluster.quorum.others(old);
    cluster.quorum.controller_among(&others).await?;
    cluster.quorum.node(old)?.start()?;
    cluster.quorum.node(old)?.wait_until_ready().await?;
    disk.reported(cluster).await?;

    cluster.step("filling the target");
    dmqctl(cluster, 0, &format!("jobs throttle {id} 400KB")).await?;
    let mut pace = tokio::time::interval(Duration::from_secs(1));
    for _ in 0..42 {
        pace.tick().await;
        cluster.run(&["load-fill", "4", "256000"]).await?;
    }
    cluster
        .agree("a", "has a reverted copy", |all| load_of(all, 1).0 < 4)
        .await?;
    let printed = dmqctl(cluster, 0, &format!("jobs describe {id}")).await?;
    expect(&printed, &[&format!("{} of broker 1", disk.0.display())])?;
    // Whatever was not reverted must fit.
    dmqctl(cluster, 0, &format!("jobs throttle {id} 1GB")).await?;
    let has_settled =
        |all: &[Partition]| all.iter().all(|it| it.replicas.len() == 1) && load_of(all, 2).0 > 0;
    cluster.agree("a", "waits for room", has_settled).await?;

    cluster.step("making room");
    disk.occupy(0)?;
    dmqctl(cluster, 0, &format!("jobs wait {id}")).await?;
    has_moved(cluster, "a", 1).await?;
    let left = controller(cluster).await?.0.throttles().await?.body;
    ensure!(
        left.brokers.is_empty() && left.topics.is_empty(),
        "{left:?}"
    );
    Ok(())
}

async fn has_moved(cluster: &mut Cluster, topic: &str, broker: u32) -> anyhow::Result<()> {
    let is_there = |all: &[Partition]| all.iter().all(|it| it.replicas == [broker]);
    cluster.agree(topic, "has moved", is_there).await
}
