//! The layout of a `dev` quorum: node IDs, ports, directories and the shared configuration file.

use std::fmt::Write as _;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener};
use std::path::{Path, PathBuf};

use dmq_runtime::exit::{Exit, Failure};

use crate::cli::DevArgs;

/// Number of brokers that `--kafka` runs.
pub(super) const KAFKA_BROKERS: u16 = 3;
/// Followed by the broker ID in the names of a Kafka broker's directory and files.
pub(super) const BROKER_PREFIX: &str = "kafka-broker-";
/// Short, so that the user sees the effect of a command.
const SIZES_INTERVAL_MS: u32 = 2000;

/// The layout of a local quorum.
#[derive(Clone, Debug)]
pub(super) struct Layout {
    /// Sorted by ID.
    pub(super) nodes: Vec<NodeLayout>,
    /// Client port of each Kafka broker, indexed by broker ID. Empty without `--kafka`.
    pub(super) broker_ports: Vec<u16>,
    /// Holds the data directories, log files and configuration file.
    pub(super) data_dir: PathBuf,
    /// URL of node 1's database, shown to the user with `--postgres`.
    pub(super) database: Option<String>,
    election_timeout_ms: u64,
}

#[derive(Clone, Debug)]
pub(super) struct NodeLayout {
    /// Starts at 1.
    pub(super) id: u32,
    pub(super) rest_port: u16,
    pub(super) grpc_port: u16,
    /// Port of the Kafka listener, with `--kafka`.
    pub(super) kafka_port: Option<u16>,
    /// Database URL, or `None` for the embedded SQLite database.
    pub(super) store_url: Option<String>,
}

impl NodeLayout {
    /// Returns the node's REST URL.
    pub(super) fn url(&self) -> String {
        format!("http://localhost:{}", self.rest_port)
    }
}

impl Layout {
    pub(super) fn new(args: &DevArgs) -> Result<Self, Failure> {
        let port = |first: u16, id: u32| {
            u16::try_from(u32::from(first) + id - 1).map_err(|_| {
                Failure::new(
                    Exit::Usage,
                    format!(
                        "port {first} is too high to allocate consecutive ports for {} nodes",
                        args.nodes
                    ),
                )
            })
        };
        let node = |id| {
            let rest_port = port(args.rest_port, id)?;
            Ok(NodeLayout {
                id,
                rest_port,
                grpc_port: port(args.grpc_port, id)?,
                kafka_port: args.kafka.then(|| port(args.kafka_port, id)).transpose()?,
                store_url: None,
            })
        };
        let nodes = (1..=args.nodes).map(node).collect::<Result<_, Failure>>()?;
        let data_dir = args.data_dir.clone();
        let brokers = if args.kafka { KAFKA_BROKERS } else { 0 };
        Ok(Self {
            nodes,
            broker_ports: (0..brokers).map(|id| args.broker_port + id).collect(),
            data_dir,
            database: None,
            election_timeout_ms: args.election_timeout_ms,
        })
    }

    /// Fails if a port is already in use or would be assigned twice.
    pub(super) fn check_ports(&self) -> Result<(), Failure> {
        self.check_overlap()?;
        // Hold every port until all have been checked.
        let mut held: Vec<TcpListener> = Vec::new();
        let mut hold = |kind: &str, flag: &str, port: u16, owner: &str| {
            let bound = bind(port).map(|bound| held.extend(bound));
            bound.map_err(|error| {
                Failure::failed(format!(
                    "{kind} port {port} for {owner} is unavailable ({error}); stop the process \
                     that is using it, or choose other ports with {flag}"
                ))
            })
        };
        for node in &self.nodes {
            let owner = format!("node {}", node.id);
            hold("REST", "--rest-port", node.rest_port, &owner)?;
            hold("gRPC", "--grpc-port", node.grpc_port, &owner)?;
            if let Some(port) = node.kafka_port {
                hold("Kafka", "--kafka-port", port, &owner)?;
            }
        }
        for (id, port) in self.broker_ports.iter().enumerate() {
            hold("client", "--broker-port", *port, &format!("broker {id}"))?;
        }
        Ok(())
    }

