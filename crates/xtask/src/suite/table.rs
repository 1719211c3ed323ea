//! Defines the test suites: their scope, prerequisites, and short and long forms.

use anyhow::bail;

use super::Options;
use super::definition::{Form, Need, Suite};
use crate::release::Release;
use crate::workspace::{LONG_PROFILE, TEST_PROFILE, TOOL_PACKAGES};

/// The suite that has the tests of [`TOOL_PACKAGES`].
pub(super) const TOOLS: &str = "tools";

/// Defaults for a CPU-bound suite with no prerequisites and no output.
const PLAIN: Suite = Suite {
    name: "",
    about: "",
    needs: &[],
    quick: false,
    long: Form::whole(0),
    short: None,
    is_randomised: false,
    is_optimised: false,
    shows_output: false,
    threads: None,
    longest: &[],
};

/// Within each lane, suites start in this order.
pub(super) const SUITES: [Suite; 26] = [
    Suite {
        name: "unit",
        about: "per-crate unit tests, scenario scripts and log crash tests",
        quick: true,
        long: Form::whole(120),
        ..PLAIN
    },
    Suite {
        name: "doc",
        about: "examples in the API documentation",
        quick: true,
        long: Form::whole(60),
        ..PLAIN
    },
    Suite {
        name: "operator",
        about: "unit tests and randomised tests of the operator's decisions",
        quick: true,
        long: Form::whole(60),
        is_randomised: true,
        ..PLAIN
    },
    // Single-threaded, so it starts early to avoid leaving a core idle at the end.
    Suite {
        name: "fuzz",
        about: "corpus replay and mutated inputs for every decoder",
        quick: true,
        long: Form::whole(180),
        short: Some(Form::whole(20)),
        is_randomised: true,
        shows_output: true,
        // Memory use is measured for the whole process.
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "walker",
        about: "random walks through the Raft core, checking the safety invariants",
        quick: true,
        long: Form::whole(120),
        short: Some(Form::whole(10)),
        is_randomised: true,
        shows_output: true,
        ..PLAIN
    },
    Suite {
        name: "sim",
        about: "full nodes on a simulated disk and network, with crashes, data loss and partitions",
        quick: true,
        long: Form::whole(240),
        short: Some(Form::whole(20)),
        is_randomised: true,
        shows_output: true,
        ..PLAIN
    },
    Suite {
        name: TOOLS,
        about: "unit tests of the development tools",
        long: Form::whole(60),
        ..PLAIN
    },
    Suite {
        name: "lint",
        about: "formatting, Clippy, crate layering, repository conventions, generated files, \
             workflows and dependencies",
        long: Form::whole(300),
        ..PLAIN
    },
    Suite {
        name: "mutants",
        about: "mutation testing: the tests must catch every mutant",
        long: Form::whole(600),
        // These mutants only require recompiling the Raft core.
        short: Some(Form {
            arguments: &["--found-by=raft/scenarios"],
            ..Form::whole(120)
        }),
        shows_output: true,
        ..PLAIN
    },
    Suite {
        name: "store",
        about: "the SQL projection on SQLite and a real PostgreSQL server",
        needs: &[Need::Postgres],
        quick: true,
        long: Form::whole(90),
        ..PLAIN
    },
    Suite {
        name: "api",
        about: "the REST API on real nodes: response formats, errors, invalid input and OpenAPI",
        needs: &[Need::Server, Need::Memory],
        quick: true,
        long: Form::whole(90),
        threads: Some(2),
        ..PLAIN
    },
    Suite {
        name: "process",
        about: "real nodes that are killed, paused, partitioned and restarted",
        needs: &[
            Need::Server,
            Need::Memory,
            Need::Postgres,
            Need::Openssl,
            Need::Curl,
        ],
        quick: true,
        long: Form::whole(300),
        // These tests mostly wait for elections and timeouts.
        threads: Some(4),
        ..PLAIN
    },
    Suite {
        name: "tour",
        about: "the commands in the quickstart and the guides, run as a user would",
        needs: &[
            Need::Server,
            Need::Memory,
            Need::Curl,
            Need::Jq,
            Need::Xtask,
            Need::Openssl,
        ],
        quick: true,
        long: Form::whole(120),
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "ctl",
        about: "dmqctl against real nodes, both piped and in a terminal",
        needs: &[Need::Server, Need::Memory],
        quick: true,
        long: Form::whole(60),
        threads: Some(2),
        ..PLAIN
    },
    Suite {
        name: "chart",
        about: "rendered output of the Helm charts, and helm lint",
        needs: &[Need::Helm],
        quick: true,
        long: Form::whole(60),
        ..PLAIN
    },
    Suite {
        name: "s3",
        about: "backups to S3 servers and an Azure emulator, also through a proxy",
        needs: &[Need::Server, Need::S3, Need::Curl, Need::Openssl],
        long: Form::whole(60),
        ..PLAIN
    },
    // The clients need a free core, so this suite must finish before the other lane starts
    // compiling.
    Suite {
        name: "chaos",
        about: "real nodes in separate namespaces under fault injection, with checked client \
             histories",
        needs: &[Need::Chaos],
        long: Form::whole(300),
        short: Some(Form {
            arguments: &["three_nodes_with_sqlite"],
            ..Form::whole(150)
        }),
        is_randomised: true,
        shows_output: true,
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "kafka",
        about: "Apache Kafka's brokers, clients and tools on a real quorum, also under faults",
        needs: &[Need::Server, Need::Memory, Need::Kafka, Need::Openssl],
        long: Form {
            needs: &[Need::KafkaTests],
            ..Form::whole(1800)
        },
        short: Some(Form {
            arguments: &[
                "mixed_cluster",
                "drain_and_rebalance",
                "fenced_at_once",
                "usual_floods",
                "stray_process",
                "port_metrics",
                "overtakes",
            ],
            ..Form::whole(180)
        }),
        is_optimised: true,
        shows_output: true,
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "conformance",
        about: "Apache Kafka's own integration tests, with real nodes as the controllers",
        needs: &[Need::Server, Need::Memory, Need::KafkaTests],
        long: Form {
            needs: &[Need::AllKafkaTests],
            ..Form::whole(2400)
        },
        short: Some(Form::whole(120)),
        shows_output: true,
        ..PLAIN
    },
    Suite {
        name: "ui",
        about: "the web UI in a real browser, compared with the REST API",
        needs: &[Need::Server, Need::Memory, Need::Browser, Need::Openssl],
        long: Form::whole(120),
        shows_output: true,
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "monitoring",
        about: "alerts and dashboard queries in a real Prometheus that scrapes a quorum",
        needs: &[Need::Server, Need::Memory, Need::Prometheus, Need::Lua],
        long: Form::whole(60),
        ..PLAIN
    },
    Suite {
        name: "crash",
        about: "real nodes with a kill, EIO, ENOSPC or delay injected at every crash point",
        needs: &[Need::Server],
        long: Form {
            needs: &[Need::AllCrashPoints],
            ..Form::whole(600)
        },
        short: Some(Form::whole(150)),
        is_optimised: true,
        shows_output: true,
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "upgrade",
        about: "rolling upgrade and rollback between each release and this build, and the Rust API",
        needs: &[Need::Server, Need::Memory, Need::Release(Release::NEWEST)],
        long: Form {
            needs: &[
                Need::Release(Release::FIRST),
                Need::Release(Release::SECOND),
                Need::Release(Release::THIRD),
            ],
            ..Form::whole(240)
        },
        short: Some(Form {
            arguments: &["release_4::", "rust_api::"],
            ..Form::whole(120)
        }),
        is_optimised: true,
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "image",
        about: "container image contents, the Dockerfile, the PostgreSQL sidecar and publishing",
        needs: &[Need::Images, Need::Helm, Need::Publishing],
        long: Form {
            needs: &[Need::Release(Release::FIRST), Need::ReleaseBuild],
            ..Form::whole(90)
        },
        short: Some(Form {
            arguments: &["--skip=first_release"],
            ..Form::whole(90)
        }),
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "kube",
        about: "CRD validation, printer columns, field ownership and leader election on a real API \
             server",
        needs: &[Need::Kubernetes],
        long: Form::whole(180),
        shows_output: true,
        // CRDs are cluster-scoped, so the tests cannot run concurrently.
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "e2e",
        about: "quorums on a three-node Kubernetes cluster: install, elections, rolling updates, \
             drains and invalid input",
        needs: &[Need::Kubernetes, Need::Server, Need::Xtask],
        long: Form {
            needs: &[
                Need::Release(Release::FIRST),
                Need::LatestReleaseImages,
                Need::ReleaseBuild,
                Need::KafkaImage,
            ],
            ..Form::whole(1500)
        },
        short: Some(Form {
            arguments: &["lifecycle::", "tour::", "replace::", "demo::"],
            ..Form::whole(300)
        }),
        is_optimised: true,
        shows_output: true,
        threads: Some(1),
        longest: &[
            "kafka",
            "operator",
            "guides",
            "secure",
            "lifecycle",
            "bad_input",
            "scale",
            "backup",
        ],
        ..PLAIN
    },
];

