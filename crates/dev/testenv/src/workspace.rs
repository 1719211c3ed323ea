//! Locates the checkout, lists its packages and files, and runs `cargo` in it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use cargo_metadata::{Artifact, Message, Metadata, MetadataCommand, Package};

use crate::process::{self, describe};
use crate::progress;

/// The profile of the quick run and of every short form. It shares its build with `cargo run`.
pub const TEST_PROFILE: &str = "test";

/// The profile of the long forms whose coverage depends on speed: optimised, with assertions.
pub const LONG_PROFILE: &str = "long";

/// The name of the server binary.
pub const SERVER_BINARY: &str = "dmq-metadata";

/// Returns the root of the checkout that contains the working directory, regardless of where this
/// binary was compiled.
pub fn root() -> PathBuf {
    let here = std::env::current_dir().unwrap_or_default();
    let is_root = |dir: &&Path| dir.join("Cargo.lock").is_file();
    here.ancestors()
        .find(is_root)
        .unwrap_or(&here)
        .to_path_buf()
}

/// Returns the cache directory: `$DMQ_CACHE_DIR`, or `~/.cache/dmq-metadata` by default.
pub fn cache() -> anyhow::Result<PathBuf> {
    if let Some(dir) = std::env::var_os("DMQ_CACHE_DIR").filter(|value| !value.is_empty()) {
        return std::path::absolute(dir).context("DMQ_CACHE_DIR is not a valid path");
    }
    let home = std::env::var_os("HOME").context("neither DMQ_CACHE_DIR nor HOME is set")?;
    Ok(PathBuf::from(home).join(".cache/dmq-metadata"))
}

/// Returns whether this is a CI run, where a suite that cannot run counts as a failure.
pub fn in_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| value == "true" || value == "1")
}

/// Builds a `cargo` command that runs in the checkout's root. Removes the package variables set by
/// `cargo run`, because dependencies' build scripts read them and would rerun whenever they change.
pub fn cargo(arguments: &[&str]) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(arguments).current_dir(root());
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
    command
}

/// Returns the workspace's `cargo metadata`.
pub fn metadata() -> anyhow::Result<Metadata> {
    MetadataCommand::new()
        .current_dir(root())
        .exec()
        .context("cargo metadata failed")
}

/// Returns a workspace member's directory name, such as `raft` for `crates/raft`.
pub fn dir(package: &Package) -> &str {
    package
        .manifest_path
        .parent()
        .and_then(|dir| dir.file_name())
        .unwrap_or_default()
}

/// Builds binaries with `profile` and returns the output directory.
pub fn build(profile: &str, binaries: &[&str]) -> anyhow::Result<PathBuf> {
    process::run(build_command(profile, binaries))?;
    output_dir(profile)
}

/// Returns a `cargo build` command with the same features as a test build, so that no crate is
/// compiled twice.
pub fn build_command(profile: &str, binaries: &[&str]) -> Command {
    let mut command = cargo(&["build", "--workspace", "--profile", profile]);
    command.args(binaries.iter().flat_map(|binary| ["--bin", binary]));
    command
}

/// Builds the server and `dmqctl` with `profile`, and returns the server's path.
pub fn build_server(profile: &str) -> anyhow::Result<PathBuf> {
    Ok(build(profile, &[SERVER_BINARY, "dmqctl"])?.join(SERVER_BINARY))
}

/// Builds static binaries as the Dockerfile does, and returns their paths by name. `arguments` can
/// select a subset.
pub fn build_static(arguments: &[&str]) -> anyhow::Result<BTreeMap<String, PathBuf>> {
    let mut command = cargo(&["build-static"]);
    // These variables would override the alias's static linking flag.
    command
        .args(arguments)
        .env_remove("RUSTFLAGS")
        .env_remove("CARGO_ENCODED_RUSTFLAGS");
    let built = artifacts(command, "the release binaries")?.into_iter();
    let binaries = built.filter_map(|it| Some((it.target.name, it.executable?.into())));
    Ok(binaries.collect())
}

