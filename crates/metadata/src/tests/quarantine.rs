//! Tests of quarantines and probation.

use std::collections::BTreeSet;

use dmq_ids::Rng;

use super::fixtures::{
    Cluster, assigned, create, elect, leader_and_isr, reassign, register, set, unclean_topic,
};
use super::generators::one_of;
use super::properties::{check_image, through_snapshot};
use crate::RejectionCode::{
    EligibleLeadersNotAvailable, IneligibleReplica, InvalidRequest, PreferredLeaderNotAvailable,
    StaleBrokerEpoch, UnsupportedVersion,
};
use crate::quarantine::Stage::{self, Probation, Quarantined};
use crate::quarantine::{
    Assessment, Origin, REASON_BYTES_MAX, TRANSACTION_STATE, assess, assess_as, awaits_replica,
    is_exempt, serves,
};
use crate::rules::eligibility;
use crate::tests::kafka::{records, serving};
use crate::{
    BrokerId, Command, Election, FeatureLevel, Image, MIN_INSYNC_REPLICAS, Partition,
    SetQuarantine, UnregisterBroker, WallTime, balance,
};

const SICK: BrokerId = BrokerId(1);

fn orders(replicas: &[u32], minimum: &str) -> Cluster {
    let mut cluster = Cluster::with_brokers(4);
    cluster.expect(assigned("orders", &[replicas]));
    cluster.expect(set("orders", MIN_INSYNC_REPLICAS, minimum));
    cluster
}

fn manual() -> Command {
    SetQuarantine::manual(SICK, "disk")
}

fn automatic(cluster: &Cluster, id: u32, stage: Stage) -> Command {
    SetQuarantine::automatic(&cluster.broker(id), Some(stage), "stalled", 0)
}

fn restart(cluster: &mut Cluster, id: u32, is_clean: bool) {
    cluster.fence(id);
    cluster.restart(id, is_clean);
    cluster.unfence(id);
}

fn is_needed(image: &Image, broker: BrokerId) -> bool {
    image.is_running(broker) && !assess(image, broker).needed.is_empty()
}

#[track_caller]
fn assert_state(cluster: &Cluster, expected: &str) {
    let row = cluster.partition("orders", 0);
    let epochs = format!(" epochs {}/{}", row.leader_epoch, row.partition_epoch);
    assert_eq!(leader_and_isr(&row).replace(&epochs, ""), expected);
}

/// The sick broker leads one partition of the transaction log, and follows the other.
fn with_coordinators(level: FeatureLevel) -> Cluster {
    let mut cluster = Cluster::at_level_with_brokers(level, 3);
    cluster.expect(assigned(TRANSACTION_STATE, &[&[1, 2, 3], &[2, 1, 3]]));
    cluster.expect(set(TRANSACTION_STATE, MIN_INSYNC_REPLICAS, "2"));
    cluster.expect(assigned("orders", &[&[1, 2, 3]]));
    cluster
}

fn coordinator(cluster: &Cluster) -> Option<BrokerId> {
    cluster.partition(TRANSACTION_STATE, 0).leader
}

#[test]
fn automatic_quarantine_moves_a_transaction_coordinator_only_when_it_is_repeated() {
    let mut cluster = with_coordinators(FeatureLevel::KEPT_COORDINATORS);
    cluster.expect(automatic(&cluster, 1, Quarantined));
    assert_state(&cluster, "leader 2 isr [2, 3]");
    assert!(!cluster.partition(TRANSACTION_STATE, 1).is_in_sync(SICK));
    // Neither an ISR change nor another broker's return moves it.
    cluster.set_isr(TRANSACTION_STATE, 0, &[1]);
    restart(&mut cluster, 3, true);
    assert_eq!(coordinator(&cluster), Some(SICK));
    assert!(!cluster.broker(1).appears_fenced());
    let current = assess_as(&cluster.image, SICK, Origin::Automatic);
    assert_eq!((current.kept.len(), current.leaders_moved), (1, 0));

    cluster.expect(automatic(&cluster, 1, Quarantined));
    assert_eq!(coordinator(&cluster), Some(BrokerId(2)));
    assert!(cluster.broker(1).appears_fenced());
}

#[test]
fn kept_coordinator_moves_with_a_fence_or_a_manual_quarantine_but_not_if_it_is_needed() {
    let mut cluster = with_coordinators(FeatureLevel::KEPT_COORDINATORS);
    cluster.expect(automatic(&cluster, 1, Quarantined));
    for command in [manual(), Command::FenceBroker(cluster.session(1))] {
        let mut cluster = cluster.clone();
        cluster.expect(command);
        assert_eq!(coordinator(&cluster), Some(BrokerId(2)));
    }
    cluster.fence(3);
    cluster.expect_rejection(
        automatic(&cluster, 1, Quarantined),
        InvalidRequest,
        "brokerId",
    );
}

