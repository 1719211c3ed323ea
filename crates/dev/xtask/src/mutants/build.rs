//! Compiles the tests against the mutated sources.
//!
//! Cargo sees the unmodified workspace, so dependencies are shared with every other test build. The
//! `rustc.sh` wrapper then points the compiler at mutated copies in the target directory.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use cargo_metadata::{Package, Target};

use super::mutant::{Mutant, Sources};
use super::test_binary::TestBinary;
use crate::workspace::{artifacts, cargo, metadata, output_dir, write_wrapper};

/// The compiler wrapper that Cargo invokes.
const WRAPPER: &str = include_str!("rustc.sh");

/// A module that the operator's tests include by relative path, although its crate has no mutants.
const SHARED_MODULE: &str = "crates/runtime/src/metrics/tests/page.rs";

/// Compiles the test binaries and returns them, fastest first.
pub(super) fn binaries(
    mutants: &[Mutant],
    mut sources: Sources,
    profile: &str,
) -> anyhow::Result<Vec<TestBinary>> {
    let metadata = metadata()?;
    let directory = metadata.target_directory.join("mutants");
    let finders: BTreeSet<&str> = mutants.iter().map(|mutant| mutant.finder().0).collect();
    let wrapper = write_wrapper("rustc-mutants.sh", WRAPPER)?;
    let mut command = cargo(&["test", "--no-run", "--profile", profile]);
    let has_unit_tests = finders.iter().any(|finder| finder.ends_with("/lib"));
    command
        .args(has_unit_tests.then_some("--lib"))
        .env("RUSTC_WORKSPACE_WRAPPER", wrapper)
        .env("DMQ_MUTANT_SOURCES", &directory);
    for package in metadata.workspace_packages() {
        for target in &package.targets {
            let is_finder = finders.contains(&*name(package, target));
            if target.is_test() && is_finder {
                command.arg(format!("--test={}", target.name));
            } else if target.is_lib() && !is_finder {
                // `--lib` applies to every crate, so stub out unit tests that would add minutes.
                let file = target.src_path.strip_prefix(&metadata.workspace_root)?;
                sources.insert(format!("tests/{file}"), "//! No tests.\n".to_owned());
            }
        }
    }
    let shared = fs::read_to_string(metadata.workspace_root.join(SHARED_MODULE))
        .with_context(|| format!("failed to read {SHARED_MODULE}"))?;
    sources.entry(SHARED_MODULE.to_owned()).or_insert(shared);
    mirror(directory.as_std_path(), &sources)?;
    command.env(
        "CARGO_TARGET_DIR",
        isolated_target_directory(directory.as_std_path(), profile)?,
    );
    let mut binaries = Vec::new();
    for artifact in artifacts(command, "the mutated tests")? {
        let package = &metadata[&artifact.package_id];
        let name = name(package, &artifact.target);
        let path = artifact.executable.filter(|_| finders.contains(&*name));
        if let (Some(path), Some(directory)) = (path, package.manifest_path.parent()) {
            let (path, directory) = (path.into_std_path_buf(), directory.into());
            binaries.push(TestBinary {
                name,
                path,
                directory,
            });
        }
    }
    for finder in finders {
        let is_built = binaries.iter().any(|binary| binary.name == finder);
        ensure!(is_built, "test binary `{finder}` was not built");
    }
    binaries.sort_by_key(TestBinary::cost);
    Ok(binaries)
}

/// Creates a separate target directory, so that other suites can build concurrently. It is seeded
/// with hard links from the main one to reuse compiled dependencies.
fn isolated_target_directory(directory: &Path, profile: &str) -> anyhow::Result<PathBuf> {
    let (theirs, target) = (output_dir(profile)?, directory.join("target"));
    let mine = target.join(theirs.file_name().unwrap_or_default());
    // If this fails, Cargo simply compiles what is missing.
    drop(seed(&theirs.join("build"), &mine.join("build")));
    Ok(target)
}

/// Adds the files that `target` lacks. Cargo modifies fingerprints and the logs of build scripts in
/// place, so those are copied, and the others linked.
fn seed(source: &Path, target: &Path) -> io::Result<()> {
    fs::create_dir_all(target)?;
    for entry in fs::read_dir(source)? {
        let entry = entry?;
        let (from, to) = (entry.path(), target.join(entry.file_name()));
        if entry.file_type()?.is_dir() {
            seed(&from, &to)?;
        } else if to.symlink_metadata().is_err() {
            if source.ends_with("fingerprint") || source.ends_with("run") {
                fs::copy(&from, &to)?;
                File::open(&to)?.set_modified(entry.metadata()?.modified()?)?;
            } else {
                fs::hard_link(&from, &to)?;
            }
        }
    }
    Ok(())
}

