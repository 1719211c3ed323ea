//! A cluster with mutual TLS, principal mapping rules, SCRAM users, ACLs and super users moves in
//! and back while its brokers run. The nodes first start with the wrong CA.

use std::process::Command;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{Broker, Controllers, Distribution};

use super::{
    AUTHORIZER, MIN_ISR, PROTOCOLS, State, VOTERS, catch_up, command, confirm, create,
    expect_alarms, expect_defaults, export, finish_load, import_controllers, list, prepare,
    start_nodes, voters,
};
use crate::cluster::Cluster;
use crate::restore::wait_for_records;

const FIRST_ID: u32 = 101;
const SESSION_SECONDS: u64 = 15;
/// The numbers of partitions and replicas in the controllers' files.
const DEFAULTS: (usize, usize) = (4, 2);
/// No principal is a super user unless the rules are applied.
const SECURITY: [(&str, &str); 7] = [
    AUTHORIZER,
    ("super.users", "User:broker;User:controller;User:ANONYMOUS"),
    (
        "ssl.principal.mapping.rules",
        "RULE:^CN=([^,]+),OU=Kafka,.*$/$1/L,DEFAULT",
    ),
    ("ssl.client.auth", "required"),
    ("ssl.keystore.type", "PKCS12"),
    ("ssl.keystore.password", "changeit"),
    ("ssl.truststore.type", "PEM"),
];

/// The usual recipe. Before OpenSSL 3.2, it gives the brokers a certificate of X.509 version 1.
const CERTIFICATES: &str = r#"
for ca in ca wrong-ca; do
  openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=$ca -keyout $ca.key -out $ca.pem
done
issue() {
  openssl req -newkey rsa:2048 -nodes -subj /O=Shop/OU=Kafka/CN=$1 -keyout $1.key -out $1.csr
  openssl x509 -req -in $1.csr -CA ca.pem -CAkey ca.key -CAcreateserial -out $1.pem "${@:2}"
  openssl pkcs12 -export -in $1.pem -inkey $1.key -passout pass:changeit -out $1.p12
  rm $1.key $1.pem
}
issue Broker
issue Controller -extfile <(echo subjectAltName=IP:127.0.0.1)
"#;

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn migration_with_mutual_tls_outlasts_a_wrong_ca_and_moves_back() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        let (mut kraft, login) = start(cluster).await?;
        create(cluster, "load", "0:1,1:0").await?;
        create(cluster, "kept", "0:1").await?;
        cluster.run(&["load-start", "load"]).await?;
        change(cluster, &login, 0).await?;
        convert_keystores(cluster, &kraft)?;

        let before = State::read(cluster).await?;
        import_controllers(cluster, &mut kraft).await?;
        wrong_ca_fences_no_broker(cluster).await?;
        start_nodes(cluster).await?;
        confirm(cluster, FIRST_ID).await?;
        State::read(cluster).await?.continues(&before)?;
        change(cluster, &login, 1).await?;
        expect_alarms(cluster, &[]).await?;

        let before = State::read(cluster).await?;
        let _kraft = move_back(cluster).await?;
        State::read(cluster).await?.continues(&before)?;
        change(cluster, &login, 2).await?;
        finish_load(cluster).await
    };
    Box::pin(prepare(3).await?.test(steps)).await
}

