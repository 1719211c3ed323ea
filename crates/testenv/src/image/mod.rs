//! `images`: the container images of this checkout as archives, which a cluster loads without a registry.

mod binaries;
mod first;
mod oci;
mod ours;
mod postgres;
mod store;

use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::{Context as _, anyhow, ensure};
use serde_json::{Map, Value};

use crate::apt;
use crate::process::say;
pub use ours::Contents;
pub use store::Archive;
use store::Store;

/// Builds every image that the tests need, and writes those whose contents changed. They come in the order of their names.
pub fn all(contents: Contents) -> anyhow::Result<Vec<Archive>> {
    let store = Store::open()?;
    let mut archives = std::thread::scope(|scope| {
        // PostgreSQL waits for downloads while our programs wait for the compiler.
        let postgres = scope.spawn(|| postgres::archive(&store));
        let mut archives = ours::archives(&store, contents)?;
        let postgres = postgres.join();
        archives.push(postgres.map_err(|_| anyhow!("the image of PostgreSQL panicked"))??);
        anyhow::Ok(archives)
    })?;
    archives.sort_by(|a, b| a.reference.cmp(&b.reference));
    Ok(archives)
}

/// All images as an earlier build left them, the newest of each name.
pub(crate) fn kept() -> anyhow::Result<Vec<Archive>> {
    let archives = Store::open()?.newest()?;
    ensure!(
        !archives.is_empty(),
        "no earlier build left images: run without `--kept-images`"
    );
    Ok(archives)
}

/// Builds all images and prints where they are.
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

/// What the suite `image` finds in its environment, or why it cannot run here.
///
/// - `DMQ_TEST_IMAGES`: a JSON object, reference to path of the archive
/// - `DMQ_TEST_DOCKER`, `DMQ_TEST_DOCKERD`: Docker's client and daemon
pub fn for_tests(contents: Contents) -> anyhow::Result<Vec<(&'static str, OsString)>> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "only root may start a Docker daemon and change its root directory"
    );
    apt::provide(&[("dockerd", "docker.io"), ("docker", "docker.io")])?;
    let mut images = Map::new();
    for Archive { reference, path } in all(contents)? {
        images.insert(reference, Value::from(path.to_string_lossy()));
    }
    Ok(vec![
        ("DMQ_TEST_IMAGES", Value::Object(images).to_string().into()),
        ("DMQ_TEST_DOCKER", docker("docker")?.into()),
        ("DMQ_TEST_DOCKERD", docker("dockerd")?.into()),
    ])
}

/// Debian's program first, for client and daemon alike: another one may be of another age.
fn docker(name: &str) -> anyhow::Result<PathBuf> {
    let debian = ["/usr/sbin", "/usr/bin"].map(PathBuf::from).into_iter();
    let mut folders = debian.chain(apt::find(name));
    let found = folders.find(|folder| folder.join(name).is_file());
    Ok(found.with_context(|| format!("no {name}"))?.join(name))
}
