//! What defines a suite: its needs, its lane, and its short and long forms.

use std::time::Duration;

use super::Options;
use crate::release::Release;

/// What must be on the machine before a suite can run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// PostgreSQL's server programs.
    Postgres,
    /// Our own server and `dmqctl`, built.
    Server,
    /// Temporary files in memory, if the machine has room. The tests count on one controller, and a stalled disk moves the controller.
    Memory,
    /// The server of an earlier release, built from the git history.
    Release(Release),
    /// An S3 server.
    S3,
    /// Network namespaces, and programs that break what is in them.
    Chaos,
    /// `curl`, for the lines of the README.
    Curl,
    /// `openssl`, for the lines of the page on security.
    Openssl,
    /// `helm` of the version that the charts are tested with.
    Helm,
    /// Chromium and its driver.
    Browser,
    /// `prometheus` and `promtool`.
    Prometheus,
    /// Our images as archives, and what builds and runs them.
    Images,
    /// A cluster of three nodes with our images, `kubectl` and `helm`. One program at a time has it.
    Kubernetes,
    /// The images contain the optimised binaries that ship.
    ReleaseBuild,
    /// The tests visit all crash points, instead of the day's quarter.
    AllCrashPoints,
}

/// Both lanes run at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lane {
    /// Suites that only compute. They have the lowest priority.
    Computing,
    /// Suites with real processes or pods, one suite at a time.
    Nodes,
}

/// How much of a suite runs.
#[derive(Debug)]
pub(super) struct Form {
    /// The planned time. A randomised search runs for this much CPU time. Any suite may take
    /// longer, until [`Suite::hung_after`].
    pub(super) time: Duration,
    /// What this form needs beyond [`Suite::needs`].
    pub(super) needs: &'static [Need],
    /// The test targets that run. Empty means all of the suite's.
    pub(super) targets: &'static [&'static str],
    /// Arguments for each test executable, such as a filter on test names.
    pub(super) arguments: &'static [&'static str],
}

impl Form {
    /// All of the suite's tests.
    pub(super) const fn whole(seconds: u64) -> Self {
        Self {
            time: Duration::from_secs(seconds),
            needs: &[],
            targets: &[],
            arguments: &[],
        }
    }

    pub(super) fn includes(&self, target: &str) -> bool {
        self.targets.is_empty() || self.targets.contains(&target)
    }
}

/// One row of the table.
#[derive(Debug)]
pub(super) struct Suite {
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    /// What both forms need.
    pub(super) needs: &'static [Need],
    /// Whether a plain `cargo xtask test` runs it, in its short form.
    pub(super) quick: bool,
    pub(super) long: Form,
    /// What the gate runs, if that is less than the long form. A long search starts with the seeds
    /// of the short one.
    pub(super) short: Option<Form>,
    /// Whether it draws seeds until its time is over. `--minutes` and `--seed` are for these suites.
    pub(super) searches: bool,
    /// Whether its tests print figures that are worth reading when they pass.
    pub(super) shows: bool,
    /// How many tests of one executable run at the same time. `None`: the test runner decides.
    pub(super) threads: Option<usize>,
    /// How many executables run at the same time. On Kubernetes the number of clusters decides.
    pub(super) programs: usize,
    /// These executables start first, so that none of them runs alone at the end.
    pub(super) longest: &'static [&'static str],
}

impl Suite {
    pub(super) fn lane(&self) -> Lane {
        if self.needs.is_empty() {
            Lane::Computing
        } else {
            Lane::Nodes
        }
    }

    pub(super) fn form(&self, options: &Options) -> &Form {
        let short = self.short.as_ref().filter(|_| options.is_short());
        short.unwrap_or(&self.long)
    }

    pub(super) fn needs(&self, options: &Options) -> impl Iterator<Item = Need> {
        self.needs.iter().chain(self.form(options).needs).copied()
    }

    pub(super) fn wants(&self, need: Need, options: &Options) -> bool {
        self.needs(options).any(|wanted| wanted == need)
    }

    /// How long after its start a suite counts as hung.
    pub(super) fn hung_after(&self, search: Duration) -> Duration {
        let own = search.max(self.long.time) * 4 + Duration::from_mins(3);
        match self.lane() {
            // The other lane may take the whole processor for this time.
            Lane::Computing => own + Duration::from_mins(40),
            Lane::Nodes => own,
        }
    }
}
