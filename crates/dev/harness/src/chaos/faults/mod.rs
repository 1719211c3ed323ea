//! The faults, one per file. To add one, implement [`Fault`] in a new file and list it below. The
//! first line of the file becomes its description in `docs/development/suites.md`.

mod bridge;
mod database_emptied;
mod database_killed;
mod database_slow;
mod delay;
mod disk_full;
mod drop_inbound;
mod drop_outbound;
mod isolate;
mod kill;
mod kill_all;
mod loss;
mod membership;
mod pause;
mod ring;
mod rolling_restart;
mod slow_disk;
mod wiped;

use std::fmt;

use async_trait::async_trait;
use clap::ValueEnum;
use clap::builder::PossibleValue;

use super::databases::StoreKind;
use super::environment::Environment;
use super::rules::Rules;

/// A temporary failure. The defaults suit network faults, which only need to implement
/// [`Fault::rules`].
#[async_trait(?Send)]
pub(super) trait Fault {
    /// Whether the fault can be injected with this quorum size and store.
    fn is_supported(&self, _nodes: u32, _store: StoreKind) -> bool {
        true
    }

    /// Whether the fault targets a single node, either the controller or a follower.
    fn has_victim(&self) -> bool {
        true
    }

    /// Whether a majority stays healthy, in which case writes must keep succeeding.
    fn leaves_majority(&self) -> bool {
        true
    }

    /// Whether the fault is already over when [`Fault::inject`] returns.
    fn is_one_shot(&self) -> bool {
        false
    }

    /// Whether the spare node joins the quorum during the fault, so that clients should use it too.
    fn uses_spare(&self) -> bool {
        false
    }

    /// Returns the packet rules to apply during the fault.
    fn rules(&self, _nodes: u32, _node: u32) -> Rules {
        Rules::default()
    }

    /// Injects the fault, targeting `node`.
    async fn inject(&mut self, env: &mut Environment, node: u32) -> anyhow::Result<()> {
        env.network.set(self.rules(env.nodes(), node))
    }

    /// Whether the fault has taken effect yet. Until it does, nothing is being tested.
    async fn has_effect(&mut self, env: &mut Environment, _node: u32) -> anyhow::Result<bool> {
        env.network.has_matched()
    }

    /// Reverts the fault.
    async fn heal(&mut self, env: &mut Environment, _node: u32) -> anyhow::Result<()> {
        env.network.set(Rules::default())
    }
}

macro_rules! faults {
    ($($file:ident::$Name:ident,)*) => {
        /// Identifies a fault on the command line and in reports.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
        pub(super) enum FaultName {
            $($Name,)*
        }

        impl FaultName {
            /// Creates the fault without injecting it.
            pub(super) fn make(self) -> Box<dyn Fault> {
                match self {
                    $(Self::$Name => Box::<$file::$Name>::default(),)*
                }
            }
        }
    };
}

faults! {
    kill::Kill,
    kill_all::KillAll,
    pause::Pause,
    isolate::Isolate,
    drop_outbound::DropOutbound,
    drop_inbound::DropInbound,
    bridge::Bridge,
    ring::Ring,
    loss::Loss,
    delay::Delay,
    disk_full::DiskFull,
    slow_disk::SlowDisk,
    database_killed::DatabaseKilled,
    database_emptied::DatabaseEmptied,
    database_slow::DatabaseSlow,
    membership::Membership,
    wiped::Wiped,
    rolling_restart::RollingRestart,
}

impl fmt::Display for FaultName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = self.to_possible_value();
        f.write_str(value.as_ref().map_or("", PossibleValue::get_name))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn table_of_faults_is_up_to_date() {
        let rows = FaultName::value_variants().iter().copied().map(row);
        let table = "| Fault | Effect |\n|---|---|\n".to_owned() + &rows.collect::<String>();
        dmq_golden::check_section("docs/development/suites.md", "faults", &table);
    }

    fn row(fault: FaultName) -> String {
        let file = format!("src/chaos/faults/{fault}.rs").replace('-', "_");
        let source = std::fs::read_to_string(Path::new(&file)).unwrap();
        let first = source.lines().next().unwrap();
        let text = first.strip_prefix("//! ").unwrap().trim_end_matches('.');
        format!("| `{fault}` | {text} |\n")
    }
}
