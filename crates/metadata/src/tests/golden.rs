//! Golden tests for the storage format, which must stay readable forever. `golden_1.txt` holds the
//! hex encoding of format 1 at feature level 1. `golden_2.txt` covers later levels and the fields
//! that `golden_1.txt` omits. A failure here means that the format has changed, which requires a
//! new feature level.

use std::fmt::Write as _;

use uuid::Uuid;

use super::fixtures::{
    Cluster, assigned, brokers, by_name, create_topic, elect, flag, member, reassign, registration,
    set, supporting, topic_id,
};
use crate::encoding::{decode_changes, decode_outcome, encode_changes, encode_outcome};
use crate::rows::hash::with_hashed_bytes;
use crate::{
    BrokerEpoch, BrokerId, BrokerSession, ClusterId, Command, CreateTopic, DecodeError,
    DeleteTopic, Election, Envelope, FeatureLevel, Fingerprint, Idempotency, Image, LeaderEpoch,
    LeaderRecovery, LogTime, Outcome, PartitionEpoch, PartitionId, Rack, RegisterBroker, Rejection,
    RejectionCode, Reply, Row, SessionChanged, SessionsChanged, TopicConfigs, TopicCreated,
    TopicDeleted, TopicLayout, TopicRef, UpdateLeader, UpdatePartition, row_hash, snapshot,
};

const GOLDEN: &str = include_str!("golden_1.txt");
const GOLDEN_2: &str = include_str!("golden_2.txt");

/// Returns at least one of each level 1 command.
fn commands() -> Vec<Command> {
    let session = BrokerSession {
        broker_id: BrokerId(3),
        epoch: BrokerEpoch(300),
    };
    let configs = TopicConfigs::parse([("retention.ms", "5"), ("cleanup.policy", "compact")]);
    let assigned = TopicLayout::Assigned(vec![brokers(&[0, 1]), brokers(&[1, 2])]);
    vec![
        Command::CreateTopic(CreateTopic {
            configs: configs.unwrap(),
            ..create_topic("orders", 12, 3)
        }),
        Command::CreateTopic(CreateTopic {
            layout: assigned,
            ..create_topic("payments", 1, 1)
        }),
        Command::DeleteTopic(DeleteTopic::new(by_name("orders"))),
        Command::DeleteTopic(DeleteTopic::new(TopicRef::Id(topic_id("orders")))),
        Command::UpdatePartition(UpdatePartition {
            topic: by_name("orders"),
            partition_id: PartitionId(4),
            broker_id: BrokerId(5),
            broker_epoch: BrokerEpoch(6),
            leader_epoch: LeaderEpoch(7),
            partition_epoch: PartitionEpoch(8),
            new_isr: vec![
                member(5),
                crate::IsrMember {
                    broker_epoch: Some(BrokerEpoch(9)),
                    ..member(0)
                },
            ],
            recovery: LeaderRecovery::Recovering,
        }),
        update_leader(Election::Preferred, None),
        update_leader(Election::Unclean, Some(0)),
        update_leader(Election::Designated(BrokerId(0)), Some(10)),
        Command::RegisterBroker(RegisterBroker {
            cluster_id: Some(ClusterId::parse("dmq").unwrap()),
            rack: Some(Rack::parse("a").unwrap()),
            ..registration(3)
        }),
        Command::RegisterBroker(RegisterBroker {
            incarnation: None,
            ..registration(0)
        }),
        Command::FenceBroker(session),
        Command::UnfenceBroker(session),
        Command::SetFeatureLevel(FeatureLevel(1)),
    ]
}

fn update_leader(election: Election, epoch: Option<u32>) -> Command {
    Command::UpdateLeader(UpdateLeader {
        topic: TopicRef::Id(topic_id("orders")),
        partition_id: PartitionId(0),
        election,
        leader_epoch: epoch.map(LeaderEpoch),
        partition_epoch: epoch.map(PartitionEpoch),
    })
}

/// Returns the level 2 commands, and an election that sets the fields that [`commands`] leaves
/// empty. Later commands define their examples in their own files.
fn commands_2() -> Vec<Command> {
    let session = |id| BrokerSession {
        broker_id: BrokerId(id),
        epoch: BrokerEpoch(u64::from(id) * 100),
    };
    vec![
        Command::FenceBrokers(vec![session(0), session(3)]),
        Command::UnfenceBrokers(vec![session(4)]),
        elect("orders", 4, Election::Designated(BrokerId(5))),
    ]
}

fn envelopes_of(commands: Vec<Command>) -> Vec<Envelope> {
    let mut cluster = Cluster::empty();
    cluster.log_time = 1234;
    let envelope = |command| cluster.envelope(command);
    commands.into_iter().map(envelope).collect()
}

