//! Tests of safe quarantines, and of the pauses in which their partitions move.

use dmq_ids::Rng;

use super::fixtures::{Cluster, assigned, elect, leader_and_isr, reassign, set, unclean_topic};
use super::generators::one_of;
use super::properties::{check_image, through_snapshot};
use super::quarantine::{random_command, random_replicas};
use crate::fixtures::{enable, record_gap};
use crate::kept_leaders::{is_kept, paused_leader, successors};
use crate::quarantine::{Stage, TRANSACTION_STATE};
use crate::{
    BrokerId, Command, Election, FeatureLevel, MIN_INSYNC_REPLICAS, SetQuarantine, Transfer,
    TransferLeaders, balance,
};

const SICK: BrokerId = BrokerId(1);

fn safe(cluster: &Cluster) -> Command {
    SetQuarantine::safe(&cluster.broker(1), "stalled", 0)
}

fn quarantined() -> Cluster {
    let mut cluster = Cluster::with_brokers(4);
    cluster.expect(assigned("orders", &[&[1, 2, 3], &[2, 1, 3]]));
    cluster.expect(set("orders", MIN_INSYNC_REPLICAS, "2"));
    cluster.expect(safe(&cluster));
    cluster
}

fn paused() -> Cluster {
    let mut cluster = quarantined();
    cluster.expect(transfer(&cluster, None));
    assert_eq!(state(&cluster, "orders", 0), "leader none isr [1, 2, 3]");
    cluster
}

fn transfer(cluster: &Cluster, leader: Option<u32>) -> Command {
    let row = cluster.partition("orders", 0);
    Command::TransferLeaders(TransferLeaders {
        broker_id: SICK,
        transfers: vec![Transfer::new(&row, leader.map(BrokerId))],
    })
}

fn state(cluster: &Cluster, topic: &str, partition: u32) -> String {
    check_image(&cluster.image);
    let row = cluster.partition(topic, partition);
    let epochs = format!(" epochs {}/{}", row.leader_epoch, row.partition_epoch);
    leader_and_isr(&row).replace(&epochs, "")
}

#[test]
fn safe_quarantine_moves_only_internal_topics_and_those_that_allow_unclean_elections() {
    let mut cluster = Cluster::with_brokers(3);
    for topic in ["orders", "__consumer_offsets", TRANSACTION_STATE] {
        cluster.expect(assigned(topic, &[&[1, 2, 3], &[2, 1, 3]]));
    }
    cluster.expect(unclean_topic("logs", &[&[1, 2, 3]]));
    cluster.expect(safe(&cluster));
    // The repeated request moves the transaction coordinators, and must move nothing else.
    let stage = Some(Stage::Quarantined);
    cluster.expect(SetQuarantine::automatic(&cluster.broker(1), stage, "", 0));
    assert_eq!(state(&cluster, "orders", 0), "leader 1 isr [1, 2, 3]");
    assert_eq!(state(&cluster, "orders", 1), "leader 2 isr [2, 3]");
    for topic in ["logs", "__consumer_offsets", TRANSACTION_STATE] {
        assert_eq!(state(&cluster, topic, 0), "leader 2 isr [2, 3]");
    }
    let loaded = through_snapshot(&cluster.image);
    assert!(loaded.quarantines().eq(cluster.image.quarantines()));
}

#[test]
fn safe_quarantine_requires_level_11() {
    let cluster = Cluster::at_level_with_brokers(FeatureLevel(10), 3);
    assert!(safe(&cluster).check_level(FeatureLevel(10)).is_err());
    assert!(safe(&cluster).check_level(FeatureLevel(11)).is_ok());
}

#[test]
fn kept_leader_outlasts_a_shrunken_isr_other_failures_and_its_probation() {
    let mut cluster = quarantined();
    cluster.set_isr("orders", 0, &[1]);
    cluster.fence(2);
    cluster.unfence(2);
    let shrunken = "leader 1 isr [1] eligible [2, 3]";
    assert_eq!(state(&cluster, "orders", 0), shrunken);
    cluster.set_isr("orders", 0, &[1, 2, 3]);
    let stage = Some(Stage::Probation);
    cluster.expect(SetQuarantine::automatic(&cluster.broker(1), stage, "", 0));
    assert_eq!(state(&cluster, "orders", 0), "leader 1 isr [1, 2, 3]");
}

#[test]
fn balancing_spares_a_kept_leader_until_its_release() {
    let mut cluster = Cluster::with_brokers(3);
    cluster.expect(assigned("orders", &[&[2, 1, 3]]));
    cluster.expect(elect("orders", 0, Election::Designated(SICK)));
    cluster.expect(safe(&cluster));
    assert_eq!(balance::elections(&cluster.image).count(), 0);
    cluster.expect(transfer(&cluster, None));
    assert_eq!(balance::elections(&cluster.image).count(), 0);
    let stage = Some(Stage::Probation);
    cluster.expect(SetQuarantine::automatic(&cluster.broker(1), stage, "", 0));
    assert_eq!(balance::elections(&cluster.image).count(), 0);
    cluster.expect(SetQuarantine::release(SICK));
    assert_eq!(balance::elections(&cluster.image).count(), 1);
}

