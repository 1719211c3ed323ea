//! `dmq-metadata dev` starts a quorum with one command, notices a killed node, and stops everything
//! on Ctrl-C.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use anyhow::ensure;
use dmq_harness::local::{Process, Rest, free_ports_in_a_row, server_binary, wait_until};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

struct Dev {
    process: Process,
    rest_port: u16,
    dir: tempfile::TempDir,
}

/// Starts `dev` on free ports, with three nodes and three fake brokers.
fn start(dir: tempfile::TempDir) -> anyhow::Result<Dev> {
    start_with(dir, &[])
}

fn start_with(dir: tempfile::TempDir, flags: &[&str]) -> anyhow::Result<Dev> {
    let rest_port = free_ports_in_a_row(3)?;
    let grpc_port = free_ports_in_a_row(3)?;
    let mut command = Command::new(server_binary()?);
    command
        .arg("dev")
        .args(flags)
        .arg(format!("--data-dir={}", dir.path().join("dev").display()))
        .arg(format!("--rest-port={rest_port}"))
        .arg(format!("--grpc-port={grpc_port}"));
    let process = Process::start(&mut command, dir.path().join("log"))?;
    Ok(Dev {
        process,
        rest_port,
        dir,
    })
}

async fn controller(dev: &mut Dev) -> anyhow::Result<u16> {
    let process = &mut dev.process;
    let rest_port = dev.rest_port;
    wait_until("the quorum has a controller", async || {
        if let Some(status) = process.exit_status()? {
            anyhow::bail!("dev exited ({status}): {}", process.output());
        }
        for node in 0..3 {
            let view = Rest::new(rest_port + node)?.get("/controller").await;
            if view.is_ok_and(|view| view.json["isLeader"] == json!(true)) {
                return Ok(Some(rest_port + node));
            }
        }
        Ok(None)
    })
    .await
}

