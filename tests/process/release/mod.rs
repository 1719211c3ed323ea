//! Access to each release's golden files, and the live responses that are compared with them.
//! `tests/golden/README.md` describes the files.

mod events;
mod jobs;
mod kafka;
mod moves;
mod open;
mod quarantines;
mod record;
mod tokens;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use dmq_harness::checkout;
use dmq_harness::local::{HttpResponse, Quorum, QuorumOptions, Rest, wait_until};
use reqwest::Method;
use serde_json::{Map, Value, json};

/// The member ids. Node 1 bootstrapped the quorum alone, and node 3 uses PostgreSQL.
pub(crate) const NODES: [u32; 3] = [1, 2, 3];

pub(crate) const BROKERS: &str = "/brokers?consistency=linearizable";

/// The routes whose responses are recorded for every release.
const READS: [&str; 8] = [
    "/cluster?consistency=linearizable",
    "/topics?limit=2&consistency=linearizable",
    "/topics/orders?consistency=linearizable",
    "/topics/unclean/partitions/0?consistency=linearizable",
    BROKERS,
    "/brokers/104?consistency=linearizable",
    "/features?consistency=linearizable",
    "/quorum",
];

/// Routes added in release 2.
const READS_SINCE_2: [&str; 3] = [
    SNAPSHOT,
    "/reassignments?consistency=linearizable",
    "/requests/a-key",
];

/// Routes added in release 3.
const READS_SINCE_3: [&str; 2] = [
    "/kafka/acls?consistency=linearizable",
    "/kafka/quotas?consistency=linearizable",
];

/// The route that returns the whole state as a list of changed rows.
pub(crate) const SNAPSHOT: &str = "/snapshot?consistency=linearizable";

/// Response fields that describe the running quorum or the binary, not the stored state.
const VOLATILE: [&str; 7] = [
    "version",
    "timestamp",
    "controllerLeaderId",
    "controllerInfo",
    "activeMetadataNodes",
    "supportedMin",
    "supportedMax",
];

/// Fields of `GET /quorum` that are the same on every node and after a restart.
const STABLE: [&str; 3] = ["clusterId", "incarnation", "committedMembershipIndex"];

/// A release number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Release(pub(crate) u8);

impl Release {
    pub(crate) fn golden(self, file: &str) -> PathBuf {
        checkout().join(format!("tests/golden/release-{}/{file}", self.0))
    }

    pub(crate) fn serves_kafka(self) -> bool {
        self >= Self(3)
    }

    /// Whether it supports feature level 7. Its data then also has the [`moves`] in progress.
    pub(crate) fn has_level_7(self) -> bool {
        self >= Self(4)
    }

    /// Whether it supports feature level 8. Its data then also has [`jobs`] and [`quarantines`].
    pub(crate) fn has_level_8(self) -> bool {
        self >= Self(5)
    }

    /// Whether it supports feature level 9. Its data then also has [`events`].
    pub(crate) fn has_level_9(self) -> bool {
        self >= Self(6)
    }

    /// Whether it supports feature level 10. Its data then also has [`tokens`].
    pub(crate) fn has_level_10(self) -> bool {
        self >= Self(7)
    }

    /// Adds the settings that the release's quorum had.
    pub(crate) fn configure(self, options: QuorumOptions) -> QuorumOptions {
        // No broker sends heartbeats.
        let mut options = options.with_long_sessions();
        if self.has_level_10() {
            options = tokens::configure(self, options);
        }
        if self.serves_kafka() {
            options
                .with_kafka()
                .with("kafka.super-users", "User:ANONYMOUS")
        } else {
            options
        }
    }

    /// Packs the data directories in `directory`, or unpacks them there.
    pub(crate) fn tar(self, action: &str, directory: &Path) -> anyhow::Result<()> {
        let mut tar = Command::new("tar");
        tar.arg(action).arg(self.golden("data.tar.gz"));
        run(tar.arg("-C").arg(directory).arg("data"))
    }

    pub(crate) fn recorded_responses(self) -> anyhow::Result<Value> {
        let text = std::fs::read_to_string(self.golden("answers.json"))?;
        Ok(serde_json::from_str(&text)?)
    }