    fn check_overlap(&self) -> Result<(), Failure> {
        let shared = self.nodes.iter().find_map(|rest| {
            let mut nodes = self.nodes.iter();
            let grpc = nodes.find(|grpc| grpc.grpc_port == rest.rest_port)?;
            Some((rest, grpc))
        });
        let Some((rest, grpc)) = shared else {
            return Ok(());
        };
        let message = format!(
            "port {} would be both the REST port of node {} and the gRPC port of node {}; \
             --rest-port and --grpc-port must be at least {} apart",
            rest.rest_port,
            rest.id,
            grpc.id,
            self.nodes.len()
        );
        Err(Failure::new(Exit::Usage, message))
    }

    /// Creates the data directory. With `fresh`, first removes the files of previous runs.
    pub(super) fn prepare_directory(&self, fresh: bool) -> Result<(), Failure> {
        if fresh {
            remove_earlier(&self.data_dir).map_err(|error| self.unusable(&error))?;
        }
        std::fs::create_dir_all(&self.data_dir).map_err(|error| self.unusable(&error))
    }

    /// Fails if the directory holds a quorum of a different size. Its voters would wait for nodes
    /// that never start, or the extra nodes would wait for a quorum that they are not part of.
    /// Also fails if the quorum had the other kind of brokers, which hold all its replicas.
    pub(super) fn check_earlier(&self) -> Result<(), Failure> {
        let Some(earlier) = self.earlier_config() else {
            return Ok(());
        };
        let had_kafka = earlier.kafka.is_some();
        if had_kafka == self.broker_ports.is_empty() {
            let message = format!(
                "{} holds a quorum that was started {} --kafka; start it that way, choose another \
                 --data-dir, or delete the old quorum with --fresh",
                self.data_dir.display(),
                if had_kafka { "with" } else { "without" }
            );
            return Err(Failure::new(Exit::Usage, message));
        }
        let (wanted, found) = (self.nodes.len(), earlier.nodes.len());
        if found == wanted {
            return Ok(());
        }
        let message = format!(
            "--nodes is {wanted}, but {} holds a quorum of {found}; use --nodes {found}, choose \
             another --data-dir, or delete the old quorum with --fresh",
            self.data_dir.display()
        );
        Err(Failure::new(Exit::Usage, message))
    }

    /// Returns the configuration of the quorum left by a previous run, if any.
    fn earlier_config(&self) -> Option<dmq_runtime::config::Config> {
        if !self.data_dir.join("node-1").is_dir() {
            return None;
        }
        let sources = dmq_runtime::config::Sources {
            file: Some(self.configuration_file()),
            flags: vec![("dmq.kraft.node-id".to_owned(), "1".to_owned())],
            ..Default::default()
        };
        dmq_runtime::config::load(&sources).ok()
    }

    pub(super) fn unusable(&self, error: &io::Error) -> Failure {
        let message = format!("data directory {}: {error}", self.data_dir.display());
        Failure::new(Exit::DataDirectory, message)
    }

    /// Returns the path of the shared configuration file. Each node gets its ID and REST port as
    /// flags.
    pub(super) fn configuration_file(&self) -> PathBuf {
        self.data_dir.join("nodes.yaml")
    }

    pub(super) fn write_configuration(&self) -> Result<(), Failure> {
        std::fs::write(self.configuration_file(), self.configuration())
            .map_err(|error| self.unusable(&error))
    }

    fn configuration(&self) -> String {
        let mut nodes = String::new();
        for NodeLayout { id, grpc_port, .. } in &self.nodes {
            let _ = writeln!(
                nodes,
                "        - {{ id: {id}, host: localhost, port: {grpc_port} }}"
            );
        }
        let Self {
            data_dir,
            election_timeout_ms: election,
            ..
        } = self;
        let heartbeat = (election / 6).max(10);
        let log_dir = serde_json::Value::from(data_dir.to_string_lossy());
        let kafka_port = self.nodes.first().and_then(|node| node.kafka_port);
        let kafka = kafka_port.map_or_else(String::new, |port| {
            format!(
                "kafka:\n  port: {port}\n  initial-replication-factor: {KAFKA_BROKERS}\n  \
                 super-users: User:ANONYMOUS\n  \
                 brokers:\n    listener: PLAINTEXT\n    interval-ms: {SIZES_INTERVAL_MS}\n"
            )
        });
        format!(
            "# Overwritten whenever `dmq-metadata dev` starts. To run a single node manually:\n\
             #   dmq-metadata serve --config {file} --bootstrap --dmq.kraft.node-id=1 --server.port={port}\n\
             dmq:\n  kraft:\n    cluster:\n      id: dev\n      nodes:\n{nodes}    raft:\n      \
             election-timeout-ms: {election}\n      heartbeat-interval-ms: {heartbeat}\n      \
             log-dir: {log_dir}\n{kafka}",
            file = self.configuration_file().display(),
            port = self.nodes.first().map_or(8080, |node| node.rest_port),
        )
    }

