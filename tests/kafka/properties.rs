//! The translation of `controller.properties`, against Kafka's own list of keys and a real
//! controller.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{Controllers, Distribution};
use dmq_harness::local::{Process, free_port, server_binary, wait_until};
use rustix::process::Signal;

const NAMES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/kafka/ConfigNames.java");
const CLUSTER: &str = "MkU3OEVBNTcwNTJENDM2Qg==";
const IMPORT: &str = "kafka import --min-insync-replicas=1 --properties";

/// Returns what a command prints, and whether it succeeded.
fn run(mut command: Command, dir: &Path, line: &str) -> anyhow::Result<(String, bool)> {
    let output = command.args(line.split(' ')).current_dir(dir).output()?;
    let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
    Ok((printed, output.status.success()))
}

fn server(dir: &Path, line: &str) -> anyhow::Result<String> {
    let (printed, has_succeeded) = run(Command::new(server_binary()?), dir, line)?;
    ensure!(has_succeeded, "`{line}` failed:\n{printed}");
    Ok(printed)
}

/// Starts a controller, and stops it once it serves requests.
async fn run_controller(kafka: &Distribution, dir: &Path, file: &str) -> anyhow::Result<()> {
    let mut java = kafka.java();
    java.args(["kafka.Kafka", file]).current_dir(dir);
    let mut process = Process::start(&mut java, dir.join(file).with_extension("log"))?;
    wait_until("the controller has started", async || {
        process.check()?;
        let has_started = process.output().contains("Kafka Server started");
        Ok(has_started.then_some(()))
    })
    .await?;
    process.signal(Signal::TERM)?;
    process.wait().await.map(drop)
}

/// Runs a controller with SASL and an authorizer, so that `metadata` has its log.
async fn prepare(kafka: &Distribution, dir: &Path, port: u16) -> anyhow::Result<()> {
    let text = format!(
        r#"process.roles=controller
node.id=0
log.dirs=metadata
controller.quorum.bootstrap.servers=127.0.0.1:{port}
controller.listener.names=CONTROLLER
listeners=CONTROLLER://127.0.0.1:{port}
listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT
sasl.enabled.mechanisms=PLAIN
sasl.mechanism.controller.protocol=PLAIN
listener.name.controller.plain.sasl.jaas.config=\
  org.apache.kafka.common.security.plain.PlainLoginModule required \
  username="a@b" password="x\\"y" "user_a@b"="x\\"y";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:a@b
num.partitions=4
"#
    );
    fs::write(dir.join("first.properties"), text)?;
    let user = "-S SCRAM-SHA-512=[name=broker,password=secret]";
    let format =
        format!("kafka.tools.StorageTool format -s -t {CLUSTER} -c first.properties {user}");
    let (printed, has_succeeded) = run(kafka.java(), dir, &format)?;
    ensure!(has_succeeded, "{printed}");
    run_controller(kafka, dir, "first.properties").await
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn every_key_of_kafka_is_classified_and_exported_properties_start() -> anyhow::Result<()> {
    let temporary = tempfile::tempdir()?;
    let (dir, port) = (temporary.path(), free_port()?);
    let newest = Distribution::newest()?;
    prepare(&newest, dir, port).await?;

    for kafka in [&Distribution::oldest()?, &newest] {
        let names = String::from_utf8(kafka.java().arg(NAMES).output()?.stdout)?;
        ensure!(names.lines().count() > 300, "too few keys: {names}");
        let lines = names.lines().chain(["no.such.key"]);
        let text: String = lines.flat_map(|name| [name, "=1\n"]).collect();
        fs::write(dir.join("all.properties"), text)?;
        let line = format!("{IMPORT} all.properties --dry-run metadata");
        let (printed, _) = run(Command::new(server_binary()?), dir, &line)?;
        let unknown = printed.lines().filter(|line| line.contains("unknown key"));
        let unknown: Vec<&str> = unknown.collect();
        let is_only_ours = matches!(unknown[..], [only] if only.contains("no.such.key"));
        ensure!(is_only_ours, "{unknown:#?}");
    }

    let flags = "--node-config=node.yaml --output=b metadata";
    server(dir, &format!("{IMPORT} first.properties {flags}"))?;
    let flags = "--node-config=node.yaml --backup-is-latest --force --output=out b";
    server(
        dir,
        &format!("kafka export --controllers=0@127.0.0.1:{port} {flags}"),
    )?;
    let exported = "out/controller-0/controller.properties";
    run_controller(&newest, dir, exported).await?;
    let line = format!("{IMPORT} {exported} --node-config=again.yaml out/controller-0");
    let printed = server(dir, &line)?;
    ensure!(printed.contains("num.partitions=4"), "{printed}");
    for extension in ["yaml", "plain-users.yaml"] {
        let read = |name: &str| fs::read_to_string(dir.join(name).with_extension(extension));
        let (first, again) = (read("node")?, read("again")?);
        ensure!(
            first == again.replace("again.", "node."),
            "{first}\n{again}"
        );
    }
    export_with_only_scram(&newest, dir).await
}

/// Two controllers have a leader only if they can log in to each other.
async fn export_with_only_scram(kafka: &Distribution, dir: &Path) -> anyhow::Result<()> {
    let (first, second) = (free_port()?, free_port()?);
    let node = "kafka: {port: 9093, sasl-mechanisms: SCRAM-SHA-512, super-users: 'User:broker'}";
    fs::write(dir.join("scram.yaml"), node)?;
    let export = format!(
        "kafka export --controllers=1@127.0.0.1:{first},2@127.0.0.1:{second} \
         --node-config=scram.yaml --backup-is-latest --force --output=scram b"
    );
    server(dir, &export)?;
    let mut kraft = Controllers::exported(kafka, &dir.join("scram"), &[(1, first), (2, second)])?;
    kraft.start().await?;
    let login = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n\
                 sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule \
                 required username=broker password=secret;";
    fs::write(dir.join("client.properties"), login)?;
    let describe = format!(
        "org.apache.kafka.tools.MetadataQuorumCommand --bootstrap-controller 127.0.0.1:{first} \
         --command-config client.properties describe --status"
    );
    let elected = wait_until("a SCRAM user reaches the leader", async || {
        let (_, has_succeeded) = run(kafka.java(), dir, &describe)?;
        Ok(has_succeeded.then_some(()))
    });
    elected.await.with_context(|| kraft.log_tails())
}
