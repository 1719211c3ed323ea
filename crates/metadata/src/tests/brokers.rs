//! Tests for controlled shutdown, restarts, features, producer IDs and consumer groups.

use super::fixtures::{
    Cluster, assigned, flag, leader_and_isr, new_instance, register, supporting,
};
use crate::RejectionCode::{
    FeatureUpdateFailed, IneligibleReplica, InvalidRequest, StaleBrokerEpoch, UnsupportedVersion,
};
use crate::liveness::{Heartbeat, Sessions};
use crate::{
    AllocateProducerIds, BrokerEpoch, BrokerId, Command, DeleteGroup, FeatureLevel,
    FindOrCreateGroup, LogIndex, RegisterBroker, Reply, SetFlags,
};

fn summary(cluster: &Cluster, partition: u32) -> String {
    leader_and_isr(&cluster.partition("orders", partition))
}

#[test]
fn controlled_shutdown_moves_leaders_before_fencing() {
    let mut cluster = Cluster::with_brokers(2);
    cluster.expect(assigned("orders", &[&[1, 2], &[2, 1]]));
    cluster.expect(Command::ShutDownBroker(cluster.session(1)));
    assert_eq!(summary(&cluster, 0), "leader 2 isr [2] epochs 1/1");
    assert_eq!(summary(&cluster, 1), "leader 2 isr [2] epochs 0/1");
    assert!(!cluster.broker(1).fenced);
    let back = Command::UpdatePartition(cluster.isr_proposal("orders", 0, &[1, 2]));
    cluster.expect_rejection(back, IneligibleReplica, "isr");
}

#[test]
fn stopping_broker_is_fenced_once_peers_catch_up_or_on_timeout() {
    let mut cluster = Cluster::with_brokers(2);
    let mut sessions = Sessions::new(9, 0, cluster.image.broker_rows());
    let mut beat = |cluster: &Cluster, now, id, index| {
        let heartbeat = Heartbeat {
            broker_id: BrokerId(id),
            epoch: None,
            metadata_index: Some(LogIndex(index)),
            want_fence: false,
            want_shut_down: id == 1,
            awaits_replica: false,
        };
        let reply = sessions.heartbeat(now, cluster.image.broker_rows(), &heartbeat);
        reply.unwrap().propose
    };
    let (session, before) = (cluster.session(1), cluster.image.index().0);
    assert_eq!(
        beat(&cluster, 1, 1, before),
        Some(Command::ShutDownBroker(session))
    );
    cluster.expect(Command::ShutDownBroker(session));
    beat(&cluster, 2, 2, before);
    assert_eq!(beat(&cluster, 2, 1, before + 1), None);
    assert_eq!(beat(&cluster, 10, 1, before + 1), None);
    beat(&cluster, 10, 2, before + 1);
    assert_eq!(
        beat(&cluster, 10, 1, before + 1),
        Some(Command::FenceBroker(session))
    );
    beat(&cluster, 11, 2, before);
    assert_eq!(
        beat(&cluster, 11, 1, before + 1),
        Some(Command::FenceBroker(session))
    );
}

#[test]
fn broker_leaves_isr_after_crash_but_not_after_clean_stop() {
    for (level, stopped, isr) in [(4, false, "[2]"), (4, true, "[1, 2]"), (3, false, "[1, 2]")] {
        let mut cluster = Cluster::at_level(FeatureLevel(level));
        cluster.start_broker(1);
        cluster.start_broker(2);
        cluster.expect(assigned("orders", &[&[1, 2]]));
        cluster.expect(Command::FenceBrokers(cluster.sessions(&[1, 2])));
        let previous_epoch = stopped.then(|| cluster.broker(1).epoch);
        cluster.expect(Command::RegisterBroker(RegisterBroker {
            previous_epoch,
            ..new_instance(1)
        }));
        assert!(summary(&cluster, 0).starts_with(&format!("leader none isr {isr}")));
    }
}

