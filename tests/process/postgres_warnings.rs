//! What the nodes report about a database that an administrator has set up.

use anyhow::Context as _;
use dmq_harness::local::{Postgres, Quorum, QuorumOptions, wait_until};
use dmq_harness::terminal::Shell;

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn latin1_database_is_a_warning_and_gets_every_write() -> anyhow::Result<()> {
    let server = Postgres::start().await?;
    let create = "CREATE DATABASE old TEMPLATE template0 ENCODING 'LATIN1'";
    server.query("postgres", create)?;
    let url = server.tcp_url("old") + "&schema=node_{id}&sslpassword=hunter2";
    let options = QuorumOptions::default().with("store.url", url);
    let mut quorum = Quorum::with_sample_data(options).await?;
    let shell = Shell::new(&format!("127.0.0.1:{}", quorum.node(1)?.rest_port))?;
    let mut printed = String::new();
    let warned = wait_until("check warns about each node", async || {
        printed = shell.out("dmqctl check 2>&1 || true")?;
        let warnings = printed.matches("its encoding is LATIN1").count();
        Ok((printed.starts_with("healthy") && warnings == 3).then_some(()))
    });
    warned.await.with_context(|| printed.clone())?;

    shell.out("dmqctl configs set brokers 101 ssl.keystore.location=/é/日本")?;
    for id in 1..=3 {
        let find = format!(
            "SELECT count(*) FROM node_{id}.cluster_events \
             WHERE new_value = '/<U+00E9>/<U+65E5><U+672C>'"
        );
        wait_until("the value is in the history", async || {
            Ok((server.query("old", &find)? == "1").then_some(()))
        })
        .await?;
        let log = quorum.node(id)?.log();
        assert!(
            log.contains("sslpassword=***") && !log.contains("hunter2"),
            "{log}"
        );
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn check_names_each_missing_step_until_a_role_owns_its_schema() -> anyhow::Result<()> {
    let server = Postgres::start().await?;
    let url = server.create_database("shared")? + "&user=tenant&schema=node_1";
    // A new quorum would wait half a minute for a database that it cannot use.
    let mut quorum = Quorum::start(&QuorumOptions::of(1)).await?;
    let node = quorum.node(1)?;
    node.kill()?;
    node.set("store.url", &url);
    node.start()?;
    let shell = Shell::new(&format!("127.0.0.1:{}", node.rest_port))?;
    let check_prints = async |text: &str| {
        wait_until(text, async || {
            let printed = shell.out("dmqctl check -o json || true")?;
            Ok(printed.contains(text).then_some(()))
        })
        .await
    };
    check_prints(r#"tenant\" does not exist"#).await?;
    server.query("shared", "CREATE ROLE tenant LOGIN")?;
    check_prints("schema 'node_1' does not exist and cannot be created").await?;
    server.query("shared", "CREATE SCHEMA node_1 AUTHORIZATION tenant")?;
    check_prints("The cluster is healthy.").await
}
