//! The row of a broker's registration.

use crate::ids::{BrokerEpoch, BrokerId, BrokerIncarnation, FeatureLevel, LogIndex, WallTime};
use crate::names::{FlagName, Host, ListenerName, Rack, SecurityProtocol};
use crate::wire::{wire_list, wire_struct};

/// A registered broker. Its heartbeats are not part of the row: only the controller knows them ([`crate::liveness`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    /// Number of the broker.
    pub id: BrokerId,
    /// Index of the entry that began this registration. Another run of the broker gets a new epoch.
    pub epoch: BrokerEpoch,
    /// The run of the broker process; `None` if the broker does not send one.
    pub incarnation: Option<BrokerIncarnation>,
    /// Host that clients connect to.
    pub host: Host,
    /// Port that clients connect to. Range: 1 to 65535.
    pub port: u16,
    /// Replicas of a partition are spread over racks.
    pub rack: Option<Rack>,
    /// A fenced broker leads no partition and joins no ISR. Every registration starts fenced.
    pub fenced: bool,
    /// Time of the registration, shown to people.
    pub registered_at: WallTime,
    /// Index of the entry that last changed the registration. A broker that has read this far is caught up.
    pub registered_index: LogIndex,
    /// Further addresses, sorted by name.
    pub listeners: Vec<Listener>,
    /// What the broker supports; `None`: every feature level and no flag.
    pub features: Option<BrokerFeatures>,
    /// Index of the entry that began a controlled shutdown. The shutdown ends when the broker is fenced or unfenced.
    pub shutdown_index: Option<LogIndex>,
}

/// A named address of a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// For example `INTERNAL`.
    pub name: ListenerName,
    /// Host that clients connect to.
    pub host: Host,
    /// Range: 1 to 65535.
    pub port: u16,
    /// For example `SASL_SSL`.
    pub security_protocol: SecurityProtocol,
}

/// The feature levels and flags that a broker supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerFeatures {
    /// Lowest level.
    pub level_min: FeatureLevel,
    /// Highest level.
    pub level_max: FeatureLevel,
    /// Sorted by name.
    pub flags: Vec<FlagName>,
}

wire_struct! {
    Broker = Broker {
        id, epoch, incarnation, host, port, rack, fenced, registered_at, registered_index,
        listeners, features, shutdown_index,
    }
}
wire_struct! { Listener = Listener { name, host, port, security_protocol } }
wire_list!(Listener);
wire_struct! { BrokerFeatures = BrokerFeatures { level_min, level_max, flags } }

impl Broker {
    /// `host:port`.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Whether the broker may lead and be in sync: it is neither fenced nor shutting down.
    pub fn is_active(&self) -> bool {
        !self.fenced && self.shutdown_index.is_none()
    }

    /// Whether the broker works at this feature level.
    pub fn supports_level(&self, level: FeatureLevel) -> bool {
        let features = self.features.as_ref();
        features.is_none_or(|features| (features.level_min..=features.level_max).contains(&level))
    }

    /// Whether the broker works with this flag on.
    pub fn supports_flag(&self, flag: &str) -> bool {
        let mut flags = self.features.iter().flat_map(|features| &features.flags);
        flags.any(|known| known.as_str() == flag)
    }
}
