//! Unclean elections that compare the replicas' logs.

use std::time::Duration;

use dmq_ids::Rng;
use dmq_metadata::RejectionCode::EligibleLeadersNotAvailable;
use dmq_metadata::events::EventKind;
use dmq_metadata::fixtures::{
    Cluster, assigned, brokers, by_name, kafka_broker, reassign, serving_at, set,
};
use dmq_metadata::longest_log::LogEnd;
use dmq_metadata::reassignment::waits;
use dmq_metadata::{
    AssignDirectories, Batch, BrokerId, BrokerIncarnation, Command, DirectoryAssignment,
    DirectoryId, Election, Envelope, FeatureLevel, LeaderEpoch, LogTime, MIN_INSYNC_REPLICAS,
    PartitionId, RejectionCode, SetLogComparison, SetQuarantine, UnregisterBroker, UpdateLeader,
    audit, balance,
};
use uuid::Uuid;

use super::{ConnectionSettings, Elections, Found, LogEnds, Questions, RoundPlan};
use crate::fixtures::{Node, restart};
use crate::removals::Removals;

mod ceilings;
mod divergence;
mod gaps;
mod rounds;

const TIMEOUT: u64 = 60;
const YEAR: u64 = 365 * 24 * 3_600;
const CONNECTION: ConnectionSettings = ConnectionSettings {
    is_automatic: true,
    has_listener: true,
    has_worked: true,
    election_wait: Duration::from_secs(TIMEOUT),
};
const UNCLEAN: &str = "unclean.leader.election.enable";

/// The topic `t` on brokers 1 to 3, with a minimum ISR of 2.
struct Scene {
    cluster: Cluster,
    elections: Elections,
    connection: ConnectionSettings,
    /// Whether brokers that do not respond deny the request, rather than being unreachable.
    denies: bool,
    /// What each broker responds, if anything.
    logs: [Option<LogEnd>; 3],
    /// What each broker responds to a question about an earlier epoch.
    earlier_parts: [Option<LogEnd>; 3],
    /// Where the brokers have stopped reading the metadata, if they have.
    read_offset: Option<u64>,
    /// The latest audit event.
    event: String,
}

fn end(epoch: u32, offset: u64) -> LogEnd {
    let epoch = (offset > 0).then_some(LeaderEpoch(epoch));
    LogEnd::new(epoch, offset)
}

fn compare(enabled: bool) -> Command {
    Command::SetLogComparison(SetLogComparison::to(enabled))
}

fn elect(topic: &str, partition: u32, election: Election) -> Command {
    Command::UpdateLeader(UpdateLeader {
        topic: by_name(topic),
        partition_id: PartitionId(partition),
        election,
        leader_epoch: None,
        partition_epoch: None,
    })
}

/// Returns the code and the field of a command's rejection.
fn rejection(cluster: &mut Cluster, command: Command) -> (RejectionCode, String) {
    let rejection = cluster.run(command).unwrap_err();
    (rejection.code, rejection.field.unwrap())
}

impl Scene {
    fn at(level: FeatureLevel) -> Self {
        let mut cluster = serving_at(level, 3);
        cluster.expect(assigned("t", &[&[1, 2, 3]]));
        cluster.expect(set("t", MIN_INSYNC_REPLICAS, "2"));
        Self {
            cluster,
            elections: Elections::default(),
            connection: CONNECTION,
            denies: false,
            logs: [end(0, 5), end(0, 8), end(0, 9)].map(Some),
            earlier_parts: [None; 3],
            read_offset: None,
            event: String::new(),
        }
    }

    fn new() -> Self {
        let mut scene = Self::at(FeatureLevel::MAX);
        scene.tick(0);
        scene
    }

    /// The controller has never had a response from a broker.
    fn with_untried_connection() -> Self {
        let mut scene = Self::at(FeatureLevel::MAX);
        scene.connection.has_worked = false;
        scene.tick(0);
        scene
    }

    /// All nodes restart, and have yet to hear from a broker.
    fn restart_nodes(&mut self) {
        self.elections = Elections::default();
        self.connection.has_worked = false;
    }

