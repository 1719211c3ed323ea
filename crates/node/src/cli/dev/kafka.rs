//! `dev --kafka`: runs Apache Kafka brokers on the quorum.

use std::fs::OpenOptions;
use std::io;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use dmq_runtime::exit::Failure;
use tokio::net::TcpStream;
use tokio::process::{Child, ChildStdin, Command};
use tokio::time::{Instant, timeout_at};

use super::console;
use super::kafka_install::Installation;
use super::layout::{BROKER_PREFIX, KAFKA_BROKERS, Layout};
use super::processes::{describe, terminate};
use super::tools::write_scripts;
use crate::cli::progress;

/// Time allowed for the controlled shutdown, which never completes without a controller.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// Formats the broker's directory on its first start, and then becomes the broker. The arguments
/// are the broker's name and the Java command. The background job kills the process group when
/// stdin closes, so that no broker outlives `dev`, even after a crash.
const LAUNCHER: &str = r#"
name=$1
shift
exec 3<&0 </dev/null
(read -r _ <&3; kill -s KILL 0) &
[ -f "$name/meta.properties" ] ||
    "$@" kafka.tools.StorageTool format --cluster-id dev --config "$name.properties" || exit
exec "$@" kafka.Kafka "$name.properties"
"#;

/// The status of a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BrokerState {
    Starting,
    /// Accepts client connections.
    Ready,
    /// Holds a human-readable description of how it exited.
    Exited(String),
}

/// The broker processes, indexed by broker ID. Dropping this kills them.
pub(super) struct KafkaBrokers(Vec<Broker>);

struct Broker {
    launch: Launch,
    port: u16,
    state: BrokerState,
    /// The pipe is kept apart from the child, which would close it when waited for.
    process: Option<(Child, Option<ChildStdin>)>,
}

/// What is needed to start one broker.
struct Launch {
    installation: Installation,
    data_dir: PathBuf,
    /// Name of its log directory, and the stem of its other files.
    name: String,
}

impl KafkaBrokers {
    /// Writes the brokers' files and starts them. Without an installation, there are no brokers.
    pub(super) fn start(
        layout: &Layout,
        installation: Option<Installation>,
    ) -> Result<Self, Failure> {
        let mut brokers = Self(Vec::new());
        let Some(installation) = installation else {
            return Ok(brokers);
        };
        write_scripts(&layout.data_dir, &installation).map_err(|error| layout.unusable(&error))?;
        for (id, port) in layout.broker_ports.iter().copied().enumerate() {
            let name = format!("{BROKER_PREFIX}{id}");
            let file = layout.data_dir.join(format!("{name}.properties"));
            std::fs::write(file, properties(layout, id, port))
                .map_err(|error| layout.unusable(&error))?;
            let mut broker = Broker {
                launch: Launch {
                    installation: installation.clone(),
                    data_dir: layout.data_dir.clone(),
                    name,
                },
                port,
                state: BrokerState::Starting,
                process: None,
            };
            broker
                .start()
                .map_err(|error| Failure::failed(format!("cannot start broker {id}: {error}")))?;
            brokers.0.push(broker);
        }
        Ok(brokers)
    }

    /// Reaps exited processes and returns the status of every broker.
    pub(super) async fn poll(&mut self) -> Vec<BrokerState> {
        for broker in &mut self.0 {
            broker.poll().await;
        }
        self.0.iter().map(|broker| broker.state.clone()).collect()
    }

    /// Restarts the brokers that are down. Returns messages for the user.
    pub(super) fn restart(&mut self) -> Vec<String> {
        let brokers = self.0.iter_mut().enumerate();
        brokers
            .filter(|(_, broker)| broker.process.is_none())
            .map(|(id, broker)| match broker.start() {
                Ok(()) => format!("broker {id} restarted"),
                Err(error) => format!("failed to start broker {id}: {error}"),
            })
            .collect()
    }

