//! The event history tells the story of a bad night, even on a node that did not exist yet.

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::BrokerFault;
use dmq_harness::local::QuorumOptions;
use dmq_harness::terminal::Shell;
use rusqlite::{Connection, OpenFlags};
use serde_json::json;

use super::{fall_sick, recover, run_with_verdicts, start_load, until};
use crate::cluster::Cluster;
use crate::faults;
use crate::moves::shell;
use crate::sized_moves::{dmqctl, expect};

const USERS: [&str; 2] = ["alice", "bob"];

/// The kind, the actor and a part of the message or evidence of each event that must appear.
const STORY: [[&str; 3]; 9] = [
    ["JOB_SUBMITTED", "anonymous", "a reassignment plan"],
    ["BROKER_QUARANTINED", "controller", "broker 1"],
    ["CONFIG_CHANGED", "User:alice", "from 7 d to 1 h"],
    ["REASSIGNMENT_CANCELLED", "User:bob", "bulk:0"],
    ["JOB_FAILED", "controller", "another client cancelled"],
    ["BROKER_ON_PROBATION", "controller", "broker 1"],
    ["BROKER_RELEASED", "controller", "broker 1"],
    ["CONTROLLER_ELECTED", "controller", "term"],
    ["MEMBERSHIP_CHANGED", "admin", "added node 3"],
];

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn new_node_knows_who_did_what() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        let address = Box::pin(start(cluster)).await?;
        Box::pin(bad_night(cluster, &address)).await?;
        let shell = Box::pin(restart_and_replace(cluster)).await?;
        let printed = shell.out("dmqctl events --local --limit 0")?;
        println!("{printed}");
        expect_story(printed.lines())?;
        ensure!(printed.matches("node 3 stopped responding").count() <= 2);
        let is_projected = async |it: &mut Cluster| {
            Ok(query(it).is_ok_and(|rows| expect_story(rows.iter().map(String::as_str)).is_ok()))
        };
        until(cluster, "the database has the story", is_projected).await?;
        faults::finish_load(cluster).await
    };
    let name = "history::new_node_knows_who_did_what";
    Box::pin(run_with_verdicts(name, QuorumOptions::default(), steps)).await
}

/// Starts the brokers, the load and a slow job. Returns the address at which users log in.
async fn start(cluster: &mut Cluster) -> anyhow::Result<String> {
    cluster.add_mixed_brokers()?;
    let mut addresses = Vec::new();
    for broker in &mut cluster.brokers {
        broker.enable_faults()?;
        addresses.push(broker.add_scram_listener()?);
    }
    for user in USERS {
        shell(cluster)?.out(&format!("echo {user} | dmqctl users set {user}"))?;
        let file = cluster.quorum.dir().join(user);
        let login = format!("username=\"{user}\" password=\"{user}\"");
        let module = "org.apache.kafka.common.security.scram.ScramLoginModule";
        let properties = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n\
             sasl.jaas.config={module} required {login};\n"
        );
        std::fs::write(file, properties)?;
    }
    cluster.start_brokers().await?;
    let create = "topics create bulk --replica-assignment 0 -c min.insync.replicas=1";
    dmqctl(cluster, 0, &format!("{create} -c retention.ms=7d")).await?;
    cluster.in_sync("bulk").await?;
    cluster.run(&["burst", "bulk", "20000", "20000"]).await?;
    start_load(cluster).await?;
    let plan = json!({"version": 1, "partitions": [
        {"topic": "bulk", "partition": 0, "replicas": [0, 2]},
    ]});
    let file = cluster.quorum.dir().join("plan.json");
    std::fs::write(&file, plan.to_string())?;
    let flags = "--throttle 10kB --max-disk-percent 100 --detach --yes";
    let execute = format!("reassignments execute {} {flags}", file.display());
    dmqctl(cluster, 0, &execute).await?;
    Ok(addresses.swap_remove(0))
}

async fn bad_night(cluster: &mut Cluster, address: &str) -> anyhow::Result<()> {
    fall_sick(cluster, 1, BrokerFault::CutOff).await?;
    cluster.step("alice shortens a retention, and bob cancels the job's move");
    for (tool, user, arguments) in [
        (
            "ConfigCommand",
            "alice",
            "--alter --topic bulk --add-config retention.ms=3600000",
        ),
        (
            "reassign.ReassignPartitionsCommand",
            "bob",
            "--cancel --preserve-throttles --reassignment-json-file plan.json",
        ),
    ] {
        let line = format!("{tool} --bootstrap-server {address} --command-config {user}");
        cluster
            .run(&["tool", &format!("{line} {arguments}")])
            .await?;
    }
    let job = dmqctl(cluster, 0, "jobs list -o name").await?;
    dmqctl(cluster, 1, &format!("jobs wait {}", job.trim())).await?;
    let described = dmqctl(cluster, 0, &format!("jobs describe {}", job.trim())).await?;
    expect(&described, &["0 moves done and 1 not done", "User:bob"])?;
    recover(cluster, 1).await
}

/// Returns a shell whose `dmqctl` talks to the new node.
async fn restart_and_replace(cluster: &mut Cluster) -> anyhow::Result<Shell> {
    cluster.step("restarting all nodes, and replacing node 3");
    let quorum = &mut cluster.quorum;
    for node in quorum.nodes() {
        node.kill()?;
    }
    quorum.start_all()?;
    quorum.controller().await?;
    quorum.node(3)?.kill()?;
    quorum.controller_among(&[1, 2]).await?;
    quorum.wipe(3).await?;
    let address = format!("127.0.0.1:{}", quorum.node(3)?.rest_port);
    let add = format!("quorum add {address} --voter");
    let other = Shell::new(&format!("127.0.0.1:{}", quorum.node(1)?.rest_port))?;
    other.out(&format!("dmqctl {add}"))?;
    quorum.same_state_everywhere().await?;
    Shell::new(&address)
}

fn query(cluster: &Cluster) -> anyhow::Result<Vec<String>> {
    let file = cluster.quorum.data_directory(3).join("metadata.db");
    let database = Connection::open_with_flags(file, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    let mut statement = database.prepare(
        "SELECT kind || ' ' || actor || ' ' || message || ' ' || evidence
         FROM cluster_events ORDER BY log_index, position",
    )?;
    let rows = statement.query_map([], |row| row.get(0))?;
    Ok(rows.collect::<Result<_, _>>()?)
}

fn expect_story<'a>(mut lines: impl Iterator<Item = &'a str>) -> anyhow::Result<()> {
    for [kind, actor, part] in STORY {
        let line = lines.find(|line| line.contains(kind) && line.contains(part));
        let line = line.with_context(|| format!("{kind} is missing or out of order"))?;
        let mut words = line.split_whitespace().skip_while(|word| *word != kind);
        ensure!(
            words.nth(1) == Some(actor),
            "{actor} is not the actor: {line}"
        );
    }
    Ok(())
}
