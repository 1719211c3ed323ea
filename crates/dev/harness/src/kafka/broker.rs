//! An unmodified Kafka broker. Its port and log directories are preserved across restarts.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use rustix::process::Signal;

use super::Distribution;
use super::faults::{BrokerFault, Injector};
use super::server::Server;
use crate::local::free_port;

const LOG_DIR_PREFIX: &str = "logs-";

/// Only sizes and intervals differ from Kafka's defaults, so that several brokers fit on two cores.
const PROPERTIES: [(&str, &str); 16] = [
    ("process.roles", "broker"),
    ("controller.listener.names", "CONTROLLER"),
    (
        "listener.security.protocol.map",
        "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
    ),
    ("broker.heartbeat.interval.ms", "500"),
    // A broker whose previous run was killed cannot register until that session has expired.
    ("initial.broker.registration.timeout.ms", "300000"),
    ("num.network.threads", "2"),
    ("num.io.threads", "4"),
    ("background.threads", "2"),
    ("log.cleaner.dedupe.buffer.size", "2097152"),
    ("log.index.size.max.bytes", "65536"),
    ("replica.fetch.backoff.ms", "200"),
    ("replica.lag.time.max.ms", "10000"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("offsets.topic.num.partitions", "2"),
    ("transaction.state.log.num.partitions", "2"),
    ("share.coordinator.state.topic.num.partitions", "2"),
];

/// A broker and its configuration. Dropping it kills the process.
#[derive(Debug)]
pub struct Broker {
    pub id: u32,
    /// The port of the plaintext listener for clients and other brokers.
    pub port: u16,
    log_dirs: Vec<PathBuf>,
    server: Server,
}

impl Broker {
    /// Creates a broker with its files under `parent`, without starting it. The caller must set
    /// `controller.quorum.bootstrap.servers` or `controller.quorum.voters`.
    pub fn new(distribution: &Distribution, id: u32, parent: &Path) -> anyhow::Result<Self> {
        let dir = parent.join(format!("broker-{id}"));
        let mut broker = Self {
            id,
            port: free_port()?,
            log_dirs: Vec::new(),
            server: Server::new(format!("broker {id}"), distribution, dir)?,
        };
        for (key, value) in PROPERTIES {
            broker.set(key, value);
        }
        let listener = format!("PLAINTEXT://{}", broker.address());
        broker.set("node.id", &id.to_string());
        broker.set("listeners", &listener);
        broker.add_log_dir();
        Ok(broker)
    }

    /// Sets a property for subsequent starts.
    pub fn set(&mut self, key: &str, value: &str) {
        self.server.set(key, value);
    }

    /// Removes a property for subsequent starts.
    pub fn unset(&mut self, key: &str) {
        self.server.unset(key);
    }

    /// Makes the broker resolve names only with this text of a hosts file, for subsequent starts.
    pub fn set_hosts(&mut self, hosts: &str) -> anyhow::Result<()> {
        let path = self.server.dir.join("hosts");
        fs::write(&path, hosts)?;
        let option = format!("-Djdk.net.hosts.file={}", path.display());
        self.server.java_options.push(option);
        Ok(())
    }

    /// Sets the cluster ID with which log directories are formatted.
    pub fn set_cluster_id(&mut self, id: &str) {
        id.clone_into(&mut self.server.cluster_id);
    }

    /// Writes the broker's configuration file, and returns its path.
    pub fn write_properties(&self) -> anyhow::Result<PathBuf> {
        self.server.write_properties()
    }

    /// Adds a log directory for subsequent starts. The first one also holds the metadata log.
    pub fn add_log_dir(&mut self) {
        let name = format!("{LOG_DIR_PREFIX}{}", self.log_dirs.len());
        self.log_dirs.push(self.server.dir.join(name));
        let dirs = self.log_dirs.iter().map(|dir| dir.display().to_string());
        let dirs = dirs.collect::<Vec<_>>().join(",");
        self.set("log.dirs", &dirs);
    }

    /// Adds a listener for SCRAM-SHA-256 users for subsequent starts, and returns its address.
    pub fn add_scram_listener(&mut self) -> anyhow::Result<String> {
        let address = format!("127.0.0.1:{}", free_port()?);
        let listeners = format!("PLAINTEXT://{},USERS://{address}", self.address());
        self.set("listeners", &listeners);
        self.set(
            "listener.security.protocol.map",
            "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT",
        );
        self.set("sasl.enabled.mechanisms", "SCRAM-SHA-256");
        self.set(
            "listener.name.users.scram-sha-256.sasl.jaas.config",
            "org.apache.kafka.common.security.scram.ScramLoginModule required;",
        );
        Ok(address)
    }

    pub fn log_dirs(&self) -> &[PathBuf] {
        &self.log_dirs
    }

    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Formats the log directories with Kafka's own tool, as a user would.
    pub async fn format(&self) -> anyhow::Result<()> {
        self.server.format(&[]).await
    }

    /// Starts the process without waiting for it. A missing log directory is formatted first, by
    /// writing the one file that the broker needs, which saves starting another JVM.
    pub fn start(&mut self) -> anyhow::Result<()> {
        let (cluster, id) = (&self.server.cluster_id, self.id);
        let identity = format!("version=1\ncluster.id={cluster}\nnode.id={id}\n");
        for dir in self.log_dirs.iter().filter(|dir| !dir.exists()) {
            fs::create_dir(dir)?;
            fs::write(dir.join("meta.properties"), &identity)?;
        }
        self.server.start()
    }

    /// Waits until the broker is unfenced and serves clients.
    pub async fn wait_until_ready(&mut self) -> anyhow::Result<()> {
        self.server.wait_until_ready().await
    }

    /// Whether the test has started the broker, and has not stopped it since.
    pub fn is_running(&self) -> bool {
        self.server.process().is_ok()
    }

    /// Whether the broker is running, and had finished starting at the last [`Self::check`].
    pub fn is_ready(&self) -> bool {
        self.is_running() && self.server.has_started
    }

    /// Accepts publishing faults until the next start. A broker logs one if a directory fails
    /// while it is creating a log there.
    pub fn tolerate_publishing_faults(&mut self) {
        self.server.tolerates_publishing_faults = true;
    }

    /// Fails if the broker has logged a metadata fault or has exited unexpectedly.
    pub fn check(&mut self) -> anyhow::Result<()> {
        self.server.check()
    }

    /// Kills the process with SIGKILL.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        self.server.take_process()?.kill()
    }

    /// Sends SIGTERM and waits for a controlled shutdown.
    pub async fn stop(&mut self) -> anyhow::Result<()> {
        let mut process = self.server.take_process()?;
        process.signal(Signal::TERM)?;
        let status = process.wait().await.with_context(|| self.log_tail())?;
        // A JVM that ran its shutdown hooks exits with 128 plus the signal's number.
        ensure!(
            matches!(status.code(), Some(0 | 143)),
            "broker {} did not shut down cleanly ({status})\n{}",
            self.id,
            self.log_tail()
        );
        self.check()
    }

    /// Sends SIGSTOP, which freezes the process but leaves its connections open.
    pub fn pause(&self) -> anyhow::Result<()> {
        self.server.process()?.signal(Signal::STOP)
    }

    /// Sends SIGCONT.
    pub fn resume(&self) -> anyhow::Result<()> {
        self.server.process()?.signal(Signal::CONT)
    }

    /// Prepares for [`Self::inject`]. Call it on every broker of the cluster before it starts, in
    /// a network namespace that belongs to the test.
    pub fn enable_faults(&mut self) -> anyhow::Result<()> {
        ensure!(!self.is_running(), "broker {} is already running", self.id);
        let dir = self.server.dir.canonicalize()?;
        self.server.injector = Some(Injector::new(self.port, &dir, &dir.join(LOG_DIR_PREFIX))?);
        Ok(())
    }

    /// Starts a fault, which lasts until [`Self::heal`], even across restarts.
    pub fn inject(&self, fault: BrokerFault) -> anyhow::Result<()> {
        let injector = self.server.injector.as_ref();
        injector.context("faults are not enabled")?.inject(fault)
    }

    /// Ends all injected faults.
    pub fn heal(&self) -> anyhow::Result<()> {
        self.server.injector.as_ref().map_or(Ok(()), Injector::heal)
    }

    /// Deletes the log directories of a stopped broker.
    pub fn wipe(&self) -> anyhow::Result<()> {
        Ok(self.log_dirs.iter().try_for_each(fs::remove_dir_all)?)
    }

    /// Returns the broker's output across all restarts.
    pub fn log(&self) -> String {
        self.server.log()
    }

    /// Returns the end of the log, for failure messages.
    pub fn log_tail(&self) -> String {
        self.server.log_tail()
    }
}
