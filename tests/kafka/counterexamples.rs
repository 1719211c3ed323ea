//! Replays with real brokers what the model checker finds at feature level 9, and reads every record
//! back.

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{Broker, BrokerFault, Connection, Distribution};
use dmq_harness::local::{Quorum, QuorumOptions};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, TopicName};
use kafka_protocol::records::{
    Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use reqwest::Method;
use serde_json::json;

use crate::cluster::{BOOTSTRAP_SERVERS, Cluster, Partition, seen_by};
use crate::crashes::{ISOLATED, enable_loopback, run_isolated};
use crate::longest_log::{get, halve};
use crate::sized_moves::dmqctl;

const ALL: i16 = -1;
/// Each topic with what the deposed leader takes. Only the longer log needs a second question.
const DIVERGED: [(&str, &str); 2] = [("shorter", "x"), ("longer", "v w x y z")];

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn stale_replica_with_a_later_epoch_does_not_win() -> anyhow::Result<()> {
    if std::env::var_os(ISOLATED).is_none() {
        let name = "counterexamples::stale_replica_with_a_later_epoch_does_not_win";
        return run_isolated("--net", name);
    }
    enable_loopback()?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        for broker in &mut cluster.brokers {
            broker.enable_faults()?;
            broker.set("replica.lag.time.max.ms", "3600000");
        }
        cluster.start_brokers().await?;
        diverge(cluster).await?;

        cluster.step("a follower has a record of an epoch that its leader then loses");
        cluster.run(&["produce", "extended", "a"]).await?;
        elect(cluster, "extended", 0).await?;
        cluster.run(&["produce", "extended", "b"]).await?;
        elect(cluster, "extended", 1).await?;

        cluster.step("brokers 0 and 1 crash, and all three restart");
        for id in [0, 1] {
            cluster.brokers[id].kill()?;
            until_fenced(cluster, id).await?;
        }
        halve(&cluster.brokers[1], "extended")?;
        cluster.brokers[2].heal()?;
        cluster.start_brokers().await?;
        for (topic, values) in [
            ("shorter", "a b c d"),
            ("longer", "a b c d"),
            ("extended", "a b d"),
        ] {
            cluster.in_sync(topic).await?;
            cluster.run(&["produce", topic, "d"]).await?;
            cluster.expect_values(topic, values).await?;
        }
        let warnings = get(cluster, "/broker-health").await?["warnings"].to_string();
        ensure!(!warnings.contains("chose among"), "{warnings}");
        Ok(())
    };
    let options = options().with("kafka.quarantine", "report");
    Cluster::new(Quorum::start(&options).await?)?
        .test(steps)
        .await
}

/// Broker 0 commits a batch of epoch 0 in epoch 2. In between, broker 2 wrote others at its offsets.
async fn diverge(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.create("extended", "1:0").await?;
    for (topic, _) in DIVERGED {
        cluster.create(topic, "0:1:2").await?;
        cluster.run(&["produce", topic, "a"]).await?;
    }
    cluster.step("broker 2 is cut off, becomes the leader and dies");
    cluster.brokers[2].inject(BrokerFault::CutOff)?;
    for (topic, uncommitted) in DIVERGED {
        let error = produce(&cluster.brokers[0], topic, "b c", ALL).await?;
        ensure!(error == Some(ResponseError::RequestTimedOut), "{error:?}");
        elect(cluster, topic, 2).await?;
        let is_taken = async |it: &mut Cluster| {
            Ok(produce(&it.brokers[2], topic, uncommitted, 1)
                .await?
                .is_none())
        };
        cluster.until("broker 2 takes records", is_taken).await?;
    }
    cluster.brokers[2].kill()?;
    for (topic, _) in DIVERGED {
        let is_acknowledged = async |it: &mut Cluster| {
            Ok(produce(&it.brokers[0], topic, "b c", ALL).await?.is_none())
        };
        let what = "broker 0 acknowledges the retry";
        cluster.until(what, is_acknowledged).await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn intact_replica_stays_through_a_new_target_a_cancel_and_a_fence() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        let mut spare = Broker::new(&Distribution::newest()?, 3, &cluster.quorum.dir())?;
        spare.set(BOOTSTRAP_SERVERS, &cluster.quorum.kafka_bootstrap_servers());
        cluster.brokers.push(spare);
        cluster.start_brokers().await?;
        let topics = [
            ("shrunk", "0:1:2"),
            ("cancelled", "0:1"),
            ("fenced", "2:0:3"),
        ];
        for (topic, replicas) in topics {
            cluster.create(topic, replicas).await?;
        }

        cluster.step("two moves wait for broker 3");
        cluster.brokers[3].stop().await?;
        reassign(cluster, "cancelled", &[0, 1, 2, 3]).await?;
        reassign(cluster, "fenced", &[0, 1, 3]).await?;
        for (topic, _) in topics {
            let has_copies = async |it: &mut Cluster| Ok(first(it, topic).await?.isr.len() == 3);
            cluster.until("three are in sync", has_copies).await?;
            for value in ["a", "b", "c"] {
                cluster.run(&["produce", topic, value]).await?;
            }
        }

        // A host without power closes no connection.
        cluster.step("brokers 0 and 1 lose power, but broker 2 is fenced first");
        cluster.brokers[..2].iter().try_for_each(Broker::pause)?;
        reassign(cluster, "shrunk", &[0, 1]).await?;
        reassign(cluster, "cancelled", &[]).await?;
        cluster.brokers[2].kill()?;
        until_fenced(cluster, 2).await?;
        for broker in &mut cluster.brokers[..2] {
            broker.kill()?;
            topics
                .iter()
                .try_for_each(|(topic, _)| halve(broker, topic))?;
        }

        cluster.start_brokers().await?;
        for (topic, target) in [
            ("shrunk", &[0, 1][..]),
            ("cancelled", &[0, 1]),
            ("fenced", &[0, 1, 3]),
        ] {
            let has_arrived = |all: &[Partition]| all[0].replicas == target && all[0].isr == target;
            cluster.agree(topic, "has moved", has_arrived).await?;
            cluster.run(&["produce", topic, "d"]).await?;
            cluster.expect_values(topic, "a b c d").await?;
        }

        cluster.step("dmqctl waits for the heartbeat that completes its cancel");
        cluster.brokers[3].stop().await?;
        reassign(cluster, "shrunk", &[0, 3]).await?;
        let printed = dmqctl(cluster, 0, "reassignments cancel --topic shrunk").await?;
        let replicas = first(cluster, "shrunk").await?.replicas;
        ensure!(
            replicas == [0, 1] && !printed.contains("keep"),
            "{replicas:?}"
        );
        Ok(())
    };
    Cluster::new(Quorum::start(&options()).await?)?
        .test(steps)
        .await
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn move_to_the_only_survivor_completes() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        cluster.brokers.truncate(2);
        cluster.start_brokers().await?;
        let configs = json!({"min.insync.replicas": "1"});
        let topic = json!({"topicName": "pair", "assignments": [[1, 0]], "configs": configs});
        let rest = cluster.rest().await?;
        rest.post("/topics", &topic).await?.success()?;
        cluster.in_sync("pair").await?;
        cluster.run(&["produce", "pair", "a"]).await?;
        for id in [0, 1] {
            cluster.brokers[id].kill()?;
            until_fenced(cluster, id).await?;
        }
        cluster.brokers.remove(0);
        cluster.start_brokers().await?;
        dmqctl(cluster, 0, "partitions elect --unclean --all").await?;
        reassign(cluster, "pair", &[1]).await?;
        let is_alone = |all: &[Partition]| all[0].replicas == [1] && all[0].leader == Some(1);
        cluster.agree("pair", "has moved", is_alone).await?;
        cluster.run(&["produce", "pair", "b"]).await?;
        cluster.expect_values("pair", "a b").await
    };
    Cluster::new(Quorum::start(&options()).await?)?
        .test(steps)
        .await
}

