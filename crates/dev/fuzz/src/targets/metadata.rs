//! Fuzzes the encodings of entry payloads, change sets and the outcomes stored in idempotency
//! records.

use std::path::Path;
use std::sync::OnceLock;

use dmq_metadata::encoding::{decode_changes, decode_outcome, encode_changes, encode_outcome};
use dmq_metadata::fixtures::{Cluster, by_name, create_topic, registration};
use dmq_metadata::{
    Applied, BrokerEpoch, BrokerId, BrokerSession, ClusterId, Command, CreateTopic, Election,
    Envelope, FeatureLevel, Image, PartitionId, RegisterBroker, TopicId, TopicLayout,
    UnregisterBroker, UpdateLeader, apply,
};
use uuid::Uuid;

use super::PROTOBUF_MEMORY_FACTOR;
use crate::{Target, Verdict};

/// Decodes an entry payload and applies it.
pub(super) const ENVELOPE: Target = Target {
    name: "envelope",
    run: run_envelope,
    seeds: seeds_of_envelopes,
    // The largest command creates 10,000 partitions on up to 10 brokers each.
    memory_base: 64 << 20,
    memory_factor: 64,
};

pub(super) const CHANGES: Target = Target {
    name: "changes",
    run: run_changes,
    seeds: seeds_of_changes,
    memory_base: 64 << 10,
    memory_factor: PROTOBUF_MEMORY_FACTOR,
};

pub(super) const OUTCOME: Target = Target {
    name: "outcome",
    run: run_outcome,
    seeds: seeds_of_outcomes,
    memory_base: 64 << 10,
    memory_factor: PROTOBUF_MEMORY_FACTOR,
};

/// Checks that a decoded envelope survives a round trip, then applies it and checks the same for
/// the outcome and the changes.
fn run_envelope(input: &[u8]) -> Verdict {
    let envelope = match Envelope::decode(input) {
        Ok(envelope) => envelope,
        Err(error) => return Verdict::refused(&error),
    };
    assert_eq!(Envelope::decode(&envelope.encode()), Ok(envelope.clone()));
    let mut image = fixture().image.clone();
    let before = image.state_hash();
    let index = image.index().next();
    match apply(&mut image, index, &envelope) {
        Ok(applied) => {
            check(&applied);
            assert_eq!(
                image.state_hash(),
                image.rehash(),
                "state hash does not match the rows"
            );
            Verdict::accepted(&(envelope.command.name(), &applied.outcome))
        }
        Err(error) => {
            assert_eq!(image.state_hash(), before, "failed apply changed the image");
            Verdict::accepted(&error.to_string())
        }
    }
}

fn check(applied: &Applied) {
    let outcome = encode_outcome(&applied.outcome);
    assert_eq!(decode_outcome(&outcome).as_ref(), Ok(&applied.outcome));
    let changes = encode_changes(&applied.changes);
    assert_eq!(decode_changes(&changes).as_ref(), Ok(&applied.changes));
}

fn run_changes(input: &[u8]) -> Verdict {
    match decode_changes(input) {
        Ok(changes) => {
            assert_eq!(
                decode_changes(&encode_changes(&changes)).as_ref(),
                Ok(&changes)
            );
            Verdict::accepted(&changes)
        }
        Err(error) => Verdict::refused(&error),
    }
}

fn run_outcome(input: &[u8]) -> Verdict {
    match decode_outcome(input) {
        Ok(outcome) => {
            assert_eq!(
                decode_outcome(&encode_outcome(&outcome)).as_ref(),
                Ok(&outcome)
            );
            Verdict::accepted(&outcome)
        }
        Err(error) => Verdict::refused(&error),
    }
}

/// A small cluster and the commands that built it.
pub(super) struct Fixture {
    pub(super) image: Image,
    envelopes: Vec<Envelope>,
    applied: Vec<Applied>,
}