    fn run(&mut self, command: Command) {
        let envelope = self.cluster.envelope(command);
        assert_eq!(Envelope::decode(&envelope.encode()).as_ref(), Ok(&envelope));
        let applied = self.cluster.apply(&envelope);
        applied.outcome.unwrap();
        let mut lines = audit::lines(&applied.actions);
        lines.retain(|line| line.kind != EventKind::LogComparisonSet);
        if let Some(event) = lines.last() {
            self.event = event.to_string();
        }
    }

    /// Lets the broker confirm the removal of replicas.
    fn heartbeat(&mut self, id: u32) {
        let node = Node::controller(self.cluster.clone());
        let heartbeats = [(BrokerId(id), self.cluster.image.kafka_offset())].into();
        for command in Removals::default().step(node.local(), &heartbeats) {
            self.run(command);
        }
    }

    fn cut_power(&mut self) {
        self.run(Command::FenceBrokers(self.cluster.sessions(&[1, 2, 3])));
    }

    fn register(&mut self, id: u32) {
        restart(&mut self.cluster, id);
    }

    /// All brokers crash and register again, but only some finish their log recovery.
    fn crash(&mut self, recovered: &[u32]) {
        self.cut_power();
        for id in 1..=3 {
            self.register(id);
        }
        self.run(Command::UnfenceBrokers(self.cluster.sessions(recovered)));
    }

    /// Starts a fenced broker on a new disk.
    fn wipe(&mut self, id: u32) {
        let directory = DirectoryId::from_u128(5_000 + u128::from(id));
        let mut registration = kafka_broker(id);
        registration.incarnation = Some(BrokerIncarnation(Uuid::from_u64_pair(2, id.into())));
        registration.kafka.as_mut().unwrap().directories = vec![directory];
        self.run(Command::RegisterBroker(registration));
        self.run(Command::AssignDirectories(AssignDirectories {
            broker_id: BrokerId(id),
            epoch: self.cluster.broker(id).epoch,
            assignments: vec![DirectoryAssignment {
                topic_id: self.cluster.topic("t").id,
                partition_id: PartitionId(0),
                directory,
            }],
        }));
        self.logs[id as usize - 1] = Some(end(0, 0));
        self.cluster.unfence(id);
    }

    /// The partition grows from broker 1 to all three. Only broker 2 has caught up, and a power cut
    /// will leave it with the longest log.
    fn growing() -> Self {
        let mut scene = Self::new();
        scene.run(set("t", MIN_INSYNC_REPLICAS, "1"));
        scene.run(reassign("t", 0, &[1]));
        scene.heartbeat(1);
        scene.run(reassign("t", 0, &[1, 2, 3]));
        scene.cluster.set_isr("t", 0, &[1, 2]);
        scene.logs = [Some(end(0, 5)), Some(end(0, 8)), None];
        scene
    }

    /// Both followers die, and by second 3 the leader has reported a log that ends at `offset`.
    fn with_lonely_leader(offset: u64) -> Self {
        let mut scene = Self::new();
        scene.run(set("t", MIN_INSYNC_REPLICAS, "1"));
        scene.run(Command::FenceBrokers(scene.cluster.sessions(&[2, 3])));
        scene.logs = [Some(end(0, offset)); 3];
        assert_eq!([scene.tick(1), scene.tick(3)], [Some(1); 2]);
        scene
    }

    /// The leader crashes in second 10, and returns with a log that ends at `offset`.
    fn crash_leader(&mut self, offset: u64) {
        self.cluster.fence(1);
        self.register(1);
        self.tick(10);
        self.logs[0] = Some(end(0, offset));
        self.cluster.unfence(1);
    }

    fn respond(&self, questions: Questions) -> Found {
        let mut found = Found::default();
        for (broker, keys) in questions {
            let logs = keys[0].up_to.map_or(self.logs, |_| self.earlier_parts);
            match logs[broker.0 as usize - 1] {
                Some(end) => found.ends.push((broker, keys[0], end)),
                None if self.denies => _ = found.denied.insert(keys[0].key.0),
                None => _ = found.failed.insert(broker),
            }
        }
        found
    }

