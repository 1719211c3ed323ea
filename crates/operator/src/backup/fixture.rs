//! Test fixtures for the backup controllers.

use std::future::pending;

use futures::FutureExt as _;
use serde_json::{Value, json};

use super::Backups;
use crate::fixture::Api;

/// Returns the controllers' state, connected to a fake API server.
pub(super) fn backups(api: &Api) -> Backups {
    let (context, _triggers) = api.context();
    let stop = pending().boxed().shared();
    Backups::new(context.client, context.settings, context.release, stop)
}

/// Builds the response to a list request.
pub(super) fn list(items: &Value) -> (u16, Value) {
    let list = json!({"apiVersion": "v1", "kind": "List", "metadata": {}, "items": items});
    (200, list)
}

/// Builds the identity ConfigMap of a quorum that started empty on 1 January 2026, for the resource
/// with UID `u`.
pub(super) fn identity() -> Value {
    json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": "meta-identity-1", "uid": "map", "creationTimestamp": "2026-01-01T00:00:00Z"},
        "data": {"clusterId": "dmq", "incarnation": "1", "clusterUid": "u"},
    })
}
