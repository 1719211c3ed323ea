//! Alarms and exit reasons.

/// Raises or clears a problem that needs an administrator's attention.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alarm {
    pub kind: AlarmKind,
    /// True if the alarm is raised, false if it is cleared.
    pub raised: bool,
    /// A one-sentence description. Empty when the alarm is cleared.
    pub detail: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AlarmKind {
    /// The log disk is full.
    NoSpace,
    /// A log write has been running for two election timeouts.
    DiskStalled,
    /// The members' state hashes differ, and no hash has a majority.
    Diverged,
    /// This member's state has diverged from the majority.
    Corrupt,
    /// This member was removed from the quorum.
    Removed,
    /// A configured node belongs to a rival quorum.
    SplitBrain,
    /// This member has yielded to a rival quorum.
    Superseded,
    /// The projector has stopped permanently.
    ProjectionStopped,
    /// The applier has stopped at an entry that this version does not support.
    UnknownEntry,
    /// A file that the node reloads at runtime is unusable.
    ReloadFailed,
    /// A certificate in use expires soon, or has expired.
    CertificateExpiring,
    /// Writing a snapshot failed.
    SnapshotFailed,
    /// The state is near or above its budget.
    StateBudget,
    /// The latest snapshot is missing or corrupt, and is being replaced.
    SnapshotDamaged,
    /// The Kafka cluster has users, but nothing authorises their admin requests.
    KafkaAuthorizerOff,
    /// A new Kafka broker would reject a dynamic config, and then ignore all of them.
    KafkaBrokerConfigs,
    /// Kafka brokers have seen metadata that the quorum no longer has.
    KafkaBrokersHeld,
    /// No broker has reached the controller after an import, restore or recovery.
    KafkaBrokersMissing,
    /// This node cannot serve Kafka brokers as configured.
    KafkaListener,
}

impl AlarmKind {
    /// Returns the name used in the REST API, metrics and reports.
    pub const fn name(self) -> &'static str {
        match self {
            Self::NoSpace => "NO_SPACE",
            Self::DiskStalled => "DISK_STALLED",
            Self::Diverged => "DIVERGED",
            Self::Corrupt => "CORRUPT",
            Self::Removed => "REMOVED",
            Self::SplitBrain => "SPLIT_BRAIN",
            Self::Superseded => "SUPERSEDED",
            Self::ProjectionStopped => "PROJECTION_STOPPED",
            Self::UnknownEntry => "UNKNOWN_ENTRY",
            Self::ReloadFailed => "RELOAD_FAILED",
            Self::CertificateExpiring => "CERTIFICATE_EXPIRING",
            Self::SnapshotFailed => "SNAPSHOT_FAILED",
            Self::StateBudget => "STATE_BUDGET",
            Self::SnapshotDamaged => "SNAPSHOT_DAMAGED",
            Self::KafkaAuthorizerOff => "KAFKA_AUTHORIZER_OFF",
            Self::KafkaBrokerConfigs => "KAFKA_BROKER_CONFIGS",
            Self::KafkaBrokersHeld => "KAFKA_BROKERS_HELD",
            Self::KafkaBrokersMissing => "KAFKA_BROKERS_MISSING",
            Self::KafkaListener => "KAFKA_LISTENER",
        }
    }
}

/// Why the process exits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExitReason {
    /// Graceful shutdown has completed.
    Stopped,
    /// Reading or writing the log failed. Retrying could lose data.
    LogFailed(String),
    /// A majority of the voters has a different state hash.
    Corrupt(String),
}
