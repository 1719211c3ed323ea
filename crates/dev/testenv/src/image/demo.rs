//! Builds only what the `demo` command needs, in the profile that compiles fastest.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use anyhow::Context as _;

use super::docker::docker;
use super::product::{CTL, NODE, OPERATOR, PAUSE};
use super::store::{Archive, Store};
use super::{binaries, postgres};
use crate::process;
use crate::workspace::{artifacts, cargo, root};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The images and the `kubectl` plugin of the demo.
pub(crate) struct DemoBuild {
    pub(crate) node: Archive,
    pub(crate) operator: Archive,
    /// The `dmqctl` binary for this host.
    pub(crate) plugin: Vec<u8>,
    stand_ins: Vec<Archive>,
}

impl DemoBuild {
    pub(crate) fn archives(&self) -> Vec<Archive> {
        let ours = [&self.node, &self.operator].into_iter();
        ours.chain(&self.stand_ins).cloned().collect()
    }
}

/// Builds the demo. A cluster that `is_offline` also gets stand-ins for the images that it would
/// pull, which requires a host that links statically.
pub(crate) fn for_demo(is_offline: bool) -> anyhow::Result<DemoBuild> {
    let store = Store::open()?;
    let mut names = vec![NODE.binary, OPERATOR.binary, CTL];
    let mut stand_ins = Vec::new();
    if is_offline {
        names.push(PAUSE.binary);
        stand_ins.push(postgres::archive(&store)?);
    }
    let (plugin, built) = if is_offline || binaries::links_statically() {
        let built = binaries::build(&names)?;
        (built[CTL].clone(), built)
    } else {
        process::say("this host cannot link static Linux binaries, so Docker compiles the images");
        let built = build_in_docker()?;
        (build_plugin()?, built)
    };
    if is_offline {
        stand_ins.push(PAUSE.write_built(&store, VERSION, &built)?);
    }
    Ok(DemoBuild {
        node: NODE.write_built(&store, VERSION, &built)?,
        operator: OPERATOR.write_built(&store, VERSION, &built)?,
        plugin,
        stand_ins,
    })
}

/// Runs the Dockerfile's quick build, and returns the binaries by name. Building under the chart's
/// image names instead would replace the user's production images in Docker.
fn build_in_docker() -> anyhow::Result<BTreeMap<String, Vec<u8>>> {
    let dir = tempfile::tempdir()?;
    let mut binaries = BTreeMap::new();
    for names in [&[NODE.binary, CTL][..], &[OPERATOR.binary]] {
        let target = names[0];
        let tag = format!("{target}:demo");
        let mut build = Command::new("docker");
        build
            .args(["build", "--build-arg", "PROFILE=quick"])
            .args(["--target", target, "--tag", &tag, "."])
            .current_dir(root());
        process::run(build)?;
        let created = docker(&["create", &tag])?;
        let container = created.trim();
        let copied = names.iter().try_for_each(|&name| {
            let (from, to) = (format!("{container}:/{name}"), dir.path().join(name));
            docker(&["cp", &from, &to.to_string_lossy()])?;
            binaries.insert(name.to_owned(), fs::read(to)?);
            anyhow::Ok(())
        });
        docker(&["rm", container])?;
        copied?;
    }
    Ok(binaries)
}

/// Selects the binary and not its package, which shares the build with `cargo run`.
fn build_plugin() -> anyhow::Result<Vec<u8>> {
    let command = cargo(&["build", "--bin", CTL]);
    let built = artifacts(command, "`kubectl dmq`")?;
    let path = built.into_iter().find_map(|it| it.executable);
    Ok(fs::read(path.context("cargo did not build dmqctl")?)?)
}
