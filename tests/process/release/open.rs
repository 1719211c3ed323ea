//! This build opens the logs, snapshots, databases and backups of every release, returns the same
//! responses, and accepts writes. `tests/golden/README.md` describes the data.

use std::fs;
use std::process::Command;

use anyhow::ensure;
use dmq_harness::local::{Postgres, Quorum, QuorumOptions, Rest, check_rows, server_binary};
use dmq_metadata::FeatureLevel;
use serde_json::{Value, json};

use super::kafka::ServedMetadata;
use super::{
    BROKERS, NODES, Release, SNAPSHOT, events, is_subset, jobs, keyed, moves, options, projected,
    quarantines, record, run, tokens, unconnected,
};

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn release_1_data_opens_and_accepts_writes() -> anyhow::Result<()> {
    open_and_write(Release(1)).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn release_2_data_opens_and_accepts_writes() -> anyhow::Result<()> {
    open_and_write(Release(2)).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn release_3_data_opens_and_accepts_writes() -> anyhow::Result<()> {
    open_and_write(Release(3)).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn release_4_data_opens_and_accepts_writes() -> anyhow::Result<()> {
    open_and_write(Release(4)).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn release_5_data_opens_and_accepts_writes() -> anyhow::Result<()> {
    open_and_write(Release(5)).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn release_6_data_opens_and_accepts_writes() -> anyhow::Result<()> {
    open_and_write(Release(6)).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn release_7_data_opens_and_accepts_writes() -> anyhow::Result<()> {
    open_and_write(Release(7)).await
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn release_2_backup_restores() -> anyhow::Result<()> {
    restore(Release(2)).await
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn release_3_backup_restores() -> anyhow::Result<()> {
    restore(Release(3)).await
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn release_4_backup_restores() -> anyhow::Result<()> {
    restore(Release(4)).await
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn release_5_backup_restores() -> anyhow::Result<()> {
    restore(Release(5)).await
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn release_6_backup_restores() -> anyhow::Result<()> {
    restore(Release(6)).await
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn release_7_backup_restores() -> anyhow::Result<()> {
    restore(Release(7)).await
}

async fn restore(release: Release) -> anyhow::Result<()> {
    let single = unconnected(QuorumOptions::of(1));
    let mut quorum = Quorum::prepare(&release.configure(single)).await?;
    let mut restore = Command::new(server_binary()?);
    restore.env("DMQ_KRAFT_RAFT_LOG_DIR", quorum.dir().join("data"));
    restore.args(["restore", "--node-id=1", "--config"]);
    restore.arg(quorum.configuration_file(1));
    if release.serves_kafka() {
        restore.arg("--last-incarnation=1");
    }
    run(restore.arg(release.golden("quorum.backup")))?;
    quorum.start_all()?;
    quorum.controller().await?;
    let rest = quorum.rest(1)?;

    let before = raised(&release.recorded_responses()?);
    moves::converted(&rest).await?;
    let now = release.responses(&rest).await?;
    // A restore raises the epochs, so that none is ever reused.
    let rows = without(&before[SNAPSHOT], &["leaderEpoch", "partitionEpoch"]);
    let restored = &now[SNAPSHOT];
    ensure!(
        is_subset(&rows, restored),
        "before: {rows}\nnow: {restored}"
    );
    if release.serves_kafka() {
        quorum.serves_kafka(&[1]).await?;
        ServedMetadata::by(release)?
            .check_restored(&mut quorum)
            .await?;
    }
    if release.has_level_7() {
        moves::check_running(&rest).await?;
    }
    if release.has_level_8() {
        jobs::check_stale(&rest).await?;
        ensure!(
            is_subset(&before["quarantines"], &now["quarantines"]),
            "{now}"
        );
    }
    if release.has_level_9() {
        events::check_kept(&before["events"], &now["events"])?;
    }
    if release.has_level_10() {
        tokens::renew_all(release, &mut quorum).await?;
    }
    assert_eq!(
        keyed(&rest).await?.json["topicId"],
        before["repeated"]["topicId"]
    );
    let topic = json!({ "topicName": "new", "numPartitions": 1, "replicationFactor": 1 });
    rest.post("/topics", &topic).await?.success().map(drop)
}

async fn open_and_write(release: Release) -> anyhow::Result<()> {
    let server = Postgres::start().await?;
    if std::env::var("DMQ_RECORD_RELEASE") == Ok(release.0.to_string()) {
        record::record(release, &server).await?;
    }
    let options = unconnected(options(release, 3, server.create_database("node3")?));
    let mut quorum = Quorum::prepare(&options).await?;
    server.query(
        "node3",
        &fs::read_to_string(release.golden("postgres.sql"))?,
    )?;
    release.tar("-xzf", &quorum.dir())?;
    for id in NODES {
        check_rows(&quorum, id).await?;
    }

    quorum.start_all()?;
    let controller = quorum.controller().await?;
    let rest = quorum.rest(controller)?;
    let before = check_recorded_state(release, &mut quorum, &rest).await?;
    check_session(&rest, &before[BROKERS][0]).await?;
    let level = rest.get("/features").await?.number("supportedMax")?;
    let level = json!({ "featureLevel": level });
    rest.put("/features", &level).await?.success()?;
    let topic = json!({ "topicName": "new", "numPartitions": 2, "replicationFactor": 2 });
    let index = rest.post("/topics", &topic).await?.success()?.index()?;
    projected(&mut quorum, index).await?;
    for id in NODES {
        let log = quorum.node(id)?.log();
        let resumed = log.contains("resuming the projection") && !log.contains("rebuilt");
        ensure!(resumed, "node {id} rebuilt its database: {log}");
        quorum.node(id)?.stop().await?;
        ensure!(check_rows(&quorum, id).await? >= index, "node {id}");
    }

    quorum.start_all()?;
    let controller = quorum.controller().await?;
    quorum.same_state_everywhere().await?;
    let rest = quorum.rest(controller)?;
    rest.get("/topics/new?consistency=linearizable")
        .await?
        .success()?;
    let now = release.responses(&rest).await?;
    ensure!(is_subset(&before["repeated"], &now["repeated"]), "{now}");
    if release.has_level_9() {
        events::check_kept(&before["events"], &now["events"])?;
    }
    if release.has_level_10() {
        quorum.serves_kafka(&NODES).await?;
        tokens::renew_all(release, &mut quorum).await?;
    }
    // Last, so that the moves must also survive the highest feature level and a restart.
    if release.has_level_8() {
        quarantines::release_all(&rest).await?;
        jobs::finish(&rest).await?;
    }
    if release.has_level_7() {
        moves::finish(&mut quorum).await?;
    }
    Ok(())
}

/// Checks that the quorum serves what the release has recorded, and returns those responses.
async fn check_recorded_state(
    release: Release,
    quorum: &mut Quorum,
    rest: &Rest,
) -> anyhow::Result<Value> {
    let before = without(
        &raised(&release.recorded_responses()?),
        &[moves::LEADER_LIST],
    );
    moves::converted(rest).await?;
    let now = release.responses(rest).await?;
    if release.has_level_9() {
        events::check_kept(&before["events"], &now["events"])?;
    }
    ensure!(is_subset(&before, &now), "before: {before}\nnow: {now}");
    if release.serves_kafka() {
        ServedMetadata::by(release)?.check(quorum).await?;
    }
    if release.has_level_7() {
        moves::check_running(rest).await?;
    }
    Ok(before)
}

/// Checks that a recorded broker can continue its session.
async fn check_session(rest: &Rest, broker: &Value) -> anyhow::Result<()> {
    let heartbeat = json!({ "brokerEpoch": broker["brokerEpoch"] });
    let response = rest
        .post("/brokers/101/heartbeat", &heartbeat)
        .await?
        .success()?;
    ensure!(response.json["isFenced"] == false, "{}", response.text);
    Ok(())
}

/// Returns the responses as they are once the leader has raised the level and converted the throttles.
fn raised(value: &Value) -> Value {
    let field = |(name, value): (&String, &Value)| match name.as_str() {
        "featureLevel" => (name.clone(), json!(FeatureLevel::MIN.0)),
        _ => (name.clone(), raised(value)),
    };
    match value {
        Value::Object(fields) => fields.iter().map(field).collect(),
        Value::Array(items) => items.iter().map(raised).collect(),
        Value::String(text) => json!(moves::unmarked(text)),
        other => other.clone(),
    }
}

/// Strips the fields with these names, at any depth.
fn without(value: &Value, names: &[&str]) -> Value {
    match value {
        Value::Object(fields) => fields
            .iter()
            .filter(|(field, _)| !names.contains(&field.as_str()))
            .map(|(field, value)| (field.clone(), without(value, names)))
            .collect(),
        Value::Array(items) => items.iter().map(|it| without(it, names)).collect(),
        other => other.clone(),
    }
}
