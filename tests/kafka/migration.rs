//! Moves running brokers from KRaft controllers to our nodes, back, and in again, under load.
//!
//! Brokers 0 and 1 are never restarted. Broker 2 is down during the first two moves, which leaves a
//! partition offline and a reassignment under way. Nodes and controllers use the same ports.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::SystemTime;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{Broker, Connection, Controllers, Distribution};
use dmq_harness::local::{Quorum, QuorumOptions, wait_until};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{InitProducerIdRequest, MetadataRequest};
use serde_json::json;

use crate::cluster::{Cluster, Partition, seen_by};

const AUTHORIZER: (&str, &str) = (
    "authorizer.class.name",
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
);
const SUPER_USERS: (&str, &str) = ("super.users", "User:ANONYMOUS");
/// Long enough that a slow machine fences no broker, which would change the compared state.
const SESSION_TIMEOUT: (&str, &str) = ("broker.session.timeout.ms", "30000");
/// A broker holds at most two blocks of 1,000, so the last of these comes from a new block.
const PRODUCER_IDS: usize = 2_100;

/// The controllers before, during and after the trip.
pub(crate) struct Case {
    pub(crate) distribution: Distribution,
    pub(crate) nodes: u32,
    /// Whether the brokers and the first controllers have `controller.quorum.voters`.
    pub(crate) is_static: bool,
    /// Whether the first controllers track eligible replicas. Kafka 4.0 does not by default.
    pub(crate) tracks_eligible_replicas: bool,
    /// The ID bases of the first controllers, of our nodes, and of the exported controllers.
    pub(crate) id_bases: [u32; 3],
}

/// What the brokers know. No move may change the text, or lower a leader epoch.
struct State {
    text: String,
    leader_epochs: BTreeMap<(String, i32), i32>,
}

struct Trip<'a> {
    cluster: &'a mut Cluster,
    case: Case,
    kraft: Controllers,
    /// The address of the SASL listener of broker 0.
    login: String,
    /// The brokers with IDs below this are running.
    running: usize,
    markers: u32,
    last_producer_id: i64,
}

pub(crate) async fn round_trip(case: Case) -> anyhow::Result<()> {
    let options = QuorumOptions::of(case.nodes)
        .with_kafka()
        .with("kafka.node-id-base", case.id_bases[1].to_string())
        .with("kafka.super-users", SUPER_USERS.1)
        .with("broker.session-timeout-ms", SESSION_TIMEOUT.1);
    let cluster = Cluster::new(Quorum::prepare(&options).await?)?;
    let steps = async move |cluster: &mut Cluster| {
        let mut trip = Trip::prepare(cluster, case).await?;
        let result = Box::pin(trip.run()).await;
        result.with_context(|| trip.kraft.log_tails())
    };
    cluster.test(steps).await
}

impl<'a> Trip<'a> {
    /// Formats the first controllers, and adds the brokers.
    async fn prepare(cluster: &'a mut Cluster, case: Case) -> anyhow::Result<Self> {
        let (dir, voters) = (cluster.quorum.dir(), voters(cluster, case.id_bases[0])?);
        let (key, value) = if case.is_static {
            ("controller.quorum.voters", list(&voters))
        } else {
            let servers = cluster.quorum.kafka_bootstrap_servers();
            ("controller.quorum.bootstrap.servers", servers)
        };
        let shared = [(key, value.as_str()), AUTHORIZER, SUPER_USERS];
        let own = [SESSION_TIMEOUT, ("min.insync.replicas", "2")];
        let settings = [&shared[..], &own[..]].concat();
        let kraft = Controllers::new(&case.distribution, &dir.join("kraft"), &voters, &settings)?;
        let arguments: &[&str] = if case.is_static {
            &[]
        } else {
            &["--standalone"]
        };
        kraft.format(arguments).await?;

        let mut logins = Vec::new();
        for id in 0..3 {
            let mut broker = Broker::new(&case.distribution, id, &dir)?;
            for (key, value) in shared {
                broker.set(key, value);
            }
            logins.push(broker.add_scram_listener()?);
            cluster.brokers.push(broker);
        }
        Ok(Self {
            cluster,
            case,
            kraft,
            login: logins.swap_remove(0),
            running: 3,
            markers: 0,
            last_producer_id: -1,
        })
    }

