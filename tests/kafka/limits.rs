//! Floods the Kafka listener of a node that has a real memory limit. The node must stay up, and
//! keep serving its brokers.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{Connection, FETCH_VERSION, FakeBroker};
use dmq_harness::local::{Quorum, QuorumOptions, Rest, start_fake_brokers, wait_until};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_partition_request::{PartitionData, TopicData};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::fetch_snapshot_request::{
    PartitionSnapshot, SnapshotId, TopicSnapshot,
};
use kafka_protocol::messages::{
    AlterPartitionRequest, BrokerId, CreateAclsRequest, CreateTopicsRequest, DescribeAclsRequest,
    DescribeConfigsRequest, EnvelopeRequest, FetchSnapshotRequest, SaslHandshakeRequest, TopicName,
};
use kafka_protocol::protocol::{Request, StrBytes};
use reqwest::Method;
use serde_json::{Value, json};
use tokio::task::JoinSet;

const LIMIT_MIB: u64 = 512;
const TOPICS: usize = 1_000;
const PARTITIONS_PER_TOPIC: usize = 60;
/// `User:ANONYMOUS`, as a broker encodes it in an envelope.
const ANONYMOUS: &[u8] = b"\0\0\x05User\x0aANONYMOUS\0\0";
const ACLS: usize = 10_000;
/// The clients that connect at once. More would overflow the listen backlog.
const CONNECTING_MAX: usize = 200;

struct Cluster {
    quorum: Quorum,
    rest: Rest,
    port: u16,
    /// Leads the partition of the topic `isr`.
    leader: FakeBroker,
    /// Each task sends a broker's heartbeats, and ends only if one fails or the broker is fenced.
    sessions: JoinSet<anyhow::Result<()>>,
}

impl Cluster {
    /// Starts brokers 0 to 2, and leaves the heartbeats of the last one to the caller.
    async fn start(options: QuorumOptions) -> anyhow::Result<(Self, FakeBroker)> {
        dmq_harness::local::raise_open_files();
        let options = QuorumOptions {
            nodes: 1,
            ..options
        };
        let options = options.with("kafka.super-users", "User:ANONYMOUS");
        // These brokers send heartbeats but rarely fetch, as if their disks hung.
        let options = options.with("kafka.quarantine", "report");
        let mut quorum = Quorum::prepare(&options.with_kafka()).await?;
        quorum.node(1)?.limit_memory(LIMIT_MIB);
        quorum.start_all()?;
        quorum.serves_kafka(&[1]).await?;
        let (rest, port) = (quorum.rest(1)?, quorum.kafka_port(1)?);
        let mut leader = FakeBroker::connect(port, 0).await?;
        let mut sessions = JoinSet::new();
        for id in [0, 1] {
            let broker = FakeBroker::start(port, id).await?;
            if id == leader.id {
                leader.epoch = broker.epoch;
            }
            sessions.spawn(keep_session(broker));
        }
        let last = FakeBroker::start(port, 2).await?;
        let topic = json!({"topicName": "isr", "assignments": [[0, 1, 2]]});
        rest.post("/topics", &topic).await?.success()?;
        let cluster = Self {
            quorum,
            rest,
            port,
            leader,
            sessions,
        };
        Ok((cluster, last))
    }

    /// Returns the value of a series of the Kafka listener, or 0 if it has none.
    async fn metric(&self, series: &str) -> anyhow::Result<f64> {
        let text = self
            .rest
            .send(Method::GET, "/metrics", None, &[])
            .await?
            .text;
        let prefix = format!("dmq_kafka_{series} ");
        let value = text.lines().find_map(|line| line.strip_prefix(&prefix));
        Ok(value.unwrap_or("0").parse()?)
    }

    async fn responses(&self, api: &str) -> anyhow::Result<f64> {
        self.metric(&format!("requests_total{{api=\"{api}\"}}"))
            .await
    }

    async fn partition(&self) -> anyhow::Result<Value> {
        Ok(self
            .rest
            .get("/topics/isr/partitions/0")
            .await?
            .success()?
            .json)
    }

