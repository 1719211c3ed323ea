//! The faults, a file for each. A new one is a file here with a type that has the trait [`Fault`], and its name in this file. The first
//! line of its file is what `docs/testing.md` says of it.

mod bridge;
mod cut_off;
mod database_emptied;
mod database_killed;
mod database_slow;
mod deaf;
mod delay;
mod disk_full;
mod kill;
mod kill_all;
mod loss;
mod membership;
mod mute;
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
use super::rules::Rules;
use super::stage::Stage;

/// Something that goes wrong for a while. The defaults are those of a fault of the network, which has only [`Fault::rules`].
#[async_trait(?Send)]
pub(super) trait Fault {
    /// Whether the fault is possible with this number of nodes and this store.
    fn fits(&self, _nodes: u32, _store: StoreKind) -> bool {
        true
    }

    /// Whether it strikes one node, which may or may not be the controller.
    fn has_victim(&self) -> bool {
        true
    }

    /// Whether a healthy majority is left, so that writes must be acknowledged while it lasts.
    fn leaves_majority(&self) -> bool {
        true
    }

    /// Whether it is over when [`Fault::strike`] returns.
    fn ends_by_itself(&self) -> bool {
        false
    }

    /// Whether the further node of the stage is a member meanwhile, so that clients ask it too.
    fn has_guest(&self) -> bool {
        false
    }

    /// What happens to packets.
    fn rules(&self, _nodes: u32, _node: u32) -> Rules {
        Rules::default()
    }

    /// Makes it happen to `node`.
    async fn strike(&mut self, stage: &mut Stage, node: u32) -> anyhow::Result<()> {
        stage.network.set(self.rules(stage.nodes(), node))
    }

    /// Whether it has had an effect yet. A fault without one tests nothing.
    async fn bites(&mut self, stage: &mut Stage, _node: u32) -> anyhow::Result<bool> {
        stage.network.is_met()
    }

    /// Undoes it.
    async fn heal(&mut self, stage: &mut Stage, _node: u32) -> anyhow::Result<()> {
        stage.network.set(Rules::default())
    }
}

macro_rules! faults {
    ($($file:ident::$Name:ident,)*) => {
        /// The name of a fault, on the command line and in tables.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
        pub(super) enum FaultName {
            $($Name,)*
        }

        impl FaultName {
            /// The fault itself, which has not happened yet.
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
    cut_off::CutOff,
    mute::Mute,
    deaf::Deaf,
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

    const PAGE: &str = "../../docs/testing.md";
    const BEGIN: &str = "<!-- faults:begin -->\n";
    const END: &str = "<!-- faults:end -->";

    /// `DMQ_WRITE=1` writes the table instead of comparing it.
    #[test]
    fn the_documentation_lists_every_fault() {
        let text = std::fs::read_to_string(PAGE).unwrap();
        let (before, rest) = text.split_once(BEGIN).unwrap();
        let (table, after) = rest.split_once(END).unwrap();
        let rows = FaultName::value_variants().iter().copied().map(row);
        let expected =
            "| fault | what happens |\n|---|---|\n".to_owned() + &rows.collect::<String>();
        if std::env::var_os("DMQ_WRITE").is_some() {
            std::fs::write(PAGE, [before, BEGIN, &expected, END, after].concat()).unwrap();
            return;
        }
        let command = "DMQ_WRITE=1 cargo test -p dmq-harness the_documentation_lists_every_fault";
        assert!(table == expected, "{PAGE} is old: {command}");
    }

    fn row(fault: FaultName) -> String {
        let file = format!("src/chaos/faults/{fault}.rs").replace('-', "_");
        let source = std::fs::read_to_string(Path::new(&file)).unwrap();
        let first = source.lines().next().unwrap();
        let text = first.strip_prefix("//! ").unwrap().trim_end_matches('.');
        format!("| `{fault}` | {text} |\n")
    }
}
