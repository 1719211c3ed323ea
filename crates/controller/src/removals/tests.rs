//! Which heartbeats let the controller drop a replica.

use dmq_metadata::FeatureLevel;
use dmq_metadata::events::EventKind;
use dmq_metadata::fixtures::{assigned, reassign, serving_at, set};
use dmq_metadata::reassignment::{WaitReason, waits};
use dmq_metadata::{MIN_INSYNC_REPLICAS, SetLogComparison};

use super::*;
use crate::fixtures::Node;

/// The topic `t` on brokers 1 to 3, with a minimum ISR of 2. Broker 4 is a spare.
struct Scene {
    node: Node,
    removals: Removals,
}

impl Scene {
    fn at(level: FeatureLevel, enabled: bool) -> Self {
        let mut cluster = serving_at(level, 4);
        cluster.expect(Command::SetLogComparison(SetLogComparison::to(enabled)));
        cluster.expect(assigned("t", &[&[1, 2, 3]]));
        cluster.expect(set("t", MIN_INSYNC_REPLICAS, "2"));
        Self {
            node: Node::controller(cluster),
            removals: Removals::default(),
        }
    }

    fn moving_to(target: &[u32]) -> Self {
        let mut scene = Self::at(FeatureLevel::MAX, true);
        scene.node.cluster.expect(reassign("t", 0, target));
        scene
    }

    fn end(&self) -> u64 {
        self.node.cluster.image.kafka_offset()
    }

    fn propose(&mut self, broker: u32, read: u64) -> Vec<Command> {
        let heartbeats = [(BrokerId(broker), read)].into();
        self.removals.step(self.node.local(), &heartbeats)
    }

    /// Returns the replicas after a heartbeat of a broker that has read up to `read`.
    fn heartbeat(&mut self, broker: u32, read: u64) -> Vec<u32> {
        let commands = self.propose(broker, read);
        self.node.commit_all(commands);
        self.replicas()
    }

    fn replicas(&self) -> Vec<u32> {
        let row = self.node.cluster.partition("t", 0);
        row.replicas.iter().map(|id| id.0).collect()
    }
}

#[test]
fn replica_leaves_only_after_a_later_heartbeat_of_one_that_stays_in_sync() {
    let mut scene = Scene::moving_to(&[2, 3]);
    let end = scene.end();
    for (broker, read) in [(2, end - 1), (2, end + 1), (1, end), (4, end)] {
        assert_eq!(scene.heartbeat(broker, read), [2, 3, 1]);
    }
    let cluster = &scene.node.cluster;
    let waits = waits(&cluster.image, &cluster.partition("t", 0));
    let waits: Vec<_> = waits.iter().map(|it| (it.reason, it.broker_id.0)).collect();
    assert_eq!(waits, [2, 3].map(|id| (WaitReason::Unconfirmed, id)));
    // The broker need not keep up with changes to other topics.
    scene.node.cluster.expect(assigned("other", &[&[1]]));
    assert_eq!(scene.heartbeat(2, end), [2, 3]);
}

#[test]
fn fence_that_makes_a_move_ready_needs_a_heartbeat_from_after_it() {
    let mut scene = Scene::moving_to(&[2, 4, 3]);
    scene.node.cluster.fence(3);
    scene.node.cluster.set_isr("t", 0, &[1, 2, 4]);
    let before = scene.end();
    assert_eq!(scene.heartbeat(2, before), [2, 4, 3, 1]);
    scene.node.cluster.fence(1);
    assert_eq!(scene.heartbeat(2, before), [2, 4, 3, 1]);
    assert_eq!(scene.heartbeat(3, scene.end()), [2, 4, 3, 1]);
    assert_eq!(scene.heartbeat(4, scene.end()), [2, 4, 3]);
}

#[test]
fn change_of_a_due_partition_needs_new_evidence() {
    let mut scene = Scene::moving_to(&[2, 3]);
    let before = scene.end();
    let proposed = scene.propose(2, before);
    scene.node.cluster.expect(reassign("t", 0, &[2, 1]));
    scene.node.commit_all(proposed);
    assert_eq!(scene.heartbeat(2, before), [2, 1, 3]);
    assert_eq!(scene.heartbeat(2, scene.end()), [2, 1]);
}