    /// Returns the command-line arguments for a node's process.
    pub(super) fn arguments(&self, node: &NodeLayout) -> Vec<String> {
        let mut arguments = vec![
            "serve".to_owned(),
            format!("--config={}", self.configuration_file().display()),
            "--bootstrap".to_owned(),
            format!("--dmq.kraft.node-id={}", node.id),
            format!("--server.port={}", node.rest_port),
        ];
        arguments.extend(
            node.store_url
                .iter()
                .map(|url| format!("--store.url={url}")),
        );
        arguments.extend(node.kafka_port.map(|port| format!("--kafka.port={port}")));
        arguments
    }

    /// Returns the file that captures a node's stderr.
    pub(super) fn log_file(&self, node: u32) -> PathBuf {
        self.data_dir.join(format!("node-{node}.log"))
    }
}

/// Binds a port as a node would, on every available loopback address.
fn bind(port: u16) -> io::Result<Vec<TcpListener>> {
    let addresses: [IpAddr; 2] = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    let bound = addresses.map(|address| TcpListener::bind((address, port)));
    let in_use = |bound: &io::Result<_>| matches!(bound, Err(error) if error.kind() == io::ErrorKind::AddrInUse);
    if bound.iter().all(Result::is_err) || bound.iter().any(in_use) {
        return bound.into_iter().collect();
    }
    Ok(bound.into_iter().flatten().collect())
}

