//! Records the golden files of a release. `DMQ_METADATA_BIN` must point to that release's server
//! binary. From release 4 on, its `dmqctl` must be in the same directory.

use std::fs;
use std::process::Command;

use anyhow::Context as _;
use dmq_harness::kafka::LogReader;
use dmq_harness::local::{Postgres, Quorum, Rest, server_binary, start_fake_brokers, wait_until};
use reqwest::Method;
use serde_json::json;

use super::kafka::{ServedMetadata, cordon_directory, write_level_6};
use super::moves::Move;
use super::{
    NODES, Release, jobs, keyed, options, projected, quarantines, run, tokens, unconnected,
};

pub(crate) async fn record(release: Release, server: &Postgres) -> anyhow::Result<()> {
    fs::create_dir_all(release.golden(""))?;
    if release.has_level_10() {
        tokens::prepare(release)?;
    }
    let has_level_5 = release >= Release(2);
    let mut options = options(release, 1, server.create_database("written")?);
    // Earlier releases do not know the key, and do not connect by default.
    if release.has_level_9() {
        options = unconnected(options);
    }
    let mut quorum = Quorum::start(&options).await?;
    let brokers = start_fake_brokers(&quorum.rest(1)?).await?;
    for id in [2, 3] {
        quorum.add(id).await?;
        quorum.add_observer(id).await?;
    }
    quorum.set_voters(&NODES).await?.success()?;
    write_topics(&controller(&mut quorum).await?).await?;
    write_snapshots(release, &mut quorum).await?;
    let mut after_snapshots = LogReader::default();
    if release.serves_kafka() {
        let mut connection = quorum.kafka_connection().await?;
        after_snapshots.catch_up(&mut connection).await?;
        write_level_6(&mut quorum, "in-log", 108).await?;
    }
    if has_level_5 {
        write_level_5(&mut quorum, "in-log", 106).await?;
    }
    if release.has_level_7() {
        write_level_7(&mut quorum, "in-log", 108).await?;
        Move::IN_LOG.start(&mut quorum).await?;
    }
    let rest = controller(&mut quorum).await?;
    if release.has_level_8() {
        jobs::advance(&rest).await?;
        quarantines::impose(&mut quorum, quarantines::IN_LOG).await?;
    }
    if release.has_level_10() {
        tokens::issue(release, &mut quorum, tokens::IN_LOG).await?;
    }
    write_changes(&rest, &brokers).await?;

    let text = serde_json::to_string_pretty(&release.responses(&rest).await?)? + "\n";
    fs::write(release.golden("answers.json"), text)?;
    if release.serves_kafka() {
        ServedMetadata::record(release, &mut quorum, after_snapshots).await?;
    }
    projected(&mut quorum, keyed(&rest).await?.index()?).await?;
    save_files(release, &mut quorum, server).await?;
    if has_level_5 {
        save_backup(release, &mut quorum).await?;
    }
    Ok(())
}

/// Writes what the snapshots contain, and then takes them.
async fn write_snapshots(release: Release, quorum: &mut Quorum) -> anyhow::Result<()> {
    if release >= Release(2) {
        write_level_5(quorum, "in-snapshot", 105).await?;
    }
    if release.serves_kafka() {
        write_level_6(quorum, "in-snapshot", 107).await?;
    }
    if release.has_level_7() {
        write_level_7(quorum, "in-snapshot", 107).await?;
        Move::IN_SNAPSHOT.start(quorum).await?;
    }
    if release.has_level_8() {
        jobs::start(quorum).await?;
        quarantines::impose(quorum, quarantines::IN_SNAPSHOT).await?;
    }
    if release.has_level_10() {
        tokens::issue(release, quorum, tokens::IN_SNAPSHOT).await?;
    }
    quorum.same_state_everywhere().await?;
    for id in NODES {
        let rest = quorum.rest(id)?;
        rest.post("/quorum/snapshots", &json!({}))
            .await?
            .success()?;
    }
    Ok(())
}

async fn save_files(
    release: Release,
    quorum: &mut Quorum,
    server: &Postgres,
) -> anyhow::Result<()> {
    for id in NODES {
        quorum.node(id)?.stop().await?;
    }
    fs::write(release.golden("postgres.sql"), server.dump("written")?)?;
    // A log segment is mostly zeros, which a sparse copy omits.
    let copy = quorum.dir().join("copy");
    fs::create_dir(&copy)?;
    let mut cp = Command::new("cp");
    cp.args(["-r", "--sparse=always"]);
    run(cp.arg(quorum.dir().join("data")).arg(&copy))?;
    release.tar("-Sczf", &copy)
}

