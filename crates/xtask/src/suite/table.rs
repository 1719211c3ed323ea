//! The one table of suites: what each is about, what it needs, how long it takes in CI, and which test targets are its own.

use std::time::Duration;

use anyhow::bail;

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
}

/// Both lanes run at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lane {
    /// Suites that only compute. They have the lowest priority.
    Computing,
    /// Suites with real processes or pods, one suite at a time.
    Nodes,
}

/// One row of the table.
#[derive(Debug)]
pub(super) struct Suite {
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    pub(super) needs: &'static [Need],
    /// Its planned time in CI. A search takes this long, and gets at least this much CPU time. Any suite may take longer, until `hung_after`.
    pub(super) share: Duration,
    /// Its planned time in the short run, which has neither names nor `--all`. `None`: the suite is not part of it.
    /// A long search begins with the seeds of the short one.
    pub(super) short: Option<Duration>,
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

    pub(super) fn wants(&self, need: Need) -> bool {
        self.needs.contains(&need)
    }

    /// How long after its start a suite counts as hung.
    pub(super) fn hung_after(&self, search: Duration) -> Duration {
        let own = search.max(self.share) * 4 + Duration::from_mins(3);
        match self.lane() {
            // The other lane may take the whole processor for this time.
            Lane::Computing => own + Duration::from_mins(40),
            Lane::Nodes => own,
        }
    }
}

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A suite that only computes and prints nothing worth reading.
const PLAIN: Suite = Suite {
    name: "",
    about: "",
    needs: &[],
    share: Duration::ZERO,
    short: None,
    searches: false,
    shows: false,
    threads: None,
    programs: 1,
    longest: &[],
};

/// The suites of a lane start in this order.
pub(super) const SUITES: [Suite; 23] = [
    Suite {
        name: "unit",
        about: "every crate by itself: library tests, scenario scripts, crash tests of the log",
        share: seconds(120),
        short: Some(seconds(120)),
        ..PLAIN
    },
    Suite {
        name: "doc",
        about: "the examples in the documentation",
        share: seconds(60),
        short: Some(seconds(60)),
        ..PLAIN
    },
    Suite {
        name: "operator",
        about: "the operator by itself: its rules, and walks of its planner through everything that may happen",
        share: seconds(60),
        // The same walks as in CI: they are sure to meet everything that they have to.
        short: Some(seconds(60)),
        searches: true,
        ..PLAIN
    },
    // It has one thread, so it would leave a core idle at the end.
    Suite {
        name: "fuzz",
        about: "every decoder: the corpus replayed, then inputs made of it",
        share: seconds(180),
        short: Some(seconds(20)),
        searches: true,
        shows: true,
        // Memory is counted for the whole process.
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "walker",
        about: "random walks through the consensus core with the safety invariants",
        share: seconds(120),
        short: Some(seconds(10)),
        searches: true,
        shows: true,
        ..PLAIN
    },
    Suite {
        name: "sim",
        about: "whole nodes on a simulated disk and network: crashes, lost data, partitions",
        share: seconds(240),
        short: Some(seconds(20)),
        searches: true,
        shows: true,
        ..PLAIN
    },
    Suite {
        name: "lint",
        about: "format, clippy, layers, house rules, generated files",
        share: seconds(300),
        ..PLAIN
    },
    Suite {
        name: "mutants",
        about: "seeded bugs, one at a time: the tests that search for bugs must find every one",
        share: seconds(600),
        shows: true,
        ..PLAIN
    },
    Suite {
        name: "store",
        about: "the projection on SQLite and on a real PostgreSQL server",
        needs: &[Need::Postgres],
        share: seconds(90),
        short: Some(seconds(90)),
        ..PLAIN
    },
    Suite {
        name: "api",
        about: "REST of real nodes: shapes, refusals, bad input, the OpenAPI document",
        needs: &[Need::Server, Need::Memory],
        share: seconds(90),
        short: Some(seconds(90)),
        threads: Some(2),
        ..PLAIN
    },
    Suite {
        name: "process",
        about: "real nodes that are killed, paused, cut off and restarted",
        needs: &[
            Need::Server,
            Need::Memory,
            Need::Postgres,
            Need::Openssl,
            Need::Curl,
        ],
        share: seconds(300),
        short: Some(seconds(300)),
        // They mostly wait for elections and time-outs.
        threads: Some(2),
        programs: 2,
        longest: &["process_postgres", "process_minority"],
        ..PLAIN
    },
    Suite {
        name: "tour",
        about: "every line of the README's tour, typed as a user would",
        needs: &[Need::Server, Need::Curl],
        share: seconds(60),
        short: Some(seconds(60)),
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "ctl",
        about: "dmqctl against real nodes, in a pipe and on a terminal",
        needs: &[Need::Server, Need::Memory],
        share: seconds(60),
        short: Some(seconds(60)),
        threads: Some(2),
        ..PLAIN
    },
    Suite {
        name: "chart",
        about: "what the Helm charts render, and that Helm itself finds no fault",
        needs: &[Need::Helm],
        share: seconds(60),
        short: Some(seconds(60)),
        ..PLAIN
    },
    Suite {
        name: "s3",
        about: "backups of a real node in a real S3 server",
        needs: &[Need::Server, Need::S3],
        share: seconds(60),
        ..PLAIN
    },
    // The clients need a free core. So this suite ends before the other lane begins to compile.
    Suite {
        name: "chaos",
        about: "real nodes in namespaces of their own under every fault, with clients whose histories are checked",
        needs: &[Need::Chaos],
        share: seconds(300),
        searches: true,
        shows: true,
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "page",
        about: "the page in a real browser, compared with REST",
        needs: &[Need::Server, Need::Memory, Need::Browser],
        share: seconds(120),
        shows: true,
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "monitoring",
        about: "alerts and dashboard in a real Prometheus that scrapes a quorum",
        needs: &[Need::Server, Need::Memory, Need::Prometheus],
        share: seconds(60),
        ..PLAIN
    },
    Suite {
        name: "crash",
        about: "real nodes at every named point between two durable steps: killed, EIO, ENOSPC, slow",
        needs: &[Need::Server],
        share: seconds(150),
        shows: true,
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "upgrade",
        about: "each release and this build as one quorum: a rolling upgrade, and back",
        needs: &[
            Need::Server,
            Need::Memory,
            Need::Release(Release::NEWEST),
            Need::Release(Release::FIRST),
        ],
        share: seconds(120),
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "image",
        about: "the images: what is in them, the Dockerfile, PostgreSQL as the sidecar runs it",
        needs: &[Need::Images],
        share: seconds(90),
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "kube",
        about: "a real API server: the resource definition, its rules and columns, who owns which field, who leads",
        needs: &[Need::Kubernetes],
        share: seconds(180),
        shows: true,
        // The definition is one for the whole cluster.
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "e2e",
        about: "quorums on a real Kubernetes of three nodes: install, elections, rollouts, drains, bad input",
        needs: &[Need::Kubernetes, Need::Server],
        share: seconds(1200),
        shows: true,
        threads: Some(1),
        longest: &[
            "e2e_operator",
            "e2e_secure",
            "e2e_story",
            "e2e_bad_input",
            "e2e_scale",
            "e2e_backup",
        ],
        ..PLAIN
    },
];

