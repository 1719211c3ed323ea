//! A stand-in for the `apache/kafka` image, built from the host's JDK and Kafka's jars. It has the
//! same user, and launchers with the paths of the scripts that the example manifest calls.

use std::fs;
use std::process::Command;

use anyhow::Context as _;
use serde_json::json;

use super::oci;
use super::store::{Archive, Store};
use crate::apt;
use crate::kafka::{NEWEST, OLDEST, install};
use crate::process::{output, step};
use crate::sha256::hash;

/// Each reference, with its version of Kafka. Must match `tests/e2e/kafka`.
pub(super) const IMAGES: [(&str, &str); 2] = [
    ("localhost/kafka:test", NEWEST),
    ("localhost/kafka:oldest", OLDEST),
];

const SCRIPT: &str = include_str!("kafka.sh");

/// Returns the cached image, or builds it if Kafka, the JDK or the recipe has changed.
pub(super) fn archive(store: &Store, reference: &str, version: &str) -> anyhow::Result<Archive> {
    let libs = install(version)?.join("libs");
    let mut java = Command::new("java");
    java.arg("--version");
    let java = output(java)?;
    let recipe = [java.as_str(), version, SCRIPT, include_str!("kafka.rs")].concat();
    let key = hash(recipe.as_bytes());
    if let Some(archive) = store.find(reference, &key) {
        return Ok(archive);
    }
    apt::provide(&[("busybox", "busybox"), ("mvn", "maven")])?;
    let dir = tempfile::tempdir()?;
    fs::write(dir.path().join("kafka.sh"), SCRIPT)?;
    let mut script = Command::new("sh");
    script.arg("kafka.sh").arg(libs).current_dir(dir.path());
    step(&format!("building {reference}"), script)
        .with_context(|| format!("failed to build {reference}, which requires Linux and a JDK"))?;
    let layer = fs::read(dir.path().join("layer.tar"))?;
    let run = json!({"User": "appuser", "Env": ["PATH=/opt/java/bin:/bin"]});
    store.write(reference, &key, &oci::archive(reference, &run, &layer)?)
}
