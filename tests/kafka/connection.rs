//! The controller's connection to brokers of the newest and the oldest version, whose authorizer
//! leaves resources without ACLs open.

use anyhow::Context as _;
use dmq_api::rest::sizes::BrokerSizes;
use dmq_harness::kafka::{Broker, Distribution};
use dmq_harness::local::{Quorum, QuorumOptions, free_port};
use dmq_harness::terminal::Shell;
use serde_json::json;

use crate::cluster::{BOOTSTRAP_SERVERS, Cluster};
use crate::secure;

const PROTOCOLS: &str = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,MUTUAL:SSL,STALE:SASL_PLAINTEXT";
const USERS: &str =
    "org.apache.kafka.common.security.plain.PlainLoginModule required user_dmq=\"secret\";";
const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const GRANT: &str = "acls add --allow-principal User:CN=node";

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn controller_finds_the_listener_checks_the_broker_and_gives_safe_advice()
-> anyhow::Result<()> {
    let options = QuorumOptions::of(1)
        .with_kafka()
        .with_long_sessions()
        .with("kafka.super-users", "User:ANONYMOUS")
        .with("kafka.allow-everyone-if-no-acl-found", "true")
        .with("kafka.brokers.interval-ms", "500");
    let cluster = Cluster::new(Quorum::start(&options).await?)?;
    let steps = async |cluster: &mut Cluster| {
        start_brokers(cluster).await?;
        cluster.step("finding the plaintext listener");
        expect_sizes(cluster, [None, None]).await?;
        reject_stale_addresses(cluster).await?;
        find_mutual_tls(cluster).await?;
        follow_the_advice_on_topics(cluster).await?;

        cluster.step("a quota empties the fetches");
        let quota = json!({"entity": {"user": "CN=node"}, "set": {"consumer_byte_rate": 1}});
        cluster
            .rest()
            .await?
            .patch("/kafka/quotas", &quota)
            .await?
            .success()?;
        expect_health(cluster, |it| it.contains("the broker throttled")).await
    };
    cluster.test(steps).await
}

/// For the listener `STALE`, each broker advertises the port of the other.
async fn start_brokers(cluster: &mut Cluster) -> anyhow::Result<()> {
    let dir = cluster.quorum.dir();
    secure::make_certificates(&dir)?;
    let read = |file: &str| std::fs::read_to_string(dir.join(file));
    std::fs::write(dir.join("store"), read("node.key")? + &read("node.pem")?)?;
    std::fs::write(dir.join("password"), "secret")?;
    let path = |file: &str| dir.join(file).display().to_string();

    cluster.add_single_broker()?;
    let mut old = Broker::new(&Distribution::oldest()?, 1, &dir)?;
    old.set(BOOTSTRAP_SERVERS, &cluster.quorum.kafka_bootstrap_servers());
    cluster.brokers.push(old);
    let ports = [free_port()?, free_port()?];
    for (id, broker) in cluster.brokers.iter_mut().enumerate() {
        let own = format!(
            "PLAINTEXT://{},MUTUAL://127.0.0.1:{}",
            broker.address(),
            free_port()?
        );
        let listeners = |at: usize| format!("{own},STALE://127.0.0.1:{}", ports[at]);
        for (key, value) in [
            ("listeners", listeners(id).as_str()),
            ("advertised.listeners", &listeners(1 - id)),
            ("listener.security.protocol.map", PROTOCOLS),
            ("listener.name.mutual.ssl.client.auth", "required"),
            ("listener.name.stale.sasl.enabled.mechanisms", "PLAIN"),
            ("listener.name.stale.plain.sasl.jaas.config", USERS),
            ("authorizer.class.name", AUTHORIZER),
            ("allow.everyone.if.no.acl.found", "true"),
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.location", &path("store")),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.location", &path("ca.pem")),
        ] {
            broker.set(key, value);
        }
    }
    cluster.start_brokers().await
}

