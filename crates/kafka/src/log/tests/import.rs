//! Imports the snapshots and logs that we serve.

use dmq_ids::Rng;
use dmq_metadata::Topic;
use dmq_metadata::kafka::import::Lineage;
use dmq_metadata::kafka::{
    Acl, AclOperation, EntityName, PatternType, Permission, QuotaEntity, ResourceType,
    ScramCredential, ScramMechanism, ScramUser,
};
use dmq_metadata::{
    AlterAcls, AlterScramCredentials, Command, Image, QuotaEdit, QuotaUpdate, Scope,
};

use super::properties::draw;
use super::{Cluster, create};
use crate::Snapshot;
use crate::migrate::import::{Options, Position, ReadError, Replay};

/// Describes everything that Kafka's records hold, apart from the voters.
fn rows(image: &Image) -> Vec<String> {
    let topics = image.topics().map(|row| {
        let size = (row.partition_count, row.replication_factor);
        let configs = dmq_metadata::kafka::topic_configs(image, row);
        format!("{} {} {size:?} {configs:?}", row.id, row.name)
    });
    let partitions = image.partitions().map(|row| {
        let directories: Vec<_> = row
            .replicas
            .iter()
            .map(|id| row.directory_of(*id))
            .collect();
        let adding = row.reassignment.as_ref().map(|moving| moving.adding());
        let replicas = (&row.replicas, directories, row.target(), adding);
        let leader = (row.leader, row.recovery, &row.isr, &row.eligible);
        let epochs = (row.leader_epoch, row.partition_epoch);
        format!("{:?} {replicas:?} {leader:?} {epochs:?}", row.key())
    });
    let brokers = image.brokers().map(|row| {
        let mut kafka = row.kafka.clone().unwrap_or_default();
        kafka.features.sort_by_key(|feature| feature.name.clone());
        let session = (row.epoch, row.incarnation, row.fenced, row.is_active());
        format!("{} {} {session:?} {kafka:?}", row.id, row.address())
    });
    let properties = image.properties();
    let properties = properties
        .filter(|row| !matches!(row.scope, Scope::Kafka | Scope::User(_) | Scope::Acls))
        .filter(|row| !matches!(row.scope, Scope::Cordons | Scope::Undo))
        .map(|row| format!("{} {} {}", row.scope, row.name, row.value));
    let rows = topics.chain(partitions).chain(brokers);
    // The row of an ACL also has the index of the entry that created it.
    let acls = image.acls().map(|acl| format!("{acl:?}"));
    rows.chain(properties).chain(acls).collect()
}

fn checkpoint(cluster: &Cluster) -> (Position, Vec<u8>) {
    let snapshot = Snapshot::encode(&cluster.image, cluster.term);
    let id = Position {
        epoch: snapshot.id().epoch.cast_unsigned(),
        end_offset: snapshot.id().end_offset,
    };
    (id, snapshot.bytes.to_vec())
}

fn log_from(cluster: &Cluster, offset: u64) -> Vec<Vec<u8>> {
    let batches = cluster.node.batches(offset).unwrap();
    batches.iter().map(|(_, bytes)| bytes.to_vec()).collect()
}

fn replay(id: Position, checkpoint: &[u8], base: u64, log: &[u8]) -> Result<Replay, ReadError> {
    let mut replay = Replay::default();
    replay.read_checkpoint(id, checkpoint)?;
    replay.read_segment(base, log).map(|()| replay)
}

fn secure(cluster: &mut Cluster) {
    let create = vec![Acl {
        resource_type: ResourceType::Topic,
        pattern: PatternType::Prefixed,
        resource_name: "t".into(),
        principal: "User:a".into(),
        host: "*".into(),
        operation: AclOperation::Read,
        permission: Permission::Allow,
    }];
    let upsert = vec![ScramCredential {
        user: ScramUser {
            name: "a".into(),
            mechanism: ScramMechanism::Sha256,
        },
        salt: vec![1; 16],
        stored_key: vec![2; 32],
        server_key: vec![3; 32],
        iterations: 4_096,
    }];
    let entity = QuotaEntity {
        user: Some(EntityName::Named("a".into())),
        client_id: Some(EntityName::Default),
        ip: None,
    };
    let edits = vec![QuotaEdit {
        name: "request_percentage".into(),
        value: Some("12.5".into()),
    }];
    let delete = Vec::new();
    cluster.expect(Command::AlterAcls(AlterAcls { create, delete }));
    let delete = Vec::new();
    let alter = AlterScramCredentials { upsert, delete };
    cluster.expect(Command::AlterScramCredentials(alter));
    let alter = QuotaUpdate { entity, edits };
    cluster.expect(Command::AlterClientQuotas(alter.into()));
}