/// Saves a backup. This takes a snapshot, so it must run last or the saved logs would have no
/// entries to replay.
async fn save_backup(release: Release, quorum: &mut Quorum) -> anyhow::Result<()> {
    quorum.start_all()?;
    let controller = quorum.leading().await?;
    let port = quorum.node(controller)?.rest_port;
    let file = quorum.dir().join("quorum.backup");
    let mut backup = Command::new(server_binary()?);
    backup.args(["backup", &format!("--url=http://127.0.0.1:{port}")]);
    run(backup.arg(&file))?;
    fs::copy(file, release.golden("quorum.backup"))?;
    Ok(())
}

async fn controller(quorum: &mut Quorum) -> anyhow::Result<Rest> {
    let id = quorum.leading().await?;
    quorum.rest(id)
}

/// Restarts all nodes with the Java routes on or off. Only those routes create consumer groups.
async fn restart_with_java(quorum: &mut Quorum, enabled: bool) -> anyhow::Result<Rest> {
    let directory = quorum.dir();
    let (services, users) = (
        directory.join("services.json"),
        directory.join("users.yaml"),
    );
    let content = json!({
        "services": { "metadata-services": [], "storage-services": [] },
        "jwt": { "secret": "s".repeat(64), "algorithm": "HS256", "access-token-expiry-seconds": 900 },
    });
    fs::write(&services, content.to_string())?;
    fs::write(
        &users,
        "users: [{username: u, password: p, roles: [ADMIN]}]",
    )?;
    for node in quorum.nodes() {
        node.stop().await?;
        node.set("compat.dmq-java", &enabled.to_string());
        node.set("compat.services-file", &services.to_string_lossy());
        node.set("compat.users-file", &users.to_string_lossy());
    }
    quorum.start_all()?;
    controller(quorum).await
}

/// Exercises the features added in levels 2 to 5, using a dedicated topic, user and broker.
async fn write_level_5(quorum: &mut Quorum, name: &str, broker: u32) -> anyhow::Result<()> {
    let rest = controller(quorum).await?;
    let create = json!({ "createTopic": { "topicName": name, "assignments": [[101, 102]] } });
    let transaction = json!({ "then": [create] });
    rest.post("/txn", &transaction).await?.success()?;
    let path = format!("/topics/{name}/partitions");
    rest.post(&path, &json!({ "count": 2 })).await?.success()?;
    let target = json!({ "topicName": name, "partitionId": 0, "replicas": [102, 103] });
    let targets = json!({ "partitions": [target] });
    rest.put("/reassignments", &targets).await?.success()?;

    let listener =
        json!({ "name": "INTERNAL", "host": "inner", "port": 9093, "securityProtocol": "SSL" });
    let registration = json!({ "id": broker, "host": name, "port": 9092, "listeners": [listener],
                               "features": { "flags": ["tiered"] } });
    let registered = rest.post("/brokers", &registration).await?.success()?;
    let owner = json!({ "brokerId": broker, "brokerEpoch": registered.number("brokerEpoch")? });
    rest.post("/producer-ids", &owner).await?.success()?;

    for (resource, key, value) in [
        (format!("topics/{name}"), "segment.ms", "600000"),
        (format!("brokers/{broker}"), "ssl.key.password", "a-test"),
        (format!("users/{name}"), "controller_mutation_rate", "100"),
        ("brokers/default".to_owned(), "log.retention.ms", "3600000"),
    ] {
        // In a cluster that serves Kafka, a password can be set only through a broker.
        if key == "ssl.key.password" && quorum.node(1)?.kafka_port.is_some() {
            continue;
        }
        let (path, edits) = (
            format!("/configs/{resource}"),
            json!({ "set": { key: value } }),
        );
        rest.patch(&path, &edits).await?.success()?;
    }
    create_group(&restart_with_java(quorum, true).await?, name).await?;
    restart_with_java(quorum, false).await.map(drop)
}