fn envelopes() -> Vec<Envelope> {
    let mut envelopes = envelopes_of(commands());
    envelopes[0].idempotency = Some(Idempotency {
        key: "key-1".parse().unwrap(),
        fingerprint: Fingerprint(1 << 120),
    });
    envelopes[1].request_id.0 = Uuid::max();
    envelopes
}

/// Returns a cluster with every kind of level 1 row, with and without optional fields.
fn cluster() -> Cluster {
    let mut cluster = Cluster::at_level(FeatureLevel(1));
    cluster.log_time = 77;
    let racked = RegisterBroker {
        rack: Some(Rack::parse("a").unwrap()),
        ..registration(1)
    };
    cluster.expect(Command::RegisterBroker(racked));
    cluster.expect(Command::RegisterBroker(RegisterBroker {
        incarnation: None,
        ..registration(2)
    }));
    cluster.unfence(1);
    cluster.expect(assigned("orders", &[&[1, 2], &[2, 1]]));
    cluster.fence(1);
    cluster
        .keyed("key-1", 5, Command::FenceBroker(cluster.session(1)))
        .outcome
        .unwrap();
    cluster
        .keyed("key-2", 6, Command::UnfenceBroker(cluster.session(2)))
        .outcome
        .unwrap();
    cluster
}

fn outcomes() -> Vec<Outcome> {
    let cluster = cluster();
    let changed = SessionChanged {
        broker_id: BrokerId(3),
        epoch: BrokerEpoch(300),
        partitions_changed: 4,
    };
    vec![
        Ok(Reply::TopicCreated(TopicCreated {
            topic_id: topic_id("orders"),
            name: "orders".parse().unwrap(),
            partition_count: 12,
            replication_factor: 3,
        })),
        Ok(Reply::TopicDeleted(TopicDeleted {
            topic_id: topic_id("orders"),
            name: "orders".parse().unwrap(),
            delay_ms: 0,
        })),
        Ok(Reply::PartitionUpdated(cluster.partition("orders", 0))),
        Ok(Reply::LeaderElected(cluster.partition("orders", 1))),
        Ok(Reply::BrokerRegistered(cluster.broker(1))),
        Ok(Reply::BrokerFenced(changed)),
        Ok(Reply::BrokerUnfenced(changed)),
        Ok(Reply::FeatureLevelSet(FeatureLevel(1))),
        Err(Rejection {
            code: RejectionCode::InvalidTopic,
            message: "why".into(),
            field: None,
            cause: None,
        }),
    ]
}

fn outcomes_2() -> Vec<Outcome> {
    vec![
        Ok(Reply::SessionsChanged(SessionsChanged {
            brokers_changed: 2,
            partitions_changed: 300,
        })),
        Err(Rejection {
            code: RejectionCode::InvalidTopic,
            message: "why".into(),
            field: Some("topicName".into()),
            cause: None,
        }),
    ]
}

