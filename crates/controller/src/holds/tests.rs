//! What a leader remembers of the fetches, and which holds it derives from them.

mod simulation;

use dmq_metadata::fixtures::{assigned, confirm_removal, reassign, restart_kafka_broker, serving};

use super::*;

const DIRECTORY: DirectoryId = DirectoryId::from_u128(100);

fn fetched(state: FetchState, at: Duration) -> LastFetch {
    LastFetch {
        directory: DIRECTORY,
        offset: 7,
        state,
        at,
    }
}

fn held(positions: &Positions, is_lost: bool, now: Duration) -> Vec<(u32, u64)> {
    let held = positions.held(|_| is_lost, |_| true, now);
    held.iter().map(|it| (it.id.0, it.offset)).collect()
}

#[test]
fn broker_with_a_lost_offset_stays_held_until_the_recovery_is_confirmed() {
    let (mut positions, start) = (Positions::default(), Duration::ZERO);
    positions.record(1, fetched(FetchState::Lost, start), None);
    positions.record(2, fetched(FetchState::Behind, start), None);
    let later = start + LISTED_FOR;
    positions.expire(|_| true, later);
    assert_eq!(held(&positions, true, later), [(1, 7)]);
    assert_eq!(positions.iter().count(), 1);
    assert_eq!(held(&positions, false, later), []);
    positions.expire(|_| false, later);
    assert_eq!(positions.iter().count(), 0);
}

#[test]
fn stuck_fetch_is_remembered_while_the_broker_sends_heartbeats() {
    let (mut positions, start) = (Positions::default(), Duration::ZERO);
    positions.enter(Term(3), start);
    let states = [FetchState::Behind, FetchState::Snapshot, FetchState::Lost];
    for (id, state) in (1..).zip(states) {
        positions.record(id, fetched(state, start), None);
        positions.record_heartbeat(BrokerId(id), start + LISTED_FOR);
    }
    positions.record_heartbeat(BrokerId(4), start);
    positions.expire(|_| true, start + LISTED_FOR);
    assert_eq!(
        positions.following(Term(3)),
        BTreeMap::from([(BrokerId(1), 7), (BrokerId(4), 0)])
    );
    assert!(positions.following(Term(4)).is_empty());
}

#[test]
fn verdict_of_a_deposed_leader_ends_with_its_term() {
    let (mut positions, now) = (Positions::default(), Duration::ZERO);
    assert!(positions.enter(Term(3), now));
    positions.record(1, fetched(FetchState::Foreign, now), None);
    assert!(positions.enter(Term(3), now) && positions.is_foreign(1, DIRECTORY, 7));
    assert!(positions.enter(Term(5), now) && !positions.is_foreign(1, DIRECTORY, 7));
    assert_eq!(positions.revise(&[], |_| false, now), []);
    assert!(!positions.enter(Term(3), now));
}

#[test]
fn broker_from_another_history_is_held_only_while_it_fetches() {
    let (mut positions, start) = (Positions::default(), Duration::ZERO);
    positions.record(1, fetched(FetchState::Foreign, start), None);
    assert_eq!(held(&positions, false, start), [(1, 7)]);
    assert_eq!(held(&positions, false, start + FOREIGN_HELD_FOR), []);
}

#[test]
fn broker_from_another_history_is_remembered_until_its_log_changes() {
    let (mut positions, start) = (Positions::default(), Duration::ZERO);
    positions.record(1, fetched(FetchState::Foreign, start), None);
    positions.record(2, fetched(FetchState::Lost, start), None);
    assert!(!positions.is_foreign(2, DIRECTORY, 7));
    positions.expire(|_| false, start + LISTED_FOR);
    assert!(positions.is_foreign(1, DIRECTORY, 7));
    assert!(!positions.is_foreign(1, DIRECTORY, 0));
}

#[test]
fn process_with_a_brokers_id_is_a_duplicate_only_once_the_broker_has_fetched() {
    let (mut positions, start) = (Positions::default(), Duration::ZERO);
    let own = fetched(FetchState::CaughtUp, start);
    let other = |at| LastFetch {
        directory: DirectoryId::from_u128(101),
        ..fetched(FetchState::Foreign, at)
    };
    let (registered, later) = (Some(&[own.directory][..]), start + LISTED_FOR);
    positions.record(1, other(start), registered);
    assert!(!positions.held(|_| false, |_| true, start)[0].is_duplicate);
    positions.record(1, own, registered);
    for at in [later, later + LISTED_FOR] {
        positions.record(1, other(at), registered);
        positions.expire(|_| false, at);
        assert!(positions.held(|_| false, |_| true, at)[0].is_duplicate);
        assert_eq!(held(&positions, false, at), [(1, 7)]);
        assert!(positions.is_foreign(1, other(at).directory, 7));
        assert!(!positions.is_foreign(1, own.directory, 7));
    }
}

