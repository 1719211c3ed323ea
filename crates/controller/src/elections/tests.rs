//! Unclean elections that compare the replicas' logs.

use std::time::Duration;

use dmq_ids::Rng;
use dmq_metadata::RejectionCode::{EligibleLeadersNotAvailable, UnsupportedVersion};
use dmq_metadata::events::EventKind;
use dmq_metadata::fixtures::{
    Cluster, assigned, brokers, by_name, kafka_broker, reassign, serving_at, set,
};
use dmq_metadata::longest_log::LogEnd;
use dmq_metadata::reassignment::waits;
use dmq_metadata::{
    AssignDirectories, Batch, BrokerId, BrokerIncarnation, Command, DirectoryAssignment,
    DirectoryId, Election, Envelope, FeatureLevel, LeaderEpoch, LogTime, MIN_INSYNC_REPLICAS,
    PartitionId, RejectionCode, SetLogComparison, SetQuarantine, UpdateLeader, audit, balance,
};
use uuid::Uuid;

use super::Questions;
use super::elector::Elector;
use crate::fixtures::{Node, restart};
use crate::removals::Removals;

mod divergence;
mod rounds;

const TIMEOUT: u64 = 300;
const UNCLEAN: &str = "unclean.leader.election.enable";

/// The topic `t` on brokers 1 to 3, with a minimum ISR of 2.
struct Scene {
    cluster: Cluster,
    elector: Elector,
    /// What each broker responds, if anything.
    logs: [Option<LogEnd>; 3],
    /// What each broker responds to a question about an earlier epoch.
    earlier_parts: [Option<LogEnd>; 3],
    /// The latest audit event.
    event: String,
}

fn end(epoch: u32, offset: u64) -> LogEnd {
    let epoch = (offset > 0).then_some(LeaderEpoch(epoch));
    LogEnd { epoch, offset }
}

