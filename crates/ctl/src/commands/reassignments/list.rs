//! `reassignments list`: shows the moves in progress, and the unfinished jobs.

use std::collections::BTreeMap;

use dmq_api::rest::progress::{CopyProgress, MoveProgress, Progress, Wait, WaitReason};
use dmq_api::rest::summary::PartitionStatus;
use serde::Serialize;

use crate::commands::{jobs, partitions};
use crate::connect::Connection;
use crate::moves::progress::describe;
use crate::moves::replicas::{target, without};
use crate::output::{Format, counted, joined, or_dash, print_stderr};
use crate::sizes::{age_cell, bytes_cell, sizes_unknown};
use crate::table::Table;

/// A moving partition in the JSON and YAML output.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Row {
    #[serde(flatten)]
    status: PartitionStatus,
    waiting_for: Vec<Wait>,
    #[serde(flatten)]
    copy: CopyProgress,
    age_ms: Option<u64>,
}

pub(super) async fn run(connection: &Connection, format: Format) -> anyhow::Result<()> {
    let moving = partitions::list_moving(connection).await?;
    // The progress needs the controller, and the list is useful without it.
    let reported = connection
        .read::<Progress>("/reassignments/progress?all=true")
        .await;
    let progress = reported.unwrap_or_else(|error| {
        print_stderr(&format!("warning: the progress is unknown: {error}"));
        Progress::default()
    });
    let rows = rows(moving, &progress);
    format.list(&rows, &table(&rows, format), "reassignments")?;
    if !rows.is_empty() {
        if let Some(reason) = &progress.unknown_reason {
            print_stderr(&sizes_unknown(reason));
        } else if let Some(text) = describe(&progress.copy) {
            let count = counted(progress.moving_partitions, "move");
            print_stderr(&format!("{count} in progress; copied {text}"));
        }
    }
    if rows.is_empty() && progress.moving_partitions > 0 {
        print_stderr(&format!(
            "{} may still have an added replica, until enough original ones are in sync. Run \
             `reassignments wait` to wait for that.",
            counted(progress.moving_partitions, "cancelled move")
        ));
    }
    // The table has the other waits.
    for wait in &progress.waiting_for {
        if wait.reason == WaitReason::Throttle {
            print_stderr(&format!("warning: {}", wait.message));
        }
    }
    jobs::print_remedies(&progress.waiting_for);
    super::print_unfinished(connection).await;
    Ok(())
}

fn rows(moving: Vec<PartitionStatus>, progress: &Progress) -> Vec<Row> {
    let by_key: BTreeMap<(&str, u32), &MoveProgress> = (progress.moves.iter())
        .map(|it| ((it.topic_name.as_str(), it.partition_id), it))
        .collect();
    let explain = |status: PartitionStatus| {
        let (topic, partition) = (status.topic_name.as_str(), &status.partition);
        let own = by_key.get(&(topic, partition.partition_id));
        Row {
            waiting_for: own.map_or_default(|it| it.waiting_for.clone()),
            copy: own.map_or_default(|it| it.copy),
            age_ms: own.map(|it| it.age_ms),
            status,
        }
    };
    moving.into_iter().map(explain).collect()
}

fn table(rows: &[Row], format: Format) -> Table {
    let is_wide = format == Format::Wide;
    let rows = rows.iter().map(|row| {
        let partition = &row.status.partition;
        let adding = &partition.adding_replicas;
        let in_sync = adding.len() - without(adding, &partition.isr).len();
        let mut cells = vec![
            row.status.topic_name.clone(),
            partition.partition_id.to_string(),
            joined(adding),
            joined(&partition.removing_replicas),
            format!("{in_sync}/{}", adding.len()),
            joined(&row.waiting_for),
        ];
        if is_wide {
            let leader = or_dash(partition.leader_id);
            cells.extend([leader, joined(target(partition)), joined(&partition.isr)]);
        }
        cells.extend([row.copy.bytes, row.copy.copied_bytes].map(bytes_cell));
        cells.push(age_cell(row.age_ms));
        cells
    });
    // Scripts may rely on the positions of the wide columns, so they precede the newer ones.
    let wide = if is_wide { "LEADER TARGET ISR" } else { "" };
    let columns =
        format!("TOPIC PARTITION ADDING REMOVING PROGRESS WAITING-FOR {wide} SIZE COPIED AGE");
    Table::new(&columns, "", rows).named_by(2)
}
