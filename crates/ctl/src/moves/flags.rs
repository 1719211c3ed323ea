//! The options that the commands which move replicas share.

use std::path::PathBuf;
use std::time::Duration;

use clap::value_parser;
use dmq_api::rest::jobs::{PER_BROKER, WAVE_SIZE};
use dmq_api::rest::plans::{Goal, PlanSpec};

use crate::commands::topic_lookup;
use crate::connect::Connection;
use crate::{checks, units};

/// The options of every command that executes a plan.
#[derive(clap::Args)]
pub(crate) struct PlanFlags {
    /// Show each broker's load before and after the moves, without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Write the plan to this file, in the JSON format of kafka-reassign-partitions.
    #[arg(long, value_name = "FILE")]
    pub(super) save_plan: Option<PathBuf>,
    /// Write a plan that undoes the moves to this file, unless the file exists already.
    #[arg(long, value_name = "FILE")]
    pub(super) save_rollback: Option<PathBuf>,
    /// Submit the job and exit, instead of waiting for it. `jobs list` shows its progress.
    #[arg(long, conflicts_with = "max_wait")]
    pub(super) detach: bool,
    /// Pause the job and fail if it takes longer than this, such as 30m. Started moves continue.
    #[arg(long, value_name = "DURATION", value_parser = units::duration)]
    pub(super) max_wait: Option<Duration>,
    #[command(flatten)]
    pub(crate) checks: checks::Flags,
}

/// The options of every command that copies replicas.
#[derive(clap::Args)]
pub(crate) struct Flags {
    #[command(flatten)]
    pub(crate) plan: PlanFlags,
    /// Let each broker receive copies at this many bytes per second, for example 50MB or 1.5GiB/s.
    /// Defaults to the throttle of an unfinished job, if any.
    #[arg(long, value_name = "RATE", value_parser = units::rate)]
    pub(super) throttle: Option<u64>,
    /// Copy at full speed, even if an unfinished job has a throttle.
    #[arg(long, conflicts_with = "throttle")]
    pub(super) no_throttle: bool,
    /// Copy at most this many partitions at a time.
    #[arg(long, value_name = "N", default_value_t = WAVE_SIZE)]
    #[arg(value_parser = value_parser!(u16).range(1..=500))]
    pub(super) wave_size: u16,
    /// Copy at most this many partitions to or from one broker at a time.
    #[arg(long, value_name = "N", default_value_t = PER_BROKER)]
    #[arg(value_parser = value_parser!(u16).range(1..=500))]
    pub(super) per_broker: u16,
    /// How full the moves may leave a broker's disks, in percent. 100 means no limit [default: 85].
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    pub(super) max_disk_percent: Option<u8>,
    /// Copy a partition even if that lowers min.insync.replicas for others that have more replicas.
    /// They can lose acknowledged records if a broker fails during the copy.
    #[arg(long)]
    pub(super) accept_lower_min_isr: bool,
}

/// Selects the topics that a command applies to.
#[derive(clap::Args)]
pub(crate) struct Topics {
    /// Include only this topic, or those that match a pattern such as 'orders-*'. Can be repeated.
    #[arg(long = "topic", value_name = "PATTERN", value_delimiter = ',', value_parser = pattern)]
    pub(crate) included: Vec<String>,
    /// Leave out this topic, or those that match a pattern. Can be repeated.
    #[arg(long = "exclude-topic", value_name = "PATTERN", value_delimiter = ',')]
    #[arg(value_parser = pattern)]
    pub(crate) excluded: Vec<String>,
}

impl From<PlanFlags> for Flags {
    fn from(plan: PlanFlags) -> Self {
        Self {
            plan,
            throttle: None,
            no_throttle: false,
            wave_size: WAVE_SIZE,
            per_broker: PER_BROKER,
            max_disk_percent: None,
            accept_lower_min_isr: false,
        }
    }
}

impl Topics {
    /// Returns a goal for these topics. Moves in progress are listed by name, so IDs are resolved.
    pub(crate) async fn spec(
        self,
        connection: &Connection,
        goal: Goal,
    ) -> anyhow::Result<PlanSpec> {
        let (mut included, mut excluded) = (self.included, self.excluded);
        let names = included.iter_mut().chain(&mut excluded);
        for name in names.filter(|it| !is_pattern(it)) {
            *name = topic_lookup::latest(connection, name).await?.topic_name;
        }
        let mut spec = PlanSpec::default();
        spec.goal = goal;
        spec.topics = Some(included).filter(|names| !names.is_empty());
        spec.excluded_topics = Some(excluded).filter(|names| !names.is_empty());
        Ok(spec)
    }
}

/// Returns the flag that sets exactly this rate.
pub(crate) fn throttle_flag(rate: u64) -> String {
    let mut units = [(1_000_000, "MB"), (1_000, "KB")].into_iter();
    let unit = units.find(|(factor, _)| rate.is_multiple_of(*factor));
    let (factor, unit) = unit.unwrap_or((1, ""));
    format!("--throttle {}{unit}", rate / factor)
}

pub(crate) fn is_pattern(name: &str) -> bool {
    name.contains('*')
}

/// Parses a topic's name or ID, or a pattern of names.
pub(crate) fn pattern(text: &str) -> Result<String, String> {
    match topic_lookup::name(&text.replace('*', "_")) {
        Ok(_) => Ok(text.to_owned()),
        Err(rule) => Err(format!("{rule}; the only wildcard is *")),
    }
}

fn percent(text: &str) -> Result<u8, &'static str> {
    let number = text.trim().trim_end_matches('%').parse().ok();
    let number = number.filter(|number| (1..=100).contains(number));
    number.ok_or("expected a whole number from 1 to 100")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_has_only_one_wildcard() {
        for text in ["orders", "orders-*", "*", "*.v1.*"] {
            assert_eq!(pattern(text).as_deref(), Ok(text));
        }
        for text in ["", "orders-?", "^orders", "a/*", "[ab]*"] {
            assert!(pattern(text).unwrap_err().contains("wildcard"), "{text}");
        }
    }

    #[test]
    fn percent_may_have_its_sign() {
        assert_eq!([percent("90"), percent("90%")], [Ok(90); 2]);
        for text in ["0", "101", "0.9", ""] {
            assert!(percent(text).is_err(), "{text}");
        }
    }
}
