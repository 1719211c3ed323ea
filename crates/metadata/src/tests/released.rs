//! Checks that a long history at a released feature level produces the same states as that release,
//! because a quorum at that level can contain members of both versions.

mod level_10;
mod level_8;
mod level_9;

use dmq_ids::Rng;

use super::fixtures::{
    Cluster, assigned, by_name, cordon, delete, elect, reassign, register, registration, set,
    unclean_topic,
};
use super::generators::one_of;
use crate::kafka::{FeatureUpdate, Hold, HoldCause, METADATA_VERSION};
use crate::tests::kafka::{kafka_broker, serving_at};
use crate::{
    BrokerId, BrokerIncarnation, Command, CordonDirectories, DirectoryId, Election, FeatureLevel,
    IsrMember, LeaderRecovery, PartitionId, RegisterBroker, UnregisterBroker, UpdateKafkaFeatures,
    UpdateKafkaHolds, UpdatePartition,
};

const BROKERS: u32 = 7;
const TOPICS: [&str; 4] = ["a", "b", "c", "d"];
const ENTRIES: usize = 20_000;
/// The first `metadata.version` with cordoned log directories.
const KAFKA_4_3: i16 = 30;

fn below(rng: &mut Rng, limit: u32) -> u32 {
    u32::try_from(rng.below(limit as usize)).unwrap()
}

fn brokers(rng: &mut Rng) -> Vec<u32> {
    let (first, count) = (below(rng, BROKERS), 1 + below(rng, 4));
    (0..count)
        .map(|next| 1 + (first + next) % BROKERS)
        .collect()
}

fn any_command(cluster: &Cluster, rng: &mut Rng) -> Command {
    let topic = TOPICS[below(rng, 4) as usize];
    let partition = below(rng, 3);
    match below(rng, 20) {
        0 => delete(topic),
        1..=3 => {
            let replicas = [brokers(rng), brokers(rng), brokers(rng)];
            let size = replicas.iter().map(Vec::len).min().unwrap();
            let replicas: Vec<&[u32]> = replicas.iter().map(|ids| &ids[..size]).collect();
            let create = if below(rng, 2) == 0 {
                assigned
            } else {
                unclean_topic
            };
            create(topic, &replicas)
        }
        4 => elect(topic, partition, Election::Preferred),
        5 => elect(topic, partition, Election::Unclean),
        6 => {
            let wanted = BrokerId(1 + below(rng, BROKERS));
            elect(topic, partition, Election::Designated(wanted))
        }
        7..=10 => Command::FenceBroker(cluster.session(1 + below(rng, BROKERS))),
        11..=14 => Command::UnfenceBroker(cluster.session(1 + below(rng, BROKERS))),
        _ => isr(cluster, topic, partition, rng),
    }
}

/// Builds a leader's proposal for an ISR with a random subset of the replicas.
fn isr(cluster: &Cluster, topic: &str, partition: u32, rng: &mut Rng) -> Command {
    let found = cluster.image.topic(&by_name(topic));
    let row = found.and_then(|topic| cluster.image.partition(topic.id, PartitionId(partition)));
    let Some((row, leader)) = row.and_then(|row| Some((row, row.leader?))) else {
        return delete("nothing");
    };
    let kept = |id: &&BrokerId| **id == leader || below(rng, 2) == 0;
    let member = |id: &BrokerId| IsrMember {
        broker_id: *id,
        broker_epoch: None,
    };
    Command::UpdatePartition(UpdatePartition {
        topic: by_name(topic),
        partition_id: row.partition_id,
        broker_id: leader,
        broker_epoch: cluster.broker(leader.0).epoch,
        leader_epoch: row.leader_epoch,
        partition_epoch: row.partition_epoch,
        new_isr: row.replicas.iter().filter(kept).map(member).collect(),
        recovery: LeaderRecovery::Recovered,
    })
}

/// Extends `any_command` with the commands from levels 2 to 5 whose behaviour changes at level 6.
fn any_level_5_command(cluster: &Cluster, rng: &mut Rng) -> Command {
    let missing = (1..=BROKERS).find(|id| cluster.image.broker(BrokerId(*id)).is_none());
    if let Some(id) = missing {
        return register(id);
    }
    let (topic, broker) = (TOPICS[below(rng, 4) as usize], 1 + below(rng, BROKERS));
    let number = (1 + below(rng, 3)).to_string();
    match below(rng, 40) {
        0..=3 => Command::RegisterBroker(RegisterBroker {
            incarnation: Some(BrokerIncarnation(uuid::Uuid::from_u128(
                cluster.image.index().0.into(),
            ))),
            previous_epoch: (below(rng, 2) == 0).then(|| cluster.broker(broker).epoch),
            ..registration(broker)
        }),
        4..=7 => reassign(topic, below(rng, 3), &brokers(rng)),
        8 => reassign(topic, below(rng, 3), &[]),
        9 => set(topic, "min.insync.replicas", &number),
        10 => set("brokers/default", "min.insync.replicas", &number),
        11 => set(topic, "min.compaction.lag.ms", &number),
        12 => set(topic, "max.compaction.lag.ms", &number),
        13 => Command::ShutDownBroker(cluster.session(broker)),
        14 => Command::FenceBrokers(cluster.sessions(&brokers(rng))),
        15 | 16 => Command::UnfenceBrokers(cluster.sessions(&brokers(rng))),
        17 => Command::UnregisterBroker(UnregisterBroker {
            broker_id: BrokerId(broker),
        }),
        _ => any_command(cluster, rng),
    }
}