    /// Runs one round of the controller, and returns what it asked and what it proposes.
    fn round(&mut self, second: u64) -> (Questions, Vec<Command>) {
        let mut node = Node::controller(self.cluster.clone());
        node.now = Duration::from_secs(second);
        let local = node.local();
        let read = self.read_offset.unwrap_or(local.image.kafka_offset());
        let heartbeats = (1..=3).map(|id| (BrokerId(id), read)).collect();
        match self
            .elections
            .start_round(local, Some(self.connection), &heartbeats)
        {
            RoundPlan::Configure(command) => {
                self.run(command);
                self.round(second)
            }
            RoundPlan::Ask(questions) => {
                let found = self.respond(questions.clone());
                (questions, self.elections.finish_round(local, found, local))
            }
            RoundPlan::StandBy => Default::default(),
        }
    }

    /// Runs one round of the controller, and returns the leader.
    fn tick(&mut self, second: u64) -> Option<u32> {
        for command in self.round(second).1 {
            self.run(command);
        }
        self.leader()
    }

    /// Runs rounds for long enough that every timeout ends, and returns the leader.
    fn wait(&mut self, start: u64) -> Option<u32> {
        let leaders = [0, 10, 20, YEAR].map(|later| self.tick(start + later));
        leaders[3]
    }

    fn leader(&self) -> Option<u32> {
        self.cluster.partition("t", 0).leader.map(|id| id.0)
    }

    #[track_caller]
    fn expect_event(&self, suffix: &str) {
        assert!(self.event.ends_with(suffix), "{}", self.event);
    }
}

#[test]
fn of_replicas_that_left_together_the_longest_log_wins() {
    let expired = |offset| LogEnd::new(None, offset);
    for (logs, winner) in [
        ([end(0, 5), end(0, 9), end(0, 9)], 2),
        ([end(1, 90), end(2, 8), end(2, 9)], 3),
        ([end(0, 0), end(0, 0), end(0, 1)], 3),
        ([end(0, 0), end(0, 0), end(0, 0)], 1),
        ([end(4, 5), expired(9), expired(7)], 2),
        ([expired(9), end(4, 9), expired(7)], 2),
    ] {
        let mut scene = Scene::new();
        scene.logs = logs.map(Some);
        scene.crash(&[1, 2, 3]);
        assert_eq!(
            (scene.leader(), scene.tick(0)),
            (None, Some(winner)),
            "{logs:?}"
        );
        scene.expect_event("; 1 chose the longest log of all replicas");
    }
}

#[test]
fn timeout_of_a_topic_that_allows_unclean_elections_elects_by_what_is_known() {
    let (partial, skipped) = ("that responded", "; 1 did not compare logs");
    for (offsets, winner, event) in [
        ([None, None, None], 1, skipped),
        ([Some(0), Some(4), None], 2, partial),
        ([Some(0), None, Some(0)], 2, skipped),
        ([None, Some(4), Some(5)], 3, partial),
        ([None, Some(4), None], 1, skipped),
    ] {
        let mut scene = Scene::new();
        scene.run(set("t", UNCLEAN, "true"));
        scene.logs = offsets.map(|it| it.map(|offset| end(0, offset)));
        scene.crash(&[1, 2, 3]);
        scene.elections = Elections::default();
        let leaders = [0, TIMEOUT - 1, TIMEOUT].map(|second| scene.tick(second));
        assert_eq!(leaders, [None, None, Some(winner)], "{offsets:?}");
        scene.expect_event(event);
    }
}

#[test]
fn late_replica_is_awaited_without_limit() {
    for online in [&[1, 2][..], &[1], &[2]] {
        let mut scene = Scene::new();
        scene.crash(online);
        assert_eq!(scene.wait(0), None, "{online:?}");
        scene.run(Command::UnfenceBrokers(scene.cluster.sessions(&[1, 2, 3])));
        assert_eq!(scene.tick(2 * YEAR), Some(3));
    }
}

#[test]
fn unregistered_replica_is_not_awaited() {
    let mut scene = Scene::new();
    scene.crash(&[1, 2]);
    scene.run(Command::UnregisterBroker(UnregisterBroker {
        broker_id: BrokerId(3),
    }));
    assert_eq!(scene.tick(0), Some(2));
}

