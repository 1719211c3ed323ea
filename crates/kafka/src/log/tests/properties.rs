//! Brokers follow random histories through leader changes and restores.

use dmq_ids::{DirectoryId, Rng};
use dmq_metadata::kafka::{
    Acl, AclOperation, BrokerFeature, EntityName, FEATURES, FeatureUpdate, PatternType, Permission,
    QuotaEntity, Registration, ResourceType, ScramCredential, ScramMechanism, ScramUser,
};
use dmq_metadata::{
    AlterAcls, AlterClientQuotas, AlterConfigs, AlterReassignment, AlterScramCredentials, BrokerId,
    BrokerIncarnation, Command, ConfigAction, ConfigEdit, ConfigResource, ConfirmKafkaRecovery,
    CreatePartitions, DeleteTopic, Listener, Noop, PartitionId, QuotaEdit, QuotaUpdate,
    RegisterBroker, Scope, SetCordon, SetKafkaVoters, TopicConfigs, TopicRef, UnregisterBroker,
    UpdateKafkaFeatures,
};
use uuid::Uuid;

use super::{Cluster, enable, registration, topic, voter};
use crate::fake::FakeBroker;
use crate::log::records::{self, Record, Security};

/// Scopes, each with a valid config.
const CONFIGS: [(&str, &str); 5] = [
    ("brokers/default", "log.retention.ms"),
    ("brokers/1", "log.retention.ms"),
    ("groups/g", "consumer.session.timeout.ms"),
    ("client-metrics/m", "interval.ms"),
    ("users/u", "producer_byte_rate"),
];

pub(super) fn draw(cluster: &Cluster, rng: &mut Rng) -> Command {
    let (id, name) = (1 + rng.scaled(4), format!("t{}", rng.below(3)));
    let by_name = TopicRef::Name(name.parse().unwrap());
    match rng.below(18) {
        0 | 1 => {
            let partitions = if rng.once_in(40) { 1_200 } else { id };
            let mut create = topic(&name, rng.next_u128(), partitions);
            create.configs = TopicConfigs::parse([("retention.ms", "5")]).unwrap();
            Command::CreateTopic(create)
        }
        2 => match rng.below(4) {
            0 => Command::UndeleteTopic(dmq_metadata::UndeleteTopic { topic: by_name }),
            1 => Command::ExpireDeletions(dmq_metadata::ExpireDeletions),
            _ => Command::DeleteTopic(DeleteTopic {
                topic: by_name,
                delay_ms: rng.between(0, 1),
            }),
        },
        3 => Command::CreatePartitions(CreatePartitions {
            topic: by_name,
            count: 2 * id,
            assigned: None,
        }),
        4 => Command::AlterReassignment(AlterReassignment {
            topic: by_name,
            partition_id: PartitionId(0),
            target: vec![BrokerId(id), BrokerId(id % 3 + 1)],
        }),
        5 => alter(ConfigResource::Topic(by_name), "retention.ms", rng),
        6 => {
            let (scope, name) = rng.pick(&CONFIGS).unwrap();
            let resource = ConfigResource::Scope(Scope::parse(scope).unwrap());
            alter(resource, name, rng)
        }
        7 if rng.once_in(3) => Command::UnregisterBroker(UnregisterBroker {
            broker_id: BrokerId(id),
        }),
        7 => Command::FenceBroker(cluster.session(id)),
        8 | 9 => Command::UnfenceBroker(cluster.session(id)),
        10 => Command::RegisterBroker(kafka_registration(id, rng)),
        11 => Command::SetKafkaVoters(SetKafkaVoters {
            voters: vec![voter(1, 9_093), voter(1 + id, 9_094)],
        }),
        12 => {
            let is_disabled = rng.once_in(2);
            let update = FeatureUpdate {
                name: "group.version".into(),
                level: i16::from(!is_disabled),
                allow_downgrade: is_disabled,
            };
            let updates = vec![update];
            Command::UpdateKafkaFeatures(UpdateKafkaFeatures { updates })
        }
        13 if rng.once_in(2) => Command::SetCordon(SetCordon {
            broker_id: BrokerId(id),
            cordoned: rng.once_in(2),
        }),
        13 => Command::Noop(Noop),
        _ => security(rng),
    }
}

fn acl(name: &str) -> Acl {
    Acl {
        resource_type: ResourceType::Topic,
        pattern: PatternType::Literal,
        resource_name: name.into(),
        principal: "User:u".into(),
        host: "*".into(),
        operation: AclOperation::Read,
        permission: Permission::Allow,
    }
}

/// Sets or deletes an ACL, a credential or a quota.
fn security(rng: &mut Rng) -> Command {
    let (name, is_put) = (["a", "a|b"][rng.below(2)], !rng.once_in(3));
    match rng.below(3) {
        0 => Command::AlterAcls(AlterAcls {
            create: Vec::from_iter(is_put.then(|| acl(name))),
            delete: Vec::from_iter((!is_put).then(|| acl(name))),
        }),
        1 => {
            let user = ScramUser {
                name: name.into(),
                mechanism: [ScramMechanism::Sha256, ScramMechanism::Sha512][rng.below(2)],
            };
            let credential = ScramCredential {
                user: user.clone(),
                salt: rng.next_u128().to_be_bytes().to_vec(),
                stored_key: vec![1; 32],
                server_key: vec![2; 32],
                iterations: 4_096,
            };
            Command::AlterScramCredentials(AlterScramCredentials {
                upsert: Vec::from_iter(is_put.then_some(credential)),
                delete: Vec::from_iter((!is_put).then_some(user)),
            })
        }
        _ => {
            let edit = QuotaEdit {
                name: "request_percentage".into(),
                value: is_put.then(|| format!("{}.5", rng.below(3))),
            };
            let entities = [None, Some(EntityName::Default)].map(|client_id| QuotaUpdate {
                entity: QuotaEntity {
                    user: Some(EntityName::Named(name.into())),
                    client_id,
                    ip: None,
                },
                edits: vec![edit.clone()],
            });
            let entities = entities.into();
            Command::AlterClientQuotas(AlterClientQuotas { entities })
        }
    }
}

