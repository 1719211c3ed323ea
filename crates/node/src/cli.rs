//! Command-line arguments. Every configuration key is also a flag of `serve`.

pub mod commands;
pub mod dev;
mod examples;
pub mod logging;
mod progress;

use std::path::PathBuf;

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Arg, ArgMatches, Args, Command, Parser, Subcommand};
use dmq_metadata::Incarnation;
use dmq_settings::table::{CLUSTER_ID, LOG_DIR, NODE_ID, NODE_ID_BASE, POD_INDEX, SETTINGS};
use dmq_settings::units::duration_in;
use dmq_settings::{Kind, Setting};

pub use self::examples::parse;

/// The DMQ metadata quorum.
#[derive(Debug, Parser)]
#[command(name = "dmq-metadata", version, about, max_term_width = 100)]
pub struct Cli {
    #[command(subcommand)]
    pub command: CliCommand,
}

#[derive(Debug, Subcommand)]
pub enum CliCommand {
    /// Run a local quorum for development, with one process per node and a live status view
    Dev(DevArgs),
    /// Run a node
    Serve(ServeArgs),
    /// Initialise an empty data directory with a node identity
    Format(FormatArgs),
    /// Rebuild the quorum from one stopped node after a majority is permanently lost
    Recover(RecoverArgs),
    /// Back up a running quorum to a file
    Backup(BackupArgs),
    /// Create a node's data directory from a backup, to start a new quorum
    Restore(RestoreArgs),
    /// Move a Kafka cluster between KRaft controllers and the quorum
    #[command(subcommand)]
    Kafka(commands::KafkaCommand),
    /// Generate a bearer token and its hash for `auth.file`
    Token(TokenArgs),
    /// Inspect the Raft log of a stopped node
    #[command(subcommand)]
    Log(LogCommand),
    /// Inspect snapshot files
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Print the OpenAPI document for the REST API
    Openapi,
}

#[derive(Clone, Debug, Args)]
pub struct DevArgs {
    /// Number of nodes: 1, 3, 5 or 7
    #[arg(long, default_value_t = 3, value_parser = quorum_size)]
    pub nodes: u32,
    /// Number of fake brokers to run, with IDs starting at 101
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(0..=50))]
    pub brokers: u32,
    /// Run three Apache Kafka brokers instead of fake ones. Needs Java 17, and either `KAFKA_HOME`
    /// or Maven
    #[arg(long, conflicts_with = "brokers")]
    pub kafka: bool,
    /// Directory for the nodes' data; with --kafka, the default is ./data/dev-kafka
    #[arg(long, default_value = "./data/dev", value_parser = path())]
    #[arg(default_value_if("kafka", "true", "./data/dev-kafka"))]
    pub data_dir: PathBuf,
    /// Delete the data of previous runs before starting
    #[arg(long)]
    pub fresh: bool,
    /// Start a PostgreSQL server and store each node's projection in its own database
    #[arg(long)]
    pub postgres: bool,
    /// REST port of node 1; the other nodes use the following ports
    #[arg(long, default_value_t = 8080, value_parser = clap::value_parser!(u16).range(1..=65000))]
    pub rest_port: u16,
    /// gRPC port of node 1; the other nodes use the following ports
    #[arg(long, default_value_t = 9093, value_parser = clap::value_parser!(u16).range(1..=65000))]
    pub grpc_port: u16,
    /// With --kafka, the controller port of node 1; the other nodes use the following ports
    #[arg(long, default_value_t = 9193, value_parser = clap::value_parser!(u16).range(1..=65000))]
    pub kafka_port: u16,
    /// With --kafka, the client port of broker 0; the other brokers use the following ports
    #[arg(long, default_value_t = 19_092, value_parser = clap::value_parser!(u16).range(1..=65000))]
    pub broker_port: u16,
    /// Election timeout in milliseconds, or with a unit such as 2s
    #[arg(long, default_value_t = 1000, value_parser = |text: &str| duration_in(text, 1))]
    pub election_timeout_ms: u64,
}

fn quorum_size(text: &str) -> Result<u32, String> {
    match text.parse() {
        Ok(nodes @ (1 | 3 | 5 | 7)) => Ok(nodes),
        _ => Err("a quorum must have 1, 3, 5 or 7 nodes".to_owned()),
    }
}

