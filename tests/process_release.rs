//! This build opens the logs, snapshots and databases of the first release, gives the same answers, and goes on with them.
//! `tests/golden/release-1/README.md` says what they hold and how they were made.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use dmq_harness::local::{
    Answer, Postgres, Quorum, QuorumOptions, Rest, check_rows, play_brokers, wait_until,
};
use dmq_testkit::checkout;
use reqwest::Method;
use serde_json::{Map, Value, json};

/// The members. The first was alone in the beginning, and the last has its rows in PostgreSQL.
const NODES: [u32; 3] = [1, 2, 3];

const BROKERS: &str = "/brokers?consistency=linearizable";

/// Routes whose answers are kept.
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

/// Fields of these answers that say how the quorum is doing, or what a binary can do.
const MOVING: [&str; 7] = [
    "version",
    "timestamp",
    "controllerLeaderId",
    "controllerInfo",
    "activeMetadataNodes",
    "supportedMin",
    "supportedMax",
];

/// Fields of `GET /quorum` that stay, also at another node.
const LASTING: [&str; 3] = ["clusterId", "incarnation", "committedMembershipIndex"];

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn data_of_the_first_release_goes_on() -> anyhow::Result<()> {
    let server = Postgres::start().await?;
    if std::env::var_os("DMQ_WRITE").is_some() {
        write(&server).await?;
    }
    let mut quorum = Quorum::prepare(&options(3, server.create_database("node3")?)).await?;
    server.query("node3", &fs::read_to_string(golden("postgres.sql"))?)?;
    tar("-xzf", &quorum.folder())?;
    for id in NODES {
        check_rows(&quorum, id).await?;
    }

    quorum.start_all()?;
    let controller = quorum.controller().await?;
    let rest = quorum.rest(controller)?;
    let before: Value = serde_json::from_str(&fs::read_to_string(golden("answers.json"))?)?;
    let now = answers(&rest).await?;
    ensure!(holds(&before, &now), "before: {before}\nnow: {now}");

    let beat = json!({ "brokerEpoch": now[BROKERS][0]["brokerEpoch"] });
    let beat = rest
        .post("/brokers/101/heartbeat", &beat)
        .await?
        .success()?;
    assert_eq!(beat.json["isFenced"], json!(false), "{}", beat.text);
    let level = rest.get("/features").await?.number("supportedMax")?;
    let level = json!({ "featureLevel": level });
    rest.put("/features", &level).await?.success()?;
    let topic = json!({ "topicName": "new", "numPartitions": 2, "replicationFactor": 2 });
    let index = rest.post("/topics", &topic).await?.success()?.index()?;
    projected(&mut quorum, index).await?;
    for id in NODES {
        let log = quorum.node(id)?.log();
        let goes_on = log.contains("the projection goes on") && !log.contains("rebuilt");
        ensure!(goes_on, "node {id} wrote its database anew: {log}");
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
    let now = answers(&rest).await?;
    ensure!(holds(&before["repeated"], &now["repeated"]), "{now}");
    Ok(())
}

fn golden(file: &str) -> PathBuf {
    checkout().join("tests/golden/release-1").join(file)
}

fn run(program: &str, arguments: &[&Path]) -> anyhow::Result<()> {
    let status = Command::new(program).args(arguments).status()?;
    ensure!(status.success(), "{program} {arguments:?}: {status}");
    Ok(())
}

/// Packs the data directories, or unpacks them into `folder`.
fn tar(action: &str, folder: &Path) -> anyhow::Result<()> {
    let [change, data] = ["-C", "data"].map(Path::new);
    let archive = golden("data.tar.gz");
    run("tar", &[Path::new(action), &archive, change, folder, data])
}

fn options(nodes: u32, database: String) -> QuorumOptions {
    let options = QuorumOptions {
        nodes,
        spare: 3 - nodes,
        stores: vec!["sqlite:".to_owned(), "sqlite:".to_owned(), database],
        ..QuorumOptions::default()
    };
    // No broker sends heartbeats.
    options.with("broker.session-timeout-ms", "3600000")
}

/// What a controller answers about the state, by path.
async fn answers(rest: &Rest) -> anyhow::Result<Value> {
    let mut answers = Map::new();
    for path in READS {
        let mut answer = rest.get(path).await?.success()?.json;
        if let Some(fields) = answer.as_object_mut() {
            fields.retain(|field, _| !MOVING.contains(&field.as_str()));
        }
        answers.insert(path.to_owned(), answer);
    }
    let quorum = &mut answers["/quorum"];
    let voters = quorum["voters"].as_array().context("voters")?;
    let voters = voters.iter().map(|voter| voter["directoryId"].clone());
    let voters = voters.collect::<Value>();
    let fields = quorum.as_object_mut().context("an object")?;
    fields.retain(|field, _| LASTING.contains(&field.as_str()));
    fields.insert("voters".to_owned(), voters);
    answers.insert("repeated".to_owned(), keyed(rest).await?.json);
    Ok(answers.into())
}

/// Creates a topic, or is told that this request did so.
async fn keyed(rest: &Rest) -> anyhow::Result<Answer> {
    let body = json!({ "topicName": "keyed", "numPartitions": 1, "replicationFactor": 1 });
    let (path, headers) = ("/api/v1/metadata/topics", [("idempotency-key", "a-key")]);
    let answer = rest.send(Method::POST, path, Some(body.to_string()), &headers);
    answer.await?.success()
}

/// Whether `now` has everything that `before` has. Later versions may tell more.
fn holds(before: &Value, now: &Value) -> bool {
    match (before, now) {
        (Value::Object(before), Value::Object(now)) => before
            .iter()
            .all(|(field, value)| now.get(field).is_some_and(|now| holds(value, now))),
        (Value::Array(before), Value::Array(now)) => {
            before.len() == now.len() && before.iter().zip(now).all(|(a, b)| holds(a, b))
        }
        _ => before == now,
    }
}

/// Waits until all databases have the state at `index`.
async fn projected(quorum: &mut Quorum, index: u64) -> anyhow::Result<()> {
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

/// Writes the kept files anew. `DMQ_METADATA_BIN` has to name the server of the first release.
async fn write(server: &Postgres) -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options(1, server.create_database("written")?)).await?;
    let brokers = play_brokers(&quorum.rest(1)?).await?;
    for id in [2, 3] {
        quorum.add(id).await?;
        quorum.observe(id).await?;
    }
    quorum.vote(&NODES).await?.success()?;
    let controller = quorum.leading().await?;
    let rest = quorum.rest(controller)?;
    write_topics(&rest).await?;
    for id in NODES {
        let rest = quorum.rest(id)?;
        rest.post("/quorum/snapshots", &json!({}))
            .await?
            .success()?;
    }
    write_changes(&rest, &brokers).await?;
    let answers = answers(&rest).await?;
    projected(&mut quorum, keyed(&rest).await?.index()?).await?;
    for id in NODES {
        quorum.node(id)?.stop().await?;
    }
    let text = serde_json::to_string_pretty(&answers)? + "\n";
    fs::write(golden("answers.json"), text)?;
    fs::write(golden("postgres.sql"), server.dump("written")?)?;
    // Most of a log segment is zeros, which a copy leaves out.
    let (folder, copy) = (quorum.folder(), quorum.folder().join("copy"));
    fs::create_dir(&copy)?;
    let options = ["-r", "--sparse=always"].map(Path::new);
    run("cp", &[options[0], options[1], &folder.join("data"), &copy])?;
    tar("-Sczf", &copy)
}

/// What the snapshots hold.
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

/// What only the logs hold: fewer in-sync replicas, a broker that is fenced again, elections, a key.
async fn write_changes(rest: &Rest, brokers: &[(u32, u64)]) -> anyhow::Result<()> {
    let (id, epoch) = brokers[2];
    let path = "/topics/unclean/partitions/0";
    let row = rest.get(path).await?.success()?.json;
    let alone = json!({ "brokerId": id, "brokerEpoch": epoch, "leaderEpoch": row["leaderEpoch"],
                        "partitionEpoch": row["partitionEpoch"], "isr": [id] });
    rest.patch(path, &alone).await?.success()?;
    let fence = json!({ "brokerEpoch": epoch, "wantFence": true });
    wait_until("the broker is fenced", async || {
        let beat = rest
            .post(&format!("/brokers/{id}/heartbeat"), &fence)
            .await?;
        Ok((beat.success()?.json["isFenced"] == json!(true)).then_some(()))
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
