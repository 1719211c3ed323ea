//! Scenarios and seeded properties. The stall timeout is 3 seconds.

mod cluster;
mod release;

use std::time::Duration;

use dmq_ids::Rng;
use dmq_metadata::quarantine::Stage;
use dmq_metadata::{BrokerId, FeatureLevel, throttle};

use self::cluster::Fault::{Corrupt, CutFrom, CutOff, NoMetadata, NoResponses, NoWrites, Slow};
use self::cluster::{Cluster, Fault, HUNG, PAUSED};
use super::sample::{FOCUS_MAX, SHARE};
use super::{Mode, Obstacle, StallDetector};

const QUARANTINED: Option<Stage> = Some(Stage::Quarantined);
const PROBATION: Option<Stage> = Some(Stage::Probation);
/// Each outage, with its evidence and the seconds that it may last.
const OUTAGES: [(&[Fault], &str, u64); 5] = [
    (HUNG, "stuck_fetch", 4),
    (&[NoMetadata, NoWrites, NoResponses], "stuck_fetch", 6),
    (&[CutOff], "stuck_links", 4),
    (&[NoWrites], "stuck_links", 6),
    (&[NoWrites, NoResponses], "stuck_links", 12),
];

/// Returns a cluster whose broker 1 has just been quarantined, and still hangs.
fn with_quarantine(brokers: u32) -> Cluster {
    let mut cluster = Cluster::new(brokers, brokers);
    cluster.set(1, HUNG);
    cluster.expect(1, QUARANTINED, 4);
    cluster
}

fn pick(rng: &mut Rng, low: u32, high: u32) -> u32 {
    low + u32::try_from(rng.below((high - low + 1) as usize)).unwrap()
}

#[test]
fn outages_end_with_a_quarantine_of_their_cause() {
    for (faults, symptom, seconds) in OUTAGES {
        for brokers in 3..=5 {
            println!("{faults:?} among {brokers} brokers");
            let mut cluster = Cluster::new(brokers, brokers * 2);
            cluster.set(2, faults);
            cluster.run(3);
            cluster.expect(2, QUARANTINED, seconds - 3);
            assert_eq!(cluster.last.findings.len(), 1);
            assert_eq!(cluster.last.findings[0].symptom.name(), symptom);
        }
    }
}

#[test]
fn stuck_fetch_is_only_reported_without_a_connection_or_traffic() {
    for is_connected in [false, true] {
        let mut cluster = Cluster::new(3, 3);
        cluster.is_connected = is_connected;
        cluster.busy.retain(|_| !is_connected);
        cluster.run(10);
        cluster.set(1, &[NoMetadata]);
        cluster.run(60);
        assert_eq!(cluster.obstacles(), [(1, Obstacle::Unconfirmed)]);
    }
}

#[test]
fn pause_of_any_length_is_left_to_the_session() {
    // The longer ones are those of a vanished host whose session a new controller has extended.
    for ticks in 1..=36 {
        for phase in 0..4 {
            println!("{ticks} ticks, from {phase} after a heartbeat");
            let mut cluster = Cluster::new(3, 3);
            (0..phase).for_each(|_| cluster.step());
            cluster.set(1, PAUSED);
            (0..ticks).for_each(|_| cluster.step());
            assert_eq!(cluster.commands, 0);
            if ticks > 8 {
                assert_eq!(cluster.obstacles(), [(1, Obstacle::MissedHeartbeats)]);
                // Its heartbeats resume before its fetchers do.
                cluster.set(1, HUNG);
                cluster.run(3);
            }
            cluster.set(1, &[]);
            cluster.run(8);
        }
    }
}

#[test]
fn throttle_delays_a_quarantine_until_kafka_would_drop_the_broker() {
    let [leaders, followers] = [0, 1].map(|side| (throttle::LISTS[side], throttle::RATES[side]));
    for ((list, rate), replicas, owner, applies) in [
        (followers, "*", None, true),
        (followers, "0:1", Some(1), true),
        (leaders, "0:2", Some(2), true),
        (followers, "0:2", None, false),
        (followers, "*", Some(2), false),
        (leaders, "0:1", None, false),
    ] {
        println!("{list}={replicas}, with a rate on {owner:?}");
        let mut cluster = Cluster::new(3, 3);
        cluster.create(1, 3, &[(list, replicas)]);
        cluster.configure_broker(owner, rate, "300000");
        cluster.run(10);
        cluster.set(1, HUNG);
        if applies {
            cluster.run(30);
            assert_eq!(cluster.obstacles(), [(1, Obstacle::Throttled)]);
        }
        cluster.expect(1, QUARANTINED, 20);
    }
}

