//! Assembles everything that a release publishes, from binaries that are already built.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use dmq_testenv::tools;

use super::binaries::{ARCHITECTURES, Linking, STANDALONE, path, verify_all};
use super::{ASSETS, CHARTS, CHECKSUMS, IMAGES, LAYOUTS, VERSION, licences, versions};
use crate::image::{Platform, write_layout};
use crate::process::{self, say};
use crate::workspace;

pub(super) fn package(binaries: &Path, output: &Path) -> anyhow::Result<()> {
    // Files left over from another run would be published too.
    ensure!(
        !output.exists(),
        "{} already exists; delete it, or choose another --output",
        output.display()
    );
    versions::check_files()?;
    for (architecture, _) in ARCHITECTURES {
        verify_all(binaries, architecture)?;
    }
    let licences = licences::files()?;
    let helm = tools::helm()?;
    let assets = std::path::absolute(output)?.join(ASSETS);
    fs::create_dir_all(&assets)
        .with_context(|| format!("failed to create {}", assets.display()))?;
    for (name, contents) in IMAGES {
        let layout = output.join(LAYOUTS).join(name);
        let platforms = platforms(binaries, contents)?;
        write_layout(&layout, name, VERSION, &platforms, &licences)?;
    }
    for (architecture, _) in ARCHITECTURES {
        archive(binaries, architecture, &licences, &assets)?;
    }
    charts(&helm, &assets)?;
    let manifest = workspace::root().join("manifests/install.yaml");
    fs::copy(manifest, assets.join("install.yaml"))?;
    // Written last, so that `dist push` can tell that the release is complete.
    checksums(&assets)?;
    say(&format!("packaged {VERSION} in {}", output.display()));
    Ok(())
}

fn platforms(binaries: &Path, contents: &[&'static str]) -> anyhow::Result<Vec<Platform>> {
    let mut platforms = Vec::new();
    for (architecture, _) in ARCHITECTURES {
        let mut files = Vec::new();
        for &file in contents {
            let binary = fs::read(path(binaries, architecture, Linking::Static, file))?;
            files.push((file, binary));
        }
        platforms.push(Platform {
            architecture,
            binaries: files,
        });
    }
    Ok(platforms)
}

fn archive(
    binaries: &Path,
    architecture: &str,
    licences: &[(&str, String)],
    assets: &Path,
) -> anyhow::Result<()> {
    let name = format!("dmq-metadata-{VERSION}-linux-{architecture}");
    let staging = tempfile::tempdir()?;
    let dir = staging.path().join(&name);
    fs::create_dir(&dir)?;
    for (file, text) in licences {
        fs::write(dir.join(file), text)?;
    }
    for file in STANDALONE {
        let copy = dir.join(file);
        fs::copy(path(binaries, architecture, Linking::Dynamic, file), &copy)?;
        // Files lose their permissions when they are passed between jobs of a workflow.
        fs::set_permissions(copy, fs::Permissions::from_mode(0o755))?;
    }
    let mut tar = Command::new("tar");
    tar.args(["--create", "--gzip", "--sort=name", "--mode=u=rwX,go=rX"]);
    tar.args(["--owner=0", "--group=0", "--numeric-owner", "--file"]);
    tar.arg(assets.join(format!("{name}.tar.gz"))).arg(&name);
    tar.current_dir(staging.path());
    process::run(tar)
}

fn charts(helm: &Path, assets: &Path) -> anyhow::Result<()> {
    let mut package = Command::new(helm);
    package.args(["package", "--destination"]).arg(assets);
    package.args(CHARTS);
    package.current_dir(workspace::root().join("charts"));
    process::run(package)
}

fn checksums(assets: &Path) -> anyhow::Result<()> {
    let mut names = Vec::new();
    for entry in fs::read_dir(assets)? {
        names.push(entry?.file_name());
    }
    names.sort();
    let mut sha256sum = Command::new("sha256sum");
    sha256sum.args(names).current_dir(assets);
    let sums = process::output(sha256sum)?;
    Ok(fs::write(assets.join(CHECKSUMS), sums)?)
}