/// Removes only the files that `dev` creates, so that a mistyped `--data-dir` cannot destroy user
/// data.
fn remove_earlier(data_dir: &Path) -> io::Result<()> {
    let entries = match std::fs::read_dir(data_dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let number = name
            .strip_prefix("node-")
            .unwrap_or_default()
            .trim_end_matches(".log");
        let broker = name
            .strip_prefix(BROKER_PREFIX)
            .unwrap_or_default()
            .trim_end_matches(".log")
            .trim_end_matches(".properties");
        let ours = number.parse::<u32>().is_ok()
            || broker.parse::<u16>().is_ok_and(|id| id < KAFKA_BROKERS)
            || name == "postgres"
            || name == "nodes.yaml";
        match (ours, entry.file_type()?.is_dir()) {
            (false, _) => {}
            (true, true) => std::fs::remove_dir_all(entry.path())?,
            (true, false) => std::fs::remove_file(entry.path())?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::{Cli, CliCommand};

    fn layout(flags: &[&str]) -> Result<Layout, Failure> {
        let line = ["dmq-metadata", "dev"].iter().chain(flags);
        let CliCommand::Dev(args) = Cli::parse_from(line).command else {
            panic!("dev")
        };
        Layout::new(&args)
    }

    #[test]
    fn generated_configuration_is_valid_for_every_node() {
        let dir = tempfile::tempdir().unwrap();
        let layout = layout(&["--nodes=5", "--data-dir", dir.path().to_str().unwrap()]).unwrap();
        layout.prepare_directory(true).unwrap();
        layout.write_configuration().unwrap();
        for node in &layout.nodes {
            let line = [vec!["dmq-metadata".to_owned()], layout.arguments(node)].concat();
            let CliCommand::Serve(serve) = Cli::parse_from(line).command else {
                panic!("serve")
            };
            let sources = dmq_runtime::config::Sources {
                file: serve.config,
                flags: serve.keys.0,
                ..Default::default()
            };
            let config = dmq_runtime::config::load(&sources).unwrap();
            assert_eq!(config.node_id.0, node.id);
            assert_eq!(config.server.port, node.rest_port);
            assert_eq!(config.own().port, node.grpc_port);
            assert_eq!(config.nodes.len(), 5);
            assert_eq!(config.raft.log_dir, dir.path());
        }
    }

    #[test]
    fn error_for_a_port_in_use_names_the_port_and_the_flag() {
        let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = taken.local_addr().unwrap().port().to_string();
        let layout = layout(&["--nodes=1", "--rest-port", &port]).unwrap();
        let message = layout.check_ports().unwrap_err().to_string();
        assert!(
            message.contains(&port) && message.contains("--rest-port"),
            "{message}"
        );
    }

    #[test]
    fn overlapping_port_ranges_are_rejected() {
        for (rest, grpc) in [("20000", "20002"), ("20002", "20000"), ("20000", "20000")] {
            let layout = layout(&["--nodes=3", "--rest-port", rest, "--grpc-port", grpc]).unwrap();
            let failure = layout.check_ports().unwrap_err();
            assert_eq!(failure.exit, Exit::Usage, "{failure}");
            assert!(failure.message.contains("--grpc-port"), "{failure}");
        }
        let apart = layout(&["--nodes=3", "--rest-port=20000", "--grpc-port=20003"]).unwrap();
        assert!(apart.check_overlap().is_ok());
    }

    #[test]
    fn existing_quorum_of_a_different_size_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let of =
            |nodes: &str| layout(&[nodes, "--data-dir", dir.path().to_str().unwrap()]).unwrap();
        let three = of("--nodes=3");
        three.check_earlier().unwrap();
        three.write_configuration().unwrap();
        of("--nodes=5").check_earlier().unwrap();
        std::fs::create_dir(dir.path().join("node-1")).unwrap();
        three.check_earlier().unwrap();
        for other in ["--nodes=1", "--nodes=5"] {
            let failure = of(other).check_earlier().unwrap_err();
            assert_eq!(failure.exit, Exit::Usage);
            assert!(failure.message.contains("--fresh"), "{failure}");
            assert!(failure.message.contains("--nodes 3"), "{failure}");
        }
        of("--nodes=5").prepare_directory(true).unwrap();
        of("--nodes=5").check_earlier().unwrap();
    }

    #[test]
    fn kafka_quorum_has_its_own_directory_and_listeners() {
        let plain = layout(&[]).unwrap();
        assert_eq!(plain.data_dir, Path::new("./data/dev"));
        assert!(plain.broker_ports.is_empty());
        assert!(!plain.arguments(&plain.nodes[0]).concat().contains("kafka"));
        let kafka = layout(&["--kafka"]).unwrap();
        assert_eq!(kafka.data_dir, Path::new("./data/dev-kafka"));
        assert_eq!(kafka.broker_ports, [19_092, 19_093, 19_094]);
        let arguments = kafka.arguments(&kafka.nodes[2]);
        assert!(arguments.contains(&"--kafka.port=9195".to_owned()));
    }

    #[test]
    fn existing_quorum_with_the_other_kind_of_brokers_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let of = |flag: &str| layout(&[flag, "--data-dir", dir.path().to_str().unwrap()]).unwrap();
        std::fs::create_dir(dir.path().join("node-1")).unwrap();
        for (first, second, part) in [
            ("--kafka", "--brokers=3", "started with --kafka"),
            ("--brokers=3", "--kafka", "started without --kafka"),
        ] {
            of(first).write_configuration().unwrap();
            of(first).check_earlier().unwrap();
            let failure = of(second).check_earlier().unwrap_err();
            assert!(failure.message.contains(part), "{failure}");
        }
    }

    #[test]
    fn fresh_flag_deletes_only_files_created_by_the_dev_command() {
        let dir = tempfile::tempdir().unwrap();
        for made in ["node-1", "postgres", "kafka-broker-0", "kafka"] {
            std::fs::create_dir(dir.path().join(made)).unwrap();
        }
        for file in [
            "node-1.log",
            "nodes.yaml",
            "thesis.txt",
            "node-notes",
            "kafka-broker-0.log",
            "kafka-broker-0.properties",
        ] {
            std::fs::write(dir.path().join(file), "").unwrap();
        }
        remove_earlier(dir.path()).unwrap();
        let left = std::fs::read_dir(dir.path()).unwrap();
        let mut left: Vec<_> = left.map(|entry| entry.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, ["kafka", "node-notes", "thesis.txt"]);
    }
}
