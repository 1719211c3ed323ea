//! `REGISTER_BROKER` registers a broker or updates its registration (KIP-631).

use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision, repeated};
use super::set_flags::FLAGS_MAX;
use crate::image::Image;
use crate::rows::broker::{Broker, BrokerFeatures, Listener};
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerEpoch, BrokerId, BrokerIncarnation, FeatureLevel};
use crate::rows::kafka::Registration;
use crate::rows::names::{ClusterId, Host, Rack};
use crate::rows::partition::Partition;
use crate::rows::quarantine::{Origin, Quarantine};
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::Reply;
use crate::rows::wire::wire_struct;
use crate::rules::election::{LeaderAndIsr, after_data_loss, revise};
use crate::rules::eligibility;

/// The maximum number of listeners per broker.
const LISTENERS_MAX: usize = 16;

/// A broker's registration request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisterBroker {
    pub broker_id: BrokerId,
    /// The cluster ID that the broker is configured with. `None` skips the check.
    pub cluster_id: Option<ClusterId>,
    /// Identifies the broker process, or `None` if the broker does not send an incarnation ID.
    pub incarnation: Option<BrokerIncarnation>,
    /// The host that clients connect to.
    pub host: Host,
    /// The port that clients connect to. Must not be 0.
    pub port: u16,
    /// Used to spread the replicas of a partition across racks.
    pub rack: Option<Rack>,
    /// See [`Broker::listeners`].
    pub listeners: Vec<Listener>,
    /// The supported features. `None` means all feature levels and no flags.
    pub features: Option<BrokerFeatures>,
    /// The epoch of the previous instance, if it flushed everything to disk before stopping.
    pub previous_epoch: Option<BrokerEpoch>,
    /// Set by the controller, because only it tracks sessions. A fenced registration with at least
    /// this epoch is still alive and must not be replaced. Ignored below feature level 6.
    pub live_from_epoch: Option<BrokerEpoch>,
    /// `None` unless this is a Kafka broker.
    pub kafka: Option<Box<Registration>>,
}

impl Body for RegisterBroker {
    fn since(&self) -> FeatureLevel {
        if self.cluster_id.as_ref().is_some_and(ClusterId::is_padded) {
            return FeatureLevel::STORED_HOLDS;
        }
        if self.kafka.is_some() {
            return FeatureLevel::DATA_PROTECTION;
        }
        if self.listeners.is_empty() && self.features.is_none() && self.previous_epoch.is_none() {
            FeatureLevel::ZERO
        } else {
            FeatureLevel::CONTROLLER_WORK
        }
    }

    fn check(&self) -> Result<(), Rejection> {
        let listeners = &self.listeners;
        let flags = self
            .features
            .as_ref()
            .map_or(0, |features| features.flags.len());
        if self.port == 0 {
            Err(invalid("port", 0, "must be between 1 and 65535"))
        } else if listeners.len() > LISTENERS_MAX {
            Err(invalid(
                "listeners",
                listeners.len(),
                &format!("at most {LISTENERS_MAX} listeners are allowed"),
            ))
        } else if listeners.iter().any(|listener| listener.port == 0) {
            Err(invalid("listeners.port", 0, "must be between 1 and 65535"))
        } else if let Some(name) = repeated(listeners.iter().map(|listener| &listener.name)) {
            Err(invalid(
                "listeners.name",
                name,
                "listener names must be unique",
            ))
        } else if flags > FLAGS_MAX {
            Err(invalid(
                "features.flags",
                flags,
                &format!("at most {FLAGS_MAX} flags are allowed"),
            ))
        } else {
            self.kafka.as_deref().map_or(Ok(()), Registration::check)
        }
    }
}

