//! Gives each controller and each real broker a network namespace. Clients run outside them, and
//! their packets are never delayed. They are dropped only if a broker's host is lost.

use std::cell::{Ref, RefCell};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use dmq_harness::chaos::Network;

/// The port of Kafka's protocol on every host.
const PORT: u16 = 9_092;

/// Hosts 1 to 3 have the controllers, and 4 to 6 the brokers.
pub(super) struct Hosts {
    network: RefCell<Network>,
    is_delayed: bool,
}

impl Hosts {
    pub(super) const CONTROLLERS: [u32; 3] = [1, 2, 3];
    pub(super) const BROKERS: [u32; 3] = [4, 5, 6];

    pub(super) fn new(dir: &Path, delay_ms: usize) -> anyhow::Result<Self> {
        let hosts = Self {
            network: RefCell::new(Network::build(dir, 6, delay_ms..=delay_ms, 0)?),
            is_delayed: delay_ms > 0,
        };
        hosts.isolate(None)?;
        Ok(hosts)
    }

    pub(super) fn addresses(hosts: [u32; 3]) -> anyhow::Result<[SocketAddr; 3]> {
        let [a, b, c] = hosts.map(|host| format!("{}:{PORT}", Network::address(host)).parse());
        Ok([a?, b?, c?])
    }

    /// Drops all packets between this host and the others, or restores the network.
    pub(super) fn isolate(&self, host: Option<u32>) -> anyhow::Result<()> {
        self.network.borrow_mut().shape(self.is_delayed, host)
    }

    pub(super) fn network(&self) -> Ref<'_, Network> {
        self.network.borrow()
    }

    pub(super) fn entry(&self, host: u32) -> Vec<String> {
        self.network.borrow().entry(host)
    }

    /// Returns a command that runs the program and arguments of `command` on a host.
    pub(super) fn place(&self, host: u32, command: &Command) -> Command {
        let entry = self.entry(host);
        let mut placed = Command::new(&entry[0]);
        placed
            .args(&entry[1..])
            .arg(command.get_program())
            .args(command.get_args());
        placed
    }
}