#[test]
fn automatic_quarantine_moves_a_transaction_coordinator_at_once_at_level_9() {
    let mut cluster = with_coordinators(FeatureLevel(9));
    cluster.expect(automatic(&cluster, 1, Quarantined));
    assert_eq!(coordinator(&cluster), Some(BrokerId(2)));
}

#[test]
fn quarantine_keeps_the_broker_out_of_the_isr_until_its_release() {
    let mut cluster = orders(&[1, 2, 3], "2");
    let expected = Assessment {
        leaders_moved: 1,
        isrs_left: 1,
        ..Assessment::default()
    };
    assert_eq!(assess(&cluster.image, SICK), expected);
    cluster.state_budget = Some(1);
    cluster.expect(manual());
    cluster.unfence(1);
    cluster.expect(register(1));
    restart(&mut cluster, 1, true);
    assert_state(&cluster, "leader 2 isr [2, 3]");
    assert!(cluster.broker(1).appears_fenced());
    let join = Command::UpdatePartition(cluster.isr_proposal("orders", 0, &[1, 2, 3]));
    cluster.expect_rejection(join.clone(), IneligibleReplica, "isr");
    cluster.expect(SetQuarantine::release(SICK));
    cluster.expect(join);
    assert_eq!(balance::elections(&cluster.image).count(), 1);
}

#[test]
fn eligible_replica_replaces_a_leader_that_shrank_the_isr_to_itself() {
    let mut cluster = orders(&[1, 2, 3], "2");
    cluster.set_isr("orders", 0, &[1]);
    cluster.expect(automatic(&cluster, 1, Quarantined));
    assert_state(&cluster, "leader 2 isr [2] eligible [1, 3]");
    assert!(!is_needed(&cluster.image, SICK));
    assert_eq!(assess(&cluster.image, SICK).lagging.len(), 1);
    cluster.set_isr("orders", 0, &[2, 3]);
    assert_eq!(assess(&cluster.image, SICK), Assessment::default());
    cluster.expect(Command::ShutDownBroker(cluster.session(3)));
    assert!(is_needed(&cluster.image, SICK));
}

#[test]
fn shutdown_awaits_only_a_replica_that_it_needs_and_that_the_controller_can_release() {
    let awaiting = |cluster: &Cluster| -> Vec<u32> {
        let awaits = |id: &u32| awaits_replica(&cluster.image, BrokerId(*id));
        (1..=4).filter(awaits).collect()
    };
    for (replicas, minimum, expected) in [
        (&[1, 2][..], "1", &[2][..]),
        (&[1, 2, 3], "2", &[2, 3]),
        (&[1, 2, 3], "1", &[]),
        (&[2], "1", &[]),
    ] {
        let mut cluster = orders(replicas, minimum);
        for stage in [Quarantined, Probation] {
            cluster.expect(automatic(&cluster, 1, stage));
            assert_eq!(awaiting(&cluster), expected, "{replicas:?}, {stage:?}");
        }
        cluster.fence(1);
        assert_eq!(awaiting(&cluster), [0; 0]);
        cluster.unfence(1);
        cluster.set_isr("orders", 0, replicas);
        assert_eq!(awaiting(&cluster), [0; 0]);
        cluster.expect(manual());
        assert_eq!(awaiting(&cluster), [0; 0]);
    }
}

#[test]
fn single_replica_keeps_its_leader_and_allows_an_automatic_quarantine() {
    let mut cluster = orders(&[1], "1");
    cluster.expect(automatic(&cluster, 1, Quarantined));
    assert_state(&cluster, "leader 1 isr [1]");
    assert!(!is_needed(&cluster.image, SICK));
    cluster.expect(manual());
    restart(&mut cluster, 1, true);
    assert_state(&cluster, "leader 1 isr [1]");
    assert!(cluster.broker(1).appears_shutting_down());
    cluster.expect(reassign("orders", 0, &[1, 2]));
    cluster.set_isr("orders", 0, &[1, 2]);
    assert_state(&cluster, "leader 2 isr [2]");
}

