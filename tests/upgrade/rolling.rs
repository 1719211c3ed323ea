//! Runs an earlier release and this build in one quorum, through a rolling upgrade and a rollback,
//! with each version leading the other, and runs this build's `dmqctl` against an earlier release.
//! Every scenario runs once per release.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use dmq_api::rest::health::{QuorumHealth, QuorumStatus};
use dmq_harness::kafka::LogReader;
use dmq_harness::local::{
    Load, Node, Process, Quorum, QuorumOptions, finish_and_check, start_fake_brokers, wait_until,
};
use dmq_harness::terminal::Shell;
use serde_json::json;

/// Declares the tests for one release.
macro_rules! tests_of {
    ($release:ident, $number:literal) => {
        mod $release {
            #[tokio::test]
            #[ignore = "needs real nodes of an earlier release: cargo xtask test upgrade"]
            async fn rolling_upgrade_and_rollback_lose_no_write() -> anyhow::Result<()> {
                super::upgrade_and_roll_back(&super::Release::new($number)?).await
            }

            #[tokio::test]
            #[ignore = "needs real nodes of an earlier release: cargo xtask test upgrade"]
            async fn each_version_wins_elections_in_a_mixed_quorum() -> anyhow::Result<()> {
                super::elect_each_version(&super::Release::new($number)?).await
            }

            #[tokio::test]
            #[ignore = "needs real nodes of an earlier release: cargo xtask test upgrade"]
            async fn each_version_installs_snapshots_from_the_other() -> anyhow::Result<()> {
                super::exchange_snapshots(&super::Release::new($number)?).await
            }

            #[tokio::test]
            #[ignore = "needs real nodes of an earlier release: cargo xtask test upgrade"]
            async fn dmqctl_works_with_an_older_node_or_says_to_upgrade() -> anyhow::Result<()> {
                super::run_dmqctl(&super::Release::new($number)?).await
            }

            #[tokio::test]
            #[ignore = "needs real nodes of an earlier release: cargo xtask test upgrade"]
            async fn verdict_is_unknown_only_under_an_older_controller() -> anyhow::Result<()> {
                super::report_health(&super::Release::new($number)?).await
            }
        }
    };
}

tests_of!(release_1, 1);
tests_of!(release_2, 2);
tests_of!(release_3, 3);
tests_of!(release_4, 4);
tests_of!(release_5, 5);
tests_of!(release_6, 6);
tests_of!(release_7, 7);