/// Parses a path and expands `~`, which shells leave alone in `--flag=~/path`.
fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| match path.to_str() {
        Some(text) => dmq_files::path::expand(text),
        None => Ok(path),
    })
}

#[derive(Clone, Debug, Args)]
pub struct ServeArgs {
    /// YAML configuration file; environment variables and flags override it
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub config: Option<PathBuf>,
    /// Format the data directory if it is empty, and initialise the quorum once all nodes are up
    /// and empty
    #[arg(long)]
    pub bootstrap: bool,
    /// Shut down gracefully when stdin closes, which means that the parent process has exited
    #[arg(long, hide = true)]
    pub stop_when_stdin_closes: bool,
    #[command(flatten)]
    pub keys: KeyFlags,
}

/// One flag for every configuration key: `--dmq.kraft.node-id=2`.
#[derive(Clone, Debug, Default)]
pub struct KeyFlags(pub Vec<(String, String)>);

impl Args for KeyFlags {
    fn augment_args(command: Command) -> Command {
        SETTINGS.iter().fold(command, |command, key| {
            let help = format!("{} [env: {}]", key.about(), key.environment_variable());
            let value_name = match key.kind {
                _ if key.unit_ms().is_some() => "DURATION",
                Kind::Number(..) | Kind::Signed(..) => "NUMBER",
                Kind::Nodes => "LIST",
                _ => "TEXT",
            };
            // The configuration rejects a former name, with an error that names the current one.
            let former = key.former().map(|former| {
                Arg::new(former.path)
                    .long(former.path)
                    .allow_hyphen_values(true)
                    .hide(true)
            });
            command.args(former).arg(
                Arg::new(key.path)
                    .long(key.path)
                    .value_name(value_name)
                    .help(help)
                    .allow_hyphen_values(true)
                    .help_heading("Configuration"),
            )
        })
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for KeyFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let pair = |key: Setting| {
            let text = matches.get_one::<String>(key.path)?;
            // An invalid duration is left to the configuration, whose error states the range.
            let number = key.unit_ms().and_then(|unit| duration_in(text, unit).ok());
            let value = number.map_or_else(|| text.clone(), |number| number.to_string());
            Some((key.path.to_owned(), value))
        };
        let former = SETTINGS.iter().filter_map(Setting::former);
        let keys = SETTINGS.iter().copied().chain(former);
        Ok(Self(keys.filter_map(pair).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Arguments of `format`, which also reads the configuration file and environment that `serve`
/// uses.
#[derive(Clone, Debug, Args)]
pub struct FormatArgs {
    /// YAML configuration file, as for `serve`; environment variables and flags override it
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub config: Option<PathBuf>,
    /// Node ID, starting at 1 [env: `DMQ_KRAFT_NODE_ID`]
    #[arg(
        long,
        alias = NODE_ID.path,
        value_name = "NUMBER",
        allow_hyphen_values = true
    )]
    pub node_id: Option<String>,
    /// Pod ordinal from which to derive the node ID, instead of --node-id [env:
    /// `DMQ_KRAFT_POD_INDEX`]
    #[arg(
        long,
        alias = POD_INDEX.path,
        value_name = "NUMBER",
        allow_hyphen_values = true
    )]
    pub pod_index: Option<String>,
    /// Offset added to the pod ordinal; default 0 [env: `DMQ_KRAFT_NODE_ID_BASE`]
    #[arg(
        long,
        alias = NODE_ID_BASE.path,
        value_name = "NUMBER",
        allow_hyphen_values = true
    )]
    pub node_id_base: Option<String>,
    /// Cluster ID [env: `DMQ_KRAFT_CLUSTER_ID`]
    #[arg(
        long,
        alias = CLUSTER_ID.path,
        value_name = "TEXT",
        allow_hyphen_values = true
    )]
    pub cluster_id: Option<String>,
    /// Parent of the data directory `node-<id>`; default ./data/raft-log [env:
    /// `DMQ_KRAFT_RAFT_LOG_DIR`]
    #[arg(
        long,
        alias = LOG_DIR.path,
        value_name = "TEXT",
        allow_hyphen_values = true
    )]
    pub log_dir: Option<String>,
    /// Incarnation of the quorum to join, as in `dmqctl quorum status -o json`; --join finds it
    #[arg(long, value_parser = incarnation, default_value = "1")]
    pub incarnation: Incarnation,
    /// Succeed without changes if the directory is already formatted with the same identity
    #[arg(long)]
    pub if_empty: bool,
    /// Get the incarnation from the running quorum, through the other nodes in the configuration
    #[arg(long, conflicts_with = "incarnation")]
    pub join: bool,
    /// With --join, move the stopped node's data directory aside and format a new one
    #[arg(long, requires = "join", conflicts_with_all = ["if_empty", "incarnation"])]
    pub replace: bool,
}

