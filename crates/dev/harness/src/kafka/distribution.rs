//! An installed version of Apache Kafka, and the command that runs its classes.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

/// The JVMs are short-lived and share few cores, so startup time matters more than throughput.
const JVM_FLAGS: [&str; 5] = [
    "-Xmx512m",
    "-XX:TieredStopAtLevel=1",
    "-XX:+UseSerialGC",
    "-XX:-UsePerfData",
    "-Djava.net.preferIPv4Stack=true",
];

/// Options of `slf4j-simple`. Kafka logs only warnings, and how it follows the controller.
const LOGGING: [&str; 8] = [
    "defaultLogLevel=warn",
    "showDateTime=true",
    "dateTimeFormat=HH:mm:ss.SSS",
    "showShortLogName=true",
    "log.kafka.server.KafkaRaftServer=info",
    "log.kafka.server.BrokerLifecycleManager=info",
    "log.org.apache.kafka.server.BrokerLifecycleManager=info",
    "log.org.apache.kafka.image.loader=info",
];

/// A directory whose `libs` has the jars of one Kafka version.
#[derive(Debug, Clone)]
pub struct Distribution {
    home: PathBuf,
}

impl Distribution {
    pub fn new(home: PathBuf) -> Self {
        Self { home }
    }

    /// Returns the oldest supported version.
    pub fn oldest() -> anyhow::Result<Self> {
        Self::from_environment("DMQ_TEST_KAFKA_OLDEST")
    }

    /// Returns the newest tested version.
    pub fn newest() -> anyhow::Result<Self> {
        Self::from_environment("DMQ_TEST_KAFKA_NEWEST")
    }

    /// Returns the jar with `LocalTieredStorage`, a plugin from the newest version's own tests.
    pub fn tiered_storage_plugin() -> anyhow::Result<PathBuf> {
        let tests = Self::from_environment("DMQ_TEST_KAFKA_TESTS")?;
        for entry in std::fs::read_dir(tests.home.join("libs"))? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let version = name.strip_prefix("kafka-storage-");
            let version = version.and_then(|it| it.strip_suffix("-test-fixtures.jar"));
            if version.is_some_and(|it| !it.contains('-')) {
                return Ok(entry.path());
            }
        }
        anyhow::bail!("Kafka's tests have no fixtures for kafka-storage")
    }

    fn from_environment(variable: &str) -> anyhow::Result<Self> {
        let home = std::env::var_os(variable).with_context(|| {
            format!("{variable} is not set; run the tests with `cargo xtask test kafka`")
        })?;
        Ok(Self::new(home.into()))
    }

    /// Returns the directory, which can serve as `KAFKA_HOME`.
    pub fn home(&self) -> &Path {
        &self.home
    }

    /// Returns a `java` command. The caller adds a class or a source file, and its arguments.
    pub fn java(&self) -> Command {
        let mut command = Command::new("java");
        command.args(JVM_FLAGS);
        command.args(LOGGING.map(|option| format!("-Dorg.slf4j.simpleLogger.{option}")));
        // The JVM ignores a class data archive that is missing or was made by another JVM.
        let mut archive = OsString::from("-XX:SharedArchiveFile=");
        archive.push(self.home.join("classes.jsa"));
        command.arg(archive).arg("-Xlog:disable");
        command.arg("-cp").arg(self.home.join("libs/*"));
        command
    }
}
