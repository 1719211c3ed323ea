//! Broker registrations.

use super::ids::{BrokerEpoch, BrokerId, BrokerIncarnation, FeatureLevel, LogIndex, WallTime};
use super::kafka::Registration;
use super::names::{FlagName, Host, ListenerName, Rack, SecurityProtocol};
use super::quarantine::{Quarantine, Stage};
use super::wire::{wire_list, wire_struct};

/// A registered broker. Heartbeats are not replicated; the controller tracks them in memory (see
/// [`crate::liveness`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    pub id: BrokerId,
    /// The index of the entry that created this registration. Each new broker instance gets a higher
    /// epoch, even if the previous one was imported from KRaft and is above that index.
    pub epoch: BrokerEpoch,
    /// Identifies the broker process, or `None` if the broker does not send an incarnation ID.
    pub incarnation: Option<BrokerIncarnation>,
    /// The host that clients connect to.
    pub host: Host,
    /// The port that clients connect to. Never 0.
    pub port: u16,
    /// Used to spread the replicas of a partition across racks.
    pub rack: Option<Rack>,
    /// A fenced broker cannot lead a partition or join an ISR. New registrations start fenced.
    pub fenced: bool,
    /// The registration time, for display only.
    pub registered_at: WallTime,
    /// The index of the entry that last changed the registration. The broker is caught up once it
    /// has read this entry.
    pub registered_index: LogIndex,
    /// Additional listeners, sorted by name. A Kafka broker lists all its listeners in its own
    /// order, and `host` and `port` repeat the first.
    pub listeners: Vec<Listener>,
    /// The supported features. `None` means all feature levels and no flags.
    pub features: Option<BrokerFeatures>,
    /// The index of the entry that started a controlled shutdown. Cleared when the broker is fenced
    /// or unfenced.
    pub shutdown_index: Option<LogIndex>,
    /// `None` unless this is a Kafka broker.
    pub kafka: Option<Box<Registration>>,
    /// Independent of `fenced` and `shutdown_index`, which describe only the session.
    pub quarantine: Option<Box<Quarantine>>,
}

/// A named broker endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// For example `INTERNAL`.
    pub name: ListenerName,
    /// The host that clients connect to.
    pub host: Host,
    /// Never 0.
    pub port: u16,
    /// For example `SASL_SSL`.
    pub security_protocol: SecurityProtocol,
}

/// The feature levels and flags that a broker supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerFeatures {
    pub level_min: FeatureLevel,
    pub level_max: FeatureLevel,
    /// Sorted by name.
    pub flags: Vec<FlagName>,
}

wire_struct! {
    Broker = Broker {
        id, epoch, incarnation, host, port, rack, fenced, registered_at, registered_index,
        listeners, features, shutdown_index, kafka, quarantine,
    }
}
wire_struct! { Listener = Listener { name, host, port, security_protocol } }
wire_list!(Listener);
wire_struct! { BrokerFeatures = BrokerFeatures { level_min, level_max, flags } }

impl Broker {
    /// Returns the address as `host:port`.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Whether the broker is neither fenced nor shutting down.
    pub fn is_running(&self) -> bool {
        !self.fenced && self.shutdown_index.is_none()
    }

    /// Whether the broker is running and not quarantined, and can therefore join any ISR.
    pub fn is_active(&self) -> bool {
        self.is_running() && !self.is_quarantined()
    }

    pub fn stage(&self) -> Option<Stage> {
        self.quarantine.as_ref().map(|it| it.stage)
    }

    pub fn is_quarantined(&self) -> bool {
        self.stage() == Some(Stage::Quarantined)
    }

    /// Whether other brokers and clients see the broker as fenced, and so stop contacting it.
    pub fn appears_fenced(&self) -> bool {
        let is_hidden = |it: &Quarantine| it.stage == Stage::Quarantined && !it.keeps_partitions;
        self.fenced || self.quarantine.as_deref().is_some_and(is_hidden)
    }

    /// Whether Kafka sees the broker as in a controlled shutdown. Clients can then reach it, but
    /// leaders do not add it to an ISR.
    pub fn appears_shutting_down(&self) -> bool {
        !self.appears_fenced() && !self.is_active()
    }

    pub fn supports_level(&self, level: FeatureLevel) -> bool {
        let features = self.features.as_ref();
        features.is_none_or(|features| (features.level_min..=features.level_max).contains(&level))
    }

    pub fn supports_flag(&self, flag: &str) -> bool {
        let mut flags = self.features.iter().flat_map(|features| &features.flags);
        flags.any(|known| known.as_str() == flag)
    }
}
