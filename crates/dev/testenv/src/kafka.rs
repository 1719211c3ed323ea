//! Installs and caches Apache Kafka, its own tests, and a librdkafka client.

use std::net::TcpListener;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Context as _;

use crate::tools::install_once;
use crate::{apt, process, workspace};

/// The oldest supported version.
pub const OLDEST: &str = "4.0.2";
/// The newest supported version.
pub const NEWEST: &str = include_str!("../../../kafka/KAFKA_VERSION").trim_ascii();
/// Replaces [`NEWEST`] in the `kafka` suite, with a version or with `latest`.
const RELEASE_VARIABLE: &str = "DMQ_TEST_KAFKA_RELEASE";

const SCRIPT: &str = include_str!("kafka.sh");
const TESTS_SCRIPT: &str = include_str!("kafka_tests.sh");

/// Installs everything that the `kafka` suite needs, and returns the environment variable and the
/// directory of each Kafka version.
pub fn distributions() -> anyhow::Result<[(&'static str, PathBuf); 2]> {
    apt::provide(&[("kcat", "kcat")])?;
    let newest = match std::env::var(RELEASE_VARIABLE) {
        Ok(release) if release == "latest" => latest_release()?,
        Ok(release) if !release.is_empty() => release,
        _ => NEWEST.to_owned(),
    };
    Ok([
        ("DMQ_TEST_KAFKA_OLDEST", install(OLDEST)?),
        ("DMQ_TEST_KAFKA_NEWEST", install(&newest)?),
    ])
}

/// Returns the highest version in Maven Central. Maven's own `RELEASE` is the one published last,
/// which may be a patch for an older line.
fn latest_release() -> anyhow::Result<String> {
    provide_jdk()?;
    apt::provide(&[("mvn", "maven")])?;
    let dir = tempfile::tempdir()?;
    let project = format!(
        "<project><modelVersion>4.0.0</modelVersion>
        <groupId>io.dmq</groupId><artifactId>kafka</artifactId><version>1</version>
        <dependencies><dependency>
        <groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId>
        <version>[{NEWEST},)</version><type>pom</type>
        <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
        </dependency></dependencies></project>"
    );
    std::fs::write(dir.path().join("pom.xml"), project)?;
    let mut command = Command::new("mvn");
    command.args(["--batch-mode", "--quiet", "--update-snapshots"]);
    command.args(["dependency:copy-dependencies", "-DoutputDirectory=."]);
    command.current_dir(dir.path());
    process::step("looking for the latest release of Apache Kafka", command)?;
    let version = std::fs::read_dir(dir.path())?.find_map(|entry| {
        let name = entry.ok()?.file_name().into_string().ok()?;
        let version = name.strip_prefix("kafka_2.13-")?.strip_suffix(".pom")?;
        Some(version.to_owned())
    });
    version.context("Maven has found no release of Apache Kafka")
}

/// Returns a directory with the jars of this version in `libs`, and a class data archive for them
/// in `classes.jsa`. Installs a JDK if there is none.
pub fn install(version: &str) -> anyhow::Result<PathBuf> {
    provide_jdk()?;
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
        format!("failed to install Kafka {version}, which requires Java 25 and Maven")
    })
}

/// Returns a directory with the integration tests that the newest version has published, and the
/// jars that they need. Installs a JDK if there is none.
pub fn integration_tests() -> anyhow::Result<PathBuf> {
    provide_jdk()?;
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

/// Installs a JDK if there is none, and rejects one that is too old for the tests' Java sources.
fn provide_jdk() -> anyhow::Result<()> {
    let provided = apt::provide(&[("javac", "openjdk-25-jdk-headless")]).and_then(|()| {
        let mut javac = Command::new("javac");
        javac.args(["--release=25", "--version"]);
        process::output(javac).map(drop)
    });
    provided.context("the tests require JDK 25 or later on the PATH")
}
