//! A cluster in the style of the Bitnami chart moves while its brokers run. It has SASL PLAIN with
//! the user `admin`, no authorizer, static voters from ID 0, and topics that cannot be deleted.

use std::fs;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{Broker, Controllers, Distribution};
use dmq_harness::local::free_port;
use serde_json::json;

use super::{
    MIN_ISR, PROTOCOLS, SESSION_TIMEOUT, VOTERS, confirm, create, describe, expect_alarms,
    finish_load, import_controllers, in_sync, list, prepare, start_nodes, voters,
};
use crate::cluster::Cluster;

/// Koperator generated such IDs.
const CLUSTER_ID: &str = "q1Sh-9_ISia_zwGINzRvyQ==";
const LOGIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required \
    username=\"admin\" password=\"s3cret: #1\" user_admin=\"s3cret: #1\";";
const SASL: [(&str, &str); 3] = [
    ("sasl.mechanism.controller.protocol", "PLAIN"),
    ("listener.name.controller.sasl.enabled.mechanisms", "PLAIN"),
    ("listener.name.controller.plain.sasl.jaas.config", LOGIN),
];

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn migration_with_sasl_plain_and_no_authorizer_restarts_no_broker() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        let mut kraft = start_controllers(cluster).await?;
        let users = start_brokers(cluster).await?;
        create(cluster, "load", "100:101,101:100").await?;
        cluster.run(&["load-start", "load"]).await?;
        deletion_is_disabled(cluster).await?;
        let before = describe(cluster, "load").await?;

        import_controllers(cluster, &mut kraft).await?;
        foreign_file_is_a_blocker(cluster, &kraft)?;
        start_nodes(cluster).await?;
        confirm(cluster, 0).await?;
        let after = describe(cluster, "load").await?;
        ensure!(before == after, "`{before}` became `{after}`");
        administer(cluster, &users).await?;
        deletion_is_disabled(cluster).await?;
        rest_needs_no_account(cluster).await?;

        cluster.step("losing the controller");
        let controller = cluster.quorum.controller().await?;
        expect_alarms(cluster, &[]).await?;
        cluster.quorum.node(controller)?.kill()?;
        create(cluster, "after-failover", "100:101").await?;
        finish_load(cluster).await
    };
    Box::pin(prepare(3).await?.test(steps)).await
}

/// The other cluster differs only in its hosts.
fn foreign_file_is_a_blocker(cluster: &mut Cluster, kraft: &Controllers) -> anyhow::Result<()> {
    let text = fs::read_to_string(kraft.write_properties()?)?.replace("127.0.0.1", "127.0.0.2");
    fs::write(cluster.quorum.dir().join("foreign.properties"), text)?;
    let line = "kafka import --dry-run --properties=foreign.properties";
    let result = super::command(cluster, line, &kraft.dirs);
    let error = result.err().context("the dry run passed")?.to_string();
    ensure!(error.contains("another cluster's"), "{error}");
    Ok(())
}

async fn start_controllers(cluster: &mut Cluster) -> anyhow::Result<Controllers> {
    cluster.step("starting on KRaft");
    let (dir, voters) = (cluster.quorum.dir().join("kraft"), voters(cluster, 0)?);
    let listed = list(&voters);
    let own = [
        (VOTERS, listed.as_str()),
        (PROTOCOLS, "CONTROLLER:SASL_PLAINTEXT"),
        ("delete.topic.enable", "false"),
        SESSION_TIMEOUT,
        MIN_ISR,
    ];
    let settings = [&SASL[..], &own[..]].concat();
    let mut kraft = Controllers::new(&Distribution::newest()?, &dir, &voters, &settings)?;
    kraft.set_cluster_id(CLUSTER_ID);
    kraft.format(&[]).await?;
    kraft.start().await?;
    Ok(kraft)
}

/// Returns the address at which users log in.
async fn start_brokers(cluster: &mut Cluster) -> anyhow::Result<String> {
    let (dir, voters) = (cluster.quorum.dir(), list(&voters(cluster, 0)?));
    let mut users = String::new();
    for id in [100, 101] {
        let mut broker = Broker::new(&Distribution::newest()?, id, &dir)?;
        broker.set_cluster_id(CLUSTER_ID);
        users = format!("127.0.0.1:{}", free_port()?);
        let listeners = format!("PLAINTEXT://{},USERS://{users}", broker.address());
        let protocols = "CONTROLLER:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT";
        let own = [
            (VOTERS, voters.as_str()),
            (PROTOCOLS, protocols),
            ("listeners", &listeners),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("listener.name.users.plain.sasl.jaas.config", LOGIN),
        ];
        for (key, value) in SASL.into_iter().chain(own) {
            broker.set(key, value);
        }
        cluster.brokers.push(broker);
    }
    cluster.start_brokers().await?;
    Ok(users)
}

/// The user's requests are forwarded by a broker, and sent straight to the controller.
async fn administer(cluster: &mut Cluster, users: &str) -> anyhow::Result<()> {
    cluster.step("sending admin requests as a user that has logged in");
    let login =
        format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={LOGIN}");
    fs::write(cluster.quorum.dir().join("admin.properties"), login)?;
    let broker = format!("--bootstrap-server {users}");
    let nodes = format!(
        "--bootstrap-controller {}",
        cluster.quorum.kafka_bootstrap_servers()
    );
    let alter = "--alter --topic orders --add-config";
    for (tool, target, arguments) in [
        (
            "TopicCommand",
            &broker,
            "--create --topic orders --replica-assignment 100:101",
        ),
        (
            "ConfigCommand",
            &broker,
            &format!("{alter} retention.ms=7200000"),
        ),
        (
            "ConfigCommand",
            &nodes,
            &format!("{alter} segment.ms=3600000"),
        ),
    ] {
        let line = format!("{tool} {target} --command-config admin.properties {arguments}");
        cluster.run(&["tool", &line]).await?;
        in_sync(cluster, "orders").await?;
    }
    let found = describe(cluster, "orders").await?;
    let expected = ["retention.ms=7200000", "segment.ms=3600000"];
    ensure!(expected.iter().all(|it| found.contains(it)), "{found}");
    Ok(())
}

async fn deletion_is_disabled(cluster: &mut Cluster) -> anyhow::Result<()> {
    let result = cluster.tool("TopicCommand", "--delete --topic load").await;
    let error = result.err().context("the topic was deleted")?.to_string();
    ensure!(error.to_lowercase().contains("disabled"), "{error}");
    Ok(())
}

async fn rest_needs_no_account(cluster: &mut Cluster) -> anyhow::Result<()> {
    let rest = cluster.rest().await?;
    let status = rest.get("/quorum").await?.success()?.json;
    ensure!(status["clusterId"] == CLUSTER_ID, "{status}");
    let topic = json!({"topicName": "over-rest", "assignments": [[100, 101]]});
    rest.post("/topics", &topic).await?.success()?;
    let deleted = rest.delete("/topics/over-rest").await?;
    ensure!(
        deleted.text.contains("delete.topic.enable"),
        "{}",
        deleted.text
    );
    cluster.in_sync("over-rest").await
}
