//! `bench quorum`: our three nodes beside three nodes of etcd, in alternating rounds on one machine and one disk.

use std::path::Path;

use anyhow::Context as _;
use dmq_xtask::bench::{QuorumOptions, Side};

use crate::cell::{Cell, request, system};
use crate::etcd::Etcd;
use crate::load::{Sample, settle};
use crate::ours::Backlog;
use crate::postgres::Postgres;
use crate::process::say;
use crate::running::{Measured, Running};
use crate::table::{Rounds, markdown, microseconds, milliseconds};
use crate::{disk, schedule};

pub(crate) async fn run(options: QuorumOptions) -> anyhow::Result<()> {
    let folder = disk::folder(options.dir.as_deref())?;
    let caption = caption(&options, folder.path()).await?;
    let mut rounds = Rounds::default();
    for round in 1..=options.rounds {
        for group in schedule::groups(&options) {
            let results = measure(&group, &options, folder.path()).await?;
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

/// How well the databases kept up with a round.
fn remarks(measured: &Measured) -> Vec<String> {
    let mut remarks = Vec::new();
    if measured.late_answers > 0 {
        let late = measured.late_answers;
        remarks.push(format!("{late} answers did not wait for the database"));
    }
    if let Some(Backlog { entries, rebuilds }) = measured.backlog {
        remarks.push(format!(
            "the slowest database lacks {entries} entries at the end; rebuilds: {rebuilds}"
        ));
    }
    remarks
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
    let turns = if options.in_turns {
        "; all systems run at the same time, and get the load in turns of 1 s"
    } else {
        ""
    };
    Ok(format!(
        "Three nodes and their clients on one machine with {cores} cores and one disk; {}every write durable on a \
         majority before its answer; medians of {} alternating rounds of {} s, each on new nodes{turns}.",
        others.concat(),
        options.rounds,
        options.seconds
    ))
}

/// Measures one round of a group. If a request fails, for example because the leader changed, the group is measured once more.
async fn measure(
    group: &[Cell],
    options: &QuorumOptions,
    folder: &Path,
) -> anyhow::Result<Vec<Measured>> {
    let failed = match attempt(group, options, folder).await {
        Ok(results) => return Ok(results),
        Err(error) => error,
    };
    say(&format!("once more, since a round failed: {failed:#}"));
    attempt(group, options, folder).await
}

async fn attempt(
    group: &[Cell],
    options: &QuorumOptions,
    folder: &Path,
) -> anyhow::Result<Vec<Measured>> {
    let mut sides = Vec::new();
    for cell in group {
        sides.push(Running::start(*cell, folder).await?);
    }
    settle().await;
    for (position, turn) in schedule::turns(options, group.len()) {
        let (side, name) = (&mut sides[position], system(group[position].side));
        side.run(turn).await.context(name)?;
        if options.in_turns {
            side.rest().await.context(name)?;
        }
    }
    Ok(sides.into_iter().map(Running::finish).collect())
}
