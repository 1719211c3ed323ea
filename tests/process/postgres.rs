//! The database is killed, restarted, emptied or swapped, or outlives the log. The quorum stays
//! available, and the projection either catches up or refuses to write.

use dmq_harness::local::{
    Postgres, Quorum, QuorumOptions, Rest, retry_until, start_fake_brokers, wait_until,
};
use serde_json::{Value, json};

/// Prepares a quorum with one database per node, `node1` to `node3`, on the same server.
async fn prepare(server: &Postgres) -> anyhow::Result<Quorum> {
    let stores = ["node1", "node2", "node3"].map(|name| server.create_database(name));
    let stores = stores.into_iter().collect::<anyhow::Result<_>>()?;
    let options = QuorumOptions {
        stores,
        ..QuorumOptions::default()
    };
    Quorum::prepare(&options.with_long_sessions()).await
}

async fn start(server: &Postgres) -> anyhow::Result<Quorum> {
    let mut quorum = prepare(server).await?;
    quorum.start_all()?;
    let controller = quorum.controller().await?;
    start_fake_brokers(&quorum.rest(controller)?).await?;
    Ok(quorum)
}

/// Creates a topic on the current controller, which may change because a controller with a slow
/// database transfers leadership.
async fn create(quorum: &mut Quorum, name: &str) -> anyhow::Result<u64> {
    let topic = json!({ "topicName": name, "numPartitions": 2, "replicationFactor": 2 });
    let ask = async || {
        let controller = quorum.controller().await?;
        quorum
            .rest(controller)?
            .post("/topics", &topic)
            .await
            .map(Some)
    };
    let response = retry_until("the topic is created", ask, |response| {
        response.json["retriable"] != true
    })
    .await?;
    response.success()?.index()
}

/// Waits until all databases hold the state at `index`, and checks that they hold these topics.
async fn projected(
    quorum: &mut Quorum,
    server: &Postgres,
    index: u64,
    topics: &[&str],
) -> anyhow::Result<()> {
    for id in 1..=3 {
        let rest = quorum.rest(id)?;
        let what = format!("node {id} has projected {index}");
        let waited = wait_until(&what, async || {
            // A node that has just started may not be listening yet.
            let Ok(view) = rest.get("/quorum").await else {
                return Ok(None);
            };
            let projection = &view.json["projection"];
            let caught_up = projection["index"].as_u64() >= Some(index);
            Ok((caught_up && projection["healthy"] == json!(true)).then_some(()))
        });
        waited.await.map_err(|error| error.context(quorum.logs()))?;
        let names = server.query(
            &format!("node{id}"),
            "SELECT name FROM topics ORDER BY name",
        )?;
        assert_eq!(names.lines().collect::<Vec<_>>(), topics, "node {id}");
    }
    Ok(())
}

