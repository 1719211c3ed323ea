//! Java brokers that restart, fail together, fall out of sync, or are stuck on a frozen controller.

use dmq_harness::local::{Quorum, wait_until};
use dmq_harness::terminal::Shell;
use serde_json::{Value, json};

use super::broker::Broker;
use super::requests::{create, fence};
use super::wire::Caller;
use super::{Files, url};

/// A quorum, three online brokers, and the topic `orders` on all of them.
struct Cluster {
    quorum: Quorum,
    url: String,
    brokers: [Broker; 3],
    _files: Files,
}

impl Cluster {
    async fn start(nodes: u32, session_timeout_ms: u32) -> anyhow::Result<Self> {
        let brokers = [
            Broker::listen(101).await?,
            Broker::listen(102).await?,
            Broker::listen(103).await?,
        ];
        let files = Files::new(&brokers.each_ref())?;
        let options = files.options_with_session(nodes, session_timeout_ms);
        let mut quorum = Quorum::start(&options).await?;
        let url = url(&mut quorum, 1)?;
        for broker in &brokers {
            broker.join(&url).await?;
        }
        create(&quorum, "orders", &[101, 102, 103]).await?;
        Ok(Self {
            quorum,
            url,
            brokers,
            _files: files,
        })
    }

    async fn single_node() -> anyhow::Result<Self> {
        Self::start(1, 3_600_000).await
    }
}

/// Returns the leader and ISR of a topic's only partition.
async fn leader_and_isr(node: &str, topic: &str) -> anyhow::Result<Value> {
    let path = format!("/topics/{topic}/partitions/0");
    let row = Caller::broker(node).get(&path).await?.json;
    Ok(json!([row["leaderId"], row["isr"]]))
}

