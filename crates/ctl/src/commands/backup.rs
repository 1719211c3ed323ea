//! The `backup` subcommand: saves a fresh snapshot for `dmq-metadata restore`.

use std::fs::File;
use std::io::{self, IsTerminal as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use dmq_api::client::{BackupFile, ClientError, SnapshotDownload, SnapshotHead};
use dmq_api::rest::quorum::QuorumResponse;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use serde_json::json;

use crate::address_check::is_same_quorum;
use crate::connect::Connection;
use crate::output::{Format, line, or_dash, print_stderr, yaml};
use crate::signals::until_signal;

#[derive(clap::Args)]
pub(crate) struct Command {
    /// Backup file to write, which only its owner can read, or `-` for standard output.
    file: PathBuf,
    /// Overwrite the file if it exists.
    #[arg(long)]
    force: bool,
}

impl Command {
    /// Runs the command. Handles SIGTERM and SIGINT so that the temporary file is deleted on exit.
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let save = Box::pin(self.save(connection, format));
        if self.is_stdout() {
            // There is no temporary file, and a handler would not run while a pipe is full.
            return save.await;
        }
        until_signal(save).await
    }

    fn is_stdout(&self) -> bool {
        self.file == Path::new("-")
    }

    async fn save(&self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let (source, head) = if self.is_stdout() {
            Box::pin(stream(connection)).await?
        } else {
            Box::pin(download(connection, &self.file, self.force)).await?
        };
        let name = self.file.display().to_string();
        let incarnation = incarnation(connection, source).await;
        let saved = json!({
            "file": name,
            "clusterId": head.cluster_id,
            "incarnation": incarnation,
            "index": head.index,
            "term": head.term,
            "bytes": head.bytes,
            "sha256": head.sha256,
        });
        let summary = format!(
            "{name}: cluster {}, up to index {} (term {}), bytes: {}, SHA-256: {}, incarnation: {}",
            head.cluster_id,
            head.index,
            head.term,
            head.bytes,
            head.sha256,
            or_dash(incarnation.as_ref())
        );
        if !self.is_stdout() {
            return format.one(&saved, &name, || line(&summary));
        }
        print_stderr(&match format {
            Format::Json => serde_json::to_string_pretty(&saved)?,
            Format::Yaml => yaml(&saved)?,
            Format::Table | Format::Wide | Format::Name => summary,
        });
        Ok(())
    }
}

/// Saves a fresh snapshot. Returns the URL of the node that sent it, and its description.
pub(crate) async fn download(
    connection: &Connection,
    file: &Path,
    overwrite: bool,
) -> anyhow::Result<(String, SnapshotHead)> {
    let file = BackupFile::create(file, overwrite)?;
    let (source, download) = request(connection).await?;
    let bar = progress_bar(&download)?;
    let verified = file.fill(download, |bytes| bar.inc(bytes)).await?;
    Ok((source, verified.persist()?))
}

/// Like [`download`], but to standard output. It needs no temporary file, which a container may
/// have no place for. A closed pipe is an error, because the reader has only part of the backup.
async fn stream(connection: &Connection) -> anyhow::Result<(String, SnapshotHead)> {
    ensure!(
        !io::stdout().is_terminal(),
        "a backup is binary, so it is not written to a terminal; redirect standard output, and \
         run `kubectl exec` without -t"
    );
    let output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    let errors = File::from(io::stderr().as_fd().try_clone_to_owned()?);
    let (ours, theirs) = (output.metadata()?, errors.metadata()?);
    ensure!(
        (ours.dev(), ours.ino()) != (theirs.dev(), theirs.ino())
            || ours.file_type().is_char_device(),
        "standard error goes to the same place as the backup, and would corrupt it; remove 2>&1"
    );
    let (source, download) = request(connection).await?;
    let bar = progress_bar(&download)?;
    let name = Path::new("to standard output");
    let copy = download.copy_to(&output, name, |bytes| bar.inc(bytes));
    let head = copy.await?;
    if ours.is_file() {
        output.sync_all().context("cannot sync standard output")?;
    }
    Ok((source, head))
}

fn progress_bar(download: &SnapshotDownload) -> anyhow::Result<ProgressBar> {
    let style = ProgressStyle::with_template("downloading {wide_bar} {bytes} of {total_bytes}")?;
    let bar = ProgressBar::new(download.head().map_or(0, |head| head.bytes));
    Ok(bar.with_style(style).with_finish(ProgressFinish::AndClear))
}

/// Returns the incarnation of a fresh snapshot from `source`. That is the quorum's incarnation from
/// before the download, provided that the node still reports it afterwards.
async fn incarnation(connection: &Connection, source: String) -> Option<String> {
    let view: QuorumResponse = connection.ask(Some(&source), "/quorum").await?;
    is_same_quorum(&view, &connection.first).then_some(view.incarnation)
}

/// Requests a snapshot from the node that responded first, and then from the other voters, because
/// a node that is cut off from the controller cannot take a fresh one. Also returns the URL of
/// the node that sends it.
async fn request(connection: &Connection) -> anyhow::Result<(String, SnapshotDownload)> {
    let Connection {
        client, url, first, ..
    } = connection;
    let mut source = url.clone();
    let mut result = client.snapshot_of(url).await;
    let is_denied = |error: &ClientError| {
        let problem = error.problem();
        problem.is_some_and(|problem| matches!(problem.status, 401 | 403))
    };
    if result.as_ref().is_err_and(|error| !is_denied(error)) {
        for other in connection.voter_urls().filter(|other| other != url) {
            if let Ok(download) = client.snapshot_of(&other).await {
                (source, result) = (other, Ok(download));
                break;
            }
        }
    }
    let download = result.with_context(|| format!("cannot take a snapshot at {url}"))?;
    let head = download.head();
    ensure!(
        head.is_none_or(|head| head.cluster_id == first.cluster_id),
        "the snapshot does not belong to cluster {}; check the members' advertised URLs",
        first.cluster_id
    );
    Ok((source, download))
}
