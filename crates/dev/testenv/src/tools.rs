//! Installs Helm and the tools for lint, the manual's website and the `interop` and release tests,
//! and keeps them in the cache directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};

use crate::go::go;
use crate::workspace::{cache, cargo};
use crate::{apt, conda, process};

// A tool that conda-forge has is pinned to the newest version there.
const ACTIONLINT: &str = "1.7.12";
const CARGO_DENY: &str = "0.19.0";
const HELM: &str = "4.2.0";
const HELM_3: &str = "3.19.0";
const KIND: &str = "0.30.0";
const MDBOOK: &str = "0.5.2";
const MDBOOK_MERMAID: &str = "0.17.0";
const OPENAPI_PYTHON_CLIENT: &str = "0.29.1";

const PREFIX: &str = "prefix";
/// Shows that [`PREFIX`] is complete, because a conda environment cannot be moved into place.
const MARKER: &str = "installed";

/// Returns the path of `actionlint`, which comes from conda-forge or is built with Go.
pub fn actionlint() -> anyhow::Result<PathBuf> {
    from_conda_or_source("actionlint", ACTIONLINT, |prefix| {
        let package = "github.com/rhysd/actionlint/cmd/actionlint";
        go_install(prefix, package, ACTIONLINT)
    })
}

/// Returns the path of `cargo-deny`, which comes from conda-forge or is built with Cargo.
pub fn cargo_deny() -> anyhow::Result<PathBuf> {
    from_conda_or_cargo("cargo-deny", CARGO_DENY)
}

/// Returns the path of Helm 4, which comes from conda-forge or is built with Go.
pub fn helm() -> anyhow::Result<PathBuf> {
    provide("helm", HELM, |prefix| {
        install_helm(prefix, "helm.sh/helm/v4", HELM)
    })
}

/// Returns the path of Helm 4 if it is already in the cache.
pub fn installed_helm() -> Option<PathBuf> {
    let dir = directory("helm", HELM).ok()?;
    let is_installed = dir.join(MARKER).is_file();
    is_installed.then(|| dir.join(PREFIX).join("bin/helm"))
}

/// Returns the path of Helm 3, which is named `helm3` so that both versions can be on `PATH`.
pub(crate) fn helm3() -> anyhow::Result<PathBuf> {
    provide("helm3", HELM_3, |prefix| {
        install_helm(prefix, "helm.sh/helm/v3", HELM_3)?;
        let bin = prefix.join("bin");
        Ok(fs::rename(bin.join("helm"), bin.join("helm3"))?)
    })
}

fn install_helm(prefix: &Path, module: &str, version: &str) -> anyhow::Result<()> {
    install_or_build(prefix, "kubernetes-helm", version, |prefix| {
        go_install(prefix, &format!("{module}/cmd/helm"), version)
    })
}

/// Returns the path of `mdbook`, which comes from conda-forge or is built with Cargo.
pub fn mdbook() -> anyhow::Result<PathBuf> {
    from_conda_or_cargo("mdbook", MDBOOK)
}

/// Returns the path of mdBook's plugin for diagrams, which is installed like [`mdbook`].
pub fn mdbook_mermaid() -> anyhow::Result<PathBuf> {
    from_conda_or_cargo("mdbook-mermaid", MDBOOK_MERMAID)
}

/// Adds the standard library of `target` to the Rust toolchain, unless it is already there.
pub fn add_rust_target(target: &str) -> anyhow::Result<()> {
    let mut print = Command::new("rustc");
    print.args(["--print=target-libdir", "--target", target]);
    let library = PathBuf::from(process::output(print)?.trim_end());
    if !library.is_dir() {
        let mut add = Command::new("rustup");
        add.args(["target", "add", target]);
        process::run(add)?;
    }
    // `rustup` may be installed without managing this `rustc`.
    ensure!(library.is_dir(), "`rustc` has no library for {target}");
    Ok(())
}

/// Returns the path of an OCI registry server. Its Debian package is only unpacked, because
/// installing it would enable a service that listens on every interface.
pub fn registry() -> anyhow::Result<PathBuf> {
    provide("docker-registry", "debian", |prefix| {
        apt::update()?;
        let script = "apt-get download -qq docker-registry && dpkg-deb --extract ./*.deb . && \
                      mv usr/bin bin";
        let mut unpack = Command::new("sh");
        unpack.args(["-c", script]).current_dir(prefix);
        process::run(unpack)
    })
}

/// Returns the path of `pgbouncer`, which is the host's own or else Debian's.
pub fn pgbouncer() -> anyhow::Result<PathBuf> {
    apt::provide(&[("pgbouncer", "pgbouncer")])?;
    let directory = apt::find("pgbouncer").context("`pgbouncer` not found")?;
    Ok(directory.join("pgbouncer"))
}

