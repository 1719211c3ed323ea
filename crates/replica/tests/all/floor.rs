//! A leader that finds data from below the lowest feature level.

use dmq_metadata::fixtures::{Cluster, enable, registration};
use dmq_metadata::{BrokerFeatures, BrokerId, Command, FeatureLevel, RegisterBroker, Term};
use dmq_replica::{Ack, Backup, RequestError};

use crate::backup::{disk_with_backup, restore};
use crate::runtime::Runtime;

/// Starts a single node on a restored copy of the cluster.
fn restored(cluster: &Cluster) -> Runtime {
    let mut file = Vec::new();
    Backup::write_imported(&cluster.image, Term(1), &mut file).unwrap();
    let disk = disk_with_backup(&file);
    let (identity, _) = restore(&disk, None).unwrap();
    let mut runtime = Runtime::new(1, |settings| settings.discovery_ticks = u64::MAX / 2);
    runtime.kill(0);
    (runtime.nodes[0].disk, runtime.nodes[0].identity) = (disk, identity);
    runtime.start(0);
    runtime.until("a controller", |runtime| runtime.leader().is_some());
    runtime
}

/// Registers broker 1, which supports no level above the cluster's.
fn limit_to_current_level(cluster: &mut Cluster) {
    let level = cluster.image.feature_level();
    let register = Command::RegisterBroker(RegisterBroker {
        features: Some(BrokerFeatures {
            level_min: level,
            level_max: level,
            flags: Vec::new(),
        }),
        ..registration(1)
    });
    if register.since() <= level {
        cluster.expect(register);
    }
}

#[test]
fn leader_raises_older_data_to_the_lowest_level_before_any_write() {
    for level in 1..FeatureLevel::MIN.0 {
        let mut cluster = Cluster::at_level_with_brokers(FeatureLevel(level), 2);
        limit_to_current_level(&mut cluster);
        let mut runtime = restored(&cluster);
        assert_eq!(runtime.status(0).feature_level, FeatureLevel::MIN);
        let write = runtime.write(0, 9, Ack::Applied);
        assert!(write.done().outcome.is_ok(), "level {level}");
        let image = &runtime.nodes[0].member.as_ref().unwrap().view.image;
        let (before, after) = (cluster.broker(1), image.broker(BrokerId(1)).unwrap());
        assert_eq!((after.epoch, after.fenced), (before.epoch, false));
    }
}

#[test]
fn frozen_leadership_does_not_block_the_raise() {
    let mut cluster = Cluster::at_level_with_brokers(FeatureLevel(7), 2);
    cluster.expect(enable());
    limit_to_current_level(&mut cluster);
    let mut runtime = restored(&cluster);
    assert_eq!(runtime.status(0).feature_level, FeatureLevel::MIN);
    let write = runtime.write(0, 9, Ack::Applied);
    runtime.wait_for_response(&write);
    assert_eq!(*write.error(), RequestError::BrokersHeld);
}
