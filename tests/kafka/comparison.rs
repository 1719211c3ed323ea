//! ACLs and quotas that get in the way of the comparison of logs after a power cut.

use std::fs;

use anyhow::ensure;
use dmq_harness::kafka::{Broker, Distribution};
use dmq_harness::local::{Quorum, QuorumOptions, free_port};
use dmq_harness::terminal::Shell;
use serde_json::{Value, json};

use crate::cluster::{BOOTSTRAP_SERVERS, Cluster};
use crate::longest_log::kill_all;
use crate::restore::wait_for_records;

const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const PROTOCOLS: &str = "CONTROLLER:PLAINTEXT,CLIENT:PLAINTEXT,PLAINTEXT:PLAINTEXT";
const GRANT: &str = "acls add --allow-principal User:ANONYMOUS --topic cut --operation";
const VALUES: [&str; 4] = ["a", "b", "c", "d"];

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn check_names_every_right_that_a_power_cut_will_need() -> anyhow::Result<()> {
    // No periodic test can take the place of the one that `check` asks for.
    let options = options()
        .with("kafka.brokers.interval-ms", "3600000")
        .with("kafka.super-users", "User:ANONYMOUS")
        .with("kafka.allow-everyone-if-no-acl-found", "true");
    let cluster = Cluster::new(Quorum::start(&options).await?)?;
    let steps = async |cluster: &mut Cluster| {
        start_and_write(cluster).await?;
        expect_denials(cluster, &[]).await?;

        cluster.step("an ACL closes one topic");
        dmqctl(cluster, "acls add --allow-principal User:app --topic cut")?;
        let both = [
            "READ is denied on topic cut",
            "DESCRIBE is denied on topic cut",
        ];
        expect_denials(cluster, &both).await?;
        dmqctl(cluster, &format!("{GRANT} describe"))?;
        expect_denials(cluster, &both[..1]).await?;
        dmqctl(cluster, &format!("{GRANT} read,write"))?;
        expect_denials(cluster, &[]).await?;

        cluster.step("a new topic matches an earlier ACL");
        dmqctl(cluster, "acls add --allow-principal User:app --topic later")?;
        expect_denials(cluster, &[]).await?;
        create(cluster, "later").await?;
        let both = [
            "READ is denied on topic later",
            "DESCRIBE is denied on topic later",
        ];
        expect_denials(cluster, &both).await?;

        cut_power(cluster).await?;
        expect_all_records(cluster).await
    };
    cluster.test(steps).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn election_waits_for_throttled_brokers() -> anyhow::Result<()> {
    let cluster = Cluster::new(Quorum::start(&options()).await?)?;
    let steps = async |cluster: &mut Cluster| {
        start_and_write(cluster).await?;
        cluster.step("the default quota allows no request");
        set_request_quota(cluster, 0.000_001).await?;
        cut_power(cluster).await?;
        // These take twice as long as the wait for a broker that is unreachable.
        wait_for_records(cluster, 50).await?;
        let leader = cluster.partitions("cut").await?[0].leader;
        ensure!(leader.is_none(), "{leader:?} was elected");
        let is_reported = async |cluster: &mut Cluster| Ok(check(cluster)?.contains("throttled"));
        cluster.until("check names the quota", is_reported).await?;

        cluster.step("a request does not pass over the logs that are on their way");
        let printed = dmqctl(cluster, "partitions elect --unclean --all 2>&1 || true")?;
        ensure!(printed.contains("have not finished reporting"), "{printed}");

        cluster.step("the quota allows a request now and then");
        set_request_quota(cluster, 1.0).await?;
        let has_leader =
            async |cluster: &mut Cluster| Ok(cluster.partitions("cut").await?[0].leader.is_some());
        cluster.until("the logs are compared", has_leader).await?;
        cluster.step("the quota no longer slows the clients down");
        set_request_quota(cluster, 1_000.0).await?;
        expect_all_records(cluster).await
    };
    cluster.test(steps).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn repeated_request_elects_a_throttled_broker() -> anyhow::Result<()> {
    let cluster = Cluster::new(Quorum::start(&options()).await?)?;
    let steps = async |cluster: &mut Cluster| {
        start_and_write(cluster).await?;
        set_request_quota(cluster, 1.0).await?;
        kill_all(cluster).await?;
        cluster.brokers[0].start()?;
        cluster.brokers[0].wait_until_ready().await?;
        let is_elected = async |cluster: &mut Cluster| {
            let printed = dmqctl(cluster, "partitions elect --unclean --all 2>&1 || true")?;
            println!("{printed}");
            Ok(printed.contains("1 elected"))
        };
        cluster.until("a request succeeds", is_elected).await?;
        set_request_quota(cluster, 1_000.0).await?;
        cluster.brokers[1].start()?;
        cluster.brokers[1].wait_until_ready().await?;
        expect_all_records(cluster).await
    };
    cluster.test(steps).await
}

fn options() -> QuorumOptions {
    QuorumOptions::of(1).with_kafka()
}

/// The inter-broker listener is neither the first in the brokers' files nor in the alphabet.
async fn start_and_write(cluster: &mut Cluster) -> anyhow::Result<()> {
    for id in 0..2 {
        let mut broker = Broker::new(&Distribution::newest()?, id, &cluster.quorum.dir())?;
        let client = free_port()?;
        let listeners = format!(
            "CLIENT://127.0.0.1:{client},PLAINTEXT://{}",
            broker.address()
        );
        for (key, value) in [
            (
                BOOTSTRAP_SERVERS,
                cluster.quorum.kafka_bootstrap_servers().as_str(),
            ),
            ("listeners", &listeners),
            ("advertised.listeners", &listeners),
            ("listener.security.protocol.map", PROTOCOLS),
            ("inter.broker.listener.name", "PLAINTEXT"),
            ("authorizer.class.name", AUTHORIZER),
            ("allow.everyone.if.no.acl.found", "true"),
        ] {
            broker.set(key, value);
        }
        cluster.brokers.push(broker);
    }
    cluster.start_brokers().await?;
    let registered = get(cluster, "/brokers/0").await?;
    ensure!(
        registered["port"] == cluster.brokers[0].port,
        "{registered}"
    );
    create(cluster, "cut").await?;
    cluster.in_sync("cut").await?;
    for value in VALUES {
        cluster.run(&["produce", "cut", value]).await?;
    }
    Ok(())
}

async fn create(cluster: &mut Cluster, topic: &str) -> anyhow::Result<()> {
    let body = json!({"topicName": topic, "assignments": [[0, 1]]});
    let rest = cluster.rest().await?;
    rest.post("/topics", &body).await?.success().map(drop)
}

/// The last known leader, which would win without a comparison, loses half of its log.
async fn cut_power(cluster: &mut Cluster) -> anyhow::Result<()> {
    let last = kill_all(cluster).await?;
    let segment = cluster.brokers[last].log_dirs()[0].join("cut-0/00000000000000000000.log");
    let bytes = fs::read(&segment)?;
    fs::write(&segment, &bytes[..bytes.len() / 2])?;
    cluster.start_brokers().await
}

async fn expect_all_records(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.in_sync("cut").await?;
    // The write also waits for the high watermark.
    cluster.run(&["produce", "cut", "e"]).await?;
    let all = format!("{} e", VALUES.join(" "));
    cluster.expect_values("cut", &all).await
}

async fn set_request_quota(cluster: &mut Cluster, percentage: f64) -> anyhow::Result<()> {
    let quota = json!({"entity": {"client-id": null}, "set": {"request_percentage": percentage}});
    let rest = cluster.rest().await?;
    rest.patch("/kafka/quotas", &quota)
        .await?
        .success()
        .map(drop)
}

/// Expects exactly these denials in the first verdict that does not ask to check again.
async fn expect_denials(cluster: &mut Cluster, expected: &[&str]) -> anyhow::Result<()> {
    // Once the brokers know a later topic, they have applied the ACLs.
    let marker = format!("open-{}", cluster.end_offset().await?);
    create(cluster, &marker).await?;
    cluster.in_sync(&marker).await?;
    let mut printed = String::new();
    let is_final = async |cluster: &mut Cluster| {
        printed = check(cluster)?;
        Ok(!printed.contains("still testing") && !printed.contains("failed to get log ends"))
    };
    cluster.until("the rights are tested", is_final).await?;
    let count = printed.matches(" is denied on ").count();
    let has_all = expected.iter().all(|denial| printed.contains(denial));
    ensure!(has_all && count == expected.len(), "{printed}");
    Ok(())
}

fn check(cluster: &mut Cluster) -> anyhow::Result<String> {
    dmqctl(cluster, "check 2>&1 || true")
}

fn dmqctl(cluster: &mut Cluster, arguments: &str) -> anyhow::Result<String> {
    let shell = Shell::new(&format!("127.0.0.1:{}", cluster.quorum.node(1)?.rest_port))?;
    shell.out(&format!("dmqctl {arguments}"))
}

async fn get(cluster: &mut Cluster, path: &str) -> anyhow::Result<Value> {
    Ok(cluster.rest().await?.get(path).await?.success()?.json)
}
