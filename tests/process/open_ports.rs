//! A node opens no port to other machines without credentials unless it is told to, and then the
//! verdict says so.

use anyhow::{Context as _, ensure};
use dmq_harness::local::{Quorum, QuorumOptions, free_port, wait_until};
use dmq_harness::terminal::Shell;

const INVALID_CONFIGURATION: i32 = 2;

/// Writes a CA, node 1's peer certificate and an account.
const CREDENTIALS: &str = "
new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
$new -subj /CN=ca -keyout ca.key -out ca.pem &&
$new -subj /CN=node -keyout node.key -out node.pem -CA ca.pem -CAkey ca.key \
  -addext basicConstraints=critical,CA:FALSE -addext subjectAltName=URI:dmq://dmq/node/1 &&
hash=$(printf secret | openssl dgst -sha256 -r | cut -d ' ' -f 1) &&
echo \"accounts: [{name: reader, role: reader, tokens: ['sha256:$hash']}]\" > accounts.yaml";

fn on_all_addresses(nodes: u32) -> QuorumOptions {
    QuorumOptions::of(nodes).with("server.host", "0.0.0.0")
}

/// Starts node 1, expects it to reject its configuration, and returns its message.
async fn rejection(quorum: &mut Quorum) -> anyhow::Result<String> {
    let node = quorum.node(1)?;
    node.start()?;
    let status = node.wait_for_exit().await?;
    let log = node.log();
    ensure!(status.code() == Some(INVALID_CONFIGURATION), "{log}");
    let (_, message) = log.rsplit_once("not starting").context(log.clone())?;
    Ok(message.to_owned())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn node_with_open_ports_exits_before_it_writes_anything() -> anyhow::Result<()> {
    let options = on_all_addresses(1).with_kafka();
    let options = options.with("server.controller-port", free_port()?.to_string());
    let mut quorum = Quorum::prepare(&options).await?;
    quorum.node(1)?.set_environment("INSECURE", "true");
    let message = rejection(&mut quorum).await?;
    for part in [
        "the REST port",
        "the controller port",
        "the peer port",
        "the Kafka port",
        "`insecure: true`",
        "`dmqctl provision`",
        "docs/guides/secure.md",
    ] {
        ensure!(message.contains(part), "no `{part}` in: {message}");
    }
    ensure!(!quorum.data_directory(1).exists());
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn node_starts_on_all_addresses_once_every_port_is_closed() -> anyhow::Result<()> {
    let shell = Shell::new("")?;
    shell.out(CREDENTIALS)?;
    let mut options = on_all_addresses(1).with("tls.peers.mode", "permissive");
    for (key, file) in [
        ("tls.peers.certificate-file", "node.pem"),
        ("tls.peers.key-file", "node.key"),
        ("tls.peers.ca-file", "ca.pem"),
        ("auth.file", "accounts.yaml"),
    ] {
        options = options.with(key, shell.dir().join(file).display().to_string());
    }
    let mut quorum = Quorum::prepare(&options).await?;
    let message = rejection(&mut quorum).await?;
    let names_only_peers = message.contains("the peer port") && !message.contains("the REST port");
    ensure!(names_only_peers, "{message}");

    let node = quorum.node(1)?;
    node.set("tls.peers.mode", "required");
    node.start()?;
    node.wait_until_ready().await?;
    assert_eq!(node.rest()?.get("/topics").await?.status, 401);
    node.set_token("secret");
    let health = node.rest()?.get("/health").await?.success()?;
    assert_eq!(health.json["warnings"], serde_json::json!([]));
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn check_names_the_open_ports_of_an_insecure_quorum_but_succeeds() -> anyhow::Result<()> {
    let mut quorum = Quorum::prepare(&on_all_addresses(3).with("insecure", "true")).await?;
    quorum.node(3)?.set("server.host", "127.0.0.1");
    quorum.start_all()?;
    quorum.controller().await?;
    let warning = "Warning: no credentials are required on nodes 1, 2 for the REST port, the peer \
                   port; follow docs/guides/secure.md";
    for node in quorum.nodes() {
        let shell = Shell::new(&format!("127.0.0.1:{}", node.rest_port))?;
        let mut printed = String::new();
        let warned = wait_until("check succeeds with the warning", async || {
            printed = shell.out("dmqctl check 2>&1 || echo failed")?;
            let has_passed = printed.starts_with("healthy") && !printed.ends_with("failed\n");
            Ok((has_passed && printed.contains(warning)).then_some(()))
        });
        warned.await.with_context(|| printed.clone())?;
        let has_warned = node
            .log()
            .contains("no credentials are required for the peer port");
        assert_eq!(has_warned, node.id != 3);
    }
    Ok(())
}
