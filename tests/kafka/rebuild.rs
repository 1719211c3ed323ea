//! Steps that destroy the quorum under load, and rebuild it from the brokers by the guide.
#![allow(clippy::print_stdout, reason = "the reports are worth reading")]

use std::fs;
use std::os::unix::fs::symlink;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{Broker, CLUSTER_ID, Distribution};
use dmq_harness::local::page_blocks;
use dmq_harness::terminal::Shell;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::faults::LOAD;

const GUIDE: &str = "docs/guides/rebuild-kafka.md";
/// Runs every machine's commands on this one. The test starts the nodes itself.
/// `tar` exits with 1 if a running broker deletes an old segment, which the guide calls harmless.
const MACHINES: &str = r#"ssh() { shift 2; [ "$1" != -u ] || shift 2; "$@" || [ "$1 $?" = "tar 1" ]; }
systemctl() { :; }
dd() { :; }"#;
const RECREATED: &str = "recreated";
const DAY_MS: u64 = 86_400_000;

/// The administrator's working directory.
pub(crate) struct Workstation(Shell);

impl Workstation {
    /// Returns whether the command line succeeded, and its output.
    async fn try_run(&self, line: &str) -> anyhow::Result<(bool, String)> {
        let mut command = tokio::process::Command::from(self.0.command(line));
        let output = command.stdin(std::process::Stdio::null()).output().await?;
        let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
        Ok((output.status.success(), printed))
    }

    async fn run(&self, line: &str) -> anyhow::Result<String> {
        let (succeeded, printed) = self.try_run(line).await?;
        ensure!(succeeded, "`{line}` failed: {printed}");
        Ok(printed)
    }

    /// Runs a block of the guide, without the words in `omitted`.
    async fn follow(&self, tag: &str, omitted: &str) -> anyhow::Result<String> {
        let block = page_blocks(GUIDE)?.into_iter().find(|it| it.0 == tag);
        let (_, block) = block.with_context(|| format!("{GUIDE} has no block `{tag}`"))?;
        let block = block
            .replace(omitted, "")
            .replace("/var/lib/kafka/data", "machines/broker-$id/logs-0")
            .replace(
                "/etc/dmq-metadata/quorum.yaml",
                "node-$id.yaml --log-dir machines/data",
            )
            .replace("/var/lib/dmq-metadata/", "");
        self.run(&format!("CLUSTER_ID={CLUSTER_ID}\n{MACHINES}\n{block}"))
            .await
    }
}

/// Starts four brokers and the load, and takes the backup that everything else comes after.
pub(crate) async fn start(cluster: &mut Cluster) -> anyhow::Result<Workstation> {
    cluster.add_mixed_brokers()?;
    let mut spare = Broker::new(&Distribution::oldest()?, 3, &cluster.quorum.dir())?;
    let servers = cluster.quorum.kafka_bootstrap_servers();
    spare.set("controller.quorum.bootstrap.servers", &servers);
    cluster.brokers.push(spare);
    for broker in &mut cluster.brokers {
        let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        broker.set("authorizer.class.name", authorizer);
        broker.set("super.users", "User:ANONYMOUS");
        // The copies then start with a checkpoint that the broker has written itself.
        broker.set("metadata.log.max.record.bytes.between.snapshots", "2000");
    }
    cluster.start_brokers().await?;
    cluster
        .create(LOAD, "0:1:2,1:2:0,2:0:1,0:2:1,1:0:2,2:1:0")
        .await?;
    cluster.create(RECREATED, "2:3").await?;
    cluster.run(&["load-start", LOAD]).await?;
    let shell = Shell::new(&format!("127.0.0.1:{}", cluster.quorum.node(1)?.rest_port))?;
    symlink(cluster.quorum.dir(), shell.dir().join("machines"))?;
    for id in 1..=3 {
        let file = cluster.quorum.configuration_file(id);
        symlink(file, shell.dir().join(format!("node-{id}.yaml")))?;
    }
    for user in ["u0", "u1", "kept"] {
        acl(cluster, "--add", user).await?;
    }
    let workstation = Workstation(shell);
    let body = json!({"set": {"num.partitions": "5", "additional.topic.config.names": "future"}});
    let rest = cluster.rest().await?;
    rest.patch("/configs/brokers/default", &body)
        .await?
        .success()?;
    // Only the oldest brokers keep a config that they do not know in their checkpoints.
    let (path, body) = (
        format!("/configs/topics/{LOAD}"),
        json!({"set": {"future": "1"}}),
    );
    rest.patch(&path, &body).await?.success()?;
    workstation.run("dmqctl backup quorum.backup").await?;
    Ok(workstation)
}

