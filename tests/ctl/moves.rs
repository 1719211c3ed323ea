//! Drains, rebalances and plan files. The brokers are fakes, so a move completes only when a test
//! reports its new replicas as in sync.

mod checks;
mod jobs;
mod selection;
mod throttles;

use std::collections::BTreeSet;
use std::fs;
use std::process::ExitStatus;

use anyhow::Context as _;
use dmq_api::rest::plans::{BrokerLoad, LoadResponse, ThrottlesResponse};
use dmq_api::rest::summary::{PartitionList, PartitionStatus};
use dmq_harness::local::{Process, Rest, wait_until};
use dmq_harness::terminal::Shell;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{has, prints, sample_quorum, start_until};

/// Starts `dmqctl`, and waits until it reports a move in progress.
async fn start(shell: &Shell, log: &str, arguments: &str) -> anyhow::Result<Process> {
    start_until(shell, log, &format!("dmqctl {arguments}"), " moves done, ").await
}

async fn moving(rest: &Rest) -> anyhow::Result<Vec<PartitionStatus>> {
    let list: PartitionList = rest.get("/reassignments").await?.success()?.body()?;
    Ok(list.partitions)
}

async fn throttles(rest: &Rest) -> anyhow::Result<ThrottlesResponse> {
    rest.get("/reassignments/throttles")
        .await?
        .success()?
        .body()
}

async fn load(rest: &Rest) -> anyhow::Result<Vec<BrokerLoad>> {
    let load: LoadResponse = rest.get("/load").await?.success()?.body()?;
    Ok(load.brokers)
}

/// Like [`catch_up`], and expects the process to succeed.
async fn finish(rest: &Rest, process: &mut Process, wave_size: usize) -> anyhow::Result<()> {
    let status = catch_up(rest, process, wave_size).await?;
    assert!(status.success(), "{}", process.output());
    Ok(())
}

/// Plays the leaders of the moving partitions until `process` has exited, and checks that at most
/// `wave_size` partitions move at a time.
async fn catch_up(
    rest: &Rest,
    process: &mut Process,
    wave_size: usize,
) -> anyhow::Result<ExitStatus> {
    let exited = wait_until("the moves complete", async || {
        let rows = moving(rest).await?;
        assert!(rows.len() <= wave_size, "{rows:?}");
        for row in &rows {
            // A report that is rejected is repeated in the next round.
            report_in_sync(rest, row).await?;
        }
        process.exit_status()
    })
    .await;
    exited.with_context(|| process.output())
}

/// Completes the moves of one topic that are in progress.
async fn complete(rest: &Rest, topic: &str) -> anyhow::Result<()> {
    for row in moving(rest).await? {
        if row.topic_name == topic {
            assert!(report_in_sync(rest, &row).await?, "{row:?}");
        }
    }
    Ok(())
}

/// Reports the new replicas as in sync, as the leader would. Returns whether that was accepted.
async fn report_in_sync(rest: &Rest, row: &PartitionStatus) -> anyhow::Result<bool> {
    let partition = &row.partition;
    let leader = partition.leader_id.context("no leader")?;
    let broker = rest.get(&format!("/brokers/{leader}")).await?;
    let added = partition.adding_replicas.iter();
    let isr: BTreeSet<&u32> = added.chain(&partition.isr).collect();
    let report = json!({
        "brokerId": leader, "brokerEpoch": broker.number("brokerEpoch")?,
        "leaderEpoch": partition.leader_epoch, "partitionEpoch": partition.partition_epoch,
        "isr": isr,
    });
    let path = format!(
        "/topics/{}/partitions/{}",
        row.topic_name, partition.partition_id
    );
    Ok(rest.patch(&path, &report).await?.success().is_ok())
}

async fn replicas(rest: &Rest, topic: &str, partition: u32) -> anyhow::Result<Vec<u32>> {
    let path = format!("/topics/{topic}/partitions/{partition}");
    let replicas = rest.get(&path).await?.json["replicas"].take();
    Ok(serde_json::from_value(replicas)?)
}

