//! The history of feature level 9, which has every kind of event. The hash covers all
//! of an event but its message. If it changes, the change needs a new feature level.

use std::collections::{BTreeMap, BTreeSet};

use dmq_ids::Rng;

use super::{BROKERS, ENTRIES, KAFKA_4_3, TOPICS, below, brokers, level_8};
use crate::events::{EventKind, EventSubject, Evidence};
use crate::kafka::{FeatureUpdate, METADATA_VERSION};
use crate::moves::{GoalKind, JobState, Progress};
use crate::tests::fixtures::{
    self, Cluster, assigned, by_name, configure, create_assigned, delete, elect, enable, flag,
    kafka_broker, reassign, set, topic_name,
};
use crate::tests::generators::one_of;
use crate::tests::kafka::{recover, set_voters};
use crate::tests::security::{acl, alter_acls, alter_scram, credential, set_quota, user};
use crate::throttle::{LISTS, RATES};
use crate::{
    AppId, Batch, BrokerId, Change, Command, ConfigAction, CreatePartitions, DeleteGroup,
    EditMoveJob, Election, Envelope, FailDirectories, FeatureLevel, FindOrCreateGroup, NodeId,
    Operation, PartitionId, Principal, RecordEvent, RegisterBroker, SetFlags, TopicConfigs,
    UpdateKafkaFeatures, WallTime, longest_log, snapshot,
};

/// The kinds of level 9. Later levels have more, so this is not `EventKind::ALL`.
pub(super) const KINDS: &str = "\
    TOPIC_CREATED PARTITIONS_ADDED TOPIC_DELETED GROUP_DELETED CONFIG_CHANGED CONFIG_OVERRIDDEN \
    SECRET_CHANGED THROTTLE_CHANGED BROKER_REGISTERED BROKER_UPDATED BROKER_SHUTTING_DOWN \
    BROKER_FENCED BROKER_UNFENCED BROKER_UNREGISTERED BROKER_CORDONED BROKER_DEMOTED \
    BROKER_UNCORDONED BROKER_SUSPECTED BROKER_QUARANTINED BROKER_ON_PROBATION BROKER_RELEASED \
    BROKER_HELD DIRECTORY_FAILED REASSIGNMENT_STARTED REASSIGNMENT_CANCELLED \
    REASSIGNMENT_COMPLETED REPLICAS_ADOPTED LEADER_ELECTED UNCLEAN_ELECTION KAFKA_ENABLED \
    KAFKA_VOTERS_SET KAFKA_FEATURE_SET KAFKA_RECOVERY_CONFIRMED LOG_COMPARISON_SET ACL_DELETED \
    ACL_CREATED CREDENTIAL_DELETED CREDENTIAL_SET QUOTA_REMOVED QUOTA_SET JOB_SUBMITTED \
    JOB_CHANGED JOB_FINISHED JOB_FAILED FLAG_SET FEATURE_LEVEL_RAISED CONTROLLER_ELECTED \
    TRANSFER_REQUESTED MEMBERSHIP_CHANGED MEMBER_LOST MEMBER_RETURNED INCARNATION_STARTED";

