//! What a real node does to keep the brokers' copies of the metadata usable, seen by fake brokers.
//! The `kafka` suite rebuilds a quorum from real ones.

use std::fs;

use anyhow::ensure;
use dmq_harness::kafka::{Connection, FETCH_VERSION, FakeBroker};
use dmq_harness::local::{Quorum, QuorumOptions, wait_until};
use dmq_harness::terminal::Shell;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_partition_request::{PartitionData, TopicData};
use kafka_protocol::messages::{AlterPartitionRequest, BrokerId, FetchResponse};
use serde_json::{Value, json};

/// One node with broker 0, which leads the topic `t`, and broker 1.
struct Cluster {
    quorum: Quorum,
    shell: Shell,
    port: u16,
    broker: FakeBroker,
}

impl Cluster {
    async fn start() -> anyhow::Result<Self> {
        let options = QuorumOptions::of(1).with_kafka().with_long_sessions();
        let mut quorum = Quorum::start(&options).await?;
        let port = quorum.kafka_port(1)?;
        let broker = FakeBroker::start(port, 0).await?;
        FakeBroker::start(port, 1).await?;
        let topic = json!({"topicName": "t", "assignments": [[0, 1]]});
        quorum.rest(1)?.post("/topics", &topic).await?.success()?;
        let shell = Shell::new(&format!("127.0.0.1:{}", quorum.node(1)?.rest_port))?;
        shell.out("dmqctl backup backup")?;
        Ok(Self {
            quorum,
            shell,
            port,
            broker,
        })
    }

    fn restore_command(&self, arguments: &str) -> String {
        let (config, data) = (self.quorum.configuration_file(1), self.quorum.dir());
        let (config, data) = (config.display(), data.display());
        format!(
            "dmq-metadata restore --config={config} --log-dir={data}/data --node-id=1 {arguments}"
        )
    }

    async fn restore(&mut self) -> anyhow::Result<()> {
        self.quorum.node(1)?.kill()?;
        fs::remove_dir_all(self.quorum.data_directory(1))?;
        (self.shell).out(&self.restore_command("--last-incarnation=1 backup"))?;
        self.start_node().await
    }

    /// Starts the node, and connects the broker in the new epoch without fetching under its ID.
    async fn start_node(&mut self) -> anyhow::Result<()> {
        self.quorum.node(1)?.start()?;
        self.quorum.serves_kafka(&[1]).await?;
        self.grow(1).await?;
        let mut probe = FakeBroker::connect_only(self.port, 99).await?;
        let response = probe.fetch(0).await?;
        let leader = &response.responses[0].partitions[0].current_leader;
        self.broker.leader_epoch = leader.leader_epoch;
        self.broker.connection = probe.connection;
        Ok(())
    }

    /// Waits until an idle controller has appended this many records, and returns the end offset.
    async fn grow(&mut self, records: i64) -> anyhow::Result<i64> {
        let mut goal = None;
        wait_until("the log has grown", async || {
            let end = self.quorum.kafka_status().await?["endOffset"].as_i64();
            let end = end.unwrap_or_default();
            Ok((end >= *goal.get_or_insert(end + records)).then_some(end))
        })
        .await
    }

    /// Returns the IDs of the held brokers, and those of the unchecked ones.
    async fn brokers(&mut self) -> anyhow::Result<Value> {
        let status = self.quorum.kafka_status().await?;
        let held = status["heldBrokers"].as_array().into_iter().flatten();
        let held: Vec<&Value> = held.map(|broker| &broker["id"]).collect();
        Ok(json!([held, status["uncheckedBrokers"]]))
    }

    /// Fetches like a real broker, which names the directory of its metadata log.
    async fn fetch_as(&mut self, id: u8, offset: i64) -> anyhow::Result<FetchResponse> {
        self.broker.id = id.into();
        let mut request = self.broker.fetch_request(offset);
        request.topics[0].partitions[0].replica_directory_id = uuid::Uuid::from_bytes([id; 16]);
        self.broker.connection.send(&request, FETCH_VERSION).await
    }