/// The quorum cannot tell this broker from one of a wiped predecessor, whose offset it has passed.
pub(crate) async fn change_directory_id(
    cluster: &mut Cluster,
    workstation: &Workstation,
) -> anyhow::Result<()> {
    cluster.step("giving broker 3 a new directory ID");
    cluster.brokers[3].stop().await?;
    let directory = cluster.brokers[3].log_dirs()[0].clone();
    let identity = format!("version=1\ncluster.id={CLUSTER_ID}\nnode.id=3\n");
    fs::write(directory.join("meta.properties"), identity)?;
    cluster.brokers[3].start()?;
    let is_held = async |cluster: &mut Cluster| {
        Ok(cluster.quorum.kafka_status().await?["heldBrokers"][0]["id"] == 3)
    };
    cluster.until("broker 3 is held", is_held).await?;
    // Frozen leadership would reject this change.
    let path = format!("/configs/topics/{RECREATED}");
    let body = json!({"set": {"min.insync.replicas": "1"}});
    cluster.rest().await?.patch(&path, &body).await?.success()?;
    let advice = workstation.run("dmqctl kafka status").await?;
    ensure!(
        advice.contains("delete its __cluster_metadata-0"),
        "{advice}"
    );
    cluster.brokers[3].kill()?;
    fs::remove_dir_all(directory.join("__cluster_metadata-0"))?;
    cluster.brokers[3].start()?;
    cluster.brokers[3].wait_until_ready().await?;
    cluster.in_sync(RECREATED).await
}

async fn acl(cluster: &mut Cluster, action: &str, user: &str) -> anyhow::Result<String> {
    let arguments = format!("{action} --allow-principal User:{user} --topic {LOAD}");
    cluster.tool("AclCommand", &arguments).await
}

/// Makes the changes that an older backup would undo, and then loses all nodes and their disks.
/// Each round drains another broker, and only the first one has the backup.
pub(crate) async fn lose_and_rebuild(
    cluster: &mut Cluster,
    workstation: &Workstation,
    round: u32,
) -> anyhow::Result<()> {
    let (drained, paused) = (round, round + 1);
    cluster.step(&format!(
        "draining broker {drained}, and changing topics and ACLs"
    ));
    workstation
        .run(&format!("dmqctl brokers drain {drained}"))
        .await?;
    cluster
        .tool("TopicCommand", &format!("--delete --topic {RECREATED}"))
        .await?;
    cluster.is_gone(RECREATED).await?;
    cluster.create(RECREATED, "3:2").await?;
    let values = format!("a{round} b{round}");
    cluster.run(&["produce", RECREATED, &values]).await?;
    let retention = u64::from(30 + round) * DAY_MS;
    workstation
        .run(&format!(
            "dmqctl configs set topic {LOAD} retention.ms={retention}"
        ))
        .await?;
    acl(cluster, "--remove --force", &format!("u{round}")).await?;

    cluster.step(&format!(
        "pausing broker {paused} until it has left its ISRs"
    ));
    cluster.brokers[paused as usize].pause()?;
    let has_shrunk = async |cluster: &mut Cluster| {
        let partitions = cluster.partitions(LOAD).await?;
        Ok(partitions.iter().all(|it| !it.isr.contains(&paused)))
    };
    cluster.until("the ISRs have shrunk", has_shrunk).await?;
    cluster.run(&["load-progress"]).await?;
    let (partitions, state) = (cluster.partitions(LOAD).await?, settings(cluster).await?);

    destroy(cluster)?;
    cluster.run(&["load-progress"]).await?;
    let report = rebuild(cluster, workstation, round == 0).await?;
    let expected = ["num.partitions=5", "num.partitions=1"][round as usize];
    ensure!(
        report.contains(expected) && !report.contains("warning"),
        "{report}"
    );
    wait_for_brokers(cluster, &[], &[paused]).await?;
    ensure!(
        cluster.partitions(LOAD).await? == partitions,
        "the partitions have changed"
    );
    cluster.brokers[paused as usize].resume()?;
    confirm(cluster, workstation).await?;
    let rebuilt = settings(cluster).await?;
    ensure!(rebuilt == state, "{state} has become {rebuilt}");
    let acls = cluster.tool("AclCommand", "--list").await?;
    ensure!(
        acls.contains("User:kept") && !acls.contains(&format!("User:u{round}")),
        "{acls}"
    );
    cluster.expect_values(RECREATED, &values).await
}

