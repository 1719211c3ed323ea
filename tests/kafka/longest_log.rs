//! All brokers lose power, and return with logs of different lengths and epochs.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{Broker, Connection};
use dmq_harness::local::{Quorum, QuorumOptions};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::{ElectLeadersRequest, TopicName};
use reqwest::Method;
use serde_json::{Value, json};

use crate::cluster::{Cluster, Partition};

pub(crate) const SEGMENT: &str = "00000000000000000000.log";
const TOPICS: [(&str, &str); 4] = [
    ("cut", "0:1:2"),
    ("asked", "0:1:2"),
    ("stale-on-0", "0:1"),
    ("stale-on-1", "1:0"),
];

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn power_cut_loses_no_record_that_a_replica_still_has() -> anyhow::Result<()> {
    let options = QuorumOptions::of(3).with_kafka();
    let options = options.with("kafka.brokers.listener", "PLAINTEXT");
    let cluster = Cluster::new(Quorum::start(&options).await?)?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        cluster.start_brokers().await?;
        write_three_epochs(cluster).await?;
        cut_power(cluster).await?;
        elect_without_broker_2(cluster).await?;

        cluster.step("the controller fails before broker 2 returns");
        let controller = cluster.quorum.controller().await?;
        cluster.quorum.node(controller)?.kill()?;
        cluster.brokers[2].start()?;
        cluster.brokers[2].wait_until_ready().await?;
        for (topic, _) in TOPICS {
            cluster.in_sync(topic).await?;
            // The write also waits for the high watermark.
            cluster.run(&["produce", topic, "d"]).await?;
            cluster.expect_values(topic, "a b c d").await?;
        }
        let warnings = get(cluster, "/broker-health").await?["warnings"].to_string();
        let counts = "4 chose the longest log of all replicas, 1 chose among";
        ensure!(warnings.contains(counts), "{warnings}");
        Ok(())
    };
    cluster.test(steps).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn move_cancelled_after_a_power_cut_loses_no_record() -> anyhow::Result<()> {
    let cluster = Cluster::new(Quorum::start(&QuorumOptions::of(1).with_kafka()).await?)?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        cluster.start_brokers().await?;
        let rest = cluster.rest().await?;
        let configs = json!({"min.insync.replicas": "1"});
        let topic = json!({"topicName": "cut", "assignments": [[0]], "configs": configs});
        rest.post("/topics", &topic).await?.success()?;
        cluster.in_sync("cut").await?;

        cluster.step("the move copies to broker 1, and waits for broker 2");
        cluster.brokers[2].stop().await?;
        let item = json!({"topicName": "cut", "partitionId": 0, "replicas": [0, 1, 2]});
        let body = json!({"partitions": [item]});
        rest.put("/reassignments", &body).await?.success()?;
        let has_copy = async |it: &mut Cluster| Ok(it.partitions("cut").await?[0].isr == [0, 1]);
        cluster.until("broker 1 is in sync", has_copy).await?;
        for value in ["a", "b", "c"] {
            cluster.run(&["produce", "cut", value]).await?;
        }
        // Otherwise broker 1 might become the last known leader, which a cancel always keeps.
        cluster.brokers[1].kill()?;
        let is_alone = async |it: &mut Cluster| Ok(it.partitions("cut").await?[0].isr == [0]);
        cluster.until("broker 0 is alone", is_alone).await?;
        cluster.brokers[0].kill()?;
        halve(&cluster.brokers[0], "cut")?;
        let is_offline =
            async |it: &mut Cluster| Ok(it.partitions("cut").await?[0].leader.is_none());
        cluster
            .until("the partition is offline", is_offline)
            .await?;

        cluster.step("the move is cancelled when only broker 1 has returned");
        cluster.brokers[1].start()?;
        cluster.brokers[1].wait_until_ready().await?;
        let body = json!({"partitions": [{"topicName": "cut", "partitionId": 0}]});
        let response = rest.call(Method::DELETE, "/reassignments", Some(&body));
        let results = response.await?.success()?.json;
        ensure!(results["failed"] == 0, "{results}");
        ensure!(is_offline(cluster).await?, "a replica was elected early");
        for id in [0, 2] {
            cluster.brokers[id].start()?;
            cluster.brokers[id].wait_until_ready().await?;
        }
        let is_reverted = |all: &[Partition]| all[0].replicas == [0] && all[0].leader == Some(0);
        cluster.agree("cut", "is reverted", is_reverted).await?;
        cluster.run(&["produce", "cut", "d"]).await?;
        cluster.expect_values("cut", "a b c d").await
    };
    cluster.test(steps).await
}

