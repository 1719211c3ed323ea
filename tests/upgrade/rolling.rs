//! Runs the previous release and this build in one quorum, through a rolling upgrade and a rollback,
//! with each version leading the other, and runs each one's `dmqctl` against the other's node.

use std::path::Path;

use anyhow::ensure;
use dmq_api::rest::health::QuorumHealth;
use dmq_harness::kafka::LogReader;
use dmq_harness::local::{
    Load, Node, Process, Quorum, QuorumOptions, finish_and_check, start_fake_brokers, wait_until,
};
use dmq_harness::terminal::Shell;
use serde_json::json;

use crate::previous_server;

/// An open quorum of 0.6.0 on all addresses. The first attempt forgets the upgrade step.
#[tokio::test]
#[ignore = "needs real nodes of the previous release: cargo xtask test upgrade"]
async fn open_quorum_is_upgraded_only_once_it_is_marked_insecure() -> anyhow::Result<()> {
    let old = previous_server()?;
    let (mut quorum, load) = start_with(&old, &[("server.host", "0.0.0.0")]).await?;
    let directory = quorum.data_directory(1);
    let node = quorum.node(1)?;
    node.stop().await?;
    let listing = format!(
        "find {} -type f -exec cksum {{}} + | sort",
        directory.display()
    );
    let shell = Shell::new("")?;
    let before = shell.out(&listing)?;
    node.set_program(None);
    node.start()?;
    assert_eq!(node.wait_for_exit().await?.code(), Some(2));
    assert!(node.log().contains("DMQ_INSECURE=true"));
    assert!(!before.is_empty() && shell.out(&listing)? == before);

    quorum.nodes().iter_mut().for_each(Node::allow_open_ports);
    let node = quorum.node(1)?;
    node.set_program(Some(&old));
    node.start()?;
    node.wait_until_ready().await?;
    for (id, named) in [
        (1, "node 1 for"),
        (2, "nodes 1, 2 for"),
        (3, "nodes 1, 2, 3 for"),
    ] {
        restart(&mut quorum, id, None, &load).await?;
        transfer_leadership(&mut quorum, 1, &load).await?;
        let rest = quorum.rest(3)?;
        wait_until("the verdict names the upgraded nodes", async || {
            let health = rest.get("/health").await?;
            Ok((health.json["healthy"] == true && health.text.contains(named)).then_some(()))
        })
        .await?;
    }
    finish_and_check(&mut quorum, load).await
}

#[tokio::test]
#[ignore = "needs real nodes of the previous release: cargo xtask test upgrade"]
async fn rolling_upgrade_and_rollback_lose_no_write() -> anyhow::Result<()> {
    let old = previous_server()?;
    let (mut quorum, load) = start(&old).await?;
    for server in [None, Some(&*old)] {
        // Restart the controller last, and let the first restarted node lead the others once.
        let controller = quorum.controller().await?;
        let [first, second] = quorum.others(controller)[..] else {
            anyhow::bail!("expected three nodes");
        };
        restart(&mut quorum, first, server, &load).await?;
        transfer_leadership(&mut quorum, first, &load).await?;
        compare_kafka_logs(&mut quorum, [first, controller], &load).await?;
        transfer_leadership(&mut quorum, controller, &load).await?;
        restart(&mut quorum, second, server, &load).await?;
        restart(&mut quorum, controller, server, &load).await?;
    }
    finish_and_check(&mut quorum, load).await
}

/// Checks that two nodes serve the same records at the same offsets, including those of the ACLs,
/// credentials and quotas that each of them has written as the controller.
async fn compare_kafka_logs(quorum: &mut Quorum, ids: [u32; 2], load: &Load) -> anyhow::Result<()> {
    // A node that installs a Raft snapshot in the meantime no longer has the records.
    wait_until("both nodes serve the records", async || {
        let mut start = LogReader::default();
        let mut connection = quorum.kafka_connection().await?;
        start.catch_up(&mut connection).await?;
        let mut logs = Vec::new();
        for id in [ids[0], ids[1], ids[0]] {
            transfer_leadership(quorum, id, load).await?;
            let mut connection = quorum.kafka_connection().await?;
            connection
                .add_user(&format!("{id}-{}", start.offset))
                .await?;
            let mut reader = start;
            let fetched = reader.catch_up(&mut connection).await?;
            if fetched.snapshot.is_some() {
                return Ok(None);
            }
            logs.push(fetched.records);
        }
        for (earlier, later) in logs.iter().zip(&logs[1..]) {
            assert_eq!(earlier[..], later[..earlier.len()]);
        }
        Ok(Some(()))
    })
    .await
}

