//! Finds programs on this machine, and installs Debian packages where this user may.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, anyhow, bail, ensure};

use crate::process;

/// `PATH`, and behind it the folders of Debian's programs, which a user's `PATH` may lack.
pub fn search_path() -> Vec<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let usual = ["/usr/sbin", "/usr/bin", "/sbin", "/bin"].map(PathBuf::from);
    std::env::split_paths(&path).chain(usual).collect()
}

/// The folder that holds `program`.
pub fn find(program: &str) -> Option<PathBuf> {
    let mut folders = search_path().into_iter();
    folders.find(|folder| folder.join(program).is_file())
}

/// Installs the packages of those programs that are missing. Each program comes with the package that has it.
pub fn provide(programs: &[(&str, &str)]) -> anyhow::Result<()> {
    let missing = || {
        programs
            .iter()
            .filter(|(program, _)| find(program).is_none())
    };
    let mut packages: Vec<&str> = missing().map(|(_, package)| *package).collect();
    packages.dedup();
    if packages.is_empty() {
        return Ok(());
    }
    install(&packages).with_context(|| format!("no {}", packages.join(", ")))?;
    match missing().next() {
        Some((program, package)) => bail!("`{package}` is installed, but there is no `{program}`"),
        None => Ok(()),
    }
}

/// Installs `packages` without questions. Fails with the reason where that is not possible.
pub fn install(packages: &[&str]) -> anyhow::Result<()> {
    update()?;
    let options = ["install", "-y", "-qq", "--no-install-recommends"];
    apt_get(&[&options, packages].concat())
}

/// Brings the package lists up to date.
pub fn update() -> anyhow::Result<()> {
    apt_get(&["update", "-qq"])
}

/// The folder of PostgreSQL's server programs, which are installed first if they are missing.
pub fn postgres() -> anyhow::Result<PathBuf> {
    if let Some(folder) = find_postgres() {
        return Ok(folder);
    }
    // Debian's package creates and starts a server of its own unless it is told not to. The tests start theirs.
    let script = "f=/etc/postgresql-common/createcluster.conf; mkdir -p ${f%/*}; \
                  [ -e $f ] || echo 'create_main_cluster = false' > $f";
    run_as_root(&["sh", "-c", script])?;
    install(&["postgresql"])?;
    find_postgres().ok_or_else(|| anyhow!("`postgresql` is installed, but there is no `initdb`"))
}

/// The newest `/usr/lib/postgresql/<major>/bin`, or the folder of an `initdb` elsewhere.
fn find_postgres() -> Option<PathBuf> {
    let versions = std::fs::read_dir("/usr/lib/postgresql")
        .into_iter()
        .flatten();
    let majors = versions.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    let folder = |major: u32| {
        Path::new("/usr/lib/postgresql")
            .join(major.to_string())
            .join("bin")
    };
    let newest = majors
        .filter(|major| folder(*major).join("initdb").is_file())
        .max();
    newest.map(folder).or_else(|| find("initdb"))
}

/// `RUNLEVEL=1` keeps the packages' services from being started.
fn apt_get(arguments: &[&str]) -> anyhow::Result<()> {
    let words = [
        "env",
        "DEBIAN_FRONTEND=noninteractive",
        "RUNLEVEL=1",
        "apt-get",
    ];
    run_as_root(&[&words, arguments].concat())
}

fn run_as_root(words: &[&str]) -> anyhow::Result<()> {
    ensure!(find("apt-get").is_some(), "this machine has no apt-get");
    let is_root = rustix::process::geteuid().is_root();
    let prefix: &[&str] = if is_root { &[] } else { &["sudo", "-n"] };
    let words = [prefix, words].concat();
    let mut command = Command::new(words[0]);
    command.args(&words[1..]);
    let done = process::run(command);
    if is_root {
        return done;
    }
    done.context("only root, or a user of sudo, may install packages")
}
