//! Tests of imported images.

use std::convert::Infallible;

use dmq_ids::Rng;

use super::{Builder, Origin, Session, check_config};
use crate::tests::fixtures::{Cluster, brokers, topic_id};
use crate::tests::kafka::{kafka_broker, recover, set_voters};
use crate::{
    AllocateProducerIds, BrokerEpoch, BrokerId, BrokerIncarnation, ClusterId, Command, Directories,
    Eligible, LeaderEpoch, LeaderRecovery, MIN_INSYNC_REPLICAS, Partition, PartitionEpoch,
    PartitionId, Reassignment, RegisterBroker, Reply, Scope, WallTime, snapshot,
};

/// Far above any index, as after an export.
const EPOCH: u64 = 5 << 40;

fn origin() -> Origin {
    Origin {
        cluster_id: Cluster::new().image.cluster_id().clone(),
        end_offset: 500,
        epoch: 3,
        next_producer_id: 2_000,
        time: WallTime(7),
    }
}

fn instance(id: u32, incarnation: u128) -> RegisterBroker {
    RegisterBroker {
        incarnation: Some(BrokerIncarnation(uuid::Uuid::from_u128(incarnation))),
        ..kafka_broker(id)
    }
}

/// Returns a builder with a minimum ISR of 2, and active brokers 1 to 3.
fn builder(origin: &Origin) -> Builder {
    let mut builder = Builder::new(origin, 9000).unwrap();
    let minimum = [(MIN_INSYNC_REPLICAS.to_owned(), "2".to_owned())];
    builder.set_configs(Scope::Broker(None), &minimum).unwrap();
    let session = Session {
        epoch: BrokerEpoch(EPOCH),
        is_fenced: false,
        is_shutting_down: false,
    };
    for id in 1..=3 {
        builder.add_broker(instance(id, 1), session).unwrap();
    }
    builder
}

fn partition() -> Partition {
    Partition {
        topic_id: topic_id("a"),
        partition_id: PartitionId(0),
        replicas: brokers(&[1, 2, 3]),
        isr: brokers(&[3, 1]),
        leader: Some(BrokerId(3)),
        leader_epoch: LeaderEpoch(4),
        partition_epoch: PartitionEpoch(9),
        recovery: LeaderRecovery::Recovered,
        reassignment: None,
        eligible: None,
        directories: Directories::default(),
        departures: Box::default(),
    }
}

fn add(builder: &mut Builder, name: &str, mut row: Partition) -> Result<(), String> {
    row.topic_id = topic_id(name);
    let added = builder.add_topic(row.topic_id, name, &[], [row].into_iter());
    added.map_err(|rejection| rejection.message)
}

/// Passes the image through a snapshot, and starts the next incarnation as a restore does.
fn restored(builder: Builder) -> Cluster {
    let (image, term) = builder.finish().unwrap();
    assert_eq!(term.0 >> 32, image.index().0 >> 32);
    let mut reader = snapshot::Reader::new();
    let Ok(()) = snapshot::write(&image, |piece| -> Result<(), Infallible> {
        reader.push(piece).unwrap();
        Ok(())
    });
    let mut cluster = Cluster::new();
    cluster.image = reader.finish().unwrap();
    assert_eq!(cluster.image, image);
    recover(&mut cluster);
    cluster
}

#[test]
fn imported_offsets_epochs_and_producer_ids_grow_by_one_generation() {
    let mut rng = Rng::new(45);
    for _ in 0..100 {
        let mut position = |bits: u32| (rng.between(0, 3) << bits) + rng.between(1, 1_000);
        let origin = Origin {
            end_offset: position(40),
            epoch: u32::try_from(position(22)).unwrap(),
            next_producer_id: position(32) * 1_000,
            ..origin()
        };
        let mut cluster = restored(builder(&origin));
        let image = &cluster.image;
        let generation = image.index().0 >> 32;
        assert_eq!(generation, origin.generation() + 1);
        assert!(generation << 22 > u64::from(origin.epoch));
        assert!(image.kafka_offset() > origin.end_offset);
        assert!(!image.is_lost_offset(origin.end_offset));
        assert!(image.is_lost_offset(origin.end_offset + 1));
        let (broker_id, epoch) = (BrokerId(1), BrokerEpoch(EPOCH));
        let allocate = Command::AllocateProducerIds(AllocateProducerIds { broker_id, epoch });
        let reply = cluster.expect(allocate);
        assert!(matches!(reply, Reply::ProducerIdsAllocated(id) if id >= origin.next_producer_id));
    }
}

