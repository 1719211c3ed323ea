//! Offline commands that work on a stopped node's data directory: `format`, `log verify|dump`,
//! `snapshot dump` and `recover`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::Context as _;
use dmq_harness::local::{Quorum, QuorumOptions, server_binary, start_fake_brokers, wait_until};
use serde_json::json;

/// Runs the server binary and returns its exit code and output.
fn run(arguments: &[&str]) -> anyhow::Result<(i32, String)> {
    run_with(arguments, &[])
}

fn run_with(arguments: &[&str], environment: &[(&str, &str)]) -> anyhow::Result<(i32, String)> {
    let output = Command::new(server_binary()?)
        .args(arguments)
        .envs(environment.iter().copied())
        .output()?;
    let text = [output.stdout, output.stderr].concat();
    let code = output.status.code().context("killed by a signal")?;
    Ok((code, String::from_utf8_lossy(&text).into_owned()))
}

fn text(path: &Path) -> anyhow::Result<&str> {
    path.to_str().context("path is not valid UTF-8")
}

/// Returns a stopped node that has two topics and a snapshot, along with its data directory.
async fn stopped() -> anyhow::Result<(Quorum, PathBuf)> {
    let mut quorum = Quorum::start(&QuorumOptions::of(1)).await?;
    let rest = quorum.rest(1)?;
    start_fake_brokers(&rest).await?;
    for name in ["orders", "payments"] {
        let topic = json!({ "topicName": name, "numPartitions": 1, "replicationFactor": 1 });
        rest.post("/topics", &topic).await?.success()?;
    }
    rest.post("/quorum/snapshots", &json!({}))
        .await?
        .success()?;
    wait_until("a snapshot exists", async || {
        let list = rest.get("/quorum/snapshots").await?.success()?;
        Ok(list.json["snapshots"]
            .as_array()
            .filter(|all| !all.is_empty())
            .map(drop))
    })
    .await?;
    quorum.node(1)?.stop().await?;
    let directory = quorum.data_directory(1);
    Ok((quorum, directory))
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test api"]
async fn intact_log_and_snapshot_can_be_verified_and_dumped() -> anyhow::Result<()> {
    let (_quorum, directory) = stopped().await?;
    let (code, printed) = run(&["log", "verify", text(&directory)?])?;
    assert_eq!(code, 0, "{printed}");
    let (code, printed) = run(&["log", "dump", text(&directory)?])?;
    assert_eq!(code, 0, "{printed}");
    assert!(
        printed.contains("orders") && printed.contains("payments"),
        "{printed}"
    );
    let (code, printed) = run(&["snapshot", "dump", text(&directory)?])?;
    assert_eq!(code, 0, "{printed}");
    assert!(printed.contains("orders"), "{printed}");
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test api"]
async fn corrupt_log_fails_verify_and_startup() -> anyhow::Result<()> {
    let (mut quorum, directory) = stopped().await?;
    let segment = first_segment(&directory)?;
    let mut bytes = fs::read(&segment)?;
    // The second block holds the first frame. That frame is known to be durable, so damage to it
    // cannot be mistaken for a torn write.
    let offset = 4096 + 100;
    bytes[offset] ^= 0x40;
    fs::write(&segment, &bytes)?;
    let (code, printed) = run(&["log", "verify", text(&directory)?])?;
    assert_ne!(code, 0, "{printed}");
    assert!(
        printed.contains(".seg"),
        "the error omits the file: {printed}"
    );
    quorum.node(1)?.start()?;
    let status = quorum.node(1)?.wait_for_exit().await?;
    assert!(!status.success());
    let log = quorum.node(1)?.log_tail(5);
    assert!(log.contains(".seg"), "the error omits the file: {log}");
    assert_eq!(fs::read(&segment)?, bytes, "the corrupt log was modified");
    Ok(())
}

fn first_segment(directory: &Path) -> anyhow::Result<PathBuf> {
    let mut found = Vec::new();
    let mut pending = vec![directory.to_path_buf()];
    while let Some(dir) = pending.pop() {
        for entry in fs::read_dir(dir)? {
            let path = entry?.path();
            if path.is_dir() {
                pending.push(path);
            } else if path.extension().is_some_and(|extension| extension == "seg") {
                found.push(path);
            }
        }
    }
    found.into_iter().min().context("no segment")
}

#[test]
#[ignore = "needs a server: cargo xtask test api"]
fn format_never_overwrites() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let log_dir = format!("--log-dir={}", dir.path().display());
    let format = |cluster: &str, more: &[&str]| {
        let cluster = format!("--cluster-id={cluster}");
        let mut arguments = vec!["format", "--node-id=1", &cluster, &log_dir];
        arguments.extend(more);
        run(&arguments)
    };
    let (code, printed) = format("dmq", &[])?;
    assert_eq!(code, 0, "{printed}");
    let (code, printed) = format("dmq", &[])?;
    assert_ne!(code, 0, "the directory was formatted twice: {printed}");
    let (code, printed) = format("dmq", &["--if-empty"])?;
    assert_eq!(code, 0, "{printed}");
    let (code, printed) = format("other", &["--if-empty"])?;
    assert_ne!(code, 0, "a different cluster id was accepted: {printed}");
    let (code, printed) = format("no spaces", &[])?;
    assert_ne!(code, 0);
    assert!(printed.contains("no spaces"), "{printed}");
    Ok(())
}

/// As PID 1 of a container, `format` would ignore any signal it has no handler for, and the pod
/// would linger for its entire grace period.
#[tokio::test]
#[ignore = "needs a server: cargo xtask test api"]
async fn blocked_format_exits_on_sigterm() -> anyhow::Result<()> {
    const SIGTERM: u32 = 15;
    let dir = tempfile::tempdir()?;
    // The pipe has no writer, so reading the config blocks forever.
    let pipe = dir.path().join("node.yaml");
    let made = Command::new("mkfifo").arg(&pipe).status()?;
    anyhow::ensure!(made.success(), "mkfifo failed");
    let child = Command::new(server_binary()?)
        .arg("format")
        .arg(format!("--config={}", pipe.display()))
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let status = PathBuf::from(format!("/proc/{}/status", child.id()));
    wait_until("`format` installs its SIGTERM handler", async || {
        let text = fs::read_to_string(&status)?;
        let caught = text.lines().find_map(|line| line.strip_prefix("SigCgt:"));
        let caught = u64::from_str_radix(caught.context("no SigCgt")?.trim(), 16)?;
        Ok((caught >> (SIGTERM - 1) & 1 == 1).then_some(()))
    })
    .await?;
    let pid = rustix::process::Pid::from_child(&child);
    rustix::process::kill_process(pid, rustix::process::Signal::TERM)?;
    let output = child.wait_with_output()?;
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(printed.contains("interrupted by a signal"), "{printed}");
    Ok(())
}

/// Mirrors what the init container runs each time a pod starts.
#[test]
#[ignore = "needs a server: cargo xtask test api"]
fn format_if_empty_reads_the_server_config_and_is_idempotent() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let log_dir = dir.path().join("log");
    let file = dir.path().join("node.yaml");
    let configure = |cluster: &str| {
        let yaml = json!({ "dmq": { "kraft": {
            "cluster": { "id": cluster, "nodes": [{ "id": 2, "host": "meta-1.meta", "port": 9093 }] },
            "raft": { "log-dir": log_dir },
        }}});
        fs::write(&file, yaml.to_string())
    };
    configure("dmq")?;
    let config = format!("--config={}", file.display());
    let format =
        |environment: &[(&str, &str)]| run_with(&["format", "--if-empty", &config], environment);
    let pod = [("DMQ_KRAFT_POD_INDEX", "1")];

    let (code, printed) = format(&[])?;
    assert_eq!(code, 2, "{printed}");
    assert!(
        printed.contains("`dmq.kraft.node-id` is not set"),
        "{printed}"
    );
    let (code, printed) = format(&pod)?;
    assert_eq!(code, 0, "{printed}");
    let identity = fs::read(log_dir.join("node-2/identity"))?;
    let (code, printed) = format(&pod)?;
    assert_eq!(code, 0, "{printed}");
    assert!(printed.contains("unchanged"), "{printed}");

    configure("other")?;
    let (code, printed) = format(&pod)?;
    assert_eq!(code, 3, "cluster id mismatch was accepted: {printed}");
    configure("dmq")?;
    // The volume belongs to a different pod.
    let (code, printed) = format(&[("DMQ_KRAFT_POD_INDEX", "0")])?;
    assert_eq!(code, 3, "{printed}");
    assert!(
        printed.contains("node-2 belongs to another node"),
        "{printed}"
    );
    assert!(!log_dir.join("node-1").exists(), "node-1 was created");
    assert_eq!(fs::read(log_dir.join("node-2/identity"))?, identity);
    Ok(())
}

