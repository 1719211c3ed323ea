//! Runs an earlier release and this build in one quorum, through a rolling upgrade and a rollback,
//! with each version leading the other, and runs this build's `dmqctl` against an earlier release.
//! Every scenario runs once per release.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use dmq_api::rest::health::{QuorumHealth, QuorumStatus};
use dmq_harness::local::{
    Load, Process, Quorum, QuorumOptions, check_exactly_once, start_fake_brokers, wait_until,
};
use dmq_harness::terminal::Shell;
use serde_json::json;

/// Declares the tests for one release. `$variable` is the environment variable with the path of its
/// server binary.
macro_rules! tests_of {
    ($release:ident, $variable:literal) => {
        mod $release {
            #[tokio::test]
            #[ignore = "needs real nodes of an earlier release: cargo xtask test upgrade"]
            async fn rolling_upgrade_and_rollback_lose_no_write() -> anyhow::Result<()> {
                super::upgrade_and_roll_back(&super::server($variable)?).await
            }

            #[tokio::test]
            #[ignore = "needs real nodes of an earlier release: cargo xtask test upgrade"]
            async fn each_version_wins_elections_in_a_mixed_quorum() -> anyhow::Result<()> {
                super::elect_each_version(&super::server($variable)?).await
            }

            #[tokio::test]
            #[ignore = "needs real nodes of an earlier release: cargo xtask test upgrade"]
            async fn each_version_installs_snapshots_from_the_other() -> anyhow::Result<()> {
                super::exchange_snapshots(&super::server($variable)?).await
            }

            #[tokio::test]
            #[ignore = "needs real nodes of an earlier release: cargo xtask test upgrade"]
            async fn dmqctl_works_with_an_older_node_or_says_to_upgrade() -> anyhow::Result<()> {
                super::run_dmqctl(&super::server($variable)?).await
            }

            #[tokio::test]
            #[ignore = "needs real nodes of an earlier release: cargo xtask test upgrade"]
            async fn verdict_is_unknown_only_under_an_older_controller() -> anyhow::Result<()> {
                super::report_health(&super::server($variable)?).await
            }
        }
    };
}

tests_of!(release_1, "DMQ_RELEASE_1_BIN");
tests_of!(release_2, "DMQ_RELEASE_2_BIN");

async fn upgrade_and_roll_back(old: &Path) -> anyhow::Result<()> {
    let (mut quorum, load) = start(old).await?;
    for server in [None, Some(old)] {
        // Restart the controller last, and let the first restarted node lead the others once.
        let controller = quorum.controller().await?;
        let [first, second] = quorum.others(controller)[..] else {
            anyhow::bail!("expected three nodes");
        };
        restart(&mut quorum, first, server, &load).await?;
        transfer_leadership(&mut quorum, first, &load).await?;
        transfer_leadership(&mut quorum, controller, &load).await?;
        restart(&mut quorum, second, server, &load).await?;
        restart(&mut quorum, controller, server, &load).await?;
    }
    finish(quorum, load).await
}

async fn elect_each_version(old: &Path) -> anyhow::Result<()> {
    let (mut quorum, load) = start(old).await?;
    // Node 1 runs the minority version both times, because the lowest id campaigns first.
    restart(&mut quorum, 1, None, &load).await?;
    elect(&mut quorum, 1, &load).await?;
    for (id, server) in [(2, None), (3, None), (1, Some(old))] {
        restart(&mut quorum, id, server, &load).await?;
    }
    elect(&mut quorum, 1, &load).await?;
    finish(quorum, load).await
}

async fn exchange_snapshots(old: &Path) -> anyhow::Result<()> {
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
    finish(quorum, load).await
}

async fn report_health(old: &Path) -> anyhow::Result<()> {
    let (mut quorum, load) = start(old).await?;
    restart(&mut quorum, 1, None, &load).await?;
    transfer_leadership(&mut quorum, 2, &load).await?;
    let rest = quorum.rest(1)?;
    let health = wait_until("node 1 asks for an upgrade of the controller", async || {
        let health: QuorumHealth = rest.get("/quorum/health").await?.body()?;
        let asks = health.problems.iter().any(|it| it.contains("upgrade it"));
        Ok(asks.then_some(health))
    })
    .await?;
    assert_eq!(health.status, QuorumStatus::Unknown);
    assert_eq!(health.failures_tolerated, None);

    transfer_leadership(&mut quorum, 1, &load).await?;
    let health = wait_until("node 1 counts the older voters", async || {
        let health: QuorumHealth = rest.get("/quorum/health").await?.body()?;
        Ok((health.failures_tolerated == Some(1)).then_some(health))
    })
    .await?;
    let has_version = health.members.iter().map(|it| it.version.is_some());
    assert_eq!(has_version.collect::<Vec<_>>(), [true, false, false]);
    // The calls that the older release lacks are repeated every second, so they must fail quietly.
    for node in quorum.nodes() {
        let log = node.log().to_lowercase();
        for text in ["unimplemented", "not implemented", "health report"] {
            ensure!(!log.contains(text), "node {}: {log}", node.id);
        }
    }
    finish(quorum, load).await
}

