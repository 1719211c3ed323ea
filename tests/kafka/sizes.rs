//! The controller asks real brokers for sizes, over every security protocol.

use anyhow::{Context as _, ensure};
use dmq_api::rest::progress::Progress;
use dmq_api::rest::sizes::{BrokerSizes, ByteSize, TopicSizes};
use dmq_harness::kafka::{Broker, Distribution};
use dmq_harness::local::{Quorum, QuorumOptions, free_port};
use dmq_harness::terminal::Shell;
use reqwest::Method;
use serde_json::{Value, json};

use crate::cluster::{BOOTSTRAP_SERVERS, Cluster};
use crate::secure;

const PASSWORD: &str = "secret-of-sizes";
/// The listeners of the secured broker, besides the plaintext one. Its certificate covers only the
/// IP address.
const LISTENERS: [(&str, &str, &str); 4] = [
    ("MUTUAL", "127.0.0.1", "SSL"),
    ("NAMED", "localhost", "SSL"),
    ("OPEN", "127.0.0.1", "SASL_PLAINTEXT"),
    ("USERS", "127.0.0.1", "SASL_SSL"),
];
const KEYS: [&str; 9] = [
    "listener",
    "security-protocol",
    "ca-file",
    "certificate-file",
    "key-file",
    "verify-hostname",
    "sasl-mechanism",
    "sasl-user",
    "sasl-password-file",
];

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn sizes_match_the_files_on_every_node_and_after_a_failover() -> anyhow::Result<()> {
    let options = QuorumOptions::of(3).with_kafka().with_long_sessions();
    let options = options.with("kafka.brokers.listener", "plaintext");
    // No periodic round runs during the test, so every result needs one on demand.
    let options = options.with("kafka.brokers.interval-ms", "3600000");
    let cluster = Cluster::new(Quorum::start(&options).await?)?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_single_broker()?;
        cluster.brokers[0].add_log_dir();
        let mut old = Broker::new(&Distribution::oldest()?, 1, &cluster.quorum.dir())?;
        old.set(BOOTSTRAP_SERVERS, &cluster.quorum.kafka_bootstrap_servers());
        cluster.brokers.push(old);
        cluster.start_brokers().await?;
        cluster.create("orders", "0:1,1:0").await?;
        cluster.create("jobs", "0").await?;
        cluster.run(&["produce", "orders", "a b c d e"]).await?;
        cluster.run(&["produce", "jobs", "f"]).await?;
        for node in [1, 2, 3] {
            expect_files(cluster, node).await?;
        }
        expect_listings(cluster)?;
        follow_a_move(cluster).await?;
        fail_over(cluster).await
    };
    cluster.test(steps).await
}

/// Returns the size of the segments in a broker's directories whose names start with `prefix`.
fn on_disk(broker: &Broker, prefix: &str) -> anyhow::Result<u64> {
    let mut bytes = 0;
    for dir in broker.log_dirs() {
        for log in std::fs::read_dir(dir)? {
            let log = log?;
            let name = log.file_name().to_string_lossy().into_owned();
            // A broker renames a replica that has moved away, and deletes it later.
            if !name.starts_with(prefix) || name.ends_with("-delete") {
                continue;
            }
            for file in std::fs::read_dir(log.path())? {
                let path = file?.path();
                if path.extension().is_some_and(|it| it == "log") {
                    bytes += path.metadata()?.len();
                }
            }
        }
    }
    Ok(bytes)
}