/// Returns the suite that a test target belongs to. In the test packages, the first word of the
/// target name determines it.
pub(super) fn suite_of(package: &str, target: &str) -> &'static str {
    let prefix = target.split('_').next().unwrap_or(target);
    let shared = ["dmq-tests", "dmq-testkit", "dmq-fuzz"].contains(&package);
    let named = SUITES.iter().find(|suite| shared && suite.name == prefix);
    match named {
        Some(suite) => suite.name,
        None if TOOL_PACKAGES.contains(&package) => TOOLS,
        None if package == "dmq-store" && target != "dmq_store" => "store",
        // The operator's own tests use sockets, so they run before Kubernetes starves their lane.
        None if target == "dmq_operator_core" => "operator",
        None => "unit",
    }
}

/// Returns the suites that the options select, in table order.
pub(super) fn chosen(options: &Options) -> anyhow::Result<Vec<&'static Suite>> {
    let known: Vec<&str> = SUITES.iter().map(|suite| suite.name).collect();
    let mut all = options.suites.iter().chain(&options.without);
    if let Some(unknown) = all.find(|name| !known.contains(&name.as_str())) {
        bail!(
            "unknown suite `{unknown}`; choose from {}",
            known.join(", ")
        );
    }
    let has = |list: &[String], suite: &Suite| list.iter().any(|name| name == suite.name);
    let wanted = |suite: &&Suite| {
        let chosen =
            options.all || has(&options.suites, suite) || options.is_quick() && suite.quick;
        chosen && !has(&options.without, suite)
    };
    Ok(SUITES.iter().filter(wanted).collect())
}

