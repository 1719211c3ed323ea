//! Tests for the resource builders. Each case is a directory in `testdata/desired/`, where
//! `cluster.yaml` is the input and the other files are the expected output. Regenerate them with
//! `cargo xtask fix`.

mod backup;
mod certificate;
mod create_once;
mod golden;
mod java;
mod kafka;
mod replication;
mod requests;
mod restore;
mod retention;
mod rules;
mod secure_defaults;
mod security_context;
mod sidecar;
mod task;
mod validation;

use std::path::PathBuf;

use dmq_crd::DmqMetadataCluster;

use crate::settings::{Egress, Settings};

/// Directory names of the test cases.
const CASES: [&str; 7] = [
    "minimal",
    "sqlite",
    "external-postgres",
    "everything",
    "single",
    "five",
    "kafka",
];

fn case_dir(case: &str) -> PathBuf {
    let root = "testdata/desired";
    PathBuf::from(root).join(case)
}

fn cluster(case: &str) -> DmqMetadataCluster {
    let text = std::fs::read_to_string(case_dir(case).join("cluster.yaml")).unwrap();
    serde_yaml::from_str(&text).unwrap()
}

pub(super) fn settings() -> Settings {
    Settings {
        image_repository: "ghcr.io/dmq-io/dmq-metadata".to_owned(),
        omit_user_ids: false,
        postgres_image: "docker.io/library/postgres:15".to_owned(),
        operator_image: "registry.example/dmq-operator:0.1.0".to_owned(),
        cluster_domain: "cluster.local".to_owned(),
        version: "0.1.0".to_owned(),
        operator_namespace: "dmq-system".to_owned(),
        egress: Egress::default(),
    }
}