async fn expect_files(cluster: &mut Cluster, node: u32) -> anyhow::Result<()> {
    cluster.step(&format!("comparing node {node}'s sizes with the files"));
    let rest = cluster.quorum.rest(node)?;
    let volume = rustix::fs::statvfs(cluster.quorum.dir())?;
    let mut last = String::new();
    let matches = async |cluster: &mut Cluster| {
        let sizes: BrokerSizes = rest.get("/sizes").await?.success()?.body()?;
        let path = "/sizes/topics?topic=orders&partitions=true";
        let topics: TopicSizes = rest.get(path).await?.success()?.body()?;
        last = format!("{sizes:?} {topics:?}");
        let mut is_equal = sizes.brokers.len() == 2;
        for (broker, size) in cluster.brokers.iter().zip(&sizes.brokers) {
            let bytes = on_disk(broker, "orders-")? + on_disk(broker, "jobs-")?;
            is_equal &= bytes > 0 && size.bytes == Some(bytes);
            // Both directories of broker 0 are on this volume.
            is_equal &= size.capacity_bytes == Some(volume.f_blocks * volume.f_frsize);
        }
        let size = |log| on_disk(&cluster.brokers[0], log).map(Some);
        let expected = [size("orders-0")?, size("orders-1")?];
        Ok(is_equal
            && topics
                .topics
                .iter()
                .any(|it| it.partition_bytes == expected))
    };
    let waited = cluster.until("the sizes match the files", matches).await;
    waited.context(last)
}

fn expect_listings(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("comparing dmqctl's listings with the files");
    let shell = Shell::new(&format!("127.0.0.1:{}", cluster.quorum.node(1)?.rest_port))?;
    let size = |prefix| on_disk(&cluster.brokers[0], prefix);
    for (command, row, bytes) in [
        ("brokers list", "/0", size("orders-")? + size("jobs-")?),
        ("brokers get 1", "", size("orders-")?),
        ("topics list", "/1", size("orders-")?),
        ("topics get jobs", "", size("jobs-")?),
        ("partitions list", "/2", size("orders-1")?),
        ("partitions list --topic orders", "/0", size("orders-0")?),
    ] {
        let json: Value = serde_json::from_str(&shell.out(&format!("dmqctl {command} -o json"))?)?;
        let listed = json.pointer(&format!("{row}/size/bytes"));
        ensure!(listed == Some(&json!(bytes)), "{command}: {json}");
        let table = shell.out(&format!("dmqctl {command}"))?;
        let cell = format!("  {}", ByteSize::new(bytes).to_string().replace(' ', ""));
        ensure!(table.contains(&cell), "{command}: no {cell} in\n{table}");
    }
    Ok(())
}

async fn fail_over(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("planning through a follower, right after a failover and a write");
    let old = cluster.quorum.controller().await?;
    let others = cluster.quorum.others(old);
    cluster.quorum.node(old)?.kill()?;
    let new = cluster.quorum.controller_among(&others).await?;
    let follower = others.into_iter().find(|id| *id != new);
    let rest = cluster.quorum.rest(follower.context("no follower")?)?;
    let drain = json!({"goal": "DRAIN", "brokers": [1], "topics": ["jobs"], "maxDiskPercent": 100});
    for value in ["g", "h"] {
        cluster.run(&["produce", "jobs", value]).await?;
        let plan = rest.post("/reassignments:plan", &drain).await?.success()?;
        let bytes = on_disk(&cluster.brokers[1], "jobs-")?;
        ensure!(plan.json["bytes"] == bytes, "{bytes}: {}", plan.json);
    }
    Ok(())
}