/// Writes a plan file that assigns each `(topic, partition, replicas)`.
fn write_plan(shell: &Shell, name: &str, rows: &[(&str, u32, &[u32])]) -> anyhow::Result<()> {
    let rows = rows.iter().map(|(topic, partition, replicas)| {
        json!({"topic": topic, "partition": partition, "replicas": replicas})
    });
    let plan = json!({"version": 1, "partitions": rows.collect::<Value>()});
    Ok(fs::write(shell.dir().join(name), plan.to_string())?)
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn drain_resumes_after_a_kill_and_survives_a_failover() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(3).await?;
    let drain = "brokers drain 103 --throttle 1MB --wave-size 1";
    start(&shell, "first", drain).await?.kill()?;
    let mut second = start(&shell, "second", drain).await?;

    let old = quorum.controller().await?;
    quorum.node(old)?.kill()?;
    let others: Vec<u32> = (1..=3).filter(|node| *node != old).collect();
    let controller = quorum.controller_among(&others).await?;
    let rest = quorum.rest(controller)?;
    let set = throttles(&rest).await?;
    assert_eq!(set.topics.len(), 1);
    let rates: Vec<_> = set.brokers.iter().map(|it| it.follower_rate).collect();
    assert_eq!(rates, [Some(1_000_000)]);

    finish(&rest, &mut second, 1).await?;
    has(&second.output(), &["broker 103 drained"]);
    let brokers = load(&rest).await?;
    assert_eq!((brokers[2].replicas, brokers[2].cordoned), (0, true));
    assert!(brokers.iter().all(|it| it.leaders == it.preferred_leaders));
    assert_eq!(throttles(&rest).await?, ThrottlesResponse::default());
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn drain_changes_nothing_unless_it_can_run_and_stops_when_cancelled() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    let before = load(&rest).await?;
    let dry_run = shell.out("dmqctl brokers drain 103 --dry-run --throttle 1MB")?;
    has(&dry_run, &["3 -> 0", "2 -> 0", "3 replicas to copy"]);
    has(
        &shell.exits(1, "dmqctl brokers drain 102 103")?,
        &["failed to plan"],
    );
    let rate = json!({"set": {"leader.replication.throttled.rate": 7000}});
    rest.patch("/configs/brokers/101", &rate).await?.success()?;
    let conflict = shell.exits(1, "dmqctl brokers drain 103 --throttle 1MB")?;
    has(&conflict, &["would overwrite", "broker 101"]);
    assert_eq!(load(&rest).await?, before);

    shell.out("dmqctl reassignments cancel --all")?;
    assert_eq!(throttles(&rest).await?.brokers[0].leader_rate, Some(7000));
    let rate = json!({"delete": ["leader.replication.throttled.rate"]});
    rest.patch("/configs/brokers/101", &rate).await?.success()?;

    let mut drain = start(
        &shell,
        "drain",
        "brokers drain 103 --throttle 1MB --wave-size 1",
    )
    .await?;
    assert_eq!(
        shell.out("dmqctl reassignments cancel --topic audit")?,
        "0 reassignments cancelled\n"
    );
    assert_eq!(
        shell.out("dmqctl reassignments cancel --all")?,
        "1 reassignment cancelled\n"
    );
    assert_eq!(drain.wait().await?.code(), Some(1));
    has(
        &drain.output(),
        &["another client cancelled", "stays cordoned"],
    );
    assert!(moving(&rest).await?.is_empty());
    assert_eq!(throttles(&rest).await?, ThrottlesResponse::default());

    let broker: Value = serde_json::from_str(&shell.out("dmqctl brokers get 103 -o json")?)?;
    assert!(broker["cordoned"] == true && broker["replicas"] == 3 && broker["status"] == "ONLINE");
    assert_eq!(
        shell.out("dmqctl brokers uncordon 103")?,
        "broker 103 uncordoned\n"
    );
    assert_eq!(load(&rest).await?, before);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn minimum_isr_is_restored_by_a_new_controller_after_dmqctl_was_killed() -> anyhow::Result<()>
{
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    shell.out("dmqctl configs set brokers default min.insync.replicas=2")?;
    let topic = json!({"topicName": "single", "assignments": [[101]]});
    rest.post("/topics", &topic).await?.success()?;
    let minimum = async || {
        rest.get("/topics/single")
            .await?
            .number("minInsyncReplicas")
    };
    let mut raise = start(
        &shell,
        "raise",
        "topics alter single --replication-factor 3",
    )
    .await?;
    raise.kill()?;
    has(
        &raise.output(),
        &["single:0", "lowers it for the whole topic"],
    );
    let node = quorum.node(1)?;
    node.kill()?;
    node.start()?;
    node.wait_until_ready().await?;
    assert_eq!(minimum().await?, 1);
    let mut wait = start(&shell, "wait", "reassignments wait").await?;
    finish(&rest, &mut wait, 1).await?;
    let is_restored = async || Ok((minimum().await? == 2).then_some(()));
    wait_until("the minimum is restored", is_restored).await
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn move_that_weakens_another_partition_is_skipped_unless_accepted() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    shell.out("dmqctl configs set brokers default min.insync.replicas=2")?;
    for name in ["even", "mixed"] {
        let topic = json!({"topicName": name, "assignments": vec![[101]; 4]});
        rest.post("/topics", &topic).await?.success()?;
    }
    let raise = |name: &str| format!("topics alter {name} --replication-factor 2 --wave-size 1");
    finish(&rest, &mut start(&shell, "waves", &raise("even")).await?, 1).await?;

    let mut stopped = start(&shell, "stopped", &raise("mixed")).await?;
    stopped.signal(Signal::TERM)?;
    stopped.wait().await?;
    complete(&rest, "mixed").await?;
    write_plan(&shell, "plan.json", &[("mixed", 3, &[103])])?;
    let skipped = ["cannot move", "--accept-lower-min-isr"];
    let printed = shell.exits(1, "dmqctl reassignments execute plan.json")?;
    assert!(!printed.contains("to resume"), "{printed}");
    assert!(!printed.contains("lowers it"), "{printed}");
    has(&printed, &skipped);
    assert!(moving(&rest).await?.is_empty());
    let accepted = "dmqctl reassignments execute plan.json --accept-lower-min-isr --dry-run";
    has(&shell.out(accepted)?, &["1 partition to reassign"]);
    let plan = shell.out("dmqctl reassignments execute plan.json --dry-run -o json")?;
    let plan: Value = serde_json::from_str(&plan)?;
    let brokers = plan["brokers"].as_array().context("no brokers")?;
    assert!(brokers.iter().all(|it| it["before"] == it["after"]));

    // The job remembers which partitions it has grown, but that excuses no other command.
    let mut resumed = start(&shell, "resumed", &raise("mixed")).await?;
    for command in [
        "brokers drain 101 --topic",
        "rebalance --topic",
        "topics alter -r 3",
    ] {
        let line = format!("dmqctl {command} mixed --dry-run -o json");
        has(&shell.out(&line)?, &skipped);
    }
    for command in ["check", "brokers wait --caught-up 101 --max-wait 0"] {
        let printed = shell.out(&format!("dmqctl {command} 2>&1 || true"))?;
        has(&printed, &["topic mixed is lowered from 2 to 1"]);
    }
    finish(&rest, &mut resumed, 1).await
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn plan_file_is_validated_throttled_and_rolled_back() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    let before = load(&rest).await?;
    let write = |name: &str, second_topic: &str| {
        write_plan(
            &shell,
            name,
            &[("audit", 0, &[103, 101]), (second_topic, 0, &[102, 101])],
        )
    };
    write("typo.json", "order")?;
    let rejected = shell.exits(1, "dmqctl reassignments execute - < typo.json")?;
    has(&rejected, &["order:0: the topic does not exist"]);
    assert_eq!(load(&rest).await?, before);

    write("plan.json", "orders")?;
    let execute = "reassignments execute plan.json --throttle 1MiB/s --save-rollback undo.json";
    let mut first = start(&shell, "first", execute).await?;
    first.signal(Signal::TERM)?;
    assert_eq!(first.wait().await?.code(), Some(1));
    has(
        &first.output(),
        &["audit:0 to 103,101", "same command again"],
    );
    assert_eq!(throttles(&rest).await?.topics[0].follower, "0:103");

    let mut wait = start(&shell, "wait", "reassignments wait").await?;
    finish(&rest, &mut wait, 1).await?;
    assert_eq!(throttles(&rest).await?, ThrottlesResponse::default());

    has(
        &shell.exits(0, &format!("dmqctl {execute}"))?,
        &["0 partitions reassigned", "exists already"],
    );
    assert!(
        load(&rest)
            .await?
            .iter()
            .all(|it| it.leaders == it.preferred_leaders)
    );

    let mut undo = start(&shell, "undo", "reassignments execute undo.json").await?;
    finish(&rest, &mut undo, 1).await?;
    assert_eq!(load(&rest).await?, before);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn rebalance_evens_out_replicas_and_leaders() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    let topic = json!({"topicName": "skewed", "assignments": vec![[101, 102]; 12]});
    rest.post("/topics", &topic).await?.success()?;
    let mut rebalance = start(&shell, "rebalance", "rebalance --wave-size 2").await?;
    finish(&rest, &mut rebalance, 2).await?;
    for broker in load(&rest).await? {
        assert!(
            (11..=12).contains(&broker.replicas) && broker.leaders == 6,
            "{broker:?}"
        );
    }
    assert_eq!(shell.out("dmqctl rebalance --dry-run -o name")?, "");
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn stuck_move_names_its_broker_and_only_copy_needs_force() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    write_plan(&shell, "plan.json", &[("audit", 0, &[101, 103])])?;
    let execute = start(&shell, "execute", "reassignments execute plan.json").await?;
    let list = shell.exits(0, "dmqctl reassignments list")?;
    has(
        &list,
        &["0/1", "broker 103 (catching up)", "partitions rejoin"],
    );
    quorum.fence_broker().await?;
    prints(&execute, "audit:0 waits for broker 103 (fenced)").await?;

    let denied = shell.exits(1, "dmqctl brokers unregister 103")?;
    has(&denied, &["only complete copy of 1 partition", "--force"]);
    let forced = shell.exits(0, "dmqctl brokers unregister 103 --force")?;
    has(
        &forced,
        &[
            "broker 103 unregistered",
            "still assigned 4 replica",
            "Do not give its ID",
        ],
    );
    prints(&execute, "audit:0 waits for broker 103 (not registered)").await?;

    let running = shell.exits(0, "dmqctl brokers unregister 102 --force")?;
    has(&running, &["still running"]);
    assert_eq!(shell.out("dmqctl brokers list -o name")?, "101\n");
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn command_fails_after_its_other_moves_if_a_partition_cannot_move() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    quorum.fence_broker().await?;
    let detached = shell.exits(0, "dmqctl brokers drain 103 --detach")?;
    has(&detached, &["1 partition cannot move", "will fail"]);
    for (log, arguments) in [
        ("drain", "brokers drain 103"),
        ("alter", "topics alter sessions -r 2"),
    ] {
        let mut process = start(&shell, log, arguments).await?;
        assert_eq!(catch_up(&rest, &mut process, 2).await?.code(), Some(1));
        let output = process.output();
        has(
            &output,
            &["failed to move 1 partition", "sessions:1 cannot move"],
        );
        assert!(!output.contains("reassigned"), "{output}");
    }
    let replicas: Vec<u64> = load(&rest).await?.iter().map(|it| it.replicas).collect();
    assert_eq!(replicas, [5, 5, 1]);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn drain_of_an_unregistered_broker_keeps_a_concurrent_change() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    shell.out("dmqctl topics delete sessions && dmqctl brokers unregister 103 --force")?;
    let mut drain = start(&shell, "drain", "brokers drain 103 --wave-size 1").await?;

    // This outdates the only pending move, and leaves no trace of the broker for the next plan.
    write_plan(&shell, "plan.json", &[("orders", 2, &[101])])?;
    shell.out("dmqctl reassignments execute plan.json")?;
    finish(&rest, &mut drain, 1).await?;
    has(
        &drain.output(),
        &["1 partition reassigned", "broker 103 drained"],
    );
    let changed = rest.get("/topics/orders/partitions/2").await?.json;
    assert_eq!(changed["replicas"], json!([101]));
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn drain_plans_again_after_a_concurrent_change_and_a_rejection() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    let mut drain = start(&shell, "changed", "brokers drain 103 --wave-size 1").await?;
    write_plan(&shell, "plan.json", &[("orders", 2, &[103])])?;
    shell.out("dmqctl reassignments execute plan.json")?;
    finish(&rest, &mut drain, 1).await?;
    has(
        &drain.output(),
        &["Planned again", "3 partitions reassigned"],
    );
    let changed = rest.get("/topics/orders/partitions/2").await?.json;
    assert!(changed["replicas"] == json!([101]) || changed["replicas"] == json!([102]));

    shell.out("dmqctl brokers uncordon 103")?;
    let topic = json!({"topicName": "single", "assignments": vec![[103]; 6]});
    rest.post("/topics", &topic).await?.success()?;
    let mut drain = start(&shell, "rejected", "brokers drain 103 --wave-size 1").await?;
    shell.out("dmqctl brokers cordon 102")?;
    finish(&rest, &mut drain, 1).await?;
    has(
        &drain.output(),
        &["is cordoned", "Planned again", "6 partitions reassigned"],
    );
    assert_eq!(load(&rest).await?[2].replicas, 0);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn plan_file_skips_deleted_topics_and_fails_last_on_a_rejected_move() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    let topic = json!({"topicName": "gone", "assignments": [[101], [101]]});
    rest.post("/topics", &topic).await?.success()?;
    let rows: [(&str, u32, &[u32]); 5] = [
        ("audit", 0, &[101, 103]),
        ("gone", 0, &[103]),
        ("gone", 1, &[103]),
        ("orders", 0, &[101, 103]),
        ("sessions", 0, &[102]),
    ];
    write_plan(&shell, "plan.json", &rows)?;
    let execute = "reassignments execute plan.json --wave-size 1";
    let mut execute = start(&shell, "execute", execute).await?;
    shell.out("dmqctl topics delete gone && dmqctl brokers cordon 102")?;
    assert_eq!(catch_up(&rest, &mut execute, 1).await?.code(), Some(1));
    has(
        &execute.output(),
        &[
            "which was deleted",
            "(failed) has 2 moves done",
            "rejected 1 move:",
            "sessions:0",
        ],
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn progress_bar_on_a_terminal_counts_moves_and_names_the_broker() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    let drain = "stty rows 50 cols 100; dmqctl brokers drain 103 --wave-size 1";
    let mut command = shell.command(&format!("exec script -qec '{drain}' /dev/null"));
    let mut drain = Process::start(&mut command, shell.dir().join("terminal"))?;
    prints(&drain, " 0/3 (").await?;
    prints(&drain, "orders:1 waits for broker 101 (catching up)").await?;
    finish(&rest, &mut drain, 1).await?;
    let screen = drain.output();
    has(&screen, &["broker 103 drained"]);
    assert!(!screen.contains("moves done"), "{screen}");
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn topic_id_selects_the_moves_to_wait_for_and_to_cancel() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    let topic = json!({"topicName": "single", "assignments": vec![[101]; 3]});
    let created = rest.post("/topics", &topic).await?.success()?.json;
    let id = created["topicId"].as_str().context("no topic ID")?;
    let rebalance = format!("rebalance --topic id:{id}");
    start(&shell, "first", &rebalance).await?.kill()?;
    let mut second = start(&shell, "second", &rebalance).await?;
    shell.out(&format!("dmqctl reassignments cancel --topic id:{id}"))?;
    assert!(moving(&rest).await?.is_empty());
    assert_eq!(second.wait().await?.code(), Some(1));
    let again = shell.exits(0, "dmqctl reassignments cancel --all")?;
    has(&again, &["0 reassignments cancelled", "jobs list"]);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn brokers_get_shows_listeners_leaders_and_replicas() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let listener =
        json!({"name": "EXTERNAL", "host": "edge", "port": 9094, "securityProtocol": "SSL"});
    let broker = json!({"id": 7, "host": "inner", "port": 9092, "listeners": [listener]});
    quorum.rest(1)?.post("/brokers", &broker).await?.success()?;
    has(
        &shell.out("dmqctl brokers get 7")?,
        &["LEADERS", "REPLICAS", "EXTERNAL  edge  9094  SSL"],
    );
    Ok(())
}
