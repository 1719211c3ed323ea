//! Tests for resolving the node ID, whether it is set directly or derived from a pod ordinal.

use std::path::Path;

use super::*;
use crate::config::load;

const FILE: &str = "
dmq:
  kraft:
    cluster:
      id: dmq
      nodes:
        - { id: 1, host: meta-0.meta, port: 9093 }
        - { id: 2, host: meta-1.meta, port: 9093 }
        - { id: 102, host: standby-1.meta, port: 9093 }
    raft: { log-dir: /var/lib/dmq/log }
";

/// Builds configuration sources backed by a temporary file.
fn sources(
    yaml: &str,
    environment: &[(&str, &str)],
    flags: &[(&str, &str)],
) -> (tempfile::TempDir, Sources) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("node.yaml");
    std::fs::write(&file, yaml).unwrap();
    let owned = |pair: &(&str, &str)| (pair.0.to_owned(), pair.1.to_owned());
    let sources = Sources {
        file: Some(file),
        environment: environment.iter().map(owned).collect(),
        flags: flags.iter().map(owned).collect(),
    };
    (dir, sources)
}

/// Asserts that both `serve` and `format` fail with an error that contains all of `parts`.
fn assert_rejected(
    yaml: &str,
    environment: &[(&str, &str)],
    flags: &[(&str, &str)],
    parts: &[&str],
) {
    let (_dir, sources) = sources(yaml, environment, flags);
    let errors = [
        load(&sources).map(drop).unwrap_err(),
        IdentityConfig::load(&sources).map(drop).unwrap_err(),
    ];
    for error in errors.map(|error| error.to_string()) {
        for part in parts {
            assert!(error.contains(part), "expected `{part}` in: {error}");
        }
    }
}

#[test]
fn serve_and_format_commands_derive_the_node_id_from_the_pod_ordinal() {
    let index = ("DMQ_KRAFT_POD_INDEX", "1");
    let (_dir, plain) = sources(FILE, &[index], &[]);
    assert_eq!(load(&plain).unwrap().node_id.0, 2);
    let identity = IdentityConfig::load(&plain).unwrap();
    assert_eq!(identity.node_id.0, 2);
    assert_eq!(identity.cluster_id.as_str(), "dmq");
    assert_eq!(identity.node_dir(), Path::new("/var/lib/dmq/log/node-2"));

    let (_dir, pool) = sources(FILE, &[index, ("DMQ_KRAFT_NODE_ID_BASE", "100")], &[]);
    assert_eq!(load(&pool).unwrap().node_id.0, 102);
    let (_dir, flags) = sources(FILE, &[index], &[("dmq.kraft.pod-index", "0")]);
    assert_eq!(load(&flags).unwrap().node_id.0, 1);
}

#[test]
fn format_command_needs_no_peer_addresses_but_rejects_unknown_keys() {
    let flags = [
        ("dmq.kraft.node-id", "3"),
        ("dmq.kraft.cluster.id", "other"),
    ];
    let identity = IdentityConfig::load(&Sources {
        flags: flags
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into(),
        ..Sources::default()
    })
    .unwrap();
    assert_eq!(identity.node_dir(), Path::new("./data/raft-log/node-3"));
    let unknown = format!("{FILE}\nservr: {{ port: 1 }}\n");
    assert_rejected(
        &unknown,
        &[("DMQ_KRAFT_POD_INDEX", "0")],
        &[],
        &["servr", "unknown key"],
    );
}

#[test]
fn node_id_combined_with_pod_index_is_rejected() {
    for other in ["DMQ_KRAFT_POD_INDEX", "DMQ_KRAFT_NODE_ID_BASE"] {
        assert_rejected(
            FILE,
            &[("DMQ_KRAFT_NODE_ID", "1"), (other, "0")],
            &[],
            &[
                "`dmq.kraft.node-id`",
                "environment variable DMQ_KRAFT_NODE_ID",
                "dmq.kraft.pod-index",
            ],
        );
    }
}

#[test]
fn missing_required_keys_are_named_in_the_error() {
    assert_rejected(
        FILE,
        &[],
        &[],
        &["`dmq.kraft.node-id` is not set", "`dmq.kraft.pod-index`"],
    );
    assert_rejected(
        FILE,
        &[("DMQ_KRAFT_NODE_ID_BASE", "100")],
        &[],
        &["`dmq.kraft.node-id` is not set"],
    );
    let (_dir, nameless) = sources(
        &FILE.replace("id: dmq", ""),
        &[("DMQ_KRAFT_POD_INDEX", "0")],
        &[],
    );
    let error = IdentityConfig::load(&nameless).unwrap_err().to_string();
    assert!(
        error.contains("`dmq.kraft.cluster.id` is not set"),
        "{error}"
    );
}

#[test]
fn out_of_range_ordinals_are_rejected() {
    // The value is empty if the API server does not set the pod index label.
    for index in ["", "-1", "x", "2147483647"] {
        assert_rejected(
            FILE,
            &[("DMQ_KRAFT_POD_INDEX", index)],
            &[],
            &["dmq.kraft.pod-index", "whole number"],
        );
    }
    assert_rejected(
        FILE,
        &[
            ("DMQ_KRAFT_POD_INDEX", "1"),
            ("DMQ_KRAFT_NODE_ID_BASE", "2147483646"),
        ],
        &[],
        &["dmq.kraft.pod-index", "2147483648"],
    );
}

#[test]
fn error_names_the_pod_index_if_the_derived_node_id_is_not_listed() {
    let (_dir, lost) = sources(FILE, &[("DMQ_KRAFT_POD_INDEX", "7")], &[]);
    let error = load(&lost).unwrap_err().to_string();
    for part in ["`7` for `dmq.kraft.pod-index`", "node id 8", "1, 2, 102"] {
        assert!(error.contains(part), "expected `{part}` in: {error}");
    }
}