#[test]
fn absent_eligible_replica_is_awaited_without_limit() {
    let mut scene = Scene::new();
    scene.cut_power();
    scene.register(1);
    scene.cluster.unfence(1);
    assert_eq!(scene.wait(0), None);
}

#[test]
fn topic_that_allows_unclean_elections_fails_over_at_once() {
    let mut scene = Scene::new();
    scene.run(set("t", MIN_INSYNC_REPLICAS, "1"));
    scene.run(set("t", UNCLEAN, "true"));
    scene.cluster.set_isr("t", 0, &[1]);
    scene.cluster.fence(1);
    assert_eq!(balance::unclean_elections(&scene.cluster.image).count(), 0);
    assert_eq!(scene.tick(0), Some(3));
}

#[test]
fn single_replica_on_a_new_disk_waits_for_its_unfinished_copy() {
    let mut scene = Scene::new();
    scene.run(set("t", MIN_INSYNC_REPLICAS, "1"));
    scene.run(reassign("t", 0, &[1]));
    scene.heartbeat(1);
    scene.run(reassign("t", 0, &[1, 2]));
    scene.tick(0);
    scene.cut_power();
    scene.wipe(1);
    assert_eq!([scene.tick(0), scene.tick(9_000)], [None, None]);
}

#[test]
fn new_disks_wait_for_absent_replicas_until_the_topic_allows_the_loss() {
    let mut scene = Scene::new();
    scene.crash(&[]);
    scene.tick(0);
    // In this order, the role of the last leader passes to an empty replica.
    scene.wipe(2);
    scene.wipe(1);
    assert_eq!([scene.tick(0), scene.tick(9_000)], [None, None]);
    scene.restart_nodes();
    assert_eq!([scene.tick(0), scene.tick(9_000)], [None, None]);
    scene.run(set("t", UNCLEAN, "true"));
    assert_eq!(scene.tick(9_000), Some(1));
}

#[test]
fn topic_that_allows_unclean_elections_waits_a_minute_only_after_an_outage() {
    for (was_allowed, leaders) in [("true", [None, None, Some(2)]), ("false", [Some(2); 3])] {
        let mut scene = Scene::new();
        scene.run(set("t", UNCLEAN, was_allowed));
        scene.crash(&[]);
        scene.tick(0);
        scene.cluster.unfence(2);
        scene.run(set("t", UNCLEAN, "true"));
        assert_eq!([0, 59, 60].map(|second| scene.tick(second)), leaders);
    }
}

#[test]
fn failed_connection_ends_the_wait_only_if_it_has_never_worked() {
    for (denies, due) in [(true, 5), (false, 10)] {
        for (mut scene, leader) in [
            (Scene::with_untried_connection(), Some(1)),
            (Scene::new(), None),
        ] {
            scene.restart_nodes();
            (scene.logs, scene.denies) = ([None; 3], denies);
            scene.crash(&[1, 2]);
            let leaders = [0, 4, due].map(|second| scene.tick(second));
            assert_eq!(leaders, [None, None, leader], "{denies}");
            assert_eq!(scene.wait(due), leader);
        }
    }
}

#[test]
fn unreachable_broker_is_awaited_while_any_other_responds() {
    let mut scene = Scene::with_untried_connection();
    scene.logs[2] = None;
    scene.crash(&[1, 2, 3]);
    assert_eq!(scene.wait(0), None);
}

#[test]
fn connection_that_has_lost_its_listener_is_given_up_only_while_no_partition_waits() {
    let mut scene = Scene::new();
    scene.crash(&[1, 2]);
    scene.restart_nodes();
    scene.connection.has_listener = false;
    assert_eq!(scene.wait(0), None);
    scene.cluster.unfence(3);
    assert_eq!(scene.wait(YEAR), Some(3));
    let stored = scene.cluster.image.log_comparison();
    assert_eq!(stored, SetLogComparison::to(false));
}

#[test]
fn level_10_waits_without_limit_too() {
    let mut scene = Scene::at(FeatureLevel(10));
    scene.tick(0);
    scene.logs = [None; 3];
    scene.crash(&[1, 2]);
    assert_eq!(scene.wait(0), None);
}

