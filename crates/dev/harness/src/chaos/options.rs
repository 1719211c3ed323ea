//! Command-line options of `dmq-chaos`.

use std::time::Duration;

use clap::Args;

use super::databases::StoreKind;
use super::faults::FaultName;
use super::plan::{Constraints, Step, every_fault, mix};

/// Approximate duration of a step including overhead, used to convert `--seconds` to a step count.
const STEP: Duration = Duration::from_secs(8);

/// Options for a chaos run.
#[derive(Debug, Clone, Args)]
pub struct Options {
    /// Seed for the fault schedule
    #[arg(long, default_value_t = 1)]
    pub(super) seed: u64,
    /// Number of voters
    #[arg(long, default_value_t = 3, value_parser = quorum_size)]
    pub(super) nodes: u32,
    /// Database backend for the projections
    #[arg(long, value_enum, default_value_t = StoreKind::Sqlite)]
    pub(super) store: StoreKind,
    /// Inject only this fault (can be repeated)
    #[arg(long = "fault", value_enum)]
    pub(super) faults: Vec<FaultName>,
    /// Inject random faults for this many seconds, instead of each fault once
    #[arg(long)]
    pub(super) seconds: Option<u64>,
    /// Operations per second between faults, below which a run is invalid
    #[arg(long, env = "DMQ_CHAOS_RATE_MIN", default_value_t = 500)]
    pub(super) rate_min: u64,
}

impl Options {
    fn constraints(&self) -> Constraints {
        Constraints {
            nodes: self.nodes,
            store: self.store,
            faults: self.faults.clone(),
        }
    }

    /// Generates the fault schedule.
    pub(super) fn plan(&self) -> Vec<Step> {
        let constraints = self.constraints();
        match self.seconds {
            None => every_fault(&constraints, self.seed),
            Some(seconds) => {
                let steps = usize::try_from(seconds / STEP.as_secs()).unwrap_or(usize::MAX);
                mix(&constraints, self.seed, steps.max(1))
            }
        }
    }

    /// Returns the command that reproduces this run.
    pub(super) fn command(&self) -> String {
        let store = match self.store {
            StoreKind::Sqlite => "sqlite",
            StoreKind::Postgres => "postgres",
        };
        let faults = self.faults.iter().fold(String::new(), |all, fault| {
            all + " --fault " + &fault.to_string()
        });
        let seconds = self
            .seconds
            .map_or_default(|seconds| format!(" --seconds {seconds}"));
        format!(
            "cargo xtask chaos --seed {} --nodes {} --store {store}{faults}{seconds}",
            self.seed, self.nodes
        )
    }
}

fn quorum_size(text: &str) -> Result<u32, String> {
    match text.parse() {
        Ok(nodes @ (3 | 5)) => Ok(nodes),
        _ => Err("must be 3 or 5".to_owned()),
    }
}