    async fn run(&mut self) -> anyhow::Result<()> {
        self.cluster.step("starting on KRaft");
        self.kraft.start().await?;
        self.cluster.start_brokers().await?;
        // Broker 2 is not a preferred leader, so no rebalancing can change the compared state.
        self.create("load", "0:1:2,1:2:0,1:0:2").await?;
        self.create("kept", "0:1").await?;
        self.cluster.run(&["load-start", "load"]).await?;
        self.change(0).await?;

        self.stop_last_broker(1).await?;
        let before = self.state().await?;
        self.import(1).await?;
        self.verify(&before, 1).await?;
        self.start_last_broker(1).await?;
        self.confirm().await?;

        self.stop_last_broker(2).await?;
        let before = self.state().await?;
        self.export().await?;
        self.verify(&before, 2).await?;
        self.start_last_broker(2).await?;

        // Broker 2 now has an epoch that KRaft took from an offset, far above our log indexes.
        let before = self.state().await?;
        self.import(3).await?;
        self.verify(&before, 3).await?;
        self.confirm().await?;
        self.stop_last_broker(3).await?;
        self.start_last_broker(3).await?;

        let records = self.cluster.run(&["load-finish"]).await?;
        let summary = format!("all {records} records were stored exactly once");
        self.cluster.step(&summary);
        self.cluster.quorum.same_state_everywhere().await.map(drop)
    }

    async fn import(&mut self, round: u32) -> anyhow::Result<()> {
        self.cluster.step("stopping KRaft, and importing");
        self.kraft.stop().await?;
        self.cluster.run(&["load-progress"]).await?;
        let (dir, sources) = (self.cluster.quorum.dir(), self.kraft.dirs.clone());
        let (file, base) = (format!("import-{round}.backup"), self.case.id_bases[1]);
        let import =
            format!("kafka import --node-id-base={base} --min-insync-replicas=2 --output={file}");
        let printed = self.command(&format!("{import} --dry-run"), &sources)?;
        ensure!(!dir.join(&file).exists(), "a dry run wrote:\n{printed}");
        self.command(&import, &sources)?;

        if dir.join("data").exists() {
            fs::rename(dir.join("data"), dir.join(format!("data-before-{round}")))?;
        }
        fs::create_dir(dir.join("data"))?;
        for id in 1..=self.case.nodes {
            let config = format!("--config=node-{id}.yaml --node-id={id} --log-dir=data");
            self.command(&format!("restore {config} --all-nodes {file}"), &[])?;
            self.cluster.quorum.node(id)?.without_bootstrap();
        }
        self.cluster.quorum.start_all()?;
        self.cluster.quorum.registered().await
    }

    /// Starts controllers with the properties that the export writes.
    async fn export(&mut self) -> anyhow::Result<()> {
        self.cluster.step("stopping the nodes, and exporting");
        let mut sources = Vec::new();
        for id in 1..=self.case.nodes {
            self.cluster.quorum.node(id)?.stop().await?;
            sources.push(self.cluster.quorum.data_directory(id));
        }
        self.cluster.run(&["load-progress"]).await?;
        let voters = voters(self.cluster, self.case.id_bases[2])?;
        let export = format!("kafka export --controllers={} --output=out", list(&voters));
        self.command(&export, &sources)?;

        let output = self.cluster.quorum.dir().join("out");
        let file = format!("controller-{}/controller.properties", voters[0].0);
        let text = fs::read_to_string(output.join(file))?;
        let lines = text.lines().filter_map(|line| line.split_once('='));
        let lines = lines.filter(|(key, _)| !["node.id", "listeners", "log.dirs"].contains(key));
        let settings: Vec<_> = lines.chain([SUPER_USERS, SESSION_TIMEOUT]).collect();
        self.kraft = Controllers::new(&self.case.distribution, &output, &voters, &settings)?;
        self.kraft.start().await
    }

    /// Runs an offline command in the quorum's directory, and checks that it leaves its sources
    /// unchanged.
    fn command(&mut self, line: &str, sources: &[PathBuf]) -> anyhow::Result<String> {
        let before = files(sources)?;
        let mut server = self.cluster.quorum.node(1)?.program()?;
        server.args(line.split(' ')).args(sources);
        let output = server.current_dir(self.cluster.quorum.dir()).output()?;
        let printed = String::from_utf8(output.stdout)?;
        let error = String::from_utf8(output.stderr)?;
        ensure!(output.status.success(), "{line} failed:\n{printed}{error}");
        ensure!(files(sources)? == before, "{line} modified its sources");
        Ok(printed)
    }

