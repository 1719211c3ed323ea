//! The security contexts of all pods and containers: our defaults, with the spec's overrides merged
//! in field by field.

use k8s_openapi::DeepMerge as _;
use k8s_openapi::api::core::v1::{
    Capabilities, PodSecurityContext, SeccompProfile, SecurityContext,
};

use super::meta::Desired;

/// UID and GID that the node runs as. Also the `fsGroup` of its volumes.
const USER: i64 = 65532;
/// UID and GID of the `postgres` user in the official image.
pub(super) const POSTGRES_USER: i64 = 999;

/// Builds the pod security context. Without `OnRootMismatch`, Kubernetes would make PostgreSQL's
/// data directory group-writable on every start, and PostgreSQL would refuse to use it.
pub(super) fn of_pod(desired: &Desired<'_>) -> PodSecurityContext {
    let id = default_id(desired, USER);
    let mut context = PodSecurityContext {
        run_as_non_root: Some(true),
        run_as_user: id,
        run_as_group: id,
        fs_group: id,
        fs_group_change_policy: Some("OnRootMismatch".to_owned()),
        seccomp_profile: Some(SeccompProfile {
            type_: "RuntimeDefault".to_owned(),
            localhost_profile: None,
        }),
        ..PodSecurityContext::default()
    };
    let given = desired.cluster.spec.pod.security_context.clone();
    context.merge_from(given.unwrap_or_default());
    context
}

/// Builds the context of a container that runs as the pod's user.
pub(super) fn of_container(desired: &Desired<'_>) -> SecurityContext {
    let mut context = SecurityContext {
        allow_privilege_escalation: Some(false),
        read_only_root_filesystem: Some(true),
        capabilities: Some(Capabilities {
            drop: Some(vec!["ALL".to_owned()]),
            add: None,
        }),
        ..SecurityContext::default()
    };
    let given = desired.cluster.spec.pod.container_security_context.clone();
    context.merge_from(given.unwrap_or_default());
    context
}

/// Builds the context of the PostgreSQL sidecar, which runs as the image's `postgres` user unless
/// the spec or the platform chooses the IDs.
pub(super) fn of_postgres(desired: &Desired<'_>) -> SecurityContext {
    let pod = desired.cluster.spec.pod.security_context.clone();
    let pod = pod.unwrap_or_default();
    let id = |of_container: Option<i64>, of_pod: Option<i64>| {
        of_container.or(default_id(desired, POSTGRES_USER).filter(|_| of_pod.is_none()))
    };
    let context = of_container(desired);
    SecurityContext {
        run_as_user: id(context.run_as_user, pod.run_as_user),
        run_as_group: id(context.run_as_group, pod.run_as_group),
        ..context
    }
}

fn default_id(desired: &Desired<'_>, id: i64) -> Option<i64> {
    (!desired.settings.omit_user_ids).then_some(id)
}