/// Runs `recover` for node 1, whose data directory is `directory`.
fn recover(directory: &Path, more: &[&str]) -> anyhow::Result<(i32, String)> {
    let log_dir = directory.parent().context("no parent directory")?;
    let log_dir = format!("--log-dir={}", log_dir.display());
    run(&[&["recover", "--node-id=1", &log_dir], more].concat())
}

/// Reads every file under the log directory, so that a test can check that nothing changed.
fn all_files(directory: &Path) -> anyhow::Result<Vec<(PathBuf, Vec<u8>)>> {
    let mut found = Vec::new();
    let mut pending = vec![
        directory
            .parent()
            .context("no parent directory")?
            .to_path_buf(),
    ];
    while let Some(dir) = pending.pop() {
        for entry in fs::read_dir(dir)? {
            let path = entry?.path();
            if path.is_dir() {
                pending.push(path);
            } else {
                found.push((path.clone(), fs::read(&path)?));
            }
        }
    }
    found.sort();
    Ok(found)
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test api"]
async fn recover_without_force_reports_possible_loss_and_changes_nothing() -> anyhow::Result<()> {
    let (mut quorum, directory) = stopped().await?;
    let before = all_files(&directory)?;
    let (code, printed) = recover(&directory, &[])?;
    assert_eq!(code, 2, "{printed}");
    for part in [
        "nothing was changed",
        "--force-cluster-id=dmq",
        "last entry",
        "known to be committed",
        "without this node are lost",
        "replace incarnation 1 with incarnation 2",
    ] {
        assert!(printed.contains(part), "`{part}` not found in: {printed}");
    }
    let (code, printed) = recover(&directory, &["--force-cluster-id=other"])?;
    assert_eq!(code, 3, "{printed}");
    assert!(
        printed.contains("`other`") && printed.contains("`dmq`"),
        "the error must name both clusters: {printed}"
    );
    assert!(all_files(&directory)? == before, "files were modified");
    quorum.node(1)?.start()?;
    quorum.node(1)?.wait_until_ready().await?;
    let (code, printed) = recover(&directory, &["--force-cluster-id=dmq"])?;
    assert_eq!(code, 3, "{printed}");
    assert!(printed.contains("is locked"), "{printed}");
    Ok(())
}

#[test]
#[ignore = "needs a server: cargo xtask test api"]
fn recover_rejects_an_unformatted_or_uninitialised_node() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let directory = dir.path().join("node-1");
    let (code, printed) = recover(&directory, &["--force-cluster-id=dmq"])?;
    assert_eq!(code, 3, "{printed}");
    assert!(printed.contains("is not formatted"), "{printed}");
    assert!(!directory.exists(), "the directory was created");
    let log_dir = format!("--log-dir={}", dir.path().display());
    let (code, printed) = run(&["format", "--node-id=1", "--cluster-id=dmq", &log_dir])?;
    assert_eq!(code, 0, "{printed}");
    let (code, printed) = recover(&directory, &["--force-cluster-id=dmq"])?;
    assert_eq!(code, 3, "{printed}");
    assert!(printed.contains("was never part of a quorum"), "{printed}");
    let (code, printed) = run(&["recover", &log_dir])?;
    assert_eq!(code, 2, "{printed}");
    assert!(
        printed.contains("`dmq.kraft.node-id` is not set"),
        "{printed}"
    );
    Ok(())
}

