//! Node configuration, merged from a YAML file, environment variables and flags. Flags override the
//! environment, which overrides the file.

mod bind;
mod brokers;
mod environment;
mod error;
pub mod file_watcher;
mod identity;
mod kafka;
mod load;
mod log_level;
mod memory;
mod memory_limit;
mod node_id;
mod open_ports;
mod secret_file;
mod sources;
mod tls;
mod tokens;
mod validate;
mod values;
mod warnings;

use std::net::Ipv6Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use dmq_metadata::{ClusterId, NodeId};

pub use bind::Bind;
pub use brokers::{BrokerLogin, BrokerTls, BrokersConfig};
pub use dmq_health::OpenPort;
pub use environment::{Ignored, ignored_variables};
pub use error::{ConfigError, Origin};
pub use file_watcher::Reloads;
pub use identity::{IdentityConfig, RestoreConfig};
pub use kafka::{KafkaConfig, KafkaEndpoint};
pub use load::{given_values, load, of_text, redact_misplaced};
pub use memory::MemoryConfig;
pub(crate) use secret_file::read_secret;
pub use sources::Sources;
pub use tls::{TlsFile, TlsFiles};
pub use tokens::{TokensConfig, read_token_key};
pub(crate) use values::{is_host, without_brackets};

/// Duration of one Raft tick. All Raft timings are rounded to a multiple of it.
pub const TICK: Duration = Duration::from_millis(10);

/// A node's validated configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// `dmq.kraft.node-id`, or `dmq.kraft.node-id-base` + `dmq.kraft.pod-index` + 1. Always at
    /// least 1.
    pub node_id: NodeId,
    /// `dmq.kraft.cluster.id`. `--bootstrap` formats with it; afterwards it must match the data
    /// directory.
    pub cluster_id: Option<ClusterId>,
    /// The quorum's address book (`dmq.kraft.cluster.nodes`), which always includes this node.
    pub nodes: Vec<NodeAddress>,
    pub raft: RaftConfig,
    /// The state budget (`dmq.kraft.state-budget-bytes`) and the process's memory limit.
    pub memory: MemoryConfig,
    pub server: ServerConfig,
    /// Separate port for health checks and metrics. If `None`, they are served on the REST port.
    pub management_port: Option<u16>,
    /// TLS between peers (`tls.peers.*`), or `None` for plaintext.
    pub peer_tls: Option<TlsConfig>,
    /// TLS on the REST and controller ports (`tls.server.*`), or `None` for plaintext.
    pub server_tls: Option<TlsConfig>,
    /// TLS on the management port (`tls.management.*`), or `None` for plaintext.
    pub management_tls: Option<TlsConfig>,
    /// One of `sqlite:` (a file in the data directory), `sqlite:/path` or `postgres://...`.
    pub store_url: String,
    /// `store.user` and `store.password-file`, which keep secrets out of `store.url`.
    pub store_credentials: dmq_store::Credentials,
    /// A broker that sends no heartbeat for this long is fenced.
    pub broker_session_timeout: Duration,
    /// Java compatibility settings (`compat.*`), or `None` if Java brokers and clients are not
    /// served.
    pub java: Option<JavaConfig>,
    /// The listener for Apache Kafka brokers, or `None` unless `kafka.port` is set.
    pub kafka: Option<KafkaConfig>,
    /// Whether the node may start with [open ports](Self::open_ports).
    pub insecure: bool,
    /// File with the admin tokens. Without it, admin routes accept only loopback clients.
    pub admin_token_file: Option<PathBuf>,
    /// Accounts and their roles (`auth.file`). Without it, all non-admin routes are open to any
    /// client.
    pub accounts_file: Option<PathBuf>,
    /// Maximum rate of invalid tokens per client address.
    pub wrong_tokens_per_second: u64,
    pub log: LogConfig,
    /// The configuration file, if any. The address book is reloaded whenever it changes.
    pub file: Option<PathBuf>,
    /// Warnings about keys that are present but have no effect, logged at startup.
    pub warnings: Vec<String>,
}

/// An address book entry: the address on which a node listens for its peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeAddress {
    pub id: NodeId,
    /// Host name or IP address.
    pub host: String,
    /// gRPC port.
    pub port: u16,
}

impl NodeAddress {
    /// Returns `host:port`, with brackets around an IPv6 address.
    pub fn authority(&self) -> String {
        authority(&self.host, self.port)
    }
}