pub(crate) async fn get(cluster: &mut Cluster, path: &str) -> anyhow::Result<Value> {
    Ok(cluster.rest().await?.get(path).await?.success()?.json)
}

async fn write_three_epochs(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("writing one record in each of three epochs");
    for (topic, replicas) in TOPICS {
        cluster.create(topic, replicas).await?;
        cluster.run(&["produce", topic, "a"]).await?;
        for value in ["b", "c"] {
            let other = u32::from(cluster.partitions(topic).await?[0].leader == Some(0));
            let (rest, body) = (cluster.rest().await?, json!({"brokerId": other}));
            let path = format!("/topics/{topic}/partitions/0/leader");
            rest.post(&path, &body).await?.success()?;
            cluster.in_sync(topic).await?;
            cluster.run(&["produce", topic, value]).await?;
        }
    }
    // This is the log of a first leader that kept appending after it was deposed.
    cluster.create("deposed", "0:1").await?;
    cluster.run(&["produce", "deposed", "a"]).await?;
    cluster
        .run(&["produce", "deposed", "v w x y z"])
        .await
        .map(drop)
}

/// Returns the last known leader of the topic `cut`.
pub(crate) async fn kill_all(cluster: &mut Cluster) -> anyhow::Result<usize> {
    cluster.step("cutting the power");
    cluster.brokers.iter_mut().try_for_each(Broker::kill)?;
    let is_dark = async |cluster: &mut Cluster| {
        Ok(get(cluster, "/broker-health").await?["onlineBrokers"] == 0)
    };
    cluster.until("all brokers are fenced", is_dark).await?;
    let last = get(cluster, "/topics/cut/partitions/0").await?["lastKnownLeaderId"].as_u64();
    Ok(usize::try_from(last.context("no last known leader")?)?)
}

pub(crate) fn halve(broker: &Broker, topic: &str) -> anyhow::Result<()> {
    let segment = replica(broker, topic)?.join(SEGMENT);
    let bytes = fs::read(&segment)?;
    Ok(fs::write(&segment, &bytes[..bytes.len() / 2])?)
}

async fn cut_power(cluster: &mut Cluster) -> anyhow::Result<()> {
    let last = kill_all(cluster).await?;
    halve(&cluster.brokers[last], "cut")?;
    halve(&cluster.brokers[0], "asked")?;
    for broker in &cluster.brokers[..2] {
        let stale = replica(broker, &format!("stale-on-{}", broker.id))?;
        for file in [SEGMENT, "leader-epoch-checkpoint"] {
            fs::copy(replica(broker, "deposed")?.join(file), stale.join(file))?;
        }
    }
    Ok(())
}

pub(crate) fn replica(broker: &Broker, topic: &str) -> anyhow::Result<PathBuf> {
    let mut paths = broker
        .log_dirs()
        .iter()
        .map(|dir| dir.join(format!("{topic}-0")));
    paths.find(|path| path.exists()).context("no such replica")
}

async fn elect_without_broker_2(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("brokers 0 and 1 return");
    cluster.brokers[..2]
        .iter_mut()
        .try_for_each(Broker::start)?;
    for broker in &mut cluster.brokers[..2] {
        broker.wait_until_ready().await?;
    }
    let mut last = Value::Null;
    let are_reported = async |cluster: &mut Cluster| {
        last = get(cluster, "/log-ends?topic=asked").await?["replicas"].take();
        let end = |at: usize| json!([last[at]["lastEpoch"], last[at]["endOffset"]]);
        Ok([end(0), end(1)] == [json!([0, 1]), json!([2, 3])])
    };
    let waited = cluster
        .until("the log ends match the files", are_reported)
        .await;
    waited.with_context(|| last.to_string())?;
    let problems = get(cluster, "/broker-health").await?["problems"].to_string();
    ensure!(problems.contains("wait for broker 2: 2"), "{problems}");

    let topic = TopicPartitions::default().with_topic(TopicName("asked".into()));
    let request = ElectLeadersRequest::default()
        .with_election_type(1)
        .with_topic_partitions(Some(vec![topic.with_partitions(vec![0])]));
    let mut connection = Connection::open(cluster.brokers[0].port).await?;
    let response = connection.send(&request, 2).await?;
    let leader = cluster.partitions("asked").await?[0].leader;
    ensure!(leader == Some(1), "{leader:?} leads after {response:?}");
    Ok(())
}