#[tokio::test]
#[ignore = "needs a server and curl: cargo xtask test tour"]
async fn dev_accepts_writes_and_survives_a_killed_node() -> anyhow::Result<()> {
    let mut dev = start(tempfile::tempdir()?)?;
    let port = controller(&mut dev).await?;
    assert_eq!(port, dev.rest_port, "node 1 must be the first controller");
    let orders = json!({ "topicName": "orders", "numPartitions": 3, "replicationFactor": 2 });
    wait_until(
        "the fake brokers are up and `orders` is created",
        async || {
            let response = Rest::new(port)?.post("/topics", &orders).await?;
            Ok(response.is_success().then_some(()))
        },
    )
    .await?;
    let killed = node_process(&dev, 1)?;
    kill_process(killed, Signal::KILL)?;
    wait_until("dev reports that node 1 is down", async || {
        Ok(dev.process.output().contains("node 1").then_some(()))
    })
    .await?;
    let successor = wait_until("another node is leader", async || {
        let port = controller(&mut dev).await?;
        Ok((port != dev.rest_port).then_some(port))
    })
    .await?;
    let topic = Rest::new(successor)?
        .get("/topics/orders?consistency=linearizable")
        .await?;
    assert_eq!(topic.status, 200, "{}", topic.text);
    dev.process.signal(Signal::INT)?;
    let status = dev.process.wait().await?;
    assert!(status.success(), "{status}: {}", dev.process.output());
    for node in 0..3 {
        let response = Rest::new(dev.rest_port + node)?.get("/controller").await;
        assert!(response.is_err(), "a node outlived `dev`");
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server and curl: cargo xtask test tour"]
async fn suggested_dmqctl_commands_work_as_printed() -> anyhow::Result<()> {
    let mut dev = start(tempfile::tempdir()?)?;
    let url = format!("dmqctl --url localhost:{} ", dev.rest_port);
    let commands = wait_until("dev suggests dmqctl", async || {
        dev.process.check()?;
        let output = dev.process.output();
        let lines = output.lines().filter(|line| line.contains(&url));
        let lines: Vec<String> = lines.take(3).map(str::to_owned).collect();
        let brokers = Rest::new(dev.rest_port)?.get("/brokers").await;
        let are_up = brokers.is_ok_and(|it| (0..3).all(|at| it.json[at]["status"] == "ONLINE"));
        Ok((lines.len() == 3 && are_up).then_some(lines))
    })
    .await?;
    for (command, expected) in commands.iter().zip(["orders", "orders", "Controller"]) {
        let output = Command::new("sh").args(["-c", command]).output()?;
        let printed = String::from_utf8_lossy(&output.stdout);
        let has_worked = output.status.success() && printed.contains(expected);
        ensure!(has_worked, "{command}: {output:?}");
    }
    dev.process.signal(Signal::INT)?;
    dev.process.wait().await.map(drop)
}

#[tokio::test]
#[ignore = "needs a server and PostgreSQL: cargo xtask test tour"]
async fn postgres_is_reachable_only_through_the_private_socket() -> anyhow::Result<()> {
    let dir = tempfile::TempDir::with_prefix("it's dev & ")?;
    // Under root, the server runs as another user.
    std::fs::set_permissions(&dir, std::fs::Permissions::from_mode(0o755))?;
    let mut dev = start_with(dir, &["--postgres"])?;
    let psql = wait_until("the suggested psql command lists the topics", async || {
        dev.process.check()?;
        let output = dev.process.output();
        let Some(psql) = output.lines().find(|line| line.contains("psql '")) else {
            return Ok(None);
        };
        let status = Command::new("sh").args(["-c", psql]).output()?.status;
        Ok(status.success().then(|| psql.to_owned()))
    })
    .await?;
    let show = psql.replace("-c 'TABLE topics'", "-Atc 'SHOW listen_addresses'");
    let output = Command::new("sh").args(["-c", &show]).output()?;
    ensure!(output.stdout == b"\n", "{output:?}");
    let sockets = std::fs::metadata(dev.dir.path().join("dev/postgres"))?;
    assert_eq!(sockets.permissions().mode() & 0o777, 0o700);
    dev.process.signal(Signal::INT)?;
    dev.process.wait().await.map(drop)
}

/// A new epoch would count as an unclean restart, and the fake brokers never report ISR changes.
#[tokio::test]
#[ignore = "needs a server and curl: cargo xtask test tour"]
async fn fake_brokers_keep_their_epochs_across_a_restart() -> anyhow::Result<()> {
    let (mut dir, mut seen) = (tempfile::tempdir()?, Vec::new());
    for _ in 0..2 {
        let mut dev = start(dir)?;
        let epoch = wait_until("the fake brokers have registered", async || {
            let rest = Rest::new(controller(&mut dev).await?)?;
            let metrics = rest
                .send(reqwest::Method::GET, "/metrics", None, &[])
                .await?
                .text;
            let is_heartbeat =
                |line: &str| line.contains("/heartbeat") && line.contains("status=\"200\"");
            let brokers = rest.get("/brokers").await?.json;
            let epochs: Vec<_> = (0..3)
                .filter_map(|at| brokers[at]["brokerEpoch"].as_u64())
                .collect();
            Ok((metrics.lines().any(is_heartbeat) && epochs.len() == 3).then_some(epochs))
        })
        .await?;
        seen.push(epoch);
        dev.process.signal(Signal::INT)?;
        dev.process.wait().await?;
        dir = dev.dir;
    }
    assert_eq!(seen[0], seen[1]);
    Ok(())
}

/// Finds a node's process among the children of `dev` by its command line.
fn node_process(dev: &Dev, id: u32) -> anyhow::Result<Pid> {
    let parent = dev.process.id();
    let children = std::fs::read_to_string(format!("/proc/{parent}/task/{parent}/children"))?;
    let found = children.split_whitespace().find(|child| {
        let line = std::fs::read(format!("/proc/{child}/cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&line).contains(&format!("node-id={id}"))
    });
    let child = found.ok_or_else(|| anyhow::anyhow!("no process for node {id} in {children}"))?;
    Pid::from_raw(child.parse()?).ok_or_else(|| anyhow::anyhow!("invalid process id: {child}"))
}
