//! Backs up a quorum, wipes all its disks and restores it. `tour/guides.rs` runs the commands of
//! the backup guide.

mod several_nodes;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use dmq_harness::local::{
    HttpResponse, Quorum, QuorumOptions, Rest, server_binary, start_fake_brokers, wait_until,
};
use reqwest::Method;
use serde_json::json;

fn options(nodes: u32) -> QuorumOptions {
    QuorumOptions::of(nodes).with_long_sessions()
}

/// Writes `quorum.backup` in the quorum's directory, and returns the exit code and output.
pub(crate) fn backup(quorum: &Quorum, url: &str) -> anyhow::Result<(i32, String)> {
    run_server(quorum, &["backup", "--url", url, "quorum.backup"])
}

/// Restores `quorum.backup` on a node, and returns the exit code and output.
pub(crate) fn restore(quorum: &Quorum, id: u32, flags: &[&str]) -> anyhow::Result<(i32, String)> {
    let config = format!("--config={}", quorum.configuration_file(1).display());
    let node = format!("--node-id={id}");
    let mut arguments = vec!["restore", config.as_str(), node.as_str(), "quorum.backup"];
    arguments.extend_from_slice(flags);
    run_server(quorum, &arguments)
}

/// Runs the server binary in the quorum's directory.
fn run_server(quorum: &Quorum, arguments: &[&str]) -> anyhow::Result<(i32, String)> {
    let output = Command::new(server_binary()?)
        .args(arguments)
        .current_dir(quorum.dir())
        .env("DMQ_KRAFT_RAFT_LOG_DIR", quorum.dir().join("data"))
        .output()?;
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    Ok((output.status.code().context("killed by a signal")?, printed))
}

fn url(rest_port: u16) -> String {
    format!("http://127.0.0.1:{rest_port}")
}

/// Creates a single-partition topic, using its name as the idempotency key.
async fn create(rest: &Rest, name: &str) -> anyhow::Result<HttpResponse> {
    let topic = json!({ "topicName": name, "numPartitions": 1, "replicationFactor": 1 });
    let (path, key) = ("/api/v1/metadata/topics", [("idempotency-key", name)]);
    let body = Some(topic.to_string());
    rest.send(Method::POST, path, body, &key).await?.success()
}

async fn register(rest: &Rest, broker: u32) -> anyhow::Result<u64> {
    let body = json!({ "id": broker, "host": "127.0.0.1", "port": 9092 });
    let response = rest.post("/brokers", &body).await?.success()?;
    response.number("brokerEpoch")
}

/// Fetches the state hash at the index that follows `words` in a command's output.
async fn state_hash(rest: &Rest, printed: &str, words: &str) -> anyhow::Result<String> {
    let position = printed
        .split_once(words)
        .and_then(|(_, rest)| rest.split_once(' '));
    let (index, _) = position.with_context(|| printed.to_owned())?;
    let response = rest
        .get(&format!("/state-hash?index={index}"))
        .await?
        .success()?;
    let hash = response.json["stateHash"].as_str().context("stateHash")?;
    Ok(hash.to_owned())
}

async fn incarnation(rest: &Rest) -> anyhow::Result<String> {
    let response = rest.get("/quorum").await?.success()?;
    let found = response.json["incarnation"]
        .as_str()
        .context("incarnation")?;
    Ok(found.to_owned())
}