/// Raft timings and size limits (`dmq.kraft.raft.*`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftConfig {
    /// Each election uses a random timeout in `[t, 2t)`. At least three heartbeat intervals.
    pub election_timeout: Duration,
    pub heartbeat_interval: Duration,
    /// Parent of the data directory, `<log-dir>/node-<id>/`.
    pub log_dir: PathBuf,
    /// Minimum log growth that triggers a snapshot.
    pub snapshot_bytes: u64,
    /// Maximum time between snapshots.
    pub snapshot_interval: Duration,
    /// Number of log entries to retain before the latest snapshot.
    pub kept_entries: u64,
    /// An idle controller appends an empty entry after this long. `None` disables this.
    pub max_idle_interval: Option<Duration>,
}

/// REST server settings (`server.*`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerConfig {
    /// Bind address for all ports. Defaults to this node's host in the address book if that is a
    /// loopback address, and to all IPv4 and IPv6 addresses otherwise.
    pub host: Bind,
    /// REST port.
    pub port: u16,
    /// URL advertised to clients. Defaults to `http://<host>:<port>`, or `https` if TLS is
    /// required.
    pub advertised_url: String,
    /// Idle REST connections are closed after this long. The default exceeds the 60 s keep-alive of
    /// common proxies, so that they never reuse a closed connection.
    pub idle_timeout: Duration,
    /// Whether the web UI is served at `/`.
    pub has_page: bool,
    /// Number of changed rows kept in memory for `GET /changes`.
    pub kept_changes: usize,
    /// Optional port that forwards every request to the current controller.
    pub controller_port: Option<u16>,
}

/// Files needed when `compat.dmq-java` is enabled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JavaConfig {
    /// The Java brokers' `services.json`.
    pub services_file: PathBuf,
    /// Users of the Java client. Without this file, every login fails.
    pub users_file: Option<PathBuf>,
}

/// TLS settings for one port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsConfig {
    /// Whether plaintext connections are rejected.
    pub is_required: bool,
    pub files: TlsFiles,
}

/// Logging settings (`log.*`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    pub format: LogFormat,
    /// A filter in the syntax of `tracing`'s `EnvFilter`.
    pub level: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// One human-readable line per event.
    Human,
    /// One JSON object per event.
    Json,
}

impl Config {
    /// Returns this node's address book entry, which validation guarantees to exist.
    pub fn own(&self) -> &NodeAddress {
        own_entry(&self.nodes, self.node_id).unwrap_or(&self.nodes[0])
    }

    /// Returns the TLS settings of the Kafka listener, or `None` if it is disabled or plaintext.
    pub fn kafka_tls(&self) -> Option<&TlsConfig> {
        self.kafka.as_ref()?.tls.as_ref()
    }

    /// Returns how to connect to the Kafka brokers, or `None` if that is off.
    pub fn brokers(&self) -> Option<&BrokersConfig> {
        self.kafka.as_ref()?.brokers.as_ref()
    }

    /// Returns the file with the Kafka listener's PLAIN users, if it is in use.
    pub fn plain_users_file(&self) -> Option<&Path> {
        self.kafka.as_ref()?.plain_users_file.as_deref()
    }

    /// Returns this node's data directory.
    pub fn node_dir(&self) -> PathBuf {
        node_dir(&self.raft.log_dir, self.node_id)
    }

    /// Returns the hosts under which the configuration expects clients to reach the quorum.
    pub fn hosts(&self) -> Vec<String> {
        let url = self.server.advertised_url.parse::<http::Uri>().ok();
        let advertised = url.as_ref().and_then(http::Uri::host);
        let nodes = self.nodes.iter().map(|node| node.host.as_str());
        nodes.chain(advertised).map(str::to_owned).collect()
    }

    /// Whether other machines can reach the node.
    pub fn listens_beyond_loopback(&self) -> bool {
        !self.server.host.is_loopback()
    }
}

/// Returns the data directory `<log-dir>/node-<id>`.
pub fn node_dir(log_dir: &Path, node: NodeId) -> PathBuf {
    log_dir.join(format!("node-{}", node.0))
}

/// Formats `host:port`, with brackets around an IPv6 address.
pub fn authority(host: &str, port: u16) -> String {
    match host.parse::<Ipv6Addr>() {
        Ok(address) => format!("[{address}]:{port}"),
        Err(_) => format!("{host}:{port}"),
    }
}

fn own_entry(nodes: &[NodeAddress], id: NodeId) -> Option<&NodeAddress> {
    nodes.iter().find(|node| node.id == id)
}

#[cfg(test)]
mod tests;
