//! A real broker and the SCRAM users that `dmqctl` manages.

use anyhow::ensure;
use dmq_harness::local::{Quorum, QuorumOptions, free_port};
use dmq_harness::terminal::Shell;

use crate::cluster::Cluster;

const MECHANISMS: [&str; 2] = ["SCRAM-SHA-256", "SCRAM-SHA-512"];
/// A name with both characters that SCRAM escapes, and a password that is not ASCII.
const USER: &str = "shop=a,b";
const PASSWORD: &str = "pässword 1";

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn user_made_by_dmqctl_produces_until_it_is_deleted() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with_kafka().with_long_sessions();
    let cluster = Cluster::new(Quorum::start(&options).await?)?;
    let steps = async |cluster: &mut Cluster| {
        let port = start(cluster).await?;
        let shell = Shell::new(&format!("127.0.0.1:{}", cluster.quorum.node(1)?.rest_port))?;
        shell.out("dmqctl topics create orders --replica-assignment 0 -c retention.ms=7d")?;
        cluster.in_sync("orders").await?;

        cluster.step("creating the user");
        shell.out(&format!("echo '{PASSWORD}' | dmqctl users set {USER}"))?;
        wait_until_listed(
            cluster,
            &MECHANISMS.map(|it| format!("{it}=iterations=4096")),
        )
        .await?;
        expect_logins(cluster, port, PASSWORD, true).await?;
        expect_logins(cluster, port, "second", false).await?;

        cluster.step("changing its password");
        shell.out(&format!(
            "echo second | dmqctl users set {USER} --iterations 8192 --force"
        ))?;
        wait_until_listed(
            cluster,
            &MECHANISMS.map(|it| format!("{it}=iterations=8192")),
        )
        .await?;
        expect_logins(cluster, port, "second", true).await?;
        expect_logins(cluster, port, PASSWORD, false).await?;

        cluster.step("deleting it");
        // Without an authorizer, any user could be the broker's.
        shell.exits(1, &format!("dmqctl users delete {USER}"))?;
        shell.out(&format!("dmqctl users delete {USER} --force"))?;
        wait_until_listed(cluster, &[]).await?;
        expect_logins(cluster, port, "second", false).await?;
        cluster.expect_values("orders", "sent sent sent sent").await
    };
    cluster.test(steps).await
}

/// Starts a broker, and returns the port on which users log in.
async fn start(cluster: &mut Cluster) -> anyhow::Result<u16> {
    cluster.add_single_broker()?;
    let (broker, port) = (&mut cluster.brokers[0], free_port()?);
    let listeners = format!("PLAINTEXT://{},CLIENT://127.0.0.1:{port}", broker.address());
    broker.set("listeners", &listeners);
    let protocols = "CONTROLLER:PLAINTEXT,CLIENT:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT";
    broker.set("listener.security.protocol.map", protocols);
    let prefix = "listener.name.client";
    broker.set(
        &format!("{prefix}.sasl.enabled.mechanisms"),
        &MECHANISMS.join(","),
    );
    for mechanism in MECHANISMS.map(str::to_lowercase) {
        let module = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
        broker.set(&format!("{prefix}.{mechanism}.sasl.jaas.config"), module);
    }
    cluster.start_brokers().await?;
    Ok(port)
}

/// Waits until `kafka-configs` lists exactly these credentials.
async fn wait_until_listed(cluster: &mut Cluster, credentials: &[String]) -> anyhow::Result<()> {
    let is_listed = async |cluster: &mut Cluster| {
        let listed = cluster
            .tool("ConfigCommand", "--describe --entity-type users")
            .await?;
        Ok(listed.contains(USER) != credentials.is_empty()
            && credentials.iter().all(|it| listed.contains(it)))
    };
    cluster
        .until(&format!("kafka-configs lists {credentials:?}"), is_listed)
        .await?;
    // The broker lists a credential slightly before it uses it, and applies changes in order.
    cluster.create("marker", "0").await?;
    cluster
        .tool("TopicCommand", "--delete --topic marker")
        .await?;
    cluster.is_gone("marker").await
}

/// Tries to produce one record with each mechanism.
async fn expect_logins(
    cluster: &mut Cluster,
    port: u16,
    password: &str,
    is_accepted: bool,
) -> anyhow::Result<()> {
    let address = format!("127.0.0.1:{port}");
    for mechanism in MECHANISMS {
        let words = ["produce-as", &address, mechanism, USER, password, "orders"];
        let result = cluster.try_run(&words).await?;
        let is_expected = match &result {
            Ok(_) => is_accepted,
            Err(error) => !is_accepted && error.contains("Authentication failed"),
        };
        ensure!(is_expected, "{mechanism} with `{password}`: {result:?}");
    }
    Ok(())
}