/// A caller that cannot tell whether an earlier run finished passes `--incarnation` and runs the
/// command again.
#[tokio::test]
#[ignore = "needs a server: cargo xtask test api"]
async fn recover_with_explicit_incarnation_is_idempotent() -> anyhow::Result<()> {
    let (mut quorum, directory) = stopped().await?;
    let named = |incarnation: &str| {
        let incarnation = format!("--incarnation={incarnation}");
        recover(&directory, &["--force-cluster-id=dmq", &incarnation])
    };
    let (code, printed) = named("1-00000000000000ab")?;
    assert_eq!(code, 3, "{printed}");
    assert!(printed.contains("the number after"), "{printed}");
    let (code, printed) = named("2")?;
    assert_eq!(code, 2, "{printed}");
    assert!(printed.contains("random hexadecimal digits"), "{printed}");
    let next = "2-00000000000000ab";
    let (code, printed) = named(next)?;
    assert_eq!(code, 0, "{printed}");
    assert!(
        printed.contains(&format!("incarnation {next}")),
        "{printed}"
    );
    quorum.node(1)?.start()?;
    quorum.node(1)?.wait_until_ready().await?;
    quorum.node(1)?.stop().await?;
    let before = all_files(&directory)?;
    let (code, printed) = named(next)?;
    assert_eq!(code, 0, "{printed}");
    assert!(printed.contains("there is nothing to do"), "{printed}");
    assert!(all_files(&directory)? == before, "files were modified");
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test api"]
async fn failed_recovery_leaves_the_node_unchanged() -> anyhow::Result<()> {
    let (mut quorum, directory) = stopped().await?;
    let log_dir = directory.parent().context("no parent directory")?;
    let log_dir = format!("--log-dir={}", log_dir.display());
    let command = ["recover", "--node-id=1", &log_dir, "--force-cluster-id=dmq"];
    let fault = ("DMQ_CRASH_POINT", "recover-successor-filled=eio");
    let (code, printed) = run_with(&command, &[fault])?;
    assert_eq!(code, 3, "{printed}");
    quorum.node(1)?.start()?;
    quorum.node(1)?.wait_until_ready().await?;
    let state = quorum.rest(1)?.get("/quorum").await?.success()?;
    assert_eq!(state.json["incarnation"], json!("1"));
    Ok(())
}

/// Simulates a crash between the two renames. Only `recover` may touch the directory afterwards.
#[tokio::test]
#[ignore = "needs a server: cargo xtask test api"]
async fn interrupted_recovery_can_only_be_resumed_by_recover() -> anyhow::Result<()> {
    let (mut quorum, directory) = stopped().await?;
    let (code, printed) = recover(&directory, &["--force-cluster-id=dmq"])?;
    assert_eq!(code, 0, "{printed}");
    let staging = PathBuf::from(format!("{}.recovering", directory.display()));
    fs::rename(&directory, &staging)?;
    let before = all_files(&directory)?;

    // The harness passes `--bootstrap`, which would normally format a missing directory.
    quorum.node(1)?.start()?;
    let status = quorum.node(1)?.wait_for_exit().await?;
    assert_eq!(status.code(), Some(3));
    let log = quorum.node(1)?.log_tail(5);
    assert!(log.contains("run `dmq-metadata recover` again"), "{log}");
    let log_dir = directory.parent().context("no parent directory")?.display();
    let log_dir = format!("--log-dir={log_dir}");
    let (code, printed) = run(&["format", "--node-id=1", "--cluster-id=dmq", &log_dir])?;
    assert_eq!(code, 3, "{printed}");
    assert!(
        printed.contains("run `dmq-metadata recover` again"),
        "{printed}"
    );
    let (code, printed) = recover(&directory, &[])?;
    assert_eq!(code, 2, "{printed}");
    assert!(
        printed.contains("interrupted before its last step"),
        "{printed}"
    );
    assert!(all_files(&directory)? == before, "files were modified");

    let (code, printed) = recover(&directory, &["--force-cluster-id=dmq"])?;
    assert_eq!(code, 0, "{printed}");
    assert!(!staging.exists(), "{printed}");
    let (code, printed) = recover(&directory, &["--force-cluster-id=dmq"])?;
    assert_eq!(code, 0, "{printed}");
    assert!(printed.contains("nothing to do"), "{printed}");
    // The preserved old directory must not be mistaken for another node's.
    let pod = [
        "format",
        "--if-empty",
        "--cluster-id=dmq",
        &log_dir,
        "--pod-index=0",
    ];
    let (_, printed) = run(&pod)?;
    assert!(!printed.contains("belongs to another node"), "{printed}");
    quorum.node(1)?.start()?;
    quorum.node(1)?.wait_until_ready().await?;
    for name in ["orders", "payments"] {
        let path = format!("/topics/{name}?consistency=linearizable");
        quorum.rest(1)?.get(&path).await?.success()?;
    }
    Ok(())
}