    /// Has the leader change the ISR on a new connection, and returns the error code.
    async fn set_isr(&mut self, isr: &[i32]) -> anyhow::Result<i16> {
        let (topic, row) = (self.rest.get("/topics/isr").await?, self.partition().await?);
        let number = |field: &str| serde_json::from_value::<i32>(row[field].clone());
        let partition = PartitionData::default()
            .with_leader_epoch(number("leaderEpoch")?)
            .with_partition_epoch(number("partitionEpoch")?)
            .with_new_isr(isr.iter().copied().map(BrokerId).collect());
        let topic = TopicData::default()
            .with_topic_id(serde_json::from_value(topic.json["topicId"].clone())?)
            .with_partitions(vec![partition]);
        let request = AlterPartitionRequest::default()
            .with_broker_epoch(self.leader.epoch)
            .with_topics(vec![topic]);
        let mut connection = Connection::open(self.port).await?;
        let response = connection.send(&request, 2);
        let response = FakeBroker::while_fetching(self.port, self.leader.id, response).await?;
        let mut items = response.topics.iter().flat_map(|it| &it.partitions);
        Ok(items.next().map_or(response.error_code, |it| it.error_code))
    }

    /// Checks that the node is running, serves ISR changes, fetches and forwarded requests, and has
    /// fenced no broker.
    async fn serves_brokers(&mut self) -> anyhow::Result<()> {
        self.quorum.node(1)?.check()?;
        for isr in [&[0, 1][..], &[0, 1, 2]] {
            assert_eq!(self.set_isr(isr).await?, 0);
        }
        self.leader.connection = Connection::open(self.port).await?;
        self.leader.catch_up().await?;
        let forwarded = Connection::frame(&CreateTopicsRequest::default(), 7, 0)?;
        let envelope = EnvelopeRequest::default().with_request_data(forwarded[4..].to_vec().into());
        let envelope = envelope.with_request_principal(Some(ANONYMOUS.into()));
        let envelope = envelope.with_client_host_address([127, 0, 0, 1][..].to_vec().into());
        assert_eq!(
            self.leader.connection.send(&envelope, 0).await?.error_code,
            0
        );
        let ended = self.sessions.try_join_next();
        ensure!(ended.is_none(), "a broker's session ended: {ended:?}");
        let text = self
            .rest
            .send(Method::GET, "/metrics", None, &[])
            .await?
            .text;
        ensure!(
            text.contains("timed_out_broker_heartbeats_total 0\n"),
            "a broker was fenced"
        );
        Ok(())
    }

    /// Sends a request from each of `count` clients, which do not read their responses. Returns
    /// those that the node has not evicted yet.
    async fn flood<R: Request>(
        &self,
        count: usize,
        request: &R,
        version: i16,
    ) -> anyhow::Result<Vec<Connection>> {
        let frame: std::sync::Arc<[u8]> = Connection::frame(request, version, 0)?.into();
        let (port, mut connecting, mut clients) = (self.port, JoinSet::new(), Vec::new());
        for left in (0..count).rev() {
            let frame = frame.clone();
            connecting.spawn(async move {
                let mut client = Connection::open(port).await?;
                client.write(&frame).await.map(|()| client)
            });
            while connecting.len() > CONNECTING_MAX.min(left) {
                let client = connecting.join_next().await.context("no task")??;
                clients.extend(client.ok());
            }
        }
        ensure!(
            clients.len() > count * 9 / 10,
            "only {} clients connected",
            clients.len()
        );
        Ok(clients)
    }

    async fn create_topics(&self) -> anyhow::Result<()> {
        let topic = |number: usize| {
            json!({"createTopic": {
                "topicName": format!("topic-{number}"),
                "numPartitions": PARTITIONS_PER_TOPIC,
                "replicationFactor": 3,
            }})
        };
        for first in (0..TOPICS).step_by(100) {
            let operations: Vec<_> = (first..first + 100).map(topic).collect();
            let batch = json!({ "operations": operations });
            self.rest
                .post("/topics:batch?ack=applied", &batch)
                .await?
                .success()?;
        }
        Ok(())
    }

