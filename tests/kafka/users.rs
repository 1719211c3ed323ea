//! A real broker and the SCRAM users that `dmqctl` manages.

use anyhow::ensure;
use dmq_harness::kafka::Broker;
use dmq_harness::local::{Quorum, QuorumOptions, free_port};
use dmq_harness::terminal::Shell;

use crate::cluster::Cluster;
use crate::moves::shell;
use crate::restore::wait_for_records;

const MECHANISMS: [&str; 2] = ["SCRAM-SHA-256", "SCRAM-SHA-512"];
/// A name with both characters that SCRAM escapes, and a password that is not ASCII.
const USER: &str = "shop=a,b";
const PASSWORD: &str = "pässword 1";
/// A broker applies the deletion of `app` before it adds these, because of their hash codes.
const LATER_USERS: [&str; 3] = ["ann", "bob", "carol"];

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

/// Each part makes the brokers drop the credentials from their images (KAFKA-20774).
#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn users_log_in_after_a_deletion_and_any_number_of_restarts() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with_kafka().with_long_sessions();
    let cluster = Cluster::new(Quorum::start(&options).await?)?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        cluster.brokers.truncate(2);
        let listeners = cluster.brokers.iter_mut().map(Broker::add_scram_listener);
        let addresses = listeners.collect::<anyhow::Result<Vec<_>>>()?;
        cluster.start_brokers().await?;
        for id in 0..2 {
            cluster.create(&format!("on-{id}"), &id.to_string()).await?;
        }

        cluster.step("creating `app`, adding three users and deleting `app`");
        set_users(cluster, &["app"])?;
        set_users(cluster, &LATER_USERS)?;
        delete_users(cluster, &["app"])?;
        restart_and_log_in(cluster, &addresses).await?;
        // This time the brokers replay the deletion and its repair together.
        for broker in &mut cluster.brokers {
            broker.set("metadata.log.max.snapshot.interval.ms", "1000");
        }
        restart_and_log_in(cluster, &addresses).await?;

        replace_all_users_in_one_fetch(cluster).await?;
        restart_and_log_in(cluster, &addresses).await
    };
    cluster.test(steps).await
}

fn set_users(cluster: &mut Cluster, users: &[&str]) -> anyhow::Result<()> {
    let shell = shell(cluster)?;
    for user in users {
        shell.out(&format!("echo secret | dmqctl users set {user} --force"))?;
    }
    Ok(())
}

fn delete_users(cluster: &mut Cluster, users: &[&str]) -> anyhow::Result<()> {
    let shell = shell(cluster)?;
    for user in users {
        shell.out(&format!("dmqctl users delete {user} --force"))?;
    }
    Ok(())
}

/// Returns once each broker has written the result to a snapshot of its own.
async fn replace_all_users_in_one_fetch(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("replacing the only user while the brokers are paused");
    set_users(cluster, &["app"])?;
    delete_users(cluster, &LATER_USERS)?;
    wait_for_local_snapshots(cluster).await?;
    cluster.brokers.iter().try_for_each(Broker::pause)?;
    // This completes the fetches that are waiting.
    wait_for_records(cluster, 2).await?;
    delete_users(cluster, &["app"])?;
    set_users(cluster, &LATER_USERS)?;
    cluster.brokers.iter().try_for_each(Broker::resume)?;
    wait_for_local_snapshots(cluster).await
}

/// Waits until each broker has a snapshot with all records that exist now.
async fn wait_for_local_snapshots(cluster: &mut Cluster) -> anyhow::Result<()> {
    let end = cluster.end_offset().await?;
    let covers = |name: &str| {
        let offset = name
            .split('-')
            .next()
            .and_then(|offset| offset.parse().ok());
        name.ends_with(".checkpoint") && offset >= Some(end)
    };
    let are_written = async |cluster: &mut Cluster| {
        for broker in &cluster.brokers {
            let files = broker.log_dirs()[0]
                .join("__cluster_metadata-0")
                .read_dir()?;
            if !files
                .flatten()
                .any(|file| covers(&file.file_name().to_string_lossy()))
            {
                return Ok(false);
            }
        }
        Ok(true)
    };
    cluster
        .until("the brokers have snapshots", are_written)
        .await
}

/// Checks that every broker accepts the later users as soon as it has restarted, but not `app`.
async fn restart_and_log_in(cluster: &mut Cluster, addresses: &[String]) -> anyhow::Result<()> {
    for (id, address) in addresses.iter().enumerate() {
        cluster.step(&format!("restarting broker {id}"));
        cluster.brokers[id].stop().await?;
        cluster.brokers[id].start()?;
        cluster.brokers[id].wait_until_ready().await?;
        let topic = format!("on-{id}");
        for user in LATER_USERS.into_iter().chain(["app"]) {
            let words = ["produce-as", address, MECHANISMS[0], user, "secret", &topic];
            let result = cluster.try_run(&words).await?;
            let is_expected = match &result {
                Ok(_) => user != "app",
                Err(error) => user == "app" && error.contains("Authentication failed"),
            };
            ensure!(is_expected, "{user} on broker {id}: {result:?}");
        }
    }
    Ok(())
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