/// Kills all nodes and wipes their data directories.
pub(crate) fn wipe_all(quorum: &mut Quorum) -> anyhow::Result<()> {
    let ids: Vec<u32> = quorum.nodes().iter().map(|node| node.id).collect();
    for id in ids {
        quorum.node(id)?.kill()?;
        fs::remove_dir_all(quorum.data_directory(id))?;
        fs::create_dir(quorum.data_directory(id))?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn lost_quorum_is_restored_from_its_backup() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options(3)).await?;
    let controller = quorum.controller().await?;
    let rest = quorum.rest(controller)?;
    start_fake_brokers(&rest).await?;
    let kept = create(&rest, "kept").await?;
    let node = url(quorum.node(controller)?.rest_port);
    let (code, printed) = backup(&quorum, &node)?;
    assert_eq!(code, 0, "{printed}");
    let hash = state_hash(&rest, &printed, "up to index ").await?;
    assert!(printed.contains(&hash), "{printed}");
    create(&rest, "lost").await?;
    let old_epoch = register(&rest, 104).await?;

    wipe_all(&mut quorum)?;
    let (code, printed) = restore(&quorum, 1, &[])?;
    assert_eq!(code, 0, "{printed}");
    quorum.node(1)?.start()?;
    assert_eq!(quorum.controller_among(&[1]).await?, 1);
    let rest = quorum.rest(1)?;
    let list = rest.get("/topics?consistency=linearizable").await?;
    assert_eq!(list.success()?.json["total"], json!(1));
    let hash = state_hash(&rest, &printed, "begins at index ").await?;
    assert!(printed.contains(&hash), "{printed}");
    let history = incarnation(&rest).await?;
    assert!(
        history.starts_with("2-") && printed.contains(&history),
        "{printed}"
    );

    // A request from before the backup is deduplicated; one from after it is applied again.
    let again = create(&rest, "kept").await?;
    assert_eq!(again.json["topicId"], kept.json["topicId"]);
    create(&rest, "lost").await?;
    create(&rest, "new").await?;
    let list = rest.get("/topics?consistency=linearizable").await?;
    assert_eq!(list.success()?.json["total"], json!(3));
    for broker in [104, 105] {
        let epoch = register(&rest, broker).await?;
        assert!(epoch > old_epoch + (1 << 31), "{epoch} after {old_epoch}");
    }

    for id in [2, 3] {
        quorum.wipe_for(id, &history).await?;
        quorum.add_observer(id).await?;
    }
    quorum.set_voters(&[1, 2, 3]).await?.success()?;
    quorum.same_state_everywhere().await?;

    // The node has moved past the backup, so restoring over it must fail.
    quorum.node(1)?.kill()?;
    let (code, printed) = restore(&quorum, 1, &[])?;
    assert_eq!(code, 3, "{printed}");
    assert!(printed.contains("has been used since"), "{printed}");
    Ok(())
}

/// Lists all files under a directory with their sizes, so that a test can check that nothing was
/// written.
fn files(dir: &Path) -> anyhow::Result<Vec<(PathBuf, u64)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            found.extend(files(&path)?);
        } else {
            found.push((path.clone(), fs::metadata(&path)?.len()));
        }
    }
    found.sort();
    Ok(found)
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn backup_and_restore_errors_are_clear_and_change_nothing() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options(1)).await?;
    let address = format!("--url={}", url(quorum.node(1)?.rest_port));
    let (code, printed) = run_server(&quorum, &["backup", &address, "good"])?;
    assert_eq!(code, 0, "{printed}");
    let good = fs::read(quorum.dir().join("good"))?;
    fs::write(quorum.dir().join("cut"), &good[..good.len() - 9])?;
    let mut damaged = good.clone();
    damaged[good.len() / 2] ^= 1;
    fs::write(quorum.dir().join("damaged"), damaged)?;
    quorum.node(1)?.stop().await?;

    let before = files(&quorum.dir())?;
    let here = ["restore", "--node-id=1"];
    let beside = ["restore", "--node-id=2"];
    for (arguments, expected, part) in [
        (vec!["backup", &address, "good"], 2, "good already exists"),
        (vec!["backup", &address, "new"], 1, "Connection refused"),
        (
            vec!["backup", "--url=ftp://localhost:1", "new"],
            2,
            "http://host:port",
        ),
        (
            vec!["backup", &address, "no/folder"],
            1,
            "cannot write no/folder",
        ),
        ([&here[..], &["good"]].concat(), 3, "never overwritten"),
        ([&beside[..], &["cut"]].concat(), 3, "corrupt: cut"),
        ([&beside[..], &["damaged"]].concat(), 3, "corrupt: damaged"),
        (
            [&beside[..], &["nothing"]].concat(),
            3,
            "cannot open nothing",
        ),
        (vec!["restore", "good"], 2, "`dmq.kraft.node-id` is not set"),
    ] {
        let (code, printed) = run_server(&quorum, &arguments)?;
        assert_eq!(code, expected, "{arguments:?}: {printed}");
        assert!(printed.contains(part), "{arguments:?}: {printed}");
        assert_eq!(files(&quorum.dir())?, before, "{arguments:?}");
    }
    Ok(())
}