/// Names a test binary: `raft/scenarios` for an integration test, `raft/lib` for unit tests, or
/// just `walker` for one of the testkit's randomised tests.
fn name(package: &Package, target: &Target) -> String {
    let package = package.name.trim_start_matches("dmq-");
    match &*target.name {
        search if package == "testkit" => search.to_owned(),
        _ if target.is_lib() => format!("{package}/lib"),
        tests => format!("{package}/{tests}"),
    }
}

/// Syncs the directory to contain exactly `sources`. Unchanged files are not rewritten, so that
/// Cargo does not recompile them.
fn mirror(directory: &Path, sources: &Sources) -> anyhow::Result<()> {
    let list = directory.join("files");
    let old = fs::read_to_string(&list).unwrap_or_default();
    // Cargo only tracks the files used by its last build, so it would miss a crate's first mutant.
    let is_new = |file: &String| file.ends_with("/src/lib.rs") && !old.lines().any(|it| it == file);
    if sources.keys().any(is_new) && directory.join("target").exists() {
        fs::remove_dir_all(directory.join("target"))?;
    }
    for file in old.lines().filter(|file| !sources.contains_key(*file)) {
        fs::remove_file(directory.join(file))
            .with_context(|| format!("failed to remove {file}"))?;
    }
    for (file, text) in sources {
        let path = directory.join(file);
        if !fs::read_to_string(&path).is_ok_and(|old| old == *text) {
            fs::create_dir_all(path.parent().unwrap_or(directory))?;
            fs::write(&path, text).with_context(|| format!("failed to write {file}"))?;
        }
    }
    let files: Vec<&str> = sources.keys().map(String::as_str).collect();
    Ok(fs::write(list, files.join("\n"))?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    /// Uses this test's own files, so that it notices when Cargo changes its layout.
    #[test]
    fn fingerprints_are_copied_and_outputs_linked() {
        let binary = std::env::current_exe().unwrap();
        let unit = binary.ancestors().nth(2).unwrap();
        let copy = tempfile::tempdir_in(unit.parent().unwrap()).unwrap();
        seed(unit, copy.path()).unwrap();
        let compare = |file: &Path| {
            let copied = copy.path().join(file.strip_prefix(unit).unwrap());
            let [theirs, mine] = [file, &copied].map(|it| it.metadata().unwrap());
            assert_eq!(theirs.modified().unwrap(), mine.modified().unwrap());
            theirs.ino() == mine.ino()
        };
        assert!(compare(&binary));
        assert!(!compare(&unit.join("fingerprint/invoked.timestamp")));
    }

    /// Otherwise a build script that runs again here would outdate the other target directory.
    #[test]
    fn build_script_logs_are_not_shared() {
        let directory = tempfile::tempdir().unwrap();
        let [theirs, mine] = ["theirs", "mine"].map(|name| directory.path().join(name));
        fs::create_dir_all(theirs.join("run")).unwrap();
        fs::write(theirs.join("run/stdout"), "old").unwrap();
        seed(&theirs, &mine).unwrap();
        fs::write(mine.join("run/stdout"), "new").unwrap();
        assert_eq!(fs::read(theirs.join("run/stdout")).unwrap(), b"old");
    }

    /// This ensures that a second run compiles nothing, and that a moved file leaves no stale copy.
    #[test]
    fn source_copy_only_rewrites_changed_files() {
        let directory = std::env::temp_dir().join(format!("dmq-mutants-{}", std::process::id()));
        let sources = |files: &[(&str, &str)]| {
            let files = files.iter();
            files
                .map(|(file, text)| ((*file).into(), (*text).into()))
                .collect::<Sources>()
        };
        let written = |file: &str| {
            fs::metadata(directory.join(file))
                .unwrap()
                .modified()
                .unwrap()
        };
        mirror(
            &directory,
            &sources(&[("a/same", "1"), ("a/old", "2"), ("b", "3")]),
        )
        .unwrap();
        let (same, b) = (written("a/same"), written("b"));
        mirror(
            &directory,
            &sources(&[("a/same", "1"), ("a/new", "2"), ("b", "4")]),
        )
        .unwrap();
        assert_eq!(written("a/same"), same);
        assert!(written("b") > b);
        assert!(directory.join("a/new").exists() && !directory.join("a/old").exists());
        fs::remove_dir_all(directory).unwrap();
    }

    #[test]
    fn first_mutant_in_a_crate_clears_the_target_directory() {
        let directory = tempfile::tempdir().unwrap();
        let builds = directory.path().join("target");
        let mut sources = Sources::new();
        let mut keeps_builds = |file: &str| {
            fs::create_dir_all(&builds).unwrap();
            sources.insert(file.to_owned(), String::new());
            mirror(directory.path(), &sources).unwrap();
            builds.exists()
        };
        assert!(!keeps_builds("crates/a/src/lib.rs"));
        assert!(keeps_builds("crates/a/src/more.rs"));
        assert!(!keeps_builds("crates/b/src/lib.rs"));
    }
}