async fn follow_a_move(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("a move to a paused broker");
    let (rest, bytes) = (
        cluster.rest().await?,
        on_disk(&cluster.brokers[0], "jobs-")?,
    );
    cluster.brokers[1].pause()?;
    let body = json!({"partitions": [{"topicName": "jobs", "partitionId": 0, "replicas": [1]}]});
    rest.put("/reassignments", &body).await?.success()?;
    let progress = async || -> anyhow::Result<Progress> {
        rest.get("/reassignments/progress").await?.success()?.body()
    };
    let is_stalled = async |_: &mut Cluster| {
        let found = progress().await?;
        let copy = (found.copy.bytes, found.copy.copied_bytes);
        let has_age = found.moves.iter().any(|it| it.age_ms > 0);
        Ok(has_age && copy == (Some(bytes), Some(0)) && found.copy.bytes_per_second.is_none())
    };
    cluster.until("the move has stalled", is_stalled).await?;
    cluster.brokers[1].resume()?;
    let is_done = async |_: &mut Cluster| Ok(progress().await?.moving_partitions == 0);
    cluster.until("the move is done", is_done).await?;
    let node = cluster.quorum.controller().await?;
    expect_files(cluster, node).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn sizes_work_over_tls_and_sasl_and_failures_name_their_cause() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with_kafka().with_long_sessions();
    let options = options.with("kafka.super-users", "User:ANONYMOUS");
    let cluster = Cluster::new(Quorum::start(&options).await?)?;
    let steps = async |cluster: &mut Cluster| {
        start_secured_broker(cluster).await?;
        let mutual = "listener=mutual ca-file=@ca.pem";
        let named = "listener=named ca-file=@ca.pem";
        let identity = "certificate-file=@client.pem key-file=@client.key";
        let open = "listener=open security-protocol=SASL_PLAINTEXT sasl-mechanism=PLAIN";
        let users = "listener=users ca-file=@ca.pem";
        let (dmq, wrong) = (login("dmq", "password"), login("dmq", "wrong"));
        let cases: [(&[&str], Option<&str>); _] = [
            (&[mutual, identity], None),
            (&[open, &dmq], None),
            (&[users, &dmq, "sasl-mechanism=SCRAM-SHA-256"], None),
            (&["listener=other"], Some("one of MUTUAL, NAMED")),
            (&[users, &dmq, "listener=open"], Some("expect SASL_SSL")),
            (&[mutual], Some("kafka.brokers.certificate-file")),
            (
                &[mutual, "ca-file=@client.pem"],
                Some("is not from a CA in"),
            ),
            (
                &[users, &dmq, "sasl-mechanism=PLAIN"],
                Some("not offer PLAIN"),
            ),
            (&[open, &wrong], Some("rejected the login")),
            (&[users, &wrong], Some("rejected the login")),
            (&[open, &login("mallory", "password")], Some("DESCRIBE on")),
            (&[open, &login("dmq", "missing")], Some("password-file")),
            (&[users, &dmq], None),
            (&[named], Some("does not cover this host")),
            (&[named, "verify-hostname=false"], None),
        ];
        for (keys, error) in cases {
            expect(cluster, &keys.join(" "), error).await?;
        }
        expect(cluster, &format!("{open} {dmq} interval-ms=200"), None).await?;
        grant_log_ends(cluster).await?;
        let log = cluster.quorum.node(1)?.log();
        ensure!(!log.contains("secret-"), "a password is in the log");
        Ok(())
    };
    cluster.test(steps).await
}

async fn grant_log_ends(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("log ends need the right to read");
    let rest = cluster.rest().await?;
    let warns = async |part: &str| {
        anyhow::Ok(
            rest.get("/broker-health")
                .await?
                .success()?
                .text
                .contains(part),
        )
    };
    let is_denied = async |_: &mut Cluster| warns("READ on all topics").await;
    cluster.until("the denial is reported", is_denied).await?;
    let acl = "--add --topic * --operation Read --allow-principal User:dmq";
    cluster.tool("AclCommand", acl).await?;
    let is_allowed = async |_: &mut Cluster| Ok(!warns("log ends").await?);
    cluster.until("the warning is gone", is_allowed).await
}

fn login(user: &str, file: &str) -> String {
    format!("sasl-user={user} sasl-password-file=@{file}")
}