impl FormatArgs {
    /// Returns the configuration overrides as `(key, value)` pairs.
    pub fn keys(&self) -> Vec<(String, String)> {
        given(&[
            (NODE_ID, &self.node_id),
            (POD_INDEX, &self.pod_index),
            (NODE_ID_BASE, &self.node_id_base),
            (CLUSTER_ID, &self.cluster_id),
            (LOG_DIR, &self.log_dir),
        ])
    }
}

/// Selects the data directory that a command operates on, in the same way as `format`.
#[derive(Clone, Debug, Args)]
pub struct NodeArgs {
    /// YAML configuration file, as for `serve`; environment variables and flags override it
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub config: Option<PathBuf>,
    /// Node ID [env: `DMQ_KRAFT_NODE_ID`]
    #[arg(
        long,
        alias = NODE_ID.path,
        value_name = "NUMBER",
        allow_hyphen_values = true
    )]
    pub node_id: Option<String>,
    /// Parent of the data directory `node-<id>`; default ./data/raft-log [env:
    /// `DMQ_KRAFT_RAFT_LOG_DIR`]
    #[arg(
        long,
        alias = LOG_DIR.path,
        value_name = "TEXT",
        allow_hyphen_values = true
    )]
    pub log_dir: Option<String>,
}

impl NodeArgs {
    /// Returns the configuration overrides as `(key, value)` pairs.
    pub fn keys(&self) -> Vec<(String, String)> {
        given(&[(NODE_ID, &self.node_id), (LOG_DIR, &self.log_dir)])
    }
}

#[derive(Clone, Debug, Args)]
pub struct RecoverArgs {
    /// The surviving node.
    #[command(flatten)]
    pub node: NodeArgs,
    /// Confirm the recovery, which may lose writes, by giving the node's cluster ID. Without this
    /// flag, the command is a dry run
    #[arg(long, value_name = "CLUSTER ID", allow_hyphen_values = true)]
    pub force_cluster_id: Option<String>,
    /// Incarnation to start; defaults to the next number with a random nonce. A directory that
    /// already has this incarnation is left unchanged, so the command is safe to rerun
    #[arg(long, value_parser = incarnation)]
    pub incarnation: Option<Incarnation>,
}

#[derive(Clone, Debug, Args)]
pub struct BackupArgs {
    /// Backup file to write
    pub file: PathBuf,
    /// Address of any node's REST port, as a URL or as host:port
    #[arg(long, default_value = "http://localhost:8080")]
    pub url: String,
    /// File containing an admin token, which can also be set in `DMQ_TOKEN`; required unless the
    /// node is on this machine or accepts the client certificate
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub token_file: Option<PathBuf>,
    /// PEM file with the CAs to trust for HTTPS, instead of the system trust store
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub ca_file: Option<PathBuf>,
    /// PEM file with a client certificate, followed by any intermediates
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub cert_file: Option<PathBuf>,
    /// PEM file with the certificate's private key, unless --cert-file contains it
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub key_file: Option<PathBuf>,
    /// Overwrite the file if it exists
    #[arg(long)]
    pub force: bool,
}

#[derive(Clone, Debug, Args)]
pub struct TokenArgs {
    /// Write the token to this new file, which only its owner can read, and print only the hash
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub token_file: Option<PathBuf>,
}