/// It uses SASL, so that this is covered too.
async fn reject_stale_addresses(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("each address reaches the other broker");
    let keys = "listener=STALE security-protocol=SASL_PLAINTEXT sasl-mechanism=PLAIN sasl-user=dmq \
                sasl-password-file=@password";
    restart(cluster, "kafka.brokers", keys).await?;
    expect_sizes(cluster, [Some("reaches another broker"); 2]).await?;
    cluster.quorum.node(1)?.unset("kafka.brokers.listener");
    Ok(())
}

/// Anonymous clients may no longer describe the cluster, so sizes prove that the certificate is used.
async fn find_mutual_tls(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("finding the listener with mutual TLS");
    dmqctl(
        cluster,
        "acls add --allow-principal User:ANONYMOUS --cluster --operation cluster-action",
    )?;
    let keys = "mode=permissive certificate-file=@node.pem key-file=@node.key ca-file=@ca.pem";
    restart(cluster, "tls.kafka", keys).await?;
    expect_sizes(
        cluster,
        [Some("DESCRIBE_CONFIGS and DESCRIBE on the cluster"); 2],
    )
    .await?;
    dmqctl(
        cluster,
        &format!("{GRANT} --cluster --operation describe,describe-configs"),
    )?;
    expect_sizes(cluster, [None, None]).await
}

async fn follow_the_advice_on_topics(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("granting the right to read a closed topic");
    cluster.create("closed", "0,1").await?;
    dmqctl(
        cluster,
        "acls add --allow-principal User:app --topic closed",
    )?;
    let advice = "READ only on the topics and prefixes that already have ACLs";
    expect_health(cluster, |it| {
        it.contains("from brokers 0, 1") && it.contains(advice)
    })
    .await?;
    dmqctl(cluster, &format!("{GRANT} --topic closed --operation read"))?;
    expect_health(cluster, |it| !it.contains("log ends")).await?;

    cluster.step("other clients can still use an open topic");
    cluster.create("open", "0,1").await?;
    cluster.run(&["produce", "open", "a b"]).await.map(drop)
}

fn dmqctl(cluster: &mut Cluster, arguments: &str) -> anyhow::Result<()> {
    let shell = Shell::new(&format!("127.0.0.1:{}", cluster.quorum.node(1)?.rest_port))?;
    shell.out(&format!("dmqctl {arguments}")).map(drop)
}

/// Restarts the node with more keys of a section, in which `@` stands for the test's directory.
async fn restart(cluster: &mut Cluster, section: &str, keys: &str) -> anyhow::Result<()> {
    let dir = format!("{}/", cluster.quorum.dir().display());
    let node = cluster.quorum.node(1)?;
    node.kill()?;
    for (key, value) in keys.split(' ').filter_map(|pair| pair.split_once('=')) {
        node.set(&format!("{section}.{key}"), &value.replace('@', &dir));
    }
    node.start()?;
    node.wait_until_ready().await
}

/// Waits until each broker has the given error, or else has reported its disk.
async fn expect_sizes(cluster: &mut Cluster, errors: [Option<&str>; 2]) -> anyhow::Result<()> {
    let mut last = BrokerSizes::default();
    let is_expected = async |cluster: &mut Cluster| {
        last = cluster
            .rest()
            .await?
            .get("/sizes")
            .await?
            .success()?
            .body()?;
        let brokers = last.brokers.iter().zip(errors);
        let matching = brokers.filter(|(broker, expected)| match (&broker.error, expected) {
            (Some(error), Some(part)) => error.contains(*part),
            (None, None) => broker.capacity_bytes.is_some(),
            _ => false,
        });
        Ok(matching.count() == errors.len())
    };
    let waited = cluster
        .until("the sizes are as expected", is_expected)
        .await;
    waited.with_context(|| format!("{last:?}"))
}

async fn expect_health(cluster: &mut Cluster, holds: impl Fn(&str) -> bool) -> anyhow::Result<()> {
    let mut last = String::new();
    let is_expected = async |cluster: &mut Cluster| {
        last = cluster
            .rest()
            .await?
            .get("/broker-health")
            .await?
            .success()?
            .text;
        Ok(holds(&last))
    };
    let waited = cluster
        .until("the warnings are as expected", is_expected)
        .await;
    waited.context(last)
}
