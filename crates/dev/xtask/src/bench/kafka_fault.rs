//! The faults of `cargo xtask bench kafka`.

use clap::ValueEnum;

/// A fault in the comparison with KRaft. Its comment is its title in the table.
///
/// Faults run in this order, so those that need another kind of cluster come last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum KafkaFault {
    /// No fault.
    None,
    /// A broker is cut off from the other brokers.
    CutOff,
    /// A broker is cut off from the other brokers for 8 s.
    CutOff8,
    /// One-way cut: other brokers cannot reach a broker.
    CutInbound,
    /// One-way cut: a broker cannot reach the others.
    CutOutbound,
    /// A broker loses only the active controller.
    CutFromController,
    /// A broker's host vanishes.
    LostHost,
    /// All disks of a broker hang.
    HungDisk,
    /// All disks of a broker hang for 10 s.
    HungDisk10,
    /// Both data directories of a broker hang.
    HungData,
    /// One data directory of two hangs.
    HungDirectory,
    /// A broker's metadata directory hangs.
    HungMetadata,
    /// The metadata directory hangs during a pause in traffic.
    HungMetadataIdle,
    /// A broker pauses for 2 s.
    Pause2,
    /// A broker pauses for 5 s.
    Pause5,
    /// A broker pauses for 8 s.
    Pause8,
    /// A broker pauses for 15 s.
    Pause15,
    /// A 5 s pause under a forgotten throttle.
    Throttle,
    /// A 5 s pause of a follower that cannot copy a corrupt batch.
    CorruptBatch,
    /// A data directory fails, and returns intact.
    FailedDirectory,
    /// A data directory fails, and is replaced.
    ReplacedDirectory,
    /// A broker crashes.
    Crash,
    /// A broker and the active controller crash.
    DoubleCrash,
    /// The active controller vanishes, and a broker crashes.
    Vanish,
    /// A broker crashes, and loses half of each log.
    Truncate,
    /// A broker crashes, and returns empty.
    Wipe,
    /// Two replicas: the follower dies, and later the leader restarts.
    LastLeader,
    /// All brokers crash.
    CrashAll,
    /// All servers lose power, and two brokers lose data.
    PowerCut,
    /// Rolling restart of the brokers.
    Rolling,
    /// Partitions move off a broker and back.
    Reassign,
    /// The active controller crashes.
    ControllerCrash,
    /// The active controller pauses.
    ControllerPause,
    /// The active controller is cut off from the other controllers.
    ControllerCutOff,
    /// All controllers crash.
    ControllerCrashAll,
    /// Rolling restart of the controllers.
    ControllerRolling,
    /// 2,000 partitions are created.
    ManyPartitions,
    /// A zone with two brokers loses 20% of its packets.
    SickZone,
    /// Longer broker timeouts: a broker pauses for 5 s.
    LongTimeoutsPause,
    /// Longer broker timeouts: a broker restarts.
    LongTimeoutsRestart,
}
