//! The `kafka import` command: converts a KRaft controller's metadata directory to a backup.

mod report;
mod source;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use dmq_kafka::migrate::import::{ImportedCluster, Options};
use dmq_log::{Disk as _, FileDisk};
use dmq_replica::Backup;
use dmq_runtime::exit::{Exit, Failure};

use self::source::Source;
use super::{check_output, directory_of};
use crate::cli::commands::backup::print_summary;
use crate::cli::commands::print;
use crate::cli::{path, progress};

#[derive(Clone, Debug, clap::Args)]
pub struct ImportArgs {
    /// Metadata directories (`metadata.log.dir`) of the stopped controllers. Give those of all
    /// controllers, or at least a majority; the most up-to-date one is used
    #[arg(required = true, value_name = "DIR", value_parser = path())]
    pub directories: Vec<PathBuf>,
    /// Backup file to create
    #[arg(long, value_name = "FILE", value_parser = path(), required_unless_present = "dry_run")]
    pub output: Option<PathBuf>,
    /// Report what would be imported, without writing anything
    #[arg(long)]
    pub dry_run: bool,
    /// Cluster-wide `min.insync.replicas`, which overrides the brokers' own files. Required if the
    /// cluster has none
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=32_767))]
    pub min_insync_replicas: Option<u32>,
    /// Offset added to node IDs in Kafka's protocol. It replaces `kafka.node-id-base`, and cannot
    /// be changed later
    #[arg(long, value_name = "N", default_value_t = 9000)]
    #[arg(value_parser = clap::value_parser!(u32).range(0..=2_000_000_000))]
    pub node_id_base: u32,
}

/// Reads the most up-to-date directory, reports what it has, and writes the backup.
pub(super) fn import(args: &ImportArgs) -> Result<(), Failure> {
    let sources = args.directories.iter().map(|path| Source::open(path));
    let sources = sources.collect::<Result<Vec<_>, _>>()?;
    if let Some(output) = &args.output {
        check_output(output, sources.iter().map(|it| &it.root))?;
    }
    let source = most_up_to_date(&sources)?;
    let replay = source.replay()?;
    let voters = match replay.voters() {
        listed if listed.is_empty() => source.static_voters.clone(),
        listed => listed.clone(),
    };
    print(report::origin(source, replay.position(), &sources, &voters))?;
    let options = Options {
        cluster_id: source.meta.cluster_id.clone(),
        epoch: sources.iter().map(|it| it.epoch).max().unwrap_or_default(),
        id_base: args.node_id_base,
        min_insync_replicas: args.min_insync_replicas,
    };
    let imported = progress::during("2/4 converting the metadata", || replay.finish(&options));
    let imported = imported.map_err(|problems| {
        let message = format!("cannot import the cluster, and nothing was written:{problems}");
        Failure::new(Exit::DataDirectory, message)
    })?;
    print(report::contents(&imported))?;
    print(report::reminders(&imported.image, &voters))?;
    let Some(output) = args.output.as_ref().filter(|_| !args.dry_run) else {
        return print("dry run: the cluster can be imported; nothing was written");
    };
    print_summary(output, &write(output, imported)?)?;
    print(report::next_steps(output, &options.cluster_id))
}

/// Returns the directory that KRaft would elect. If a majority is given, it has every committed
/// record.
fn most_up_to_date(sources: &[Source]) -> Result<&Source, Failure> {
    let Some((first, others)) = sources.split_first() else {
        return Err(Failure::new(Exit::Usage, "no directory was given"));
    };
    let cluster = &first.meta.cluster_id;
    if let Some(other) = others.iter().find(|it| it.meta.cluster_id != *cluster) {
        let message = format!(
            "{} belongs to cluster {cluster}, but {} belongs to cluster {}",
            first.root.display(),
            other.root.display(),
            other.meta.cluster_id
        );
        return Err(Failure::new(Exit::DataDirectory, message));
    }
    let mut nodes = BTreeSet::new();
    if let Some(again) = sources.iter().find(|it| !nodes.insert(it.meta.node_id)) {
        let (path, node) = (again.root.display(), again.meta.node_id);
        let message = format!("{path} is a second directory of node {node}; give each node once");
        return Err(Failure::new(Exit::DataDirectory, message));
    }
    if others.is_empty() {
        return Ok(first);
    }
    let mut best = (first, first.scan()?);
    for other in others {
        let position = other.scan()?;
        if position > best.1 {
            best = (other, position);
        }
    }
    Ok(best.0)
}

/// Writes a temporary file that only the user can read, verifies it, and renames it into place.
fn write(output: &Path, imported: ImportedCluster) -> Result<Backup, Failure> {
    let failed =
        |error: io::Error| Failure::failed(format!("cannot write {}: {error}", output.display()));
    let directory = directory_of(output);
    let part = tempfile::Builder::new()
        .suffix(".part")
        .tempfile_in(directory);
    let part = part.map_err(failed)?;
    progress::during("3/4 writing the backup", || {
        Backup::write_imported(&imported.image, imported.term, part.as_file())?;
        part.as_file().sync_all()
    })
    .map_err(failed)?;
    // The verification loads a second image, which reuses this one's memory.
    drop(imported);
    let backup = progress::during("4/4 verifying the backup", || {
        Backup::read(&FileDisk, part.path())
    })
    .map_err(Failure::failed)?;
    let placed = part.persist_noclobber(output);
    placed.map_err(|error| failed(error.error))?;
    FileDisk.sync_dir(directory).map_err(failed)?;
    Ok(backup)
}
