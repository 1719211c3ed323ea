//! Imports with `controller.properties`, serves the result, and exports it again.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::Connection;
use dmq_harness::local::{Process, free_port, server_binary, wait_until};
use kafka_protocol::messages::{
    DescribeClusterRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use rustix::process::Signal;

use super::{MINIMUM, PARTITION, controller, expect};

const CLUSTER: &str = "MkU3OEVBNTcwNTJENDM2Qg==";
const IMPORT: &str = "kafka import --properties=c.properties --node-config=node.yaml --output=b";

/// Writes the directory and the file of voter 0, as an editor on Windows would save it.
fn prepare(dir: &Path, port: u16, more: &str) -> anyhow::Result<()> {
    controller(dir, 0, 1, &[])?;
    let state = r#"{"leaderEpoch":1,"currentVoters":[{"voterId":0}]}"#;
    fs::write(dir.join("c0").join(PARTITION).join("quorum-state"), state)?;
    let id = CLUSTER.replace('=', "\\=");
    let meta = format!("version=1\ncluster.id={id}\nnode.id=0\n");
    fs::write(dir.join("c0/meta.properties"), meta)?;
    let text = format!(
        "\u{feff}process.roles=controller
node.id=0
controller.quorum.voters=0@127.0.0.1:{port}
controller.listener.names=CONTROLLER
listeners=CONTROLLER://:{port}
listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT,CLIENT:SSL
listener.name.controller.sasl.enabled.mechanisms=PLAIN
listener.name.controller.plain.sasl.jaas.config=a.PlainLoginModule required \\
    user_admin=\"s3cret: #1\";
ssl.keystore.password=s3cret
num.partitions=6
default.replication.factor=3
delete.topic.enable=false
log.retention.hours=1
{more}"
    );
    Ok(fs::write(
        dir.join("c.properties"),
        text.replace('\n', "\r\n"),
    )?)
}

fn mode(file: &Path) -> anyhow::Result<u32> {
    Ok(fs::metadata(file)?.permissions().mode() & 0o777)
}

/// Logs in as `admin`, and returns the cluster's ID and the controller's, once there is one.
async fn describe(port: u16) -> anyhow::Result<(String, i32)> {
    let mut connection = Connection::open(port).await?;
    let handshake = SaslHandshakeRequest::default().with_mechanism("PLAIN".into());
    connection.send(&handshake, 1).await?;
    let login = SaslAuthenticateRequest::default().with_auth_bytes("\0admin\0s3cret: #1".into());
    let response = connection.send(&login, 2).await?;
    ensure!(response.error_code == 0, "{response:?}");
    let request = DescribeClusterRequest::default().with_endpoint_type(2);
    let response = connection.send(&request, 1).await?;
    let is_listed = |id| response.brokers.iter().any(|it| it.broker_id == id);
    ensure!(is_listed(response.controller_id), "{response:?}");
    Ok((response.cluster_id.to_string(), response.controller_id.0))
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn imported_properties_are_served_and_exported() -> anyhow::Result<()> {
    let temporary = tempfile::tempdir()?;
    let (dir, port) = (temporary.path(), free_port()?);
    prepare(dir, port, "")?;
    let import = format!("{IMPORT} {MINIMUM} c0");
    let parts = ["num.partitions=6", "node 1 replaces controller 0"];
    expect(dir, &format!("{import} --dry-run"), 0, &parts)?;
    ensure!(fs::read_dir(dir)?.count() == 2, "the dry run wrote a file");
    let printed = expect(dir, &import, 0, &parts)?;
    ensure!(!printed.contains("s3cret"), "{printed}");
    ensure!(mode(&dir.join("node.plain-users.yaml"))? == 0o600);

    expect(dir, "restore b --config=node.yaml --all-nodes", 0, &[])?;
    // The ports that are not Kafka's must not collide with those of other tests.
    let nodes = format!("[{{id: 1, host: 127.0.0.1, port: {}}}]", free_port()?);
    let mut serve = Command::new(server_binary()?);
    serve.args([
        "serve",
        "--config=node.yaml",
        "--dmq.kraft.cluster.nodes",
        &nodes,
    ]);
    serve.arg(format!("--server.port={}", free_port()?));
    let mut node = Process::start(serve.current_dir(dir), dir.join("node.log"))?;
    let described = wait_until("the node serves Kafka", async || {
        node.check()?;
        Ok(describe(port).await.ok())
    });
    let described = described.await.with_context(|| node.output())?;
    ensure!(described == (CLUSTER.to_owned(), 0), "{described:?}");
    node.signal(Signal::TERM)?;
    node.wait().await?;

    let export = "kafka export --controllers=0@127.0.0.1:9093 --node-config=node.yaml --force \
                  --output=out data/raft-log/node-1";
    let printed = expect(dir, export, 0, &[CLUSTER])?;
    ensure!(!printed.contains("s3cret"), "{printed}");
    let file = dir.join("out/controller-0/controller.properties");
    let text = fs::read_to_string(&file)?;
    for part in [
        "node.id=0\n",
        "num.partitions=6\n",
        "delete.topic.enable=false\n",
        "CONTROLLER:SASL_PLAINTEXT\n",
        "user_admin=\"s3cret: #1\";\n",
    ] {
        ensure!(text.contains(part), "no `{part}` in: {text}");
    }
    ensure!(mode(&file)? == 0o600);
    let again = "kafka import --properties=out/controller-0/controller.properties \
                 --node-config=again.yaml out/controller-0";
    expect(dir, again, 0, &[CLUSTER, "base: -1", "again.yaml: written"]).map(drop)
}

#[test]
#[ignore = "needs the server binary: cargo xtask test process"]
fn import_lists_the_blockers_of_the_file_and_of_the_log_together() -> anyhow::Result<()> {
    let temporary = tempfile::tempdir()?;
    let dir = temporary.path();
    let fails = |flags: &str, code, parts: &[&str]| -> anyhow::Result<()> {
        let printed = expect(dir, &format!("{IMPORT} {flags}"), code, parts)?;
        ensure!(!printed.contains("s3cret"), "{printed}");
        ensure!(fs::read_dir(dir)?.count() == 2, "a file was written");
        Ok(())
    };
    let more = "vendor.key=s3cret\nmin.insync.replicas=1\nbroker.session.timeout.ms=5";
    prepare(dir, 9093, more)?;
    let parts = [
        "--ignore-property=vendor.key",
        "a node would not start",
        "is not carried over",
        "no cluster-wide min.insync.replicas",
    ];
    fails("--dry-run c0", 3, &parts)?;
    fails("c0", 3, &parts)?;
    prepare(dir, 9093, "vendor.key=s3cret")?;
    let accepted = format!("{MINIMUM} --ignore-property=vendor.key c0");
    fails(&format!("--node-id-base 5 {accepted}"), 3, &["0 become 6"])?;
    let flags = format!("--dry-run --node-id-base -1 {accepted}");
    fails(&flags, 0, &["ignored: vendor.key"])?;
    prepare(
        dir,
        9093,
        "controller.quorum.voters=0@a:9093,1@b:9093,2@c:9093",
    )?;
    fails(&flags, 3, &["have the voters 0;", "another cluster's"])?;
    let open = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
                allow.everyone.if.no.acl.found=true";
    prepare(dir, 9093, open)?;
    fails(&flags, 0, &["kafka.allow-everyone-if-no-acl-found: true"])?;

    fs::write(dir.join("node.plain-users.yaml"), "")?;
    expect(dir, &format!("{IMPORT} {accepted}"), 2, &["is taken"])?;
    fs::remove_file(dir.join("node.plain-users.yaml"))?;
    fs::write(dir.join("c.properties"), "a=s3cret\\u12")?;
    fails("c0", 2, &["c.properties: line 1"])?;
    fs::write(dir.join("c.properties"), "#".repeat((1 << 20) + 1))?;
    fails("c0", 2, &["larger than"])
}

#[test]
#[ignore = "needs the server binary: cargo xtask test process"]
fn import_reports_the_open_ports_that_would_keep_a_node_from_starting() -> anyhow::Result<()> {
    let temporary = tempfile::tempdir()?;
    let dir = temporary.path();
    let import = format!("{IMPORT} {MINIMUM} c0");
    prepare(dir, 9093, "")?;
    let printed = expect(dir, &format!("{import} --dry-run"), 0, &[])?;
    ensure!(!printed.contains("insecure"), "{printed}");

    let plaintext = "controller.quorum.voters=0@controller.test:9093\n\
                     listener.security.protocol.map=CONTROLLER:PLAINTEXT";
    prepare(dir, 9093, plaintext)?;
    let parts = ["the Kafka port", "the peer port", "`insecure: true`"];
    let printed = expect(dir, &import, 0, &parts)?;
    ensure!(printed.contains("before you stop the KRaft controllers"));
    expect(dir, "serve --config=node.yaml", 2, &parts).map(drop)
}