/// Returns the Cargo profile of a run. Its suites share one, so that they are compiled once.
pub(super) fn profile(suites: &[&Suite], options: &Options) -> &'static str {
    let needs_speed = |suite: &&Suite| suite.is_randomised || suite.is_optimised;
    if !options.is_short() && suites.iter().any(needs_speed) {
        LONG_PROFILE
    } else {
        TEST_PROFILE
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn target_is_assigned_to_a_suite_by_prefix() {
        assert_eq!(suite_of("dmq-tests", "process"), "process");
        assert_eq!(suite_of("dmq-testkit", "sim"), "sim");
        assert_eq!(suite_of("dmq-fuzz", "fuzz_decoders"), "fuzz");
        assert_eq!(suite_of("dmq-node", "dmq_node"), "unit");
        assert_eq!(suite_of("dmq-raft", "scenarios"), "unit");
        assert_eq!(suite_of("dmq-log", "crash"), "unit");
        assert_eq!(suite_of("dmq-tests", "crash"), "crash");
        assert_eq!(suite_of("dmq-harness", "dmq_harness"), "tools");
        assert_eq!(suite_of("dmq-tests", "conformance"), "conformance");
        assert_eq!(suite_of("dmq-store", "conformance"), "store");
        assert_eq!(suite_of("dmq-store", "dmq_store"), "unit");
        assert_eq!(suite_of("dmq-operator", "dmq_operator"), "unit");
        assert_eq!(
            suite_of("dmq-operator-core", "dmq_operator_core"),
            "operator"
        );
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
    fn suite_names_are_validated_and_returned_in_table_order() {
        assert_eq!(chosen_names(&options("sim unit", "")), ["unit", "sim"]);
        assert_eq!(chosen_names(&options("sim unit", "unit")), ["sim"]);
        assert!(chosen(&options("nonsense", "")).is_err());
        assert!(chosen(&options("", "nonsense")).is_err());
    }

    #[test]
    fn ci_runs_the_short_variant_of_every_suite_once() {
        let ci = options("", "e2e").for_ci();
        let mut all = SUITES.map(|suite| suite.name).to_vec();
        all.retain(|name| *name != "e2e");
        assert!(ci.is_short());
        assert_eq!(chosen_names(&ci), all);
    }

    #[test]
    fn only_long_forms_that_need_speed_are_optimised() {
        let profile = |options: Options| profile(&chosen(&options).unwrap(), &options);
        assert_eq!(profile(options("", "")), "test");
        assert_eq!(profile(options("", "").for_ci()), "test");
        assert_eq!(profile(options("unit process", "")), "test");
        assert_eq!(profile(options("unit sim", "")), "long");
        assert_eq!(profile(options("kafka", "")), "long");
    }

    #[test]
    fn long_suite_variants_run_every_test() {
        for suite in &SUITES {
            let long = suite.form(&options(suite.name, ""));
            assert!(long.arguments.is_empty(), "{}", suite.name);
        }
    }

    #[test]
    fn short_kubernetes_suites_build_no_earlier_release() {
        let short = Options {
            short: true,
            ..options("image kube e2e", "")
        };
        for suite in chosen(&short).unwrap() {
            let is_old = |need| matches!(need, Need::Release(_) | Need::LatestReleaseImages);
            assert!(!suite.needs(&short).any(is_old), "{}", suite.name);
        }
    }

    #[test]
    fn e2e_suite_names_existing_modules() {
        let suite = chosen(&options("e2e", "")).unwrap()[0];
        let filters = suite.short.as_ref().unwrap().arguments;
        for module in filters.iter().chain(suite.longest) {
            let file = format!("tests/e2e/{}.rs", module.trim_end_matches("::"));
            assert!(crate::workspace::root().join(file).is_file(), "{module}");
        }
    }

    #[test]
    fn manual_documents_every_suite() {
        let page = crate::workspace::root().join("docs/development/testing.md");
        let text = std::fs::read_to_string(page).unwrap();
        for suite in &SUITES {
            let row = format!("\n| `{}` | ", suite.name);
            assert!(text.contains(&row), "no row for `{}`", suite.name);
        }
    }

    /// A suite that one job skips must run in another job.
    #[test]
    fn every_suite_runs_on_github() {
        let directory = crate::workspace::root().join(".github/workflows");
        for files in [&["ci.yaml", "kubernetes.yaml"][..], &["nightly.yaml"]] {
            let (mut ran, mut left_out) = (BTreeSet::new(), BTreeSet::new());
            for file in files {
                let text = std::fs::read_to_string(directory.join(file)).unwrap();
                for line in text.lines().filter(|line| line.contains("run: ")) {
                    let words = names(line);
                    let pairs = words.windows(2).filter(|pair| pair[0] == "--without");
                    left_out.extend(pairs.map(|pair| pair[1].clone()));
                    if line.contains("cargo xtask test ") && !line.contains("--without") {
                        ran.extend(words);
                    }
                }
            }
            assert!(left_out.contains("e2e"), "{files:?}: {left_out:?}");
            assert!(left_out.is_subset(&ran), "{files:?}: {left_out:?} {ran:?}");
            let left_out = Vec::from_iter(left_out).join(" ");
            chosen(&options("", &left_out)).unwrap();
        }
    }

    /// `cargo test --workspace` provides no server or Kubernetes, so tests that need them must be
    /// ignored with a reason that names their suite.
    #[test]
    fn tests_with_prerequisites_have_an_ignore_reason() {
        for (path, text) in crate::workspace::texts(&["tests/*.rs"]).unwrap() {
            let suite = path.split('/').nth(1).unwrap();
            assert!(SUITES.iter().any(|known| known.name == suite), "{path}");
            assert_eq!(unmarked(&text, suite), None, "{path}");
        }
    }

    /// Finds the first test that lacks the right `#[ignore]`, and returns the line after its test
    /// attribute.
    fn unmarked<'a>(text: &'a str, suite: &str) -> Option<&'a str> {
        let end = format!(": cargo xtask test {suite}\"]");
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        let is_test = |line: &str| line == "#[test]" || line.starts_with("#[tokio::test");
        let mut test_lines = lines.windows(2).filter(|pair| is_test(pair[0]));
        let is_marked = |line: &str| line.starts_with("#[ignore = ") && line.ends_with(&end);
        test_lines
            .find(|pair| !is_marked(pair[1]))
            .map(|pair| pair[1])
    }
}