/// Every phrase that `apply` itself puts into evidence. Each must occur, or a rewording of it would
/// not change the hash.
const PHRASES: [(&str, &str); 16] = [
    ("TOPIC_CREATED", r#"21:1,"..., retention.ms="1""#),
    ("TOPIC_DELETED", "topic ID "),
    ("BROKER_FENCED", "two lines"),
    ("BROKER_FENCED", "é..."),
    ("BROKER_QUARANTINED", "stalled"),
    ("BROKER_HELD", "LOST_OFFSET"),
    ("BROKER_HELD", "FOREIGN_HISTORY"),
    ("DIRECTORY_FAILED", "AAAAAAAAAAAAAAAAAAAD6Q"),
    ("UNCLEAN_ELECTION", "ALL_LOGS_COMPARED"),
    ("UNCLEAN_ELECTION", "SOME_LOGS_COMPARED"),
    ("UNCLEAN_ELECTION", "NO_LOGS_COMPARED"),
    ("QUOTA_SET", "it was 1"),
    ("QUOTA_REMOVED", "it was 1"),
    (
        "JOB_SUBMITTED",
        "brokers 1, 2; topics a, b; except topics c, d",
    ),
    ("JOB_SUBMITTED", "replication factor 3"),
    ("JOB_FAILED", "no progress"),
];

/// The kinds that `RECORD_EVENT` writes.
const RECORDED: [EventKind; 7] = [
    EventKind::BrokerSuspected,
    EventKind::ControllerElected,
    EventKind::TransferRequested,
    EventKind::MembershipChanged,
    EventKind::MemberLost,
    EventKind::MemberReturned,
    EventKind::IncarnationStarted,
];

const PASSWORD: &str = "listener.name.client.ssl.key.password";
/// How many entries there are between two restores.
const RESTORE_INTERVAL: usize = 500;
/// Slightly more than the history holds, if each has the longest evidence.
const FLOOD_EVENTS: usize = 4_200;
/// The most topics whose elections in one entry get an event each.
const ELECTED_TOPICS_MAX: usize = 10;

/// Applies entries, and keeps track of what they have covered.
pub(super) struct Run {
    pub(super) cluster: Cluster,
    /// Combines the hashes that members compare after each entry.
    pub(super) mixed: u128,
    /// The evidence of every event, by kind.
    pub(super) evidence: BTreeMap<&'static str, BTreeSet<String>>,
    /// How often the cases occurred that have no kind of event to themselves.
    cases: BTreeMap<&'static str, usize>,
}

impl Run {
    pub(super) fn new() -> Self {
        Self {
            cluster: Cluster::at_level(FeatureLevel(8)),
            mixed: 0,
            evidence: BTreeMap::new(),
            cases: BTreeMap::new(),
        }
    }

    #[track_caller]
    pub(super) fn expect(&mut self, command: Command) {
        let envelope = self.cluster.envelope(command);
        assert!(self.apply(&envelope), "rejected: {:?}", envelope.command);
    }

    /// Returns whether the entry was accepted.
    pub(super) fn apply(&mut self, envelope: &Envelope) -> bool {
        let case = offline_case(&self.cluster, &envelope.command);
        let applied = self.cluster.apply(envelope);
        let rows = &applied.changes.rows;
        if let Some(case) = case.filter(|_| !rows.is_empty()) {
            *self.cases.entry(case).or_default() += 1;
        }
        for row in rows {
            match row {
                Change::PutEvent(event) => {
                    let evidence = self.evidence.entry(event.kind.as_str()).or_default();
                    evidence.insert(event.evidence.clone());
                }
                Change::DeleteEvent(_) => *self.cases.entry("eviction").or_default() += 1,
                _ => {}
            }
        }
        self.mixed = self.mixed.rotate_left(7) ^ self.cluster.image.divergence_hash().0;
        applied.outcome.is_ok()
    }

    /// Runs what can happen only once, or only before there are brokers.
    pub(super) fn set_up(&mut self, level: FeatureLevel) {
        self.expect(Command::SetFeatureLevel(level));
        let flags = || vec![flag("tiered")];
        for (on, off) in [(flags(), Vec::new()), (Vec::new(), flags())] {
            self.expect(Command::SetFlags(SetFlags { on, off }));
        }
        self.expect(enable());
        let updates = vec![FeatureUpdate {
            name: METADATA_VERSION.to_owned(),
            level: KAFKA_4_3,
            allow_downgrade: false,
        }];
        self.expect(Command::UpdateKafkaFeatures(UpdateKafkaFeatures {
            updates,
        }));
        for id in 1..=BROKERS {
            let mut registration = kafka_broker(id);
            registration.kafka.as_mut().unwrap().features[0].max = KAFKA_4_3;
            self.expect(Command::RegisterBroker(registration.clone()));
            self.expect(Command::UnfenceBroker(self.cluster.session(id)));
            self.expect(Command::RegisterBroker(RegisterBroker {
                port: 9092,
                ..registration
            }));
        }
    }

    /// Fills the history, so that the later events displace others. The kinds take equal space, which
    /// exercises the tie-break.
    fn flood(&mut self) {
        let subject = EventSubject::Cluster;
        for kind in RECORDED.into_iter().cycle().take(FLOOD_EVENTS) {
            let mut envelope = self.cluster.envelope(Command::RecordEvent(RecordEvent {
                kind,
                subject: subject.clone(),
                message: "happened".to_owned(),
            }));
            envelope.evidence = vec![Evidence {
                subject: subject.clone(),
                text: "x".repeat(2_000),
            }];
            assert!(self.apply(&envelope));
        }
    }

    /// Runs entries that are too large or too specific for the random commands.
    fn run_rare_entries(&mut self) {
        let mut configured = create_assigned("configured", &[&[1, 2]]);
        let replicas: Vec<String> = (0..30).map(|partition| format!("{partition}:1")).collect();
        let list = replicas.join(",");
        configured.configs =
            TopicConfigs::parse([(LISTS[0], list.as_str()), ("retention.ms", "1")]).unwrap();
        self.expect(Command::CreateTopic(configured));

        let names: Vec<String> = (0..=ELECTED_TOPICS_MAX).map(|n| format!("t{n}")).collect();
        for name in &names {
            self.expect(assigned(name, &[&[1, 2]]));
        }
        for (names, leader) in [(&names[..], 2), (&names[1..], 1)] {
            let election = Election::Designated(BrokerId(leader));
            self.expect(batch(names.iter().map(|name| elect(name, 0, election))));
        }
        for name in &names {
            self.expect(delete(name));
        }
        // Each operation must be compared with the one before it, and not with the image.
        self.expect(batch([
            set("brokers/1", "log.retention.ms", "1"),
            set("brokers/1", "log.retention.ms", "2"),
            set("configured", "retention.ms", "2"),
            reassign("configured", 0, &[1, 3]),
            reassign("configured", 0, &[]),
            delete("configured"),
        ]));
    }
}

pub(super) fn batch(commands: impl IntoIterator<Item = Command>) -> Command {
    let operation = |command| match command {
        Command::AlterConfigs(alter) => Operation::AlterConfigs(alter),
        Command::AlterReassignment(alter) => Operation::AlterReassignment(alter),
        Command::DeleteTopic(delete) => Operation::DeleteTopic(delete),
        Command::UpdateLeader(update) => Operation::UpdateLeader(update),
        other => panic!("{other:?}"),
    };
    let operations = commands.into_iter().map(operation).collect();
    Command::Batch(Batch { operations })
}

/// Names a change to the reassignment of an offline partition whose logs will be compared.
fn offline_case(cluster: &Cluster, command: &Command) -> Option<&'static str> {
    let Command::AlterReassignment(alter) = command else {
        return None;
    };
    let image = &cluster.image;
    let row = image.partition(image.topic(&alter.topic)?.id, alter.partition_id)?;
    let is_compared = row.leader.is_none() && longest_log::applies(image, row);
    let case = if alter.target.is_empty() {
        "offline cancel"
    } else {
        "new offline target"
    };
    (is_compared && row.reassignment.is_some()).then_some(case)
}

