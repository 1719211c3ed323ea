//! The `images` command, which builds this checkout's container images as archives that a cluster
//! can load without a registry.

mod binaries;
mod debian;
mod demo;
mod docker;
mod dynamic;
mod kafka;
pub(crate) mod kind_node;
mod oci;
mod postgres;
mod product;
mod published;
mod rust;
mod store;

use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::{Context as _, anyhow, ensure};
use serde_json::{Map, Value};

use crate::apt;
use crate::process::say;
pub use binaries::is_static;
pub(crate) use binaries::links_statically;
pub(crate) use demo::for_demo;
pub use oci::architecture;
pub use product::Contents;
pub use published::{Platform, write_layout};
pub use store::Archive;
use store::Store;

/// Builds every image that the tests need, writes those that changed, and returns them sorted by
/// reference.
pub fn all(contents: Contents) -> anyhow::Result<Vec<Archive>> {
    let store = Store::open()?;
    let mut archives = std::thread::scope(|scope| {
        // Overlap the PostgreSQL downloads with compiling our binaries.
        let postgres = scope.spawn(|| postgres::archive(&store));
        let mut archives = product::archives(&store, contents)?;
        let postgres = postgres.join();
        archives.push(postgres.map_err(|_| anyhow!("the PostgreSQL image build panicked"))??);
        anyhow::Ok(archives)
    })?;
    if contents.with_kafka {
        for (reference, version) in kafka::IMAGES {
            archives.push(kafka::archive(&store, reference, version)?);
        }
    }
    archives.sort_by(|a, b| a.reference.cmp(&b.reference));
    Ok(archives)
}

/// Returns the newest previously built archive of each image.
pub(crate) fn kept() -> anyhow::Result<Vec<Archive>> {
    let archives = Store::open()?.newest()?;
    ensure!(
        !archives.is_empty(),
        "no previously built images found: run without `--kept-images`"
    );
    Ok(archives)
}

/// Builds all images and prints their paths.
pub fn list(contents: Contents) -> anyhow::Result<()> {
    for Archive { reference, path } in all(contents)? {
        let size = path.metadata()?.len() / 1024;
        say(&format!(
            "{reference:<45} {size:>6} KiB  {}",
            path.display()
        ));
    }
    Ok(())
}

/// Returns the environment variables for the `image` suite, or an error if it cannot run on this
/// host.
///
/// - `DMQ_TEST_IMAGES`: a JSON object that maps image references to archive paths
/// - `DMQ_TEST_DOCKER`, `DMQ_TEST_DOCKERD`: the paths of the Docker client and daemon
pub fn for_tests(contents: Contents) -> anyhow::Result<Vec<(&'static str, OsString)>> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "starting a Docker daemon with its own root directory requires root"
    );
    apt::provide(&[
        ("dockerd", "docker.io"),
        ("docker", "docker.io"),
        ("ip", "iproute2"),
    ])?;
    let mut images = Map::new();
    for Archive { reference, path } in all(contents)?.into_iter().chain([rust::archive()?]) {
        images.insert(reference, Value::from(path.to_string_lossy()));
    }
    Ok(vec![
        ("DMQ_TEST_IMAGES", Value::Object(images).to_string().into()),
        ("DMQ_TEST_DOCKER", docker("docker")?.into()),
        ("DMQ_TEST_DOCKERD", docker("dockerd")?.into()),
    ])
}

/// Locates a Docker binary. Prefers Debian's, so that the client and daemon versions match.
fn docker(name: &str) -> anyhow::Result<PathBuf> {
    let debian = ["/usr/sbin", "/usr/bin"].map(PathBuf::from).into_iter();
    let mut dirs = debian.chain(apt::find(name));
    let found = dirs.find(|dir| dir.join(name).is_file());
    Ok(found
        .with_context(|| format!("{name} not found"))?
        .join(name))
}