#[tokio::test]
#[ignore = "needs real nodes of the previous release: cargo xtask test upgrade"]
async fn each_version_wins_elections_in_a_mixed_quorum() -> anyhow::Result<()> {
    let old = previous_server()?;
    let (mut quorum, load) = start(&old).await?;
    // Node 1 runs the minority version both times, because the lowest id campaigns first.
    restart(&mut quorum, 1, None, &load).await?;
    elect(&mut quorum, 1, &load).await?;
    for (id, server) in [(2, None), (3, None), (1, Some(&*old))] {
        restart(&mut quorum, id, server, &load).await?;
    }
    elect(&mut quorum, 1, &load).await?;
    finish_and_check(&mut quorum, load).await
}

#[tokio::test]
#[ignore = "needs real nodes of the previous release: cargo xtask test upgrade"]
async fn each_version_installs_snapshots_from_the_other() -> anyhow::Result<()> {
    let old = previous_server()?;
    let (mut quorum, load) = start(&old).await?;
    let controller = quorum.controller().await?;
    let upgraded = quorum.others(controller)[0];
    let last_index = quorum.leave_behind(upgraded).await?;
    quorum.node(upgraded)?.set_program(None);
    quorum.catch_up_by_snapshot(upgraded, last_index).await?;

    transfer_leadership(&mut quorum, upgraded, &load).await?;
    let not_upgraded = quorum.others(upgraded)[0];
    let last_index = quorum.leave_behind(not_upgraded).await?;
    quorum
        .catch_up_by_snapshot(not_upgraded, last_index)
        .await?;
    finish_and_check(&mut quorum, load).await
}

#[tokio::test]
#[ignore = "needs real nodes of the previous release: cargo xtask test upgrade"]
async fn each_version_relays_the_verdict_of_the_other() -> anyhow::Result<()> {
    let old = previous_server()?;
    let (mut quorum, load) = start(&old).await?;
    restart(&mut quorum, 1, None, &load).await?;
    for (controller, follower) in [(2, 1), (1, 2)] {
        transfer_leadership(&mut quorum, controller, &load).await?;
        let rest = quorum.rest(follower)?;
        wait_until("the follower has a verdict on all members", async || {
            let health: QuorumHealth = rest.get("/quorum/health").await?.body()?;
            let has_versions = health.members.iter().all(|member| member.version.is_some());
            Ok((has_versions && health.failures_tolerated == Some(1)).then_some(()))
        })
        .await?;
    }
    finish_and_check(&mut quorum, load).await
}

/// An exit code, the arguments of `dmqctl`, and a part of its output.
const CASES: [(i32, &str, &str); 30] = [
    (0, "topics create new -r 1", "created"),
    (0, "topics list", "new"),
    (0, "topics delete new", "deleted"),
    (0, "topics get orders", "Offline"),
    (0, "topics get orders -o json", "partitionEpoch"),
    (0, "brokers list", "101  Online"),
    (0, "brokers get 103", "103  Fenced"),
    (0, "quorum status", "node 1"),
    (0, "quorum members", "Up"),
    (0, "quorum snapshot --token-file admin.txt", "taken"),
    (0, "features get", "Level"),
    (0, "brokers cordon 101 --token-file admin.txt", "101"),
    (0, "brokers uncordon 101 --token-file admin.txt", "101"),
    (0, "reassignments list", "No reassignments"),
    (0, "acls list", "No ACLs found"),
    (0, "rebalance --dry-run", "101"),
    (0, "jobs list", "No jobs found"),
    (1, "check", "offline"),
    (0, "brokers quarantine 102 --token-file admin.txt", "102"),
    (0, "brokers release 102 --token-file admin.txt", "102"),
    (0, "events --topic new", "TOPIC_DELETED"),
    (0, "events --broker 103", "BROKER_FENCED"),
    (0, "events --topic orders", "TOPIC_OFFLINE"),
    (0, "partitions list --offline -o name", "orders:2"),
    (
        0,
        "partitions list --under-replicated --broker 101 -o name",
        "orders:0\norders:1",
    ),
    // The upgrade guide waits for these between restarts.
    (
        0,
        "quorum wait --safe-to-restart 1 --max-wait 1m",
        "node 1 is",
    ),
    (0, "quorum wait --caught-up 1 --max-wait 1m", "is caught up"),
    (0, "configs set topics orders retention.ms=1", "1 config"),
    (0, "topics alter orders -p 4", "from 3 to 4"),
    (0, "backup file --token-file admin.txt", "SHA-256"),
];

#[tokio::test]
#[ignore = "needs real nodes of the previous release: cargo xtask test upgrade"]
async fn dmqctl_works_with_a_node_of_the_previous_release() -> anyhow::Result<()> {
    run_dmqctl(Some(&previous_server()?), "dmqctl").await
}

#[tokio::test]
#[ignore = "needs real nodes of the previous release: cargo xtask test upgrade"]
async fn dmqctl_of_the_previous_release_works_with_this_build() -> anyhow::Result<()> {
    let dmqctl = previous_server()?.with_file_name("dmqctl");
    run_dmqctl(None, &format!("'{}'", dmqctl.display())).await
}

