//! A stand-in for `kindest/node`, built from Debian's packages and the local provider's binaries.

use std::path::Path;

use serde_json::{Value, json};

use super::debian::DebianImage;
use super::postgres;
use super::store::{Archive, Store};

/// Returns the node image for the Kubernetes binaries in `bin`. It contains every image that the
/// demo would pull.
pub(crate) fn archive(bin: &Path) -> anyhow::Result<Archive> {
    let store = Store::open()?;
    let control_plane = DebianImage {
        reference: "localhost/dmq-control-plane:test",
        script: include_str!("control-plane.sh"),
        arguments: &[bin],
        files: &[],
        config,
    };
    let control_plane = control_plane.archive(&store)?;
    let postgres = postgres::archive(&store)?;
    let node = DebianImage {
        reference: "localhost/dmq-kind-node:test",
        script: include_str!("kind-node.sh"),
        arguments: &[bin, &control_plane.path, &postgres.path],
        files: &[("cluster.sh", include_str!("../cluster/cluster.sh"))],
        config,
    };
    node.archive(&store)
}

fn config(_packages: &str) -> Value {
    json!({
        // As in `cluster.sh`, the Go runtime trades memory for CPU time.
        "Env": ["PATH=/usr/local/bin:/usr/sbin:/usr/bin", "GOGC=300", "GOMAXPROCS=1"],
        "Entrypoint": ["/entrypoint"],
    })
}