/// Waits until a broker has every change and its heartbeat response reports the same version.
async fn wait_for_matching_version(broker: &Broker) -> anyhow::Result<()> {
    let pulled = broker.caller().get("/cluster").await?.number("version")?;
    wait_until("the versions match", async || {
        let announced = broker.heartbeat().await?.number("metadataVersion")?;
        Ok((announced >= pulled && announced == broker.state().version).then_some(()))
    })
    .await
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn restarted_broker_leaves_the_isr_unless_it_is_the_only_member() -> anyhow::Result<()> {
    let cluster = Cluster::single_node().await?;
    let (node, leader) = (&cluster.url, &cluster.brokers[0]);
    create(&cluster.quorum, "alone", &[101]).await?;
    let epoch = async || {
        let row = leader.caller().get("/brokers/101").await?;
        row.number("brokerEpoch")
    };
    let before = epoch().await?;
    Broker::stop(&[leader]).await?;
    // The second registration is a retry.
    for _ in 0..2 {
        leader.register(node).await?;
        let orders = leader_and_isr(node, "orders").await?;
        assert_eq!(orders, json!([102, [102, 103]]));
        assert_eq!(leader_and_isr(node, "alone").await?, json!([null, [101]]));
    }
    assert!(epoch().await? > before);
    leader.open_port();
    leader.wait_until_online().await?;
    let orders = leader_and_isr(node, "orders").await?;
    assert_eq!(orders, json!([102, [102, 103]]));
    assert_eq!(leader_and_isr(node, "alone").await?, json!([101, [101]]));
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn brokers_that_restart_together_keep_the_isr() -> anyhow::Result<()> {
    let cluster = Cluster::single_node().await?;
    let (node, [first, second, third]) = (&cluster.url, &cluster.brokers);
    Broker::stop(&[first, second, third]).await?;
    for broker in [second, third] {
        broker.register(node).await?;
        broker.open_port();
        broker.heartbeat().await?.success()?;
        let orders = leader_and_isr(node, "orders").await?;
        assert_eq!(orders, json!([null, [101, 102, 103]]));
    }
    // A broker that sees itself as leader would accept writes that the others miss.
    let pulled = first.register(node).await?;
    let named = &pulled["topics"][0]["partitions"][0]["leader"]["brokerId"];
    assert_eq!(*named, i32::MAX);
    first.open_port();
    first.wait_until_online().await?;
    let orders = leader_and_isr(node, "orders").await?;
    assert_eq!(orders, json!([101, [101, 102, 103]]));
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn rejoin_request_adds_the_replica_back_to_the_isr() -> anyhow::Result<()> {
    let cluster = Cluster::single_node().await?;
    let (node, follower) = (&cluster.url, &cluster.brokers[1]);
    create(&cluster.quorum, "audit", &[103, 102]).await?;
    Broker::stop(&[follower]).await?;
    fence(&cluster.quorum, follower).await?;
    let shell = Shell::new(node)?;
    let rejected = shell.exits(1, "dmqctl partitions rejoin 102 --all")?;
    assert!(rejected.contains("broker 102 is fenced"), "{rejected}");
    follower.join(node).await?;

    shell.exits(2, "dmqctl partitions rejoin 102")?;
    let dry_run = shell.out("dmqctl partitions rejoin 102 --all --dry-run")?;
    assert!(
        dry_run.contains("audit") && dry_run.contains("orders"),
        "{dry_run}"
    );
    shell.out("dmqctl partitions rejoin 102 --topic orders --partition 0")?;
    let orders = leader_and_isr(node, "orders").await?;
    assert_eq!(orders, json!([101, [101, 102, 103]]));
    assert_eq!(leader_and_isr(node, "audit").await?, json!([103, [103]]));

    let rest = shell.out("dmqctl partitions rejoin 102 --all")?;
    assert!(rest.contains("audit") && !rest.contains("orders"), "{rest}");
    let audit = leader_and_isr(node, "audit").await?;
    assert_eq!(audit, json!([103, [103, 102]]));
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn heartbeat_reports_the_current_version_unless_a_push_was_missed() -> anyhow::Result<()> {
    let cluster = Cluster::single_node().await?;
    let broker = &cluster.brokers[0];
    wait_for_matching_version(broker).await?;
    broker.state().pushes.clear();
    create(&cluster.quorum, "audit", &[101]).await?;
    wait_for_matching_version(broker).await?;
    let root = Caller::client(&cluster.url).as_user("root").await?;
    root.delete("/topics/audit").await?.success()?;
    wait_for_matching_version(broker).await?;

    // A broker that misses pushes is told to pull, and later receives only the missed changes.
    Broker::stop(&[broker]).await?;
    create(&cluster.quorum, "late", &[101]).await?;
    let announced = broker.heartbeat().await?.number("metadataVersion")?;
    assert!(announced > broker.state().version);
    broker.open_port();
    wait_for_matching_version(broker).await?;

    let pushes = broker.state().pushes.clone();
    let changes: Vec<Value> = (pushes.iter())
        .filter(|push| push["updateType"] != "BROKER_UPDATE" && push["controllerId"].is_null())
        .map(|push| {
            json!([
                push["updateType"],
                push["partitions"][0]["topic"],
                push["deletedTopics"]
            ])
        })
        .collect();
    let expected = [
        json!(["LEADER_UPDATE", "audit", null]),
        json!(["TOPIC_DELETED", null, ["audit"]]),
        json!(["LEADER_UPDATE", "late", null]),
    ];
    assert_eq!(changes, expected);
    Ok(())
}

/// The fake brokers send no heartbeats after joining, like brokers stuck on the frozen controller.
#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn failover_from_a_frozen_controller_fences_only_unresponsive_brokers() -> anyhow::Result<()>
{
    let mut cluster = Cluster::start(3, 6000).await?;
    let (quorum, [healthy, hung, replaced]) = (&mut cluster.quorum, &cluster.brokers);
    let old = quorum.controller().await?;
    quorum.node(old)?.pause()?;
    hung.state().hangs = true;
    replaced.state().responds_as = Some(104);
    let others = quorum.others(old);
    let new = quorum.controller_among(&others).await?;
    let node = url(quorum, new)?;
    wait_until("only the healthy broker is in sync", async || {
        let orders = leader_and_isr(&node, "orders").await?;
        Ok((orders == json!([101, [101]])).then_some(()))
    })
    .await?;
    let survivors = [url(quorum, others[0])?, url(quorum, others[1])?];
    wait_until("the broker knows the new controller", async || {
        Ok(survivors
            .contains(&healthy.state().controller)
            .then_some(()))
    })
    .await
}