/// Restores the old backup by mistake. The rebuild is the way out of the hold that follows.
pub(crate) async fn rebuild_instead_of_confirming(
    cluster: &mut Cluster,
    workstation: &Workstation,
) -> anyhow::Result<()> {
    let state = settings(cluster).await?;
    let last = workstation.run("dmqctl quorum status -o json").await?;
    let last: Value = serde_json::from_str(&last)?;
    let last = last["incarnation"].as_str().context("no incarnation")?;
    destroy(cluster)?;
    cluster.step("restoring the old backup");
    let restore =
        "dmq-metadata restore --config node-$id.yaml --log-dir machines/data --node-id $id";
    let restore = format!("{restore} --all-nodes --last-incarnation {last} quorum.backup");
    workstation
        .run(&format!("for id in 1 2 3; do {restore}; done"))
        .await?;
    cluster.quorum.start_all()?;
    wait_for_brokers(cluster, &[0, 1, 2, 3], &[]).await?;
    cluster.run(&["load-progress"]).await?;

    let preview = "dmqctl kafka confirm-recovery --broker-copy machines/broker-0/logs-0";
    let (succeeded, cost) = workstation.try_run(preview).await?;
    println!("{cost}");
    for part in [
        "recreated, which was recreated",
        "load-0: leader",
        "load: retention.ms=2678400000 becomes 604800000",
        "for User:u0 from * is allowed again",
        "stop the brokers first",
    ] {
        ensure!(!succeeded && cost.contains(part), "no `{part}` in: {cost}");
    }
    destroy(cluster)?;
    rebuild(cluster, workstation, true).await?;
    confirm(cluster, workstation).await?;
    ensure!(settings(cluster).await? == state, "the state has changed");
    Ok(())
}

/// Loses the quorum while a throttled move, whose target is paused, has lowered a topic's minimum.
pub(crate) async fn during_a_lowering(
    cluster: &mut Cluster,
    workstation: &Workstation,
) -> anyhow::Result<()> {
    cluster.step("moving a topic's only replica to a paused broker");
    let set = "--alter --topic single --add-config min.insync.replicas=2";
    cluster.create("single", "3").await?;
    cluster.tool("ConfigCommand", set).await?;
    cluster.brokers[2].pause()?;
    let plan = json!({"partitions": [{"topic": "single", "partition": 0, "replicas": [3, 2]}]});
    let execute = format!("echo '{plan}' | dmqctl reassignments execute - --throttle 9MB --detach");
    workstation.run(&execute).await?;
    let is_stalled = async |cluster: &mut Cluster| {
        let topic = cluster.rest().await?.get("/topics/single").await?;
        let load = cluster.partitions(LOAD).await?;
        Ok(topic.number("minInsyncReplicas")? == 1 && load.iter().all(|it| !it.isr.contains(&2)))
    };
    cluster.until("the minimum is lowered", is_stalled).await?;
    cluster.run(&["produce", "single", "a"]).await?;
    let (succeeded, printed) = workstation
        .try_run("dmqctl configs set topic single min.insync.replicas=2")
        .await?;
    ensure!(
        !succeeded && printed.contains("wait for the move"),
        "{printed}"
    );
    let address = cluster.brokers[3].address();
    for edit in [set, &set.replace("=2", "=1")] {
        let line = format!("ConfigCommand --bootstrap-server {address} {edit}");
        let outcome = cluster.try_run(&["tool", &line]).await?;
        let error = outcome.err().context("the edit was accepted")?;
        for part in ["InvalidConfigurationException", "wait for the move"] {
            ensure!(error.contains(part), "{error}");
        }
    }

    destroy(cluster)?;
    let report = rebuild(cluster, workstation, false).await?;
    for part in ["has ended: single", "topic single, broker 2"] {
        ensure!(report.contains(part), "{report}");
    }
    wait_for_brokers(cluster, &[], &[2]).await?;
    cluster.brokers[2].resume()?;
    confirm(cluster, workstation).await?;
    cluster.in_sync("single").await?;
    let warning = "min.insync.replicas of topic single may have been lowered";
    let (_, printed) = workstation.try_run("dmqctl check").await?;
    ensure!(
        printed.contains(warning) && printed.contains("throttle"),
        "{printed}"
    );
    cluster.tool("ConfigCommand", set).await?;
    let (_, printed) = workstation.try_run("dmqctl check").await?;
    ensure!(!printed.contains(warning), "{printed}");
    cluster.run(&["produce", "single", "b"]).await?;
    cluster.expect_values("single", "a b").await
}

