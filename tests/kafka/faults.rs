//! Steps that inject faults while a producer writes with `acks=all` and a consumer follows it.

use std::fs;

use anyhow::ensure;
use dmq_harness::kafka::{Broker, Connection, FakeBroker};
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use serde_json::json;

use crate::cluster::{Cluster, Partition};

/// The value of `kafka.kept-records` that [`lag_beyond_kept_log`] requires.
pub(crate) const KEPT_RECORDS: u32 = 200;

pub(crate) const LOAD: &str = "load";
pub(crate) const LOAD_REPLICAS: &str = "0:1:2,1:2:0,2:0:1,0:2:1,1:0:2,2:1:0";

pub(crate) async fn start_load(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("starting the load");
    cluster.create(LOAD, LOAD_REPLICAS).await?;
    cluster.run(&["load-start", LOAD]).await?;
    progress(cluster).await
}

pub(crate) async fn finish_load(cluster: &mut Cluster) -> anyhow::Result<()> {
    recover(cluster).await?;
    let records = cluster.run(&["load-finish"]).await?;
    cluster.step(&format!("all {records} records were stored exactly once"));
    cluster.quorum.same_state_everywhere().await.map(drop)
}

/// Waits until every partition accepts and delivers new records.
pub(crate) async fn progress(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.run(&["load-progress"]).await.map(drop)
}

/// Transfers the leadership to a node, unless it already leads.
pub(crate) async fn make_controller(cluster: &mut Cluster, id: u32) -> anyhow::Result<()> {
    let transfer = async |cluster: &mut Cluster| {
        let is_done = cluster.quorum.leading().await? == id;
        if !is_done {
            let (rest, body) = (cluster.rest().await?, json!({ "target": id }));
            rest.post("/quorum/leader:transfer", &body).await?;
        }
        Ok(is_done)
    };
    let what = format!("node {id} is the controller");
    cluster.until(&what, transfer).await
}

/// Waits until all replicas are in sync, lets every broker lead, and verifies the records.
pub(crate) async fn recover(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.in_sync(LOAD).await?;
    let partitions = cluster.partitions(LOAD).await?;
    for (id, partition) in partitions.iter().enumerate() {
        if !has_preferred_leader(partition) {
            let arguments = format!("--election-type preferred --topic {LOAD} --partition {id}");
            cluster.tool("LeaderElectionCommand", &arguments).await?;
        }
    }
    let is_balanced = |all: &[Partition]| all.iter().all(has_preferred_leader);
    cluster.agree(LOAD, "is balanced", is_balanced).await?;
    progress(cluster).await?;
    cluster.run(&["load-verify"]).await.map(drop)
}

pub(crate) fn has_preferred_leader(partition: &Partition) -> bool {
    partition.leader == partition.replicas.first().copied()
}

/// Checks that a request reaches the controller through a broker, and its records all brokers.
async fn use_controller(cluster: &mut Cluster, topic: &str) -> anyhow::Result<()> {
    cluster.create(topic, "0:1:2").await?;
    progress(cluster).await
}

pub(crate) async fn kill_controller(cluster: &mut Cluster) -> anyhow::Result<()> {
    for round in 1..=2 {
        cluster.step("killing the controller");
        let old = cluster.quorum.controller().await?;
        cluster.quorum.node(old)?.kill()?;
        use_controller(cluster, &format!("after-kill-{round}")).await?;
        cluster.quorum.node(old)?.start()?;
        cluster.quorum.node(old)?.wait_until_ready().await?;
    }
    recover(cluster).await
}

/// A broker forwards one request at a time, and sends it again if the connection is closed.
pub(crate) async fn forward_oversized_request(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("forwarding a request above the size limit");
    let config = CreatableTopicConfig::default().with_value(Some("x".repeat(30_000).into()));
    let topic = CreatableTopic::default().with_configs(vec![config; 600]);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]);
    let mut connection = Connection::open(cluster.brokers[0].port).await?;
    let response = connection.send(&request, 7).await?;
    ensure!(response.topics[0].error_code == -1, "{response:?}");
    let controller = cluster.quorum.controller().await?;
    let log = cluster.quorum.node(controller)?.log();
    ensure!(
        log.contains("the limit is 16777216"),
        "no reason was logged"
    );
    use_controller(cluster, "after-oversized").await
}