fn options() -> QuorumOptions {
    QuorumOptions::of(1).with_kafka()
}

async fn first(cluster: &mut Cluster, topic: &str) -> anyhow::Result<Partition> {
    cluster.partitions(topic).await?.pop().context("no topic")
}

async fn until_fenced(cluster: &mut Cluster, id: usize) -> anyhow::Result<()> {
    let path = format!("/brokers/{id}");
    let is_fenced = async |it: &mut Cluster| Ok(get(it, &path).await?["fenced"] == true);
    cluster.until("the broker is fenced", is_fenced).await
}

async fn elect(cluster: &mut Cluster, topic: &str, id: u32) -> anyhow::Result<()> {
    let path = format!("/topics/{topic}/partitions/0/leader");
    let (rest, body) = (cluster.rest().await?, json!({"brokerId": id}));
    rest.post(&path, &body).await?.success()?;
    let leads = async |it: &mut Cluster| {
        Ok(seen_by(&it.brokers[id as usize], topic).await?[0].leader == Some(id))
    };
    cluster.until("the broker leads", leads).await
}

/// An empty target cancels the move.
async fn reassign(cluster: &mut Cluster, topic: &str, target: &[u32]) -> anyhow::Result<()> {
    let mut item = json!({"topicName": topic, "partitionId": 0});
    let mut method = Method::DELETE;
    if !target.is_empty() {
        (item["replicas"], method) = (json!(target), Method::PUT);
    }
    let (rest, body) = (cluster.rest().await?, json!({"partitions": [item]}));
    let response = rest.call(method, "/reassignments", Some(&body)).await?;
    let results = response.success()?.json;
    ensure!(results["failed"] == 0, "{results}");
    Ok(())
}

/// Sends one batch of an idempotent producer, so that sending it again is a retry. Kafka's own
/// producer would retry at whichever broker leads in the meantime.
async fn produce(
    broker: &Broker,
    topic: &str,
    values: &str,
    acks: i16,
) -> anyhow::Result<Option<ResponseError>> {
    let record = |(value, sequence): (&str, i32)| Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: -1,
        producer_id: 1_000_000 + i64::from(broker.id),
        producer_epoch: 0,
        timestamp_type: TimestampType::Creation,
        offset: sequence.into(),
        sequence,
        // The broker then goes by the segment's modification time.
        timestamp: -1,
        key: Some(value.to_owned().into()),
        value: Some(value.to_owned().into()),
        headers: std::iter::empty().collect(),
    };
    let records: Vec<Record> = values.split(' ').zip(0..).map(record).collect();
    let format = RecordEncodeOptions {
        version: 2,
        compression: Compression::None,
    };
    let mut batch = Vec::new();
    RecordBatchEncoder::encode(&mut batch, &records, &format)?;
    let partition = PartitionProduceData::default().with_records(Some(batch.into()));
    let topic = TopicProduceData::default()
        .with_name(TopicName(topic.to_owned().into()))
        .with_partition_data(vec![partition]);
    let request = ProduceRequest::default()
        .with_acks(acks)
        .with_timeout_ms(1_000)
        .with_topic_data(vec![topic]);
    let response = Connection::open(broker.port)
        .await?
        .send(&request, 9)
        .await?;
    let code = response.responses[0].partition_responses[0].error_code;
    Ok(ResponseError::try_from_code(code))
}
