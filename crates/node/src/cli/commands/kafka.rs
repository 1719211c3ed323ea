//! The `kafka` commands, which move a cluster between KRaft controllers and the quorum, and
//! rebuild the quorum from its brokers.

mod certificates;
mod export;
mod import;
mod rebuild;

use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use dmq_import::{parent_of, write_backup};
use dmq_kafka::migrate::import::ImportedCluster;
use dmq_log::{Disk as _, FileDisk};
use dmq_runtime::exit::{Exit, Failure};

use super::backup::print_summary;
use crate::cli::progress;

/// The limit of a properties file, and of a file of users.
const TEXT_BYTES_MAX: u32 = 1 << 20;
/// The mode of a file with credentials or sensitive configs.
const PRIVATE_MODE: u32 = 0o600;

#[derive(Clone, Debug, clap::Subcommand)]
pub enum KafkaCommand {
    /// Check that the keystores of a KRaft cluster work with the quorum, and convert them to PEM
    CheckCertificates(certificates::CheckArgs),
    /// Convert the metadata directory of a stopped KRaft controller to a backup for `restore`
    Import(import::ImportArgs),
    /// Write metadata directories that KRaft controllers start from
    Export(export::ExportArgs),
    /// Convert the metadata directories of brokers, running or stopped, to a backup for `restore`
    Rebuild(rebuild::RebuildArgs),
    /// Verify a backup from standard input, and store it. Used by `kubectl dmq kafka rebuild`
    Receive(rebuild::ReceiveArgs),
}

pub fn kafka(command: &KafkaCommand) -> Result<(), Failure> {
    match command {
        KafkaCommand::CheckCertificates(args) => certificates::check(args),
        KafkaCommand::Import(args) => import::import(args),
        KafkaCommand::Export(args) => export::export(args),
        KafkaCommand::Rebuild(args) => rebuild::rebuild(args),
        KafkaCommand::Receive(args) => rebuild::receive(args),
    }
}

#[allow(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn unusable(error: dmq_import::Error) -> Failure {
    Failure::new(Exit::DataDirectory, error)
}

/// Writes the backup as the progress step `step`, and prints its summary.
fn write(step: &'static str, output: &Path, cluster: ImportedCluster) -> Result<(), Failure> {
    let backup = progress::during(step, || write_backup(output, cluster));
    print_summary(output, &backup.map_err(Failure::failed)?)
}

/// Creates a file that must not exist yet.
fn write_file(path: &Path, mode: u32, bytes: &[u8]) -> io::Result<()> {
    let mut options = File::options();
    let mut file = options.write(true).create_new(true).mode(mode).open(path)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    FileDisk.sync_dir(parent_of(path))
}

/// Fails before the slow part if `output` cannot be created, or would modify one of the sources.
fn check_output(
    flag: &str,
    output: &Path,
    sources: impl IntoIterator<Item = impl AsRef<Path>>,
) -> Result<(), Failure> {
    let usage = |reason: &str| {
        let message = format!("{flag}={}: {reason}", output.display());
        Failure::new(Exit::Usage, message)
    };
    if output.symlink_metadata().is_ok() {
        return Err(usage("it already exists; choose another name"));
    }
    let directory = parent_of(output).canonicalize();
    let directory = directory.map_err(|error| usage(&format!("invalid directory: {error}")))?;
    let sources = sources.into_iter();
    let mut sources = sources.filter_map(|source| source.as_ref().canonicalize().ok());
    if sources.any(|source| directory.starts_with(source)) {
        return Err(usage("it must be outside the source directories"));
    }
    Ok(())
}
