//! Selects which of the log's crash points to test. By default, the selection rotates daily.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::ensure;

pub use dmq_log::crash_point::{CRASH_POINTS, CrashPhase, CrashPoint, OnError};

/// The crash points are split into this many groups, and CI tests one group per day.
const PARTS: u64 = 8;

/// Returns the crash points to test and a description of the selection. `DMQ_CRASH_POINTS` can be
/// `all` or a comma-separated list of names. The default is today's group.
pub fn chosen_crash_points() -> anyhow::Result<(Vec<&'static CrashPoint>, String)> {
    match std::env::var("DMQ_CRASH_POINTS") {
        Ok(all) if all == "all" => Ok((CRASH_POINTS.iter().collect(), "all points".to_owned())),
        Ok(names) if !names.is_empty() => {
            let names: Vec<&str> = names.split(',').collect();
            let chosen = CRASH_POINTS
                .iter()
                .filter(|point| names.contains(&point.name));
            let chosen: Vec<_> = chosen.collect();
            ensure!(
                chosen.len() == names.len(),
                "unknown crash point in {names:?}"
            );
            Ok((chosen, "the named points".to_owned()))
        }
        _ => {
            let day = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() / 86_400;
            let part = day % PARTS;
            let chosen = (0..).zip(CRASH_POINTS);
            let chosen = chosen.filter(|(number, _)| number % PARTS == part);
            let why =
                format!("group {part} of {PARTS} (day {day}; set DMQ_CRASH_POINTS=all to run all)");
            Ok((chosen.map(|(_, point)| point).collect(), why))
        }
    }
}
