//! Follows the guides for quorums outside Kubernetes, without Java. `tests/kafka/hosts.rs` follows
//! some of them with real brokers.

mod walk;

use std::fs;

use anyhow::{Context as _, ensure};
use dmq_harness::checkout;

use self::walk::Walk;

/// The guides, in the order in which they are followed.
const GUIDES: [&str; 14] = [
    "install",
    "secure",
    "scale",
    "replace-member",
    "upgrade",
    "backup-restore",
    "recover",
    "daily-tasks",
    "topic-policies",
    "undelete",
    "move-replicas",
    "remove-broker",
    "sick-broker",
    "java-brokers",
];

/// These guides and the ones for Kubernetes are not part of the sequence. Most of those for Kafka
/// need Java, so the `kafka` suite covers them instead.
const OTHER_GUIDES: [&str; 8] = [
    "kafka-brokers",
    "kafka-chart",
    "migrate-kafka",
    "monitor",
    "rebuild-kafka",
    "restart-brokers",
    "secure-kafka",
    "troubleshoot",
];

#[test]
#[ignore = "needs a server, curl, jq, openssl and systemd: cargo xtask test tour"]
fn guides_work_in_sequence() -> anyhow::Result<()> {
    Walk {
        guides: &GUIDES,
        is_open: false,
        java: None,
    }
    .follow()
}

/// The brokers are only their files, which is enough to check the order of their changes.
#[test]
#[ignore = "needs a server, curl, jq, openssl and systemd: cargo xtask test tour"]
fn guides_secure_an_open_quorum_that_serves_kafka() -> anyhow::Result<()> {
    Walk {
        guides: &["upgrade", "secure"],
        is_open: true,
        java: None,
    }
    .follow()
}

#[test]
#[ignore = "checks the guide tests: cargo xtask test tour"]
fn every_guide_is_covered_by_the_walkthrough_test() -> anyhow::Result<()> {
    for entry in fs::read_dir(checkout().join("docs/guides"))? {
        let path = entry?.path();
        let name = path.file_stem().and_then(|stem| stem.to_str());
        let name = name.context("invalid file name")?;
        ensure!(
            GUIDES.contains(&name) || OTHER_GUIDES.contains(&name) || name.ends_with("-kubernetes"),
            "{} is not tested; add it to `GUIDES`",
            path.display()
        );
    }
    Ok(())
}