fn content(image: &Image) -> Vec<u8> {
    let mut bytes = Vec::new();
    let sink = |piece: &[u8]| -> Result<(), std::convert::Infallible> {
        bytes.extend_from_slice(piece);
        Ok(())
    };
    let Ok(()) = snapshot::write(image, sink);
    bytes
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

/// Returns the contents of `golden_1.txt` as this version would write them.
fn written() -> String {
    let mut text = String::new();
    let mut line = |name: &str, bytes: &[u8]| {
        let _ = writeln!(text, "{name} {}", hex(bytes));
    };
    for envelope in envelopes() {
        line(
            &format!("envelope {}", envelope.command.name()),
            &envelope.encode(),
        );
    }
    for outcome in outcomes() {
        line("outcome", &encode_outcome(&outcome));
    }
    let mut cluster = cluster();
    for row in cluster.image.rows() {
        line("row", &with_hashed_bytes(row, <[u8]>::to_vec));
        line("hash", &row_hash(row, FeatureLevel(1)).0.to_be_bytes());
    }
    line("state-hash", &cluster.image.state_hash().0.to_be_bytes());
    line("snapshot", &content(&cluster.image));
    let envelope = cluster.envelope(super::fixtures::delete("orders"));
    line(
        "changes",
        &encode_changes(&cluster.apply(&envelope).changes),
    );
    text
}

fn written_2() -> String {
    let (commands, outcomes) = (commands_2(), outcomes_2());
    let mut text = lines(commands, &outcomes);
    for (command, reply) in Command::examples() {
        text += &lines(vec![command], &[Ok(reply)]);
    }
    text
}

/// Returns a cluster that uses the rows and fields added in level 4, with the commands that built
/// it and their outcomes.
fn level_4() -> (Cluster, Vec<Command>, Vec<Outcome>) {
    let mut cluster = Cluster::at_level(FeatureLevel(4));
    let listener = crate::Listener {
        name: "INTERNAL".parse().unwrap(),
        host: "inner".parse().unwrap(),
        port: 9093,
        security_protocol: "SASL_SSL".parse().unwrap(),
    };
    let session = |id, epoch| BrokerSession {
        broker_id: BrokerId(id),
        epoch: BrokerEpoch(epoch),
    };
    let commands = vec![
        Command::RegisterBroker(RegisterBroker {
            listeners: vec![listener],
            previous_epoch: Some(BrokerEpoch(9)),
            ..supporting(1, 4, &["x"])
        }),
        Command::RegisterBroker(supporting(2, 9, &["x", "y"])),
        Command::UnfenceBrokers(vec![session(1, 2), session(2, 3)]),
        assigned("orders", &[&[1]]),
        reassign("orders", 0, &[2]),
        set("orders", "segment.ms", "5"),
        set("brokers/default", "log.retention.ms", "6"),
        set("brokers/1", "ssl.key.password", "secret"),
        set("users/ann", "controller_mutation_rate", "7"),
        Command::SetFlags(crate::SetFlags {
            on: vec![flag("x")],
            off: Vec::new(),
        }),
        Command::FindOrCreateGroup(crate::FindOrCreateGroup {
            topic: "orders".parse().unwrap(),
            app: "billing".parse().unwrap(),
        }),
        Command::ShutDownBroker(session(2, 3)),
    ];
    let outcomes = commands
        .iter()
        .map(|command| Ok(cluster.expect(command.clone())))
        .collect();
    (cluster, commands, outcomes)
}

fn written_4() -> String {
    let (cluster, commands, outcomes) = level_4();
    let mut text = lines(commands, &outcomes);
    for row in cluster.image.rows() {
        let _ = writeln!(text, "row {}", hex(&with_hashed_bytes(row, <[u8]>::to_vec)));
    }
    let _ = writeln!(
        text,
        "state-hash {}",
        hex(&cluster.image.state_hash().0.to_be_bytes())
    );
    let _ = writeln!(text, "snapshot {}", hex(&content(&cluster.image)));
    text
}

/// Pins the rows, offsets and snapshot of a cluster that serves Kafka and has been recovered.
fn written_kafka() -> String {
    use crate::tests::kafka::{kafka_broker, recover, serving_at};
    let mut cluster = serving_at(FeatureLevel(6), 1);
    let register = Command::RegisterBroker(kafka_broker(2));
    let outcome = cluster.run(register.clone());
    let mut text = lines(vec![register], &[outcome]);
    cluster.expect(assigned("orders", &[&[1, 2]]));
    recover(&mut cluster);
    let hash = cluster.image.state_hash().0.to_be_bytes();
    let _ = writeln!(text, "state-hash {}", hex(&hash));
    let _ = writeln!(text, "snapshot {}", hex(&content(&cluster.image)));
    text
}

fn lines(commands: Vec<Command>, outcomes: &[Outcome]) -> String {
    let mut text = String::new();
    for envelope in envelopes_of(commands) {
        let (name, bytes) = (envelope.command.name(), hex(&envelope.encode()));
        let _ = writeln!(text, "envelope {name} {bytes}");
    }
    for outcome in outcomes {
        let _ = writeln!(text, "outcome {}", hex(&encode_outcome(outcome)));
    }
    text
}

fn assert_golden(golden: &str, written: &str) {
    let pairs = golden.lines().zip(written.lines());
    let line = 1 + pairs.take_while(|(old, new)| old == new).count();
    assert!(
        golden == written,
        "golden file mismatch at line {line}; this version writes:\n{written}"
    );
}

#[test]
fn format_1_encoding_matches_golden_files() {
    assert_golden(GOLDEN, &written());
    assert_golden(GOLDEN_2, &(written_2() + &written_4() + &written_kafka()));
}

#[test]
fn every_command_has_golden_bytes() {
    for name in Command::NAMES {
        let begin = format!("envelope {name} ");
        let mut lines = GOLDEN.lines().chain(GOLDEN_2.lines());
        assert!(
            lines.any(|line| line.starts_with(&begin)),
            "{name} has no golden entry; implement Body::example for it"
        );
    }
}

#[test]
fn golden_envelopes_and_outcomes_round_trip() {
    let (commands, replies): (Vec<_>, Vec<_>) = Command::examples().into_iter().unzip();
    let later = envelopes_of([commands_2(), commands, level_4().1].concat());
    for envelope in envelopes().into_iter().chain(later) {
        assert_eq!(Envelope::decode(&envelope.encode()), Ok(envelope));
    }
    let replies = replies.into_iter().map(Ok).chain(level_4().2);
    for outcome in outcomes().into_iter().chain(outcomes_2()).chain(replies) {
        assert_eq!(decode_outcome(&encode_outcome(&outcome)), Ok(outcome));
    }
}

#[test]
fn changes_round_trip() {
    let mut cluster = cluster();
    for command in [
        registration(5),
        RegisterBroker {
            port: 7,
            ..registration(5)
        },
    ] {
        let applied = cluster.keyed("key-3", 9, Command::RegisterBroker(command));
        assert_eq!(
            decode_changes(&encode_changes(&applied.changes)),
            Ok(applied.changes)
        );
    }
    let envelope = cluster.envelope(super::fixtures::delete("orders"));
    let changes = cluster.apply(&envelope).changes;
    assert_eq!(decode_changes(&encode_changes(&changes)), Ok(changes));
}

#[test]
fn entries_from_newer_versions_are_unknown_not_malformed() {
    let envelope = &envelopes()[12];
    let newer_format = [&[8, 2], &envelope.encode()[2..]].concat();
    let unknown =
        |bytes: &[u8]| matches!(Envelope::decode(bytes), Err(DecodeError::UnknownEntry(_)));
    assert!(unknown(&newer_format));
    // SET_FEATURE_LEVEL is varint field 23, encoded as b8 01 01. No command uses field 2047.
    let bytes = envelope.encode();
    assert_eq!(bytes[bytes.len() - 3..], [0xb8, 1, 1]);
    assert!(unknown(
        &[&bytes[..bytes.len() - 3], &[0xf8, 0x7f, 1]].concat()
    ));
    assert!(unknown(&bytes[..bytes.len() - 3]));
}

#[test]
fn truncated_entries_fail_to_decode() {
    for envelope in envelopes() {
        let bytes = envelope.encode();
        for length in 0..bytes.len() {
            let read = Envelope::decode(&bytes[..length]);
            assert!(
                read.is_err(),
                "decoded {read:?} from only {length} of {} bytes",
                bytes.len()
            );
        }
    }
}

#[test]
fn unknown_fields_are_ignored() {
    for envelope in envelopes() {
        // Append field 200 with a 2-byte payload.
        let bytes = [&envelope.encode()[..], &[0xc2, 0x0c, 2, 1, 1]].concat();
        assert_eq!(Envelope::decode(&bytes), Ok(envelope));
    }
}

#[test]
fn rejection_code_is_hashed_but_message_is_not() {
    let cluster = cluster();
    let row = cluster.image.dedup_entries().next().unwrap();
    let hash = |code, message: &str| {
        let message = message.to_owned();
        let outcome = Err(Rejection {
            code,
            message,
            field: None,
            cause: None,
        });
        let row = crate::DedupEntry {
            outcome,
            ..crate::DedupEntry::clone(row)
        };
        row_hash(Row::Dedup(&row), FeatureLevel(1))
    };
    let code = RejectionCode::TopicAlreadyExists;
    assert_eq!(hash(code, "better words"), hash(code, "words"));
    assert_ne!(hash(code, ""), hash(RejectionCode::InvalidTopic, ""));
}

#[test]
fn rows_of_different_kinds_have_distinct_hashes() {
    let cluster = cluster();
    let level = FeatureLevel(1);
    let mut hashes: Vec<_> = cluster
        .image
        .rows()
        .map(|row| row_hash(row, level))
        .collect();
    hashes.sort_unstable();
    hashes.dedup();
    assert_eq!(hashes.len(), cluster.image.rows().count());
    assert!(
        cluster
            .image
            .rows()
            .all(|row| row_hash(row, FeatureLevel::ZERO).0 == 0)
    );
    let kinds = [
        |row: &Row<'_>| matches!(row, Row::Settings(_)),
        |row: &Row<'_>| matches!(row, Row::Topic(_)),
        |row: &Row<'_>| matches!(row, Row::Partition(_)),
        |row: &Row<'_>| matches!(row, Row::Broker(_)),
        |row: &Row<'_>| matches!(row, Row::Dedup(_)),
    ];
    assert!(
        kinds
            .iter()
            .all(|kind| cluster.image.rows().any(|row| kind(&row)))
    );
    assert_eq!(cluster.image.log_time(), LogTime(77));
}