/// Extends the commands of level 8 with those that the remaining kinds of events need.
fn any_command(cluster: &Cluster, rng: &mut Rng) -> Command {
    let mut command = level_8::any_command(cluster, rng);
    match &mut command {
        Command::RegisterBroker(_) => return command,
        Command::EditMoveJob(write) => add_job_details(write, rng),
        _ => {}
    }
    let topic = one_of(rng, &TOPICS);
    let broker = cluster.broker(1 + below(rng, BROKERS));
    match below(rng, 48) {
        0 => Command::RecordEvent(RecordEvent {
            kind: one_of(rng, &RECORDED),
            subject: EventSubject::member(NodeId(1 + below(rng, 3))),
            message: "happened".to_owned(),
        }),
        1 => any_security_change(rng),
        2..=4 => any_config_change(topic, rng),
        5 => Command::FindOrCreateGroup(FindOrCreateGroup {
            topic: topic_name(topic),
            app: AppId::parse("app").unwrap(),
        }),
        6 => Command::DeleteGroup(DeleteGroup {
            id: format!("G_{topic}_app"),
            leader: None,
        }),
        7 if rng.once_in(4) => Command::CreatePartitions(CreatePartitions {
            topic: by_name(topic),
            count: 4,
            assigned: None,
        }),
        8 if rng.once_in(8) => Command::FailDirectories(FailDirectories {
            broker_id: broker.id,
            epoch: broker.epoch,
            directories: broker.kafka.as_ref().unwrap().directories.clone(),
        }),
        9 if rng.once_in(4) => set_voters(&[1, 2 + below(rng, 2)]),
        10..=15 => any_offline_reassignment(cluster, topic, rng).unwrap_or(command),
        _ => command,
    }
}

fn add_job_details(write: &mut EditMoveJob, rng: &mut Rng) {
    if let Some(spec) = &mut write.edit.spec {
        let goal = &mut spec.goal;
        match below(rng, 3) {
            0 => {
                goal.kind = GoalKind::Drain;
                goal.brokers = fixtures::brokers(&[1, 2]);
                goal.topics = vec!["a".to_owned(), "b".to_owned()];
                goal.excluded_topics = vec!["c".to_owned(), "d".to_owned()];
            }
            1 => {
                goal.kind = GoalKind::ReplicationFactor;
                goal.replication_factor = 3;
            }
            _ => {}
        }
    }
    if write.edit.state == Some(JobState::Failed) {
        write.edit.progress = Some(Progress {
            error: Some("no progress".to_owned()),
            ..Progress::default()
        });
    }
}

