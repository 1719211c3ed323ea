//! The servers and clients of one benchmark cell. Each round starts fresh nodes, so data from
//! earlier rounds cannot skew it.

use std::path::Path;

use anyhow::ensure;
use dmq_harness::local::Postgres;
use dmq_xtask::bench::{PARTITIONS, Side, Workload};
use tempfile::TempDir;

use crate::cell::Cell;
use crate::dmq::{self, Backlog, Quorum};
use crate::etcd::Etcd;
use crate::grpc::{self, Getter, Keys, Putter};
use crate::http::Endpoint;
use crate::load::{Load, Sample, Turn};
use crate::workload::{Ack, Creator, Reader, TOPIC, not_projected, updaters};
use crate::{disk, tls};

/// Restores the default of PostgreSQL that the tests lower.
const POSTGRES_SETTINGS: &[&str] = &["shared_buffers=128MB"];

/// A cell that is ready to run. Field order matters: the clients are dropped first, then the nodes,
/// the database and the files.
pub(crate) struct RunningCell {
    load: Load,
    unprojected_responses: u64,
    backlog: Option<Backlog>,
    nodes: Nodes,
    /// Index of the node that the clients connect to.
    leader: usize,
    _database: Option<Postgres>,
    _directory: TempDir,
}

/// The result of a cell in one round.
pub(crate) struct CellResult {
    pub(crate) sample: Sample,
    /// Number of responses that should have waited for the database but did not.
    pub(crate) unprojected_responses: u64,
    /// The backlog at the end of the last turn, or `None` for etcd.
    pub(crate) backlog: Option<Backlog>,
}

enum Nodes {
    Etcd(Etcd),
    Dmq(Quorum),
}

impl RunningCell {
    /// Starts the servers in a new directory under `parent` and connects the clients.
    pub(crate) async fn start(cell: Cell, parent: &Path) -> anyhow::Result<Self> {
        let directory = disk::empty(parent)?;
        let mut database = None;
        if cell.side.has_postgres() {
            let files = directory.path().join("postgres");
            database = Some(Postgres::start_with(&files, POSTGRES_SETTINGS).await?);
        }
        let (nodes, leader, load) = match cell.side {
            Side::Etcd => start_etcd(cell, directory.path()).await?,
            _ => start_dmq(cell, database.as_ref(), directory.path()).await?,
        };
        Ok(Self {
            load,
            unprojected_responses: 0,
            backlog: None,
            nodes,
            leader,
            _database: database,
            _directory: directory,
        })
    }

    pub(crate) async fn run(&mut self, turn: Turn) -> anyhow::Result<()> {
        let ran = self.load.run(turn).await;
        // Reset the global counter even if the turn failed, or the next cell would inherit its
        // value.
        self.unprojected_responses += not_projected();
        ran?;
        if let Nodes::Dmq(quorum) = &self.nodes {
            self.backlog = Some(quorum.backlog().await?);
        }
        // An election between turns causes no errors, but all later requests would be forwarded by
        // a follower and skew the result.
        let leader = match &mut self.nodes {
            Nodes::Etcd(etcd) => etcd.leader().await?,
            Nodes::Dmq(quorum) => quorum.controller().await?,
        };
        ensure!(
            leader == self.leader,
            "leader changed during the measurement"
        );
        Ok(())
    }

    /// Waits for the DMQ databases to catch up, so that their backlog does not slow down the next
    /// system.
    pub(crate) async fn catch_up(&mut self) -> anyhow::Result<()> {
        if let Nodes::Dmq(quorum) = &mut self.nodes {
            quorum.wait_for_sync().await?;
        }
        Ok(())
    }

    /// Kills the servers and returns the result.
    pub(crate) fn finish(self) -> CellResult {
        CellResult {
            sample: self.load.sample(),
            unprojected_responses: self.unprojected_responses,
            backlog: self.backlog,
        }
    }
}

async fn start_etcd(cell: Cell, directory: &Path) -> anyhow::Result<(Nodes, usize, Load)> {
    let mut etcd = Etcd::start(directory)?;
    let leader = etcd.leader().await?;
    let (port, servers) = (etcd.port(leader), etcd.processes());
    let putter = async |keys| Putter::open(port, keys).await;
    let load = match cell.workload {
        Workload::Update => {
            Load::open(cell.clients, servers, async |_| {
                putter(Keys::Existing).await
            })
            .await
        }
        Workload::Create => {
            Load::open(cell.clients, servers, async |_| putter(Keys::New).await).await
        }
        Workload::Read => {
            grpc::fill(port).await?;
            Load::open(cell.clients, servers, async |_| Getter::open(port).await).await
        }
    }?;
    Ok((Nodes::Etcd(etcd), leader, load))
}

async fn start_dmq(
    cell: Cell,
    database: Option<&Postgres>,
    directory: &Path,
) -> anyhow::Result<(Nodes, usize, Load)> {
    let mut options = dmq::options(dmq::LONG_SESSION);
    if let Some(database) = database {
        for node in 1..=dmq::NODES {
            let name = format!("node{node}");
            database.create_database(&name)?;
            options.stores.push(database.tcp_url(&name));
        }
    }
    let tls = (cell.side == Side::Tls).then(|| tls::prepare(directory, &mut options));
    let tls = tls.transpose()?;
    let mut quorum = Quorum::start(&directory.join("nodes"), &options).await?;
    let mut servers = quorum.processes()?;
    servers.extend(database.and_then(Postgres::pid));
    let controller = quorum.controller().await?;
    let node = Endpoint {
        port: quorum.rest_port(controller),
        tls: tls.as_ref(),
    };
    let load = dmq_load(cell, &mut quorum, node, servers).await?;
    Ok((Nodes::Dmq(quorum), controller, load))
}

async fn dmq_load(
    cell: Cell,
    quorum: &mut Quorum,
    node: Endpoint<'_>,
    servers: Vec<u32>,
) -> anyhow::Result<Load> {
    let brokers = dmq::register_fake_brokers(node.port, dmq::BROKERS).await?;
    let partitions = dmq::create_topic(node.port, TOPIC, PARTITIONS, &brokers).await?;
    // Let the databases catch up first, because responses do not wait for one that is lagging.
    quorum.wait_for_sync().await?;
    let ack = match cell.side {
        Side::Applied | Side::PostgresApplied => Ack::Applied,
        _ => Ack::Projected,
    };
    let clients = cell.clients;
    match cell.workload {
        Workload::Update => updaters(node, &partitions, ack, clients, servers).await,
        Workload::Create => {
            Load::open(clients, servers, async |_| Creator::open(node, ack).await).await
        }
        Workload::Read => Load::open(clients, servers, async |_| Reader::open(node).await).await,
    }
}
