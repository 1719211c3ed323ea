//! The conformance case for the columns and property scopes of a cluster that serves Kafka.

use dmq_ids::Rng;
use dmq_metadata::kafka::{
    Acl, AclOperation, BrokerFeature, EntityName, FEATURES, FeatureUpdate, METADATA_VERSION,
    NAME_LENGTH_MAX, PatternType, Permission, QuotaEntity, Registration, ResourceType,
    ScramCredential, ScramMechanism, ScramUser, Voter,
};
use dmq_metadata::quarantine::Stage;
use dmq_metadata::{
    AlterAcls, AlterScramCredentials, AssignDirectories, BrokerEpoch, BrokerId, BrokerSession,
    Command, ConfigAction, CordonDirectories, CreateTopic, DirectoryAssignment, DirectoryId,
    EnableKafka, FailDirectories, FeatureLevel, NodeId, PartitionId, QuotaEdit, QuotaUpdate,
    RegisterBroker, Rejection, SetQuarantine, TopicConfigs, TopicId, TopicLayout,
    UpdateKafkaFeatures,
};
use uuid::Uuid;

use super::Backend;
use super::controller::{edit, history_of, registration, round_trip};
use super::history::History;
use crate::StoreError;

/// Text that needs escaping in a property's name, in JSON, in SQL and in `COPY`.
const HOSTILE: &str = "o'b \"\\|%7C%\t\nü😀\\";

/// Queries against `kafka_history` and their expected results.
pub(super) const KAFKA_VIEW_EXPECTATIONS: [(&str, i64); 8] = [
    ("SELECT count(*) FROM acls", 2),
    (
        "SELECT count(*) FROM acls WHERE resource_type = 'TRANSACTIONAL_ID' \
         AND pattern_type = 'PREFIXED' AND resource_name = 'o''b \"\\|%7C%\t\nü😀\\' \
         AND principal = 'User:' || resource_name AND host = resource_name \
         AND operation = 'DESCRIBE_CONFIGS' AND permission = 'DENY'",
        1,
    ),
    (
        "SELECT count(*) FROM acls WHERE length(resource_name) = 1024 AND length(principal) = 1024",
        1,
    ),
    ("SELECT count(*) FROM client_quotas WHERE value > 0", 2),
    (
        "SELECT count(*) FROM client_quotas WHERE user_name = 'o''b \"\\|%7C%\t\nü😀\\' \
         AND client_id = '' AND ip IS NULL AND name = 'request_percentage' AND value = 12.5",
        1,
    ),
    (
        "SELECT count(*) FROM client_quotas WHERE user_name IS NULL AND client_id IS NULL \
         AND ip = '::1' AND value = 7",
        1,
    ),
    (
        "SELECT count(*) FROM cluster_properties WHERE scope = 'scram-credentials'",
        1,
    ),
    (
        "SELECT count(value) FROM cluster_properties WHERE scope = 'scram-credentials'",
        0,
    ),
];

/// Writes assigned, unassigned, failed and cordoned log directories, Kafka registrations, and
/// properties in each of Kafka's scopes.
pub async fn kafka_rows_round_trip(backend: &dyn Backend) -> Result<(), StoreError> {
    round_trip(backend, &kafka_history()).await
}

/// Writes the quarantines of a Kafka broker and of another one.
pub async fn quarantines_round_trip(backend: &dyn Backend) -> Result<(), StoreError> {
    let mut history = history_of(commands().expect("valid names"));
    let second = history.image().broker(BrokerId(2)).expect("registered");
    let safe = SetQuarantine::safe(second, "stalled", 3);
    let mut safe = history.wrap(safe);
    safe.idempotency = None;
    history.append(Some(&safe));
    let second = history.image().broker(BrokerId(2)).expect("registered");
    assert!(second.is_quarantined());
    let probation = SetQuarantine::automatic(second, Some(Stage::Probation), "stalled", 3);
    for command in [
        Command::RegisterBroker(registration(3).expect("valid names")),
        SetQuarantine::manual(BrokerId(3), "o'b \"\\ ü"),
        SetQuarantine::manual(BrokerId(1), ""),
        probation,
        SetQuarantine::release(BrokerId(1)),
    ] {
        let mut envelope = history.wrap(command);
        envelope.idempotency = None;
        history.append(Some(&envelope));
    }
    assert_eq!(history.image().quarantines().count(), 2);
    round_trip(backend, &history).await
}

/// Builds the history of a cluster that serves Kafka.
pub(super) fn kafka_history() -> History {
    let mut history = history_of(commands().expect("valid names"));
    for command in acls().into_iter().chain(quotas_and_credential()) {
        let mut envelope = history.wrap(command);
        // A random key may repeat an earlier one, which would reject the command.
        envelope.idempotency = None;
        history.append(Some(&envelope));
    }
    history
}

