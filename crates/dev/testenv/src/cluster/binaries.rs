//! Installs and caches the Kubernetes binaries. They come from conda-forge if `micromamba` is
//! available, and are otherwise built from the Go modules in `tests/cluster/go.mod`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

use crate::go::go;
use crate::sha256::hash;
use crate::{conda, process, workspace};

/// A binary's name and the Go package it is built from.
type Binary = (&'static str, &'static str);

/// The components of a local cluster, plus `kubeadm` for kind's node image.
const BINARIES: [Binary; 10] = [
    ("coredns", "github.com/coredns/coredns"),
    ("etcd", "go.etcd.io/etcd/server/v3"),
    ("kube-apiserver", "k8s.io/kubernetes/cmd/kube-apiserver"),
    (
        "kube-controller-manager",
        "k8s.io/kubernetes/cmd/kube-controller-manager",
    ),
    ("kube-proxy", "k8s.io/kubernetes/cmd/kube-proxy"),
    ("kube-scheduler", "k8s.io/kubernetes/cmd/kube-scheduler"),
    ("kubeadm", "k8s.io/kubernetes/cmd/kubeadm"),
    ("kubectl", "k8s.io/kubernetes/cmd/kubectl"),
    ("kubelet", "k8s.io/kubernetes/cmd/kubelet"),
    ("network-policies", "dmq.io/tests/cluster/network-policies"),
];

/// Prebuilt conda-forge packages, which install in seconds rather than minutes. They provide every
/// binary except `etcd` and `network-policies`.
const PACKAGES: [&str; 3] = [
    "kubernetes-server=1.34.3",
    "kubernetes-client=1.34.3",
    "coredns=1.8.4",
];

/// Installs any of the `wanted` binaries that are missing, and returns their directory.
pub(super) fn provide(wanted: &[&str]) -> anyhow::Result<PathBuf> {
    let dir = dir()?;
    let missing = || {
        let absent = |name: &str| wanted.contains(&name) && !dir.join(name).is_file();
        BINARIES.into_iter().filter(move |(name, _)| absent(name))
    };
    if missing().next().is_some() {
        fs::create_dir_all(&dir).with_context(|| format!("failed to create {}", dir.display()))?;
        // Another process may be building the same binaries. Wait for it, then check again.
        let lock = fs::File::open(&dir)?;
        lock.lock()?;
        if let Err(error) = install_packages(&dir) {
            process::say(&format!(
                "conda-forge is unavailable, building with Go instead: {error:#}"
            ));
        }
        let missing: Vec<Binary> = missing().collect();
        if !missing.is_empty() {
            build(&missing, &dir)?;
        }
    }
    Ok(dir)
}

/// Installs all binaries of a local cluster, and returns their directory.
pub(super) fn provide_all() -> anyhow::Result<PathBuf> {
    provide(&BINARIES.map(|(name, _)| name))
}

/// Returns the cache directory, which is keyed by versions, sources and linker flags.
fn dir() -> anyhow::Result<PathBuf> {
    let mut key = link_flags(&read("go.mod")?)? + &PACKAGES.concat();
    for file in [
        "go.sum",
        "network-policies/main.go",
        "network-policies/tables.go",
    ] {
        key += &read(file)?;
    }
    let key = hash(key.as_bytes());
    Ok(workspace::cache()?.join("cluster").join(&key[..16]))
}

fn module() -> PathBuf {
    workspace::root().join("tests/cluster")
}

fn read(name: &str) -> anyhow::Result<String> {
    let file = module().join(name);
    fs::read_to_string(&file).with_context(|| format!("failed to read {}", file.display()))
}

/// Installs [`PACKAGES`] and symlinks their binaries into the cache directory. `kubectl` is linked
/// last, so its link marks a complete installation.
fn install_packages(dir: &Path) -> anyhow::Result<()> {
    if dir.join("kubectl").is_symlink() {
        return Ok(());
    }
    conda::install(&dir.join("conda"), &PACKAGES)?;
    let mut names = BINARIES.map(|(name, _)| name);
    names.sort_by_key(|name| *name == "kubectl");
    for name in names {
        let (binary, link) = (Path::new("conda/bin").join(name), dir.join(name));
        if dir.join(&binary).is_file() {
            let _ = fs::remove_file(&link);
            std::os::unix::fs::symlink(binary, link)?;
        }
    }
    Ok(())
}

