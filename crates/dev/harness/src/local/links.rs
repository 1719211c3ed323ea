//! Simulates network partitions with one TCP forwarder per node pair and direction.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context as _;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::ports::free_port;

/// Forwarders keyed by `(from, to)`. Each node's address book points at the forwarders instead of
/// its peers.
#[derive(Debug, Default)]
pub struct Links {
    links: BTreeMap<(u32, u32), Link>,
    /// Dropping the set stops the forwarders.
    forwarders: JoinSet<()>,
}

#[derive(Debug)]
struct Link {
    port: u16,
    open: Arc<watch::Sender<bool>>,
}

impl Links {
    /// Starts forwarders between all pairs of `nodes`, given as `(ID, gRPC port)`.
    pub(super) async fn between(nodes: &[(u32, u16)]) -> anyhow::Result<Self> {
        let mut all = Self::default();
        for &(from, _) in nodes {
            for &(to, target) in nodes {
                if from != to {
                    all.add((from, to), target).await?;
                }
            }
        }
        Ok(all)
    }

    async fn add(&mut self, between: (u32, u32), target: u16) -> anyhow::Result<()> {
        let port = free_port()?;
        let listener = TcpListener::bind(("127.0.0.1", port)).await?;
        let open = Arc::new(watch::Sender::new(true));
        self.forwarders
            .spawn(forward(listener, target, open.subscribe()));
        self.links.insert(between, Link { port, open });
        Ok(())
    }

    /// Returns the port that `from` uses to reach `to`.
    pub(super) fn port(&self, from: u32, to: u32) -> anyhow::Result<u16> {
        let link = self.links.get(&(from, to)).context("no such link")?;
        Ok(link.port)
    }

    /// Partitions `group` from the other nodes in both directions. Existing connections are closed
    /// and new ones are rejected.
    pub fn cut_off(&self, group: &[u32]) {
        for ((from, to), link) in &self.links {
            if group.contains(from) != group.contains(to) {
                link.open.send_replace(false);
            }
        }
    }

    /// Restores all links.
    pub fn heal(&self) {
        for link in self.links.values() {
            link.open.send_replace(true);
        }
    }
}

async fn forward(listener: TcpListener, target: u16, open: watch::Receiver<bool>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            Ok((stream, _)) = listener.accept() => {
                // A cut link accepts the connection and closes it immediately, so the peer sees a
                // failure.
                if *open.borrow() {
                    connections.spawn(carry(stream, target, open.clone()));
                }
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

async fn carry(mut near: TcpStream, target: u16, mut open: watch::Receiver<bool>) {
    let Ok(mut far) = TcpStream::connect(("127.0.0.1", target)).await else {
        return;
    };
    let _ = (near.set_nodelay(true), far.set_nodelay(true));
    tokio::select! {
        _ = copy_bidirectional(&mut near, &mut far) => {}
        _ = open.wait_for(|open| !open) => {}
    }
}