/// Returns the projection status that a node reports.
async fn projection(rest: &Rest) -> anyhow::Result<Value> {
    Ok(rest.get("/quorum").await?.success()?.json["projection"].clone())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn database_crash_does_not_block_writes_and_projection_catches_up() -> anyhow::Result<()> {
    let mut server = Postgres::start().await?;
    let mut quorum = start(&server).await?;
    let first = create(&mut quorum, "before").await?;
    projected(&mut quorum, &server, first, &["before"]).await?;
    server.kill().await?;
    // Writes succeed without the database.
    let mut last = 0;
    for number in 0..10 {
        last = create(&mut quorum, &format!("during-{number}")).await?;
    }
    let read = "/topics/during-9?consistency=linearizable";
    assert_eq!(quorum.rest(1)?.get(read).await?.status, 200);
    server.restart().await?;
    let mut names: Vec<String> = (0..10).map(|number| format!("during-{number}")).collect();
    names.insert(0, "before".to_owned());
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    projected(&mut quorum, &server, last, &names).await?;
    quorum.same_state_everywhere().await.map(drop)
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn quorum_starts_elects_and_writes_without_its_database() -> anyhow::Result<()> {
    let mut server = Postgres::start().await?;
    let mut quorum = prepare(&server).await?;
    server.stop().await?;
    quorum.start_all()?;
    let controller = quorum.controller().await?;
    quorum.node(controller)?.wait_until_ready().await?;
    start_fake_brokers(&quorum.rest(controller)?).await?;
    let index = create(&mut quorum, "without").await?;
    server.restart().await?;
    projected(&mut quorum, &server, index, &["without"]).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn emptied_database_is_rebuilt() -> anyhow::Result<()> {
    let server = Postgres::start().await?;
    let mut quorum = start(&server).await?;
    let first = create(&mut quorum, "a").await?;
    projected(&mut quorum, &server, first, &["a"]).await?;
    for name in ["node1", "node2", "node3"] {
        server.empty_database(name)?;
    }
    let second = create(&mut quorum, "b").await?;
    projected(&mut quorum, &server, second, &["a", "b"]).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn emptied_database_is_rebuilt_while_the_quorum_is_idle() -> anyhow::Result<()> {
    let server = Postgres::start().await?;
    let mut quorum = start(&server).await?;
    let index = create(&mut quorum, "a").await?;
    projected(&mut quorum, &server, index, &["a"]).await?;
    for name in ["node1", "node2", "node3"] {
        server.query(name, "DROP SCHEMA public CASCADE; CREATE SCHEMA public")?;
    }
    // There are no more writes after this point.
    for name in ["node1", "node2", "node3"] {
        wait_until(&format!("{name} is rebuilt"), async || {
            let names = server.query(name, "SELECT name FROM topics");
            Ok(names.is_ok_and(|names| names == "a").then_some(()))
        })
        .await
        .map_err(|error| error.context(quorum.logs()))?;
    }
    projected(&mut quorum, &server, index, &["a"]).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn database_emptied_before_startup_is_rebuilt() -> anyhow::Result<()> {
    let server = Postgres::start().await?;
    let mut quorum = start(&server).await?;
    let index = create(&mut quorum, "a").await?;
    projected(&mut quorum, &server, index, &["a"]).await?;
    for id in 1..=3 {
        quorum.node(id)?.stop().await?;
        server.empty_database(&format!("node{id}"))?;
    }
    quorum.start_all()?;
    quorum.controller().await?;
    projected(&mut quorum, &server, index, &["a"]).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn restarted_node_resumes_its_projection() -> anyhow::Result<()> {
    let server = Postgres::start().await?;
    let mut quorum = start(&server).await?;
    let index = create(&mut quorum, "a").await?;
    projected(&mut quorum, &server, index, &["a"]).await?;
    let controller = quorum.controller().await?;
    let offline = quorum.others(controller)[0];
    quorum.node(offline)?.kill()?;
    let index = create(&mut quorum, "b").await?;
    quorum.node(offline)?.start()?;
    projected(&mut quorum, &server, index, &["a", "b"]).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn database_of_another_quorum_is_rejected_at_runtime() -> anyhow::Result<()> {
    let server = Postgres::start().await?;
    let mut quorum = start(&server).await?;
    let first = create(&mut quorum, "a").await?;
    projected(&mut quorum, &server, first, &["a"]).await?;
    let controller = quorum.controller().await?;
    let victim = quorum.others(controller)[0];
    let foreign = foreign_database(&server).await?;
    server.replace_database(&format!("node{victim}"), &foreign)?;
    let index = create(&mut quorum, "b").await?;
    quorum.applied(index).await?;
    assert_rejected_and_untouched(&mut quorum, &server, victim).await?;
    let victim_rest = quorum.rest(victim)?;
    assert_eq!(
        victim_rest
            .get("/topics/b?consistency=linearizable")
            .await?
            .status,
        200
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn database_of_another_quorum_is_rejected_at_startup() -> anyhow::Result<()> {
    let server = Postgres::start().await?;
    let mut quorum = start(&server).await?;
    let index = create(&mut quorum, "a").await?;
    projected(&mut quorum, &server, index, &["a"]).await?;
    let controller = quorum.controller().await?;
    let victim = quorum.others(controller)[0];
    quorum.node(victim)?.stop().await?;
    let foreign = foreign_database(&server).await?;
    server.replace_database(&format!("node{victim}"), &foreign)?;
    quorum.node(victim)?.start()?;
    assert_rejected_and_untouched(&mut quorum, &server, victim).await?;
    let index = create(&mut quorum, "b").await?;
    quorum.applied(index).await
}

/// All nodes have lost their logs, for example because the volumes are not mounted.
#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn bootstrap_fails_if_the_logs_are_lost_but_the_databases_remain() -> anyhow::Result<()> {
    let mut server = Postgres::start().await?;
    let mut quorum = start(&server).await?;
    let index = create(&mut quorum, "a").await?;
    projected(&mut quorum, &server, index, &["a"]).await?;
    for id in 1..=3 {
        quorum.node(id)?.stop().await?;
        let directory = quorum.data_directory(id);
        std::fs::rename(&directory, directory.with_extension("elsewhere"))?;
    }
    // After a power failure, the nodes may start before the database.
    server.stop().await?;
    quorum.start_all()?;
    for id in 1..=3 {
        wait_until("the node logs that it is waiting", async || {
            let log = quorum.node(id)?.log_tail(3);
            Ok(log
                .contains("waiting for the database before")
                .then_some(()))
        })
        .await?;
    }
    server.restart().await?;
    for id in 1..=3 {
        let status = quorum.node(id)?.wait_for_exit().await?;
        assert_eq!(status.code(), Some(3), "{}", quorum.logs());
        let log = quorum.node(id)?.log_tail(3);
        let directory = quorum.data_directory(id);
        let found = format!("cluster `dmq`, node {id}, up to index ");
        for part in [
            &directory.display().to_string(),
            &format!("/node{id}"),
            &found,
        ] {
            assert!(log.contains(part.as_str()), "`{part}` not found in: {log}");
        }
        assert!(!directory.exists(), "the directory was formatted anyway");
        // Apply the first fix that the error suggests.
        std::fs::rename(directory.with_extension("elsewhere"), &directory)?;
    }
    quorum.start_all()?;
    quorum.controller().await?;
    projected(&mut quorum, &server, index, &["a"]).await
}

/// A new quorum is initialised manually after the old one lost its logs. The rows may be the only
/// remaining copy, so they must be kept.
#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn new_quorum_does_not_overwrite_a_database_that_is_ahead_of_its_log() -> anyhow::Result<()> {
    let server = Postgres::start().await?;
    let options = QuorumOptions {
        nodes: 1,
        stores: vec![server.create_database("node1")?],
        ..QuorumOptions::default()
    };
    let mut quorum = Quorum::start(&options).await?;
    let rest = quorum.rest(1)?;
    start_fake_brokers(&rest).await?;
    let mut index = 0;
    for name in ["a", "b", "c"] {
        let topic = json!({ "topicName": name, "numPartitions": 1, "replicationFactor": 1 });
        index = rest.post("/topics", &topic).await?.success()?.index()?;
    }
    wait_until("the topics are projected", async || {
        Ok((projection(&rest).await?["index"].as_u64() >= Some(index)).then_some(()))
    })
    .await?;
    quorum.node(1)?.kill()?;
    quorum.wipe(1).await?;

    let view = rest.get("/quorum").await?.success()?;
    assert_eq!(view.json["state"], json!("UNINITIALIZED"), "{}", view.text);
    let body = json!({
        "clusterId": view.json["clusterId"],
        "incarnation": view.json["incarnation"],
        "voters": [{ "id": 1, "directoryId": view.json["directoryId"] }],
    });
    rest.post("/quorum:initialize", &body).await?.success()?;
    quorum.controller().await?;
    wait_until("the node logs why it keeps the rows", async || {
        let log = quorum.node(1)?.log();
        Ok(log
            .contains("keeping these rows until the log catches up")
            .then_some(()))
    })
    .await?;
    let names = server.query("node1", "SELECT name FROM topics ORDER BY name")?;
    assert_eq!(names.lines().collect::<Vec<_>>(), ["a", "b", "c"]);
    Ok(())
}

/// Checks that the node keeps running with its projection stopped, reports why, and has written no
/// rows.
async fn assert_rejected_and_untouched(
    quorum: &mut Quorum,
    server: &Postgres,
    victim: u32,
) -> anyhow::Result<()> {
    let rest = quorum.rest(victim)?;
    let view = wait_until("the projection has stopped", async || {
        let view = projection(&rest).await.ok();
        Ok(view.filter(|view| view["stopped"] == json!(true)))
    })
    .await?;
    let error = view["error"].as_str().unwrap_or_default();
    assert!(error.contains("strangers"), "{view}");
    let names = server.query(&format!("node{victim}"), "SELECT name FROM topics")?;
    assert_eq!(names, "strange", "the foreign database was written to");
    let log = quorum.node(victim)?.log();
    assert!(
        log.contains("strangers"),
        "the log does not name the database's owner: {log}"
    );
    Ok(())
}

/// Creates a database populated by a node from another cluster, and returns its name.
async fn foreign_database(server: &Postgres) -> anyhow::Result<String> {
    let name = "strangers".to_owned();
    let options = QuorumOptions {
        nodes: 1,
        stores: vec![server.create_database(&name)?],
        ..QuorumOptions::default()
    };
    let options = options
        .with("dmq.kraft.cluster.id", "strangers")
        .with_long_sessions();
    let mut quorum = Quorum::start(&options).await?;
    let rest = quorum.rest(1)?;
    start_fake_brokers(&rest).await?;
    let index = create(&mut quorum, "strange").await?;
    wait_until("the foreign database is populated", async || {
        Ok((projection(&rest).await?["index"].as_u64() >= Some(index)).then_some(()))
    })
    .await?;
    quorum.node(1)?.stop().await?;
    Ok(name)
}