#[test]
fn exempt_partition_keeps_its_isr_until_its_minimum_is_lowered() {
    let mut cluster = orders(&[2, 1], "2");
    cluster.expect(manual());
    assert_state(&cluster, "leader 2 isr [2, 1]");
    cluster.set_isr("orders", 0, &[2]);
    assert_eq!(assess(&cluster.image, SICK).blocked.len(), 1);
    cluster.set_isr("orders", 0, &[2, 1]);
    cluster.expect(set("orders", MIN_INSYNC_REPLICAS, "1"));
    assert_state(&cluster, "leader 2 isr [2]");
}

#[test]
fn only_clean_candidate_leads_until_a_follower_catches_up() {
    let mut cluster = Cluster::with_brokers(2);
    cluster.expect(unclean_topic("orders", &[&[1, 2]]));
    cluster.set_isr("orders", 0, &[1]);
    cluster.expect(manual());
    assert_state(&cluster, "leader 1 isr [1]");
    cluster.set_isr("orders", 0, &[1, 2]);
    assert_state(&cluster, "leader 2 isr [2]");
}

#[test]
fn quarantined_broker_stands_in_while_no_other_clean_candidate_runs() {
    let mut cluster = serving(3);
    cluster.expect(assigned("orders", &[&[1, 2, 3]]));
    cluster.expect(set("orders", MIN_INSYNC_REPLICAS, "2"));
    cluster.set_isr("orders", 0, &[1, 2]);
    cluster.expect(manual());
    assert!(cluster.broker(1).appears_fenced());
    let fence = Command::FenceBroker(cluster.session(2));
    assert_eq!(records(&mut cluster, fence), 3);
    assert_state(&cluster, "leader 1 isr [1] eligible [2]");
    assert!(cluster.broker(1).appears_shutting_down());
    cluster.unfence(2);
    assert_state(&cluster, "leader 2 isr [2] eligible [1]");
}

#[test]
fn quarantined_broker_is_not_elected_uncleanly_over_an_absent_replica() {
    let mut cluster = serving(2);
    cluster.expect(unclean_topic("orders", &[&[1, 2]]));
    cluster.expect(set("orders", MIN_INSYNC_REPLICAS, "1"));
    cluster.expect(manual());
    cluster.fence(2);
    assert_state(&cluster, "leader none isr [] eligible [2]");
    assert!(is_needed(&cluster.image, SICK));
    assert_eq!(balance::unclean_elections(&cluster.image).count(), 0);
    let unclean = elect("orders", 0, Election::Unclean);
    cluster.expect_rejection(unclean.clone(), EligibleLeadersNotAvailable, "type");
    cluster.expect(SetQuarantine::release(SICK));
    cluster.expect(unclean);
}

#[test]
fn broker_on_probation_follows_and_leads_only_as_the_last_choice() {
    let mut cluster = orders(&[1, 2, 3], "1");
    cluster.expect(automatic(&cluster, 1, Quarantined));
    cluster.expect(automatic(&cluster, 1, Probation));
    cluster.set_isr("orders", 0, &[1, 2, 3]);
    assert_eq!(balance::elections(&cluster.image).count(), 0);
    let preferred = elect("orders", 0, Election::Preferred);
    cluster.expect_rejection(preferred, PreferredLeaderNotAvailable, "type");
    cluster.expect(create("placed", 8, 3));
    assert_eq!(cluster.image.partitions_on_any(&[SICK]).len(), 1);
    cluster.expect(assigned("assigned", &[&[1, 2]]));
    assert_eq!(cluster.partition("assigned", 0).isr, [BrokerId(2)]);
    cluster.expect(reassign("orders", 0, &[1, 3]));
    assert_state(&cluster, "leader 3 isr [1, 3]");
    cluster.fence(4);
    assert!(cluster.image.partitions().all(|it| it.leader != Some(SICK)));
    cluster.fence(3);
    assert_state(&cluster, "leader 1 isr [1]");
}

#[test]
fn released_broker_takes_over_from_a_quarantined_leader() {
    let mut cluster = orders(&[1, 2, 3], "2");
    cluster.fence(3);
    cluster.expect(SetQuarantine::manual(BrokerId(2), "mistake"));
    cluster.expect(manual());
    assert_state(&cluster, "leader 1 isr [1] eligible [2]");
    cluster.expect(SetQuarantine::release(BrokerId(2)));
    assert_state(&cluster, "leader 2 isr [2] eligible [1]");
}

#[test]
fn move_of_an_exempt_partition_does_not_complete_onto_a_quarantined_broker() {
    let mut cluster = orders(&[2, 3], "2");
    cluster.expect(reassign("orders", 0, &[1, 4]));
    cluster.set_isr("orders", 0, &[1, 2, 3]);
    cluster.expect(manual());
    assert_state(&cluster, "leader 2 isr [2, 3]");
    let join = Command::UpdatePartition(cluster.isr_proposal("orders", 0, &[1, 4, 2, 3]));
    cluster.expect_rejection(join, IneligibleReplica, "isr");
}