    /// Clients that do not read are served one after another, until they have used up the budget
    /// for admin requests. Brokers must be served while the rest are waiting.
    async fn admin_flood(
        &mut self,
        api: &str,
        clients: Vec<Connection>,
        is_read: bool,
    ) -> anyhow::Result<()> {
        self.serves_brokers().await?;
        let (served, count) = (self.responses(api).await?, u32::try_from(clients.len())?);
        ensure!(served < count.into(), "the brokers waited for every {api}");
        if is_read {
            expect_responses(clients, 100 << 10).await?;
        }
        Ok(())
    }
}

async fn keep_session(mut broker: FakeBroker) -> anyhow::Result<()> {
    let mut interval = tokio::time::interval(Duration::from_millis(200));
    while !broker.heartbeat().await? {
        interval.tick().await;
    }
    anyhow::bail!("broker {} was fenced", broker.id)
}

/// Reads one response of at least `bytes_min` from every client.
async fn expect_responses(clients: Vec<Connection>, bytes_min: u64) -> anyhow::Result<()> {
    let skip = |mut client: Connection| async move { client.skip_response().await };
    for size in clients
        .into_iter()
        .map(skip)
        .collect::<JoinSet<_>>()
        .join_all()
        .await
    {
        let size = size?;
        ensure!(size >= bytes_min, "a response has only {size} bytes");
    }
    Ok(())
}

fn acls(count: usize, name_bytes: usize) -> CreateAclsRequest {
    let name = |number: usize| StrBytes::from_string(format!("{number:0name_bytes$}"));
    let creation = |number| {
        AclCreation::default()
            .with_resource_type(2)
            .with_resource_name(name(number))
            .with_resource_pattern_type(3)
            .with_principal(StrBytes::from_string(format!("User:{}", name(0))))
            .with_host("*".into())
            .with_operation(3)
            .with_permission_type(3)
    };
    CreateAclsRequest::default().with_creations((0..count).map(creation).collect())
}

async fn read_the_log(cluster: &mut Cluster, factor: usize) -> anyhow::Result<()> {
    let start = cluster.leader.end_offset;
    cluster.create_topics().await?;
    let fetch = cluster.leader.fetch_request(start);
    let mut fetchers = cluster.flood(1_000 * factor, &fetch, FETCH_VERSION).await?;
    cluster.serves_brokers().await?;
    // The earliest ones may have been evicted.
    expect_responses(fetchers.split_off(fetchers.len() - 10), 6 << 20).await?;

    // The log must move past the empty snapshot that the brokers started from.
    let topic = json!({"topicName": "extra", "numPartitions": 10_000, "replicationFactor": 1});
    cluster.rest.post("/topics", &topic).await?.success()?;
    cluster.rest.delete("/topics/extra").await?.success()?;
    let offered = cluster.leader.fetch(0).await?;
    let offered = &offered.responses[0].partitions[0].snapshot_id;
    let id = SnapshotId::default()
        .with_end_offset(offered.end_offset)
        .with_epoch(offered.epoch);
    let partition = PartitionSnapshot::default()
        .with_current_leader_epoch(cluster.leader.leader_epoch)
        .with_snapshot_id(id);
    let topic = TopicSnapshot::default()
        .with_name(TopicName("__cluster_metadata".into()))
        .with_partitions(vec![partition]);
    let snapshot = FetchSnapshotRequest::default().with_topics(vec![topic]);
    let readers = cluster.flood(100 * factor, &snapshot, 1).await?;
    cluster.serves_brokers().await?;
    expect_responses(readers, 6 << 20).await
}

