//! `bench quorum`: our three nodes beside three nodes of etcd, in alternating rounds on one machine and one disk.

use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use dmq_xtask::bench::{PARTITIONS, QuorumOptions, Side, Workload};

use crate::cell::{Cell, cells, request, system, title};
use crate::etcd::Etcd;
use crate::grpc::{self, Getter, Keys, Putter};
use crate::http::Endpoint;
use crate::load::{Duty, Sample, closed_loop};
use crate::ours::{self, Quorum};
use crate::postgres::Postgres;
use crate::process::say;
use crate::table::{Medians, Rounds, markdown, microseconds, milliseconds};
use crate::workload::{Ack, Creator, Reader, TOPIC, not_projected, update};
use crate::{chart, disk, tls};

pub(crate) async fn run(options: QuorumOptions) -> anyhow::Result<()> {
    let folder = disk::folder(options.dir.as_deref())?;
    let caption = caption(&options, folder.path()).await?;
    let mut rounds = Rounds::default();
    for round in 1..=options.rounds {
        for cell in cells(&options) {
            let sample = measure(cell, options.seconds, folder.path()).await?;
            say(&progress(round, cell, &sample));
            match not_projected() {
                0 => {}
                late => say(&format!("  {late} answers did not wait for the database")),
            }
            rounds.add(cell, sample);
        }
    }
    let medians = rounds.medians();
    say(&format!("\n{caption}\n"));
    for workload in &options.workloads {
        say(&markdown(*workload, &medians));
    }
    match &options.svg {
        Some(folder) => draw(&options.workloads, &medians, folder),
        None => Ok(()),
    }
}

fn progress(round: u16, cell: Cell, sample: &Sample) -> String {
    format!(
        "round {round}, {}, {} clients, {}: {:.0}/s, p50 {}, p99 {}, CPU of the servers {}",
        request(cell.workload),
        cell.clients,
        system(cell.side),
        sample.per_second,
        milliseconds(sample.p50),
        milliseconds(sample.p99),
        microseconds(sample.cpu.servers)
    )
}

/// Says how and with what is measured. It also shows that the other systems start, before a long run needs them.
async fn caption(options: &QuorumOptions, folder: &Path) -> anyhow::Result<String> {
    let mut others = Vec::new();
    if options.sides.contains(&Side::Etcd) {
        let folder = disk::empty(folder)?;
        let mut etcd = Etcd::start(folder.path())?;
        etcd.leader().await?;
        others.push(etcd.description()? + "; ");
    }
    if options.sides.iter().any(|side| side.has_postgres()) {
        others.push(Postgres::version()? + "; ");
    }
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    Ok(format!(
        "Three nodes and their clients on one machine with {cores} cores and one disk; {}every write durable on a \
         majority before its answer; medians of {} alternating rounds of {} s, each on new nodes.",
        others.concat(),
        options.rounds,
        options.seconds
    ))
}

fn draw(workloads: &[Workload], medians: &Medians, folder: &Path) -> anyhow::Result<()> {
    std::fs::create_dir_all(folder).with_context(|| folder.display().to_string())?;
    for workload in workloads {
        let file = folder.join(format!("{}.svg", request(*workload)));
        let cells = medians.iter();
        let points: Vec<_> = cells.filter(|(it, _)| it.workload == *workload).collect();
        std::fs::write(&file, chart::draw(title(*workload), &points))
            .with_context(|| file.display().to_string())?;
        say(&file.display().to_string());
    }
    Ok(())
}

/// Measures one round of a cell. If a request fails, for example because the leader changed, it is measured once more.
async fn measure(cell: Cell, seconds: u64, folder: &Path) -> anyhow::Result<Sample> {
    let failed = match attempt(cell, seconds, folder).await {
        Ok(sample) => return Ok(sample),
        Err(error) => error,
    };
    // Answers of the failed round do not count.
    not_projected();
    say(&format!("once more, since a round failed: {failed:#}"));
    attempt(cell, seconds, folder).await
}

/// Measures on new nodes, so that no round pays for what another left.
async fn attempt(cell: Cell, seconds: u64, folder: &Path) -> anyhow::Result<Sample> {
    let folder = disk::empty(folder)?;
    let duty = Duty {
        clients: cell.clients,
        warm_up: Duration::from_secs(1),
        measured: Duration::from_secs(seconds),
    };
    match cell.side {
        Side::Etcd => etcd(cell.workload, duty, folder.path()).await,
        _ => ours(cell, duty, folder.path()).await,
    }
}

async fn etcd(workload: Workload, duty: Duty, folder: &Path) -> anyhow::Result<Sample> {
    let mut etcd = Etcd::start(folder)?;
    let leader = etcd.leader().await?;
    let (port, servers) = (etcd.port(leader), etcd.processes());
    let keys = match workload {
        Workload::Update => Keys::Again,
        Workload::Create => Keys::New,
        Workload::Read => {
            grpc::fill(port).await?;
            return closed_loop(duty, servers, async |_| Getter::open(port).await).await;
        }
    };
    closed_loop(duty, servers, async |_| Putter::open(port, keys).await).await
}

async fn ours(cell: Cell, duty: Duty, folder: &Path) -> anyhow::Result<Sample> {
    // The nodes are dropped before their database.
    let (mut database, mut urls) = (None, Vec::new());
    if cell.side.has_postgres() {
        let started = database.insert(Postgres::start(folder).await?);
        for node in 1..=ours::NODES {
            urls.push(started.create_database(&format!("node{node}"))?);
        }
    }
    let tls = (cell.side == Side::Tls).then(|| tls::prepare(folder));
    let (settings, tls) = tls.transpose()?.unzip();
    let mut quorum = Quorum::start_with(
        folder.join("nodes"),
        urls,
        ours::ENDLESS_SESSION,
        &settings.unwrap_or_default(),
    )?;
    let controller = quorum.controller().await?;
    let port = quorum.rest_port(controller);
    let brokers = ours::play_brokers(port, ours::BROKERS).await?;
    let partitions = ours::create_topic(port, TOPIC, PARTITIONS, &brokers).await?;
    // No answer waits for a database that is behind.
    quorum.at_rest().await?;
    let mut servers = quorum.processes();
    servers.extend(database.as_ref().map(Postgres::process));
    let ack = match cell.side {
        Side::Applied | Side::PostgresApplied => Ack::Applied,
        _ => Ack::Projected,
    };
    let node = Endpoint {
        port,
        tls: tls.as_ref(),
    };
    let sample = match cell.workload {
        Workload::Update => update(node, &partitions, ack, duty, servers).await,
        Workload::Create => {
            closed_loop(duty, servers, async |_| Creator::open(node, ack).await).await
        }
        Workload::Read => closed_loop(duty, servers, async |_| Reader::open(node).await).await,
    }?;
    quorum.stop().await?;
    Ok(sample)
}