#[test]
fn straggler_casts_no_doubt_on_the_evidence_against_another_broker() {
    // Partition 0 is all that broker 2 copies from broker 1.
    let mut cluster = Cluster::new(6, 6);
    cluster.set(2, &[Corrupt(0)]);
    cluster.run(40);
    cluster.set(5, &[CutOff]);
    cluster.expect(5, QUARANTINED, 6);
}

#[test]
fn cut_off_broker_is_found_from_the_isrs_without_a_connection() {
    let mut cluster = Cluster::new(3, 3);
    cluster.is_connected = false;
    cluster.set(3, &[CutOff]);
    cluster.run(35);
    cluster.expect(3, QUARANTINED, 2);
    assert_eq!(cluster.last.findings[0].symptom.name(), "isolated");
    // Nothing shows that it is still cut off, but it cannot pass its probation.
    cluster.expect(3, PROBATION, 16);
    cluster.run(60);
}

#[test]
fn lonely_leader_is_not_blamed_for_its_sick_followers() {
    for is_connected in [false, true] {
        let mut cluster = Cluster::new(3, 3);
        cluster.is_connected = is_connected;
        cluster.set(2, &[NoWrites]);
        cluster.set(3, &[NoWrites]);
        cluster.run(50);
        assert!(cluster.image.partitions().any(|it| it.isr == [BrokerId(1)]));
    }
}

#[test]
fn leader_is_blamed_if_its_followers_copy_from_others() {
    // Broker 1 follows nothing. Brokers 2 and 3 also follow broker 4.
    let mut cluster = Cluster::empty(4, FeatureLevel::MAX);
    let layout = [[1, 2, 3], [4, 2, 3]].map(|ids| ids.map(BrokerId).to_vec());
    cluster.create_on(layout.to_vec(), &[]);
    cluster.run(10);
    cluster.set(1, &[CutOff]);
    cluster.expect(1, QUARANTINED, 6);
}

#[test]
fn hung_data_disk_is_found_after_the_isrs_have_shrunk() {
    let mut cluster = Cluster::new(3, 3);
    cluster.mode = Mode::Off;
    cluster.set(1, &[NoWrites]);
    cluster.run(35);
    cluster.mode = Mode::Act;
    cluster.expect(1, QUARANTINED, 17);
}

#[test]
fn safe_quarantine_lasts_although_the_broker_shrinks_the_isrs_that_it_keeps() {
    let mut cluster = Cluster::new(3, 3);
    cluster.mode = Mode::Safe;
    cluster.set(1, &[CutOff]);
    cluster.expect(1, QUARANTINED, 6);
    cluster.run(90);
    assert_eq!(cluster.obstacles(), []);
    let partitions = cluster.image.partitions();
    let kept = partitions.filter(|row| row.is_in_sync(BrokerId(1)));
    let kept: Vec<_> = kept
        .map(|row| (row.partition_id.0, row.isr.len()))
        .collect();
    assert_eq!(kept, [(0, 1)]);
    cluster.set(1, &[]);
    cluster.expect(1, Some(Stage::Probation), 20);
    cluster.expect(1, None, 40);
}

#[test]
fn safe_quarantine_lasts_while_the_broker_follows_but_cannot_be_followed() {
    let mut cluster = Cluster::new(3, 3);
    cluster.mode = Mode::Safe;
    cluster.set(1, &[Fault::Unreachable]);
    cluster.expect(1, QUARANTINED, 12);
    cluster.run(90);
    cluster.set(1, &[]);
    cluster.expect(1, PROBATION, 20);
}

#[test]
fn frozen_isrs_are_no_evidence() {
    let mut cluster = Cluster::new(3, 3);
    (cluster.is_connected, cluster.is_frozen) = (false, true);
    cluster.set(1, &[CutOff]);
    cluster.run(45);
    cluster.is_frozen = false;
    cluster.run(5);
}

#[test]
fn stuck_fetch_is_acted_on_only_once_replication_is_blocked() {
    let mut cluster = Cluster::new(3, 3);
    cluster.set(1, &[NoMetadata]);
    cluster.run(5);
    let busy = std::mem::take(&mut cluster.busy);
    cluster.run(40);
    cluster.busy = busy;
    cluster.run(10);
    cluster.set(1, HUNG);
    cluster.expect(1, QUARANTINED, 4);
}

#[test]
fn broker_that_only_lost_the_controller_is_reported() {
    for faults in [&[NoMetadata][..], &[NoMetadata, NoResponses]] {
        // It leads nothing, so if it does not respond, only the high watermark shows its progress.
        let mut cluster = Cluster::new(3, 2);
        cluster.set(3, faults);
        cluster.run(20);
        assert_eq!(cluster.obstacles(), [(3, Obstacle::StillReplicating)]);
    }
}

#[test]
fn unreachable_listener_is_no_evidence() {
    let mut cluster = Cluster::new(3, 3);
    cluster.set(1, &[NoResponses]);
    cluster.run(20);
    assert_eq!(cluster.obstacles(), []);
    cluster.set(2, &[NoWrites]);
    cluster.run(20);
}