#[test]
fn last_isr_member_stays_in_the_isr_after_a_crash_at_level_5() {
    let mut cluster = Cluster::at_level_with_brokers(FeatureLevel(5), 1);
    cluster.expect(assigned("orders", &[&[1]]));
    cluster.fence(1);
    cluster.expect(Command::RegisterBroker(new_instance(1)));
    cluster.unfence(1);
    assert_eq!(summary(&cluster, 0), "leader 1 isr [1] epochs 2/2");
}

#[test]
fn enabled_flags_must_be_supported_by_every_broker() {
    let mut cluster = Cluster::new();
    let switch = |on: &[&str], off: &[&str]| {
        let flags = |names: &[&str]| names.iter().map(|name| flag(name)).collect();
        Command::SetFlags(SetFlags {
            on: flags(on),
            off: flags(off),
        })
    };
    cluster.expect(Command::RegisterBroker(supporting(
        1,
        FeatureLevel::MAX.0,
        &["x"],
    )));
    cluster.expect_rejection(switch(&["x", "y"], &[]), FeatureUpdateFailed, "flags");
    cluster.expect_rejection(switch(&["x"], &["x"]), InvalidRequest, "flags");
    assert_eq!(cluster.expect(switch(&["x"], &["y"])), Reply::FlagsSet(1));
    assert!(cluster.image.flags().eq(["x"]));
    cluster.expect_rejection(register(2), UnsupportedVersion, "features.flags");
    cluster.expect(switch(&[], &["x"]));
    cluster.expect(register(2));
}

#[test]
fn broker_features_require_level_4_and_must_cover_current_level() {
    let old = Command::RegisterBroker(supporting(1, 3, &[]));
    Cluster::new().expect_rejection(old.clone(), UnsupportedVersion, "features");
    Cluster::at_level(FeatureLevel(3)).expect_rejection(old, UnsupportedVersion, "command");
}

/// Writes the broker row directly, because brokers cannot register their features below level 4.
#[test]
fn feature_level_is_rejected_if_a_broker_does_not_support_it() {
    let mut cluster = Cluster::at_level(FeatureLevel(3));
    cluster.expect(register(1));
    let old = crate::Broker {
        features: supporting(1, 3, &[]).features,
        ..crate::Broker::clone(&cluster.broker(1))
    };
    let change = crate::Change::PutBroker(old.into());
    cluster.image.update(&[change]).unwrap();
    let raise = Command::SetFeatureLevel(FeatureLevel(4));
    cluster.expect_rejection(raise, FeatureUpdateFailed, "featureLevel");
}

#[test]
fn producer_id_blocks_never_overlap() {
    let mut cluster = Cluster::with_brokers(1);
    let ask = |epoch| {
        Command::AllocateProducerIds(AllocateProducerIds {
            broker_id: BrokerId(1),
            epoch: BrokerEpoch(epoch),
        })
    };
    assert_eq!(cluster.expect(ask(2)), Reply::ProducerIdsAllocated(4000));
    assert_eq!(cluster.expect(ask(2)), Reply::ProducerIdsAllocated(5000));
    cluster.expect_rejection(ask(1), StaleBrokerEpoch, "brokerEpoch");
}

#[test]
fn group_keeps_its_coordinator_until_that_broker_is_fenced() {
    let mut cluster = Cluster::with_brokers(3);
    let find = Command::FindOrCreateGroup(FindOrCreateGroup {
        topic: "orders".parse().unwrap(),
        app: "billing".parse().unwrap(),
    });
    let leader = |cluster: &Cluster| cluster.image.group("G_orders_billing").unwrap().leader;
    let first = cluster.expect(find.clone());
    let old = leader(&cluster);
    cluster.start_broker(4);
    assert_eq!(cluster.expect(find), first);
    cluster.fence(old.0);
    assert_ne!(leader(&cluster), old);
    let delete = |leader| {
        Command::DeleteGroup(DeleteGroup {
            id: "G_orders_billing".to_owned(),
            leader,
        })
    };
    cluster.expect_rejection(delete(Some(old)), InvalidRequest, "brokerId");
    assert_eq!(cluster.expect(delete(None)), Reply::GroupDeleted(true));
    assert_eq!(cluster.expect(delete(None)), Reply::GroupDeleted(false));
}