/// Returns the cluster that every input is applied to.
pub(super) fn fixture() -> &'static Fixture {
    static FIXTURE: OnceLock<Fixture> = OnceLock::new();
    FIXTURE.get_or_init(|| {
        let mut cluster = Cluster {
            log_time: 7,
            ..Cluster::empty()
        };
        let envelopes: Vec<_> = commands()
            .into_iter()
            .map(|it| cluster.envelope(it))
            .collect();
        let applied = envelopes.iter().map(|it| cluster.apply(it)).collect();
        Fixture {
            image: cluster.image,
            envelopes,
            applied,
        }
    })
}

/// Unwraps a result built from trusted test data.
fn name<T, E: std::fmt::Display>(parsed: Result<T, E>) -> T {
    parsed.unwrap_or_else(|error| panic!("{error}"))
}

fn commands() -> Vec<Command> {
    let mut commands = vec![Command::SetFeatureLevel(FeatureLevel::MAX)];
    let mut sessions = Vec::new();
    for number in 1..=3 {
        let broker_id = BrokerId(number);
        commands.push(register(number));
        // A broker epoch is the log index of the broker's registration.
        let epoch = BrokerEpoch(commands.len() as u64);
        let session = BrokerSession { broker_id, epoch };
        commands.push(Command::UnfenceBroker(session));
        sessions.push(session);
    }
    let layouts = [
        TopicLayout::Automatic {
            partitions: 3,
            replication_factor: 2,
        },
        TopicLayout::Assigned(vec![vec![BrokerId(1), BrokerId(2)], vec![BrokerId(3)]]),
    ];
    for (number, layout) in (1_u128..).zip(layouts) {
        commands.push(Command::CreateTopic(CreateTopic {
            topic_id: TopicId(Uuid::from_u128(number << 8 | 0x42)),
            layout,
            ..create_topic(&format!("topic-{number}"), 1, 1)
        }));
    }
    commands.push(Command::UpdateLeader(UpdateLeader {
        topic: by_name("topic-1"),
        partition_id: PartitionId(0),
        election: Election::Preferred,
        leader_epoch: None,
        partition_epoch: None,
    }));
    commands.push(Command::FenceBrokers(sessions.clone()));
    commands.push(Command::UnfenceBrokers(sessions));
    commands.push(register(4));
    commands.push(Command::UnregisterBroker(UnregisterBroker {
        broker_id: BrokerId(4),
    }));
    commands
}

fn register(number: u32) -> Command {
    Command::RegisterBroker(RegisterBroker {
        cluster_id: Some(name(ClusterId::parse("dmq"))),
        incarnation: None,
        port: 9000,
        ..registration(number)
    })
}

fn seeds_of_envelopes() -> Vec<Vec<u8>> {
    let envelopes = fixture().envelopes.iter();
    let encoded = envelopes.map(|envelope| envelope.encode().to_vec());
    encoded.chain(golden("envelope ")).collect()
}

/// Decodes the last field of each golden file line that starts with `prefix`. The golden files
/// cover every command.
fn golden(prefix: &str) -> Vec<Vec<u8>> {
    let directory = Path::new("../../metadata/src/tests");
    let read = |file| name(std::fs::read_to_string(directory.join(file)));
    let text = ["golden_1.txt", "golden_2.txt"].map(read).concat();
    let lines = text.lines().filter(|line| line.starts_with(prefix));
    lines
        .filter_map(|line| line.rsplit(' ').next())
        .map(|digits| name(hex::decode(digits)))
        .collect()
}

fn seeds_of_changes() -> Vec<Vec<u8>> {
    let applied = fixture().applied.iter();
    applied
        .map(|applied| encode_changes(&applied.changes))
        .collect()
}

fn seeds_of_outcomes() -> Vec<Vec<u8>> {
    let applied = fixture().applied.iter();
    let encoded = applied.map(|applied| encode_outcome(&applied.outcome));
    encoded.chain(golden("outcome ")).collect()
}