    /// Fetches the controller's responses for the routes that this release supported, keyed by
    /// path.
    pub(crate) async fn responses(self, rest: &Rest) -> anyhow::Result<Value> {
        let later = READS_SINCE_2.into_iter().filter(|_| self >= Self(2));
        let kafka = READS_SINCE_3.into_iter().filter(|_| self.serves_kafka());
        let mut responses = Map::new();
        for path in READS.into_iter().chain(later).chain(kafka) {
            let mut response = rest.get(path).await?.success()?.json;
            if let Some(fields) = response.as_object_mut() {
                fields.retain(|field, _| !VOLATILE.contains(&field.as_str()));
            }
            responses.insert(path.to_owned(), response);
        }
        if let Some(snapshot) = responses.get_mut(SNAPSHOT) {
            // Keep only the rows, because the snapshot index grows with every election.
            *snapshot = snapshot["changes"].take();
            let rows = snapshot.as_array_mut().context("changes")?;
            rows.retain(|row| !moves::is_lowering(row));
        }
        let quorum = &mut responses["/quorum"];
        let voters = quorum["voters"].as_array().context("voters")?;
        let voters = voters.iter().map(|voter| voter["directoryId"].clone());
        let voters = voters.collect::<Value>();
        let fields = quorum.as_object_mut().context("not an object")?;
        fields.retain(|field, _| STABLE.contains(&field.as_str()));
        fields.insert("voters".to_owned(), voters);
        if self.has_level_8() {
            responses.insert("jobs".to_owned(), jobs::list(rest).await?.into());
            responses.insert("quarantines".to_owned(), quarantines::list(rest).await?);
        }
        if self.has_level_9() {
            responses.insert("events".to_owned(), events::list(rest).await?);
        }
        responses.insert("repeated".to_owned(), keyed(rest).await?.json);
        Ok(responses.into())
    }
}

pub(crate) fn run(command: &mut Command) -> anyhow::Result<()> {
    let output = command.output()?;
    ensure!(output.status.success(), "{command:?}: {output:?}");
    Ok(())
}

pub(crate) fn options(release: Release, nodes: u32, database: String) -> QuorumOptions {
    let options = QuorumOptions {
        nodes,
        standby: 3 - nodes,
        stores: vec!["sqlite:".to_owned(), "sqlite:".to_owned(), database],
        ..QuorumOptions::default()
    };
    release.configure(options)
}

/// The recorded Kafka brokers have an outside address. They are fenced, so they would not be dialled,
/// but the controller would add a row to the state that these tests compare.
fn unconnected(options: QuorumOptions) -> QuorumOptions {
    options.with("kafka.brokers.connect", "false")
}

/// Whether `now` contains everything in `before`. Later versions may add fields.
fn is_subset(before: &Value, now: &Value) -> bool {
    match (before, now) {
        (Value::Object(before), Value::Object(now)) => before
            .iter()
            .all(|(field, value)| now.get(field).is_some_and(|now| is_subset(value, now))),
        (Value::Array(before), Value::Array(now)) => {
            before.len() == now.len() && before.iter().zip(now).all(|(a, b)| is_subset(a, b))
        }
        _ => before == now,
    }
}

/// Creates a topic with an idempotency key. A retry returns the original response.
pub(crate) async fn keyed(rest: &Rest) -> anyhow::Result<HttpResponse> {
    let body = json!({ "topicName": "keyed", "numPartitions": 1, "replicationFactor": 1 });
    let (path, headers) = ("/api/v1/metadata/topics", [("idempotency-key", "a-key")]);
    let response = rest.send(Method::POST, path, Some(body.to_string()), &headers);
    response.await?.success()
}

async fn read(rest: &Rest, path: &str) -> anyhow::Result<Value> {
    let path = format!("{path}?consistency=linearizable");
    Ok(rest.get(&path).await?.success()?.json)
}

/// Waits until all databases have the state at `index`.
pub(crate) async fn projected(quorum: &mut Quorum, index: u64) -> anyhow::Result<()> {
    let waited = wait_until("all databases have the state", async || {
        for id in NODES {
            let seen = quorum.seen_by(id).await.unwrap_or_default();
            if seen["projection"]["index"].as_u64() < Some(index) {
                return Ok(None);
            }
        }
        Ok(Some(()))
    });
    waited.await.with_context(|| quorum.logs())
}
