//! Brings our images onto the nodes without a registry, and again when they have changed.

use std::fs;
use std::thread;

use anyhow::{Context as _, anyhow};
use serde_json::{Map, Value};

use super::folder::Cluster;
use super::processes::holder;
use crate::image::{self, Archive, Contents};
use crate::process::output;

/// All images of this checkout, built if they are out of date; or, if `kept`, as an earlier build left them.
pub(super) fn archives(kept: bool, contents: Contents) -> anyhow::Result<Vec<Archive>> {
    if kept {
        image::kept()
    } else {
        image::all(contents).context("the images cannot be built")
    }
}

/// Loads what the nodes do not have yet, on all nodes at the same time: containerd mostly waits for the disk.
pub(super) fn load(cluster: &Cluster, nodes: u8, archives: &[Archive]) -> anyhow::Result<()> {
    thread::scope(|scope| {
        let load = |node| scope.spawn(move || load_onto(cluster, node, archives));
        let threads: Vec<_> = (1..=nodes).map(load).collect();
        for thread in threads {
            let result = thread.join();
            result.map_err(|_| anyhow!("loading images panicked"))??;
        }
        Ok(())
    })
}

fn load_onto(cluster: &Cluster, node: u8, archives: &[Archive]) -> anyhow::Result<()> {
    let holder = holder(cluster, node)?;
    // By name, the archive that was loaded last.
    let list = cluster.run.join(format!("node{node}/images.json"));
    let text = fs::read(&list).unwrap_or_default();
    let mut loaded: Map<String, Value> = serde_json::from_slice(&text).unwrap_or_default();
    // One after the other: images that share a layer get in each other's way.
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