/// With more clients than usual, they leave instead of waiting for their responses.
async fn describe(cluster: &mut Cluster, factor: usize) -> anyhow::Result<()> {
    let resource = |number| {
        DescribeConfigsResource::default()
            .with_resource_type(2)
            .with_resource_name(StrBytes::from_string(format!("topic-{number}")))
            .with_configuration_keys(None)
    };
    let resources = (0..TOPICS).map(resource).collect();
    let request = DescribeConfigsRequest::default().with_resources(resources);
    let clients = cluster.flood(400 * factor, &request, 4).await?;
    cluster
        .admin_flood("DescribeConfigs", clients, factor == 1)
        .await?;

    let mut admin = Connection::open(cluster.port).await?;
    let created = admin.send(&acls(ACLS, 100), 3).await?;
    assert!(created.results.iter().all(|result| result.error_code == 0));
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(1)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(1)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(1)
        .with_permission_type(1);
    let clients = cluster.flood(100 * factor, &request, 3).await?;
    cluster
        .admin_flood("DescribeAcls", clients, factor == 1)
        .await
}

/// Both requests have 13 MB. One is valid, and the other has far too many items.
async fn create_acls(cluster: &mut Cluster, factor: usize) -> anyhow::Result<()> {
    for (request, is_valid) in [(acls(ACLS, 640), true), (acls(500_000, 6), false)] {
        let clients = cluster.flood(2 * factor, &request, 3).await?;
        cluster.serves_brokers().await?;
        let responded = expect_responses(clients, 10_000).await;
        assert_eq!(responded.is_ok(), is_valid, "{responded:?}");
    }
    let log = cluster.quorum.node(1)?.log();
    ensure!(log.contains("MiB of memory, but the limit is"));
    let rejected = Connection::open(cluster.port)
        .await?
        .send(&acls(100_000, 6), 3)
        .await?;
    assert_eq!(
        rejected.results[0].error_code,
        ResponseError::PolicyViolation.code()
    );
    let errors = "request_errors_total{api=\"CreateAcls\",error=\"POLICY_VIOLATION\"}";
    assert_eq!(cluster.metric(errors).await?.to_string(), "1");
    cluster.serves_brokers().await
}