#[test]
fn new_partition_has_a_quarantined_follower_only_if_it_is_exempt() {
    // A Kafka cluster starts with a minimum ISR of 2.
    let mut cluster = serving(3);
    cluster.expect(manual());
    cluster.expect(assigned("wide", &[&[1, 2, 3]]));
    assert!(!cluster.partition("wide", 0).is_in_sync(SICK));
    cluster.expect(assigned("orders", &[&[1, 2]]));
    assert_state(&cluster, "leader 2 isr [1, 2]");
    assert!(cluster.broker(1).appears_shutting_down());
}

#[test]
fn late_automatic_proposal_is_rejected() {
    let events: [fn(&Cluster) -> Command; 5] = [
        |_| manual(),
        |it| automatic(it, 1, Probation),
        |it| automatic(it, 4, Quarantined),
        |it| Command::FenceBroker(it.session(1)),
        |it| Command::UpdatePartition(it.isr_proposal("orders", 0, &[1, 2])),
    ];
    for event in events {
        let mut cluster = orders(&[1, 2, 3], "2");
        let late = automatic(&cluster, 1, Quarantined);
        cluster.expect(event(&cluster));
        cluster.expect_rejection(late, InvalidRequest, "brokerId");
    }
}

#[test]
fn restart_ends_an_automatic_quarantine_and_unregistering_a_manual_one() {
    let mut cluster = orders(&[1, 2, 3], "2");
    let late = automatic(&cluster, 1, Quarantined);
    cluster.expect(late.clone());
    restart(&mut cluster, 1, false);
    assert_eq!(cluster.broker(1).quarantine, None);
    cluster.expect_rejection(late, StaleBrokerEpoch, "brokerEpoch");
    cluster.expect(manual());
    cluster.expect_rejection(
        automatic(&cluster, 1, Probation),
        InvalidRequest,
        "brokerId",
    );
    cluster.expect(Command::UnregisterBroker(UnregisterBroker {
        broker_id: SICK,
    }));
    cluster.start_broker(1);
    assert_eq!(cluster.image.quarantines().count(), 0);
}

#[test]
fn reason_is_bounded_and_survives_a_repeated_request() {
    let mut cluster = Cluster::with_brokers(1);
    let long = "€".repeat(REASON_BYTES_MAX);
    for reason in [long.as_str(), "two\nlines", "\0"] {
        cluster.expect_rejection(
            SetQuarantine::manual(SICK, reason),
            InvalidRequest,
            "reason",
        );
    }
    let long = format!("\n{long}");
    let truncated = SetQuarantine::automatic(&cluster.broker(1), Some(Quarantined), &long, 0);
    cluster.expect(truncated);
    cluster.expect(manual());
    let mut again = cluster.envelope(SetQuarantine::manual(SICK, ""));
    again.wall_clock = WallTime(5);
    assert!(cluster.apply(&again).changes.rows.is_empty());
    assert_eq!(cluster.image.quarantine(SICK).unwrap().reason, "disk");
}

#[test]
fn released_levels_store_no_quarantine() {
    for level in 1..8 {
        let mut cluster = Cluster::at_level_with_brokers(FeatureLevel(level), 1);
        cluster.expect_rejection(manual(), UnsupportedVersion, "command");
    }
}

pub(super) fn random_replicas(rng: &mut Rng) -> Vec<u32> {
    let (first, count) = (rng.scaled(4), one_of(rng, &[1, 2, 3, 3, 3, 4]));
    (0..count).map(|at| (first + at) % 4 + 1).collect()
}

pub(super) fn random_command(rng: &mut Rng, cluster: &Cluster) -> Command {
    let (id, row) = (rng.scaled(4) + 1, cluster.partition("orders", 0));
    match rng.below(20) {
        0 | 1 => SetQuarantine::manual(BrokerId(id), ""),
        2..=4 => SetQuarantine::release(BrokerId(id)),
        5 | 6 => automatic(cluster, id, Quarantined),
        7 => automatic(cluster, id, Probation),
        8 => Command::FenceBroker(cluster.session(id)),
        9 => Command::ShutDownBroker(cluster.session(id)),
        10..=12 => Command::UnfenceBroker(cluster.session(id)),
        13 => reassign("orders", 0, &random_replicas(rng)),
        14 => set("orders", MIN_INSYNC_REPLICAS, one_of(rng, &["1", "2", "3"])),
        _ => {
            let members = row.replicas.iter();
            let members = members.filter(|it| row.leader == Some(**it) || !rng.once_in(3));
            let isr: Vec<u32> = members.map(|it| it.0).collect();
            Command::UpdatePartition(cluster.isr_proposal("orders", 0, &isr))
        }
    }
}