/// Locks the test binaries until the returned file is closed. This keeps the image build from
/// deleting and relinking them while they are in use.
pub fn lock_binaries() -> anyhow::Result<File> {
    let dir = output_dir(TEST_PROFILE)?;
    fs::create_dir_all(&dir)?;
    let lock = File::open(dir)?;
    lock.lock()?;
    Ok(lock)
}

/// Writes a rustc wrapper script. It is stored in the target directory, because changing its path
/// would make cargo recompile.
pub fn write_wrapper(name: &str, script: &str) -> anyhow::Result<PathBuf> {
    let dir = metadata()?.target_directory.into_std_path_buf();
    let path = dir.join(name);
    // Skip needless writes, because cargo queries the compiler again whenever this file changes.
    if fs::read_to_string(&path).is_ok_and(|text| text == script) {
        return Ok(path);
    }
    fs::create_dir_all(&dir)?;
    let file = tempfile::NamedTempFile::new_in(dir)?;
    fs::write(file.path(), script)?;
    fs::set_permissions(file.path(), fs::Permissions::from_mode(0o755))?;
    file.persist(&path)
        .with_context(|| format!("failed to write {}", path.display()))?;
    Ok(path)
}

/// Returns cargo's output directory for `profile`.
pub fn output_dir(profile: &str) -> anyhow::Result<PathBuf> {
    let dir = metadata()?.target_directory.into_std_path_buf();
    Ok(dir.join(if profile == TEST_PROFILE {
        "debug"
    } else {
        profile
    }))
}

/// Runs a `cargo` build command with its progress visible, and returns the artifacts. `what`
/// describes them in the progress and error messages.
pub fn artifacts(mut command: Command, what: &str) -> anyhow::Result<Vec<Artifact>> {
    command.arg("--message-format=json-render-diagnostics");
    let label = describe(&command);
    let output = progress::hidden(|| {
        eprintln!("compiling {what}");
        command.stderr(Stdio::inherit()).output()
    })
    .context("failed to start cargo")?;
    ensure!(
        output.status.success(),
        "failed to compile {what}: `{label}` failed"
    );
    let mut artifacts = Vec::new();
    for message in Message::parse_stream(output.stdout.as_slice()) {
        if let Message::CompilerArtifact(artifact) = message? {
            artifacts.push(artifact);
        }
    }
    Ok(artifacts)
}

/// Returns the sorted paths that match `patterns`, among files that git tracks or does not ignore.
pub fn files(patterns: &[&str]) -> anyhow::Result<Vec<String>> {
    let mut git = Command::new("git");
    git.args([
        "ls-files",
        "--cached",
        "--others",
        "--exclude-standard",
        "--",
    ])
    .args(patterns)
    .current_dir(root());
    let mut files: Vec<String> = process::output(git)?.lines().map(str::to_owned).collect();
    files.sort();
    files.dedup();
    Ok(files)
}

/// Returns the path and contents of each matching file, skipping deleted and binary files.
pub fn texts(patterns: &[&str]) -> anyhow::Result<Vec<(String, String)>> {
    let text = |file: String| Some((file.clone(), fs::read_to_string(root().join(file)).ok()?));
    Ok(files(patterns)?.into_iter().filter_map(text).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The script knows a test binary by its directory, which Cargo may change.
    #[test]
    fn runner_raises_the_open_file_limit_of_test_binaries() {
        let probe = std::env::current_exe().unwrap().with_file_name("sh");
        let script = r#"ln -sf /bin/sh "$1" && ulimit -S -n 256 &&
            .cargo/runner.sh "$1" -c 'echo "$(ulimit -S -n) $RUST_TEST_THREADS"'"#;
        let mut shell = Command::new("sh");
        shell.args(["-c", script, "sh"]).arg(probe);
        shell.current_dir(root()).env_remove("RUST_TEST_THREADS");
        let printed = process::output(shell).unwrap();
        assert!(matches!(printed.trim(), "4096" | "256 4"), "{printed}");
    }
}
