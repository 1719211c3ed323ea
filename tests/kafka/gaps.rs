//! The power is cut just after a segment has rolled, and one replica keeps the new segment but only
//! half of the old one.

use std::fs;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::Broker;
use dmq_harness::local::{Quorum, QuorumOptions};
use serde_json::json;

use crate::cluster::Cluster;
use crate::longest_log::{SEGMENT, kill_all, replica};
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
}

const fn damage(topic: &'static str, first: u32, [old, new]: [usize; 2]) -> Damage {
    Damage {
        topic,
        replicas: [first, 1 - first, 2],
        policy: "delete",
        old,
        new,
    }
}

const DAMAGES: [Damage; 6] = [
    damage("cut", 0, [4, 0]),
    damage("cut-on-newest", 1, [4, 0]),
    damage("emptied", 1, [0, 0]),
    damage("resumed", 0, [3, 2]),
    damage("resumed-on-newest", 1, [3, 2]),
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
            tear(&cluster.brokers[damage.replicas[0] as usize], damage)?;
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
        let log = cluster.quorum.node(1)?.log();
        ensure!(log.contains("a replica's log has a gap"), "{log}");
        Ok(())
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

fn tear(broker: &Broker, damage: &Damage) -> anyhow::Result<()> {
    let directory = replica(broker, damage.topic)?;
    let bytes = fs::read(directory.join(SEGMENT))?;
    let (mut batches, mut rest) = (Vec::new(), bytes.as_slice());
    while let Some(prefix) = rest.first_chunk::<BATCH_PREFIX>() {
        let length = u32::from_be_bytes(*prefix.last_chunk().context("no length")?);
        let (batch, others) = rest.split_at(BATCH_PREFIX + length as usize);
        batches.push(batch);
        rest = others;
    }
    ensure!(batches.len() == VALUES.len(), "{} batches", batches.len());
    let rolled_at = batches.len() - damage.new;
    fs::write(directory.join(SEGMENT), batches[..damage.old].concat())?;
    let new = directory.join(format!("{rolled_at:020}.log"));
    Ok(fs::write(new, batches[rolled_at..].concat())?)
}