/// An open quorum of 0.6.0 on all addresses. The first attempt forgets the upgrade step.
#[tokio::test]
#[ignore = "needs real nodes of an earlier release: cargo xtask test upgrade"]
async fn open_quorum_is_upgraded_only_once_it_is_marked_insecure() -> anyhow::Result<()> {
    let old = Release::new(7)?;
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
    node.set_program(Some(&old.server));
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

struct Release {
    number: u8,
    server: PathBuf,
    /// Whether it supports feature level 6. Its quorum then serves Kafka.
    has_level_6: bool,
}

impl Release {
    fn new(number: u8) -> anyhow::Result<Self> {
        let variable = format!("DMQ_RELEASE_{number}_BIN");
        let path = std::env::var_os(&variable).map(PathBuf::from);
        let missing = || format!("{variable} is not set: run `cargo xtask test upgrade`");
        Ok(Self {
            number,
            server: path.with_context(missing)?,
            has_level_6: number >= 3,
        })
    }
}

async fn upgrade_and_roll_back(old: &Release) -> anyhow::Result<()> {
    let (mut quorum, load) = start(old).await?;
    for server in [None, Some(&*old.server)] {
        // Restart the controller last, and let the first restarted node lead the others once.
        let controller = quorum.controller().await?;
        let [first, second] = quorum.others(controller)[..] else {
            anyhow::bail!("expected three nodes");
        };
        restart(&mut quorum, first, server, &load).await?;
        transfer_leadership(&mut quorum, first, &load).await?;
        if old.has_level_6 {
            compare_kafka_logs(&mut quorum, [first, controller], &load).await?;
        }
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

async fn elect_each_version(old: &Release) -> anyhow::Result<()> {
    let (mut quorum, load) = start(old).await?;
    // Node 1 runs the minority version both times, because the lowest id campaigns first.
    restart(&mut quorum, 1, None, &load).await?;
    elect(&mut quorum, 1, &load).await?;
    for (id, server) in [(2, None), (3, None), (1, Some(&*old.server))] {
        restart(&mut quorum, id, server, &load).await?;
    }
    elect(&mut quorum, 1, &load).await?;
    finish_and_check(&mut quorum, load).await
}

async fn exchange_snapshots(old: &Release) -> anyhow::Result<()> {
    let (mut quorum, load) = start(old).await?;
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

async fn report_health(old: &Release) -> anyhow::Result<()> {
    let (mut quorum, load) = start(old).await?;
    restart(&mut quorum, 1, None, &load).await?;
    transfer_leadership(&mut quorum, 2, &load).await?;
    let rest = quorum.rest(1)?;
    let health = wait_until("node 1 has a verdict or asks for an upgrade", async || {
        let health: QuorumHealth = rest.get("/quorum/health").await?.body()?;
        let asks = health.problems.iter().any(|it| it.contains("upgrade it"));
        Ok((asks || health.failures_tolerated == Some(1)).then_some(health))
    })
    .await?;
    assert_eq!(health.status == QuorumStatus::Unknown, !old.has_level_6);
    assert_eq!(health.failures_tolerated.is_some(), old.has_level_6);

    transfer_leadership(&mut quorum, 1, &load).await?;
    wait_until("node 1 counts the older voters", async || {
        let health: QuorumHealth = rest.get("/quorum/health").await?.body()?;
        let has_version = health.members.iter().map(|it| it.version.is_some());
        let is_expected = has_version.eq([true, old.has_level_6, old.has_level_6]);
        Ok((is_expected && health.failures_tolerated == Some(1)).then_some(()))
    })
    .await?;
    // The calls that the older release lacks are repeated every second, so they must fail quietly.
    for node in quorum.nodes() {
        let log = node.log().to_lowercase();
        for text in ["unimplemented", "not implemented", "health report"] {
            ensure!(!log.contains(text), "node {}: {log}", node.id);
        }
    }
    finish_and_check(&mut quorum, load).await
}

/// An exit code, the arguments of `dmqctl`, and a part of its output.
type Case = (i32, &'static str, &'static str);

const ON_EVERY_RELEASE: [Case; 10] = [
    (0, "topics create new -r 1", "created"),
    (0, "topics list", "new"),
    (0, "topics delete new", "deleted"),
    (0, "topics get orders", "Offline"),
    (0, "topics get orders -o json", "partitionEpoch"),
    (0, "brokers list", "101  Online"),
    (0, "brokers get 103", "103  Fenced"),
    (0, "quorum status", "node 1"),
    (0, "quorum snapshot --token-file admin.txt", "taken"),
    (0, "features get", "Level"),
];

const BELOW_LEVEL_6: [Case; 3] = [
    (0, "quorum members", "0.1.0"),
    (1, "brokers cordon 101", "upgrade"),
    (1, "acls list", "upgrade"),
];

const FROM_LEVEL_6: [Case; 4] = [
    (0, "brokers cordon 101 --token-file admin.txt", "101"),
    (0, "brokers uncordon 101 --token-file admin.txt", "101"),
    (0, "reassignments list", "No reassignments"),
    (0, "acls list", "No ACLs found"),
];

const BELOW_LEVEL_8: [Case; 2] = [
    (1, "rebalance --dry-run", "does not support move jobs"),
    (1, "jobs list", "does not support move jobs"),
];

const ON_RELEASE_3: [Case; 1] = [(0, "quorum members", "0.2.0")];

const ON_RELEASE_4: [Case; 2] = [
    (0, "quorum members", "0.3.0"),
    (
        0,
        "configs set brokers default delete.topic.enable=true --token-file admin.txt",
        "1 config",
    ),
];

const ON_RELEASE_5: [Case; 2] = [
    (0, "quorum members", "0.4.0"),
    (1, "events", "upgrade its nodes"),
];

const ON_RELEASE_6: [Case; 1] = [(0, "quorum members", "0.5.0")];

const ON_RELEASE_7: [Case; 2] = [
    (0, "quorum members", "0.6.0"),
    (0, "events --topic orders", "TOPIC_OFFLINE"),
];

const FROM_LEVEL_9: [Case; 2] = [
    (0, "events --topic new", "TOPIC_DELETED"),
    (0, "events --broker 103", "BROKER_FENCED"),
];

const FROM_LEVEL_8: [Case; 5] = [
    (0, "rebalance --dry-run", "101"),
    (0, "jobs list", "No jobs found"),
    (1, "check", "offline"),
    (0, "brokers quarantine 102 --token-file admin.txt", "102"),
    (0, "brokers release 102 --token-file admin.txt", "102"),
];

const FROM_LEVEL_5: [Case; 6] = [
    // The upgrade guide waits for these between restarts.
    (
        0,
        "quorum wait --safe-to-restart 1 --max-wait 1m",
        "node 1 is",
    ),
    (0, "quorum wait --caught-up 1 --max-wait 1m", "is caught up"),
    (0, "partitions list --offline", "Offline"),
    (0, "configs set topics orders retention.ms=1", "1 config"),
    (0, "topics alter orders -p 4", "from 3 to 4"),
    (0, "backup file --token-file admin.txt", "SHA-256"),
];

async fn run_dmqctl(old: &Release) -> anyhow::Result<()> {
    let (mut quorum, shell) = degraded_node(old).await?;
    let check = |&(code, arguments, part): &Case| -> anyhow::Result<()> {
        let printed = shell.exits(code, &format!("dmqctl {arguments}"))?;
        ensure!(printed.contains(part), "`{arguments}`:\n{printed}");
        Ok(())
    };
    ON_EVERY_RELEASE.iter().try_for_each(check)?;
    if old.has_level_6 {
        FROM_LEVEL_6.iter().try_for_each(check)?;
    }
    if old.number < 5 {
        BELOW_LEVEL_8.iter().try_for_each(check)?;
    } else {
        FROM_LEVEL_8.iter().try_for_each(check)?;
    }
    if old.number >= 6 {
        FROM_LEVEL_9.iter().try_for_each(check)?;
    }
    let specific: &[Case] = match old.number {
        1 | 2 => &BELOW_LEVEL_6,
        3 => &ON_RELEASE_3,
        4 => &ON_RELEASE_4,
        5 => &ON_RELEASE_5,
        6 => &ON_RELEASE_6,
        _ => &ON_RELEASE_7,
    };
    specific.iter().try_for_each(check)?;
    for (flags, expected) in [
        ("--offline", "orders:2\n"),
        ("--under-replicated --broker 101", "orders:0\norders:1\n"),
        ("--reassigning", ""),
    ] {
        let line = format!("dmqctl partitions list --topic orders {flags} -o name");
        if old.has_level_6 {
            assert_eq!(shell.out(&line)?, expected, "{flags}");
        } else {
            assert!(shell.exits(1, &line)?.contains("upgrade it"), "{flags}");
        }
    }
    let features = quorum.rest(1)?.get("/features").await?;
    if features.number("supportedMax")? < 5 {
        return Ok(());
    }
    FROM_LEVEL_5.iter().try_for_each(check)?;
    if old.number < 5 {
        check(&(1, "check", "upgrade"))?;
    }

    let mut command = shell.command("exec dmqctl watch");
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

/// Starts one node of the old release, on which `orders:2` is offline and the other partitions are
/// under-replicated. Its admin token file holds the unedited output of `dmq-metadata token`.
async fn degraded_node(old: &Release) -> anyhow::Result<(Quorum, Shell)> {
    let mut quorum = Quorum::prepare(&QuorumOptions::of(1).with_long_sessions()).await?;
    let node = quorum.node(1)?;
    let shell = Shell::new(&format!("127.0.0.1:{}", node.rest_port))?;
    shell.out("dmq-metadata token > admin.txt")?;
    let file = shell.dir().join("admin.txt");
    node.set("auth.admin-token-file", &file.display().to_string());
    node.set_program(Some(&old.server));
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
        // An older node responds before it has fenced the broker.
        wait_until(&format!("broker {id} is fenced"), async || {
            let response = quorum.post(&path, &body).await?;
            Ok((response["isFenced"] == true).then_some(()))
        })
        .await?;
    }
    Ok((quorum, shell))
}

/// Starts three nodes of the old release, under load.
async fn start(old: &Release) -> anyhow::Result<(Quorum, Load)> {
    start_with(old, &[]).await
}

async fn start_with(old: &Release, settings: &[(&str, &str)]) -> anyhow::Result<(Quorum, Load)> {
    let mut quorum = Quorum::prepare_purging().await?;
    for node in quorum.nodes() {
        node.set_program(Some(&old.server));
        for (key, value) in settings {
            node.set(key, value);
        }
        if old.has_level_6 {
            node.enable_kafka()?;
            node.set("kafka.super-users", "User:ANONYMOUS");
        }
    }
    quorum.start_all()?;
    if old.has_level_6 {
        quorum.serves_kafka(&[1, 2, 3]).await?;
        quorum.kafka_connection().await?.add_user("first").await?;
    }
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