/// An exit code, the arguments of `dmqctl`, and a part of its output.
type Case = (i32, &'static str, &'static str);

const ON_EVERY_RELEASE: [Case; 15] = [
    (0, "topics create new -r 1", "created"),
    (0, "topics list", "new"),
    (0, "topics delete new", "deleted"),
    (0, "topics get orders", "Offline"),
    (0, "topics get orders -o json", "partitionEpoch"),
    (0, "partitions list --topic orders", "UnderReplicated"),
    (0, "brokers list", "101  Online"),
    (0, "brokers get 103", "103  Fenced"),
    (0, "quorum status", "node 1"),
    (0, "quorum members", "0.1.0"),
    (0, "quorum snapshot --token-file admin.txt", "taken"),
    (0, "features get", "Level"),
    (1, "brokers cordon 101", "upgrade"),
    (1, "rebalance --dry-run", "upgrade"),
    (1, "acls list", "upgrade"),
];

const FROM_LEVEL_5: [Case; 5] = [
    (1, "check", "offline partitions: 1"),
    (0, "partitions list --offline --broker 103", "Offline"),
    (0, "configs set topics orders retention.ms=1", "1 config"),
    (0, "topics alter orders -p 4", "from 3 to 4"),
    (0, "backup file --token-file admin.txt", "SHA-256"),
];

async fn run_dmqctl(old: &Path) -> anyhow::Result<()> {
    let (mut quorum, shell) = degraded_node(old).await?;
    let check = |&(code, arguments, part): &Case| -> anyhow::Result<()> {
        let printed = shell.exits(code, &format!("dmqctl {arguments}"))?;
        ensure!(printed.contains(part), "`{arguments}`:\n{printed}");
        Ok(())
    };
    ON_EVERY_RELEASE.iter().try_for_each(check)?;
    for (flags, expected) in [
        ("--offline", "orders:2\n"),
        ("--under-replicated --broker 101", "orders:0\norders:1\n"),
        ("--reassigning", ""),
    ] {
        let line = format!("dmqctl partitions list --topic orders {flags} -o name");
        assert_eq!(shell.out(&line)?, expected, "{flags}");
    }
    let features = quorum.rest(1)?.get("/features").await?;
    if features.number("supportedMax")? < 5 {
        return Ok(());
    }
    FROM_LEVEL_5.iter().try_for_each(check)?;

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
async fn degraded_node(old: &Path) -> anyhow::Result<(Quorum, Shell)> {
    let options = QuorumOptions {
        nodes: 1,
        ..QuorumOptions::default()
    };
    let mut quorum = Quorum::prepare(&options.with("broker.session-timeout-ms", "3600000")).await?;
    let node = quorum.node(1)?;
    let shell = Shell::new(&format!("127.0.0.1:{}", node.rest_port))?;
    shell.out("dmq-metadata token > admin.txt")?;
    let file = shell.dir().join("admin.txt");
    node.set("auth.admin-token-file", &file.display().to_string());
    node.set_program(Some(old));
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

fn server(variable: &str) -> anyhow::Result<PathBuf> {
    let path = std::env::var_os(variable).map(PathBuf::from);
    path.with_context(|| format!("{variable} is not set: run `cargo xtask test upgrade`"))
}

/// Starts three nodes of the old release, under load.
async fn start(old: &Path) -> anyhow::Result<(Quorum, Load)> {
    let mut quorum = Quorum::prepare_purging().await?;
    for node in quorum.nodes() {
        node.set_program(Some(old));
    }
    quorum.start_all()?;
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

/// Stops the load, then checks that no write was lost or applied twice and that all nodes have the
/// same state.
async fn finish(mut quorum: Quorum, load: Load) -> anyhow::Result<()> {
    let history = load.finish().await?;
    quorum.applied(history.last_index()).await?;
    quorum.same_state_everywhere().await?;
    let controller = quorum.controller().await?;
    check_exactly_once(&quorum.rest(controller)?, &history).await
}
