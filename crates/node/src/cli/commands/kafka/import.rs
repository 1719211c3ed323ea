//! The `kafka import` command: converts a KRaft controller's metadata directory to a backup.

mod properties;
mod report;

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use dmq_import::{DEFAULT_ID_BASE, Directory, Error, contents, same_cluster};
use dmq_kafka::migrate::import::Options;
use dmq_runtime::exit::{Exit, Failure};
use rustix::process::{Flock, FlockType, fcntl_getlk};

use self::properties::Settings;
use super::{check_output, unusable, write};
use crate::cli::commands::print;
use crate::cli::{path, progress};

#[derive(Clone, Debug, clap::Args)]
pub struct ImportArgs {
    /// Metadata directories (`metadata.log.dir`) of the stopped controllers. Give those of all
    /// controllers, or at least a majority; the most up-to-date one is used
    #[arg(required = true, value_name = "DIR", value_parser = path())]
    pub directories: Vec<PathBuf>,
    /// Backup file to create
    #[arg(long, value_name = "FILE", value_parser = path())]
    #[arg(required_unless_present_any = ["dry_run", "node_config"])]
    pub output: Option<PathBuf>,
    /// A controller's `controller.properties`, whose settings are carried over or translated
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub properties: Option<PathBuf>,
    /// Node configuration to create from the properties. The users of SASL PLAIN get a file beside
    /// it
    #[arg(long, value_name = "FILE", value_parser = path(), requires = "properties")]
    pub node_config: Option<PathBuf>,
    /// Import although this key of the properties is a blocker. `PREFIX.*` accepts unknown keys.
    /// Can be repeated
    #[arg(long, value_name = "KEY", requires = "properties")]
    pub ignore_property: Vec<String>,
    /// Report what would be imported, without writing anything
    #[arg(long)]
    pub dry_run: bool,
    /// Cluster-wide `min.insync.replicas`, which overrides the brokers' own files. Required if the
    /// cluster has none
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=32_767))]
    pub min_insync_replicas: Option<u32>,
    /// Offset added to node IDs in Kafka's protocol. It replaces `kafka.node-id-base`, and cannot
    /// be changed later. Defaults to the one that keeps the voters' IDs with --properties, and
    /// otherwise to 9000
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    #[arg(value_parser = clap::value_parser!(i32).range(-1..=2_000_000_000))]
    pub node_id_base: Option<i32>,
}

/// Reads the most up-to-date directory, reports what it has, and writes the backup.
pub(super) fn import(args: &ImportArgs) -> Result<(), Failure> {
    let sources = args.directories.iter().map(|path| open_stopped(path));
    let sources = sources.collect::<Result<Vec<_>, _>>().map_err(unusable)?;
    for (flag, output) in [
        ("--output", &args.output),
        ("--node-config", &args.node_config),
    ] {
        if let Some(output) = output {
            check_output(flag, output, sources.iter().map(|it| &it.root))?;
        }
    }
    let file = args.properties.as_deref().map(properties::read);
    let file = file.transpose()?;
    let cluster_id = same_cluster(&sources).map_err(unusable)?;
    let source = most_up_to_date(&sources)?;
    let replay = source.replay(&progress::bytes("1/3 reading the log", source.bytes()));
    let mut replay = replay.map_err(unusable)?;
    let voters = match replay.voters() {
        listed if listed.is_empty() => source.static_voters.clone(),
        listed => listed,
    };
    print(report::origin(source, replay.position(), &sources, &voters))?;
    let settings =
        file.map(|file| Settings::new(args, &file, &cluster_id, &replay.overview(), &voters));
    let settings = settings.transpose()?;
    let (mut id_base, mut blockers) = (args.node_id_base, String::new());
    if let Some(settings) = &settings {
        print(settings.report())?;
        replay.set_static_configs(settings.translation.configs.clone());
        (id_base, blockers) = (settings.translation.id_base, settings.blockers());
    }
    let options = Options {
        cluster_id,
        epoch: sources.iter().map(|it| it.epoch).max().unwrap_or_default(),
        id_base: id_base.unwrap_or(DEFAULT_ID_BASE),
        min_insync_replicas: args.min_insync_replicas,
    };
    let imported = progress::during("2/3 converting the metadata", || replay.finish(&options));
    let imported = match imported {
        Ok(imported) if blockers.is_empty() => imported,
        other => {
            let problems = other.err().unwrap_or_default();
            let message =
                format!("cannot import the cluster, and nothing was written:{blockers}{problems}");
            return Err(Failure::new(Exit::DataDirectory, message));
        }
    };
    print(contents(&imported))?;
    if settings.is_none() {
        print(report::without_properties(&imported.image, &voters))?;
    }
    print(report::reminders(&imported.image, &voters))?;
    if args.dry_run {
        return print("dry run: the cluster can be imported; nothing was written");
    }
    settings.as_ref().map_or(Ok(()), Settings::write)?;
    let Some(output) = &args.output else {
        return Ok(());
    };
    write("3/3 writing the backup", output, imported)?;
    print(report::next_steps(output, &options.cluster_id))
}

/// Returns the directory that KRaft would elect. If a majority is given, it has every committed
/// record.
fn most_up_to_date(sources: &[Directory]) -> Result<&Directory, Failure> {
    let Some((first, others)) = sources.split_first() else {
        return Err(Failure::new(Exit::Usage, "no directory was given"));
    };
    let mut nodes = BTreeSet::new();
    if let Some(again) = sources.iter().find(|it| !nodes.insert(it.meta.node_id)) {
        let (path, node) = (again.root.display(), again.meta.node_id);
        let message = format!("{path} is a second directory of node {node}; give each node once");
        return Err(Failure::new(Exit::DataDirectory, message));
    }
    if others.is_empty() {
        return Ok(first);
    }
    let _line = progress::step("1/3 comparing the logs");
    let mut best = (first, first.scan(drop).map_err(unusable)?);
    for other in others {
        let position = other.scan(drop).map_err(unusable)?;
        if position > best.1 {
            best = (other, position);
        }
    }
    Ok(best.0)
}

/// Opens a directory, unless its controller is running. It is opened again after that check, in
/// case the controller wrote more before it stopped.
fn open_stopped(path: &Path) -> Result<Directory, Error> {
    check_stopped(&Directory::open(path)?.root)?;
    Directory::open(path)
}

/// Kafka holds a POSIX lock on `.lock` while it runs. `F_GETLK` tests for it without taking it.
fn check_stopped(root: &Path) -> Result<(), Error> {
    let path = root.join(".lock");
    let file = match File::open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        file => file.map_err(|error| Error::at(&path, error))?,
    };
    let holder = fcntl_getlk(&file, &Flock::from(FlockType::ReadLock));
    let holder =
        holder.map_err(|error| Error::at(&path, format!("cannot test the lock: {error}")))?;
    if holder.is_some() {
        let reason = "the controller is still running; stop all controllers first. For a dry run, \
                      you can use a copy of the directory";
        return Err(Error::at(root, reason));
    }
    Ok(())
}
