//! The `kafka rebuild` command, which converts the brokers' copies of the metadata log to a backup,
//! and `kafka receive`, which brings that backup into a pod.

use std::io;
use std::path::{Path, PathBuf};

use dmq_import::{Rebuild, parent_of, read_backup};
use dmq_log::{Disk as _, FileDisk};
use dmq_metadata::ClusterId;
use dmq_replica::Backup;
use dmq_runtime::exit::{Exit, Failure};

use super::{check_output, unusable, write};
use crate::cli::commands::print;
use crate::cli::{path, progress};

#[derive(Clone, Debug, clap::Args)]
pub struct RebuildArgs {
    /// Metadata directories (`metadata.log.dir`) of the brokers, or copies of them. Give those of
    /// all brokers, taken after the last node has stopped
    #[arg(required = true, value_name = "DIR", value_parser = path())]
    pub directories: Vec<PathBuf>,
    /// The quorum's latest backup, for the settings that brokers are never sent
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub backup: Option<PathBuf>,
    /// Backup file to create
    #[arg(long, value_name = "FILE", value_parser = path(), required_unless_present = "dry_run")]
    pub output: Option<PathBuf>,
    /// Report what would be rebuilt, without writing anything
    #[arg(long)]
    pub dry_run: bool,
    /// Continue the history that this broker has followed. Required if there are several
    #[arg(long, value_name = "ID")]
    pub from_broker: Option<u32>,
    /// Offset that was added to node IDs in Kafka's protocol; defaults to the backup's, or to 9000
    /// if the nodes' Kafka IDs fit that
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    #[arg(value_parser = clap::value_parser!(i32).range(-1..=2_000_000_000))]
    pub node_id_base: Option<i32>,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ReceiveArgs {
    /// Backup file to create or replace
    #[arg(value_parser = path())]
    pub file: PathBuf,
}

/// Reports what the brokers have, and writes the backup.
pub(super) fn rebuild(args: &RebuildArgs) -> Result<(), Failure> {
    if let Some(output) = &args.output {
        check_output("--output", output, &args.directories)?;
    }
    let line = progress::step("1/2 reading the brokers' logs");
    let backup = args.backup.as_deref().map(read_backup).transpose();
    let backup = backup.map_err(unusable)?.map(Backup::into_image);
    let rebuild = Rebuild {
        directories: &args.directories,
        backup: backup.as_ref(),
        from_broker: args.from_broker,
        id_base: args.node_id_base,
        level_max: None,
    };
    let rebuilt = rebuild.run().map_err(unusable)?;
    drop((backup, line));
    print(&rebuilt.report)?;
    let Some(output) = args.output.as_ref().filter(|_| !args.dry_run) else {
        return print("dry run: the quorum can be rebuilt; nothing was written");
    };
    let cluster_id = rebuilt.cluster.image.cluster_id().clone();
    write("2/2 writing the backup", output, rebuilt.cluster)?;
    print(next_steps(output, &cluster_id))
}

fn next_steps(output: &Path, cluster: &ClusterId) -> String {
    let output = output.display();
    format!(
        "next: leave the brokers running, and keep this file private, because it has credentials\n  \
         1. stop all nodes, and move aside any data directories that still exist\n  \
         2. on every node: dmq-metadata restore --config FILE --node-id N --all-nodes {output}\n  \
         3. start the nodes, at addresses that the brokers know\n  \
         4. once `dmqctl kafka status` lists no broker as held or unchecked, or advises it: \
         dmqctl kafka confirm-recovery --force-cluster-id={cluster}\n  \
         5. take a backup of the quorum, and delete this file"
    )
}

/// Stores the file only if it is whole and this version can restore it. It does not load the state,
/// because it shares the memory limit of a running node.
pub(super) fn receive(args: &ReceiveArgs) -> Result<(), Failure> {
    let file = &args.file;
    let failed = |error: io::Error| Failure::failed(format!("{}: {error}", file.display()));
    let mut part = tempfile::NamedTempFile::new_in(parent_of(file)).map_err(failed)?;
    io::copy(&mut io::stdin().lock(), &mut part).map_err(failed)?;
    part.as_file().sync_all().map_err(failed)?;
    let verified = Backup::verify(&FileDisk, part.path());
    verified.map_err(|error| Failure::new(Exit::DataDirectory, error))?;
    part.persist(file).map_err(|error| failed(error.error))?;
    FileDisk.sync_dir(parent_of(file)).map_err(failed)
}
