//! Options for `cargo xtask bench`. The benchmarks themselves are in `dmq-bench`, because the load
//! generators have many dependencies that no other command needs.

mod kafka_fault;

use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;

use anyhow::Context as _;
use clap::builder::ArgPredicate;
use clap::{Args, Subcommand, ValueEnum};

use dmq_testenv::workspace::{SERVER_BINARY, build_static};

pub use self::kafka_fault::KafkaFault;

/// Cargo features enabled in the production server.
pub const SERVER_FEATURES: &str = "--features=dmq-node/jemalloc";

/// The package and binary that contain the load generators.
const GENERATORS: &str = "dmq-bench";

/// The number of partitions, or etcd keys, that the workloads use. Each client updates a disjoint
/// subset.
pub const PARTITIONS: u16 = 1_000;

/// Options for the benchmarks.
#[derive(Debug, Args)]
pub struct Options {
    /// Server binary to benchmark. Defaults to the same build as the container image.
    #[arg(long, global = true, value_name = "PROGRAM", value_parser = existing_file)]
    pub server: Option<PathBuf>,
    /// The benchmark to run.
    #[command(subcommand)]
    pub command: Command,
}

/// The available benchmarks.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Compare throughput, latency and CPU time of writes and linearizable reads with a three-node
    /// etcd.
    ///
    /// Takes about 20 minutes with the default options. See docs/development/benchmarking.md for
    /// how to reproduce the published results.
    Quorum(QuorumOptions),
    /// Compare write downtime with a three-node etcd when the controller is killed or stopped.
    Failover(FailoverOptions),
    /// Measure memory use, startup time and write latency during snapshots, with up to a million
    /// partitions.
    Scale(ScaleOptions),
    /// Compare with three KRaft controllers, using the same Apache Kafka brokers on both.
    ///
    /// Needs root, and takes about an hour on two cores with the default options.
    Kafka(KafkaOptions),
    /// Measure the time and peak memory of `kafka import` and `kafka rebuild`.
    Import(ImportOptions),
}

/// Options for the comparison with etcd.
#[derive(Debug, Args)]
pub struct QuorumOptions {
    /// Duration of each round, in seconds.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    pub seconds: u64,
    /// Number of rounds for each combination. The tables report the median.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..))]
    pub rounds: u16,
    /// Run all systems at once and alternate the load between them every second, so that noise on
    /// the host affects them equally.
    #[arg(long)]
    pub in_turns: bool,
    /// Client counts to test. Each client has one connection.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 16, 64, 256],
        value_parser = clap::value_parser!(u16).range(1..=i64::from(PARTITIONS)))]
    pub clients: Vec<u16>,
    /// Workloads to run.
    #[arg(long, visible_alias = "writes", value_enum, value_delimiter = ',', default_values_t = Workload::ALL)]
    pub workloads: Vec<Workload>,
    /// Systems and configurations to compare.
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = Side::ALL)]
    pub sides: Vec<Side>,
    /// Data directory, which should be on the disk under test.
    #[arg(long)]
    pub dir: Option<PathBuf>,
}

/// The operation that the clients perform.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Workload {
    /// Update partitions (etcd: overwrite keys).
    Update,
    /// Create topics (etcd: put new keys).
    Create,
    /// Read partitions linearizably (etcd: read keys). Only runs on `etcd` and `default`.
    Read,
}

impl Workload {
    const ALL: [Self; 3] = [Self::Update, Self::Create, Self::Read];
}

/// A system under test and its configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Side {
    /// etcd over gRPC.
    Etcd,
    /// DMQ Metadata with its defaults: REST, SQLite and `ack: projected`.
    Default,
    /// DMQ Metadata with `ack: applied`.
    Applied,
    /// DMQ Metadata with PostgreSQL and `ack: projected`.
    Postgres,
    /// DMQ Metadata with PostgreSQL and `ack: applied`.
    PostgresApplied,
    /// DMQ Metadata with its defaults, plus TLS for clients and peers.
    Tls,
}

impl Side {
    /// All sides, in the order of the result tables.
    pub const ALL: [Self; 6] = [
        Self::Etcd,
        Self::Default,
        Self::Applied,
        Self::Postgres,
        Self::PostgresApplied,
        Self::Tls,
    ];

    /// Whether the nodes write to a PostgreSQL server.
    pub const fn has_postgres(self) -> bool {
        matches!(self, Self::Postgres | Self::PostgresApplied)
    }
}

/// Options for the failover benchmark.
#[derive(Debug, Args)]
pub struct FailoverOptions {
    /// Number of times to kill the leader. It is also stopped gracefully the same number of times.
    #[arg(long, visible_alias = "rounds", default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..))]
    pub trials: u16,
    /// Skip etcd, which needs Go to build.
    #[arg(long)]
    pub without_etcd: bool,
    /// Data directory, which should be on the disk under test.
    #[arg(long)]
    pub dir: Option<PathBuf>,
}

/// Options for the scale benchmark.
#[derive(Debug, Args)]
pub struct ScaleOptions {
    /// Comma-separated topic counts to test. Each runs on a fresh quorum.
    #[arg(long, value_delimiter = ',', default_value = "100,1000,10000", value_parser = clap::value_parser!(u32).range(1..))]
    pub topics: Vec<u32>,
    /// Partitions per topic.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub partitions: u32,
    /// Number of clients. Each client has one connection.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=i64::from(PARTITIONS)))]
    pub clients: u16,
    /// How long to measure updates, in seconds, both with and without concurrent snapshots.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    pub seconds: u64,
    /// Data directory, which should be on the disk under test.
    #[arg(long)]
    pub dir: Option<PathBuf>,
}