    async fn confirm(&mut self) -> anyhow::Result<()> {
        let status = self.cluster.quorum.kafka_status().await?;
        ensure!(status["heldBrokers"] == json!([]), "{status}");
        let first_id = self.case.id_bases[1] + 1;
        ensure!(status["voters"][0]["id"] == first_id, "{status}");
        let (rest, path) = (self.cluster.rest().await?, "/kafka:confirm-recovery");
        rest.post(path, &json!({})).await?.success().map(drop)
    }

    async fn verify(&mut self, before: &State, round: u32) -> anyhow::Result<()> {
        self.cluster.step("comparing the state, and changing it");
        let mut after = self.state().await?;
        if self.lacks_eligible_replicas(round) {
            let added = [
                "eligible.leader.replicas.version=1",
                "min.insync.replicas=2",
            ];
            ensure!(
                added.iter().all(|it| after.text.contains(it)),
                "{}",
                after.text
            );
            let is_added = |line: &str| {
                added.iter().any(|it| line.ends_with(it)) && !before.text.contains(line)
            };
            let kept: Vec<&str> = after.text.lines().filter(|line| !is_added(line)).collect();
            after.text = kept.join("\n");
        }
        let (old, new) = (&before.text, &after.text);
        ensure!(old == new, "the state changed from\n{old}\n\nto\n{new}");
        for (partition, epoch) in &before.leader_epochs {
            let found = after.leader_epochs.get(partition);
            ensure!(
                found >= Some(epoch),
                "the leader epoch of {partition:?} fell from {epoch} to {found:?}"
            );
        }
        self.change(round).await
    }

    /// The first import turns eligible replicas on, together with a cluster-wide minimum ISR.
    fn lacks_eligible_replicas(&self, round: u32) -> bool {
        round == 1 && !self.case.tracks_eligible_replicas
    }

    /// Changes every kind of metadata through the current controller.
    async fn change(&mut self, round: u32) -> anyhow::Result<()> {
        let round = round.to_string();
        self.cluster.run(&["migration-change", &round]).await?;
        self.catch_up().await?;
        self.cluster.run(&["migration-login", &self.login]).await?;
        self.allocate_producer_ids().await?;
        self.cluster.run(&["load-progress"]).await?;
        self.cluster.run(&["load-verify"]).await.map(drop)
    }

    /// A new block also shows that the controller accepts the broker's original epoch.
    async fn allocate_producer_ids(&mut self) -> anyhow::Result<()> {
        let mut connection = Connection::open(self.cluster.brokers[0].port).await?;
        let request = InitProducerIdRequest::default().with_transactional_id(None);
        for _ in 0..PRODUCER_IDS {
            let id = wait_until("broker 0 has a producer ID", async || {
                let response = connection.send(&request, 4).await?;
                let codes = [0, ResponseError::CoordinatorLoadInProgress.code()];
                ensure!(codes.contains(&response.error_code), "{response:?}");
                Ok((response.error_code == 0).then_some(response.producer_id.0))
            })
            .await?;
            let last = std::mem::replace(&mut self.last_producer_id, id);
            ensure!(id > last, "producer ID {id} was issued after {last}");
        }
        Ok(())
    }

    async fn stop_last_broker(&mut self, round: u32) -> anyhow::Result<()> {
        self.cluster.step("stopping broker 2");
        let (moving, offline) = (format!("moving-{round}"), format!("offline-{round}"));
        for (topic, replicas) in [(moving.as_str(), "0:1"), (offline.as_str(), "2")] {
            self.create(topic, replicas).await?;
            self.cluster.run(&["produce", topic, "a b c"]).await?;
        }
        self.cluster.brokers[2].stop().await?;
        self.running = 2;
        let reassign = ["start-reassignment", &moving, "1,2"];
        self.cluster.run(&reassign).await?;
        let candidates = if self.lacks_eligible_replicas(round) {
            "isr=[2] eligible=[]"
        } else {
            "isr=[] eligible=[2]"
        };
        let expected = [
            format!("partition {offline} 0 leader=-1 replicas=[2] {candidates}"),
            format!("reassignment {moving}-0 adding=[2] removing=[0]"),
        ];
        let mut last = String::new();
        let probe = async |cluster: &mut Cluster| {
            last = cluster.run(&["migration-state"]).await?;
            let is_fenced = !last.contains("(id: 2 ");
            Ok(is_fenced && expected.iter().all(|line| last.contains(line)))
        };
        let what = "a partition is offline, and another is being reassigned";
        let waited = self.cluster.until(what, probe).await;
        waited.context(last)
    }

