//! Peer and client TLS on real nodes, with certificates from `openssl`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use dmq_harness::local::{
    Load, Quorum, QuorumOptions, check_exactly_once, free_port, server_binary, wait_until,
};

const PEER_CERTIFICATES: &str = "new_ca peer-ca
    for id in 1 2 3; do issue peer-ca node-$id URI:dmq://dmq/node/$id; done";
const REST_CERTIFICATES: &str = "new_ca client-ca
    for id in 1 2 3; do issue client-ca rest-$id DNS:localhost,URI:dmq://dmq/node/$id; done
    issue client-ca shop DNS:shop.example";

fn make_certificates(dir: &Path, commands: &str) -> anyhow::Result<()> {
    let script = ["set -e", include_str!("../certificates.sh"), commands];
    let output = Command::new("bash")
        .args(["-c", &script.join("\n")])
        .current_dir(dir)
        .output()?;
    let printed = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{printed}");
    Ok(())
}

/// Switches from plaintext to TLS and back with rolling restarts, under load.
#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn peer_tls_can_be_enabled_and_disabled_without_downtime() -> anyhow::Result<()> {
    let options = QuorumOptions::default().with_long_sessions();
    let mut quorum = Quorum::start(&options).await?;
    make_certificates(&quorum.dir(), PEER_CERTIFICATES)?;
    let controller = quorum.controller().await?;
    let ports: Vec<u16> = quorum.nodes().iter().map(|node| node.rest_port).collect();
    let load = Load::start(&quorum.rest(controller)?, &ports, 4).await?;
    for mode in ["permissive", "required", "permissive", "disabled"] {
        for id in 1..=3 {
            let dir = quorum.dir();
            let node = quorum.node(id)?;
            node.set("tls.peers.mode", mode);
            for (key, file) in [
                ("certificate-file", format!("node-{id}.pem")),
                ("key-file", format!("node-{id}.key")),
                ("ca-file", "peer-ca.pem".to_owned()),
            ] {
                let path = dir.join(file).display().to_string();
                node.set(&format!("tls.peers.{key}"), &path);
            }
            let status = node.stop().await?;
            ensure!(status.success(), "{status}: {}", quorum.logs());
            let node = quorum.node(id)?;
            node.start()?;
            node.wait_until_ready().await?;
            load.progress(20).await?;
        }
        if mode == "required" {
            check_certificate_expiry_is_reported(&mut quorum).await?;
            check_plaintext_peer_is_rejected(&mut quorum).await?;
        }
    }
    let history = load.finish().await?;
    let controller = quorum.controller().await?;
    quorum.applied(history.last_index()).await?;
    quorum.same_state_everywhere().await?;
    check_exactly_once(&quorum.rest(controller)?, &history).await
}

/// Checks that every node reports when the certificate of each member expires.
async fn check_certificate_expiry_is_reported(quorum: &mut Quorum) -> anyhow::Result<()> {
    for id in 1..=3 {
        let rest = quorum.rest(id)?;
        wait_until("the verdict has three expiry dates", async || {
            let health = rest.get("/quorum/health").await?.json;
            let has_expiry = |at: usize| health["members"][at]["certificateExpiresAt"].is_i64();
            Ok((0..3).all(has_expiry).then_some(()))
        })
        .await?;
    }
    Ok(())
}

/// Checks that a quorum that requires TLS rejects a plaintext node, and logs the rejection only
/// once.
async fn check_plaintext_peer_is_rejected(quorum: &mut Quorum) -> anyhow::Result<()> {
    let node = quorum.node(3)?;
    node.set("tls.peers.mode", "disabled");
    node.stop().await?;
    let node = quorum.node(3)?;
    node.start()?;
    wait_until("node 3 logs why it is rejected", async || {
        let log = quorum.node(3)?.log();
        Ok(log.contains("peer connections require TLS").then_some(()))
    })
    .await?;
    let rejections = |quorum: &mut Quorum| -> anyhow::Result<usize> {
        Ok(quorum
            .node(1)?
            .log()
            .matches("rejected a connection to")
            .count())
    };
    wait_until("node 1 logs the rejection", async || {
        Ok((rejections(quorum)? > 0).then_some(()))
    })
    .await?;
    // Node 3 reconnects several times per second.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let rejections = rejections(quorum)?;
    ensure!(
        rejections == 1,
        "{rejections} lines:\n{}",
        quorum.node(1)?.log_tail(20)
    );
    let node = quorum.node(3)?;
    node.set("tls.peers.mode", "required");
    node.stop().await?;
    let node = quorum.node(3)?;
    node.start()?;
    node.wait_until_ready().await
}

