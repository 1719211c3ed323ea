//! The row that measures memory after many writes, with a constant amount of metadata.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Context as _;
use dmq_harness::kafka::{Distribution, RECREATE_WRITES, recreate_topic};
use dmq_xtask::bench::KafkaSide;
use tokio::task::JoinSet;

use super::connection::connect;
use super::controllers::{Controllers, Sizing};
use super::hosts::Hosts;
use super::report::Measurement;
use super::simulated::{idle_memory, start_brokers};
use crate::dmq::LONG_SESSION;

const BROKERS: i32 = 6;
const TOPICS: u32 = 500;
const PARTITIONS_PER_TOPIC: i32 = 6;
/// KRaft delays each write by 25 ms, so fewer clients would take much longer.
const CLIENTS: u32 = 125;
/// Without it, closed connections would use up the ports. It affects only our network namespace.
const PORT_REUSE: &str = "/proc/sys/net/ipv4/tcp_tw_reuse";

pub(super) async fn run(
    kafka: &Distribution,
    hosts: &Hosts,
    side: KafkaSide,
    dir: &Path,
    writes: u32,
) -> anyhow::Result<Measurement> {
    std::fs::write(PORT_REUSE, "1").with_context(|| format!("failed to set {PORT_REUSE}"))?;
    let sizing = Sizing {
        session: LONG_SESSION,
        ..Sizing::DEFAULT
    };
    let mut controllers = Controllers::start(kafka, hosts, side, dir, sizing).await?;
    start_brokers(&mut controllers, 0..BROKERS).await?;
    for _ in 0..writes.div_ceil(TOPICS * RECREATE_WRITES) {
        let what = "the topics are recreated";
        controllers.on_leader(what, recreate_all).await?;
    }
    idle_memory(&controllers).await
}

/// Recreates every topic, each on a new connection.
async fn recreate_all(address: SocketAddr) -> anyhow::Result<()> {
    let mut clients = JoinSet::new();
    for client in 0..CLIENTS {
        clients.spawn_local(async move {
            for topic in (client..TOPICS).step_by(CLIENTS as usize) {
                let mut connection = connect(address).await?;
                let name = format!("topic-{topic}");
                recreate_topic(&mut connection, &name, PARTITIONS_PER_TOPIC).await?;
            }
            Ok(())
        });
    }
    // Every client must finish, so that a retry does not race with this attempt's requests.
    clients.join_all().await.into_iter().collect()
}
