//! Divides a node's memory between the state budget and the buffers.

use dmq_settings::Setting;
use dmq_settings::table::{KEPT_CHANGES, STATE_BUDGET_BYTES};

use super::ConfigError;
use super::memory_limit::MemoryLimit;
use super::values::Values;

/// The state gets a quarter of the available memory. Fencing a broker can take almost another
/// quarter, as can replaying that entry. The rest is for older versions held by snapshots, database
/// rebuilds and pinned lists (each up to half the state), idempotency records and the buffers below.
const STATE_DIVISOR: u64 = 4;
/// Lower bound on the budget, so that even a node with very little memory can start a cluster.
const BUDGET_MIN: u64 = 4 << 20;
/// With less, the Kafka listener would reject requests of ordinary size. It has no use for more.
const KAFKA_BUDGET_RANGE: (usize, usize) = (32 << 20, 1 << 30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryConfig {
    /// `dmq.kraft.state-budget-bytes`, if set.
    configured: Option<u64>,
    /// `None` if the operating system reports no limit.
    limit: Option<MemoryLimit>,
}

impl MemoryConfig {
    pub(super) fn read(values: &Values<'_>) -> Result<Self, ConfigError> {
        Ok(Self {
            configured: values.optional(STATE_BUDGET_BYTES)?,
            limit: MemoryLimit::of_process(),
        })
    }

    /// Returns this node's state budget in bytes, or `None` if it is unlimited.
    pub fn state_budget(&self) -> Option<u64> {
        self.configured.or_else(|| self.derived_budget())
    }

    /// Returns the maximum size of the log entry cache.
    pub fn cache_bytes_max(&self) -> usize {
        self.share(1, 8)
    }

    /// Returns the maximum size of the changes queued for the database, which is enough for one
    /// change to every partition.
    pub fn feed_bytes_max(&self) -> usize {
        self.share(3, 4)
    }

    /// Returns the budget that the Kafka listener divides among its connections and requests.
    pub fn kafka_budget(&self) -> usize {
        let (min, max) = KAFKA_BUDGET_RANGE;
        self.share(1, 1).clamp(min, max)
    }

    /// Resolves `server.kept-changes`.
    pub(super) fn kept_changes(&self, values: &Values<'_>) -> Result<usize, ConfigError> {
        self.kept_rows(values, KEPT_CHANGES)
    }

    /// Resolves the size of a buffer of recent changes. The default is capped at a quarter of the
    /// budget, assuming 256 bytes per row.
    pub(super) fn kept_rows(
        &self,
        values: &Values<'_>,
        key: Setting,
    ) -> Result<usize, ConfigError> {
        let rows = usize::try_from(values.number(key)?).unwrap_or(usize::MAX);
        let is_default = values.optional(key)?.is_none();
        Ok(if is_default {
            rows.min(self.share(1, 4 * 256))
        } else {
            rows
        })
    }

    /// Logs the budget and the memory limit, with a warning if the budget is too large.
    pub fn log(&self) {
        let (budget_bytes, limit) = (self.state_budget(), self.limit);
        let memory_limit = limit.map(|limit| limit.to_string());
        let is_too_large = self
            .derived_budget()
            .is_some_and(|safe| budget_bytes > Some(safe));
        if is_too_large {
            tracing::warn!(
                budget_bytes,
                memory_limit,
                "{STATE_BUDGET_BYTES} is too large for the memory limit, so the node may run out \
                 of memory; lower the setting or raise the limit"
            );
        } else {
            tracing::info!(budget_bytes, memory_limit, "state budget");
        }
    }

    fn derived_budget(&self) -> Option<u64> {
        let limit = self.limit?;
        Some((limit.available() / STATE_DIVISOR).max(BUDGET_MIN))
    }

    /// Returns a fraction of the derived budget. Buffers scale with the memory limit, not with a
    /// configured budget.
    fn share(&self, numerator: u64, denominator: u64) -> usize {
        let bytes = self.derived_budget();
        let share = bytes.and_then(|bytes| usize::try_from(bytes / denominator * numerator).ok());
        share.unwrap_or(usize::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn in_container(mib: u64) -> MemoryConfig {
        MemoryConfig {
            configured: None,
            limit: Some(MemoryLimit::Cgroup(mib * MIB)),
        }
    }

    /// These numbers are quoted in the manual.
    #[test]
    fn budget_is_a_quarter_of_the_available_memory() {
        for (limit, budget) in [(32, 4), (256, 52), (512, 116), (1_024, 244), (2_048, 500)] {
            assert_eq!(in_container(limit).state_budget(), Some(budget * MIB));
        }
    }

    #[test]
    fn explicit_memory_budget_overrides_the_default_without_resizing_buffers() {
        let memory = MemoryConfig {
            configured: Some(900 * MIB),
            ..in_container(256)
        };
        assert_eq!(memory.state_budget(), Some(900 * MIB));
        assert_eq!(memory.feed_bytes_max(), 39 << 20);
    }

    #[test]
    fn node_without_a_known_memory_limit_has_no_memory_budget() {
        let memory = MemoryConfig {
            configured: None,
            limit: None,
        };
        assert_eq!(memory.state_budget(), None);
        assert_eq!(memory.cache_bytes_max(), usize::MAX);
    }
}