/// Exercises the features added in level 7, using the topic of level 5 and the broker of level 6.
async fn write_level_7(quorum: &mut Quorum, name: &str, broker: i32) -> anyhow::Result<()> {
    let rest = controller(quorum).await?;
    let additional = format!("future.{name}");
    let cluster = json!({
        "set": { "delete.topic.enable": "false", "remote.log.storage.system.enable": "true",
                 "group.consumer.max.session.timeout.ms": "120000" },
        "append": { "additional.topic.config.names": additional,
                    "additional.group.config.names": additional },
    });
    let topic = json!({
        "set": { "remote.storage.enable": "true", "internal.segment.bytes": "1024",
                 "min.cleanable.dirty.ratio": "0.50", additional.as_str(): "a" },
    });
    let group = json!({
        "set": { "consumer.session.timeout.ms": "90000", additional.as_str(): "b" },
    });
    let wider = json!({ "set": { "log.retention.bytes": "-5", "log.cleanup.policy": "" } });
    for (resource, edits) in [
        ("brokers/default".to_owned(), cluster),
        (format!("topics/{name}"), topic),
        (format!("groups/{name}"), group),
        (format!("brokers/{broker}"), wider),
    ] {
        let path = format!("/configs/{resource}");
        rest.patch(&path, &edits).await?.success()?;
    }
    cordon_directory(quorum, broker).await
}

async fn create_group(rest: &Rest, topic: &str) -> anyhow::Result<()> {
    let login = Some(json!({ "username": "u", "password": "p" }).to_string());
    let login = rest.send(Method::POST, "/api/v1/auth/login", login, &[]);
    let login = login.await?.success()?.json;
    let bearer = format!("Bearer {}", login["token"].as_str().context("token")?);
    let path = "/api/v1/metadata/consumer-groups/find-or-create";
    let group = Some(json!({ "topic": topic, "appId": "billing" }).to_string());
    let headers = [("authorization", bearer.as_str())];
    let created = rest.send(Method::POST, path, group, &headers).await?;
    created.success().map(drop)
}

/// Writes the state that ends up in the snapshots.
async fn write_topics(rest: &Rest) -> anyhow::Result<()> {
    let topics = [
        json!({ "topicName": "orders", "numPartitions": 3, "replicationFactor": 3,
                "configs": { "retention.ms": "60000", "cleanup.policy": "compact" } }),
        json!({ "topicName": "unclean", "assignments": [[103, 101]],
                "configs": { "unclean.leader.election.enable": "true" } }),
        json!({ "topicName": "offline", "assignments": [[103], [101]] }),
        json!({ "topicName": "..-A_z.9", "numPartitions": 1, "replicationFactor": 1 }),
        json!({ "topicName": "x".repeat(249), "numPartitions": 1, "replicationFactor": 2 }),
        json!({ "topicName": "gone", "numPartitions": 1, "replicationFactor": 1 }),
    ];
    for topic in topics {
        rest.post("/topics", &topic).await?.success()?;
    }
    rest.delete("/topics/gone").await?.success()?;
    let fenced = json!({ "id": 104, "host": "broker-104.example", "port": 9093, "rack": "zone-a",
                         "incarnationId": "6f1c5c0e-52a4-4a0e-9f0e-3c8f8e0c7d11" });
    rest.post("/brokers", &fenced).await?.success().map(drop)
}

/// Writes the changes that exist only in the logs: an ISR shrink, a fenced broker, leader elections
/// and an idempotency key.
async fn write_changes(rest: &Rest, brokers: &[(u32, u64)]) -> anyhow::Result<()> {
    let (id, epoch) = brokers[2];
    let path = "/topics/unclean/partitions/0";
    let row = rest.get(path).await?.success()?.json;
    let alone = json!({ "brokerId": id, "brokerEpoch": epoch, "leaderEpoch": row["leaderEpoch"],
                        "partitionEpoch": row["partitionEpoch"], "isr": [id] });
    rest.patch(path, &alone).await?.success()?;
    let fence = json!({ "brokerEpoch": epoch, "wantFence": true });
    wait_until("the broker is fenced", async || {
        let heartbeat = rest
            .post(&format!("/brokers/{id}/heartbeat"), &fence)
            .await?;
        Ok((heartbeat.success()?.json["isFenced"] == json!(true)).then_some(()))
    })
    .await?;
    let row = rest
        .get("/topics/orders/partitions/1")
        .await?
        .success()?
        .json;
    let isr = row["isr"].as_array().context("isr")?;
    let follower = isr.iter().find(|broker| **broker != row["leaderId"]);
    let elected = json!({ "brokerId": follower });
    let path = "/topics/orders/partitions/1/leader";
    rest.post(path, &elected).await?.success()?;
    keyed(rest).await.map(drop)
}