#[test]
fn imported_broker_keeps_its_session_and_its_successor_gets_a_higher_epoch() {
    let mut cluster = restored(builder(&origin()));
    cluster.expect(set_voters(&[1, 2, 3]));
    cluster.expect(Command::RegisterBroker(instance(1, 1)));
    assert!(cluster.broker(1).is_active());
    assert_eq!(cluster.broker(1).epoch.0, EPOCH);
    cluster.fence(1);
    cluster.expect(Command::RegisterBroker(instance(1, 2)));
    assert_eq!(cluster.broker(1).epoch.0, EPOCH + 1);
    cluster.expect(Command::RegisterBroker(instance(4, 1)));
    assert_eq!(cluster.broker(4).epoch.0, cluster.image.index().0);
}

#[test]
fn imported_offline_partition_elects_its_eligible_replica() {
    let mut builder = builder(&origin());
    let session = Session {
        epoch: BrokerEpoch(8),
        is_fenced: true,
        is_shutting_down: true,
    };
    builder.add_broker(instance(4, 1), session).unwrap();
    let offline = Partition {
        replicas: brokers(&[1, 4]),
        isr: Vec::new(),
        leader: None,
        eligible: Eligible::new(brokers(&[4]), Some(BrokerId(4))),
        ..partition()
    };
    add(&mut builder, "a", offline).unwrap();
    add(&mut builder, "b", partition()).unwrap();
    let mut cluster = restored(builder);
    assert_eq!(cluster.partition("b", 0).isr, brokers(&[1, 3]));
    assert_eq!(cluster.broker(4).shutdown_index, None);
    cluster.unfence(4);
    let row = cluster.partition("a", 0);
    assert_eq!(row.leader, Some(BrokerId(4)));
    assert_eq!(row.recovery, LeaderRecovery::Recovered);
}

#[test]
fn import_leaves_out_a_topic_that_breaks_an_invariant() {
    type Edit = fn(&mut Partition);
    let cases: [(Edit, &str); 9] = [
        (|row| row.partition_id.0 = 1, "missing"),
        (|row| row.replicas.clear(), "different replicas"),
        (|row| row.replicas.push(BrokerId(1)), "different replicas"),
        (|row| row.isr.push(BrokerId(9)), "among its replicas"),
        (
            |row| row.eligible = Eligible::new(brokers(&[9]), None),
            "among its replicas",
        ),
        (|row| row.leader = Some(BrokerId(2)), "in its ISR"),
        (
            |row| {
                let (original, target) = (Vec::new(), brokers(&[1]));
                row.reassignment = Some(Box::new(Reassignment { original, target }));
            },
            "reassignment",
        ),
        (
            |row| row.directories = [None].into_iter().collect(),
            "log directory",
        ),
        (|row| row.leader_epoch.0 = (1 << 31) - 5, "too high"),
    ];
    let mut builder = builder(&origin());
    add(&mut builder, "x.y", partition()).unwrap();
    for (edit, expected) in cases {
        let mut row = partition();
        edit(&mut row);
        let message = add(&mut builder, "a", row).unwrap_err();
        assert!(message.contains(expected), "{message}");
    }
    for name in ["x.y", "x_y", "__cluster_metadata"] {
        add(&mut builder, name, partition()).unwrap_err();
    }
    assert_eq!(restored(builder).image.counts().topics, 1);
}

#[test]
fn import_rejects_what_the_cluster_cannot_serve() {
    let mut bare = Builder::new(&origin(), 0).unwrap();
    bare.set_feature("metadata.version", 21).unwrap_err();
    bare.set_feature("future.version", 1).unwrap_err();
    bare.set_feature("share.version", 1).unwrap();
    assert_eq!(bare.image().kafka_feature("group.version"), 0);
    let session = Session {
        epoch: BrokerEpoch(1),
        is_fenced: true,
        is_shutting_down: false,
    };
    let unsupported = bare.add_broker(instance(1, 1), session).unwrap_err();
    assert!(unsupported.message.contains("share.version"));
    assert!(bare.finish().unwrap_err().message.contains("min.insync"));

    let exhausted = Origin {
        cluster_id: ClusterId::parse("old").unwrap(),
        end_offset: 511 << 40,
        ..origin()
    };
    Builder::new(&exhausted, 9000).unwrap_err();
    Builder::new(&origin(), i32::MAX).unwrap_err();
    Builder::new(&origin(), -2).unwrap_err();

    check_config(None, "retention.ms", "5").unwrap();
    check_config(None, "retentionMs", "5").unwrap_err();
    check_config(None, "segment.bytes", "14").unwrap_err();
    let own = Scope::Broker(Some(BrokerId(1)));
    check_config(Some(&own), MIN_INSYNC_REPLICAS, "2").unwrap_err();
}