fn any_security_change(rng: &mut Rng) -> Command {
    let acls = [acl("a", "User:ann")];
    match below(rng, 6) {
        0 => alter_acls(&acls, &[]),
        1 => alter_acls(&[], &acls),
        2 => alter_scram(&[credential("ann")], &[]),
        3 => alter_scram(&[], &["ann"]),
        _ => {
            let value = one_of(rng, &[None, Some("1000"), Some("2000")]);
            set_quota(user("ann"), "producer_byte_rate", value)
        }
    }
}

fn any_config_change(topic: &str, rng: &mut Rng) -> Command {
    let configs = [
        ("brokers/1", PASSWORD, "secret"),
        ("brokers/1", RATES[0], "1000"),
        (topic, LISTS[1], "0:1"),
    ];
    let (owner, name, value) = one_of(rng, &configs);
    if rng.once_in(4) {
        Command::AlterConfigs(configure(owner, ConfigAction::Delete, name, ""))
    } else {
        set(owner, name, value)
    }
}

/// Starts, redirects or cancels the reassignment of a partition without a leader.
fn any_offline_reassignment(cluster: &Cluster, topic: &str, rng: &mut Rng) -> Option<Command> {
    let id = cluster.image.topic(&by_name(topic))?.id;
    let mut rows = (0..3).filter_map(|index| cluster.image.partition(id, PartitionId(index)));
    let row = rows.find(|row| row.leader.is_none())?;
    let target = if rng.once_in(3) {
        Vec::new()
    } else {
        brokers(rng)
    };
    Some(reassign(topic, row.partition_id.0, &target))
}

/// Adds a sender, a time, and the controller's evidence for one subject.
pub(super) fn any_envelope(cluster: &Cluster, rng: &mut Rng) -> Envelope {
    let mut envelope = cluster.envelope(any_command(cluster, rng));
    envelope.principal = Principal::parse(one_of(rng, &["controller", "User:ann"])).unwrap();
    envelope.wall_clock = WallTime(envelope.wall_clock.0 + i64::from(below(rng, 1_000)));
    let subject = if rng.once_in(2) {
        EventSubject::broker(BrokerId(1 + below(rng, BROKERS)))
    } else {
        EventSubject::Topic(topic_name(one_of(rng, &TOPICS)))
    };
    // The limit on the length falls inside a character of the long text.
    let text = if rng.once_in(4) {
        format!("x{}", "é".repeat(1_100))
    } else {
        "two\nlines".to_owned()
    };
    envelope.evidence = vec![Evidence { subject, text }];
    envelope
}

pub(super) fn run_at(level: FeatureLevel) -> Run {
    let mut run = Run::new();
    run.set_up(level);
    run.run_rare_entries();
    run.flood();
    let mut rng = Rng::new(1);
    for entry in 1..=ENTRIES {
        if entry % RESTORE_INTERVAL == 0 {
            recover(&mut run.cluster);
        }
        let envelope = any_envelope(&run.cluster, &mut rng);
        run.apply(&envelope);
    }
    run
}

#[test]
fn level_9_history_matches_the_release() {
    let run = run_at(FeatureLevel(9));
    let kinds: BTreeSet<&str> = run.evidence.keys().copied().collect();
    let expected: BTreeSet<&str> = KINDS.split_whitespace().collect();
    let differing: Vec<_> = kinds.symmetric_difference(&expected).collect();
    assert!(differing.is_empty(), "{differing:?}");
    for (kind, phrase) in PHRASES {
        let found = &run.evidence[kind];
        let occurs = found.iter().any(|text| text.contains(phrase));
        assert!(occurs, "no {kind} has {phrase:?}: {found:?}");
    }
    for case in ["eviction", "offline cancel", "new offline target"] {
        assert!(run.cases.get(case) >= Some(&20), "{:?}", run.cases);
    }
    assert_eq!(
        run.mixed,
        19_708_601_537_261_081_948_813_586_313_673_631_863
    );

    let mut reader = snapshot::Reader::new();
    snapshot::write(&run.cluster.image, |piece| reader.push(piece)).unwrap();
    let loaded = reader.finish().unwrap();
    assert!(loaded == run.cluster.image, "images differ");
}
