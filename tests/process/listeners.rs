//! Tests the addresses that a node binds at startup and the warnings it logs.

use anyhow::ensure;
use dmq_harness::local::{Quorum, QuorumOptions, free_port, wait_until};

#[cfg(target_os = "linux")]
#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn nodes_on_distinct_loopback_addresses_share_port_numbers() -> anyhow::Result<()> {
    let ports = [free_port()?, free_port()?, free_port()?, free_port()?];
    let [peers, rest, controller, management] = ports;
    let entries = [1, 2, 3].map(|id| format!("{{id: {id}, host: 127.0.0.1{id}, port: {peers}}}"));
    let mut quorum = Quorum::prepare(&QuorumOptions::default()).await?;
    for node in quorum.nodes() {
        node.set(
            "dmq.kraft.cluster.nodes",
            &format!("[{}]", entries.join(", ")),
        );
        node.set("server.port", &rest.to_string());
        node.set("server.controller-port", &controller.to_string());
        node.set("management.port", &management.to_string());
        (node.host, node.rest_port) = (format!("127.0.0.1{}", node.id), rest);
    }
    quorum.start_all()?;
    quorum.controller().await?;
    for node in quorum.nodes() {
        let log = node.log();
        for port in ports {
            let address = format!("{}:{port}", node.host);
            let names_it = |line: &str| line.contains("listening") && line.contains(&address);
            ensure!(log.lines().any(names_it), "{address}: {log}");
        }
    }
    Ok(())
}

/// Waits until a node has logged at least `count` warnings that contain all of `parts`.
async fn warns(quorum: &mut Quorum, id: u32, count: usize, parts: &[&str]) -> anyhow::Result<()> {
    let fits = |line: &&str| line.contains("WARN") && parts.iter().all(|part| line.contains(part));
    wait_until(&format!("node {id} warns about {parts:?}"), async || {
        let node = quorum.node(id)?;
        node.check()?;
        Ok((node.log().lines().filter(fits).count() >= count).then_some(()))
    })
    .await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn ineffective_config_keys_are_logged_and_the_node_starts() -> anyhow::Result<()> {
    let mut quorum = Quorum::prepare(&QuorumOptions::of(1)).await?;
    let file = quorum.configuration_file(1);
    let text = std::fs::read_to_string(&file)?;
    std::fs::write(&file, format!("{text}\nauth.file:\n"))?;
    quorum
        .node(1)?
        .set_environment("TLS_SERVER_KEY_FILE", "/none");
    quorum.start_all()?;
    quorum.controller().await?;
    warns(&mut quorum, 1, 1, &["`auth.file`", "read and write"]).await?;
    warns(&mut quorum, 1, 1, &["`tls.server.mode`", "plaintext"]).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn bootstrap_periodically_logs_what_it_is_waiting_for() -> anyhow::Result<()> {
    let mut quorum = Quorum::prepare(&QuorumOptions::default()).await?;
    let closed = format!("postgres://127.0.0.1:{}/dmq", free_port()?);
    quorum.node(1)?.set("store.url", &closed);
    quorum.node(1)?.start()?;
    quorum.node(2)?.start()?;
    warns(
        &mut quorum,
        1,
        2,
        &["waiting for the database before", "refused"],
    )
    .await?;
    warns(&mut quorum, 2, 2, &["waiting for node 1 at", "node 3 at"]).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn restarted_node_periodically_logs_what_it_is_waiting_for() -> anyhow::Result<()> {
    let mut quorum = Quorum::of_three().await?;
    quorum.node(1)?.wait_until_ready().await?;
    for id in [3, 2] {
        quorum.node(id)?.kill()?;
    }
    let node = quorum.node(1)?;
    node.stop().await?;
    node.set(
        "store.url",
        &format!("postgres://127.0.0.1:{}/dmq", free_port()?),
    );
    node.start()?;
    warns(
        &mut quorum,
        1,
        2,
        &["failed to open the database; retrying"],
    )
    .await?;
    let parts = ["waiting for a controller", "node 2 at", "node 3 at"];
    warns(&mut quorum, 1, 2, &parts).await
}
