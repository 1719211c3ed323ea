//! Decides whether a change of a topic's configs can discard records.

use std::fmt;

use crate::rows::config::{ConfigSpec, REMOTE_STORAGE};

pub(crate) const CLEANUP_POLICY: &str = "cleanup.policy";
pub(crate) const RETENTION_MS: &str = "retention.ms";
pub(crate) const RETENTION_BYTES: &str = "retention.bytes";

/// The configs that decide which records a topic keeps. One is `None` if the metadata has no value
/// for it, so that each broker uses the one in its own file.
#[derive(Clone, Copy, Debug)]
pub struct Retention<'a> {
    cleanup_policy: Option<&'a str>,
    ms: Option<&'a str>,
    bytes: Option<&'a str>,
    is_tiered: bool,
}

/// A way in which a change discards records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    EndsCompaction,
    StartsCompaction,
    /// This limit gets lower, or starts to apply.
    Shorter(&'static str),
    EndsTiering,
    /// This config changes from or to the brokers' own value, so any of the above is possible.
    Unknown(&'static str),
}

impl<'a> Retention<'a> {
    /// `stated` returns the value that a topic has or inherits in the metadata.
    pub fn of(stated: impl Fn(&str) -> Option<&'a str>) -> Self {
        Self {
            cleanup_policy: stated(CLEANUP_POLICY),
            ms: stated(RETENTION_MS),
            bytes: stated(RETENTION_BYTES),
            is_tiered: stated(REMOTE_STORAGE)
                .is_some_and(|it| it.trim().eq_ignore_ascii_case("true")),
        }
    }

    /// Iterates over what a change to `new` can cost, first by Kafka's defaults and then by any others.
    pub fn losses(self, new: Self) -> impl Iterator<Item = Loss> {
        let (compacted, compacts) = (self.cleans("compact"), new.cleans("compact"));
        let is_unknown = |old: Option<&str>, value: Option<&str>| {
            let is_unlimited = value.is_some_and(|value| value.trim() == "-1");
            old.is_some() != value.is_some() && new.cleans("delete") && !is_unlimited
        };
        let all = [
            (compacted && !compacts, Loss::EndsCompaction),
            (!compacted && compacts, Loss::StartsCompaction),
            (new.ms() < self.ms(), Loss::Shorter(RETENTION_MS)),
            (new.bytes() < self.bytes(), Loss::Shorter(RETENTION_BYTES)),
            (self.is_tiered && !new.is_tiered, Loss::EndsTiering),
            (
                self.cleanup_policy.is_some() != new.cleanup_policy.is_some(),
                Loss::Unknown(CLEANUP_POLICY),
            ),
            (is_unknown(self.ms, new.ms), Loss::Unknown(RETENTION_MS)),
            (
                is_unknown(self.bytes, new.bytes),
                Loss::Unknown(RETENTION_BYTES),
            ),
        ];
        all.into_iter()
            .filter_map(|(occurs, loss)| occurs.then_some(loss))
    }

    /// Returns how long records stay, by Kafka's defaults. Unlimited is `u64::MAX`.
    pub(crate) fn ms(self) -> u64 {
        self.limit(RETENTION_MS, self.ms)
    }

    fn bytes(self) -> u64 {
        self.limit(RETENTION_BYTES, self.bytes)
    }

    pub(crate) fn cleans(self, action: &str) -> bool {
        let mut actions = or_default(CLEANUP_POLICY, self.cleanup_policy).split(',');
        actions.any(|word| word.trim().eq_ignore_ascii_case(action))
    }

    /// A negative limit is unlimited, and none applies to a topic that is only compacted.
    fn limit(self, name: &str, stated: Option<&str>) -> u64 {
        let limit = or_default(name, stated).trim().parse().ok();
        limit.filter(|_| self.cleans("delete")).unwrap_or(u64::MAX)
    }
}

impl Loss {
    /// Returns the config that it is about.
    pub const fn config(self) -> &'static str {
        match self {
            Self::EndsCompaction | Self::StartsCompaction => CLEANUP_POLICY,
            Self::EndsTiering => REMOTE_STORAGE,
            Self::Shorter(name) | Self::Unknown(name) => name,
        }
    }
}

/// Describes it as something that happens to the topic.
impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::EndsCompaction => f.write_str("losing compaction"),
            Self::StartsCompaction => {
                f.write_str("compaction, which deletes a key's older records")
            }
            Self::Shorter(_) => f.write_str("a shorter retention"),
            Self::EndsTiering => f.write_str("losing its remote logs"),
            Self::Unknown(name) => write!(
                f,
                "a change of {name} from or to the value in the brokers' server.properties, which \
                 the controller cannot read"
            ),
        }
    }
}

fn or_default<'a>(name: &str, stated: Option<&'a str>) -> &'a str {
    let default = || Some(ConfigSpec::of_topic(name)?.for_kafka().default);
    stated.or_else(default).unwrap_or_default()
}
