//! What the detector reports about a broker.

use std::fmt;
use std::time::Duration;

use dmq_metadata::{BrokerId, FeatureLevel};

/// A broker that looks sick, and is not quarantined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub broker: BrokerId,
    pub symptom: Symptom,
    /// When the broker was first reported.
    pub since: Duration,
    /// `None` if the broker is being quarantined.
    pub obstacle: Option<Obstacle>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Symptom {
    /// The broker is behind the metadata log, and does not advance.
    StuckFetch,
    /// Records are waiting to be copied to or from the peers, and none is.
    StuckLinks { peers: Vec<BrokerId> },
    /// The broker has dropped the peers from its ISRs, and other leaders have dropped it.
    Isolated { peers: Vec<BrokerId> },
    /// The broker copies from the peers, but lags by more than the stall timeout.
    Slow { peers: Vec<BrokerId> },
}

/// Why a broker is only reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    OnlySlow,
    StillReplicating,
    Unconfirmed,
    MissedHeartbeats,
    Ambiguous,
    Starting,
    SeveralSuspects,
    ControllerUnsure,
    AnotherQuarantined(BrokerId),
    Frozen,
    CannotSpare,
    Throttled,
    /// Has the level that the quarantine requires.
    FeatureLevel(FeatureLevel),
    ReportOnly,
}

impl Symptom {
    pub fn name(&self) -> &'static str {
        match self {
            Self::StuckFetch => "stuck_fetch",
            Self::StuckLinks { .. } => "stuck_links",
            Self::Isolated { .. } => "isolated",
            Self::Slow { .. } => "slow",
        }
    }
}

impl fmt::Display for Symptom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (before, peers, after) = match self {
            Self::StuckFetch => return f.write_str("it has stopped fetching the metadata log"),
            Self::StuckLinks { peers } => ("replication with", peers, "has stalled"),
            Self::Isolated { peers } => (
                "it has dropped",
                peers,
                "from its ISRs, and other leaders have dropped it",
            ),
            Self::Slow { peers } => ("it replicates from", peers, "too slowly"),
        };
        let plural = if peers.len() == 1 { "" } else { "s" };
        let peers: Vec<String> = peers.iter().map(ToString::to_string).collect();
        write!(f, "{before} broker{plural} {} {after}", peers.join(", "))
    }
}

impl Obstacle {
    pub fn name(&self) -> &'static str {
        match self {
            Self::OnlySlow => "only_slow",
            Self::StillReplicating => "still_replicating",
            Self::Unconfirmed => "unconfirmed",
            Self::MissedHeartbeats => "missed_heartbeats",
            Self::Ambiguous => "ambiguous",
            Self::Starting => "starting",
            Self::SeveralSuspects => "several_suspects",
            Self::ControllerUnsure => "controller_unsure",
            Self::AnotherQuarantined(_) => "another_quarantined",
            Self::Frozen => "frozen",
            Self::CannotSpare => "cannot_spare",
            Self::Throttled => "throttled",
            Self::FeatureLevel(_) => "feature_level",
            Self::ReportOnly => "report_only",
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::OnlySlow => "it is slow, but makes progress",
            Self::StillReplicating => "it still replicates its partitions",
            Self::Unconfirmed => "nothing shows that it blocks replication",
            Self::MissedHeartbeats => "it has missed heartbeats, and may only be paused",
            Self::Ambiguous => "the fault could be at either end",
            Self::Starting => "it has just started, or has not caught up with this controller",
            Self::SeveralSuspects => "several brokers look sick",
            Self::ControllerUnsure => "the controller itself may be new, slow or cut off",
            Self::AnotherQuarantined(id) => return write!(f, "broker {id} is already quarantined"),
            Self::Frozen => "a held broker has frozen partition leadership",
            Self::CannotSpare => "some partitions cannot spare it",
            Self::Throttled => "a replication throttle could keep it from catching up again",
            Self::FeatureLevel(level) => {
                return write!(f, "an automatic quarantine requires feature level {level}");
            }
            Self::ReportOnly => "kafka.quarantine is set to report",
        })
    }
}
