//! Reads the state of task pods.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod};
use kube::ResourceExt;

use super::problem::problem;
use crate::desired::TASK_CONTAINERS;
use crate::observed::TaskPod;

/// Returns the task pods that belong to `owner`, by name.
///
/// A pod that an earlier custom resource orphaned counts as failed, so that it is deleted and, if
/// necessary, run again. It may have been built from a different spec, and it blocks the deletion
/// of its PVCs.
pub(crate) fn tasks(live: &[Pod], owner: &str) -> BTreeMap<String, TaskPod> {
    let orphans = live.iter().filter(|pod| pod.owner_references().is_empty());
    let orphans = orphans.map(|pod| {
        let failed = TaskPod {
            uid: pod.uid().unwrap_or_default(),
            failed: true,
            terminating: pod.metadata.deletion_timestamp.is_some(),
            ..TaskPod::default()
        };
        (pod.name_any(), failed)
    });
    let ours = live.iter().filter(|pod| {
        let mut owners = pod.owner_references().iter();
        owners.any(|reference| reference.uid == owner)
    });
    let ours = ours.map(|pod| (pod.name_any(), task(pod)));
    orphans.chain(ours).collect()
}

/// Judges the task by our own containers. The pod's phase also depends on injected ones, which may
/// never exit.
pub(crate) fn task(live: &Pod) -> TaskPod {
    let status = live.status.as_ref();
    let phase = status.and_then(|status| status.phase.as_deref());
    let init = ours(status.and_then(|status| status.init_container_statuses.as_deref()));
    let main = ours(status.and_then(|status| status.container_statuses.as_deref()));
    let ended = main.and_then(last_run).or_else(|| last_run(init?));
    let exited = main.and_then(|main| main.state.as_ref()?.terminated.as_ref());
    let succeeded = phase == Some("Succeeded") || exited.is_some_and(|it| it.exit_code == 0);
    TaskPod {
        uid: live.uid().unwrap_or_default(),
        succeeded,
        lingering: succeeded && !matches!(phase, Some("Succeeded" | "Failed")),
        failed: !succeeded && phase == Some("Failed"),
        exit_code: ended.map(|ended| ended.exit_code),
        message: ended.and_then(super::termination::message),
        terminating: live.metadata.deletion_timestamp.is_some(),
        problem: problem(live).filter(|_| !succeeded),
    }
}

fn ours(containers: Option<&[ContainerStatus]>) -> Option<&ContainerStatus> {
    let mut containers = containers?.iter();
    containers.find(|container| TASK_CONTAINERS.contains(&container.name.as_str()))
}

fn last_run(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    let states = [&container.state, &container.last_state];
    states
        .into_iter()
        .find_map(|state| state.as_ref()?.terminated.as_ref())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn observed(status: &Value) -> TaskPod {
        let pod = json!({
            "metadata": {"name": "meta-recover", "uid": "1", "ownerReferences": [
                {"apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataCluster", "name": "meta", "uid": "ours"},
            ]},
            "status": status,
        });
        let pod: Pod = serde_json::from_value(pod).unwrap();
        assert!(tasks(std::slice::from_ref(&pod), "another").is_empty());
        let mut found = tasks(&[pod], "ours");
        found.remove("meta-recover").unwrap()
    }

    #[test]
    fn orphaned_task_counts_as_failed() {
        let pod = json!({
            "metadata": {"name": "meta-restore", "uid": "1"}, "status": {"phase": "Succeeded"},
        });
        let found = tasks(&[serde_json::from_value(pod).unwrap()], "ours");
        let task = &found["meta-restore"];
        assert!(
            task.failed && !task.succeeded && task.uid == "1",
            "{task:?}"
        );
    }

    #[test]
    fn task_reports_the_last_container_termination() {
        let ended = |code: i32| json!({"terminated": {"exitCode": code, "message": "words"}});
        let container = |state: Value, last: Value| json!([{"name": "dmq-metadata", "image": "", "imageID": "", "ready": false, "restartCount": 1, "state": state, "lastState": last}]);
        let waits = json!({"waiting": {"reason": "CrashLoopBackOff"}});
        let status = json!({"phase": "Running", "containerStatuses": container(waits, ended(3))});
        let failing = observed(&status);
        assert_eq!(failing.exit_code, Some(3));
        assert!(!failing.succeeded && !failing.failed);
        let problem = failing.problem.unwrap().message;
        assert!(problem.contains("exit code 3: words"), "{problem}");
        let status =
            json!({"phase": "Succeeded", "containerStatuses": container(ended(0), json!({}))});
        let done = observed(&status);
        assert!(done.succeeded && done.problem.is_none());
        assert_eq!(done.message.as_deref(), Some("words"));
        assert_eq!(observed(&json!({"phase": "Pending"})).exit_code, None);
    }

    fn exited(name: &str, code: i32) -> Value {
        json!({"name": name, "state": {"terminated": {"exitCode": code, "message": name}}})
    }

    fn running(name: &str) -> Value {
        json!({"name": name, "state": {"running": {}}})
    }

    #[test]
    fn task_succeeds_whatever_an_injected_sidecar_does() {
        for (phase, sidecar, lingering) in [
            ("Running", running("proxy"), true),
            ("Running", exited("proxy", 1), true),
            ("Failed", exited("proxy", 137), false),
            ("Succeeded", exited("proxy", 0), false),
        ] {
            let own = exited("dmq-metadata", 0);
            for containers in [[&own, &sidecar], [&sidecar, &own]] {
                let expected = TaskPod {
                    uid: "1".to_owned(),
                    succeeded: true,
                    lingering,
                    exit_code: Some(0),
                    message: Some("dmq-metadata".to_owned()),
                    ..TaskPod::default()
                };
                let status = json!({"phase": phase, "containerStatuses": containers});
                assert_eq!(observed(&status), expected, "{status}");
            }
        }
    }

    #[test]
    fn task_does_not_take_the_result_of_another_container() {
        for fetch_code in [0, 3] {
            let task = observed(&json!({
                "phase": "Running",
                "initContainerStatuses": [exited("fetch", fetch_code), exited("proxy-init", 0)],
                "containerStatuses": [running("dmq-metadata"), exited("proxy", 0)],
            }));
            assert!(!task.succeeded && !task.lingering, "{task:?}");
            assert_eq!(task.exit_code, Some(fetch_code));
            assert_eq!(task.message.as_deref(), Some("fetch"));
        }
    }
}
