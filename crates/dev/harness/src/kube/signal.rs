//! Signals all processes of a pod from a helper pod on the same Kubernetes node. A stopped member
//! looks as if its host had died, but the test can resume it at any time.

use super::quorum::Quorum;
use super::tools::{apply, get, kubectl};
use super::wait::until;

/// Sends `signal` (`STOP` or `CONT`) to every process of `pod`.
pub fn signal(quorum: &Quorum, pod: &str, signal: &str) -> anyhow::Result<()> {
    let (namespace, name) = (
        quorum.namespace(),
        format!("signal-{}", signal.to_lowercase()),
    );
    let target = get(&["pod", pod, "-n", namespace])?;
    let (node, uid) = (&target["spec"]["nodeName"], &target["metadata"]["uid"]);
    // Some runtimes replace the dashes in the pod UID with underscores in cgroup names.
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
    let output = kubectl(&["logs", &name, "-n", namespace])?;
    anyhow::ensure!(output.contains("sent"), "found no processes for pod {pod}");
    kubectl(&["delete", "pod", &name, "-n", namespace, "--grace-period=1"]).map(drop)
}
