//! Gives each controller and each real broker a network namespace. Clients run outside them, and
//! their packets are never delayed. They are dropped only if a broker's host is lost.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use dmq_harness::chaos::Network;

/// The port of Kafka's protocol on every host.
pub(super) const PORT: u16 = 9_092;

/// The hosts of one cluster.
pub(super) struct Hosts {
    pub(super) network: Arc<Network>,
    pub(super) controllers: [u32; 3],
    /// Most clusters use only three of them.
    pub(super) brokers: [u32; 4],
}

impl Hosts {
    const PER_CLUSTER: u32 = 7;

    /// Builds a network with separate hosts for each of several clusters.
    pub(super) fn build(dir: &Path, clusters: u32, delay_ms: usize) -> anyhow::Result<Vec<Self>> {
        let mut network =
            Network::build(dir, clusters * Self::PER_CLUSTER, delay_ms..=delay_ms, 0)?;
        if delay_ms > 0 {
            network.delay_all()?;
        }
        let network = Arc::new(network);
        let hosts = |cluster: u32| {
            let host = |number: u32| cluster * Self::PER_CLUSTER + number;
            Self {
                network: Arc::clone(&network),
                controllers: [1, 2, 3].map(host),
                brokers: [4, 5, 6, 7].map(host),
            }
        };
        Ok((0..clusters).map(hosts).collect())
    }

    pub(super) fn all(&self) -> Vec<u32> {
        self.controllers.into_iter().chain(self.brokers).collect()
    }

    pub(super) fn controller_addresses(&self) -> anyhow::Result<[SocketAddr; 3]> {
        let [a, b, c] = self.controllers.map(address);
        Ok([a?, b?, c?])
    }

    pub(super) fn broker_address(&self, index: usize) -> anyhow::Result<SocketAddr> {
        address(self.brokers[index])
    }

    /// Returns a command that runs the program and arguments of `command` on a host.
    pub(super) fn place(&self, host: u32, command: &Command) -> Command {
        let entry = self.network.entry(host);
        let mut placed = Command::new(&entry[0]);
        placed
            .args(&entry[1..])
            .arg(command.get_program())
            .args(command.get_args());
        placed
    }
}

fn address(host: u32) -> anyhow::Result<SocketAddr> {
    Ok(SocketAddr::new(Network::address(host).parse()?, PORT))
}