/// A leftover process fetches beyond the end of the log, under an ID that never registered.
pub(crate) async fn kill_broker_beside_a_stray(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("killing broker 2 while a stray process fetches");
    let controller = cluster.quorum.controller().await?;
    let mut stray = FakeBroker::connect(cluster.quorum.kafka_port(controller)?, 77).await?;
    let beyond = stray.end_offset + (1 << 30);
    stray.fetch(beyond).await?;
    cluster.brokers[2].kill()?;
    let has_failed_over = async |cluster: &mut Cluster| {
        stray.fetch(beyond).await?;
        let partitions = cluster.partitions(LOAD).await?;
        Ok(partitions.iter().all(|it| !it.isr.contains(&2)))
    };
    cluster
        .until("broker 2 has left its ISRs", has_failed_over)
        .await?;
    progress(cluster).await?;
    cluster.brokers[2].start()?;
    cluster.brokers[2].wait_until_ready().await?;
    recover(cluster).await
}

pub(crate) async fn pause_controller(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("pausing the controller");
    let old = cluster.quorum.controller().await?;
    cluster.quorum.node(old)?.pause()?;
    use_controller(cluster, "during-pause").await?;
    cluster.quorum.node(old)?.resume()?;
    cluster.quorum.controller().await?;
    use_controller(cluster, "after-pause").await?;
    recover(cluster).await
}

/// The brokers can still reach the old controller, and must find the new one.
pub(crate) async fn isolate_controller(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("partitioning the controller from its peers");
    let old = cluster.quorum.controller().await?;
    cluster.quorum.links().cut_off(&[old]);
    use_controller(cluster, "during-partition").await?;
    cluster.quorum.links().heal();
    cluster.quorum.controller().await?;
    use_controller(cluster, "after-partition").await?;
    recover(cluster).await
}

pub(crate) async fn kill_all_nodes(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("killing all nodes");
    for node in cluster.quorum.nodes() {
        node.kill()?;
    }
    progress(cluster).await?;
    cluster.quorum.start_all()?;
    use_controller(cluster, "after-outage").await?;
    recover(cluster).await
}

pub(crate) async fn restart_nodes(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("restarting the nodes one at a time");
    for id in 1..=3 {
        let node = cluster.quorum.node(id)?;
        let status = node.stop().await?;
        ensure!(status.success(), "node {id} exited with {status}");
        node.start()?;
        node.wait_until_ready().await?;
        use_controller(cluster, &format!("after-restart-{id}")).await?;
    }
    recover(cluster).await
}

/// Replaces the controller with node 4, which is in no broker's configuration, and makes it lead.
pub(crate) async fn change_voters(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("replacing the controller with a new voter");
    let quorum = &mut cluster.quorum;
    quorum.add(4).await?;
    quorum.add_observer(4).await?;
    quorum.serves_kafka(&[1, 2, 3, 4]).await?;
    let old = quorum.leading().await?;
    let voters = quorum.others(old);
    quorum.set_voters(&voters).await?.success()?;
    quorum.serves_kafka(&voters).await?;
    quorum.node(old)?.stop().await?;
    make_controller(cluster, 4).await?;
    use_controller(cluster, "after-voters").await?;
    recover(cluster).await
}

pub(crate) async fn restart_brokers(cluster: &mut Cluster) -> anyhow::Result<()> {
    for id in 0..3_u16 {
        cluster.step(&format!("restarting broker {id}"));
        let index = usize::from(id);
        cluster.brokers[index].stop().await?;
        let partitions = cluster.partitions(LOAD).await?;
        let has_moved = |it: &Partition| it.leader.is_some_and(|leader| leader != u32::from(id));
        ensure!(
            partitions.iter().all(has_moved),
            "the controlled shutdown did not move all leaders: {partitions:?}"
        );
        progress(cluster).await?;
        cluster.brokers[index].start()?;
        cluster.brokers[index].wait_until_ready().await?;
        recover(cluster).await?;
    }
    Ok(())
}

/// The broker restarts at once, while its previous run still leads and is in every ISR.
pub(crate) async fn wipe_broker(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("killing broker 1 and wiping its disk");
    let broker = &mut cluster.brokers[1];
    broker.kill()?;
    broker.wipe()?;
    broker.start()?;
    broker.wait_until_ready().await?;
    recover(cluster).await
}

/// Every replica restarts uncleanly, so none is known to have all committed records.
pub(crate) async fn kill_all_brokers(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("killing all brokers");
    cluster.brokers.iter_mut().try_for_each(Broker::kill)?;
    cluster.brokers.iter_mut().try_for_each(Broker::start)?;
    for broker in &mut cluster.brokers {
        broker.wait_until_ready().await?;
    }
    recover(cluster).await
}

