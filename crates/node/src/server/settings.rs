//! Converts the node configuration to the replica's settings, in ticks and bytes.

use std::time::Duration;

use dmq_replica::{Settings, ticks};
use dmq_runtime::config::{Config, TICK};

/// As in Kafka, a leader steps down if it has not heard from a majority for 1.5 election timeouts.
const CHECK_QUORUM_NUMERATOR: u32 = 3;
const CHECK_QUORUM_DENOMINATOR: u32 = 2;

/// Builds a member's settings. `seed` should differ on every start.
pub(super) fn settings(config: &Config, member: dmq_raft::MemberId, seed: u64) -> Settings {
    let mut raft = dmq_raft::Config::new(member, seed);
    raft.heartbeat_ticks = tick_count(config.raft.heartbeat_interval);
    // Both values are rounded up to ticks, so enforce the minimum of three heartbeats again.
    raft.election_ticks = tick_count(config.raft.election_timeout).max(3 * raft.heartbeat_ticks);
    raft.check_quorum_ticks =
        raft.election_ticks * CHECK_QUORUM_NUMERATOR / CHECK_QUORUM_DENOMINATOR;
    raft.transfer_ticks = raft.election_ticks;
    let mut settings = Settings::new(TICK, raft);
    settings.session_ticks = ticks(TICK, config.broker_session_timeout);
    settings.snapshot_bytes_min = config.raft.snapshot_bytes;
    settings.snapshot_ticks = ticks(TICK, config.raft.snapshot_interval);
    settings.kept_entries = config.raft.kept_entries;
    settings.state_budget = config.memory.state_budget();
    settings.cache_bytes = settings.cache_bytes.min(config.memory.cache_bytes_max());
    settings.feed_bytes = settings.feed_bytes.min(config.memory.feed_bytes_max());
    settings
}

fn tick_count(time: Duration) -> u32 {
    u32::try_from(ticks(TICK, time)).unwrap_or(u32::MAX)
}