/// Returns the path of `openapi-python-client`. The `python` beside it can run what it generates.
pub fn openapi_python_client() -> anyhow::Result<PathBuf> {
    provide("openapi-python-client", OPENAPI_PYTHON_CLIENT, |prefix| {
        let mut venv = Command::new("python3");
        venv.args(["-m", "venv"]).arg(prefix);
        process::run(venv).context("this requires Python 3.15, with `venv`")?;
        let mut install = Command::new(prefix.join("bin/pip"));
        install.args(["install", "--quiet", "--only-binary=:all:"]);
        install.arg(format!("openapi-python-client=={OPENAPI_PYTHON_CLIENT}"));
        process::step("installing openapi-python-client", install)
    })
}

/// Returns the path of `kind`, which is built with Go.
pub(crate) fn kind() -> anyhow::Result<PathBuf> {
    provide("kind", KIND, |prefix| {
        go_install(prefix, "sigs.k8s.io/kind", KIND)
    })
}

/// Returns the path of a `dockerd` for kind, which has its client and containerd beside it. Debian
/// 12's cannot start a privileged container on a host that lacks a capability, as sandboxes do.
pub(crate) fn dockerd() -> anyhow::Result<PathBuf> {
    provide("dockerd", "trixie", |prefix| {
        apt::update()?;
        let mut unpack = Command::new("sh");
        unpack
            .args(["-c", include_str!("docker.sh")])
            .current_dir(prefix);
        process::step("unpacking Debian 13's Docker", unpack)
    })
}

fn go_install(prefix: &Path, package: &str, version: &str) -> anyhow::Result<()> {
    let mut install = Command::new(go(prefix)?);
    install.arg("install").arg(format!("{package}@v{version}"));
    install.env("GOBIN", prefix.join("bin"));
    process::run(install)
}

fn from_conda_or_cargo(name: &str, version: &str) -> anyhow::Result<PathBuf> {
    from_conda_or_source(name, version, |prefix| {
        // The workspace's target directory may be locked by another build.
        let target = tempfile::tempdir_in(prefix)?;
        let mut install = cargo(&["install", "--locked", name, "--version", version]);
        install.arg("--root").arg(prefix);
        install.arg("--target-dir").arg(target.path());
        process::run(install)
    })
}

fn from_conda_or_source(
    name: &str,
    version: &str,
    build: impl FnOnce(&Path) -> anyhow::Result<()>,
) -> anyhow::Result<PathBuf> {
    provide(name, version, |prefix| {
        install_or_build(prefix, name, version, build)
    })
}

fn install_or_build(
    prefix: &Path,
    package: &str,
    version: &str,
    build: impl FnOnce(&Path) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    conda::install(prefix, &[&format!("{package}={version}")]).or_else(|error| {
        process::say(&format!(
            "conda-forge is unavailable, building {package} from source instead: {error:#}"
        ));
        empty(prefix)?;
        build(prefix)
    })
}

/// Returns the path of a tool. If it is not cached, `install` must put it into `bin` under the
/// empty directory that it is given.
pub(crate) fn provide(
    name: &str,
    version: &str,
    install: impl FnOnce(&Path) -> anyhow::Result<()>,
) -> anyhow::Result<PathBuf> {
    let prefix = install_once(&directory(name, version)?, install);
    let prefix = prefix.with_context(|| format!("failed to install {name}"))?;
    Ok(prefix.join("bin").join(name))
}

fn directory(name: &str, version: &str) -> anyhow::Result<PathBuf> {
    Ok(cache()?.join("tools").join(format!("{name}-{version}")))
}

pub(crate) fn install_once(
    dir: &Path,
    install: impl FnOnce(&Path) -> anyhow::Result<()>,
) -> anyhow::Result<PathBuf> {
    fs::create_dir_all(dir)?;
    // Another process may be installing the same tool.
    let lock = fs::File::open(dir)?;
    lock.lock()?;
    let (prefix, marker) = (dir.join(PREFIX), dir.join(MARKER));
    if !marker.is_file() {
        empty(&prefix)?;
        install(&prefix)?;
        fs::write(marker, "")?;
    }
    Ok(prefix)
}

fn empty(dir: &Path) -> std::io::Result<()> {
    if dir.exists() {
        fs::remove_dir_all(dir)?;
    }
    fs::create_dir(dir)
}

#[cfg(test)]
mod tests {
    use anyhow::bail;

    use super::*;

    #[test]
    fn failed_installation_is_redone_and_a_complete_one_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let failed = install_once(dir.path(), |prefix| {
            fs::write(prefix.join("partial"), "")?;
            bail!("interrupted")
        });
        assert!(failed.is_err());
        let install = |prefix: &Path| anyhow::Ok(fs::write(prefix.join("tool"), "")?);
        let prefix = install_once(dir.path(), install).unwrap();
        assert!(!prefix.join("partial").exists());
        let again = install_once(dir.path(), |_| bail!("installed twice")).unwrap();
        assert!(again.join("tool").is_file());
    }
}