#[test]
fn replica_with_a_gap_is_no_successor() {
    let mut cluster = quarantined();
    cluster.expect(enable());
    let row = cluster.partition("orders", 0);
    cluster.expect(record_gap(row.key(), 2));
    assert_eq!(successors(&cluster.image, &row, SICK), [BrokerId(3)]);
}

#[test]
fn successor_is_elected_only_from_a_pause_in_the_same_epoch() {
    let mut cluster = quarantined();
    let early = transfer(&cluster, Some(3));
    cluster.expect(early.clone());
    assert_eq!(state(&cluster, "orders", 0), "leader 1 isr [1, 2, 3]");
    cluster.expect(transfer(&cluster, None));
    cluster.expect(early);
    assert_eq!(state(&cluster, "orders", 0), "leader none isr [1, 2, 3]");
    assert!(!cluster.broker(1).appears_fenced());
    cluster.expect(transfer(&cluster, Some(3)));
    assert_eq!(state(&cluster, "orders", 0), "leader 3 isr [2, 3]");
    assert!(cluster.broker(1).appears_fenced());
}

#[test]
fn eligible_replica_succeeds_a_leader_that_is_alone_in_its_isr() {
    let mut cluster = quarantined();
    cluster.set_isr("orders", 0, &[1]);
    cluster.expect(transfer(&cluster, None));
    cluster.expect(transfer(&cluster, Some(3)));
    let expected = "leader 3 isr [3] eligible [1, 2]";
    assert_eq!(state(&cluster, "orders", 0), expected);
}

#[test]
fn partition_that_needs_its_leader_for_the_minimum_isr_is_not_paused() {
    let mut cluster = quarantined();
    cluster.fence(3);
    cluster.expect(transfer(&cluster, None));
    assert_eq!(state(&cluster, "orders", 0), "leader 1 isr [1, 2]");
}

#[test]
fn any_other_change_ends_a_pause() {
    let before = paused();
    let returned = "leader 1 isr [1, 2, 3]";
    let probation = SetQuarantine::automatic(&before.broker(1), Some(Stage::Probation), "", 0);
    let fence = |id| Command::FenceBroker(before.session(id));
    for (command, expected) in [
        (transfer(&before, Some(1)), returned),
        (transfer(&before, Some(4)), returned),
        (probation, returned),
        (SetQuarantine::release(SICK), returned),
        (fence(3), "leader 1 isr [1, 2]"),
        (fence(1), "leader 2 isr [2, 3]"),
        (SetQuarantine::manual(SICK, ""), "leader 2 isr [2, 3]"),
    ] {
        let mut cluster = paused();
        cluster.expect(command.clone());
        assert_eq!(state(&cluster, "orders", 0), expected, "{command:?}");
    }
    let mut cluster = paused();
    cluster.expect(reassign("orders", 0, &[1, 2, 4]));
    assert_eq!(cluster.partition("orders", 0).leader, Some(SICK));
}

#[test]
fn kept_leader_is_replaced_only_by_a_transfer_an_administrator_or_its_own_failure() {
    let (mut pauses, mut transfers) = (0, 0);
    for seed in 0..400 {
        let rng = &mut Rng::new(seed);
        let mut cluster = Cluster::with_brokers(4);
        cluster.expect(assigned("orders", &[&random_replicas(rng)]));
        for _ in 0..60 {
            let (before, old) = (cluster.image.clone(), cluster.partition("orders", 0));
            let command = match rng.below(4) {
                0 if before.broker(SICK).is_some() => safe(&cluster),
                1 => transfer(
                    &cluster,
                    one_of(rng, &[None, None, Some(1), Some(2), Some(3)]),
                ),
                _ => random_command(rng, &cluster),
            };
            if cluster.run(command.clone()).is_err() {
                continue;
            }
            let (image, row) = (&cluster.image, cluster.partition("orders", 0));
            check_image(image);
            let is_paused = paused_leader(image, &row).is_some();
            pauses += u32::from(is_paused);
            assert!(!is_paused || !cluster.broker(1).appears_fenced());
            let has_stayed = is_paused || row.leader == Some(SICK);
            if has_stayed || !is_kept(&before, &old, SICK) || !image.is_running(SICK) {
                continue;
            }
            let is_justified = match &command {
                Command::TransferLeaders(_) => old.leader.is_none(),
                Command::SetQuarantine(set) => set.automatic.is_none(),
                Command::UpdateLeader(_) => true,
                _ => !row.is_replica(SICK),
            };
            assert!(is_justified, "seed {seed}: {command:?} {old:?} {row:?}");
            transfers += u32::from(matches!(command, Command::TransferLeaders(_)));
        }
    }
    assert!(pauses > 20 && transfers > 0, "{pauses} {transfers}");
}
