//! Brokers that are behind proxies, or have more than one address.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use anyhow::ensure;
use dmq_harness::kafka::{Broker, Connection, Distribution, FakeBroker};
use dmq_harness::local::{QuorumOptions, free_ports};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, TopicName};
use kafka_protocol::records::{
    Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};

use super::proxy::Proxy;
use super::{OBSERVATION, cluster, dmqctl, early_fencings, watched};
use crate::cluster::{BOOTSTRAP_SERVERS, Cluster};

const TOPIC: &str = "proxied";
const SECOND_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
const WRITE_INTERVAL: Duration = Duration::from_millis(50);

fn local(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

fn add_two_brokers(cluster: &mut Cluster) -> anyhow::Result<()> {
    for id in 0..2 {
        let mut broker = Broker::new(&Distribution::newest()?, id, &cluster.quorum.dir())?;
        broker.set(BOOTSTRAP_SERVERS, &cluster.quorum.kafka_bootstrap_servers());
        cluster.brokers.push(broker);
    }
    Ok(())
}

async fn crash_is_noticed(cluster: &mut Cluster, killed_at: Instant) -> anyhow::Result<()> {
    let is_fenced = async |cluster: &mut Cluster| Ok(early_fencings(cluster) == 1);
    cluster.until("broker 0 is fenced early", is_fenced).await?;
    cluster.step(&format!("fenced after {:.1?}", killed_at.elapsed()));
    Ok(())
}

/// A sidecar carries broker 0's connections to the controller, and those to its first listener. A
/// producer reaches its second listener through a load balancer.
#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn leader_whose_sidecar_exits_loses_no_record() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        add_two_brokers(cluster)?;
        let controller = cluster.quorum.kafka_port(1)?;
        let [proxied, balanced, second] = free_ports()?;
        let first = cluster.brokers[0].port;
        put_behind_proxies(&mut cluster.brokers[0], second, [proxied, balanced])?;
        cluster.brokers[0].set(BOOTSTRAP_SERVERS, &format!("localhost:{controller}"));
        let start_sidecar = async || {
            let outbound = Proxy::start((SECOND_ADDRESS, controller).into(), controller).await?;
            anyhow::Ok([outbound, Proxy::start(local(proxied), first).await?])
        };
        let mut sidecar = start_sidecar().await?;
        let mut balancer = Proxy::start(local(balanced), second).await?;
        cluster.start_brokers().await?;
        cluster.create(TOPIC, "0:1").await?;
        watched(cluster, 0).await?;

        let mut producer = Producer {
            connection: Connection::open(balanced).await?,
            acknowledged: 0,
        };
        producer.write_for(OBSERVATION).await?;
        for is_draining in [false, true] {
            if is_draining {
                cluster.step("the load balancer keeps only its established connections");
                balancer.drain().await;
            }
            cluster.step("the sidecar exits, and returns");
            drop(sidecar);
            producer.write_for(OBSERVATION).await?;
            sidecar = start_sidecar().await?;
            producer.write_for(OBSERVATION).await?;
            cluster.in_sync(TOPIC).await?;
            producer.verify(cluster).await?;
            ensure!(early_fencings(cluster) == 0, "a live broker was fenced");
        }

        cluster.step("the broker dies with its sidecar, behind a load balancer that accepts");
        let _balancer = Proxy::start(local(balanced), second).await?;
        let killed_at = Instant::now();
        cluster.brokers[0].kill()?;
        drop(sidecar);
        crash_is_noticed(cluster, killed_at).await
    };
    let mut cluster = cluster(QuorumOptions::of(1)).await?;
    let node = cluster.quorum.node(1)?;
    node.kill()?;
    node.set("kafka.advertised-host", "localhost");
    node.start()?;
    node.wait_until_ready().await?;
    cluster.test(steps).await
}

/// Gives the broker a second listener, and makes it advertise the ports of the proxies. To this broker
/// alone, the controller's name means the sidecar's address.
fn put_behind_proxies(broker: &mut Broker, second: u16, proxies: [u16; 2]) -> anyhow::Result<()> {
    let listeners = |[first, second]: [u16; 2]| {
        format!("PLAINTEXT://{},SECOND://{}", local(first), local(second))
    };
    broker.set("listeners", &listeners([broker.port, second]));
    broker.set("advertised.listeners", &listeners(proxies));
    broker.set(
        "listener.security.protocol.map",
        "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SECOND:PLAINTEXT",
    );
    broker.set_hosts(&format!("{SECOND_ADDRESS} localhost\n"))
}