/// The new controller must fence a broker that it has never heard from.
pub(crate) async fn kill_controller_and_broker(
    cluster: &mut Cluster,
    broker: usize,
) -> anyhow::Result<()> {
    cluster.step(&format!("killing the controller and broker {broker}"));
    let old = cluster.quorum.controller().await?;
    cluster.quorum.node(old)?.kill()?;
    cluster.brokers[broker].kill()?;
    progress(cluster).await?;
    cluster.quorum.node(old)?.start()?;
    cluster.quorum.node(old)?.wait_until_ready().await?;
    cluster.brokers[broker].start()?;
    cluster.brokers[broker].wait_until_ready().await?;
    recover(cluster).await
}

/// Each step removes the leader or copies the partition to a broker that had deleted it.
pub(crate) async fn reassign(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("reassigning a partition");
    for replicas in ["1,2", "0,2", "0,1,2"] {
        cluster.run(&["reassign", LOAD, replicas]).await?;
        recover(cluster).await?;
    }
    Ok(())
}

pub(crate) async fn lag_beyond_kept_log(cluster: &mut Cluster) -> anyhow::Result<()> {
    for id in [0, 2] {
        cluster.step(&format!("pausing broker {id} beyond the kept log"));
        let (deleted, created) = (format!("deleted-{id}"), format!("created-{id}"));
        cluster.create(&deleted, "0:1:2").await?;
        let snapshots = cluster.snapshots_loaded(id);
        cluster.brokers[id].pause()?;
        progress(cluster).await?;
        let has_expired = async |cluster: &mut Cluster| {
            let broker = cluster.rest().await?.get(&format!("/brokers/{id}")).await?;
            Ok(broker.json["fenced"] == true)
        };
        cluster
            .until("its session has expired", has_expired)
            .await?;

        let rest = cluster.rest().await?;
        let topic = json!({ "topicName": created, "assignments": [[1, id]] });
        rest.post("/topics", &topic).await?.success()?;
        rest.delete(&format!("/topics/{deleted}"))
            .await?
            .success()?;
        let path = format!("/configs/topics/{created}");
        for change in 0..2 * KEPT_RECORDS {
            let body = json!({ "set": { "retention.ms": (3_600_000 + change).to_string() } });
            rest.patch(&path, &body).await?.success()?;
        }

        cluster.brokers[id].resume()?;
        cluster.is_gone(&deleted).await?;
        cluster.in_sync(&created).await?;
        ensure!(
            cluster.snapshots_loaded(id) > snapshots,
            "broker {id} caught up without a snapshot"
        );
        recover(cluster).await?;
    }
    Ok(())
}

/// Fails the second log directory of broker 2, and then replaces it with an empty one.
pub(crate) async fn fail_log_directory(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("failing a log directory of broker 2");
    cluster.create("disks", "2:0:1,2:0:1,2:1:0,2:1:0").await?;
    // A broker reports a metadata fault if a directory fails while it is creating a log there.
    cluster
        .run(&["produce", "disks", "a b c d e f g h i j k l"])
        .await?;
    let dirs = cluster.brokers[2].log_dirs().to_vec();
    let is_in =
        |dir: usize, partition: usize| dirs[dir].join(format!("disks-{partition}")).exists();
    let has_logs = async |_: &mut Cluster| Ok((0..4).all(|id| is_in(0, id) || is_in(1, id)));
    cluster.until("broker 2 has the logs", has_logs).await?;
    let fails = [0, 1, 2, 3].map(|id| is_in(1, id));
    ensure!(fails.contains(&true) && fails.contains(&false), "{fails:?}");

    // Permissions do not stop root, but a file in place of the directory does.
    fs::rename(&dirs[1], dirs[1].with_extension("failed"))?;
    fs::write(&dirs[1], "")?;
    let has_moved = |all: &[Partition]| {
        let mut all = all.iter().zip(fails);
        all.all(|(it, fails)| it.leader.is_some() && it.isr.contains(&2) != fails)
    };
    let expected = "has lost exactly the replicas in the failed directory";
    cluster.agree("disks", expected, has_moved).await?;
    progress(cluster).await?;

    cluster.step("replacing that directory");
    let broker = &mut cluster.brokers[2];
    broker.stop().await?;
    fs::remove_file(&dirs[1])?;
    broker.start()?;
    broker.wait_until_ready().await?;
    cluster.in_sync("disks").await?;
    recover(cluster).await
}