/// Only `User:dmq` and `User:CN=client` may describe the cluster.
async fn start_secured_broker(cluster: &mut Cluster) -> anyhow::Result<()> {
    let dir = cluster.quorum.dir();
    secure::make_certificates(&dir)?;
    let read = |file: &str| std::fs::read_to_string(dir.join(file));
    std::fs::write(dir.join("store"), read("node.key")? + &read("node.pem")?)?;
    std::fs::write(dir.join("password"), format!("{PASSWORD}\r\n"))?;
    std::fs::write(dir.join("wrong"), "secret-that-is-wrong")?;

    cluster.add_single_broker()?;
    let broker = &mut cluster.brokers[0];
    let mut listeners = vec![format!("PLAINTEXT://{}", broker.address())];
    let mut protocols = vec!["CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT".to_owned()];
    for (name, host, protocol) in LISTENERS {
        listeners.push(format!("{name}://{host}:{}", free_port()?));
        protocols.push(format!("{name}:{protocol}"));
    }
    let path = |file: &str| dir.join(file).display().to_string();
    let plain = format!(
        "org.apache.kafka.common.security.plain.PlainLoginModule required \
         user_dmq=\"{PASSWORD}\" user_mallory=\"{PASSWORD}\";"
    );
    let scram = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    for (key, value) in [
        ("listeners", listeners.join(",").as_str()),
        ("listener.security.protocol.map", &protocols.join(",")),
        ("authorizer.class.name", authorizer),
        ("super.users", "User:ANONYMOUS"),
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.location", &path("store")),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", &path("ca.pem")),
    ] {
        broker.set(key, value);
    }
    for (key, value) in [
        ("mutual.ssl.client.auth", "required"),
        ("open.sasl.enabled.mechanisms", "PLAIN"),
        ("open.plain.sasl.jaas.config", &plain),
        (
            "users.sasl.enabled.mechanisms",
            "SCRAM-SHA-256,SCRAM-SHA-512",
        ),
        ("users.scram-sha-256.sasl.jaas.config", scram),
        ("users.scram-sha-512.sasl.jaas.config", scram),
    ] {
        broker.set(&format!("listener.name.{key}"), value);
    }
    cluster.start_brokers().await?;
    for bits in [256, 512] {
        let user = "--alter --entity-type users --entity-name dmq";
        let arguments = format!("{user} --add-config SCRAM-SHA-{bits}=[password={PASSWORD}]");
        cluster.tool("ConfigCommand", &arguments).await?;
    }
    let acl = "--add --cluster --operation Describe --allow-principal User:dmq \
               --allow-principal User:CN=client";
    cluster.tool("AclCommand", acl).await?;
    cluster.create("orders", "0").await?;
    cluster.run(&["produce", "orders", "a b"]).await.map(drop)
}

/// Restarts the node with `kafka.brokers` keys, in which `@` stands for the test's directory.
async fn expect(cluster: &mut Cluster, keys: &str, error: Option<&str>) -> anyhow::Result<()> {
    cluster.step(keys);
    let dir = format!("{}/", cluster.quorum.dir().display());
    let node = cluster.quorum.node(1)?;
    node.kill()?;
    for key in KEYS {
        node.unset(&format!("kafka.brokers.{key}"));
    }
    for (key, value) in keys.split(' ').filter_map(|pair| pair.split_once('=')) {
        node.set(&format!("kafka.brokers.{key}"), &value.replace('@', &dir));
    }
    node.start()?;
    node.wait_until_ready().await?;
    let (rest, bytes) = (node.rest()?, on_disk(&cluster.brokers[0], "orders-")?);
    let mut last = BrokerSizes::default();
    let is_expected = async |_: &mut Cluster| {
        last = rest.get("/sizes").await?.success()?.body()?;
        let reason = last.unknown_reason.as_deref().unwrap_or_default();
        let has_size = last.brokers.iter().any(|it| it.bytes == Some(bytes));
        Ok(error.map_or(has_size, |part| reason.contains(part)))
    };
    let waited = cluster
        .until("the outcome is as expected", is_expected)
        .await;
    waited.with_context(|| format!("{last:?}"))?;
    let metrics = rest.send(Method::GET, "/metrics", None, &[]).await?.text;
    let line = format!("dmq_kafka_size_errors {}\n", u8::from(error.is_some()));
    ensure!(metrics.contains(&line), "the metrics lack {line}");
    cluster.step(last.unknown_reason.as_deref().unwrap_or("sizes are known"));
    Ok(())
}
