//! Collects the licence texts that must accompany the published binaries.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use cargo_metadata::{DependencyKind, Metadata, MetadataCommand, Package};

use crate::process;
use crate::workspace::{cargo, root};

/// The packages whose binaries are published.
const SHIPPED: [&str; 3] = ["dmq-node", "dmq-ctl", "dmq-operator"];

/// How the names of licence files start, in upper case.
const PREFIXES: [&str; 5] = ["LICENSE", "LICENCE", "COPYING", "COPYRIGHT", "NOTICE"];

/// Where Debian and Ubuntu keep the licence of glibc.
const LGPL: &str = "/usr/share/common-licenses/LGPL-2.1";

const INTRODUCTION: &str = "\
The binaries of DMQ Metadata contain the Rust standard library (MIT OR Apache-2.0), and each
contains some of the crates listed below. The source of every crate is available at
https://crates.io. The licence files that the crates provide follow the list.

The binaries in the container images are also linked statically with the GNU C Library of Debian 12
(LGPL-2.1-or-later), whose source is available at https://sources.debian.org/src/glibc. To link them
with another version, run `cargo build-static` in the source of DMQ Metadata.
";

/// Returns the name and contents of each file that goes into every archive and image.
pub(super) fn files() -> anyhow::Result<Vec<(&'static str, String)>> {
    Ok(vec![
        ("LICENSE", read(&root().join("LICENSE"))?),
        ("THIRD-PARTY-LICENSES", third_party()?),
    ])
}

/// Lists the dependencies, and then each distinct licence text under the files that contain it.
fn third_party() -> anyhow::Result<String> {
    let mut lines = vec![INTRODUCTION.to_owned()];
    let glibc = (read(Path::new(LGPL))?, vec!["GNU C Library".to_owned()]);
    let mut texts = BTreeMap::from([glibc]);
    let metadata = metadata()?;
    for package in dependencies(&metadata)? {
        let name = format!("{} {}", package.name, package.version);
        let licence = package.license.as_deref().unwrap_or("see its files");
        lines.push(format!("{name}: {licence}"));
        // Some crates have no licence file, so this is their only attribution.
        lines.extend(package.authors.iter().map(|it| format!("    by {it}")));
        let dir = package.manifest_path.as_std_path().with_file_name("");
        for file in licence_files(&dir)? {
            let origin = format!("{name}: {}", file.strip_prefix(&dir)?.display());
            texts.entry(read(&file)?).or_default().push(origin);
        }
    }
    let rule = "=".repeat(100);
    for (text, origins) in texts {
        lines.push(format!("\n{rule}\n{}\n{rule}\n{text}", origins.join("\n")));
    }
    Ok(lines.join("\n"))
}

fn metadata() -> anyhow::Result<Metadata> {
    let mut command = cargo(&["metadata", "--format-version=1", "--locked"]);
    // The allocator of the release binaries is behind a feature.
    command.arg("--all-features");
    command.arg("--filter-platform=x86_64-unknown-linux-gnu");
    command.arg("--filter-platform=aarch64-unknown-linux-gnu");
    Ok(MetadataCommand::parse(process::output(command)?)?)
}

/// Returns the third-party crates that the shipped packages depend on, apart from development and
/// build dependencies. Cargo unifies features across the workspace, so a few are never linked.
fn dependencies(metadata: &Metadata) -> anyhow::Result<Vec<&Package>> {
    let graph = metadata.resolve.as_ref();
    let graph = graph.context("cargo metadata returned no dependency graph")?;
    let members = metadata.workspace_packages().into_iter();
    let shipped = members.filter(|package| SHIPPED.contains(&package.name.as_str()));
    let mut pending: Vec<_> = shipped.map(|package| &package.id).collect();
    let mut found = BTreeSet::new();
    while let Some(id) = pending.pop() {
        for dependency in &graph[id].deps {
            let mut kinds = dependency.dep_kinds.iter();
            if kinds.any(|it| it.kind == DependencyKind::Normal) && found.insert(&dependency.pkg) {
                pending.push(&dependency.pkg);
            }
        }
    }
    let packages = found.into_iter().map(|id| &metadata[id]);
    Ok(packages.filter(|it| it.source.is_some()).collect())
}

/// Searches subdirectories too, because bundled C libraries have their own licences.
fn licence_files(dir: &Path) -> anyhow::Result<BTreeSet<PathBuf>> {
    let mut found = BTreeSet::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_uppercase();
        if entry.file_type()?.is_dir() {
            found.extend(licence_files(&entry.path())?);
        } else if PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            found.insert(entry.path());
        }
    }
    Ok(found)
}

fn read(file: &Path) -> anyhow::Result<String> {
    let bytes = fs::read(file).with_context(|| format!("failed to read {}", file.display()))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
