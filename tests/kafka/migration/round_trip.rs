//! Moves running brokers from KRaft controllers to our nodes, back, and in again, under load.
//!
//! Brokers 0 and 1 are never restarted. Broker 2 is down during the first two moves, which leaves a
//! partition offline and a reassignment under way.

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{Broker, Connection, Controllers, Distribution};
use dmq_harness::local::{Quorum, QuorumOptions, wait_until};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::InitProducerIdRequest;

use super::{
    AUTHORIZER, BOOTSTRAP_SERVERS, MIN_ISR, SESSION_TIMEOUT, State, VOTERS, catch_up, confirm,
    create, finish_load, in_sync, list, restore, start_nodes, voters,
};
use crate::cluster::{Cluster, seen_by};

const SUPER_USERS: (&str, &str) = ("super.users", "User:ANONYMOUS");
/// A broker holds at most two blocks of 1,000, so the last of these comes from a new block.
const PRODUCER_IDS: usize = 2_100;

/// The controllers before, during and after the trip.
struct Case {
    distribution: Distribution,
    nodes: u32,
    /// Whether the brokers and the first controllers have `controller.quorum.voters`.
    is_static: bool,
    /// Whether the first controllers track eligible replicas. Kafka 4.0 does not by default.
    tracks_eligible_replicas: bool,
    /// The ID bases of the first controllers, of our nodes, and of the exported controllers.
    id_bases: [u32; 3],
}

struct Trip<'a> {
    cluster: &'a mut Cluster,
    case: Case,
    kraft: Controllers,
    /// The address of the SASL listener of broker 0.
    login: String,
    last_producer_id: i64,
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn migration_of_a_static_quorum_loses_nothing_in_either_direction() -> anyhow::Result<()> {
    let case = Case {
        distribution: Distribution::oldest()?,
        nodes: 3,
        is_static: true,
        tracks_eligible_replicas: false,
        id_bases: [100, 100, 100],
    };
    Box::pin(round_trip(case)).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn migration_of_a_dynamic_quorum_loses_nothing_in_either_direction() -> anyhow::Result<()> {
    let case = Case {
        distribution: Distribution::newest()?,
        nodes: 1,
        is_static: false,
        tracks_eligible_replicas: true,
        id_bases: [100, 9000, 200],
    };
    Box::pin(round_trip(case)).await
}

async fn round_trip(case: Case) -> anyhow::Result<()> {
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
        let (dir, voters) = (cluster.quorum.dir(), voters(cluster, case.id_bases[0] + 1)?);
        let (key, value) = if case.is_static {
            (VOTERS, list(&voters))
        } else {
            let servers = cluster.quorum.kafka_bootstrap_servers();
            (BOOTSTRAP_SERVERS, servers)
        };
        let shared = [(key, value.as_str()), AUTHORIZER, SUPER_USERS];
        let own = [SESSION_TIMEOUT, MIN_ISR];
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
            last_producer_id: -1,
        })
    }

    async fn run(&mut self) -> anyhow::Result<()> {
        self.cluster.step("starting on KRaft");
        self.kraft.start().await?;
        self.cluster.start_brokers().await?;
        // Broker 2 is not a preferred leader, so no rebalancing can change the compared state.
        create(self.cluster, "load", "0:1:2,1:2:0,1:0:2").await?;
        create(self.cluster, "kept", "0:1").await?;
        self.cluster.run(&["load-start", "load"]).await?;
        self.change(0).await?;

        self.stop_last_broker(1).await?;
        let before = State::read(self.cluster).await?;
        self.import(1).await?;
        self.verify(&before, 1).await?;
        self.start_last_broker(1).await?;
        confirm(self.cluster, self.case.id_bases[1] + 1).await?;

        self.stop_last_broker(2).await?;
        let before = State::read(self.cluster).await?;
        self.export().await?;
        self.verify(&before, 2).await?;
        self.start_last_broker(2).await?;

        // Broker 2 now has an epoch that KRaft took from an offset, far above our log indexes.
        let before = State::read(self.cluster).await?;
        self.import(3).await?;
        self.verify(&before, 3).await?;
        confirm(self.cluster, self.case.id_bases[1] + 1).await?;
        self.stop_last_broker(3).await?;
        self.start_last_broker(3).await?;

        finish_load(self.cluster).await?;
        self.cluster.quorum.same_state_everywhere().await.map(drop)
    }

    async fn import(&mut self, round: u32) -> anyhow::Result<()> {
        self.cluster.step("stopping KRaft, and importing");
        self.kraft.stop().await?;
        self.cluster.run(&["load-progress"]).await?;
        let (file, base) = (format!("import-{round}.backup"), self.case.id_bases[1]);
        let flags = format!("--node-id-base={base} --min-insync-replicas=2");
        super::import(self.cluster, &flags, &file, &self.kraft.dirs)?;
        restore(self.cluster, &file)?;
        start_nodes(self.cluster).await
    }

    /// Starts controllers with the properties that the export writes.
    async fn export(&mut self) -> anyhow::Result<()> {
        let voters = voters(self.cluster, self.case.id_bases[2] + 1)?;
        let flags = format!("--controllers={}", list(&voters));
        super::export(self.cluster, &flags).await?;
        let output = self.cluster.quorum.dir().join("out");
        self.kraft = Controllers::exported(&self.case.distribution, &output, &voters)?;
        for (key, value) in [SUPER_USERS, SESSION_TIMEOUT] {
            self.kraft.set(key, value);
        }
        self.kraft.start().await
    }

    async fn verify(&mut self, before: &State, round: u32) -> anyhow::Result<()> {
        self.cluster.step("comparing the state, and changing it");
        let mut after = State::read(self.cluster).await?;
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
        after.continues(before)?;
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
        catch_up(self.cluster).await?;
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
            create(self.cluster, topic, replicas).await?;
            self.cluster.run(&["produce", topic, "a b c"]).await?;
        }
        self.cluster.brokers[2].stop().await?;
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
        for earlier in 1..=round {
            for (kind, replicas) in [("moving", &[1, 2][..]), ("offline", &[2][..])] {
                let topic = format!("{kind}-{earlier}");
                in_sync(self.cluster, &topic).await?;
                let has_arrived = async |cluster: &mut Cluster| {
                    Ok(seen_by(&cluster.brokers[0], &topic).await?[0].replicas == replicas)
                };
                let what = format!("{topic} is on brokers {replicas:?}");
                self.cluster.until(&what, has_arrived).await?;
                self.cluster.expect_values(&topic, "a b c").await?;
            }
        }
        in_sync(self.cluster, "load").await
    }
}