#[test]
fn slow_disk_is_reported_although_the_sampled_partitions_stall() {
    let mut cluster = Cluster::new(3, 120);
    cluster.set(2, &[Slow]);
    cluster.run(35);
    assert_eq!(cluster.obstacles(), [(2, Obstacle::OnlySlow)]);
    // Two slow brokers take turns at the wider sample.
    cluster.set(3, &[Slow]);
    cluster.run(25);
}

#[test]
fn single_broken_link_is_blamed_on_neither_end() {
    for brokers in [2, 3] {
        let mut cluster = Cluster::new(brokers, 6);
        cluster.set(1, &[CutFrom(2)]);
        cluster.run(45);
        assert_eq!(
            cluster.obstacles(),
            [1, 2].map(|id| (id, Obstacle::Ambiguous))
        );
    }
}

#[test]
fn stuck_fetch_needs_one_witness() {
    with_quarantine(2);
    let mut alone = Cluster::new(1, 1);
    alone.set(1, HUNG);
    alone.run(10);
    assert_eq!(alone.obstacles(), [(1, Obstacle::Unconfirmed)]);
}

#[test]
fn several_suspects_are_only_reported() {
    for faults in [HUNG, &[CutOff]] {
        let mut cluster = Cluster::new(6, 6);
        cluster.set(1, faults);
        cluster.set(4, faults);
        cluster.run(20);
        assert_eq!(
            cluster.obstacles(),
            [1, 4].map(|id| (id, Obstacle::SeveralSuspects))
        );
        // The last one to recover is not a culprit.
        cluster.set(1, &[]);
        cluster.run(1);
        cluster.set(4, &[]);
        cluster.run(10);
    }
}

#[test]
fn recent_pause_elsewhere_doubles_the_timeout() {
    let mut cluster = Cluster::new(3, 3);
    cluster.set(1, HUNG);
    cluster.run(2);
    cluster.set(1, &[]);
    cluster.run(4);
    cluster.set(2, HUNG);
    cluster.run(6);
    cluster.expect(2, QUARANTINED, 1);
}

#[test]
fn controller_that_pauses_or_cannot_commit_only_reports() {
    for is_paused in [true, false] {
        let mut cluster = Cluster::new(3, 3);
        cluster.set(1, HUNG);
        cluster.step();
        cluster.writes_noops = is_paused;
        for _ in 0..10 {
            cluster.now += Duration::from_secs(if is_paused { 2 } else { 0 });
            cluster.run(1);
        }
        assert_eq!(cluster.obstacles(), [(1, Obstacle::ControllerUnsure)]);
    }
}

#[test]
fn new_controller_waits_and_does_not_act_on_a_broker_that_never_fetched() {
    let mut cluster = Cluster::new(3, 3);
    cluster.detector = StallDetector::default();
    cluster.set(1, HUNG);
    cluster.run(6);
    cluster.contacts.fetched.clear();
    cluster.set(1, &[NoMetadata]);
    cluster.run(35);
    assert_eq!(cluster.obstacles(), [(1, Obstacle::Starting)]);
}

#[test]
fn broker_that_has_just_started_is_only_reported() {
    let mut cluster = Cluster::new(3, 3);
    cluster.fence(1);
    cluster.register(1);
    cluster.run(1);
    cluster.set(1, HUNG);
    cluster.run(5);
    assert_eq!(cluster.obstacles(), [(1, Obstacle::Starting)]);
    cluster.expect(1, QUARANTINED, 1);
}

#[test]
fn fetchers_get_time_to_start_and_throttled_ones_are_not_judged() {
    for (configs, seconds) in [(&[][..], 8), (&[(throttle::LISTS[1], "*")][..], 45)] {
        let mut cluster = Cluster::empty(3, FeatureLevel::MAX);
        cluster.run(10);
        cluster.set(1, &[CutOff]);
        cluster.create(3, 3, configs);
        cluster.run(seconds);
        assert_eq!(cluster.obstacles(), []);
    }
}

#[test]
fn restarted_broker_that_is_not_in_sync_blocks_nothing() {
    let mut cluster = Cluster::new(3, 3);
    cluster.fence(1);
    cluster.run(5);
    cluster.set(1, &[NoWrites]);
    cluster.register(1);
    cluster.run(40);
    assert_eq!(cluster.obstacles(), []);
}

