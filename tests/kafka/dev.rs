//! `dmq-metadata dev --kafka` runs real brokers, and the commands that it prints work.

use std::io::Write as _;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use dmq_api::client::Client;
use dmq_harness::kafka::Distribution;
use dmq_harness::local::{Process, free_ports_in_a_row, server_binary, wait_until};
use rustix::process::Signal;

/// Waits until `dev` has printed a line that contains `part`, and returns the last such line.
async fn printed(dev: &mut Process, part: &str) -> anyhow::Result<String> {
    let waited = wait_until(&format!("dev prints `{part}`"), async || {
        ensure!(dev.exit_status()?.is_none(), "dev exited");
        let output = dev.output();
        let line = output.lines().rfind(|line| line.contains(part));
        Ok(line.map(str::to_owned))
    })
    .await;
    waited.with_context(|| dev.output())
}

fn shell(line: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", line]);
    command
}

fn run(line: &str) -> anyhow::Result<String> {
    let output = shell(line).output()?;
    ensure!(output.status.success(), "{line}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Has Java load the main class of every script in `dir`, without running it.
fn load_every_tool(dir: &Path) -> anyhow::Result<()> {
    let each = r#"for script in kafka-*.sh; do
        line=$(sed 's/ -cp / --dry-run -cp /' "$script") && sh -c "$line" || exit
    done"#;
    run(&format!("cd '{}' && {each}", dir.display())).map(drop)
}

#[tokio::test]
#[ignore = "needs a server and Kafka: cargo xtask test kafka"]
async fn dev_keeps_messages_flowing_when_the_controller_is_killed() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let broker_port = free_ports_in_a_row(3)?;
    let mut command = Command::new(server_binary()?);
    command
        .args(["dev", "--kafka", &format!("--broker-port={broker_port}")])
        .arg(format!("--data-dir={}", dir.path().join("a b").display()))
        .env("KAFKA_HOME", Distribution::newest()?.home());
    let rest_port = free_ports_in_a_row(3)?;
    command.arg(format!("--rest-port={rest_port}"));
    for flag in ["--grpc-port", "--kafka-port"] {
        command.arg(format!("{flag}={}", free_ports_in_a_row(3)?));
    }
    let mut dev = Process::start(&mut command, dir.path().join("log"))?;
    let create = printed(&mut dev, "kafka-topics.sh").await?;
    run(&create)?;
    load_every_tool(&dir.path().join("a b"))?;
    let acls = create.replace("kafka-topics.sh", "kafka-acls.sh");
    let add = "--add --allow-principal User:alice --operation Read";
    run(&acls.replace("--create --partitions 3", add))?;

    let produce = printed(&mut dev, "kafka-console-producer.sh").await?;
    let (_, produce) = produce.split_once(" | ").context("not a pipeline")?;
    let mut producer = shell(produce).stdin(Stdio::piped()).spawn()?;
    let mut input = producer.stdin.take().context("no stdin")?;
    let consume = printed(&mut dev, "kafka-console-consumer.sh").await?;
    let consumed = |count: u32| {
        run(&format!(
            "{consume} --max-messages {count} --timeout-ms 120000"
        ))
    };
    writeln!(input, "before")?;
    assert!(consumed(1)?.lines().any(|line| line == "before"));
    let list = printed(&mut dev, " brokers list").await?;
    wait_until(
        "dmqctl lists the size and free space of every broker",
        async || {
            let table = run(&list)?;
            let sizes = table.split_whitespace().filter(|it| it.ends_with('B'));
            Ok((sizes.count() == 6).then_some(()))
        },
    )
    .await?;
    run(&printed(&mut dev, "    kill -9 ").await?)?;
    writeln!(input, "after")?;
    drop(input);
    ensure!(producer.wait()?.success(), "the producer failed");
    let messages = consumed(2)?;
    for message in ["before", "after"] {
        assert!(messages.lines().any(|line| line == message), "{messages}");
    }
    run(&create.replace("--topic orders", "--topic needs-a-controller"))?;
    // The producer creates its topic automatically.
    run(&format!(
        "echo a | {}",
        produce.replace("orders", "automatic")
    ))?;
    let urls = (rest_port..rest_port + 3).map(|port| format!("http://127.0.0.1:{port}"));
    let client = Client::new(urls)?;
    for topic in ["orders", "automatic"] {
        let found = client.topic(topic).await?.body;
        assert_eq!(found.replication_factor, 3, "{topic}");
    }

    dev.signal(Signal::INT)?;
    ensure!(dev.wait().await?.success(), "{}", dev.output());
    for port in broker_port..broker_port + 3 {
        let connected = TcpStream::connect(("127.0.0.1", port));
        assert!(connected.is_err(), "a broker outlived `dev`");
    }
    Ok(())
}
