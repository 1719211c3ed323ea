//! A member's limits and timeouts. Durations are in ticks, whose length the runtime chooses.

use std::time::Duration;

use dmq_raft::Config;

use crate::QUEUE_BYTES_MAX;

/// Enough for about four attempts to find a new controller, at Kafka's default timeouts.
const KAFKA_REDIAL_MS: u64 = 18_000;

#[derive(Clone, Debug)]
pub struct Settings {
    /// The length of a tick, used for log time and to convert durations.
    pub tick: Duration,
    pub raft: Config,
    /// How long `ack: projected` waits for the database. Default 1 s.
    pub projected_wait_ticks: u64,
    /// How long a write waits for its outcome after leadership is lost. Default three election
    /// timeouts.
    pub undecided_ticks: u64,
    /// How long a read waits for a majority to confirm the leader. Default two election timeouts.
    pub read_ticks: u64,
    /// How long a read waits for `minIndex`. Default 5 s.
    pub min_index_ticks: u64,
    /// How long a proposal that cannot be appended yet is deferred, for example during a leadership
    /// transfer. Default 500 ms.
    pub defer_ticks: u64,
    /// How long a member keeps pointing clients to the controller during shutdown. Default 3 s.
    pub linger_ticks: u64,
    /// How long a member waits for its database during shutdown. Default 5 s.
    pub flush_ticks: u64,
    /// How long `initialize` waits for the voters to pin the request. Default 5 s.
    pub pin_ticks: u64,
    /// How long a caller waits for an appended membership change to complete. Default 10 s.
    pub membership_ticks: u64,
    /// How long a broker can go without a heartbeat before it is fenced. Default 9 s. A Kafka
    /// broker also gets a grace period.
    pub session_ticks: u64,
    /// How long running Kafka brokers take to find a new controller. Default 5 s, because their
    /// fetches time out after 2 s.
    pub discovery_ticks: u64,
    /// How long a new controller waits for a Kafka broker's first heartbeat. If the old one's host
    /// has vanished, the broker's fetches from it must time out before it asks another node. Default
    /// 18 s.
    pub redial_ticks: u64,
    /// How long a heartbeat waits to take effect. Default 5 s.
    pub heartbeat_wait_ticks: u64,
    /// How long a log write can take before the disk counts as stalled. Default two election
    /// timeouts.
    pub stall_ticks: u64,
    /// How long the controller's database can lag before leadership is transferred. Default 10 s.
    pub lag_ticks: u64,
    /// The minimum time between automatic transfers: per member for a stalled disk, and across
    /// members for a lagging database. Default 5 min.
    pub transfer_cooldown_ticks: u64,
    /// The interval between member reports. Default 1 s.
    pub report_ticks: u64,
    /// A snapshot is taken when the log has grown by this much or by twice the size of the last
    /// snapshot, whichever is larger. Default 20 MiB.
    pub snapshot_bytes_min: u64,
    /// A snapshot is taken after this many entries regardless of their size, or after more if the
    /// state is large. Default 20,000, which a restart replays within a second.
    pub snapshot_entries_min: u64,
    /// A snapshot is taken after this long if there are new entries. Default 1 h.
    pub snapshot_ticks: u64,
    /// The backoff after a failed snapshot. Default 10 s.
    pub snapshot_backoff_ticks: u64,
    /// Entries retained before the latest snapshot, for slow peers. Default 10,000.
    pub kept_entries: u64,
    /// The size of the cache of recent entries. Default 8 MiB, which is what may be in flight to a
    /// peer. Older entries are read from disk.
    pub cache_bytes: usize,
    /// The limit on changes queued for the database, above which it is rebuilt instead. Default 64
    /// MiB.
    pub feed_bytes: usize,
    /// The largest state that this member has memory for, in bytes. Default: unlimited.
    pub state_budget: Option<u64>,
    /// The maximum number of pending requests. Default 65,536.
    pub waiters_max: usize,
    /// The weight of unapplied admin commands at which further ones wait. Default 20,000, which is
    /// two of the largest commands.
    pub admin_weight_max: usize,
    /// How long an admin command waits for earlier ones. Default 8 s, below the timeout of a write.
    pub admin_wait_ticks: u64,
    /// Commands needed to start a second group while one is uncommitted. Default 16.
    pub second_group_commands: usize,
    /// Commands needed to start a group regardless of how many are uncommitted. Default 1,024.
    pub full_group_commands: usize,
    /// The minimum interval between applies on a follower with no pending requests. Default 1 tick.
    pub follower_apply_ticks: u64,
}

impl Settings {
    /// Returns the defaults for the given tick length and Raft config.
    pub fn new(tick: Duration, raft: Config) -> Self {
        let ticks = |ms| ticks(tick, Duration::from_millis(ms));
        let election = u64::from(raft.election_ticks);
        Self {
            tick,
            projected_wait_ticks: ticks(1_000),
            undecided_ticks: 3 * election,
            read_ticks: 2 * election,
            min_index_ticks: ticks(5_000),
            defer_ticks: ticks(500),
            linger_ticks: ticks(3_000),
            flush_ticks: ticks(5_000),
            pin_ticks: ticks(5_000),
            membership_ticks: ticks(10_000),
            session_ticks: ticks(9_000),
            discovery_ticks: ticks(5_000),
            redial_ticks: ticks(KAFKA_REDIAL_MS),
            heartbeat_wait_ticks: ticks(5_000),
            stall_ticks: 2 * election,
            lag_ticks: ticks(10_000),
            transfer_cooldown_ticks: ticks(300_000),
            report_ticks: ticks(1_000),
            snapshot_bytes_min: 20 << 20,
            snapshot_entries_min: 20_000,
            snapshot_ticks: ticks(3_600_000),
            snapshot_backoff_ticks: ticks(10_000),
            kept_entries: 10_000,
            cache_bytes: 8 << 20,
            feed_bytes: QUEUE_BYTES_MAX,
            state_budget: None,
            waiters_max: 65_536,
            admin_weight_max: 20_000,
            admin_wait_ticks: ticks(8_000),
            second_group_commands: 16,
            full_group_commands: 1_024,
            follower_apply_ticks: 1,
            raft,
        }
    }
}

#[cfg(test)]
impl Settings {
    pub(crate) fn for_test() -> Self {
        let member = dmq_raft::MemberId {
            node: dmq_raft::NodeId(1),
            directory: dmq_raft::DirectoryId::from_u128(1),
        };
        Self::new(Duration::from_millis(10), Config::new(member, 1))
    }
}

/// Converts a duration to ticks, rounding up to at least one.
pub fn ticks(tick: Duration, time: Duration) -> u64 {
    let ticks = time.as_micros().div_ceil(tick.as_micros().max(1));
    u64::try_from(ticks).unwrap_or(u64::MAX).max(1)
}