impl RegisterBroker {
    /// An instance that registers again keeps its epoch and session. A new instance gets a new
    /// epoch and starts fenced. It is accepted only once the previous instance is fenced and its
    /// session has ended.
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        self.check_cluster(context.image)?;
        let existing = context.image.broker(self.broker_id);
        let row = match existing {
            Some(existing) if self.amends(context.image, existing) => {
                self.amended(context, existing)
            }
            Some(existing) if !existing.fenced => return Err(self.duplicate(existing)),
            Some(existing) if self.conflicts_with_session(context.image, existing) => {
                return Err(self.duplicate_of_fenced(existing));
            }
            Some(_) | None => Arc::new(self.registration(context)),
        };
        check_features(context.image, &row)?;
        self.check_kafka(context.image)?;
        let may_have_lost_data = match existing {
            Some(old) => old.epoch != row.epoch && self.previous_epoch != Some(old.epoch),
            // A broker that was unregistered before level 6 may still be the last member of an ISR.
            None => {
                context.image.feature_level() >= FeatureLevel::DATA_PROTECTION
                    && self.incarnation.is_some()
            }
        };
        let mut changes = Vec::new();
        if may_have_lost_data {
            changes = after_crash(context.image, row.id);
        }
        if existing != Some(&row) {
            changes.push(Change::PutBroker(Arc::clone(&row)));
        }
        Ok(Decision::new(Reply::BrokerRegistered(row), changes))
    }

    fn check_cluster(&self, image: &Image) -> Result<(), Rejection> {
        match &self.cluster_id {
            Some(id) if id != image.cluster_id() => {
                let rule = format!("does not match this cluster's ID ({})", image.cluster_id());
                let code = RejectionCode::InconsistentClusterId;
                Err(Rejection::new(code, "clusterId", id, &rule))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn check_kafka(&self, image: &Image) -> Result<(), Rejection> {
        if image.serves_kafka() {
            image.check_kafka_broker_id(self.broker_id)?;
        }
        let kafka = self.kafka.as_deref();
        kafka.map_or(Ok(()), |kafka| kafka.check_against(image, self.broker_id))
    }

    /// Whether this request updates the existing registration rather than replacing it. From level
    /// 6, a request with no incarnation ID whose previous epoch is the current epoch comes from a
    /// new instance, even at the same address.
    fn amends(&self, image: &Image, existing: &Broker) -> bool {
        let is_successor = image.feature_level() >= FeatureLevel::DATA_PROTECTION
            && self.incarnation.is_none()
            && self.previous_epoch == Some(existing.epoch);
        self.is_same_instance(existing) && !is_successor
    }

    /// Whether this request comes from the registered instance. Compares addresses if neither has
    /// an incarnation ID.
    pub(crate) fn is_same_instance(&self, existing: &Broker) -> bool {
        match (existing.incarnation, self.incarnation) {
            (Some(old), Some(new)) => old == new,
            (None, None) => existing.host == self.host && existing.port == self.port,
            (Some(_), None) | (None, Some(_)) => false,
        }
    }

    /// Whether the fenced instance still has a live session. A broker that sends the existing epoch
    /// as its previous epoch knows that the instance has exited, so it does not conflict.
    fn conflicts_with_session(&self, image: &Image, existing: &Broker) -> bool {
        image.feature_level() >= FeatureLevel::DATA_PROTECTION
            && self
                .live_from_epoch
                .is_some_and(|live| existing.epoch >= live)
            && self.previous_epoch != Some(existing.epoch)
    }

    /// Returns the existing registration updated with this request's addresses, rack and features.
    fn amended(&self, context: &Context<'_>, existing: &Arc<Broker>) -> Arc<Broker> {
        let mut row = Broker::clone(existing);
        row.host = self.host.clone();
        row.port = self.port;
        row.rack.clone_from(&self.rack);
        row.listeners.clone_from(&self.listeners);
        row.features.clone_from(&self.features);
        row.kafka.clone_from(&self.kafka);
        // A running broker repeats the directories that it started with, even those that failed.
        if let (Some(new), Some(old)) = (&mut row.kafka, &existing.kafka) {
            new.directories.clone_from(&old.directories);
            new.cordoned.clone_from(&old.cordoned);
        }
        if row == **existing {
            return Arc::clone(existing);
        }
        row.registered_index = context.index;
        Arc::new(row)
    }

    fn registration(&self, context: &Context<'_>) -> Broker {
        // An epoch that was imported from KRaft is an offset, and may be above every index.
        let old = context.image.broker(self.broker_id);
        let old = old.filter(|_| context.image.serves_kafka());
        let lowest = old.map_or(0, |old| old.epoch.0.saturating_add(1));
        // A new instance reports its cordons only once it has caught up.
        let mut kafka = self.kafka.clone();
        if let (Some(new), Some(old)) = (&mut kafka, old.and_then(|old| old.kafka.as_ref())) {
            new.cordoned = new.online_among(&old.cordoned);
        }
        // A restart is the usual cure, but only an administrator ends a manual quarantine.
        let quarantine = context.image.quarantine(self.broker_id);
        let manual = quarantine.filter(|it| it.origin == Origin::Manual);
        let quarantine = manual.map(|it| Quarantine {
            keeps_partitions: false,
            ..it.clone()
        });
        Broker {
            id: self.broker_id,
            epoch: BrokerEpoch(context.index.0.max(lowest)),
            incarnation: self.incarnation,
            host: self.host.clone(),
            port: self.port,
            rack: self.rack.clone(),
            fenced: true,
            registered_at: context.wall_clock,
            registered_index: context.index,
            listeners: self.listeners.clone(),
            features: self.features.clone(),
            shutdown_index: None,
            kafka,
            quarantine: quarantine.map(Box::new),
        }
    }

    fn duplicate(&self, existing: &Broker) -> Rejection {
        let (address, epoch) = (existing.address(), existing.epoch);
        let rule = format!(
            "another instance of this broker is active at {address} with epoch {epoch}; it must \
             be fenced first"
        );
        let code = RejectionCode::DuplicateBrokerRegistration;
        Rejection::new(code, "brokerId", self.broker_id, &rule)
    }

    fn duplicate_of_fenced(&self, existing: &Broker) -> Rejection {
        let (address, epoch) = (existing.address(), existing.epoch);
        let rule = format!(
            "another instance of this broker, at {address} with epoch {epoch}, is fenced but its \
             session has not expired; stop one of the two and retry after the session timeout"
        );
        let code = RejectionCode::DuplicateBrokerRegistration;
        Rejection::new(code, "brokerId", self.broker_id, &rule)
    }
}

/// Checks that the broker supports the current feature level and all enabled flags.
fn check_features(image: &Image, broker: &Broker) -> Result<(), Rejection> {
    let (code, level) = (RejectionCode::UnsupportedVersion, image.feature_level());
    if let Some(features) = broker
        .features
        .as_ref()
        .filter(|_| !broker.supports_level(level))
    {
        let range = format!("levels {} to {}", features.level_min, features.level_max);
        return Err(Rejection::new(
            code,
            "features",
            range,
            &format!("the broker must support the cluster's feature level ({level})"),
        ));
    }
    match image.flags().find(|flag| !broker.supports_flag(flag)) {
        None => Ok(()),
        Some(flag) => {
            let rule = "every broker must support this flag while it is enabled";
            Err(Rejection::new(
                code,
                "features.flags",
                format!("missing {flag}"),
                rule,
            ))
        }
    }
}

/// Stops the broker from being a candidate for clean elections, because a crash may have lost
/// acknowledged records. In a partition that does not track eligible replicas, the last ISR member
/// is kept.
fn after_crash(image: &Image, broker: BrokerId) -> Vec<Change> {
    if image.feature_level() < FeatureLevel::CONTROLLER_WORK {
        return Vec::new();
    }
    let revised = |old: &Arc<Partition>| {
        if eligibility::applies(image, old) {
            return after_data_loss(image, old, broker);
        }
        let mut new = LeaderAndIsr::of(old);
        new.isr
            .retain(|member| *member != broker || old.isr.len() == 1);
        revise(image, old, new)
    };
    let partitions = image.partitions_on_any(&[broker]).into_iter();
    partitions
        .filter(|partition| partition.has_committed_records(broker))
        .filter_map(revised)
        .map(Change::PutPartition)
        .collect()
}

fn invalid(field: &str, value: impl std::fmt::Display, rule: &str) -> Rejection {
    Rejection::new(RejectionCode::InvalidRegistration, field, value, rule)
}

wire_struct! {
    RegisterBroker = RegisterBroker {
        broker_id, cluster_id, incarnation, host, port, rack, listeners, features, previous_epoch,
        live_from_epoch, kafka,
    }
}

#[cfg(test)]
mod tests {
    use crate::RejectionCode::{
        DuplicateBrokerRegistration, InconsistentClusterId, InvalidRegistration, StaleBrokerEpoch,
    };
    use crate::tests::fixtures::{Cluster, assigned, new_instance, register, registration};
    use crate::{BrokerId, BrokerSession, ClusterId, Command, FeatureLevel, RegisterBroker, Reply};

    fn java(id: u32) -> RegisterBroker {
        RegisterBroker {
            incarnation: None,
            ..registration(id)
        }
    }

    #[test]
    fn registration_starts_fenced_with_log_index_as_epoch() {
        let mut cluster = Cluster::new();
        let Reply::BrokerRegistered(row) = cluster.expect(register(1)) else {
            unreachable!()
        };
        assert!(row.fenced);
        assert_eq!(row.epoch.0, cluster.image.index().0);
        assert_eq!(row.registered_index, cluster.image.index());
        assert_eq!(cluster.image.counts().fenced_brokers, 1);
        cluster.unfence(1);
        assert!(!cluster.broker(1).fenced);
        let counts = cluster.image.counts();
        assert_eq!((counts.fenced_brokers, counts.active_brokers), (0, 1));
    }

    #[test]
    fn reregistration_by_same_instance_keeps_epoch_and_session() {
        let mut cluster = Cluster::with_brokers(1);
        let before = cluster.broker(1);
        let moved = RegisterBroker {
            port: 9999,
            ..registration(1)
        };
        cluster.expect(Command::RegisterBroker(moved));
        let after = cluster.broker(1);
        assert_eq!(
            (after.epoch, after.fenced, after.port),
            (before.epoch, false, 9999)
        );
        assert_eq!(after.registered_index, cluster.image.index());
    }

    #[test]
    fn identical_registration_changes_nothing() {
        let mut cluster = Cluster::with_brokers(1);
        let before = cluster.image.state_hash();
        let Reply::BrokerRegistered(row) = cluster.expect(register(1)) else {
            unreachable!()
        };
        assert_eq!(row, cluster.broker(1));
        assert_eq!(cluster.image.state_hash(), before);
    }

    #[test]
    fn new_instance_is_rejected_until_previous_one_is_fenced() {
        let mut cluster = Cluster::with_brokers(1);
        let before = cluster.broker(1);
        let another = Command::RegisterBroker(new_instance(1));
        cluster.expect_rejection(another.clone(), DuplicateBrokerRegistration, "brokerId");
        cluster.fence(1);
        cluster.expect(another);
        let after = cluster.broker(1);
        assert_eq!(after.epoch.0, cluster.image.index().0);
        assert!(after.fenced && after.epoch > before.epoch);
        let old = BrokerSession {
            broker_id: BrokerId(1),
            epoch: before.epoch,
        };
        cluster.expect_rejection(Command::UnfenceBroker(old), StaleBrokerEpoch, "brokerEpoch");
    }

    #[test]
    fn broker_without_incarnation_id_is_identified_by_address() {
        let mut cluster = Cluster::new();
        cluster.expect(Command::RegisterBroker(java(1)));
        cluster.unfence(1);
        let before = cluster.broker(1);
        cluster.expect(Command::RegisterBroker(java(1)));
        assert_eq!(cluster.broker(1), before);
        let elsewhere = Command::RegisterBroker(RegisterBroker { port: 1, ..java(1) });
        cluster.expect_rejection(elsewhere.clone(), DuplicateBrokerRegistration, "brokerId");
        cluster.expect_rejection(register(1), DuplicateBrokerRegistration, "brokerId");
        cluster.fence(1);
        cluster.expect(elsewhere);
        assert!(cluster.broker(1).epoch > before.epoch);
    }

    #[test]
    fn previous_epoch_identifies_a_restart_without_incarnation_id_from_level_6() {
        for (level, is_new_instance) in [(5, false), (6, true)] {
            let mut cluster = Cluster::at_level(FeatureLevel(level));
            for id in [1, 2] {
                cluster.expect(Command::RegisterBroker(java(id)));
                cluster.unfence(id);
            }
            cluster.expect(assigned("orders", &[&[1, 2]]));
            let old = cluster.broker(1).epoch;
            let successor = Command::RegisterBroker(RegisterBroker {
                previous_epoch: Some(old),
                ..java(1)
            });
            assert_eq!(cluster.run(successor.clone()).is_err(), is_new_instance);
            cluster.expect(Command::FenceBrokers(cluster.sessions(&[1, 2])));
            cluster.expect(successor.clone());
            let registered = cluster.broker(1);
            assert_eq!(registered.epoch > old, is_new_instance);
            let isr = &cluster.partition("orders", 0).isr;
            assert_eq!(*isr, [BrokerId(1), BrokerId(2)]);
            // On a retry the previous epoch is no longer current, so this is the same instance.
            cluster.expect(successor);
            assert_eq!(cluster.broker(1), registered);
        }
    }

    #[test]
    fn padded_cluster_id_is_kept_from_nodes_that_cannot_decode_it() {
        let register = RegisterBroker {
            cluster_id: Some("dmq==".parse().unwrap()),
            ..registration(1)
        };
        assert_eq!(Command::RegisterBroker(register).since().0, 7);
    }

    #[test]
    fn broker_with_wrong_cluster_id_is_rejected() {
        let mut cluster = Cluster::new();
        let of = |id: &str| {
            let cluster_id = Some(ClusterId::parse(id).unwrap());
            Command::RegisterBroker(RegisterBroker {
                cluster_id,
                ..registration(1)
            })
        };
        cluster.expect_rejection(of("other"), InconsistentClusterId, "clusterId");
        cluster.expect(of("dmq"));
    }

    #[test]
    fn port_zero_is_rejected() {
        let mut cluster = Cluster::new();
        let bad = Command::RegisterBroker(RegisterBroker {
            port: 0,
            ..registration(1)
        });
        cluster.expect_rejection(bad, InvalidRegistration, "port");
    }
}