/// The suite of a test target. The prefix of its name says it for the packages of tests. Everything else is `unit`,
/// except the tests of `dmq-store` that need a database, and the operator.
pub(super) fn suite_of(package: &str, target: &str) -> &'static str {
    let prefix = target.split('_').next().unwrap_or(target);
    let shared = ["dmq-tests", "dmq-testkit"].contains(&package);
    let named = SUITES.iter().find(|suite| shared && suite.name == prefix);
    match named {
        Some(suite) => suite.name,
        None if package == "dmq-store" && target != "dmq_store" => "store",
        None if ["dmq_operator", "dmq_planner"].contains(&target) => "operator",
        None => "unit",
    }
}

/// The suites that the options ask for, in the table's order.
pub(super) fn chosen(options: &Options) -> anyhow::Result<Vec<&'static Suite>> {
    let known: Vec<&str> = SUITES.iter().map(|suite| suite.name).collect();
    let mut all = options.suites.iter().chain(&options.without);
    if let Some(unknown) = all.find(|name| !known.contains(&name.as_str())) {
        bail!("no suite `{unknown}`; there are {}", known.join(", "));
    }
    let has = |list: &[String], suite: &Suite| list.iter().any(|name| name == suite.name);
    let wanted = |suite: &&Suite| {
        let chosen = if options.is_short() {
            suite.short.is_some()
        } else if options.rest {
            // Searches run again if they then take longer.
            suite
                .short
                .is_none_or(|short| suite.searches && short < suite.share)
        } else {
            options.all || has(&options.suites, suite)
        };
        chosen && !has(&options.without, suite)
    };
    Ok(SUITES.iter().filter(wanted).collect())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_target_finds_its_suite_by_its_prefix() {
        assert_eq!(suite_of("dmq-tests", "process_failover"), "process");
        assert_eq!(suite_of("dmq-testkit", "sim"), "sim");
        assert_eq!(suite_of("dmq-node", "dmq_node"), "unit");
        assert_eq!(suite_of("dmq-raft", "scenarios"), "unit");
        assert_eq!(suite_of("dmq-log", "crash"), "unit");
        assert_eq!(suite_of("dmq-tests", "crash_points"), "crash");
        assert_eq!(suite_of("dmq-raft", "dmq_raft"), "unit");
        assert_eq!(suite_of("dmq-store", "conformance"), "store");
        assert_eq!(suite_of("dmq-store", "dmq_store"), "unit");
        assert_eq!(suite_of("dmq-operator", "dmq_operator"), "operator");
        assert_eq!(suite_of("dmq-planner", "dmq_planner"), "operator");
    }

    fn names(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    fn options(wanted: &str, without: &str) -> Options {
        Options {
            suites: names(wanted),
            without: names(without),
            ..Options::default()
        }
    }

    fn chosen_names(options: &Options) -> Vec<&'static str> {
        let suites = chosen(options).unwrap();
        suites.iter().map(|suite| suite.name).collect()
    }

    #[test]
    fn names_are_checked_and_put_in_the_tables_order() {
        assert_eq!(chosen_names(&options("sim unit", "")), ["unit", "sim"]);
        assert_eq!(chosen_names(&options("sim unit", "unit")), ["sim"]);
        assert!(chosen(&options("nonsense", "")).is_err());
        assert!(chosen(&options("", "nonsense")).is_err());
    }

    #[test]
    fn the_short_run_and_the_rest_are_everything() {
        let all = Options {
            all: true,
            ..Options::default()
        };
        let rest = Options {
            rest: true,
            ..options("", "e2e")
        };
        let (short, rest) = (chosen_names(&options("", "")), chosen_names(&rest));
        assert!(short.contains(&"process") && !short.contains(&"e2e"));
        assert!(rest.contains(&"kube") && !rest.contains(&"e2e"));
        assert!(rest.contains(&"sim") && !rest.contains(&"operator"));
        let both: BTreeSet<&str> = short.into_iter().chain(rest).chain(["e2e"]).collect();
        assert_eq!(both, BTreeSet::from_iter(chosen_names(&all)));
        assert_eq!(both.len(), SUITES.len());
    }

    #[test]
    fn the_manual_explains_every_suite() {
        let page = crate::workspace::root().join("docs/testing.md");
        let text = std::fs::read_to_string(page).unwrap();
        for suite in &SUITES {
            let row = format!("\n| `{}` | ", suite.name);
            assert!(text.contains(&row), "no row for `{}`", suite.name);
        }
    }

    /// A suite that one job leaves out must run in another job.
    #[test]
    fn every_suite_runs_on_github() {
        let folder = crate::workspace::root().join(".github/workflows");
        let (mut ran, mut left_out) = (BTreeSet::new(), BTreeSet::new());
        for file in ["ci.yaml", "kubernetes.yaml"] {
            let text = std::fs::read_to_string(folder.join(file)).unwrap();
            for line in text.lines().filter(|line| line.contains("run: ")) {
                if let Some((_, suites)) = line.split_once("cargo xtask test ") {
                    ran.extend(names(suites));
                }
                let words = names(line);
                let pairs = words.windows(2).filter(|pair| pair[0] == "--without");
                left_out.extend(pairs.map(|pair| pair[1].clone()));
            }
        }
        assert!(left_out.contains("e2e"), "{left_out:?}");
        assert!(left_out.is_subset(&ran), "{left_out:?} {ran:?}");
        let left_out = Vec::from_iter(left_out).join(" ");
        chosen(&options("", &left_out)).unwrap();
    }

    /// `cargo test --workspace` has no server and no Kubernetes. It ignores the tests that need them, and says why.
    #[test]
    fn tests_that_need_more_than_cargo_say_so() {
        let root = crate::workspace::root();
        let ours = [
            ("dmq-tests", "tests"),
            ("dmq-testkit", "crates/testkit/tests"),
        ];
        for (package, folder) in ours {
            for entry in std::fs::read_dir(root.join(folder)).unwrap() {
                let path = entry.unwrap().path();
                let target = path.file_stem().unwrap().to_str().unwrap();
                let name = suite_of(package, target);
                let suite = SUITES.iter().find(|suite| suite.name == name).unwrap();
                if path.is_file() && !suite.needs.is_empty() {
                    let text = std::fs::read_to_string(&path).unwrap();
                    assert_eq!(unmarked(&text, name), None, "{}", path.display());
                }
            }
        }
    }

    /// The line behind the first test that does not say what it needs.
    fn unmarked<'a>(text: &'a str, suite: &str) -> Option<&'a str> {
        let end = format!(": cargo xtask test {suite}\"]");
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        let is_test = |line: &str| line == "#[test]" || line.starts_with("#[tokio::test");
        let mut behind = lines.windows(2).filter(|pair| is_test(pair[0]));
        let says = |line: &str| line.starts_with("#[ignore = ") && line.ends_with(&end);
        behind.find(|pair| !says(pair[1])).map(|pair| pair[1])
    }
}
