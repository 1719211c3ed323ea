//! The `kafka export` command: writes metadata directories that KRaft controllers start from.

mod source;

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use dmq_files::{path::expand, yaml};
use dmq_import::properties::{ControllerFiles, Login, NodeSettings};
use dmq_kafka::migrate::PARTITION_DIRECTORY;
use dmq_kafka::migrate::export::{self, Controller, Export, ExportError};
use dmq_log::{Disk as _, FileDisk, random_directory_id};
use dmq_metadata::{Image, ListenerName};
use dmq_runtime::config::{self, Sources, file_watcher};
use dmq_runtime::exit::{Exit, Failure};
use dmq_settings::table::{KAFKA_PORT, KAFKA_SASL_PLAIN_USERS_FILE, KAFKA_TOKENS_SECRET_KEY_FILE};

use self::source::Source;
use super::{PRIVATE_MODE, TEXT_BYTES_MAX, check_output, write_file};
use crate::cli::commands::print;
use crate::cli::{path, progress};

/// The checkpoint contains credentials and sensitive configs.
const DIRECTORY_MODE: u32 = 0o700;

#[derive(Clone, Debug, clap::Args)]
pub struct ExportArgs {
    /// Data directories (`<log-dir>/node-<id>`) of a majority of the stopped voters, or one backup
    /// file
    #[arg(required = true, value_name = "SOURCE", value_parser = path())]
    pub sources: Vec<PathBuf>,
    /// The new controllers, separated by commas
    #[arg(
        long,
        required = true,
        value_name = "ID@HOST:PORT",
        value_delimiter = ','
    )]
    pub controllers: Vec<Controller>,
    /// Name of the controllers' listener; defaults to the name that the brokers use now
    #[arg(long, value_name = "NAME", value_parser = listener_name)]
    pub listener_name: Option<ListenerName>,
    /// A node's configuration file, for the TLS, SASL, authorizer and session timeout in each
    /// controller's `controller.properties`
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub node_config: Option<PathBuf>,
    /// Directory to create, with a subdirectory `controller-<id>` for each controller
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub output: PathBuf,
    /// Accept a backup file, by stating that no broker has seen newer metadata. Brokers delete the
    /// topics that the backup lacks
    #[arg(long)]
    pub backup_is_latest: bool,
    /// Export from fewer than a majority of the voters, or before a recovery is confirmed. Brokers
    /// delete the topics that the exported state lacks
    #[arg(long)]
    pub force: bool,
}

/// Kafka ignores the case of listener names.
fn listener_name(text: &str) -> Result<ListenerName, String> {
    ListenerName::parse(&text.trim().to_ascii_uppercase()).map_err(|error| error.message)
}

/// Validates everything first, and then creates the output directory in one step.
pub(super) fn export(args: &ExportArgs) -> Result<(), Failure> {
    check_output("--output", &args.output, &args.sources)?;
    let node = args.node_config.as_deref().map(node_settings);
    let node = node.transpose()?.unwrap_or_default();
    let source = progress::during("1/2 reading snapshot and log", || Source::read(args))?;
    let image = &source.image;
    let current = image.kafka_voters().into_iter().next();
    let current = current.ok_or_else(|| Failure::new(Exit::DataDirectory, ExportError::NoKafka))?;
    if !source.risks.is_empty() && !args.force {
        let message = format!(
            "nothing was exported, because brokers delete every topic that the exported state \
             lacks:\n  - {}\nto accept that risk, add --force",
            source.risks.join("\n  - ")
        );
        return Err(Failure::new(Exit::DataDirectory, message));
    }
    let listener = args.listener_name.clone().unwrap_or(current.listener);
    let mut controllers = Vec::new();
    for controller in &args.controllers {
        let directory = random_directory_id(&FileDisk).map_err(Failure::failed)?;
        controllers.push((controller.clone(), directory));
    }
    let spare = Login::new(rand::random(), rand::random());
    let properties = ControllerFiles::new(image, &node, &listener, &args.controllers, &spare);
    let files = progress::during("2/2 writing the metadata directories", || {
        let files = Export::new(image, source.term, &listener, &controllers)
            .map_err(|error| Failure::new(Exit::Usage, error))?;
        let written = write(args, &files, &properties).map(|()| files);
        written.map_err(|error| {
            Failure::failed(format!("cannot write {}: {error}", args.output.display()))
        })
    })?;
    print_summary(args, &source, &files)?;
    if args.node_config.is_none() {
        print(
            "warning: without --node-config, controller.properties lacks the nodes' own settings: \
             TLS, SASL, super.users, allow.everyone.if.no.acl.found and broker.session.timeout.ms",
        )?;
    }
    print_list("to do before the controllers start:", &properties.to_do)?;
    print_next_steps(image)
}

