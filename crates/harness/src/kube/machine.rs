//! Signals for all processes of a pod, from a second pod on its machine: a member that is stopped is as silent as one whose
//! machine died, and comes back when the test wants.

use super::quorum::Quorum;
use super::tools::{apply, get, kubectl};
use super::wait::until;

/// Sends `signal` (`STOP`, `CONT`) to every process of `pod`.
pub fn signal(quorum: &Quorum, pod: &str, signal: &str) -> anyhow::Result<()> {
    let (namespace, name) = (
        quorum.namespace(),
        format!("signal-{}", signal.to_lowercase()),
    );
    let target = get(&["pod", pod, "-n", namespace])?;
    let (node, uid) = (&target["spec"]["nodeName"], &target["metadata"]["uid"]);
    // Some runtimes write the pod's uid with underscores into the names of its control groups.
    let script = "for process in /proc/[0-9]*; do \
                  if tr _ - < $process/cgroup 2>/dev/null | grep -q \"$POD\"; then kill -$SIGNAL ${process#/proc/}; echo sent; fi; done";
    let manifest = serde_json::json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
        "spec": {
            "hostPID": true, "nodeName": node, "restartPolicy": "Never", "enableServiceLinks": false,
            "containers": [{
                "name": "signal", "image": "docker.io/library/postgres:15", "imagePullPolicy": "IfNotPresent",
                "command": ["sh", "-ec", script], "securityContext": {"runAsUser": 0},
                "env": [{"name": "POD", "value": uid}, {"name": "SIGNAL", "value": signal}],
            }],
        },
    });
    apply(namespace, &manifest.to_string())?;
    until("the signal is sent", || {
        let sent = get(&["pod", &name, "-n", namespace])?["status"]["phase"] == "Succeeded";
        Ok(sent.then_some(()))
    })?;
    let said = kubectl(&["logs", &name, "-n", namespace])?;
    anyhow::ensure!(said.contains("sent"), "no process of {pod} was found");
    kubectl(&["delete", "pod", &name, "-n", namespace, "--grace-period=1"]).map(drop)
}