/// Uses `curl` and `dmq-metadata backup` against the REST API with TLS and accounts enabled.
#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn clients_reach_the_controller_over_tls_through_every_node() -> anyhow::Result<()> {
    let mut quorum = Quorum::of_three().await?;
    let dir = quorum.dir();
    let ports = enable_rest_tls(&mut quorum).await?;
    let curl = |options: &str, url: &str| -> anyhow::Result<String> {
        let mut curl = Command::new("curl");
        curl.args(["-sS", "--noproxy", "*", "--cacert", "client-ca.pem", url])
            .args(options.split_whitespace());
        let output = curl.current_dir(&dir).output()?;
        Ok(String::from_utf8([output.stdout, output.stderr].concat())?)
    };
    for port in &ports {
        let url = format!("https://localhost:{port}/api/v1/metadata/topics/none");
        wait_until("the request reaches the controller", async || {
            let printed = curl("-X DELETE --cert shop.pem --key shop.key", &url)?;
            Ok(printed.contains("UNKNOWN_TOPIC").then_some(()))
        })
        .await?;
        let printed = curl("-X DELETE", &url)?;
        ensure!(printed.contains("requires the writer role"), "{printed}");
    }
    for _ in 0..20 {
        let printed = curl("", &format!("http://127.0.0.1:{}/", ports[0]))?;
        ensure!(printed.contains("TLS_REQUIRED"), "{printed}");
    }
    let node = quorum.node(1)?;
    let url = format!("https://localhost:{}", node.rest_port);
    let described = curl(
        &format!("--oauth2-bearer {TOKEN}"),
        &format!("{url}/api/v1/metadata/quorum"),
    )?;
    ensure!(described.contains(r#""url":"https://"#), "{described}");
    let mut backup = Command::new(server_binary()?);
    backup.args([
        "backup",
        "copy",
        "--url",
        &url,
        "--ca-file=client-ca.pem",
        "--token-file=token",
    ]);
    let output = backup.current_dir(&dir).output()?;
    ensure!(output.status.success(), "{output:?}");
    let log = node.log();
    ensure!(
        log.matches("rejected a connection to the controller port")
            .count()
            == 1,
        "{log}"
    );
    let key = std::fs::read_to_string(dir.join("rest-1.key"))?;
    for secret in [TOKEN, key.lines().nth(1).context("no key")?] {
        ensure!(!log.contains(secret) && !described.contains(secret));
    }
    Ok(())
}

const TOKEN: &str = "t0p-secret";

/// Restarts all nodes with TLS and accounts enabled, and returns their controller ports.
async fn enable_rest_tls(quorum: &mut Quorum) -> anyhow::Result<Vec<u16>> {
    let dir = quorum.dir();
    make_certificates(&dir, REST_CERTIFICATES)?;
    let hash = dmq_files::accounts::hash(TOKEN);
    let accounts = format!(
        "accounts: [{{name: shop, role: writer, certificates: [shop.example]}}, {{name: root, role: admin, tokens: ['{hash}']}}]"
    );
    std::fs::write(dir.join("accounts.yaml"), accounts)?;
    std::fs::write(dir.join("token"), TOKEN)?;
    let mut ports = Vec::new();
    for id in 1..=3 {
        let (node, port) = (quorum.node(id)?, free_port()?);
        node.stop().await?;
        node.set("tls.server.mode", "required");
        node.set("server.controller-port", &port.to_string());
        for (key, file) in [
            ("tls.server.certificate-file", &*format!("rest-{id}.pem")),
            ("tls.server.key-file", &format!("rest-{id}.key")),
            ("tls.server.ca-file", "client-ca.pem"),
            ("auth.file", "accounts.yaml"),
        ] {
            node.set(key, &dir.join(file).display().to_string());
        }
        node.start()?;
        ports.push(port);
    }
    Ok(ports)
}
