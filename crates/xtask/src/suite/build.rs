//! Builds all test binaries in one Cargo invocation and assigns each to its suite.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::definition::Suite;
use super::table::{TOOLS, suite_of};
use crate::workspace::{artifacts, cargo, metadata, without_tools};

pub(super) struct TestBinary {
    pub(super) suite: &'static str,
    pub(super) package: String,
    pub(super) target: String,
    pub(super) path: PathBuf,
    /// The package directory, which `cargo test` would use as the working directory.
    pub(super) directory: PathBuf,
}

/// Builds the test binaries for `suites`. It selects packages that have no tests in these suites
/// too, so that dependencies always get the same features.
pub(super) fn build(suites: &[&Suite], profile: &str) -> anyhow::Result<Vec<TestBinary>> {
    let metadata = metadata()?;
    let wanted = |package: &str, target: &str| {
        let name = suite_of(package, target);
        suites
            .iter()
            .any(|suite| suite.name == name)
            .then_some(name)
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
    let mut command = cargo(&["test", "--no-run", "--profile", profile]);
    if suites.iter().any(|suite| suite.name == TOOLS) {
        command.arg("--workspace");
    } else {
        command.args(without_tools());
    }
    command.args(targets);
    let mut binaries = Vec::new();
    for artifact in artifacts(command, "the tests")? {
        let package = &metadata[&artifact.package_id];
        let suite = wanted(&package.name, &artifact.target.name);
        let path = artifact.executable.filter(|_| artifact.profile.test);
        let directory = package.manifest_path.parent();
        if let (Some(suite), Some(path), Some(directory)) = (suite, path, directory) {
            binaries.push(TestBinary {
                suite,
                package: package.name.to_string(),
                target: artifact.target.name,
                path: path.into_std_path_buf(),
                directory: directory.as_std_path().to_path_buf(),
            });
        }
    }
    // Keep the start order deterministic.
    binaries.sort_by(|a, b| a.target.cmp(&b.target));
    Ok(binaries)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns each crate that tests of the selected packages compile, with its features.
    fn crates(selection: impl IntoIterator<Item = &'static str>) -> BTreeSet<String> {
        let mut tree = cargo(&["tree", "--prefix=none", "--format={p} {f}"]);
        tree.args(selection);
        let text = crate::process::output(tree).unwrap();
        let lines = text.lines().map(|line| line.replace(" (*)", ""));
        lines.map(|line| line.trim().to_owned()).collect()
    }

    /// Otherwise the `tools` suite would compile the workspace a second time.
    #[test]
    fn tools_add_no_features_to_shared_dependencies() {
        let (without, with) = (crates(without_tools()), crates(["--workspace"]));
        let changed: Vec<_> = without.difference(&with).collect();
        assert!(
            changed.is_empty(),
            "enable the tools' features of these crates in tests/Cargo.toml: {changed:?}"
        );
    }
}
