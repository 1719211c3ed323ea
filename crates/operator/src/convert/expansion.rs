//! Reads the progress of a PVC expansion.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;

use super::problem::in_one_line;
use crate::observed::Growth;

/// Extracts the expansion state from a PVC. Its StorageClass is checked separately.
pub(super) fn growth(live: &PersistentVolumeClaim) -> Growth {
    let status = live.status.as_ref();
    let capacity = status.and_then(|status| status.capacity.as_ref());
    let conditions = status.and_then(|status| status.conditions.as_ref());
    let condition = |types: &[&str]| {
        let mut conditions = conditions.into_iter().flatten();
        conditions.find(|one| one.status == "True" && types.contains(&one.type_.as_str()))
    };
    let pending = condition(&["FileSystemResizePending"]);
    let failed = condition(&["ControllerResizeError", "NodeResizeError"]);
    let writes = live.metadata.managed_fields.iter().flatten();
    let writes = writes.filter(|write| write.subresource.as_deref() != Some("status"));
    Growth {
        capacity: capacity
            .and_then(|capacity| capacity.get("storage"))
            .map(|size| size.0.clone()),
        asked_at: writes
            .filter_map(|write| Some(write.time.as_ref()?.0))
            .max(),
        pending_since: pending.and_then(|pending| Some(pending.last_transition_time.as_ref()?.0)),
        error: failed.and_then(|failed| {
            let message = failed.message.as_deref()?;
            Some(in_one_line(failed.type_.as_str().into(), message).message)
        }),
        refused_by_class: false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn growth_of(conditions: &Value) -> Growth {
        let write =
            |subresource: &str, time: &str| json!({"subresource": subresource, "time": time});
        let claim = json!({
            "metadata": {"name": "log-meta-0", "managedFields": [
                {"time": "2026-12-21T07:00:00Z"}, write("", "2026-12-21T08:00:00Z"), write("status", "2026-12-21T09:00:00Z"),
            ]},
            "status": {"capacity": {"storage": "10Gi"}, "conditions": conditions},
        });
        growth(&serde_json::from_value(claim).unwrap())
    }

    #[test]
    fn pvc_expansion_reports_capacity_and_request_time() {
        let found = growth_of(&json!([]));
        assert_eq!(found.capacity.as_deref(), Some("10Gi"));
        assert_eq!(
            found.asked_at,
            Some("2026-12-21T08:00:00Z".parse().unwrap())
        );
        assert_eq!((found.pending_since, found.error), (None, None));
    }

    #[test]
    fn pvc_expansion_reports_pending_and_failed_resizes() {
        let condition = |type_: &str, status: &str| {
            json!({
                "type": type_, "status": status, "lastTransitionTime": "2026-12-21T08:10:00Z", "message": "no\n  room",
            })
        };
        let found = growth_of(&json!([condition("FileSystemResizePending", "True")]));
        assert_eq!(
            found.pending_since,
            Some("2026-12-21T08:10:00Z".parse().unwrap())
        );
        assert_eq!(found.error, None);
        let found = growth_of(&json!([
            condition("FileSystemResizePending", "False"),
            condition("ControllerResizeError", "True"),
        ]));
        assert_eq!(found.pending_since, None);
        assert_eq!(found.error.as_deref(), Some("no room"));
    }
}