async fn run_dmqctl(server: Option<&Path>, dmqctl: &str) -> anyhow::Result<()> {
    let (_quorum, shell) = degraded_node(server).await?;
    for (code, arguments, part) in CASES {
        let printed = shell.exits(code, &format!("{dmqctl} {arguments}"))?;
        ensure!(printed.contains(part), "`{arguments}`:\n{printed}");
    }

    let mut command = shell.command(&format!("exec {dmqctl} watch"));
    let watch = Process::start(&mut command, shell.dir().join("watch"))?;
    for (line, part) in [
        ("true", "present"),
        ("dmqctl topics create brief -r 1", "added    topic/brief"),
        ("dmqctl topics delete brief", "deleted  topic/brief"),
    ] {
        shell.out(line)?;
        wait_until(&format!("`watch` prints {part}"), async || {
            Ok(watch.output().contains(part).then_some(()))
        })
        .await?;
    }
    Ok(())
}

/// Starts one node, on which `orders:2` is offline and the other partitions are
/// under-replicated. Its admin token file holds the unedited output of `dmq-metadata token`.
async fn degraded_node(server: Option<&Path>) -> anyhow::Result<(Quorum, Shell)> {
    let mut quorum = Quorum::prepare(&QuorumOptions::of(1).with_long_sessions()).await?;
    let node = quorum.node(1)?;
    let shell = Shell::new(&format!("127.0.0.1:{}", node.rest_port))?;
    shell.out("dmq-metadata token > admin.txt")?;
    let file = shell.dir().join("admin.txt");
    node.set("auth.admin-token-file", &file.display().to_string());
    node.set_program(server);
    node.start()?;
    quorum.registered().await?;
    start_fake_brokers(&quorum.rest(1)?).await?;
    let topic =
        json!({ "topicName": "orders", "assignments": [[101, 102], [101, 103], [103, 102]] });
    quorum.post("/topics", &topic).await?;
    for id in [102, 103] {
        let broker = quorum.rest(1)?.get(&format!("/brokers/{id}")).await?;
        let body = json!({ "brokerEpoch": broker.number("brokerEpoch")?, "wantFence": true });
        let path = format!("/brokers/{id}/heartbeat");
        quorum.post(&path, &body).await?;
    }
    Ok((quorum, shell))
}

/// Starts three nodes of the old release, under load.
async fn start(old: &Path) -> anyhow::Result<(Quorum, Load)> {
    start_with(old, &[]).await
}

async fn start_with(old: &Path, settings: &[(&str, &str)]) -> anyhow::Result<(Quorum, Load)> {
    let mut quorum = Quorum::prepare_purging().await?;
    for node in quorum.nodes() {
        node.set_program(Some(old));
        for (key, value) in settings {
            node.set(key, value);
        }
        node.enable_kafka()?;
        node.set("kafka.super-users", "User:ANONYMOUS");
    }
    quorum.start_all()?;
    quorum.serves_kafka(&[1, 2, 3]).await?;
    quorum.kafka_connection().await?.add_user("first").await?;
    let controller = quorum.controller().await?;
    let ports: Vec<u16> = quorum.nodes().iter().map(|node| node.rest_port).collect();
    let load = Load::start(&quorum.rest(controller)?, &ports, 4).await?;
    load.progress(20).await?;
    Ok((quorum, load))
}

/// Shuts a node down gracefully and restarts it with the binary `server`, or this build if `None`.
async fn restart(
    quorum: &mut Quorum,
    id: u32,
    server: Option<&Path>,
    load: &Load,
) -> anyhow::Result<()> {
    let node = quorum.node(id)?;
    let status = node.stop().await?;
    ensure!(
        status.success(),
        "node {id}: {status}: {}",
        node.log_tail(20)
    );
    node.set_program(server);
    node.start()?;
    node.wait_until_ready().await?;
    load.progress(20).await
}

/// Kills each controller in turn until node `id` wins a regular election.
async fn elect(quorum: &mut Quorum, id: u32, load: &Load) -> anyhow::Result<()> {
    wait_until(&format!("node {id} wins an election"), async || {
        let controller = quorum.controller().await?;
        if controller == id {
            return Ok(Some(()));
        }
        quorum.node(controller)?.kill()?;
        load.progress(20).await?;
        quorum.node(controller)?.start()?;
        quorum.node(controller)?.wait_until_ready().await?;
        Ok(None)
    })
    .await?;
    load.progress(20).await
}

async fn transfer_leadership(quorum: &mut Quorum, id: u32, load: &Load) -> anyhow::Result<()> {
    wait_until(&format!("node {id} is the controller"), async || {
        let controller = quorum.controller().await?;
        if controller == id {
            return Ok(Some(()));
        }
        let rest = quorum.rest(controller)?;
        let response = rest
            .post("/quorum/leader:transfer", &json!({ "target": id }))
            .await?;
        ensure!(
            response.is_success() || response.may_retry(),
            "{}",
            response.text
        );
        Ok(None)
    })
    .await?;
    load.progress(20).await
}