#[test]
fn replica_cannot_confirm_its_own_removal() {
    let mut scene = Scene::moving_to(&[2, 3]);
    let mut commands = scene.propose(2, scene.end());
    let [Command::DropReplicas(removal)] = commands.as_mut_slice() else {
        unreachable!("{commands:?}");
    };
    removal.confirmations[0].broker_id = BrokerId(1);
    scene.node.commit_all(commands);
    assert_eq!(scene.replicas(), [2, 3, 1]);
}

#[test]
fn cancelled_move_drops_its_copy_without_waiting_for_every_original_replica() {
    for (level, replicas) in [
        (FeatureLevel::MIN, &[1, 2, 3, 4][..]),
        (FeatureLevel::PROMPT_CANCELS, &[1, 2, 3]),
    ] {
        let mut scene = Scene::at(level, true);
        scene.node.cluster.fence(3);
        scene.node.cluster.expect(reassign("t", 0, &[1, 4, 3]));
        scene.node.cluster.set_isr("t", 0, &[1, 2, 4]);
        scene.node.cluster.expect(reassign("t", 0, &[]));
        assert_eq!(scene.heartbeat(4, scene.end()), [1, 2, 3, 4]);
        assert_eq!(scene.heartbeat(2, scene.end()), replicas);
    }
}

#[test]
fn cancelled_move_keeps_its_copy_while_the_minimum_or_a_second_copy_depends_on_it() {
    for (minimum, down) in [("1", &[2, 3][..]), ("2", &[2, 3]), ("3", &[3])] {
        let mut scene = Scene::at(FeatureLevel::MAX, true);
        let cluster = &mut scene.node.cluster;
        cluster.expect(set("t", MIN_INSYNC_REPLICAS, minimum));
        cluster.fence(3);
        cluster.expect(reassign("t", 0, &[1, 4, 3]));
        cluster.set_isr("t", 0, &[1, 2, 4]);
        cluster.expect(Command::FenceBrokers(cluster.sessions(down)));
        cluster.expect(reassign("t", 0, &[]));
        assert!(cluster.partition("t", 0).has_cancelled_move());
        assert_eq!(scene.heartbeat(1, scene.end()), [1, 2, 3, 4], "{minimum}");
    }
}

#[test]
fn cancelled_copy_stops_although_the_other_replicas_are_down() {
    let mut scene = Scene::moving_to(&[4, 2, 3]);
    scene.node.cluster.fence(2);
    scene.node.cluster.fence(3);
    scene.node.cluster.expect(reassign("t", 0, &[]));
    assert_eq!(scene.replicas(), [1, 2, 3, 4]);
    assert_eq!(scene.heartbeat(1, scene.end()), [1, 2, 3]);
    assert_eq!(scene.node.cluster.partition("t", 0).reassignment, None);
}

#[test]
fn abandoned_copy_stops_while_the_new_target_is_copied() {
    let mut scene = Scene::at(FeatureLevel::MAX, true);
    scene.node.cluster.expect(assigned("pair", &[&[1, 2]]));
    scene.node.cluster.expect(reassign("pair", 0, &[1, 3]));
    scene.node.cluster.expect(reassign("pair", 0, &[1, 4]));
    let events = |scene: &Scene| {
        let history = scene.node.cluster.image.history();
        history.latest(EventKind::ReassignmentStarted).cloned()
    };
    let before = events(&scene);
    scene.heartbeat(2, scene.end());
    let row = scene.node.cluster.partition("pair", 0);
    assert_eq!(row.replicas, [1, 4, 2].map(BrokerId));
    assert_eq!((events(&scene), row.reassignment.is_some()), (before, true));
}

#[test]
fn nothing_is_dropped_during_a_hold() {
    let mut scene = Scene::moving_to(&[2, 3]);
    scene.node.status.is_leadership_frozen = true;
    assert_eq!(scene.propose(2, scene.end()), []);
}

#[test]
fn replica_leaves_at_once_without_a_comparison() {
    let mut scene = Scene::at(FeatureLevel::MAX, false);
    scene.node.cluster.expect(reassign("t", 0, &[2, 3]));
    assert_eq!(scene.replicas(), [2, 3]);
}