/// Options for the import benchmark.
#[derive(Debug, Args)]
pub struct ImportOptions {
    /// Number of partitions to import.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    pub partitions: u32,
    /// Data directory, which should be on the disk under test.
    #[arg(long)]
    pub dir: Option<PathBuf>,
}

/// Options for the comparison with KRaft.
#[derive(Debug, Args)]
pub struct KafkaOptions {
    /// Comma-separated rows to measure.
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = KafkaRow::ALL,
        default_value_if("faults", ArgPredicate::IsPresent, "faults"))]
    pub rows: Vec<KafkaRow>,
    /// Run only these comma-separated faults, and no other rows unless `--rows` names them.
    #[arg(long, value_enum, value_delimiter = ',')]
    pub faults: Vec<KafkaFault>,
    /// Number of trials of each fault. With several, the table shows medians and ranges.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=100))]
    pub fault_trials: u16,
    /// Number of clusters on each side that share the faults. All run at the same time.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=8))]
    pub clusters: u32,
    /// Controllers to measure, in this order.
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = KafkaSide::ALL)]
    pub sides: Vec<KafkaSide>,
    /// Maximum number of trials for each row but `faults`, `memory`, `churn` and `create`.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=100))]
    pub trials: u16,
    /// Start no further trial once a row has run for this many seconds on one side.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub seconds: u64,
    /// How long a broker stays cut off or its disk hangs, in seconds.
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u64).range(15..=3_600))]
    pub fault_seconds: u64,
    /// Number of timed requests for `create`.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    pub requests: u16,
    /// Number of writes for `churn`, which is rounded up to a multiple of 1,500.
    #[arg(long, default_value_t = 300_000, value_parser = clap::value_parser!(u32).range(1..))]
    pub writes: u32,
    /// Number of partitions for `memory`, `catch-up` and `start`. Raised if `fencing` needs more.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(i32).range(1..=10_000_000))]
    pub partitions: i32,
    /// Number of partitions that the fenced broker leads.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(i32).range(100..=100_000))]
    pub leaders: i32,
    /// Number of simulated brokers, not counting those that are fenced.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(i32).range(3..=500))]
    pub brokers: i32,
    /// One-way delay between any two controllers or real brokers, in milliseconds.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=100))]
    pub delay_ms: u8,
    /// Data directory, which should be on the disk under test.
    #[arg(long)]
    pub dir: Option<PathBuf>,
}

/// A measurement in the comparison with KRaft.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum KafkaRow {
    /// What each kind of client sees during each of `--faults`.
    Faults,
    /// Time until a new broker has loaded the metadata and serves clients.
    CatchUp,
    /// Memory of an idle controller, without and with partitions.
    Memory,
    /// Memory of a controller after many writes that leave the amount of metadata unchanged.
    Churn,
    /// How long admin requests stall after the controller is killed.
    Stall,
    /// Latency of creating a topic through a broker.
    Create,
    /// Duration of a broker's controlled shutdown.
    Shutdown,
    /// Time from starting the controllers until they accept a write.
    Start,
    /// Time until all brokers have the leader changes of one fencing.
    Fencing,
}

impl KafkaRow {
    const ALL: [Self; 9] = [
        Self::Faults,
        Self::CatchUp,
        Self::Memory,
        Self::Churn,
        Self::Stall,
        Self::Create,
        Self::Shutdown,
        Self::Start,
        Self::Fencing,
    ];
}

/// The controllers under test.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum KafkaSide {
    /// Kafka's own controllers.
    Kraft,
    /// DMQ Metadata with its Kafka listener.
    Dmq,
}

impl KafkaSide {
    const ALL: [Self; 2] = [Self::Kraft, Self::Dmq];
}

/// Builds the load generators, and the server unless `--server` is given. Then replaces this
/// process with `dmq-bench`, which parses the same arguments.
pub fn run(options: &Options) -> anyhow::Result<()> {
    // Unoptimised load generators would be the bottleneck.
    let generators = build(GENERATORS, &["--package", GENERATORS])?;
    let mut command = std::process::Command::new(generators);
    // Skip the binary name and `bench`.
    command.args(std::env::args_os().skip(2));
    if options.server.is_none() {
        // Build separately, so that Cargo does not unify features with the load generators.
        command.arg("--server").arg(build(SERVER_BINARY, &[])?);
    }
    Err(command.exec().into())
}

fn build(binary: &str, arguments: &[&str]) -> anyhow::Result<PathBuf> {
    let mut built = build_static(&[arguments, &["--bin", binary]].concat())?;
    built
        .remove(binary)
        .with_context(|| format!("cargo did not build {binary}"))
}

/// Returns an absolute path, because a bare file name would be looked up in `PATH`.
fn existing_file(path: &str) -> Result<PathBuf, String> {
    let path = std::fs::canonicalize(path).map_err(|error| error.to_string())?;
    if path.is_file() {
        Ok(path)
    } else {
        Err("expected a file, found a directory".to_owned())
    }
}
