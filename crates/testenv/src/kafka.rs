//! Installs and caches Apache Kafka, its own tests, and a librdkafka client.

use std::net::TcpListener;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Context as _;

use crate::tools::install_once;
use crate::{apt, process, workspace};

/// The oldest supported version.
pub const OLDEST: &str = "4.0.2";
/// The newest tested version.
pub const NEWEST: &str = "4.4.0";

const SCRIPT: &str = include_str!("kafka.sh");
const TESTS_SCRIPT: &str = include_str!("kafka_tests.sh");

/// Installs everything that the `kafka` suite needs, and returns the environment variable and the
/// directory of each Kafka version.
pub fn distributions() -> anyhow::Result<[(&'static str, PathBuf); 2]> {
    apt::provide(&[("kcat", "kcat")])?;
    Ok([
        ("DMQ_TEST_KAFKA_OLDEST", install(OLDEST)?),
        ("DMQ_TEST_KAFKA_NEWEST", install(NEWEST)?),
    ])
}

/// Returns a directory with the jars of this version in `libs`, and a class data archive for them
/// in `classes.jsa`. Installs a JDK if there is none.
pub fn install(version: &str) -> anyhow::Result<PathBuf> {
    apt::provide(&[("javac", "default-jdk-headless")])?;
    let dir = workspace::cache()?.join("kafka").join(version);
    let home = install_once(&dir, |home| {
        apt::provide(&[("mvn", "maven")])?;
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        std::fs::write(home.join("install.sh"), SCRIPT)?;
        let mut command = Command::new("bash");
        command.args(["install.sh", version]).arg(port.to_string());
        command.current_dir(home);
        process::step(&format!("installing Apache Kafka {version}"), command)
    });
    home.with_context(|| {
        format!("failed to install Kafka {version}, which requires Java 17 or later and Maven")
    })
}

/// Returns a directory with the integration tests that the newest version has published, and the
/// jars that they need. Installs a JDK if there is none.
pub fn integration_tests() -> anyhow::Result<PathBuf> {
    apt::provide(&[("javac", "default-jdk-headless")])?;
    let dir = workspace::cache()?.join("kafka-tests").join(NEWEST);
    let home = install_once(&dir, |home| {
        apt::provide(&[("mvn", "maven")])?;
        std::fs::write(home.join("install.sh"), TESTS_SCRIPT)?;
        let mut command = Command::new("bash");
        command.args(["install.sh", NEWEST]).current_dir(home);
        process::step(&format!("installing the tests of Kafka {NEWEST}"), command)
    });
    home.context("failed to install Kafka's tests, which requires Maven")
}