#[derive(Clone, Debug, Args)]
pub struct RestoreArgs {
    /// Backup file to restore
    pub file: PathBuf,
    #[command(flatten)]
    pub node: NodeArgs,
    /// Use this when restoring the same file on every node; the nodes form a quorum once all are
    /// running. Without this flag, restore on one node only
    #[arg(long)]
    pub all_nodes: bool,
    /// Latest incarnation of the quorum, if it was restored or recovered after the backup was
    /// taken. Prevents its epochs from being reused. Always required if the quorum serves Kafka,
    /// unless the backup was written by `kafka import` or `kafka rebuild`
    #[arg(long, value_name = "INCARNATION", value_parser = incarnation)]
    pub last_incarnation: Option<Incarnation>,
    /// Start exactly this incarnation, and keep the node's old data directory next to the new one.
    /// A directory that already has this incarnation is left unchanged. Used by the operator
    #[arg(long, value_parser = incarnation, conflicts_with_all = ["all_nodes", "last_incarnation"])]
    pub incarnation: Option<Incarnation>,
    /// Also write the node's identity to this file as JSON
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub identity_file: Option<PathBuf>,
}

fn given(flags: &[(Setting, &Option<String>)]) -> Vec<(String, String)> {
    flags
        .iter()
        .filter_map(|(key, value)| Some((key.path.to_owned(), (*value).clone()?)))
        .collect()
}

fn incarnation(text: &str) -> Result<Incarnation, String> {
    dmq_runtime::identity::parse_incarnation(text)
}

#[derive(Clone, Debug, Subcommand)]
pub enum LogCommand {
    /// Verify every frame of the log; exits with code 3 if it is corrupt
    Verify(DirectoryArgs),
    /// Print the log, one line per record
    Dump(DirectoryArgs),
}

#[derive(Clone, Debug, Subcommand)]
pub enum SnapshotCommand {
    /// Print the contents of a snapshot file, or of the latest snapshot in a data directory
    Dump(DirectoryArgs),
}

#[derive(Clone, Debug, Args)]
pub struct DirectoryArgs {
    /// Data directory, `<log-dir>/node-<id>` (`snapshot dump` also accepts a snapshot file)
    pub path: PathBuf,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn duration_flags_accept_units_and_bare_numbers() {
        let words = ["ms", "seconds", "days", "timeout", "wait", "interval"];
        let (mut commands, mut checked) = (vec![Cli::command()], 0);
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands().cloned());
            for flag in command.get_arguments() {
                let name = flag.get_long().unwrap_or_default();
                if !flag.get_action().takes_values()
                    || !name.split('-').any(|it| words.contains(&it))
                {
                    continue;
                }
                let value = Arg::new("value").value_parser(flag.get_value_parser().clone());
                let parser = Command::new("test").arg(value);
                for text in ["90", "90s", "1m30s", "90000ms"] {
                    let parsed = parser.clone().try_get_matches_from(["test", text]);
                    assert!(parsed.is_ok(), "{command} --{name} {text}");
                }
                let key = SETTINGS.iter().find(|key| key.path == name);
                assert!(key.is_none_or(|key| key.unit_ms().is_some()), "{name}");
                checked += 1;
            }
        }
        assert!(checked > 9);
    }

    #[test]
    fn duration_is_converted_to_the_unit_of_its_key() {
        for (flag, expected) in [
            ("--broker.session-timeout-ms=1.5m", "90000"),
            ("--broker.session-timeout-ms=900", "900"),
            ("--kafka.quota-burst-seconds=2m", "120"),
            ("--kafka.quota-burst-seconds=1500ms", "1500ms"),
            ("--server.port=1s", "1s"),
        ] {
            let cli = Cli::try_parse_from(["dmq-metadata", "serve", flag]).unwrap();
            assert!(
                matches!(cli.command, CliCommand::Serve(it) if it.keys.0[0].1 == expected),
                "{flag}"
            );
        }
    }

    #[test]
    fn list_of_flags_is_up_to_date() {
        // The configuration keys have a page of their own.
        let is_key = |name: &str| SETTINGS.iter().any(|key| key.path == name);
        dmq_golden::check_commands(&Cli::command(), |name| !is_key(name));
    }

    #[test]
    fn flag_with_a_former_name_is_rejected_with_the_current_one() {
        use dmq_runtime::config::{Sources, load};
        let cli = Cli::parse_from(["dmq-metadata", "serve", "--kafka.sizes.listener=A"]);
        let CliCommand::Serve(args) = cli.command else {
            panic!("expected `serve`");
        };
        let sources = Sources {
            flags: args.keys.0,
            ..Sources::default()
        };
        let error = load(&sources).unwrap_err();
        assert_eq!(
            error.to_string(),
            "`kafka.sizes.listener` (flag --kafka.sizes.listener) was renamed; use \
             `kafka.brokers.listener`"
        );
    }
}