#[test]
fn stored_holds_pass_to_the_next_leader_and_end_with_their_cause() {
    use HoldCause::{Dormant, Foreign, Lost};
    let causes =
        |holds: &[Hold]| -> Vec<_> { holds.iter().map(|it| (it.broker.0, it.cause)).collect() };
    let (mut old, mut new, start) = (Positions::default(), Positions::default(), Duration::ZERO);
    old.record(1, fetched(FetchState::Lost, start), None);
    old.record(2, fetched(FetchState::Foreign, start), None);
    old.record(3, fetched(FetchState::CaughtUp, start), None);
    let stored = old.revise(&[], |_| true, start);
    assert_eq!(causes(&stored), [(1, Lost), (2, Foreign)]);

    new.clear(start);
    assert_eq!(new.revise(&stored, |_| true, start), stored);
    let later = new.revise(&stored, |_| true, start + FOREIGN_HELD_FOR);
    assert_eq!(causes(&later), [(1, Lost), (2, Dormant)]);
    assert_eq!(
        causes(&new.revise(&later, |_| false, start)),
        [(2, Dormant)]
    );

    // Broker 1 returns on another disk, and broker 2 without its metadata log.
    let wiped = LastFetch {
        directory: DirectoryId::from_u128(101),
        ..fetched(FetchState::Behind, start)
    };
    new.record(1, wiped, None);
    new.record(2, fetched(FetchState::Behind, start), None);
    assert_eq!(new.revise(&stored, |_| true, start), []);
}

#[test]
fn invented_ids_do_not_hide_a_registered_broker() {
    let (mut positions, start) = (Positions::default(), Duration::ZERO);
    for id in 1..5_000 {
        positions.record(id, fetched(FetchState::Behind, start), None);
    }
    positions.record(0, fetched(FetchState::Lost, start), Some(&[]));
    assert_eq!(positions.iter().count(), BROKERS_MAX + 1);
    assert_eq!(held(&positions, true, start), [(0, 7)]);
}

#[test]
fn held_broker_is_released_when_it_starts_afresh() {
    let (mut positions, start) = (Positions::default(), Duration::ZERO);
    positions.record(1, fetched(FetchState::Lost, start), None);
    positions.record(1, fetched(FetchState::Behind, start), None);
    assert_eq!(held(&positions, true, start), []);
}

#[test]
fn broker_that_falls_behind_keeps_the_time_when_it_was_caught_up() {
    let (mut positions, start) = (Positions::default(), Duration::ZERO);
    positions.record(1, fetched(FetchState::CaughtUp, start), None);
    positions.record(1, fetched(FetchState::Behind, start + LISTED_FOR), None);
    let (_, position) = positions.iter().next().unwrap();
    assert_eq!(position.caught_up_at, Some(start));
}

#[test]
fn stale_broker_is_fenced_and_reported_until_it_restarts_but_is_not_held() {
    let (mut cluster, broker) = (serving(3), BrokerId(3));
    cluster.expect(assigned("orders", &[&[1, 2, 3]]));
    let offset = cluster.image.kafka_offset();
    cluster.expect(reassign("orders", 0, &[1, 2]));
    cluster.expect(confirm_removal(&cluster.image, "orders"));
    let (mut positions, now) = (Positions::default(), Duration::ZERO);
    let fetch = |state| LastFetch {
        offset,
        ..fetched(state, now)
    };

    positions.record(3, fetch(FetchState::Behind), None);
    assert!(!positions.must_fence(&cluster.image, broker, offset));
    positions.record(3, fetch(FetchState::Stale), None);
    assert!(positions.must_fence(&cluster.image, broker, offset));
    let end = cluster.image.kafka_offset();
    assert!(
        !positions.must_fence(&cluster.image, broker, end),
        "the fetch was not its own"
    );
    assert_eq!(held(&positions, false, now), []);

    cluster.fence(3);
    assert!(!positions.must_fence(&cluster.image, broker, offset));
    assert_eq!(
        positions.stale_brokers(&cluster.image),
        BTreeSet::from([broker])
    );
    cluster.expect(restart_kafka_broker(&cluster.image, 3));
    assert!(positions.stale_brokers(&cluster.image).is_empty());
}
