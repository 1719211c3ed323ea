//! Suggests how to fix a pod that is not running.

use dmq_crd::Reason;

use super::view::View;
use crate::observed::Pod;

/// Appends the pod's hint to a message about its problem, so that the fix directly follows the
/// cause, in events too.
pub(super) fn with_fix(view: &View<'_>, pod: &Pod, cause: &str) -> String {
    match pod_hint(pod, view.observed.cluster.in_namespace()) {
        Some(hint) => format!("{}. {hint}", cause.trim_end_matches('.')),
        None => cause.to_owned(),
    }
}

/// Returns a troubleshooting hint for a pod that is not running, without a final full stop.
pub fn pod_hint(pod: &Pod, namespace: &str) -> Option<String> {
    let is_down = !pod.ready || pod.terminating;
    let (name, problem) = (&pod.name, pod.cause().filter(|_| is_down)?);
    Some(match problem.reason {
        Reason::ImagePullBackOff
        | Reason::ErrImagePull
        | Reason::InvalidImageName
        | Reason::ErrImageNeverPull => {
            "Check spec.version, spec.image and spec.image.pullSecrets".to_owned()
        }
        Reason::CrashLoopBackOff | Reason::Error | Reason::RunContainerError => format!(
            "Check the logs: kubectl -n {namespace} logs {name} --all-containers --previous"
        ),
        Reason::OOMKilled if problem.message.starts_with("container postgres ") => {
            "Raise the memory limit in spec.store.postgres.sidecar.resources".to_owned()
        }
        Reason::OOMKilled => "Raise the memory limit in spec.pod.resources".to_owned(),
        Reason::FailedAttachVolume | Reason::FailedMount | Reason::FailedMapVolume => {
            format!(
                "Its volume is unavailable. Check the PVC: kubectl -n {namespace} describe pvc \
                 log-{name}"
            )
        }
        Reason::Unschedulable if problem.message.contains("olume") => format!(
            "No available Kubernetes node can use its volume. If the volume is local to a \
             cordoned node, uncordon that node. Otherwise, check the PVC: kubectl -n {namespace} \
             describe pvc log-{name}"
        ),
        Reason::Unschedulable => {
            "Add capacity to the Kubernetes cluster, or relax spec.pod (resources, nodeSelector, \
             affinity, tolerations)"
                .to_owned()
        }
        Reason::NodeNotReady => format!(
            "If the Kubernetes node is permanently down, mark it out of service so that the pod \
             is rescheduled: kubectl taint node {} \
             node.kubernetes.io/out-of-service=nodeshutdown:NoExecute",
            pod.node.as_deref().unwrap_or_default()
        ),
        Reason::NodeGone => {
            "Kubernetes will recreate the pod on another node within two minutes".to_owned()
        }
        Reason::CreateContainerConfigError => format!(
            "A required Secret or ConfigMap is missing or incomplete. For details, run: kubectl \
             -n {namespace} describe pod {name}"
        ),
        _ => return None,
    })
}
