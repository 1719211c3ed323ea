//! Decides which suites a run has, which test targets belong to them, and how they are built.

use anyhow::{bail, ensure};

use super::Options;
use super::definition::Suite;
use super::table::SUITES;
use crate::workspace::{LONG_PROFILE, TEST_PROFILE};

/// Returns the suite that runs a test target, or `None` if only `cargo test` does.
pub(super) fn suite_of(package: &str, target: &str) -> Option<&'static str> {
    Some(match (package.trim_start_matches("dmq-"), target) {
        ("tests", _) => SUITES.iter().find(|suite| suite.name == target)?.name,
        ("bench" | "checkers" | "golden" | "harness" | "testenv" | "xtask", _) => "tools",
        ("fuzz", _) => "fuzz",
        ("log", "all") => "log",
        ("operator-core", _) => "operator",
        ("store", "postgres") => "store",
        ("testkit", "sim" | "injected_faults") => "sim",
        ("testkit", "model") => "model",
        ("testkit", "walker") => "walker",
        _ => return None,
    })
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
    let suites: Vec<_> = SUITES.iter().filter(wanted).collect();
    ensure!(
        options.tests.is_empty() || matches!(suites[..], [suite] if !suite.is_command()),
        "test names need exactly one suite of tests, as in `cargo xtask test kafka -- rebuild`"
    );
    Ok(suites)
}

/// Returns the Cargo profile of a run. Its suites share one, so that they are compiled once.
pub(super) fn profile(suites: &[&Suite], options: &Options) -> &'static str {
    let needs_speed = |suite: &&Suite| suite.is_randomised || suite.is_optimised;
    if !options.is_short() && options.tests.is_empty() && suites.iter().any(needs_speed) {
        LONG_PROFILE
    } else {
        TEST_PROFILE
    }
}

/// Whether a suite is too slow on the build that `suites` share. One test or seed is not.
pub(super) fn has_own_build(suite: &Suite, suites: &[&Suite], options: &Options) -> bool {
    let is_whole = options.tests.is_empty() && options.seed.is_none();
    suite.is_simulator && is_whole && profile(suites, options) == TEST_PROFILE
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::definition::Need;
    use super::*;

    #[test]
    fn every_test_target_is_run_by_cargo_test_or_by_a_suite() {
        let metadata = crate::workspace::metadata().unwrap();
        for package in metadata.workspace_packages() {
            let is_default = metadata.workspace_default_members.contains(&package.id);
            for target in package.targets.iter().filter(|it| it.test || it.is_test()) {
                let has_suite = suite_of(&package.name, &target.name).is_some();
                assert!(
                    target.test && (is_default || has_suite),
                    "{}",
                    target.src_path
                );
            }
        }
    }

    /// No suite would run an ignored test anywhere else.
    #[test]
    fn ignored_tests_in_crates_name_the_suite_of_their_target() {
        for (path, text) in crate::workspace::texts(&["crates/*.rs"]).unwrap() {
            for line in text.lines().filter(|it| it.trim().starts_with("#[ignore")) {
                let parts: Vec<_> = path
                    .trim_end_matches(".rs")
                    .split('/')
                    .filter(|part| *part != "dev")
                    .collect();
                let suite = suite_of(parts[1], parts[3]).filter(|_| parts[2] == "tests");
                let end = format!(": cargo xtask test {}\"]", suite.expect(&path));
                assert!(line.ends_with(&end), "{path}: {line}");
            }
        }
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
        assert_eq!(chosen_names(&options("sim log", "")), ["log", "sim"]);
        assert_eq!(chosen_names(&options("sim log", "log")), ["sim"]);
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
        assert_eq!(profile(options("log process", "")), "test");
        assert_eq!(profile(options("log sim", "")), "long");
        assert_eq!(profile(options("kafka", "")), "long");
    }

    #[test]
    fn selected_tests_use_the_test_build_and_only_their_own_images() {
        let only = |suites, test| Options {
            tests: names(test),
            ..options(suites, "")
        };
        let extras = |test| {
            let options = only("e2e", test);
            let suites = chosen(&options).unwrap();
            assert_eq!(profile(&suites, &options), "test");
            let needs = suites[0].needs(&options).skip(suites[0].needs.len());
            assert!(suites[0].wants(Need::Kstatus, &options));
            let needs = needs.filter(|need| *need != Need::Kstatus);
            needs.collect::<Vec<_>>()
        };
        assert_eq!(extras("scale::test"), []);
        assert_eq!(extras("kafka::rebuild::test"), [Need::KafkaImage]);
        assert_eq!(extras("secure::test"), [Need::CertManager]);
        assert!(extras("kafka::with_cert_manager").contains(&Need::CertManager));
        assert!(extras("kafka::upgrade::test").contains(&Need::Prometheus));
        let latest = [Need::PreviousRelease, Need::LatestReleaseImages];
        assert_eq!(extras("upgrade::test"), latest);
        for suites in ["", "lint", "kafka e2e"] {
            assert!(chosen(&only(suites, "test")).is_err(), "{suites}");
        }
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
            let is_old = |need| matches!(need, Need::PreviousRelease | Need::LatestReleaseImages);
            assert!(!suite.needs(&short).any(is_old), "{}", suite.name);
        }
    }

    #[test]
    fn e2e_suite_names_existing_modules() {
        let suite = chosen(&options("e2e", "")).unwrap()[0];
        let filters = suite.short.as_ref().unwrap().arguments;
        for module in filters.iter().chain(suite.longest) {
            let file = format!("tests/e2e/{}.rs", module.split("::").next().unwrap());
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
