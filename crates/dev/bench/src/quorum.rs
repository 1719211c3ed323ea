//! `bench quorum` compares three-node DMQ and etcd clusters in alternating rounds on the same
//! machine and disk.

use std::path::Path;

use anyhow::Context as _;
use dmq_xtask::bench::{QuorumOptions, Side};

use crate::cell::{Cell, request, system};
use crate::dmq::Backlog;
use crate::etcd::Etcd;
use crate::load::{Sample, settle};
use crate::process::say;
use crate::processes::{CellResult, RunningCell};
use crate::table::{Rounds, markdown, microseconds, milliseconds};
use crate::{apt, process};
use crate::{disk, schedule};

pub(crate) async fn run(options: QuorumOptions) -> anyhow::Result<()> {
    let directory = disk::directory(options.dir.as_deref())?;
    let caption = caption(&options, directory.path()).await?;
    let mut rounds = Rounds::default();
    for round in 1..=options.rounds {
        for group in schedule::groups(&options) {
            let results = measure(&group, &options, directory.path()).await?;
            for (cell, measured) in group.into_iter().zip(results) {
                say(&progress(round, cell, &measured.sample));
                for remark in remarks(&measured) {
                    say(&format!("  {remark}"));
                }
                rounds.add(cell, measured.sample);
            }
        }
    }
    let medians = rounds.medians();
    say(&format!("\n{caption}\n"));
    for workload in &options.workloads {
        say(&markdown(*workload, &medians));
    }
    Ok(())
}

/// Describes how well the databases kept up during a round.
fn remarks(measured: &CellResult) -> Vec<String> {
    let mut remarks = Vec::new();
    if measured.unprojected_responses > 0 {
        let late = measured.unprojected_responses;
        remarks.push(format!("{late} responses did not wait for the database"));
    }
    if let Some(Backlog { entries, rebuilds }) = measured.backlog {
        remarks.push(format!(
            "slowest database finished {entries} entries behind; rebuilds: {rebuilds}"
        ));
    }
    remarks
}

fn progress(round: u16, cell: Cell, sample: &Sample) -> String {
    format!(
        "round {round}, {}, {} clients, {}: {:.0}/s, p50 {}, p99 {}, server CPU {}",
        request(cell.workload),
        cell.clients,
        system(cell.side),
        sample.per_second,
        milliseconds(sample.p50),
        milliseconds(sample.p99),
        microseconds(sample.cpu.servers)
    )
}

/// Describes the method and the software versions. This also catches a broken etcd or PostgreSQL
/// installation before a long run begins.
async fn caption(options: &QuorumOptions, directory: &Path) -> anyhow::Result<String> {
    let mut others = Vec::new();
    if options.sides.contains(&Side::Etcd) {
        let directory = disk::empty(directory)?;
        let mut etcd = Etcd::start(directory.path())?;
        etcd.leader().await?;
        others.push(etcd.description()? + "; ");
    }
    if options.sides.iter().any(|side| side.has_postgres()) {
        let mut postgres = std::process::Command::new(apt::postgres()?.join("postgres"));
        postgres.arg("--version");
        others.push(process::output(postgres)?.trim().to_owned() + "; ");
    }
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let turns = if options.in_turns {
        "; all systems run concurrently and take turns under load, 1 s at a time"
    } else {
        ""
    };
    Ok(format!(
        "Three nodes and their clients on one machine with {cores} cores and one disk; {}every \
         write is durable on a majority before it is acknowledged; medians of {} alternating \
         rounds of {} s, each on fresh nodes{turns}.",
        others.concat(),
        options.rounds,
        options.seconds
    ))
}

/// Measures one round for a group. Retries once if a request fails, for example after a leader
/// change.
async fn measure(
    group: &[Cell],
    options: &QuorumOptions,
    directory: &Path,
) -> anyhow::Result<Vec<CellResult>> {
    let failed = match attempt(group, options, directory).await {
        Ok(results) => return Ok(results),
        Err(error) => error,
    };
    say(&format!("round failed, retrying: {failed:#}"));
    attempt(group, options, directory).await
}

async fn attempt(
    group: &[Cell],
    options: &QuorumOptions,
    directory: &Path,
) -> anyhow::Result<Vec<CellResult>> {
    let mut sides = Vec::new();
    for cell in group {
        sides.push(RunningCell::start(*cell, directory).await?);
    }
    settle().await;
    for (position, turn) in schedule::turns(options, group.len()) {
        let (side, name) = (&mut sides[position], system(group[position].side));
        side.run(turn).await.context(name)?;
        if options.in_turns {
            side.catch_up().await.context(name)?;
        }
    }
    Ok(sides.into_iter().map(RunningCell::finish).collect())
}
