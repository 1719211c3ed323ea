//! The power is cut just after a segment has rolled, and one replica keeps the new segment but only
//! half of the old one.

use std::fs;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::Broker;
use dmq_harness::local::{Quorum, QuorumOptions};
use serde_json::json;

use crate::cluster::{Cluster, Partition};
use crate::longest_log::{SEGMENT, get, kill_all, replica};
use crate::sized_moves::{dmqctl, expect};

const VALUES: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];
/// A batch starts with its offset and its length.
const BATCH_PREFIX: usize = 12;

/// A topic, and the damage to its preferred replica, which wins among logs with the same end.
struct Damage {
    topic: &'static str,
    replicas: [u32; 3],
    policy: &'static str,
    /// How many batches are left in the old segment.
    old: usize,
    /// How many batches the new segment has.
    new: usize,
    /// How many batches the other replicas keep.
    others: usize,
}

const fn damage(topic: &'static str, first: u32, [old, new]: [usize; 2]) -> Damage {
    Damage {
        topic,
        replicas: [first, 1 - first, 2],
        policy: "delete",
        old,
        new,
        others: VALUES.len(),
    }
}

const DAMAGES: [Damage; 7] = [
    damage("cut", 0, [4, 0]),
    damage("cut-on-newest", 1, [4, 0]),
    damage("emptied", 1, [0, 0]),
    damage("resumed", 0, [3, 2]),
    damage("resumed-on-newest", 1, [3, 2]),
    // No replica has every record.
    Damage {
        others: 7,
        ..damage("ahead", 1, [3, 2])
    },
    Damage {
        policy: "compact",
        ..damage("compacted", 1, [4, 0])
    },
];

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn log_with_a_gap_does_not_win() -> anyhow::Result<()> {
    let cluster = Cluster::new(Quorum::start(&QuorumOptions::of(1).with_kafka()).await?)?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        cluster.start_brokers().await?;
        for damage in &DAMAGES {
            write(cluster, damage).await?;
        }
        kill_all(cluster).await?;
        for damage in &DAMAGES {
            let [first, others @ ..] = damage.replicas.map(|id| &cluster.brokers[id as usize]);
            tear(first, damage.topic, [damage.old, damage.new], true)?;
            for other in others {
                tear(other, damage.topic, [damage.others, 0], false)?;
            }
        }
        cluster.brokers.iter_mut().try_for_each(Broker::start)?;
        cluster.brokers[2].pause()?;
        for broker in &mut cluster.brokers[..2] {
            broker.wait_until_ready().await?;
        }
        let preview = dmqctl(cluster, 0, "partitions elect --unclean --all --dry-run").await?;

        cluster.step("the last broker returns");
        cluster.brokers[2].resume()?;
        cluster.brokers[2].wait_until_ready().await?;
        for Damage { topic, .. } in DAMAGES {
            cluster.in_sync(topic).await?;
            // The write also waits for the high watermark.
            cluster.run(&["produce", topic, "i"]).await?;
            cluster.expect_values(topic, "a b c d e f g h i").await?;
        }
        expect(
            &preview,
            &["gap at offset 0", "gap at offset 3", "gap at offset 4"],
        )?;
        gaps_are_reported_until_the_replica_is_copied_again(cluster).await
    };
    cluster.test(steps).await
}

async fn gaps_are_reported_until_the_replica_is_copied_again(
    cluster: &mut Cluster,
) -> anyhow::Result<()> {
    cluster.step("a preferred election passes over the replicas with a gap");
    expect(
        &dmqctl(cluster, 1, "partitions elect --all").await?,
        &["has a gap in its log"],
    )?;
    let gap = "cut:0 on broker 0, from offset 4";
    expect(&dmqctl(cluster, 1, "check").await?, &[gap])?;
    for replicas in [&[1, 2][..], &[0, 1, 2]] {
        let item = json!({"topicName": "cut", "partitionId": 0, "replicas": replicas});
        let (rest, body) = (cluster.rest().await?, json!({"partitions": [item]}));
        rest.put("/reassignments", &body).await?.success()?;
        let has_moved = |all: &[Partition]| all[0].replicas == replicas && all[0].isr == replicas;
        cluster.agree("cut", "has moved", has_moved).await?;
    }
    dmqctl(cluster, 0, "partitions elect --topic cut").await?;
    let leads = |all: &[Partition]| all[0].leader == Some(0);
    cluster.agree("cut", "is led by broker 0", leads).await?;
    cluster.run(&["produce", "cut", "j"]).await?;
    ensure!(!dmqctl(cluster, 1, "check").await?.contains(gap));
    cluster.expect_values("cut", "a b c d e f g h i j").await
}

