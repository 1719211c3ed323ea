//! Default resource requests. Without a CPU request, one busy neighbour can starve the members
//! until the quorum has no leader.
//!
//! The amounts are part of the pod template, so any edit restarts users' pods. They let three
//! members and the operator fit on a kind node with two CPUs.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Container, Pod, PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::create_once::DEFAULT_REQUESTS;
use super::meta::Desired;
use super::node::NODE;
use super::sidecar::POSTGRES;

type Requests = [(&'static str, &'static str); 2];

const NODE_REQUESTS: Requests = [("cpu", "100m"), ("memory", "256Mi")];
const POSTGRES_REQUESTS: Requests = [("cpu", "25m"), ("memory", "128Mi")];

/// Whether a quorum gets the default requests. One that an earlier release created does not: they
/// would restart its pods, which might then no longer fit their Kubernetes nodes or their quota.
///
/// The identity records the decision, because it outlives the StatefulSet. If it is missing, the
/// defaults apply unless they would change the existing pods.
pub fn has_default_requests(
    identity: Option<&ConfigMap>,
    set: Option<&StatefulSet>,
    pods: &[Pod],
) -> bool {
    if let Some(identity) = identity {
        let data = identity.data.as_ref();
        return data.is_some_and(|data| data.contains_key(DEFAULT_REQUESTS));
    }
    // Prefer the template, to which no LimitRange has added requests.
    let template = set.and_then(|set| set.spec.as_ref()?.template.spec.as_ref());
    let live = template.or_else(|| pods.first()?.spec.as_ref());
    !live.is_some_and(lacks_requests)
}

fn lacks_requests(pod: &PodSpec) -> bool {
    let would_change = |container: &Container| {
        let defaults = match container.name.as_str() {
            NODE => NODE_REQUESTS,
            POSTGRES => POSTGRES_REQUESTS,
            _ => return false,
        };
        let live = container.resources.as_ref();
        live != Some(&with_defaults(live, defaults))
    };
    let init = pod.init_containers.iter().flatten();
    init.chain(&pod.containers).any(would_change)
}

/// Returns the resources of every container except PostgreSQL.
pub(super) fn of_node(desired: &Desired<'_>) -> Option<ResourceRequirements> {
    let given = desired.cluster.spec.pod.resources.as_ref();
    effective(desired, given, NODE_REQUESTS)
}

pub(super) fn of_postgres(
    desired: &Desired<'_>,
    given: Option<&ResourceRequirements>,
) -> Option<ResourceRequirements> {
    effective(desired, given, POSTGRES_REQUESTS)
}

fn effective(
    desired: &Desired<'_>,
    given: Option<&ResourceRequirements>,
    defaults: Requests,
) -> Option<ResourceRequirements> {
    if desired.defaults.requests {
        Some(with_defaults(given, defaults))
    } else {
        given.cloned()
    }
}

fn with_defaults(given: Option<&ResourceRequirements>, defaults: Requests) -> ResourceRequirements {
    let mut resources = given.cloned().unwrap_or_default();
    for (name, amount) in defaults {
        // Kubernetes uses a limit as the request, and rejects a request above it.
        let limits = resources.limits.as_ref();
        if limits.is_none_or(|limits| !limits.contains_key(name)) {
            let requests = resources.requests.get_or_insert_default();
            let request = requests.entry(name.to_owned());
            request.or_insert_with(|| Quantity(amount.to_owned()));
        }
    }
    resources
}
