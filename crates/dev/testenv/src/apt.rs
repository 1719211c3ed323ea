//! Locates binaries on the host, and installs Debian packages if the user has permission.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, anyhow, bail, ensure};

use crate::process;

/// Returns `PATH` followed by Debian's system directories, which a user's `PATH` may omit.
pub fn search_path() -> Vec<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let usual = ["/usr/sbin", "/usr/bin", "/sbin", "/bin"].map(PathBuf::from);
    std::env::split_paths(&path).chain(usual).collect()
}

/// Returns the directory that contains the given binary.
pub fn find(binary: &str) -> Option<PathBuf> {
    let mut dirs = search_path().into_iter();
    dirs.find(|dir| dir.join(binary).is_file())
}

/// Takes `(binary, package)` pairs, and installs the package of each missing binary.
pub fn provide(binaries: &[(&str, &str)]) -> anyhow::Result<()> {
    let missing = || binaries.iter().filter(|(binary, _)| find(binary).is_none());
    let mut packages: Vec<&str> = missing().map(|(_, package)| *package).collect();
    packages.dedup();
    if packages.is_empty() {
        return Ok(());
    }
    install(&packages).with_context(|| format!("failed to install {}", packages.join(", ")))?;
    match missing().next() {
        Some((binary, package)) => bail!("`{binary}` not found after installing `{package}`"),
        None => Ok(()),
    }
}

/// Installs `packages` non-interactively.
pub fn install(packages: &[&str]) -> anyhow::Result<()> {
    update()?;
    let options = ["install", "-y", "-qq", "--no-install-recommends"];
    let title = format!("installing {}", packages.join(", "));
    apt_get(&title, &[&options, packages].concat())
}

/// Updates the package lists.
pub fn update() -> anyhow::Result<()> {
    apt_get("updating the package lists", &["update", "-qq"])
}

/// Returns the directory of the PostgreSQL server binaries, installing them if necessary.
pub fn postgres() -> anyhow::Result<PathBuf> {
    if let Some(dir) = find_postgres() {
        return Ok(dir);
    }
    // By default, Debian's package creates and starts a server. Disable that; the tests start their
    // own.
    let script = "f=/etc/postgresql-common/createcluster.conf; mkdir -p ${f%/*}; \
                  [ -e $f ] || echo 'create_main_cluster = false' > $f";
    run_as_root("configuring PostgreSQL", &["sh", "-c", script])?;
    install(&["postgresql"])?;
    find_postgres().ok_or_else(|| anyhow!("`initdb` not found after installing `postgresql`"))
}

/// Returns the newest `/usr/lib/postgresql/<major>/bin`, or else the directory of any `initdb` on
/// the search path.
fn find_postgres() -> Option<PathBuf> {
    let versions = std::fs::read_dir("/usr/lib/postgresql")
        .into_iter()
        .flatten();
    let majors = versions.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    let dir = |major: u32| {
        Path::new("/usr/lib/postgresql")
            .join(major.to_string())
            .join("bin")
    };
    let newest = majors
        .filter(|major| dir(*major).join("initdb").is_file())
        .max();
    newest.map(dir).or_else(|| find("initdb"))
}

/// Runs `apt-get` as root. `RUNLEVEL=1` stops packages from starting their services.
fn apt_get(title: &str, arguments: &[&str]) -> anyhow::Result<()> {
    let words = [
        "env",
        "DEBIAN_FRONTEND=noninteractive",
        "RUNLEVEL=1",
        "apt-get",
    ];
    run_as_root(title, &[&words, arguments].concat())
}

fn run_as_root(title: &str, words: &[&str]) -> anyhow::Result<()> {
    ensure!(find("apt-get").is_some(), "apt-get not found");
    let is_root = rustix::process::geteuid().is_root();
    let prefix: &[&str] = if is_root { &[] } else { &["sudo", "-n"] };
    let words = [prefix, words].concat();
    let mut command = Command::new(words[0]);
    command.args(&words[1..]);
    let done = process::step(title, command);
    if is_root {
        return done;
    }
    done.context("installing packages requires root or passwordless sudo")
}
