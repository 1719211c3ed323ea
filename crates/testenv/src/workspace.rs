//! Where the checkout is, which packages it has, and how `cargo` is called in it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use cargo_metadata::{Artifact, Message, Metadata, MetadataCommand, Package};

use crate::process::{self, describe};
use crate::progress;

/// The profile of every test build, so that dependencies are compiled once: optimised, with assertions.
pub const TEST_PROFILE: &str = "dev";

/// The server's binary and the package that builds it.
pub const SERVER_BINARY: &str = "dmq-metadata";

/// The root of the checkout in which the command was called, wherever this program was compiled.
pub fn root() -> PathBuf {
    let here = std::env::current_dir().unwrap_or_default();
    let is_root = |folder: &&Path| folder.join("Cargo.lock").is_file();
    here.ancestors()
        .find(is_root)
        .unwrap_or(&here)
        .to_path_buf()
}

/// The folder for what is worth keeping between runs: `$DMQ_CACHE_DIR`, or `~/.cache/dmq-metadata`.
pub fn cache() -> anyhow::Result<PathBuf> {
    if let Some(folder) = std::env::var_os("DMQ_CACHE_DIR").filter(|value| !value.is_empty()) {
        return std::path::absolute(folder).context("DMQ_CACHE_DIR is not a path");
    }
    let home = std::env::var_os("HOME").context("neither DMQ_CACHE_DIR nor HOME is set")?;
    Ok(PathBuf::from(home).join(".cache/dmq-metadata"))
}

/// Whether this runs in CI, where a suite that cannot run is a failure.
pub fn in_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| value == "true" || value == "1")
}

/// A `cargo` command in the root of the checkout. It does not get what `cargo run` told this program about its package: build
/// scripts of dependencies read that, and would run again after every change of it.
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

/// The members of the workspace with their dependencies, without the dependencies of others.
pub fn metadata() -> anyhow::Result<Metadata> {
    MetadataCommand::new()
        .current_dir(root())
        .exec()
        .context("cargo metadata failed")
}

/// The folder name of a member: `crates/raft` is `raft`, `tests` is `tests`.
pub fn folder(package: &Package) -> &str {
    package
        .manifest_path
        .parent()
        .and_then(|folder| folder.file_name())
        .unwrap_or_default()
}

/// Builds programs in `profile` and returns the folder that has them.
pub fn build(profile: &str, programs: &[&str]) -> anyhow::Result<PathBuf> {
    process::run(build_command(profile, programs))?;
    programs_of(profile)
}

/// `cargo build` with the features of a build of the tests, so that every crate is compiled once.
pub fn build_command(profile: &str, programs: &[&str]) -> Command {
    let mut command = cargo(&["build", "--workspace", "--profile", profile]);
    command.args(programs.iter().flat_map(|program| ["--bin", program]));
    if profile == TEST_PROFILE {
        // Cargo counts the features of dev-dependencies only if it builds a test or an example too.
        command.arg("--example=messages");
    }
    command
}

/// Builds the server and `dmqctl` in the tests' profile, and returns the path of the server.
pub fn build_server() -> anyhow::Result<PathBuf> {
    Ok(build(TEST_PROFILE, &[SERVER_BINARY, "dmqctl"])?.join(SERVER_BINARY))
}

/// Builds binaries as the Dockerfile does, and returns the path of each by name. `arguments` may
/// select some of them.
pub fn build_static(arguments: &[&str]) -> anyhow::Result<BTreeMap<String, PathBuf>> {
    let mut command = cargo(&["build-static"]);
    // These variables would replace the alias's flag for static linking.
    command
        .args(arguments)
        .env_remove("RUSTFLAGS")
        .env_remove("CARGO_ENCODED_RUSTFLAGS");
    let built = artifacts(command, "the release binaries")?.into_iter();
    let binaries = built.filter_map(|it| Some((it.target.name, it.executable?.into())));
    Ok(binaries.collect())
}

/// Keeps the build of the images away from the tests' programs while the returned file is open. That build deletes them and links
/// them again.
pub fn hold_programs() -> anyhow::Result<File> {
    let folder = programs_of(TEST_PROFILE)?;
    fs::create_dir_all(&folder)?;
    let turn = File::open(folder)?;
    turn.lock()?;
    Ok(turn)
}

/// Writes a script that cargo calls instead of the compiler. The script lies in the build folder, because another path
/// would make cargo compile again.
pub fn write_wrapper(name: &str, script: &str) -> anyhow::Result<PathBuf> {
    let folder = metadata()?.target_directory.into_std_path_buf();
    let path = folder.join(name);
    // After every change of this file, cargo asks the compiler again for its version.
    if fs::read_to_string(&path).is_ok_and(|text| text == script) {
        return Ok(path);
    }
    fs::create_dir_all(&folder)?;
    let file = tempfile::NamedTempFile::new_in(folder)?;
    fs::write(file.path(), script)?;
    fs::set_permissions(file.path(), fs::Permissions::from_mode(0o755))?;
    file.persist(&path)
        .with_context(|| format!("cannot write {}", path.display()))?;
    Ok(path)
}

/// The folder in which `cargo` puts the programs of a profile.
pub fn programs_of(profile: &str) -> anyhow::Result<PathBuf> {
    let folder = metadata()?.target_directory.into_std_path_buf();
    Ok(folder.join(if profile == "dev" { "debug" } else { profile }))
}

/// Runs a `cargo` command that builds, shows its progress, and returns what it built. `what` names that in the error.
pub fn artifacts(mut command: Command, what: &str) -> anyhow::Result<Vec<Artifact>> {
    command.arg("--message-format=json-render-diagnostics");
    let output = progress::hidden(|| {
        eprintln!("$ {}", describe(&command));
        command.stderr(Stdio::inherit()).output()
    })
    .context("cannot start cargo")?;
    ensure!(output.status.success(), "{what} do not compile");
    let mut artifacts = Vec::new();
    for message in Message::parse_stream(output.stdout.as_slice()) {
        if let Message::CompilerArtifact(artifact) = message? {
            artifacts.push(artifact);
        }
    }
    Ok(artifacts)
}

/// The files of the checkout that git has or would add and that match the patterns, by path.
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

/// The files that match, with their texts. Deleted files and binary files are left out.
pub fn texts(patterns: &[&str]) -> anyhow::Result<Vec<(String, String)>> {
    let text = |file: String| Some((file.clone(), fs::read_to_string(root().join(file)).ok()?));
    Ok(files(patterns)?.into_iter().filter_map(text).collect())
}