/// Broker 2 is down during two rebuilds, between which a topic is created. If one is deleted too, its
/// copy may be another history, so the user chooses, and is then advised to confirm.
pub(crate) async fn twice_without_a_broker(
    cluster: &mut Cluster,
    workstation: &Workstation,
    deletes_topic: bool,
) -> anyhow::Result<()> {
    cluster.step("stopping broker 2 for two rebuilds");
    cluster.brokers[2].stop().await?;
    destroy(cluster)?;
    rebuild(cluster, workstation, false).await?;
    wait_for_brokers(cluster, &[], &[2]).await?;
    workstation.follow("confirm", "").await?;
    if deletes_topic {
        let path = format!("/topics/{RECREATED}");
        cluster.rest().await?.delete(&path).await?.success()?;
    }
    let topic = format!("between-{deletes_topic}");
    let body = json!({"topicName": topic, "assignments": [[0, 1, 3]]});
    cluster
        .rest()
        .await?
        .post("/topics", &body)
        .await?
        .success()?;
    cluster.run(&["produce", &topic, "x y"]).await?;

    destroy(cluster)?;
    let second = rebuild(cluster, workstation, false).await;
    if deletes_topic {
        let choice = second.err().context("no choice was required")?.to_string();
        ensure!(choice.contains(&format!("such as {topic}")), "{choice}");
        let chosen = "dmq-metadata kafka rebuild --from-broker 0 --output rebuilt.backup broker-*";
        workstation.run(chosen).await?;
        workstation.follow("restore", "").await?;
        cluster.quorum.start_all()?;
        cluster.brokers[2].start()?;
        wait_for_brokers(cluster, &[2], &[]).await?;
        let status = workstation.run("dmqctl kafka status").await?;
        ensure!(
            status.contains("confirm the history") && !status.contains("rebuild"),
            "{status}"
        );
    } else {
        ensure!(second?.contains("will catch up: broker 2"));
        cluster.brokers[2].start()?;
        wait_for_brokers(cluster, &[], &[]).await?;
    }
    workstation.follow("confirm", "").await?;
    cluster.brokers[2].wait_until_ready().await?;
    cluster.in_sync(LOAD).await?;
    cluster.expect_values(&topic, "x y").await
}

/// Returns the topic IDs, configs and ACLs that must survive.
async fn settings(cluster: &mut Cluster) -> anyhow::Result<Value> {
    let rest = cluster.rest().await?;
    let mut state = vec![rest.get("/kafka/acls").await?.success()?.json];
    for topic in [LOAD, RECREATED] {
        let topic = rest.get(&format!("/topics/{topic}")).await?.success()?.json;
        ensure!(topic["topicId"].is_string(), "{topic}");
        state.push(json!([topic["topicId"], topic["configs"]]));
    }
    let configs = rest.get(&format!("/configs/topics/{LOAD}")).await?;
    state.push(configs.success()?.json["configs"].clone());
    Ok(state.into())
}

fn destroy(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("destroying all nodes and their disks");
    for id in 1..=3 {
        cluster.quorum.node(id)?.kill()?;
    }
    (1..=3).try_for_each(|id| Ok(fs::remove_dir_all(cluster.quorum.data_directory(id))?))
}

/// Returns the report.
async fn rebuild(
    cluster: &mut Cluster,
    workstation: &Workstation,
    has_backup: bool,
) -> anyhow::Result<String> {
    cluster.step("rebuilding the quorum from the brokers");
    workstation
        .run("rm -rf broker-* rebuilt.backup after-rebuild.backup")
        .await?;
    workstation.follow("collect", "").await?;
    let omitted = if has_backup {
        ""
    } else {
        "--backup quorum.backup"
    };
    let report = workstation.follow("rebuild", omitted).await?;
    println!("{report}");
    workstation.follow("restore", "").await?;
    cluster.quorum.start_all()?;
    Ok(report)
}

async fn wait_for_brokers(
    cluster: &mut Cluster,
    held: &[u32],
    unchecked: &[u32],
) -> anyhow::Result<()> {
    let matches = async |cluster: &mut Cluster| {
        let status = cluster.quorum.kafka_status().await?;
        let found = status["heldBrokers"].as_array().into_iter().flatten();
        let found: Vec<&Value> = found.map(|broker| &broker["id"]).collect();
        ensure!(found.len() <= held.len(), "brokers are held: {status}");
        Ok(json!(found) == json!(held) && status["uncheckedBrokers"] == json!(unchecked))
    };
    let what = format!("brokers {held:?} are held, and {unchecked:?} unchecked");
    cluster.until(&what, matches).await
}

/// Confirms once every broker follows the quorum, and reads every record back.
async fn confirm(cluster: &mut Cluster, workstation: &Workstation) -> anyhow::Result<()> {
    wait_for_brokers(cluster, &[], &[]).await?;
    workstation.follow("confirm", "").await?;
    cluster.in_sync(LOAD).await?;
    cluster.run(&["load-progress"]).await?;
    let records = cluster.run(&["load-verify"]).await?;
    cluster.step(&format!("all {records} records so far are stored"));
    Ok(())
}