#[test]
fn single_replica_needs_no_comparison() {
    let mut scene = Scene::new();
    scene.run(assigned("single", &[&[1]]));
    scene.crash(&[1]);
    assert_eq!(
        scene.cluster.partition("single", 0).leader,
        Some(BrokerId(1))
    );
}

#[test]
fn changed_move_keeps_the_added_replicas_until_their_logs_are_compared() {
    for (target, last) in [(&[][..], &[1][..]), (&[1], &[1]), (&[1, 3], &[1, 3])] {
        let mut scene = Scene::growing();
        scene.crash(&[1, 2]);
        scene.run(reassign("t", 0, target));
        assert_eq!(scene.tick(0), None, "{target:?}");
        scene.logs[2] = Some(end(0, 0));
        scene.cluster.unfence(3);
        assert_eq!(scene.tick(1), Some(2), "{target:?}");

        scene.cluster.set_isr("t", 0, &[2]);
        scene.cluster.set_isr("t", 0, &[&[2], last].concat());
        scene.heartbeat(1);
        let row = scene.cluster.partition("t", 0);
        assert_eq!((&row.replicas, &row.reassignment), (&brokers(last), &None));
    }
}

#[test]
fn offline_move_can_be_cancelled_whichever_brokers_have_returned() {
    for order in [
        [1, 2, 3],
        [2, 1, 3],
        [2, 3, 1],
        [3, 2, 1],
        [1, 3, 2],
        [3, 1, 2],
    ] {
        for returned in 0..order.len() {
            let mut scene = Scene::growing();
            scene.cut_power();
            for (position, id) in order.into_iter().enumerate() {
                if position == returned {
                    scene.run(reassign("t", 0, &[]));
                }
                scene.register(id);
                scene.cluster.unfence(id);
            }
            scene.logs[2] = Some(end(0, 0));
            assert_eq!(scene.tick(0), Some(2), "{returned} of {order:?}");
        }
    }
}

#[test]
fn cancelled_move_ends_when_its_eligible_replica_returns() {
    let mut scene = Scene::growing();
    scene.cut_power();
    scene.register(2);
    scene.run(reassign("t", 0, &[]));
    scene.cluster.unfence(1);
    scene.heartbeat(1);
    let row = scene.cluster.partition("t", 0);
    assert_eq!((&row.replicas, &row.reassignment), (&brokers(&[1]), &None));
}

#[test]
fn offline_move_waits_for_the_replicas_that_are_absent() {
    let mut scene = Scene::growing();
    scene.crash(&[1, 2]);
    let waits = waits(&scene.cluster.image, &scene.cluster.partition("t", 0));
    let awaited: Vec<_> = waits.iter().map(|it| it.broker_id).collect();
    assert_eq!(awaited, brokers(&[3]));
}

#[test]
fn cancelled_move_that_an_older_release_left_without_a_leader_elects_the_last_one() {
    let mut scene = Scene::at(FeatureLevel(8));
    scene.run(compare(true));
    scene.run(assigned("single", &[&[1]]));
    scene.run(reassign("single", 0, &[2]));
    scene.crash(&[1]);
    scene.run(reassign("single", 0, &[]));
    scene.run(Command::SetFeatureLevel(FeatureLevel::MIN));
    assert_eq!(scene.cluster.partition("single", 0).leader, None);
    let operations = balance::unclean_elections(&scene.cluster.image).collect();
    scene.run(Command::Batch(Batch { operations }));
    assert_eq!(
        scene.cluster.partition("single", 0).leader,
        Some(BrokerId(1))
    );
}

#[test]
fn election_without_a_current_choice_is_rejected() {
    let mut scene = Scene::new();
    scene.crash(&[1, 2, 3]);
    let partition = scene.cluster.partition("t", 0);
    let choice = LogEnds::default().choose(&scene.cluster.image, &partition);
    let stale = elect("t", 0, Election::LongestLog(choice.unwrap()));
    scene.crash(&[1, 2, 3]);
    for command in [stale, elect("t", 0, Election::Unclean)] {
        assert_eq!(
            rejection(&mut scene.cluster, command),
            (EligibleLeadersNotAvailable, "type".into())
        );
    }
}