/// `factor` multiplies the number of clients.
async fn flood(factor: usize) -> anyhow::Result<()> {
    let options = QuorumOptions::default().with("kafka.kept-records", "65000");
    let (mut cluster, last) = Cluster::start(options).await?;
    cluster.sessions.spawn(keep_session(last));
    let steps = async {
        read_the_log(&mut cluster, factor).await?;
        describe(&mut cluster, factor).await?;
        create_acls(&mut cluster, factor).await
    };
    steps.await.with_context(|| cluster.quorum.logs())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs real nodes: cargo xtask test kafka"]
async fn node_with_512_mib_serves_brokers_under_usual_floods() -> anyhow::Result<()> {
    flood(1).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs real nodes: cargo xtask test kafka"]
async fn node_with_512_mib_serves_brokers_under_tenfold_floods() -> anyhow::Result<()> {
    flood(10).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs real nodes: cargo xtask test kafka"]
async fn stray_process_is_held_but_only_a_broker_pauses_failover() -> anyhow::Result<()> {
    let options = QuorumOptions::default().with("broker.session-timeout-ms", "2000");
    let (mut cluster, mut last) = Cluster::start(options).await?;
    let beyond = last.end_offset + (1 << 30);
    let mut unregistered = FakeBroker::connect(cluster.port, 77).await?;
    let mut empty = FakeBroker::start(cluster.port, 3).await?;
    empty.fetch(beyond).await?;
    assert!(empty.heartbeat().await?, "a stray must stay fenced");
    // Broker 2 sends no more heartbeats.
    let has_failed_over = async || {
        for stray in [&mut unregistered, &mut empty] {
            let fetched = stray.fetch(beyond).await?;
            assert_eq!(fetched.error_code, ResponseError::BrokerNotAvailable.code());
        }
        Ok((cluster.partition().await?["isr"] == json!([0, 1])).then_some(()))
    };
    wait_until("broker 2 has left the ISR", has_failed_over).await?;
    assert_eq!(cluster.set_isr(&[0]).await?, 0);
    let age = cluster
        .metric("broker_heartbeat_age_seconds{broker=\"2\"}")
        .await?;
    let lag = cluster.metric("broker_metadata_lag{broker=\"2\"}").await?;
    assert!(age > 1.0 && lag > 0.0, "{age} s, {lag} records");
    wait_until("the alarm names the strays", async || {
        unregistered.fetch(beyond).await?;
        empty.fetch(beyond).await?;
        let text = cluster.quorum.node(1)?.log();
        Ok(text
            .contains("stray processes with the broker IDs 3, 77")
            .then_some(()))
    })
    .await?;

    unregistered.fetch(beyond).await?;
    let rejected = unregistered.register().await.unwrap_err();
    assert!(rejected.to_string().contains("error_code: 7"), "{rejected}");

    last.fetch(beyond).await?;
    assert_eq!(
        cluster.set_isr(&[0, 1]).await?,
        ResponseError::RequestTimedOut.code()
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test kafka"]
async fn port_metrics_count_connections_denials_and_failed_logins() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with("kafka.super-users", "User:broker");
    let mut quorum = Quorum::start(&options.with_kafka()).await?;
    quorum.serves_kafka(&[1]).await?;
    let mut denied = quorum.kafka_connection().await?;
    denied.send(&DescribeAclsRequest::default(), 3).await?;
    let mut unknown = quorum.kafka_connection().await?;
    unknown.send(&SaslHandshakeRequest::default(), 1).await?;
    let expected = [
        "connections 1",
        "denials_total 1",
        "failed_logins_total 1",
        "request_seconds_count{api=\"DescribeAcls\"} 1",
        "request_errors_total{api=\"DescribeAcls\",error=\"CLUSTER_AUTHORIZATION_FAILED\"} 1",
    ];
    let rest = quorum.rest(1)?;
    wait_until("the metrics are reported", async || {
        let text = rest.send(Method::GET, "/metrics", None, &[]).await?.text;
        let has = |line: &&str| text.contains(&format!("dmq_kafka_{line}\n"));
        Ok(expected.iter().all(has).then_some(()))
    })
    .await
}

/// Nothing is applied while the followers are paused, so the log shows what the controller admits.
#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test kafka"]
async fn brokers_command_overtakes_large_rest_writes() -> anyhow::Result<()> {
    let options = QuorumOptions::default().with("dmq.kraft.raft.election-timeout-ms", "10000");
    let mut quorum = Quorum::start(&options.with_long_sessions()).await?;
    let controller = quorum.controller().await?;
    let rest = quorum.rest(controller)?;
    let (broker, epoch) = start_fake_brokers(&rest).await?[0];
    let allocation = json!({"brokerId": broker, "brokerEpoch": epoch});
    let appended = async || -> anyhow::Result<u64> {
        let text = rest.send(Method::GET, "/metrics", None, &[]).await?.text;
        let mut lines = text.lines();
        let index = lines.find_map(|line| line.strip_prefix("dmq_raft_log_end_index "));
        Ok(index.context("no such metric")?.parse()?)
    };
    // Only this test's entries may follow. The metric lags, so it cannot give their start.
    quorum.registered().await?;
    let last = rest.post("/producer-ids", &allocation).await?;
    let before = last.success()?.index()?;
    let post = |path: &'static str, body: Value| {
        let rest = rest.clone();
        tokio::spawn(async move { rest.post(path, &body).await?.success()?.index() })
    };
    let await_appended = async |count: u64| {
        let is_done = async || Ok((appended().await? >= before + count).then_some(()));
        wait_until("the commands are appended", is_done).await
    };
    for id in quorum.others(controller) {
        quorum.node(id)?.pause()?;
    }
    let topics = ["a", "b", "c", "d"].map(|name| {
        let topic = json!({"topicName": name, "numPartitions": 10_000, "replicationFactor": 1});
        post("/topics?ack=applied", topic)
    });
    await_appended(2).await?;
    let ids = post("/producer-ids", allocation);
    await_appended(3).await?;
    for id in quorum.others(controller) {
        quorum.node(id)?.resume()?;
    }
    let (index, mut earlier) = (ids.await??, 0);
    for topic in topics {
        earlier += u32::from(topic.await?? < index);
    }
    assert_eq!(earlier, 2);
    Ok(())
}