/// A database that outlives its node is rebuilt. If it belongs to a later incarnation than the
/// backup, the restore requires `--last-incarnation`.
#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn second_restore_takes_over_the_existing_database() -> anyhow::Result<()> {
    restore_twice(&[]).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn second_restore_on_all_nodes_requires_the_previous_incarnation() -> anyhow::Result<()> {
    restore_twice(&["--all-nodes"]).await
}

async fn restore_twice(flags: &[&str]) -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let store = format!("sqlite:{}/1.db", dir.path().display());
    let mut options = options(1);
    options.stores = vec![store.clone()];
    let mut quorum = Quorum::start(&options).await?;
    let address = format!("--url={}", url(quorum.node(1)?.rest_port));
    let (code, printed) = run_server(&quorum, &["backup", &address, "backup"])?;
    assert_eq!(code, 0, "{printed}");
    let config = quorum.dir().join("store.yaml");
    fs::write(&config, json!({ "store": { "url": store } }).to_string())?;
    let restore = ["restore", "--node-id=1", "--config=store.yaml", "backup"];
    let restore = [&restore[..], flags].concat();
    for (prefix, more) in [("2-", None), ("3-", Some("--last-incarnation=2"))] {
        wipe_all(&mut quorum)?;
        if let Some(more) = more {
            let (code, printed) = run_server(&quorum, &restore)?;
            assert_eq!(code, 3, "{printed}");
            assert!(printed.contains(more), "{printed}");
        }
        let arguments: Vec<&str> = restore.iter().copied().chain(more).collect();
        // Running it again before the node starts is not a second restore.
        for _ in 0..2 {
            let (code, printed) = run_server(&quorum, &arguments)?;
            assert_eq!(code, 0, "{printed}");
        }
        quorum.node(1)?.start()?;
        quorum.controller_among(&[1]).await?;
        projected(&quorum.rest(1)?).await?;
        assert!(incarnation(&quorum.rest(1)?).await?.starts_with(prefix));
    }
    Ok(())
}

pub(crate) async fn projected(rest: &Rest) -> anyhow::Result<()> {
    wait_until("the projection has caught up", async || {
        let state = rest.get("/controller").await?.success()?;
        let (applied, shown) = (
            state.number("appliedIndex")?,
            state.number("projectedIndex")?,
        );
        Ok((shown >= applied).then_some(()))
    })
    .await
}

/// Corrupts the latest snapshot on disk. The download must return a replacement, and clients that
/// disconnect early must do no harm.
#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn corrupt_snapshot_is_replaced_before_download() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options(1)).await?;
    let rest = quorum.rest(1)?;
    let taken = rest
        .post("/quorum/snapshots", &json!({}))
        .await?
        .success()?;
    let dir = quorum.data_directory(1).join("snapshots");
    let file = fs::read_dir(&dir)?.next().context("no snapshot")??.path();
    let mut bytes = fs::read(&file)?;
    let offset = bytes.len() / 2;
    bytes[offset] ^= 1;
    fs::write(&file, &bytes)?;

    let node = url(quorum.node(1)?.rest_port);
    let http = dmq_api::client::http_builder().build()?;
    let get = async |query: &str| {
        let url = format!("{node}/api/v1/metadata/quorum/snapshots/latest{query}");
        http.get(url).send().await?.error_for_status()
    };
    for _ in 0..100 {
        // Disconnect without reading the body.
        drop(get("").await?);
    }
    let fresh = get("?fresh=true").await?;
    let header = |name: &str| {
        let value = fresh
            .headers()
            .get(name)
            .and_then(|value| value.to_str().ok());
        value.unwrap_or_default().to_owned()
    };
    assert_eq!(
        header("x-metadata-index"),
        taken.number("index")?.to_string()
    );
    let sha256 = header("x-metadata-sha256");
    fs::write(quorum.dir().join("got"), fresh.bytes().await?)?;
    let sums = Command::new("sha256sum")
        .arg(quorum.dir().join("got"))
        .output()?;
    let sums = String::from_utf8_lossy(&sums.stdout).into_owned();
    ensure!(sums.starts_with(&sha256) && sha256.len() == 64, "{sums}");
    assert_ne!(fs::read(&file)?, bytes, "the corrupt file was not replaced");
    Ok(())
}