fn is_writable(image: &Image, row: &Partition) -> bool {
    row.leader.is_some() && row.isr.len() >= eligibility::minimum_isr(image, row)
}

/// Checks an accepted request against its preview. Returns whether the broker left the ISR.
fn check_request(seed: u64, before: &Image, after: &Image, request: &SetQuarantine) -> bool {
    let [old, new] = [before, after].map(|image| image.partitions().next().unwrap());
    let (id, case) = (request.broker_id, format!("seed {seed}: {old:?} {new:?}"));
    let is_kept = is_exempt(before, old) && old.original().contains(&id);
    if request.stage != Some(Quarantined) || !serves(old, id) || is_kept {
        let takes_over = after.is_active(id)
            && old.leader.is_some_and(|it| after.is_quarantined(it))
            && new.leader.is_some_and(|it| old.has_committed_records(it));
        assert!(old == new || takes_over, "{case}");
        return false;
    }
    assert!(
        new.leader.is_some_and(|it| old.has_committed_records(it)),
        "{case}"
    );
    assert_eq!(
        before.unclean_elections(),
        after.unclean_elections(),
        "{case}"
    );
    let can_take_over = |it: &BrokerId| old.has_committed_records(*it) && after.is_active(*it);
    let has_left = !new.is_in_sync(id);
    assert_eq!(has_left, old.replicas.iter().any(can_take_over), "{case}");
    let suffers = is_writable(before, old) && !is_writable(after, new);
    let preview = assess(before, id);
    assert_eq!(preview.kept.is_empty(), has_left, "{case}");
    assert_eq!(preview.below_minimum.len(), usize::from(suffers), "{case}");
    if request.automatic.is_some() && !before.is_quarantined(id) {
        assert!(!suffers && !is_needed(after, id), "{case}");
    }
    has_left
}

/// `complete` models the replicas that have every committed record, under constant writes.
#[test]
fn quarantines_cost_no_leader_and_no_committed_record() {
    let (mut evictions, mut stand_ins) = (0, 0);
    for seed in 0..100 {
        let rng = &mut Rng::new(seed);
        let mut cluster = Cluster::with_brokers(4);
        let topic = if rng.once_in(2) {
            assigned
        } else {
            unclean_topic
        };
        cluster.expect(topic("orders", &[&random_replicas(rng)]));
        let mut complete = BTreeSet::new();
        for _ in 0..80 {
            let (before, old) = (cluster.image.clone(), cluster.partition("orders", 0));
            if is_writable(&before, &old) {
                complete = old.isr.iter().copied().collect();
            }
            let command = random_command(rng, &cluster);
            if cluster.run(command.clone()).is_err() {
                continue;
            }
            let (image, row) = (&cluster.image, cluster.partition("orders", 0));
            match &command {
                Command::SetQuarantine(request) => {
                    evictions += u32::from(check_request(seed, &before, image, request));
                }
                Command::UpdatePartition(update) => {
                    complete.extend(update.new_isr.iter().map(|it| it.broker_id));
                }
                _ => {}
            }
            // Among other things, no partition is offline while a clean candidate is running.
            check_image(image);
            let Some(leader) = row.leader else { continue };
            if row.is_unclean_successor_of(&old) {
                let is_spurned =
                    |id: &BrokerId| old.has_committed_records(*id) && image.is_running(*id);
                assert!(!old.replicas.iter().any(is_spurned), "seed {seed}");
                assert!(!image.is_quarantined(leader), "seed {seed}");
                complete = BTreeSet::from([leader]);
            }
            assert!(complete.contains(&leader), "seed {seed}: {old:?} {row:?}");
            let is_hidden = |id: &BrokerId| cluster.broker(id.0).appears_fenced();
            assert!(!row.isr.iter().any(is_hidden), "seed {seed}: {row:?}");
            stand_ins += u32::from(old.leader != row.leader && image.is_quarantined(leader));
        }
        let loaded = through_snapshot(&cluster.image);
        assert!(loaded.quarantines().eq(cluster.image.quarantines()));
    }
    assert!(evictions > 25 && stand_ins > 1, "{evictions} {stand_ins}");
}
