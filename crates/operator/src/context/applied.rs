//! Caches the last applied manifests, so that a reconcile with no changes makes no writes. Without
//! the cache, handling each node event would wait for ten writes.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::desired::digest;
use crate::observe::Fingerprint;

/// Unchanged resources are reapplied at this interval.
const REFRESH: Duration = Duration::from_mins(10);

/// Digests of the last applied manifests, by kind and name. The cache is not persisted across
/// restarts.
#[derive(Debug, Default)]
pub(crate) struct AppliedManifests(HashMap<(String, String), Entry>);

#[derive(Debug)]
struct Entry {
    document: String,
    live: Fingerprint,
    at: Instant,
}

impl AppliedManifests {
    /// Whether this manifest was applied to the live resource and neither has changed since.
    pub(crate) fn is_current(
        &self,
        kind: &str,
        name: &str,
        document: &Value,
        live: Option<&Fingerprint>,
    ) -> bool {
        let Some(entry) = self.0.get(&(kind.to_owned(), name.to_owned())) else {
            return false;
        };
        entry.at.elapsed() < REFRESH
            && live == Some(&entry.live)
            && entry.document == digest(document)
    }

    /// Records an applied manifest and the fingerprint of the resulting resource.
    pub(crate) fn record(&mut self, kind: &str, name: &str, document: &Value, live: Fingerprint) {
        let entry = Entry {
            document: digest(document),
            live,
            at: Instant::now(),
        };
        self.0.insert((kind.to_owned(), name.to_owned()), entry);
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
    use serde_json::json;

    use super::*;

    fn live(version: &str) -> Fingerprint {
        Fingerprint::of(&ObjectMeta {
            resource_version: Some(version.to_owned()),
            ..ObjectMeta::default()
        })
    }

    #[test]
    fn cached_apply_is_valid_until_the_resource_or_manifest_changes() {
        let mut applied = AppliedManifests::default();
        let document = json!({"a": 1});
        assert!(!applied.is_current("Service", "meta", &document, Some(&live("1"))));
        applied.record("Service", "meta", &document, live("1"));
        let current = |document: &Value, version: &str| {
            applied.is_current("Service", "meta", document, Some(&live(version)))
        };
        assert!(current(&document, "1"));
        assert!(!current(&document, "2"), "the live resource changed");
        assert!(!current(&json!({"a": 2}), "1"), "the spec changed");
        assert!(
            !applied.is_current("Service", "meta", &document, None),
            "the resource was deleted"
        );
        assert!(!applied.is_current("Service", "meta-raft", &document, Some(&live("1"))));
    }
}