    /// Has broker 0 change the ISR, and returns the error code.
    async fn set_isr(&mut self, isr: &[i32]) -> anyhow::Result<i16> {
        let topic = self.quorum.rest(1)?.get("/topics/t").await?.json;
        let epoch = serde_json::from_value(topic["partitions"][0]["partitionEpoch"].clone())?;
        let partition = PartitionData::default()
            .with_partition_epoch(epoch)
            .with_new_isr(isr.iter().copied().map(BrokerId).collect());
        let topic = TopicData::default()
            .with_topic_id(serde_json::from_value(topic["topicId"].clone())?)
            .with_partitions(vec![partition]);
        let request = AlterPartitionRequest::default()
            .with_broker_epoch(self.broker.epoch)
            .with_topics(vec![topic]);
        let response = Connection::open(self.port).await?.send(&request, 2).await?;
        let mut items = response.topics.iter().flat_map(|it| &it.partitions);
        Ok(items.next().map_or(response.error_code, |it| it.error_code))
    }
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn isr_change_is_acknowledged_only_once_its_leader_has_fetched_it() -> anyhow::Result<()> {
    let mut cluster = Cluster::start().await?;
    let timed_out = ResponseError::RequestTimedOut.code();
    assert_eq!(cluster.set_isr(&[0]).await?, timed_out);
    let topic = cluster.quorum.rest(1)?.get("/topics/t").await?.json;
    assert_eq!(topic["partitions"][0]["isr"], json!([0]));
    let port = cluster.port;
    let expanded = FakeBroker::while_fetching(port, 0, cluster.set_isr(&[0, 1]));
    assert_eq!(expanded.await?, 0);
    Ok(())
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn broker_is_unchecked_until_it_fetches_and_then_stays_held_across_a_restart()
-> anyhow::Result<()> {
    let mut cluster = Cluster::start().await?;
    let lost = cluster.grow(1).await?;
    cluster.restore().await?;
    assert_eq!(cluster.brokers().await?, json!([[], [0, 1]]));
    cluster.broker.fetch(lost).await?;
    cluster.grow(2).await?;
    cluster.quorum.node(1)?.kill()?;
    cluster.start_node().await?;
    assert_eq!(cluster.brokers().await?, json!([[0], [1]]));
    (cluster.shell).out("dmqctl kafka confirm-recovery --force-cluster-id=dmq")?;
    wait_until("the hold has ended", async || {
        Ok((cluster.brokers().await? == json!([[], null])).then_some(()))
    })
    .await
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn broker_of_a_wiped_quorum_is_not_served_after_a_restart_and_more_records()
-> anyhow::Result<()> {
    let mut cluster = Cluster::start().await?;
    let beyond = cluster.grow(0).await? + 30;
    cluster.broker.id = 7;
    cluster.broker.leader_epoch += 5;
    cluster.broker.fetch(beyond).await?;
    cluster.grow(2).await?;
    cluster.quorum.node(1)?.kill()?;
    cluster.start_node().await?;
    // Each change is one record, so the broker's offset is at the start of a batch.
    let rest = cluster.quorum.rest(1)?;
    for number in 0..40 {
        let config = json!({"set": {"retention.ms": (1_000 + number).to_string()}});
        rest.patch("/configs/topics/t", &config).await?.success()?;
    }
    for (id, is_served) in [(7, false), (8, true)] {
        cluster.broker.id = id;
        let response = cluster.broker.fetch(beyond).await?;
        let mut partitions = response.responses.iter().flat_map(|it| &it.partitions);
        let has_records = partitions.any(|partition| partition.high_watermark > 0);
        assert_eq!(has_records, is_served, "{response:?}");
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn broker_of_a_wiped_quorum_is_held_even_if_it_is_behind_at_first_contact()
-> anyhow::Result<()> {
    let mut cluster = Cluster::start().await?;
    let offset = wait_until("the new broker is offered a snapshot", async || {
        let response = cluster.fetch_as(8, 0).await?;
        let id = &response.responses[0].partitions[0].snapshot_id;
        Ok((id.end_offset > 0).then_some(id.end_offset))
    });
    let offset = offset.await?;
    cluster.quorum.node(1)?.kill()?;
    cluster.start_node().await?;
    assert_eq!(cluster.fetch_as(8, offset).await?.error_code, 0);
    wait_until("the old broker is held", async || {
        let response = cluster.fetch_as(7, offset).await?;
        assert!(response.responses.is_empty(), "{response:?}");
        Ok((cluster.brokers().await? == json!([[7], null])).then_some(()))
    })
    .await
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn second_restore_of_a_file_holds_the_brokers_of_the_first() -> anyhow::Result<()> {
    let mut cluster = Cluster::start().await?;
    cluster.restore().await?;
    let followed = wait_until("the broker is offered a snapshot", async || {
        let response = cluster.broker.fetch(0).await?;
        let id = &response.responses[0].partitions[0].snapshot_id;
        Ok((id.end_offset > 0).then_some(id.end_offset))
    });
    let followed = followed.await?;
    cluster.restore().await?;
    while cluster.grow(1).await? <= followed {}
    let response = cluster.broker.fetch(followed).await?;
    let unavailable = ResponseError::BrokerNotAvailable.code();
    assert_eq!(
        (response.error_code, response.responses.len()),
        (unavailable, 0)
    );
    wait_until("the broker is held", async || {
        Ok((cluster.brokers().await? == json!([[0], [1]])).then_some(()))
    })
    .await
}

/// These are the commands that the plugin and the operator run in a pod.
#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn rebuilt_file_is_received_whole_and_replaces_the_data_directory_once() -> anyhow::Result<()>
{
    let mut cluster = Cluster::start().await?;
    let shell = &cluster.shell;
    // An exported directory has the format of a broker's.
    let export = "--controllers=9001@127.0.0.1:9093 --backup-is-latest --output=copies backup";
    shell.out(&format!("dmq-metadata kafka export {export}"))?;
    let report = shell.out("dmq-metadata kafka rebuild --output=rebuilt copies/*")?;
    ensure!(report.contains("no copy from brokers 0, 1"), "{report}");
    shell.exits(
        3,
        "head -c 200 rebuilt | dmq-metadata kafka receive received",
    )?;
    ensure!(!shell.dir().join("received").exists());
    shell.out("dmq-metadata kafka receive received < rebuilt")?;

    let restore = cluster.restore_command("--incarnation=3-ab received");
    shell.exits(2, &cluster.restore_command("--incarnation=2-ab received"))?;
    shell.exits(3, &restore)?;
    cluster.quorum.node(1)?.kill()?;
    let contradicted = shell.exits(3, &format!("DMQ_KAFKA_NODE_ID_BASE=8999 {restore}"))?;
    ensure!(
        contradicted.contains("--node-id-base=8999"),
        "{contradicted}"
    );
    ensure!(shell.out(&restore)?.contains("old directory is kept"));
    ensure!(shell.out(&restore)?.contains("unchanged"));
    cluster.start_node().await?;
    let status = cluster.quorum.rest(1)?.get("/quorum").await?.json;
    assert_eq!(status["incarnation"], "3-00000000000000ab");
    assert_eq!(cluster.brokers().await?, json!([[0, 1], []]));
    Ok(())
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn rebuilt_state_is_not_served_with_a_base_that_contradicts_the_configuration()
-> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with("kafka.node-id-base", "9100");
    let mut quorum = Quorum::prepare(&options.with_kafka()).await?;
    quorum.start_all()?;
    wait_until("Kafka is enabled", async || {
        Ok((quorum.kafka_status().await?["enabled"] == true).then_some(()))
    })
    .await?;
    let shell = Shell::new(&format!("127.0.0.1:{}", quorum.node(1)?.rest_port))?;
    shell.out("dmqctl backup backup")?;
    let export = "--controllers=9101@127.0.0.1:9093 --backup-is-latest --output=copies backup";
    shell.out(&format!("dmq-metadata kafka export {export}"))?;
    shell.out("dmq-metadata kafka rebuild --output=rebuilt copies/*")?;
    quorum.node(1)?.kill()?;
    fs::remove_dir_all(quorum.data_directory(1))?;
    let (config, data) = (quorum.configuration_file(1), quorum.dir());
    let (config, data) = (config.display(), data.display());
    shell.out(&format!(
        "DMQ_KAFKA_NODE_ID_BASE=9000 dmq-metadata restore --config={config} \
         --log-dir={data}/data --node-id=1 rebuilt"
    ))?;
    quorum.node(1)?.start()?;
    wait_until("the alarm names the fix", async || {
        Ok(quorum
            .node(1)?
            .log()
            .contains("--node-id-base=9100")
            .then_some(()))
    })
    .await?;
    assert_ne!(quorum.kafka_status().await?["voters"][0]["id"], 9_001);
    Ok(())
}