    /// The reassignment finishes, and the offline partition returns with its records.
    async fn start_last_broker(&mut self, round: u32) -> anyhow::Result<()> {
        self.cluster.step("starting broker 2");
        self.cluster.brokers[2].start()?;
        self.cluster.brokers[2].wait_until_ready().await?;
        self.running = 3;
        for earlier in 1..=round {
            for (kind, replicas) in [("moving", &[1, 2][..]), ("offline", &[2][..])] {
                let topic = format!("{kind}-{earlier}");
                self.in_sync(&topic).await?;
                let found = seen_by(&self.cluster.brokers[0], &topic).await?;
                ensure!(found[0].replicas == replicas, "{topic} has {found:?}");
                self.cluster.expect_values(&topic, "a b c").await?;
            }
        }
        self.in_sync("load").await
    }

    async fn state(&mut self) -> anyhow::Result<State> {
        self.catch_up().await?;
        let mut connection = Connection::open(self.cluster.brokers[0].port).await?;
        let request = MetadataRequest::default().with_topics(None);
        let mut leader_epochs = BTreeMap::new();
        for topic in connection.send(&request, 12).await?.topics {
            let name = topic.name.context("a topic has no name")?.0.to_string();
            for row in topic.partitions {
                leader_epochs.insert((name.clone(), row.partition_index), row.leader_epoch);
            }
        }
        Ok(State {
            text: self.cluster.run(&["migration-state"]).await?,
            leader_epochs,
        })
    }

    /// Waits until the running brokers have everything that the current controller has.
    async fn catch_up(&mut self) -> anyhow::Result<()> {
        self.markers += 1;
        let topic = format!("marker-{}", self.markers);
        self.create(&topic, "0:1").await
    }

    /// Unlike [`Cluster::create`], this works without our nodes.
    async fn create(&mut self, topic: &str, replicas: &str) -> anyhow::Result<()> {
        let arguments =
            format!("--create --if-not-exists --topic {topic} --replica-assignment {replicas}");
        self.cluster.tool("TopicCommand", &arguments).await?;
        self.in_sync(topic).await
    }

    async fn in_sync(&mut self, topic: &str) -> anyhow::Result<()> {
        let running = self.running;
        let is_healthy = |it: &Partition| it.leader.is_some() && it.isr.len() == it.replicas.len();
        let probe = async |cluster: &mut Cluster| {
            for broker in &cluster.brokers[..running] {
                let found = seen_by(broker, topic).await?;
                if found.is_empty() || !found.iter().all(is_healthy) {
                    return Ok(false);
                }
            }
            Ok(true)
        };
        let what = format!("the running brokers see that {topic} is in sync");
        self.cluster.until(&what, probe).await
    }
}

/// Returns the Kafka ID and the port of each node, for an ID base.
fn voters(cluster: &mut Cluster, base: u32) -> anyhow::Result<Vec<(u32, u16)>> {
    let nodes = cluster.quorum.nodes().iter();
    let voters = nodes.map(|node| Some((base + node.id, node.kafka_port?)));
    let voters = voters.collect::<Option<Vec<_>>>();
    voters.context("a node has no Kafka listener")
}

fn list(voters: &[(u32, u16)]) -> String {
    let items = voters.iter();
    let items = items.map(|(id, port)| format!("{id}@127.0.0.1:{port}"));
    items.collect::<Vec<_>>().join(",")
}

/// Returns the size and modification time of everything in the directories.
fn files(dirs: &[PathBuf]) -> anyhow::Result<BTreeMap<PathBuf, (u64, SystemTime)>> {
    let (mut found, mut pending) = (BTreeMap::new(), dirs.to_vec());
    while let Some(path) = pending.pop() {
        let metadata = fs::metadata(&path)?;
        if metadata.is_dir() {
            for entry in fs::read_dir(&path)? {
                pending.push(entry?.path());
            }
        }
        found.insert(path, (metadata.len(), metadata.modified()?));
    }
    Ok(found)
}