#[test]
fn finding_names_what_forbids_a_quarantine() {
    use Obstacle::{CannotSpare, Frozen, ReportOnly};
    let too_old_to_be_safe = Obstacle::FeatureLevel(FeatureLevel::KEPT_LEADERS);
    for obstacle in [Frozen, CannotSpare, ReportOnly, too_old_to_be_safe] {
        let mut cluster = Cluster::empty(3, FeatureLevel::MIN);
        cluster.create(3, 3, &[("min.insync.replicas", "2")]);
        match obstacle {
            Frozen => cluster.is_frozen = true,
            CannotSpare => cluster.fence(3),
            ReportOnly => cluster.mode = Mode::Report,
            _ if obstacle == too_old_to_be_safe => cluster.mode = Mode::Safe,
            _ => {}
        }
        cluster.run(10);
        cluster.set(1, HUNG);
        cluster.run(10);
        assert_eq!(cluster.obstacles(), [(1, obstacle)]);
    }
}

#[test]
fn single_replicas_do_not_prevent_a_quarantine() {
    let mut cluster = Cluster::new(3, 3);
    cluster.create(3, 1, &[]);
    cluster.set(1, &[CutOff]);
    cluster.expect(1, QUARANTINED, 4);
    // It stays quarantined for as long as it cannot copy.
    cluster.run(40);
    assert_eq!(cluster.image.counts().offline_partitions, 0);
}

#[test]
fn lost_command_is_retried_after_a_backoff() {
    let mut cluster = with_quarantine(3);
    cluster.mode = Mode::Off;
    for tick in 0..9 {
        cluster.observe();
        assert_eq!(cluster.last.command.is_some(), tick % 4 == 0);
    }
}

fn asked(cluster: &Cluster) -> usize {
    cluster
        .last
        .questions
        .iter()
        .map(|it| it.partitions.len())
        .sum()
}

#[test]
fn sample_is_small_and_finds_the_traffic() {
    let mut cluster = Cluster::empty(3, FeatureLevel::MAX);
    cluster.create(100, 3, &[]);
    cluster.busy.clear();
    for tick in 0..12 {
        cluster.step();
        assert_eq!(asked(&cluster), if tick % 4 == 0 { 9 * SHARE } else { 0 });
    }
    cluster.create(3, 3, &[]);
    cluster.run(30);
    cluster.set(1, &[CutOff]);
    cluster.expect(1, QUARANTINED, 4);
}

#[test]
fn sample_of_a_suspect_is_bounded() {
    let mut cluster = Cluster::new(3, 3);
    cluster.set(1, &[CutOff]);
    cluster.create(1_200, 3, &[]);
    cluster.expect(1, QUARANTINED, 4);
    assert!((FOCUS_MAX..=FOCUS_MAX + 3 * SHARE).contains(&(asked(&cluster) / 3)));
}

#[test]
fn short_faults_restarts_and_failovers_quarantine_no_broker() {
    for seed in 0..20 {
        println!("seed {seed}");
        let mut rng = Rng::new(seed);
        let brokers = pick(&mut rng, 2, 5);
        let mut cluster = Cluster::new(brokers, pick(&mut rng, 1, 8));
        for _ in 0..20 {
            let id = pick(&mut rng, 1, brokers);
            match rng.below(8) {
                0 => cluster.detector = StallDetector::default(),
                1 => cluster.now += Duration::from_secs(rng.between(1, 10)),
                2 => cluster.is_connected ^= true,
                3 => {
                    cluster.fence(id);
                    cluster.run(1);
                    cluster.register(id);
                }
                _ => {}
            }
            for id in [id, pick(&mut rng, 1, brokers)] {
                cluster.set(id, rng.pick(&OUTAGES).unwrap().0);
            }
            cluster.run(2);
            (1..=brokers).for_each(|id| cluster.set(id, &[]));
            cluster.run(1);
        }
    }
}

/// `Cluster` also checks that `apply` accepts every command.
#[test]
fn random_outages_quarantine_only_the_sick_broker_and_end_with_its_release() {
    let mut commands = 0;
    for seed in 0..20 {
        println!("seed {seed}");
        let mut rng = Rng::new(seed);
        let brokers = pick(&mut rng, 2, 5);
        let mut cluster = Cluster::new(brokers, pick(&mut rng, 1, 8));
        let sick = pick(&mut rng, 1, brokers);
        cluster.is_connected = !rng.once_in(4);
        for _ in 0..2 {
            for faults in [rng.pick(&OUTAGES).unwrap().0, &[]] {
                cluster.set(sick, faults);
                for _ in 0..rng.between(1, 90) {
                    if rng.once_in(80) {
                        cluster.detector = StallDetector::default();
                    }
                    cluster.step();
                    assert!(cluster.image.quarantines().all(|(id, _)| id.0 == sick));
                    assert_eq!(cluster.image.counts().offline_partitions, 0);
                }
            }
        }
        let deadline = cluster.now + Duration::from_mins(7);
        while cluster.stage(sick).is_some() {
            assert!(cluster.now < deadline);
            cluster.step();
        }
        assert_eq!(cluster.image.unclean_elections(), 0);
        commands += cluster.commands;
    }
    assert!(commands >= 20, "only {commands} commands");
}