fn alter(resource: ConfigResource, name: &str, rng: &mut Rng) -> Command {
    let (action, value) = if rng.once_in(3) {
        (ConfigAction::Delete, String::new())
    } else {
        (ConfigAction::Set, rng.between(50_000, 50_002).to_string())
    };
    let edits = vec![ConfigEdit {
        name: name.into(),
        action,
        value,
    }];
    Command::AlterConfigs(AlterConfigs { resource, edits })
}

pub(super) fn kafka_registration(id: u32, rng: &mut Rng) -> RegisterBroker {
    let features = FEATURES.iter().map(|feature| BrokerFeature {
        name: feature.name.into(),
        min: feature.min,
        max: feature.max,
    });
    let mut register = registration(id);
    register.incarnation = Some(BrokerIncarnation(Uuid::from_u128(rng.next_u128())));
    register.listeners = vec![Listener {
        name: "INTERNAL".parse().unwrap(),
        host: register.host.clone(),
        port: register.port,
        security_protocol: "SSL".parse().unwrap(),
    }];
    register.kafka = Some(Box::new(Registration {
        features: features.collect(),
        directories: vec![DirectoryId::from_u128(500 + u128::from(id))],
        cordoned: Vec::new(),
    }));
    register
}

#[test]
fn replaying_the_log_gives_the_snapshot_and_fills_every_span() {
    let mut records = 0;
    for seed in 0..20 {
        let rng = &mut Rng::new(seed);
        let mut cluster = Cluster::without_kafka(100);
        for _ in 0..rng.below(20) {
            cluster.run(draw(&cluster, rng));
        }
        cluster.expect(enable());
        let mut broker = cluster.new_broker();
        for step in 0..100 {
            let span = cluster.run(draw(&cluster, rng)).changes.kafka;
            let before = broker.records;
            cluster.poll(&mut broker);
            let expected = span.map_or(0, |span| span.offsets.end - span.offsets.start);
            assert_eq!(broker.records - before, expected, "seed {seed}, {step}");
            assert_eq!(broker.check_state(&cluster.node), Ok(()), "seed {seed}");
        }
        assert_eq!(broker.snapshots, 1, "seed {seed}");
        records += broker.records;
    }
    assert!(records > 1_000, "too few commands had records: {records}");
}

#[test]
fn snapshot_ends_with_quotas_acls_and_credentials() {
    let (mut cluster, rng) = (Cluster::new(100), &mut Rng::new(1));
    let mut most = Vec::new();
    for _ in 0..60 {
        cluster.expect(security(rng));
        let mut ranks = Vec::new();
        records::of_image(&cluster.image, |record| {
            ranks.push(match record {
                Record::Security(record) => match **record {
                    Security::Quota(..) => 1,
                    Security::Acl(..) => 2,
                    _ => 3,
                },
                Record::SnapshotFooter => 4,
                _ => 0,
            });
        });
        ranks.dedup();
        assert!(ranks.is_sorted(), "{ranks:?}");
        most = std::cmp::max_by_key(most, ranks, Vec::len);
    }
    assert_eq!(most, [0, 1, 2, 3, 4]);
}

#[test]
fn no_response_stops_a_broker_in_random_histories() {
    let (mut snapshots, mut held) = (0, 0);
    for seed in 0..20 {
        let rng = &mut Rng::new(seed);
        let mut cluster = Cluster::new(rng.below(60));
        let mut backup = cluster.image.clone();
        let mut brokers = [1, 2, 3].map(FakeBroker::new);
        for _ in 0..400 {
            match rng.below(100) {
                0 => cluster.restore(backup.clone()),
                1 => backup = cluster.image.clone(),
                2 => cluster.expect(Command::ConfirmKafkaRecovery(ConfirmKafkaRecovery)),
                3 => cluster.node.log.restart(&cluster.image, cluster.term),
                4 | 5 => cluster.term = cluster.term.next(),
                6..30 => drop(cluster.run(draw(&cluster, rng))),
                _ => {
                    let (broker, quorum) = (&mut brokers[rng.below(3)], cluster.quorum());
                    broker.max_bytes = *rng.pick(&[100, 1_000, i32::MAX]).unwrap();
                    let polled = broker.poll(&mut cluster.node, &quorum);
                    assert_eq!(polled, Ok(()), "seed {seed}");
                    held += u64::from(broker.is_held);
                }
            }
        }
        cluster.expect(Command::ConfirmKafkaRecovery(ConfirmKafkaRecovery));
        for broker in &mut brokers {
            broker.max_bytes = i32::MAX;
            cluster.catch_up(broker);
            snapshots += broker.snapshots;
        }
    }
    assert!(snapshots > 60 && held > 0, "{snapshots}, {held}");
}
