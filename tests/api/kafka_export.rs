//! `dmq-metadata kafka export` with good and bad sources. The `kafka` suite starts real controllers
//! from its output.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use anyhow::{Context as _, ensure};
use dmq_harness::local::{Quorum, QuorumOptions, server_binary, start_fake_brokers};
use serde_json::json;

const EXPORT: &str = "kafka export --controllers=1@a:9093,2@b:9093";
const CHECKPOINT: &str = "__cluster_metadata-0/00000001099511627777-0004194305.checkpoint";

/// Runs a command line in the quorum's directory, and checks its exit code and output.
fn expect(quorum: &Quorum, line: &str, code: i32, part: &str) -> anyhow::Result<()> {
    let mut server = Command::new(server_binary()?);
    server.args(line.split(' ')).current_dir(quorum.dir());
    let output = server.output()?;
    let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(
        output.status.code() == Some(code) && printed.contains(part),
        "`{line}` should exit with {code} and print `{part}`, but has {}:\n{printed}",
        output.status
    );
    Ok(())
}

/// Checks that an export fails, and leaves nothing behind.
fn expect_rejected(quorum: &Quorum, line: &str, code: i32, part: &str) -> anyhow::Result<()> {
    let before = fs::read_dir(quorum.dir())?.count();
    expect(quorum, &format!("{line} --output=rejected"), code, part)?;
    ensure!(fs::read_dir(quorum.dir())?.count() == before, "{line}");
    Ok(())
}

fn has_topic(quorum: &Quorum, output: &str, topic: &str) -> anyhow::Result<bool> {
    let file = format!("{output}/controller-1/{CHECKPOINT}");
    let bytes = fs::read(quorum.dir().join(&file)).context(file)?;
    Ok(String::from_utf8_lossy(&bytes).contains(topic))
}

async fn create(quorum: &mut Quorum, name: &str) -> anyhow::Result<()> {
    let controller = quorum.controller().await?;
    let topic = json!({ "topicName": name, "numPartitions": 1, "replicationFactor": 1 });
    let rest = quorum.rest(controller)?;
    rest.post("/topics", &topic).await?.success().map(drop)
}

/// Starts a quorum that serves Kafka, with the brokers 101 to 103 and the topic `orders`.
async fn start(nodes: u32) -> anyhow::Result<Quorum> {
    let options = QuorumOptions::of(nodes).with_long_sessions();
    let mut quorum = Quorum::start(&options.with_kafka()).await?;
    let controller = quorum.controller().await?;
    start_fake_brokers(&quorum.rest(controller)?).await?;
    create(&mut quorum, "orders").await?;
    Ok(quorum)
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test api"]
async fn export_needs_a_stopped_majority_and_uses_its_newest_log() -> anyhow::Result<()> {
    let mut quorum = start(3).await?;
    quorum.same_state_everywhere().await?;
    let controller = quorum.controller().await?;
    let others = quorum.others(controller);
    let (behind, ahead) = (others[0], others[1]);
    quorum.node(behind)?.stop().await?;
    create(&mut quorum, "payments").await?;
    quorum.node(ahead)?.kill()?;
    quorum.node(controller)?.kill()?;
    let (old, new) = (format!("data/node-{behind}"), format!("data/node-{ahead}"));

    for sources in [old.clone(), format!("{old} {old}")] {
        expect_rejected(&quorum, &format!("{EXPORT} {sources}"), 3, "not a majority")?;
    }
    let forced = format!("{EXPORT} --force --output=forced {old}");
    expect(&quorum, &forced, 0, "risks accepted")?;
    assert!(has_topic(&quorum, "forced", "orders")?);
    assert!(!has_topic(&quorum, "forced", "payments")?);
    for (output, sources) in [("a", format!("{old} {new}")), ("b", format!("{new} {old}"))] {
        let line = format!("{EXPORT} --output={output} {sources}");
        expect(&quorum, &line, 0, "broker 101 registered over REST")?;
        assert!(has_topic(&quorum, output, "payments")?);
        expect(&quorum, &line, 2, "already exists")?;
    }
    for (file, mode) in [("", 0o700), ("meta.properties", 0o600), (CHECKPOINT, 0o600)] {
        let metadata = fs::metadata(quorum.dir().join("a/controller-2").join(file))?;
        assert_eq!(metadata.permissions().mode() & 0o777, mode, "{file}");
    }

    let recover = format!("recover --log-dir=data --node-id={ahead} --force-cluster-id=dmq");
    expect(&quorum, &recover, 0, "recovered")?;
    let mixed = format!("{EXPORT} --force {old} {new}");
    expect_rejected(&quorum, &mixed, 3, "another cluster or incarnation")?;
    expect_rejected(&quorum, &format!("{EXPORT} {new}"), 3, "confirm-recovery")
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test api"]
async fn export_rejects_bad_sources_and_controllers() -> anyhow::Result<()> {
    let mut quorum = start(1).await?;
    let url = format!("http://127.0.0.1:{}", quorum.node(1)?.rest_port);
    expect(&quorum, &format!("backup --url={url} backup"), 0, "")?;
    create(&mut quorum, "payments").await?;
    let node = format!("{EXPORT} data/node-1");
    // The log of a running node can also look torn, so the message is not checked.
    expect_rejected(&quorum, &node, 3, "cannot export data/node-1")?;
    quorum.node(1)?.stop().await?;

    let bytes = fs::read(quorum.dir().join("backup"))?;
    fs::write(quorum.dir().join("short"), &bytes[..bytes.len() / 2])?;
    for (sources, code, part) in [
        ("missing", 3, "cannot export missing"),
        ("data", 3, "not the data directory of a node"),
        ("backup", 2, "--backup-is-latest"),
        ("--force backup", 2, "--backup-is-latest"),
        ("--backup-is-latest short", 3, "cannot export short"),
        ("data/node-1 backup", 3, "must be the only source"),
        ("--listener-name=a/b data/node-1", 2, "--listener-name"),
    ] {
        expect_rejected(&quorum, &format!("{EXPORT} {sources}"), code, part)?;
    }
    for (controllers, part) in [
        ("a:9093", "ID@HOST:PORT"),
        ("1@a:9093,1@b:9093", "ID 1 twice"),
        ("101@a:9093", "belongs to a broker"),
    ] {
        let line = format!("kafka export --controllers={controllers} data/node-1");
        expect_rejected(&quorum, &line, 2, part)?;
    }
    let no_parent = format!("{node} --output=a/b");
    expect(&quorum, &no_parent, 2, "invalid directory")?;

    // The directory has a snapshot from the backup, and the newer topic in its log.
    let line = format!("{node} --listener-name=kraft --output=log");
    expect(&quorum, &line, 0, "warning: without --node-config")?;
    let file = fs::read_to_string(quorum.dir().join("log/controller-2/controller.properties"))?;
    assert!(file.contains("listeners=KRAFT://b:9093\n"), "{file}");
    assert!(has_topic(&quorum, "log", "orders")? && has_topic(&quorum, "log", "payments")?);
    let line = format!("{EXPORT} --backup-is-latest --output=file backup");
    expect(&quorum, &line, 0, "topics: 1,")
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test api"]
async fn export_rejects_a_cluster_that_does_not_serve_kafka() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&QuorumOptions::of(1)).await?;
    quorum.node(1)?.stop().await?;
    let line = format!("{EXPORT} data/node-1");
    expect_rejected(&quorum, &line, 3, "does not serve Kafka")
}