/// Returns the controllers, and the address at which users log in.
async fn start(cluster: &mut Cluster) -> anyhow::Result<(Controllers, String)> {
    cluster.step("starting on KRaft");
    shell(cluster, CERTIFICATES)?;
    let (dir, newest) = (cluster.quorum.dir(), Distribution::newest()?);
    let path = |file: &str| dir.join(file).display().to_string();
    let voters = voters(cluster, FIRST_ID)?;
    let (listed, trusted) = (list(&voters), path("ca.pem"));
    let shared = [(VOTERS, &*listed), ("ssl.truststore.location", &trusted)];
    let shared = [&SECURITY[..], &shared[..]].concat();

    let mut kraft = Controllers::new(&newest, &dir.join("kraft"), &voters, &shared)?;
    kraft.set(PROTOCOLS, "CONTROLLER:SSL");
    kraft.set("ssl.keystore.location", &path("Controller.p12"));
    kraft.set(
        "broker.session.timeout.ms",
        &format!("{SESSION_SECONDS}000"),
    );
    kraft.set("num.partitions", &DEFAULTS.0.to_string());
    kraft.set("default.replication.factor", &DEFAULTS.1.to_string());
    kraft.set(MIN_ISR.0, MIN_ISR.1);
    kraft.format(&[]).await?;
    kraft.start().await?;

    let mut login = String::new();
    for id in 0..2 {
        let mut broker = Broker::new(&newest, id, &dir)?;
        login = broker.add_scram_listener()?;
        for (key, value) in &shared {
            broker.set(key, value);
        }
        let protocols = "CONTROLLER:SSL,PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT";
        broker.set(PROTOCOLS, protocols);
        broker.set("ssl.keystore.location", &path("Broker.p12"));
        cluster.brokers.push(broker);
    }
    cluster.start_brokers().await?;
    Ok((kraft, login))
}

fn convert_keystores(cluster: &mut Cluster, kraft: &Controllers) -> anyhow::Result<()> {
    let (controller, broker) = (
        kraft.write_properties()?,
        cluster.brokers[0].write_properties()?,
    );
    let flags = format!("--controller={} --write-pem=.", controller.display());
    let report = command(
        cluster,
        &format!("kafka check-certificates {flags}"),
        &[broker],
    )?;
    ensure!(report.contains("User:broker"), "{report}");
    Ok(())
}

/// Changes every kind of metadata, and checks what users may do and what new topics get.
async fn change(cluster: &mut Cluster, login: &str, round: u32) -> anyhow::Result<()> {
    cluster.step("changing the metadata");
    cluster
        .run(&["migration-change", &round.to_string()])
        .await?;
    catch_up(cluster).await?;
    cluster.run(&["migration-login", login]).await?;
    expect_defaults(cluster, &format!("defaults-{round}"), DEFAULTS).await?;
    cluster.run(&["load-verify"]).await.map(drop)
}

/// Leaves the nodes stopped, and with the configuration that the import wrote.
async fn wrong_ca_fences_no_broker(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("rejecting the brokers for longer than their sessions");
    let (key, wrong) = (
        "tls.kafka.ca-file",
        cluster.quorum.dir().join("wrong-ca.pem"),
    );
    for node in cluster.quorum.nodes() {
        node.set(key, &wrong.display().to_string());
    }
    start_nodes(cluster).await?;
    expect_alarms(cluster, &["KAFKA_BROKERS_MISSING"]).await?;
    wait_for_records(cluster, 2 * SESSION_SECONDS + 6).await?;
    let rest = cluster.rest().await?;
    for id in 0..2 {
        let broker = rest.get(&format!("/brokers/{id}")).await?.success()?.json;
        ensure!(broker["fenced"] == false, "{broker}");
    }
    let health = rest.get("/quorum/health").await?.json;
    let problems = health["problems"].to_string();
    ensure!(problems.contains("KAFKA_BROKERS_MISSING"), "{health}");
    cluster.run(&["load-progress"]).await?;
    for node in cluster.quorum.nodes() {
        node.stop().await?;
        node.unset(key);
    }
    Ok(())
}

/// Starts KRaft from the exported files, after creating the keystore as the report says.
async fn move_back(cluster: &mut Cluster) -> anyhow::Result<Controllers> {
    let voters = voters(cluster, FIRST_ID)?;
    let flags = format!("--controllers={} --node-config=node-1.yaml", list(&voters));
    let report = export(cluster, &flags).await?;
    let mut lines = report.lines();
    let script = lines.find_map(|line| line.split_once("keystore: "));
    shell(cluster, script.with_context(|| report.clone())?.1)?;
    let output = cluster.quorum.dir().join("out");
    let mut kraft = Controllers::exported(&Distribution::newest()?, &output, &voters)?;
    kraft.start().await?;
    Ok(kraft)
}

fn shell(cluster: &Cluster, script: &str) -> anyhow::Result<()> {
    let mut bash = Command::new("bash");
    bash.args(["-eo", "pipefail", "-c", script]);
    let output = bash.current_dir(cluster.quorum.dir()).output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}
