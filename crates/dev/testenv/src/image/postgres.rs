//! The PostgreSQL image of the sidecar, made of Debian's packages where no registry is reached. It stands in for the official
//! image: the sidecar and the tests find the same user, paths and variables in both.

use anyhow::Context as _;
use serde_json::{Value, json};

use super::debian::DebianImage;
use super::docker;
use super::store::{Archive, Store};

const REFERENCE: &str = "docker.io/library/postgres:15";

/// Builds the image from packages if the host has them, and otherwise pulls the official one.
pub(super) fn archive(store: &Store) -> anyhow::Result<Archive> {
    let image = DebianImage {
        reference: REFERENCE,
        script: include_str!("postgres.sh"),
        arguments: &[],
        files: &[("docker-entrypoint.sh", include_str!("docker-entrypoint.sh"))],
        config: run,
    };
    let pull = |why: anyhow::Error| {
        docker::archive(store, REFERENCE).with_context(|| format!("{why:#}; pulling it failed too"))
    };
    image.archive(store).or_else(pull)
}

/// As the official image is run.
fn run(packages: &str) -> Value {
    let mut versions = packages.lines().filter_map(|file| {
        let version = file.strip_prefix("postgresql-15_")?;
        version.split('_').next()
    });
    let version = versions.next().unwrap_or_default();
    json!({
        "Env": [
            "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/usr/lib/postgresql/15/bin",
            "LANG=C.UTF-8",
            "PG_MAJOR=15",
            format!("PG_VERSION={version}"),
            "PGDATA=/var/lib/postgresql/data",
        ],
        "Entrypoint": ["docker-entrypoint.sh"],
        "Cmd": ["postgres"],
        "Volumes": {"/var/lib/postgresql/data": {}},
        "ExposedPorts": {"5432/tcp": {}},
        "StopSignal": "SIGINT",
    })
}