fn acls() -> Vec<Command> {
    let acl = |name: &str, principal: &str, host: &str| Acl {
        resource_type: ResourceType::TransactionalId,
        pattern: PatternType::Prefixed,
        resource_name: name.to_owned(),
        principal: format!("User:{principal}"),
        host: host.to_owned(),
        operation: AclOperation::DescribeConfigs,
        permission: Permission::Deny,
    };
    // PostgreSQL compresses index entries, so only random text shows that the longest key fits.
    let letters: Vec<char> = ('A'..='Z').chain('a'..='z').collect();
    let mut rng = Rng::new(1);
    let mut random =
        |length: usize| -> String { (0..length).filter_map(|_| rng.pick(&letters)).collect() };
    let (name, user) = (
        random(NAME_LENGTH_MAX),
        random(NAME_LENGTH_MAX - "User:".len()),
    );
    let longest = acl(&name, &user, &random(255));
    let deleted = acl("a", "ann", "*");
    let create = vec![acl(HOSTILE, HOSTILE, HOSTILE), longest, deleted.clone()];
    let alter = |create, delete| Command::AlterAcls(AlterAcls { create, delete });
    vec![alter(create, Vec::new()), alter(Vec::new(), vec![deleted])]
}

fn quotas_and_credential() -> Vec<Command> {
    let named = |name: &str| Some(EntityName::Named(name.to_owned()));
    let quota = |entity, name: &str, value: &str| {
        let (name, value) = (name.to_owned(), Some(value.to_owned()));
        let edits = vec![QuotaEdit { name, value }];
        Command::AlterClientQuotas(QuotaUpdate { entity, edits }.into())
    };
    let client = QuotaEntity {
        user: named(HOSTILE),
        client_id: Some(EntityName::Default),
        ip: None,
    };
    let address = QuotaEntity {
        ip: named("::1"),
        ..QuotaEntity::default()
    };
    let credential = ScramCredential {
        user: ScramUser {
            name: HOSTILE.to_owned(),
            mechanism: ScramMechanism::Sha512,
        },
        salt: vec![1; 16],
        stored_key: vec![2; 64],
        server_key: vec![3; 64],
        iterations: 4_096,
    };
    vec![
        quota(client, "request_percentage", "12.5"),
        quota(address, "connection_creation_rate", "7"),
        Command::AlterScramCredentials(AlterScramCredentials {
            upsert: vec![credential],
            delete: Vec::new(),
        }),
    ]
}

fn commands() -> Result<Vec<Command>, Rejection> {
    let session = |id| BrokerSession {
        broker_id: BrokerId(id),
        epoch: BrokerEpoch(u64::from(id) + 2),
    };
    let voter = Voter {
        node: NodeId(1),
        directory: DirectoryId::from_u128(700),
        listener: "CONTROLLER".parse()?,
        host: "controller.example".parse()?,
        port: 9093,
    };
    let (topic_id, directory) = (TopicId(Uuid::max()), DirectoryId::from_u128(u128::MAX));
    let BrokerSession { broker_id, epoch } = session(2);
    let assigned = [[1, 2], [2, 1]].map(|ids| ids.map(BrokerId).to_vec());
    let (group, metrics) = ("groups/o'brien", "client-metrics/all");
    let timeout = "consumer.session.timeout.ms";
    Ok(vec![
        Command::SetFeatureLevel(FeatureLevel::MAX),
        Command::EnableKafka(EnableKafka {
            id_base: 9000,
            voters: vec![voter],
        }),
        register(1, vec![DirectoryId::from_u128(110)])?,
        register(2, vec![DirectoryId::from_u128(120), directory])?,
        Command::UnfenceBrokers([1, 2].map(session).into()),
        Command::CreateTopic(CreateTopic {
            topic_id,
            name: "orders".parse()?,
            layout: TopicLayout::Assigned(assigned.into()),
            configs: TopicConfigs::default(),
        }),
        Command::AssignDirectories(AssignDirectories {
            broker_id,
            epoch,
            assignments: vec![DirectoryAssignment {
                topic_id,
                partition_id: PartitionId(1),
                directory,
            }],
        }),
        Command::FailDirectories(FailDirectories {
            broker_id,
            epoch,
            directories: vec![directory],
        }),
        Command::UpdateKafkaFeatures(UpdateKafkaFeatures {
            updates: vec![FeatureUpdate {
                name: METADATA_VERSION.to_owned(),
                level: 30,
                allow_downgrade: false,
            }],
        }),
        Command::CordonDirectories(CordonDirectories {
            broker_id,
            epoch,
            directories: vec![DirectoryId::from_u128(120)],
        }),
        edit(metrics, ConfigAction::Set, "interval.ms", "60000")?,
        edit(group, ConfigAction::Set, timeout, "50000")?,
        edit(group, ConfigAction::Delete, timeout, "")?,
    ])
}

fn register(id: u32, directories: Vec<DirectoryId>) -> Result<Command, Rejection> {
    let features = FEATURES.iter().map(|range| BrokerFeature {
        name: range.name.to_owned(),
        min: range.min,
        max: i16::MAX,
    });
    Ok(Command::RegisterBroker(RegisterBroker {
        kafka: Some(Box::new(Registration {
            features: features.collect(),
            directories,
            cordoned: Vec::new(),
        })),
        ..registration(id)?
    }))
}
