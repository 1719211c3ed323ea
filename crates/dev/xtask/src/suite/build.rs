//! Builds the test binaries of suites, and lists their tests.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;

use super::definition::Suite;
use super::selection::suite_of;
use crate::process;
use crate::workspace::{TEST_PROFILE, artifacts, cargo, metadata};

/// The crates that the simulators spend their time in, with their optimisation levels. In the `dev`
/// profile, these would add minutes to `cargo run` and `cargo test`. A profile of their own would
/// compile every dependency again.
const SIMULATED: [(&str, u8); 7] = [
    ("dmq-controller", 1),
    ("dmq-ids", 1),
    ("dmq-raft", 1),
    ("dmq-log", 3),
    ("dmq-metadata", 1),
    ("dmq-replica", 1),
    ("dmq-testkit", 1),
];

pub(super) struct TestBinary {
    pub(super) suite: &'static str,
    /// `package/target`.
    pub(super) name: String,
    pub(super) path: PathBuf,
    /// The package directory, which `cargo test` would use as the working directory.
    pub(super) directory: PathBuf,
}

impl TestBinary {
    /// Returns the names of the tests that the test runner's `arguments` select.
    pub(super) fn list(&self, arguments: &[&str]) -> anyhow::Result<Vec<String>> {
        let mut command = Command::new(&self.path);
        command.arg("--list").args(arguments);
        let list = process::output(command)?;
        let tests = list.lines().filter_map(|line| line.strip_suffix(": test"));
        Ok(tests.map(str::to_owned).collect())
    }
}

pub(super) fn build(suites: &[&Suite], profile: &str) -> anyhow::Result<Vec<TestBinary>> {
    build_with(suites, cargo(&["test", "--profile", profile]))
}

/// Like [`build`] with the test profile, except that the [`SIMULATED`] crates are optimised.
pub(super) fn build_simulator(suite: &Suite) -> anyhow::Result<Vec<TestBinary>> {
    let setting =
        |(name, level)| format!("--config=profile.{TEST_PROFILE}.package.{name}.opt-level={level}");
    let mut command = cargo(&["test"]);
    command.args(SIMULATED.map(setting));
    build_with(&[suite], command)
}

fn build_with(suites: &[&Suite], mut command: Command) -> anyhow::Result<Vec<TestBinary>> {
    let metadata = metadata()?;
    let wanted = |package: &str, target: &str| {
        suite_of(package, target).filter(|name| suites.iter().any(|suite| suite.name == *name))
    };
    let mut targets = BTreeSet::new();
    for package in metadata.workspace_packages() {
        let tested = package.targets.iter().filter(|target| target.test);
        for target in tested.filter(|target| wanted(&package.name, &target.name).is_some()) {
            // Cargo cannot select libraries by name.
            if target.is_lib() {
                targets.insert("--lib".to_owned());
            } else if target.is_bin() {
                targets.insert(format!("--bin={}", target.name));
            } else if target.is_test() {
                targets.insert(format!("--test={}", target.name));
            }
        }
    }
    if targets.is_empty() {
        return Ok(Vec::new());
    }
    // Several packages have a target called `all`, and Cargo would build each one.
    for package in metadata.workspace_packages() {
        let has_all = package.targets.iter().any(|target| target.name == "all");
        if has_all && wanted(&package.name, "all").is_none() {
            command.arg(format!("--exclude={}", package.name));
        }
    }
    // Without the other packages, dependencies would get other features and be compiled again.
    command.args(["--no-run", "--workspace"]).args(targets);
    let mut binaries = Vec::new();
    for artifact in artifacts(command, "the tests")? {
        let package = &metadata[&artifact.package_id];
        let suite = wanted(&package.name, &artifact.target.name);
        let path = artifact.executable.filter(|_| artifact.profile.test);
        let directory = package.manifest_path.parent();
        if let (Some(suite), Some(path), Some(directory)) = (suite, path, directory) {
            binaries.push(TestBinary {
                suite,
                name: format!("{}/{}", package.name, artifact.target.name),
                path: path.into_std_path_buf(),
                directory: directory.as_std_path().to_path_buf(),
            });
        }
    }
    // Keep the start order deterministic.
    binaries.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(binaries)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns each crate that `cargo tree` lists, with its features. Build dependencies and macros
    /// are included only `with_host`, because their features can hide those of the target.
    fn crates(selection: &[&str], with_host: bool) -> BTreeSet<String> {
        let mut tree = cargo(&["tree", "--prefix=none", "--format={p} {f}"]);
        tree.args(selection);
        tree.args((!with_host).then_some("--edges=no-build,no-proc-macro"));
        let text = process::output(tree).unwrap();
        let lines = text.lines().map(|line| line.replace(" (*)", ""));
        lines.map(|line| line.trim().to_owned()).collect()
    }

    #[test]
    fn cargo_run_and_all_tests_share_one_build() {
        for with_host in [false, true] {
            let all = crates(&["--workspace"], with_host);
            for selection in [
                &["--edges=no-dev"][..],
                &[],
                &["--workspace", "--edges=no-dev"],
            ] {
                let some = crates(selection, with_host);
                let changed: Vec<_> = some.difference(&all).collect();
                assert!(
                    changed.is_empty(),
                    "enable the tests' features of these in crates/dev/testkit/Cargo.toml: {changed:?}"
                );
            }
        }
        let manifest = crate::workspace::root().join("Cargo.toml");
        let manifest = std::fs::read_to_string(manifest).unwrap();
        assert!(!manifest.contains("[profile.test"));
    }
}