/// The controller's own rounds leave a partition alone while an eligible replica is away.
#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn requested_election_records_the_gap() -> anyhow::Result<()> {
    let cluster = Cluster::new(Quorum::start(&QuorumOptions::of(1).with_kafka()).await?)?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        cluster.start_brokers().await?;
        write(cluster, &DAMAGES[0]).await?;
        for (id, online) in [(0, 2), (1, 1), (2, 0)] {
            cluster.brokers[id].kill()?;
            let is_fenced = async |cluster: &mut Cluster| {
                Ok(get(cluster, "/broker-health").await?["onlineBrokers"] == online)
            };
            cluster.until("the broker is fenced", is_fenced).await?;
        }
        tear(&cluster.brokers[0], "cut", [4, 0], true)?;
        cluster.brokers[..2]
            .iter_mut()
            .try_for_each(Broker::start)?;
        for broker in &mut cluster.brokers[..2] {
            broker.wait_until_ready().await?;
        }

        cluster.step("a dry run records nothing");
        let gap = "cut:0 on broker 0, from offset 4";
        dmqctl(cluster, 0, "partitions elect --unclean --all --dry-run").await?;
        ensure!(!dmqctl(cluster, 1, "check").await?.contains(gap));

        cluster.step("giving up on broker 2");
        dmqctl(cluster, 0, "partitions elect --unclean --all").await?;
        expect(&dmqctl(cluster, 1, "check").await?, &[gap])?;
        cluster.brokers[2].start()?;
        cluster.brokers[2].wait_until_ready().await?;
        cluster.in_sync("cut").await?;
        dmqctl(cluster, 1, "partitions elect --all").await?;
        cluster.run(&["produce", "cut", "i"]).await?;
        cluster.expect_values("cut", "a b c d e f g h i").await
    };
    cluster.test(steps).await
}

async fn write(cluster: &mut Cluster, damage: &Damage) -> anyhow::Result<()> {
    let configs = json!({"cleanup.policy": damage.policy});
    let topic = damage.topic;
    let body = json!({"topicName": topic, "assignments": [damage.replicas], "configs": configs});
    let rest = cluster.rest().await?;
    rest.post("/topics", &body).await?.success()?;
    cluster.in_sync(topic).await?;
    for value in VALUES {
        cluster.run(&["produce", topic, value]).await?;
    }
    Ok(())
}

/// Keeps the first `old` batches, and if the log has rolled, the last `new` ones in another segment.
fn tear(
    broker: &Broker,
    topic: &str,
    [old, new]: [usize; 2],
    has_rolled: bool,
) -> anyhow::Result<()> {
    let directory = replica(broker, topic)?;
    let bytes = fs::read(directory.join(SEGMENT))?;
    let (mut batches, mut rest) = (Vec::new(), bytes.as_slice());
    while let Some(prefix) = rest.first_chunk::<BATCH_PREFIX>() {
        let length = u32::from_be_bytes(*prefix.last_chunk().context("no length")?);
        let (batch, others) = rest.split_at(BATCH_PREFIX + length as usize);
        batches.push(batch);
        rest = others;
    }
    ensure!(batches.len() == VALUES.len(), "{} batches", batches.len());
    fs::write(directory.join(SEGMENT), batches[..old].concat())?;
    if has_rolled {
        let rolled_at = batches.len() - new;
        let segment = directory.join(format!("{rolled_at:020}.log"));
        fs::write(segment, batches[rolled_at..].concat())?;
    }
    Ok(())
}