#[test]
fn automatic_election_is_rejected_once_the_topic_forbids_it() {
    for compares_logs in [true, false] {
        let mut scene = Scene::new();
        scene.run(compare(compares_logs));
        scene.run(set("t", MIN_INSYNC_REPLICAS, "1"));
        scene.cluster.set_isr("t", 0, &[1]);
        scene.cluster.fence(1);
        scene.run(set("t", UNCLEAN, "true"));
        let election = if compares_logs {
            scene.round(0).1.remove(0)
        } else {
            let operations = balance::unclean_elections(&scene.cluster.image).collect();
            Command::Batch(Batch { operations })
        };
        for (is_allowed, has_leader) in [("false", false), ("true", true)] {
            scene.run(set("t", UNCLEAN, is_allowed));
            scene.run(election.clone());
            assert_eq!(scene.leader().is_some(), has_leader, "{compares_logs}");
        }
    }
}

#[test]
fn move_to_the_only_survivor_completes_without_an_isr_change() {
    let mut scene = Scene::with_lonely_leader(5);
    scene.crash_leader(5);
    assert_eq!(scene.tick(10), Some(1));
    scene.run(reassign("t", 0, &[1]));
    scene.heartbeat(1);
    assert_eq!(scene.cluster.partition("t", 0).replicas, brokers(&[1]));
}

#[test]
fn disabling_the_comparison_elects_the_last_leader() {
    let mut scene = Scene::new();
    scene.crash(&[1, 2, 3]);
    scene.run(compare(false));
    scene.expect_event("(leader 1); 1 did not compare logs");
}

#[test]
fn unclean_elections_are_counted_for_a_day() {
    let mut scene = Scene::at(FeatureLevel::MIN);
    scene.crash(&[1]);
    scene.crash(&[1]);
    scene.expect_event("; 1 did not compare logs");
    let after = |hours: u64| {
        let now = LogTime(hours * 3_600_000);
        let recent = scene.cluster.image.recent_unclean_elections(now);
        recent.map(|it| it.counts.to_string())
    };
    assert_eq!(after(23).as_deref(), Some("2 did not compare logs"));
    assert_eq!(after(24), None);
}

#[test]
fn longest_log_wins_despite_further_crashes_and_failovers() {
    for seed in 0..200 {
        let (mut rng, mut scene) = (Rng::new(seed), Scene::new());
        scene.run(set("t", UNCLEAN, &rng.once_in(2).to_string()));
        scene.cut_power();
        let leader = (0..5 * TIMEOUT).find_map(|step| {
            let leader = scene.tick(step / 10);
            if leader.is_some() {
                return leader;
            }
            if rng.once_in(5) {
                scene.restart_nodes();
            }
            let id = 1 + rng.scaled(3);
            scene.cluster.fence(id);
            scene.logs[id as usize - 1] = Some(end(rng.scaled(3), rng.between(0, 5)));
            scene.register(id);
            if !rng.once_in(4) {
                scene.cluster.unfence(id);
            }
            None
        });
        let elected = scene.logs[leader.unwrap() as usize - 1];
        assert!(scene.logs.iter().all(|log| *log <= elected), "seed {seed}");
    }
}

#[test]
fn quarantined_broker_wins_only_with_a_longer_log() {
    for (offset, winner) in [(9, 3), (10, 1)] {
        let mut scene = Scene::new();
        scene.logs[0] = Some(end(0, offset));
        scene.crash(&[1, 2, 3]);
        scene.run(SetQuarantine::manual(BrokerId(1), ""));
        assert_eq!((scene.leader(), scene.tick(0)), (None, Some(winner)));
        scene.expect_event("; 1 chose the longest log of all replicas");
        assert_eq!(scene.cluster.broker(1).appears_fenced(), winner != 1);
    }
}

#[test]
fn quarantined_broker_is_not_elected_while_an_eligible_replica_is_down() {
    let mut scene = Scene::new();
    scene.run(set("t", UNCLEAN, "true"));
    scene.run(SetQuarantine::manual(BrokerId(1), ""));
    scene.run(Command::FenceBrokers(scene.cluster.sessions(&[2, 3])));
    assert_eq!([scene.tick(0), scene.tick(9_000)], [None, None]);
    scene.cluster.unfence(3);
    assert_eq!(scene.leader(), Some(3));
}
