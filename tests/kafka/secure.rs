//! Steps for one broker of the newest version, which reaches one node over mutual TLS.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use dmq_harness::local::free_port;
use kafka_protocol::messages::ApiVersionsRequest;

use crate::access;
use crate::cluster::Cluster;

pub(crate) fn make_certificates(dir: &Path) -> anyhow::Result<()> {
    let script = "new_ca ca; issue ca node IP:127.0.0.1; issue ca client DNS:client\n\
                  cat client.key client.pem > client.store";
    run_with_certificate_functions(dir, script)
}

/// Runs a script that can use the functions of `certificates.sh`.
pub(crate) fn run_with_certificate_functions(dir: &Path, script: &str) -> anyhow::Result<()> {
    let functions = include_str!("../certificates.sh");
    let script = format!("set -e\n{functions}\n{script}");
    let mut bash = Command::new("bash");
    let output = bash.args(["-c", &script]).current_dir(dir).output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}

/// Returns the port on which users log in on the broker.
pub(crate) async fn start_with_tls(cluster: &mut Cluster) -> anyhow::Result<u16> {
    let dir = cluster.quorum.dir();
    make_certificates(&dir)?;
    let path = |file: &str| dir.join(file).display().to_string();
    let node = cluster.quorum.node(1)?;
    node.set("tls.kafka.mode", "required");
    node.set("tls.kafka.certificate-file", &path("node.pem"));
    node.set("tls.kafka.key-file", &path("node.key"));
    node.set("tls.kafka.ca-file", &path("ca.pem"));
    node.start()?;
    cluster.quorum.serves_kafka(&[1]).await?;

    cluster.add_single_broker()?;
    let broker = &mut cluster.brokers[0];
    let port = free_port()?;
    access::secure_clients(broker, port);
    let protocols = "CONTROLLER:SSL,CLIENT:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT";
    broker.set("listener.security.protocol.map", protocols);
    for (store, file) in [("keystore", "client.store"), ("truststore", "ca.pem")] {
        let prefix = format!("listener.name.controller.ssl.{store}");
        broker.set(&format!("{prefix}.type"), "PEM");
        broker.set(&format!("{prefix}.location"), &path(file));
    }
    cluster.start_brokers().await?;
    cluster.create("jobs", "0,0").await?;
    cluster.run(&["produce", "jobs", "a b c d"]).await?;
    Ok(port)
}

/// Returns the arguments that make a tool use TLS to the controller, with further properties.
fn over_tls(cluster: &mut Cluster, properties: &str) -> anyhow::Result<String> {
    let trust = "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=ca.pem";
    let file = cluster.quorum.dir().join("tool.properties");
    std::fs::write(file, format!("{trust}\n{properties}\n"))?;
    let address = cluster.quorum.kafka_bootstrap_servers();
    Ok(format!(
        "--bootstrap-controller {address} --command-config tool.properties"
    ))
}

const CERTIFICATE: &str = "ssl.keystore.type=PEM\nssl.keystore.location=client.store";

pub(crate) async fn reject_clients_without_certificate(
    cluster: &mut Cluster,
) -> anyhow::Result<()> {
    cluster.step("clients with and without a certificate");
    let describe = format!(
        "FeatureCommand {} describe",
        over_tls(cluster, CERTIFICATE)?
    );
    let printed = cluster.run(&["tool", &describe]).await?;
    ensure!(printed.contains("metadata.version"), "{printed}");

    // A client that sees the connection close before the TLS alert retries until its timeout.
    let timeouts = "request.timeout.ms=5000\ndefault.api.timeout.ms=5000";
    let describe = format!("FeatureCommand {} describe", over_tls(cluster, timeouts)?);
    let result = cluster.try_run(&["tool", &describe]).await?;
    ensure!(result.is_err(), "no certificate was required: {result:?}");

    let mut plaintext = cluster.quorum.kafka_connection().await?;
    let result = plaintext.send(&ApiVersionsRequest::default(), 0).await;
    ensure!(result.is_err(), "TLS was not required: {result:?}");
    Ok(())
}

/// Share groups need a feature that Kafka 4.0 does not support, so a mixed cluster cannot run them.
pub(crate) async fn share_groups(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("raising features under a running broker, and share groups");
    let target = over_tls(cluster, CERTIFICATE)?;
    let features =
        "--feature metadata.version=29 --feature share.version=1 --feature streams.version=1";
    let upgrade = format!("FeatureCommand {target} upgrade {features}");
    cluster.run(&["tool", &upgrade]).await?;
    let status = cluster.quorum.kafka_status().await?;
    ensure!(status["features"]["metadata.version"] == 29, "{status}");
    let found = cluster.run(&["consume-shared", "jobs"]).await?;
    ensure!(found == "a b c d", "the share group read `{found}`");

    cluster.step("restarting the broker at those levels");
    let broker = &mut cluster.brokers[0];
    broker.stop().await?;
    broker.start()?;
    broker.wait_until_ready().await?;
    cluster.expect_values("jobs", "a b c d").await
}

/// From `metadata.version` 30, a broker sends only heartbeats of version 2.
pub(crate) async fn newest_features(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("raising the features to their newest levels");
    let target = over_tls(cluster, CERTIFICATE)?;
    let features =
        "--feature metadata.version=33 --feature share.version=2 --feature streams.version=1";
    let upgrade = format!("FeatureCommand {target} upgrade {features}");
    cluster.run(&["tool", &upgrade]).await?;
    let status = cluster.quorum.kafka_status().await?;
    ensure!(status["features"]["metadata.version"] == 33, "{status}");
    ensure!(status["features"]["share.version"] == 2, "{status}");

    cluster.step("restarting the broker at those levels, with a cordoned log directory");
    let broker = &mut cluster.brokers[0];
    broker.stop().await?;
    broker.set("cordoned.log.dirs", "*");
    broker.start()?;
    broker.wait_until_ready().await?;
    cluster.expect_values("jobs", "a b c d").await?;
    let cordoned = cluster.create("later", "0").await;
    let error = cordoned.err().context("a cordoned broker got a replica")?;
    ensure!(error.to_string().contains("cordoned"), "{error}");
    let kept = cluster.run(&["start-reassignment", "jobs", "0"]).await;
    let error = kept.err().context("a target had a cordoned broker")?;
    ensure!(error.to_string().contains("cordoned"), "{error}");

    cluster.step("restarting the broker without the cordon");
    let broker = &mut cluster.brokers[0];
    broker.stop().await?;
    broker.set("cordoned.log.dirs", "");
    broker.start()?;
    broker.wait_until_ready().await?;
    cluster.create("later", "0").await?;
    cluster.run(&["produce", "later", "e"]).await?;
    cluster.expect_values("later", "e").await
}