/// Extends `any_level_5_command` with Kafka brokers, cordons, holds and the configs of level 7.
fn any_level_7_command(cluster: &Cluster, rng: &mut Rng) -> Command {
    let mut command = any_level_5_command(cluster, rng);
    if let Command::RegisterBroker(register) = &mut command {
        register.kafka = kafka_broker(register.broker_id.0).kafka;
        register.kafka.as_mut().unwrap().features[0].max = KAFKA_4_3;
        return command;
    }
    let broker = cluster.broker(1 + below(rng, BROKERS));
    // Mostly off, because a cordon makes many other commands fail.
    let is_on = below(rng, 8) == 0;
    match below(rng, 16) {
        0 => cordon(broker.id.0, is_on),
        1 => Command::CordonDirectories(CordonDirectories {
            broker_id: broker.id,
            epoch: broker.epoch,
            directories: if is_on {
                broker.kafka.as_ref().unwrap().directories.clone()
            } else {
                Vec::new()
            },
        }),
        2 => Command::UpdateKafkaHolds(UpdateKafkaHolds {
            holds: Vec::from_iter(is_on.then(|| Hold {
                broker: broker.id,
                directory: DirectoryId::from_u128(100),
                offset: 900,
                cause: one_of(
                    rng,
                    &[HoldCause::Lost, HoldCause::Foreign, HoldCause::Dormant],
                ),
            })),
            checked: vec![broker.id],
            served: Vec::new(),
        }),
        3..=5 => any_level_7_config(rng),
        _ => command,
    }
}

fn any_level_7_config(rng: &mut Rng) -> Command {
    let (all, topic) = ("brokers/default", one_of(rng, &TOPICS));
    let configs = [
        (all, "delete.topic.enable", ["true", "false"]),
        (all, "remote.log.storage.system.enable", ["true", "false"]),
        (all, "additional.topic.config.names", ["future", "other"]),
        (all, "group.share.max.delivery.count.limit", ["5", "25"]),
        ("groups/g", "share.delivery.count.limit", ["5", "20"]),
        (topic, "remote.storage.enable", ["true", "false"]),
        (topic, "future", ["a", "b"]),
        (topic, "cleanup.policy", ["", "delete,compact"]),
        (topic, "retention.bytes", ["-5", "5"]),
        (topic, "min.cleanable.dirty.ratio", ["0.5", "0.50"]),
    ];
    let (owner, name, values) = one_of(rng, &configs);
    set(owner, name, one_of(rng, &values))
}

fn with_fenced_brokers(level: u32) -> Cluster {
    let mut cluster = Cluster::at_level(FeatureLevel(level));
    for id in 1..=BROKERS {
        cluster.expect(register(id));
    }
    cluster
}

fn serving_kafka_4_3(level: u32) -> Cluster {
    let mut cluster = serving_at(FeatureLevel(level), 0);
    let updates = vec![FeatureUpdate {
        name: METADATA_VERSION.to_owned(),
        level: KAFKA_4_3,
        allow_downgrade: false,
    }];
    let upgrade = UpdateKafkaFeatures { updates };
    cluster.expect(Command::UpdateKafkaFeatures(upgrade));
    cluster
}

/// Runs a random history and combines the hashes that members compare after each entry.
fn history_hash(mut cluster: Cluster, draw: fn(&Cluster, &mut Rng) -> Command) -> u128 {
    let mut rng = Rng::new(1);
    let (mut mixed, mut done) = (0_u128, 0);
    for _ in 0..ENTRIES {
        let command = draw(&cluster, &mut rng);
        done += usize::from(cluster.run(command).is_ok());
        mixed = mixed.rotate_left(7) ^ cluster.image.divergence_hash().0;
    }
    assert!(done > ENTRIES / 2, "only {done} commands succeeded");
    mixed
}

#[test]
fn level_1_history_matches_the_release() {
    assert_eq!(
        history_hash(with_fenced_brokers(1), any_command),
        228_357_527_589_436_362_469_855_896_313_792_898_005
    );
}

#[test]
fn level_5_history_matches_the_release() {
    assert_eq!(
        history_hash(with_fenced_brokers(5), any_level_5_command),
        331_830_308_451_052_576_605_800_434_925_574_440_613
    );
}

#[test]
fn level_7_history_matches_the_release() {
    assert_eq!(
        history_hash(serving_kafka_4_3(7), any_level_7_command),
        312_862_622_377_193_330_223_475_738_775_678_230_163
    );
}