/// Writes with `acks=1` on one connection, as any producer does until that fails.
struct Producer {
    connection: Connection,
    acknowledged: usize,
}

impl Producer {
    async fn write_for(&mut self, duration: Duration) -> anyhow::Result<()> {
        let started = Instant::now();
        while started.elapsed() < duration {
            let value = self.acknowledged.to_string();
            let response = self.connection.send(&request(&value)?, 9).await?;
            if response.responses[0].partition_responses[0].error_code == 0 {
                self.acknowledged += 1;
            }
            tokio::time::sleep(WRITE_INTERVAL).await;
        }
        Ok(())
    }

    async fn verify(&self, cluster: &mut Cluster) -> anyhow::Result<()> {
        let (mut stored, total) = (0, self.acknowledged);
        let is_settled = async |cluster: &mut Cluster| {
            let values = cluster.run(&["consume", TOPIC, "read_uncommitted"]).await?;
            stored = values.split_whitespace().count();
            Ok(stored == total || early_fencings(cluster) > 0)
        };
        cluster.until("all records are read", is_settled).await?;
        let summary = format!("{stored} of {total} acknowledged records are stored");
        cluster.step(&summary);
        ensure!(total > 0 && stored == total, summary);
        Ok(())
    }
}

fn request(value: &str) -> anyhow::Result<ProduceRequest> {
    let record = Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: -1,
        producer_id: -1,
        producer_epoch: -1,
        timestamp_type: TimestampType::Creation,
        offset: 0,
        sequence: -1,
        timestamp: -1,
        key: None,
        value: Some(value.to_owned().into()),
        headers: std::iter::empty().collect(),
    };
    let format = RecordEncodeOptions {
        version: 2,
        compression: Compression::None,
    };
    let mut batch = Vec::new();
    RecordBatchEncoder::encode(&mut batch, &[record], &format)?;
    let partition = PartitionProduceData::default().with_records(Some(batch.into()));
    let topic = TopicProduceData::default()
        .with_name(TopicName(TOPIC.into()))
        .with_partition_data(vec![partition]);
    Ok(ProduceRequest::default()
        .with_acks(1)
        .with_timeout_ms(1_000)
        .with_topic_data(vec![topic]))
}

/// Broker 0 listens on 127.0.0.2, and connects from 127.0.0.1. Broker 1 advertises a closed port.
#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn broker_with_two_addresses_is_watched_and_an_unreachable_one_is_named() -> anyhow::Result<()>
{
    let steps = async |cluster: &mut Cluster| {
        add_two_brokers(cluster)?;
        let port = cluster.brokers[0].port;
        cluster.brokers[0].set("listeners", &format!("PLAINTEXT://{SECOND_ADDRESS}:{port}"));
        let closed = local(FakeBroker::closed_port());
        cluster.brokers[1].set("advertised.listeners", &format!("PLAINTEXT://{closed}"));
        cluster.brokers.iter_mut().try_for_each(Broker::start)?;
        for broker in &mut cluster.brokers {
            broker.wait_until_ready().await?;
        }
        watched(cluster, 0).await?;
        unreachable_broker_is_named(cluster).await?;

        cluster.step("the controller fails over");
        let old = cluster.quorum.controller().await?;
        cluster.quorum.node(old)?.kill()?;
        cluster.quorum.controller().await?;
        cluster.quorum.node(old)?.start()?;
        unreachable_broker_is_named(cluster).await?;

        let killed_at = Instant::now();
        cluster.brokers[0].kill()?;
        crash_is_noticed(cluster, killed_at).await
    };
    cluster(QuorumOptions::default()).await?.test(steps).await
}

async fn unreachable_broker_is_named(cluster: &mut Cluster) -> anyhow::Result<()> {
    let is_named = async |cluster: &mut Cluster| {
        let (is_healthy, printed) = dmqctl(cluster, "check")?;
        let is_named = printed.contains("crash detection cannot watch broker 1;");
        ensure!(is_named || !printed.contains("cannot watch"), "{printed}");
        Ok(is_named && is_healthy)
    };
    cluster
        .until("check passes, and names broker 1", is_named)
        .await
}