    /// Shuts down all brokers gracefully, killing any that do not exit in time.
    pub(super) async fn stop(self) {
        let brokers = self.0.into_iter();
        let mut running: Vec<_> = brokers.filter_map(|broker| broker.process).collect();
        if running.is_empty() {
            return;
        }
        console::print_line("stopping the Kafka brokers");
        let _line = progress::step("waiting for the brokers to exit");
        for (child, _) in &running {
            terminate(child);
        }
        let deadline = Instant::now() + STOP_TIMEOUT;
        for (child, _) in &mut running {
            if timeout_at(deadline, child.wait()).await.is_err() {
                drop(child.kill().await);
            }
        }
    }
}

impl Broker {
    fn start(&mut self) -> io::Result<()> {
        let mut child = self.launch.command()?.spawn()?;
        let lifeline = child.stdin.take();
        self.process = Some((child, lifeline));
        self.state = BrokerState::Starting;
        Ok(())
    }

    /// A broker opens its port only after the controller has unfenced it.
    async fn poll(&mut self) {
        let Some((child, _)) = &mut self.process else {
            return;
        };
        if let Ok(Some(status)) = child.try_wait() {
            self.state = BrokerState::Exited(describe(status));
            self.process = None;
        } else if self.state == BrokerState::Starting
            && TcpStream::connect((Ipv4Addr::LOCALHOST, self.port))
                .await
                .is_ok()
        {
            self.state = BrokerState::Ready;
        }
    }
}

impl Launch {
    /// Builds the command. It has its own process group, so that Ctrl-C reaches only `dev`.
    fn command(&self) -> io::Result<Command> {
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.data_dir.join(format!("{}.log", self.name)))?;
        let mut command = Command::new("/bin/sh");
        command
            .args(["-c", LAUNCHER, "sh", self.name.as_str()])
            .args(self.installation.command_line("info"))
            .current_dir(&self.data_dir)
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0);
        Ok(command)
    }
}

/// Returns a broker's configuration. Its directory is relative to the data directory.
fn properties(layout: &Layout, id: usize, port: u16) -> String {
    let controllers = layout.nodes.iter().filter_map(|node| node.kafka_port);
    let controllers: Vec<String> = controllers.map(|at| format!("localhost:{at}")).collect();
    format!(
        "# Overwritten whenever `dmq-metadata dev --kafka` starts.\n\
         process.roles=broker\n\
         node.id={id}\n\
         controller.quorum.bootstrap.servers={}\n\
         controller.listener.names=CONTROLLER\n\
         listeners=PLAINTEXT://127.0.0.1:{port}\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n\
         log.dirs={BROKER_PREFIX}{id}\n\
         # Applies if the broker rejects the cluster-wide configs. A lower value can lose records.\n\
         min.insync.replicas=2\n\
         # For topics that are created automatically. The controller has the default for others.\n\
         default.replication.factor={KAFKA_BROKERS}\n\
         # So that ACLs can be managed. They restrict no client, because all are anonymous.\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         super.users=User:ANONYMOUS\n\
         # For a small heap and a fast start.\n\
         log.cleaner.dedupe.buffer.size=2097152\n\
         offsets.topic.num.partitions=3\n\
         transaction.state.log.num.partitions=3\n\
         group.initial.rebalance.delay.ms=0\n",
        controllers.join(",")
    )
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::cli::{Cli, CliCommand};

    #[test]
    fn broker_is_configured_with_the_listener_of_every_node() {
        let line = ["dmq-metadata", "dev", "--kafka", "--kafka-port=7000"];
        let CliCommand::Dev(args) = Cli::parse_from(line).command else {
            panic!("dev")
        };
        let text = properties(&Layout::new(&args).unwrap(), 2, 19_094);
        for line in [
            "node.id=2",
            "controller.quorum.bootstrap.servers=localhost:7000,localhost:7001,localhost:7002",
            "listeners=PLAINTEXT://127.0.0.1:19094",
            "log.dirs=kafka-broker-2",
            "min.insync.replicas=2",
            "default.replication.factor=3",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}: {text}");
        }
    }
}
