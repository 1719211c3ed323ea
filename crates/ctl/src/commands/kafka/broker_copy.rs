//! `kafka confirm-recovery --broker-copy`: reads a broker's copy of the metadata, so that the
//! controller never has to parse a user's files.

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use dmq_api::rest::kafka::{AdoptReplicasRequest, AdoptReplicasResponse, CopiedPartition};
use dmq_import::{BrokerCopy, list, read_backup};
use http::Method;

use crate::commands::backup::download;
use crate::connect::Connection;
use crate::output::{counted, print_stderr};

/// The most partitions in one request.
const BATCH_MAX: usize = 1_000;

#[derive(clap::Args)]
pub(crate) struct Overrides {
    /// Use that copy although a newer one may exist. This can lose records.
    #[arg(long, requires = "broker_copy")]
    accept_older_copy: bool,
    /// Prefer that copy to this broker, which is not held because it was reinstalled or has been
    /// down since the backup. Can be repeated.
    #[arg(long, value_name = "ID", requires = "broker_copy")]
    stale_broker: Vec<u32>,
}

/// Describes what confirming costs, with and without the copy.
pub(super) async fn preview(
    connection: &Connection,
    directory: PathBuf,
    overrides: &Overrides,
) -> anyhow::Result<String> {
    let copy = read(connection, directory, overrides).await?;
    let advice = match send(connection, &copy, overrides, true).await {
        Ok(_) => format!(
            "Keep --broker-copy when you confirm: {} will then keep the leader and replicas of \
             the copy, and so their records. The other costs remain.{}",
            counted(copy.partitions.len(), "partition"),
            unprotected(&copy)
        ),
        Err(error) => format!("Confirming with this copy would fail: {error:#}"),
    };
    let losses = &copy.losses;
    Ok(format!(
        "Compared with that broker's metadata, confirming costs:{losses:#}\n{advice}"
    ))
}

/// Has the controller adopt the copy's replicas. The brokers stay held, so a failed run can be
/// repeated.
pub(super) async fn adopt(
    connection: &Connection,
    directory: PathBuf,
    overrides: &Overrides,
) -> anyhow::Result<()> {
    let copy = read(connection, directory.clone(), overrides).await?;
    let sent = send(connection, &copy, overrides, false).await;
    let changed = sent.context("the recovery was not confirmed")?;
    print_stderr(&format!(
        "Adopted the replicas of {}.",
        counted(changed, "partition")
    ));
    // A broker may have started to follow the quorum since the first read.
    let left = unprotected(&read(connection, directory, overrides).await?);
    ensure!(
        left.is_empty(),
        "the recovery was not confirmed.{left}\nTo leave those partitions as the quorum has them, \
         confirm now without --broker-copy."
    );
    Ok(())
}

fn unprotected(copy: &BrokerCopy) -> String {
    if copy.unprotected.is_empty() {
        return String::new();
    }
    format!(
        "\nThe copy does not protect these partitions, because one of their ISR members is neither \
         held nor unchecked: {}\nIf that broker was reinstalled, or has been down since the backup, \
         add --stale-broker ID.",
        list(&copy.unprotected)
    )
}

async fn read(
    connection: &Connection,
    directory: PathBuf,
    overrides: &Overrides,
) -> anyhow::Result<BrokerCopy> {
    let scratch = tempfile::tempdir()?;
    let file = scratch.path().join("quorum.backup");
    download(connection, &file, false).await?;
    let ours = read_backup(&file)?.into_image();
    Ok(BrokerCopy::read(directory, &ours, &overrides.stale_broker)?)
}

/// Returns how many partitions changed.
async fn send(
    connection: &Connection,
    copy: &BrokerCopy,
    overrides: &Overrides,
    is_dry_run: bool,
) -> anyhow::Result<u32> {
    let path = format!("/kafka:adopt-replicas?validateOnly={is_dry_run}");
    let mut request = AdoptReplicasRequest::default();
    (request.offset, request.accept_older_copy) =
        (copy.end_offset, Some(overrides.accept_older_copy));
    request.stale_brokers = Some(overrides.stale_broker.clone());
    let mut changed = 0;
    let mut partitions = copy.partitions.iter().map(|row| {
        let mut item = CopiedPartition::default();
        (item.topic_id, item.partition_id) = (row.topic_id.0, row.partition_id.0);
        item.replicas = row.replicas.iter().map(|id| id.0).collect();
        item.complete_replicas = row.complete.iter().map(|id| id.0).collect();
        item.leader_id = row.leader.0;
        item
    });
    // Even an empty batch is sent, because a copy may show no changes only by being outdated.
    loop {
        request.partitions = partitions.by_ref().take(BATCH_MAX).collect();
        let sent = connection.client.write(Method::POST, &path, Some(&request));
        let body: AdoptReplicasResponse = Box::pin(sent).await?.body;
        changed += body.changed;
        if request.partitions.len() < BATCH_MAX {
            return Ok(changed);
        }
    }
}