/// Reads a node's configuration file, and the secrets that it names.
fn node_settings(file: &Path) -> Result<NodeSettings, Failure> {
    let usage = |reason: String| {
        let message = format!("--node-config={}: {reason}", file.display());
        Failure::new(Exit::Usage, message)
    };
    let values = config::given_values(&Sources {
        file: Some(file.to_owned()),
        ..Sources::default()
    })?;
    if !values.contains_key(KAFKA_PORT.path) {
        return Err(usage(format!(
            "it lacks `{KAFKA_PORT}`; add the `kafka.*` and `tls.kafka.*` settings that the nodes \
             get from flags or variables"
        )));
    }
    let mut node = NodeSettings {
        values,
        ..NodeSettings::default()
    };
    if let Some(path) = node.values.get(KAFKA_SASL_PLAIN_USERS_FILE.path) {
        let users = expand(path.trim()).and_then(|path| {
            let bytes = file_watcher::read(&path, TEXT_BYTES_MAX).map_err(|it| it.to_string())?;
            yaml::parse_secret::<Option<_>>(&bytes, "'user': 'password'")
        });
        let users = users.map_err(|reason| usage(format!("cannot read {path}: {reason}")))?;
        node.plain_users = users.unwrap_or_default();
    }
    if let Some(path) = node.values.get(KAFKA_TOKENS_SECRET_KEY_FILE.path) {
        let key = expand(path.trim()).and_then(|path| config::read_token_key(&path));
        node.token_key = Some(key.map_err(usage)?);
    }
    Ok(node)
}

fn write(args: &ExportArgs, files: &Export, properties: &ControllerFiles) -> io::Result<()> {
    let output = &std::path::absolute(&args.output)?;
    let parent = dmq_import::parent_of(output);
    let mut staging = tempfile::Builder::new()
        .suffix(".part")
        .permissions(Permissions::from_mode(DIRECTORY_MODE))
        .tempdir_in(parent)?;
    for (controller, (id, identity)) in args.controllers.iter().zip(&files.identities) {
        let name = format!("controller-{id}");
        let root = staging.path().join(&name);
        let partition = root.join(PARTITION_DIRECTORY);
        DirBuilder::new()
            .recursive(true)
            .mode(DIRECTORY_MODE)
            .create(&partition)?;
        let checkpoint = partition.join(files.checkpoint_name());
        write_file(&checkpoint, PRIVATE_MODE, &files.checkpoint)?;
        let settings = properties.of(controller, &output.join(name));
        for (name, text) in [("meta", identity), ("controller", &settings)] {
            let file = root.join(format!("{name}.properties"));
            write_file(&file, PRIVATE_MODE, text.as_bytes())?;
        }
    }
    FileDisk.sync_dir(staging.path())?;
    // This fails if a file, or a directory with contents, has appeared in the meantime.
    fs::rename(staging.path(), output)?;
    staging.disable_cleanup(true);
    FileDisk.sync_dir(parent)
}

fn print_summary(args: &ExportArgs, source: &Source, files: &Export) -> Result<(), Failure> {
    let (image, counts) = (&source.image, source.image.counts());
    print(format_args!(
        "{}: exported cluster {} from {}",
        args.output.display(),
        image.cluster_id(),
        source.path.display()
    ))?;
    print(format_args!(
        "  topics: {}, partitions: {} ({} offline, {} being reassigned), brokers: {}",
        counts.topics,
        counts.partitions,
        counts.offline_partitions,
        image.moving_partitions().count(),
        image.brokers().count()
    ))?;
    print(format_args!(
        "  ACLs: {}, SCRAM credentials: {}, quotas: {}",
        image.acls().count(),
        image.scram_credentials().count(),
        image.quotas().count()
    ))?;
    let features = image.kafka_features();
    let features: Vec<String> = features
        .map(|(it, level)| format!("{it}={level}"))
        .collect();
    print(format_args!("  features: {}", features.join(", ")))?;
    print(format_args!(
        "  KRaft continues at offset {} in epoch {}, with producer IDs from {}",
        files.offset, files.epoch, files.next_producer_id
    ))?;
    print_list("risks accepted with --force:", &source.risks)?;
    print_list("not carried over:", &export::left_behind(image))
}

fn print_list(heading: &str, items: &[String]) -> Result<(), Failure> {
    if items.is_empty() {
        return Ok(());
    }
    print(format_args!("{heading}\n  - {}", items.join("\n  - ")))
}

fn print_next_steps(image: &Image) -> Result<(), Failure> {
    let voters = image.kafka_voters();
    let addresses = voters.iter().map(|it| format!("{}:{}", it.host, it.port));
    print(format_args!(
        "next:\n  1. copy each directory to its controller, make Kafka's user its owner, and \
         correct log.dirs in its controller.properties; do not run `kafka-storage.sh format`\n  2. start the controllers, with \
         the Kafka version of the newest broker\n  3. restart the brokers only if their \
         configuration lists none of the new addresses (the nodes were at {})\n  4. never start \
         the nodes from their old data again; to return, use `dmq-metadata kafka import`",
        addresses.collect::<Vec<_>>().join(", ")
    ))
}