fn compare(enabled: bool) -> Command {
    Command::SetLogComparison(SetLogComparison { enabled })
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
            elector: Elector::default(),
            logs: [end(0, 5), end(0, 8), end(0, 9)].map(Some),
            earlier_parts: [None; 3],
            event: String::new(),
        }
    }

    fn new() -> Self {
        let mut scene = Self::at(FeatureLevel::MAX);
        scene.run(compare(true));
        scene.tick(0);
        scene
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

    /// Both followers die, and by second 2 the leader has reported a log that ends at `offset`.
    fn with_lonely_leader(offset: u64) -> Self {
        let mut scene = Self::new();
        scene.run(set("t", MIN_INSYNC_REPLICAS, "1"));
        scene.run(Command::FenceBrokers(scene.cluster.sessions(&[2, 3])));
        scene.logs = [Some(end(0, offset)); 3];
        assert_eq!([scene.tick(0), scene.tick(2)], [Some(1); 2]);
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

    fn ask(&mut self, now: Duration) {
        let questions = self.elector.observe(&self.cluster.image, now);
        self.respond(questions);
    }

    /// Runs one round of a node that is not the controller.
    fn stand_by(&mut self, second: u64) {
        let now = Duration::from_secs(second);
        let questions = self.elector.stand_by(&self.cluster.image, now);
        self.respond(questions);
    }

    fn respond(&mut self, questions: Questions) {
        let image = &self.cluster.image;
        for (broker, keys) in questions {
            let logs = keys[0].up_to.map_or(self.logs, |_| self.earlier_parts);
            if let Some(end) = logs[broker.0 as usize - 1] {
                self.elector.record(image, broker, keys[0], end);
            }
        }
    }

    /// Runs one round of the controller, and returns the leader.
    fn tick(&mut self, second: u64) -> Option<u32> {
        let [now, timeout] = [second, TIMEOUT].map(Duration::from_secs);
        self.ask(now);
        let operations = self.elector.due(&self.cluster.image, now, timeout);
        self.run(Command::Batch(Batch { operations }));
        self.leader()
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
    let expired = |offset| LogEnd {
        epoch: None,
        offset,
    };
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
fn timeout_elects_by_what_is_known() {
    let (partial, skipped) = ("that responded", "; 1 did not compare logs");
    for (offsets, winner, event) in [
        ([None, None, None], 1, skipped),
        ([Some(0), Some(4), None], 2, partial),
        ([Some(0), None, Some(0)], 2, skipped),
        ([None, Some(4), Some(5)], 3, partial),
        ([None, Some(4), None], 1, skipped),
    ] {
        let mut scene = Scene::new();
        scene.logs = offsets.map(|it| it.map(|offset| end(0, offset)));
        scene.crash(&[1, 2, 3]);
        let leaders = [0, TIMEOUT - 1, TIMEOUT].map(|second| scene.tick(second));
        assert_eq!(leaders, [None, None, Some(winner)], "{offsets:?}");
        scene.expect_event(event);
    }
}

#[test]
fn wait_starts_only_when_the_last_leader_is_back() {
    let mut scene = Scene::new();
    scene.crash(&[2]);
    assert_eq!([scene.tick(0), scene.tick(9_000)], [None, None]);
    scene.cluster.unfence(1);
    assert_eq!(
        [scene.tick(9_000), scene.tick(9_000 + TIMEOUT)],
        [None, Some(2)]
    );
}

#[test]
fn timeout_runs_from_the_end_of_log_recovery_up_to_a_limit() {
    let limit = 12 * TIMEOUT;
    for (last_seen, due) in [(1_000, 1_000 + TIMEOUT), (limit - 1, limit)] {
        let mut scene = Scene::new();
        scene.crash(&[1, 2]);
        scene.elector.starting.insert(BrokerId(3));
        assert_eq!([scene.tick(0), scene.tick(last_seen)], [None, None]);
        scene.elector.starting.clear();
        assert_eq!([scene.tick(due - 1), scene.tick(due)], [None, Some(2)]);
    }
}

#[test]
fn absent_eligible_replica_is_awaited_without_limit() {
    let mut scene = Scene::new();
    scene.cut_power();
    scene.register(1);
    scene.cluster.unfence(1);
    assert_eq!([scene.tick(0), scene.tick(9_000)], [None, None]);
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
fn replica_that_left_earlier_is_awaited_only_if_it_may_have_more() {
    for (unclean, timeout) in [("false", TIMEOUT), ("true", 60)] {
        for (before, after, wait) in [(0, 0, 0), (5, 5, 0), (5, 9, 0), (5, 4, timeout)] {
            let mut scene = Scene::with_lonely_leader(before);
            scene.run(set("t", UNCLEAN, unclean));
            scene.crash_leader(after);
            assert_eq!(scene.tick(10).is_some(), wait == 0, "{before} to {after}");
            assert_eq!(scene.tick(10 + wait), Some(1));
        }
    }
}

#[test]
fn new_controller_knows_which_replicas_have_nothing_to_add() {
    for (after, leader) in [(5, Some(1)), (4, None)] {
        let mut scene = Scene::with_lonely_leader(5);
        scene.elector = Elector::default();
        for second in 3..10 {
            scene.stand_by(second);
        }
        scene.crash_leader(after);
        assert_eq!(scene.tick(10), leader);
    }
}

#[test]
fn leaders_are_asked_once_about_a_fenced_broker_and_with_a_backoff_if_that_fails() {
    let rounds_with_questions = |scene: &mut Scene| {
        let mut ask = |second| {
            scene
                .elector
                .observe(&scene.cluster.image, Duration::from_secs(second))
        };
        (3..100).filter(|second| !ask(*second).is_empty()).count()
    };
    let mut scene = Scene::with_lonely_leader(5);
    assert_eq!(rounds_with_questions(&mut scene), 0);
    scene.elector = Elector::default();
    assert_eq!(rounds_with_questions(&mut scene), 5);
}

#[test]
fn early_election_never_passes_over_a_longer_log() {
    let mut early = 0;
    for seed in 0..200 {
        let mut rng = Rng::new(seed);
        let mut scene = Scene::with_lonely_leader(5);
        let mut written = 5;
        for second in 3..10 {
            written += rng.between(0, 2);
            scene.logs[0] = Some(end(0, written));
            match rng.below(8) {
                0 => scene.elector = Elector::default(),
                // The follower catches up between two rounds.
                1 => {
                    scene.cluster.unfence(2);
                    scene.logs[1] = scene.logs[0];
                    scene.cluster.fence(2);
                }
                2 => scene.stand_by(second),
                _ => {}
            }
            scene.tick(second);
        }
        scene.crash_leader(rng.between(4, written));
        if scene.tick(10).is_some() {
            assert!(
                scene.logs.iter().all(|it| *it <= scene.logs[0]),
                "seed {seed}"
            );
            early += 1;
        }
    }
    assert!(early > 20, "only {early} early elections");
}

#[test]
fn empty_log_in_the_last_leaders_own_directory_waits_only_for_the_timeout() {
    let mut scene = Scene::new();
    scene.logs[0] = Some(end(0, 0));
    scene.crash(&[1]);
    let leaders = [0, TIMEOUT - 1, TIMEOUT].map(|second| scene.tick(second));
    assert_eq!(leaders, [None, None, Some(1)]);
}

#[test]
fn new_controller_knows_that_the_last_leader_has_its_own_directory() {
    let mut scene = Scene::new();
    scene.logs[0] = Some(end(0, 0));
    scene.elector = Elector::default();
    scene.stand_by(0);
    scene.crash(&[1]);
    scene.stand_by(0);
    let leaders = [0, TIMEOUT - 1, TIMEOUT].map(|second| scene.tick(second));
    assert_eq!(leaders, [None, None, Some(1)]);
}

#[test]
fn disks_that_are_replaced_between_two_rounds_are_noticed() {
    let mut scene = Scene::new();
    scene.crash(&[]);
    scene.wipe(2);
    scene.wipe(1);
    assert_eq!([scene.tick(0), scene.tick(9_000)], [None, None]);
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
    scene.elector = Elector::default();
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
fn denial_shortens_the_wait() {
    let mut scene = Scene::new();
    scene.logs = [None; 3];
    scene.crash(&[1, 2]);
    scene.elector.denied.insert(scene.cluster.topic("t").id);
    assert_eq!([scene.tick(0), scene.tick(5)], [None, Some(1)]);
}

#[test]
fn unreachable_broker_is_not_awaited_but_an_absent_one_is_while_any_responds() {
    for (online, unreachable, leader) in [
        (&[1, 2, 3][..], &[3][..], Some(2)),
        (&[1, 2, 3], &[1], Some(3)),
        (&[1, 2], &[1, 2], Some(1)),
        (&[1, 2], &[2], None),
    ] {
        let mut scene = Scene::new();
        for id in unreachable {
            scene.logs[*id as usize - 1] = None;
        }
        scene.crash(online);
        assert_eq!(scene.tick(0), None);
        scene.elector.unreachable = unreachable.iter().copied().map(BrokerId).collect();
        assert_eq!(scene.tick(1), leader, "{online:?} {unreachable:?}");
    }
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
        let leaders = [scene.tick(0), scene.tick(TIMEOUT)];
        assert_eq!(leaders, [None, Some(2)], "{target:?}");

        scene.cluster.unfence(3);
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
fn cancelled_move_that_leaves_nothing_to_compare_elects_the_last_leader() {
    let mut scene = Scene::at(FeatureLevel::LONGEST_LOG);
    scene.run(compare(true));
    scene.run(assigned("single", &[&[1]]));
    scene.run(reassign("single", 0, &[2]));
    scene.crash(&[1]);
    let balance = |scene: &mut Scene| {
        let operations = balance::unclean_elections(&scene.cluster.image).collect();
        scene.run(Command::Batch(Batch { operations }));
        scene.cluster.partition("single", 0).leader
    };
    assert_eq!(balance(&mut scene), None);
    scene.run(reassign("single", 0, &[]));
    assert_eq!(balance(&mut scene), Some(BrokerId(1)));
}

#[test]
fn election_without_a_current_choice_is_rejected() {
    let mut scene = Scene::new();
    scene.crash(&[1, 2, 3]);
    scene.ask(Duration::ZERO);
    let partition = scene.cluster.partition("t", 0);
    let choice = scene.elector.ends.choose(&scene.cluster.image, &partition);
    let stale = elect("t", 0, Election::LongestLog(choice.unwrap()));
    let mut old = Scene::at(FeatureLevel::STORED_HOLDS).cluster;
    assert_eq!(
        rejection(&mut old, stale.clone()),
        (UnsupportedVersion, "command".into())
    );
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
        scene.ask(Duration::ZERO);
        let image = &scene.cluster.image;
        let mut operations = scene.elector.due(image, Duration::ZERO, Duration::ZERO);
        operations.extend(balance::unclean_elections(image));
        let election = Command::Batch(Batch { operations });
        for (is_allowed, has_leader) in [("false", false), ("true", true)] {
            scene.run(set("t", UNCLEAN, is_allowed));
            scene.run(election.clone());
            assert_eq!(scene.leader().is_some(), has_leader, "{compares_logs}");
        }
    }
}

#[test]
fn replica_that_was_added_while_its_broker_was_down_is_not_awaited() {
    for (was_alive, leader) in [(false, Some(2)), (true, None)] {
        let mut scene = Scene::new();
        scene.run(reassign("t", 0, &[1, 2]));
        scene.heartbeat(1);
        scene.cluster.fence(3);
        scene.tick(0);
        scene.run(reassign("t", 0, &[1, 2, 3]));
        if was_alive {
            scene.cluster.unfence(3);
        }
        scene.run(Command::FenceBrokers(scene.cluster.sessions(&[1, 2, 3])));
        for id in [1, 2] {
            scene.register(id);
            scene.cluster.unfence(id);
        }
        assert_eq!(scene.tick(1), leader);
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
fn unclean_elections_are_counted_for_a_day_from_level_8() {
    for (level, expected) in [(7, None), (8, Some("2 did not compare logs"))] {
        let mut scene = Scene::at(FeatureLevel(level));
        scene.crash(&[1]);
        scene.crash(&[1]);
        scene.expect_event(expected.map_or("(leader 1)", |_| "; 1 did not compare logs"));
        let after = |hours: u64| {
            let now = LogTime(hours * 3_600_000);
            let recent = scene.cluster.image.recent_unclean_elections(now);
            recent.map(|it| it.counts.to_string())
        };
        assert_eq!((after(23).as_deref(), after(24)), (expected, None));
    }
}

#[test]
fn longest_log_wins_despite_further_crashes_and_failovers() {
    for seed in 0..200 {
        let (mut rng, mut scene) = (Rng::new(seed), Scene::new());
        scene.run(set("t", UNCLEAN, &rng.once_in(2).to_string()));
        scene.cut_power();
        let leader = (0..TIMEOUT).find_map(|step| {
            let leader = scene.tick(step / 10);
            if leader.is_some() {
                return leader;
            }
            if rng.once_in(5) {
                scene.elector = Elector::default();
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
