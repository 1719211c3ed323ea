//! Loads new and changed images onto the nodes without a registry.

use std::fs;
use std::thread;

use anyhow::{Context as _, anyhow};
use serde_json::{Map, Value};

use super::directory::Cluster;
use super::processes::holder;
use crate::image::{self, Archive, Contents};
use crate::process::output;

/// Returns this checkout's images, rebuilding any that are out of date. With `kept`, returns the
/// previously built images instead.
pub(super) fn archives(kept: bool, contents: Contents) -> anyhow::Result<Vec<Archive>> {
    if kept {
        image::kept()
    } else {
        image::all(contents).context("failed to build the images")
    }
}

/// Loads missing images onto all nodes in parallel, since containerd mostly waits for the disk.
pub(super) fn load(cluster: &Cluster, nodes: u8, archives: &[Archive]) -> anyhow::Result<()> {
    thread::scope(|scope| {
        let load = |node| scope.spawn(move || load_onto(cluster, node, archives));
        let threads: Vec<_> = (1..=nodes).map(load).collect();
        for thread in threads {
            let result = thread.join();
            result.map_err(|_| anyhow!("the image loading thread panicked"))??;
        }
        Ok(())
    })
}

fn load_onto(cluster: &Cluster, node: u8, archives: &[Archive]) -> anyhow::Result<()> {
    let holder = holder(cluster, node)?;
    // Maps each image reference to the archive that was last loaded for it.
    let list = cluster.run.join(format!("node{node}/images.json"));
    let text = fs::read(&list).unwrap_or_default();
    let mut loaded: Map<String, Value> = serde_json::from_slice(&text).unwrap_or_default();
    // Load sequentially, because concurrent imports conflict on shared layers.
    for archive in archives {
        let path = archive.path.to_string_lossy();
        if loaded
            .get(&archive.reference)
            .is_some_and(|last| *last == *path)
        {
            continue;
        }
        output(cluster.script(Some(holder), "load-image", node, &path))?;
        loaded.insert(archive.reference.clone(), Value::from(path));
        fs::write(&list, Value::Object(loaded.clone()).to_string())?;
    }
    Ok(())
}