#[test]
fn importing_any_snapshot_and_the_log_after_it_gives_the_same_rows() {
    for seed in 0..20 {
        let rng = &mut Rng::new(seed);
        let mut cluster = Cluster::new(1_000_000);
        let mut checkpoints = vec![checkpoint(&cluster)];
        secure(&mut cluster);
        for step in 1..=90 {
            cluster.run(draw(&cluster, rng));
            if step % 45 == 0 {
                checkpoints.push(checkpoint(&cluster));
            }
        }
        let options = Options {
            cluster_id: cluster.image.cluster_id().clone(),
            epoch: 0,
            id_base: 9_000,
            min_insync_replicas: None,
        };
        // The segment starts before the later checkpoints, as KRaft's do.
        let base = checkpoints[0].0.end_offset;
        let log = log_from(&cluster, base).concat();
        for (id, bytes) in checkpoints {
            let replay = replay(id, &bytes, base, &log).unwrap();
            let image = replay.finish(&options).unwrap().image;
            assert_eq!(rows(&image), rows(&cluster.image), "seed {seed}");
            assert_eq!(image.kafka_offset(), cluster.image.kafka_offset());
        }
    }
}

/// Describes what only a backup can supply.
fn unsent_rows(image: &Image) -> Vec<String> {
    let properties = image.properties();
    let properties = properties.filter(|row| matches!(row.scope, Scope::User(_) | Scope::Cordons));
    // A rebuild restarts the delay of a deletion.
    let topics = image.topics().map(|row| {
        let untimed = Topic {
            deletion: None,
            ..Topic::clone(row)
        };
        format!("{untimed:?} {}", row.is_deleted())
    });
    let moves = image.moving_partitions();
    let moves = moves.map(|row| format!("{:?}", row.reassignment));
    let brokers = image.brokers();
    let brokers = brokers.map(|row| format!("{:?} {:?}", row.registered_at, row.listeners));
    let properties = properties.map(|row| format!("{row:?}"));
    properties
        .chain(topics)
        .chain(moves)
        .chain(brokers)
        .collect()
}

#[test]
fn state_rebuilt_from_any_brokers_log_equals_ours_at_its_offset() {
    for seed in 0..12 {
        let rng = &mut Rng::new(seed);
        let mut cluster = Cluster::new(1_000_000);
        let mut start = checkpoint(&cluster);
        let options = Options {
            cluster_id: cluster.image.cluster_id().clone(),
            epoch: 0,
            id_base: 9_000,
            min_insync_replicas: None,
        };
        for step in 0..100 {
            if rng.once_in(40) {
                cluster.restore(cluster.image.clone());
                start = checkpoint(&cluster);
            } else if rng.once_in(20) {
                start = checkpoint(&cluster);
            }
            cluster.run(draw(&cluster, rng));
            let (id, ours) = (start.0, &cluster.image);
            let log = log_from(&cluster, id.end_offset).concat();
            let backup = rng.once_in(2).then_some(ours);
            let replay = replay(id, &start.1, id.end_offset, &log).unwrap();
            let rebuilt = replay
                .rebuild(&options, &Lineage::default(), backup)
                .unwrap()
                .image;
            let place = format!("seed {seed}, step {step}");
            assert_eq!(rows(&rebuilt), rows(ours), "{place}");
            assert_eq!(rebuilt.kafka_offset(), ours.kafka_offset(), "{place}");
            assert_eq!(rebuilt.index().0 >> 32, ours.index().0 >> 32, "{place}");
            if backup.is_some() {
                assert_eq!(unsent_rows(&rebuilt), unsent_rows(ours), "{place}");
            }
        }
    }
}

#[test]
fn import_detects_every_truncation_and_flipped_bit() {
    let mut cluster = Cluster::new(100);
    let (id, snapshot) = checkpoint(&cluster);
    cluster.expect(create(2));
    cluster.noops(1);
    let batches = log_from(&cluster, id.end_offset);
    let log = batches.concat();
    let is_read = |snapshot: &[u8], log: &[u8]| replay(id, snapshot, id.end_offset, log).is_ok();
    let flipped = |bytes: &[u8], bit: usize| {
        let mut bytes = bytes.to_vec();
        bytes[bit / 8] ^= 1 << (bit % 8);
        bytes
    };
    assert!(is_read(&snapshot, &log));
    for bit in 0..snapshot.len() * 8 {
        assert!(!is_read(&flipped(&snapshot, bit), &log), "bit {bit}");
    }
    for bit in 0..log.len() * 8 {
        assert!(!is_read(&snapshot, &flipped(&log, bit)), "bit {bit}");
    }
    for length in 0..snapshot.len() {
        assert!(!is_read(&snapshot[..length], &log), "{length} bytes");
    }
    // A log that ends between two batches is that of a controller that was behind.
    for length in 1..log.len() {
        let is_whole = length == batches[0].len();
        assert_eq!(is_read(&snapshot, &log[..length]), is_whole, "{length}");
    }
}