/// Builds in a staging directory and then moves the results, so that a killed build leaves no
/// partial binary.
fn build(missing: &[Binary], dir: &Path) -> anyhow::Result<()> {
    let building = dir.join(".building");
    fs::create_dir_all(&building)
        .with_context(|| format!("failed to create {}", building.display()))?;
    let names: Vec<&str> = missing.iter().map(|(name, _)| *name).collect();
    process::say(&format!(
        "missing: {}; a full Kubernetes build takes about 11 minutes on two cores",
        names.join(", ")
    ));
    let mut command = Command::new(go(&module())?);
    command
        .args(["install", "-trimpath", "-buildvcs=false", "-ldflags"])
        .arg(link_flags(&read("go.mod")?)?)
        .args(missing.iter().map(|(_, package)| package))
        .current_dir(module())
        .env("GOFLAGS", "-mod=readonly")
        .env("GOBIN", &building);
    process::step("building the Kubernetes binaries", command).context(
        "failed to build Kubernetes; this needs the Go version in tests/cluster/go.mod, or Go \
         1.21 or newer to download it (https://go.dev/dl)",
    )?;
    for (name, package) in missing {
        fs::rename(building.join(go_name(package)), dir.join(name))?;
    }
    fs::remove_dir_all(&building).context("failed to remove the build directory")
}

/// Returns the binary name that `go install` uses: the last path element that is not a major
/// version.
fn go_name(package: &str) -> &str {
    let package = package.trim_end_matches("/v3");
    package.rsplit('/').next().unwrap_or(package)
}

/// Returns the linker flags, which embed the version that the API server reports.
fn link_flags(modules: &str) -> anyhow::Result<String> {
    let version = version_of(modules, "k8s.io/kubernetes")?;
    Ok(format!(
        "-s -w -X k8s.io/component-base/version.gitVersion={version}"
    ))
}

/// Returns the version of `module` that a `go.mod` requires.
fn version_of<'a>(modules: &'a str, module: &str) -> anyhow::Result<&'a str> {
    let mut versions = modules.lines().filter_map(|line| {
        let mut words = line
            .split_whitespace()
            .skip_while(|word| *word == "require");
        (words.next()? == module).then(|| words.next())?
    });
    let version = versions.find(|version| version.starts_with('v'));
    version.with_context(|| format!("tests/cluster/go.mod does not require {module}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MODULES: &str = "require (\n\tk8s.io/kubernetes v1.34.4 // indirect\n)\n\
        replace k8s.io/api => k8s.io/api v0.34.4\n";

    #[test]
    fn versions_are_read_from_go_mod() {
        assert_eq!(version_of(MODULES, "k8s.io/kubernetes").unwrap(), "v1.34.4");
        assert!(version_of(MODULES, "k8s.io/api").is_err());
        assert_eq!(
            link_flags(MODULES).unwrap(),
            "-s -w -X k8s.io/component-base/version.gitVersion=v1.34.4"
        );
    }

    #[test]
    fn conda_packages_match_go_mod_minor_versions() {
        let modules = read("go.mod").unwrap();
        let version = version_of(&modules, "k8s.io/kubernetes").unwrap();
        let (minor, _) = version[1..].rsplit_once('.').unwrap();
        for package in PACKAGES.iter().filter(|it| it.starts_with("kubernetes-")) {
            assert!(package.contains(&format!("={minor}.")), "{package}");
        }
    }

    #[test]
    fn every_binary_is_a_tool_in_go_mod() {
        let modules = read("go.mod").unwrap();
        for (name, package) in BINARIES {
            assert!(modules.contains(&format!("\t{package}\n")), "{name}");
        }
        assert_eq!(go_name("go.etcd.io/etcd/server/v3"), "server");
        assert_eq!(go_name("k8s.io/kubernetes/cmd/kubectl"), "kubectl");
    }
}
