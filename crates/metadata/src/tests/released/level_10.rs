//! The histories of feature level 10. They extend that of [`level_9`].

use std::collections::BTreeMap;

use dmq_ids::Rng;

use super::level_9::{self, batch, run_at};
use super::{BROKERS, ENTRIES, KAFKA_4_3, below};
use crate::events::{EventKind, EventSubject};
use crate::quarantine::TRANSACTION_STATE;
use crate::tests::fixtures::{self, Cluster, assigned, configure, kafka_broker};
use crate::tests::generators::one_of;
use crate::tests::tokens;
use crate::{
    BrokerId, Command, ConfigAction, Confirmation, DropReplicas, Election, Envelope, FeatureLevel,
    RecordEvent, RemoveExpiredTokens, WallTime,
};

/// The kinds of events that level 10 adds.
const KINDS: &str = "TOPIC_OFFLINE TOPIC_ONLINE STATE_REBUILT JOB_INTERRUPTED TOKEN_CREATED \
                     TOKEN_EXPIRY_CHANGED TOKEN_EXPIRED";

#[test]
fn level_10_history_matches_the_release() {
    let mut run = run_at(FeatureLevel(10));
    // Enough topics for their outage and their config changes to be grouped.
    let names: Vec<String> = (0..800).map(|number| format!("m{number}")).collect();
    let mut registration = kafka_broker(BROKERS + 1);
    registration.kafka.as_mut().unwrap().features[0].max = KAFKA_4_3;
    run.expect(Command::RegisterBroker(registration));
    let session = run.cluster.session(BROKERS + 1);
    run.expect(Command::UnfenceBroker(session));
    for name in &names {
        run.expect(assigned(name, &[&[BROKERS + 1]]));
    }
    let changes = |name: &String| {
        let mut alter = configure(name, ConfigAction::Set, "retention.ms", "1");
        alter
            .edits
            .push(fixtures::edit(ConfigAction::Set, "flush.ms", "2"));
        Command::AlterConfigs(alter)
    };
    run.expect(batch(names.iter().map(changes)));
    run.expect(Command::FenceBroker(session));
    run.expect(Command::UnfenceBroker(session));
    for id in ["a", "b"] {
        run.expect(Command::CreateToken(tokens::token(id, i64::MAX)));
    }
    run.expect(tokens::set_expiry("a", Some(1)));
    run.expect(tokens::set_expiry("b", None));
    for kind in [EventKind::StateRebuilt, EventKind::JobInterrupted] {
        run.expect(Command::RecordEvent(RecordEvent {
            kind,
            subject: EventSubject::Cluster,
            message: "happened".to_owned(),
        }));
    }

    let kinds = [level_9::KINDS, KINDS].into_iter();
    let kinds = kinds.flat_map(str::split_whitespace);
    let missing: Vec<_> = kinds
        .filter(|kind| !run.evidence.contains_key(kind))
        .collect();
    assert!(missing.is_empty(), "{missing:?}");
    let merged = r#"flush.ms: null -> "2", retention.ms: null -> "1""#;
    assert!(run.evidence["CONFIG_CHANGED"].contains(merged));
    assert_eq!(
        run.mixed,
        158_068_735_242_178_236_373_625_086_451_799_973_298
    );
}

/// Extends the entries of level 9 with the commands that level 10 adds.
fn any_envelope(cluster: &Cluster, rng: &mut Rng) -> Envelope {
    let mut envelope = level_9::any_envelope(cluster, rng);
    let token = one_of(rng, &["a", "b", "c"]);
    let time = envelope.wall_clock.0 + i64::from(below(rng, 100_000));
    match (&mut envelope.command, below(rng, 32)) {
        (Command::RegisterBroker(_), _) => {}
        (Command::UpdateLeader(update), 0..16) => {
            update.election = Election::Automatic(update.election.choice());
        }
        (command, 0..4) => *command = any_removal(cluster, rng),
        (command, 4) => *command = Command::CreateToken(tokens::token(token, time)),
        (command, 5) => *command = tokens::set_expiry(token, rng.once_in(2).then_some(time)),
        (command, 6) => {
            let now = WallTime(time);
            *command = Command::RemoveExpiredTokens(RemoveExpiredTokens { now });
        }
        _ => {}
    }
    envelope
}

/// Confirms every move, each by a random broker.
fn any_removal(cluster: &Cluster, rng: &mut Rng) -> Command {
    let moving = cluster.image.moving_partitions();
    let confirmations = moving.map(|partition| Confirmation {
        topic_id: partition.topic_id,
        partition_id: partition.partition_id,
        partition_epoch: partition.partition_epoch,
        broker_id: BrokerId(1 + below(rng, BROKERS)),
    });
    let confirmations = confirmations.collect();
    Command::DropReplicas(DropReplicas { confirmations })
}

#[test]
fn level_10_commands_match_the_release() {
    let mut run = level_9::Run::new();
    run.set_up(FeatureLevel(10));
    // A quarantine treats the leaders of this topic differently.
    let coordinators: [&[u32]; 3] = [&[1, 2, 3], &[4, 5, 6], &[7, 1, 4]];
    run.expect(assigned(TRANSACTION_STATE, &coordinators));
    let mut rng = Rng::new(1);
    let mut effective = BTreeMap::<_, usize>::new();
    for _ in 0..ENTRIES {
        let envelope = any_envelope(&run.cluster, &mut rng);
        let kind = match &envelope.command {
            Command::UpdateLeader(update) if matches!(update.election, Election::Automatic(_)) => {
                "AUTOMATIC"
            }
            other => other.name(),
        };
        let rows = run.cluster.apply(&envelope).changes.rows;
        *effective.entry(kind).or_default() += usize::from(!rows.is_empty());
        run.mixed = run.mixed.rotate_left(7) ^ run.cluster.image.divergence_hash().0;
    }
    // A command that never changes the state would not be frozen.
    for kind in [
        "AUTOMATIC",
        "DROP_REPLICAS",
        "SET_TOKEN_EXPIRY",
        "REMOVE_EXPIRED_TOKENS",
    ] {
        assert!(effective.get(kind) >= Some(&5), "{effective:?}");
    }
    assert_eq!(
        run.mixed,
        253_381_280_567_698_647_333_185_319_713_469_250_002
    );
}
