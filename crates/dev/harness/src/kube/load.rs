//! Runs `dmq-load` in a pod and reads its reports.

use std::time::Duration;

use super::proxy;
use super::rest::Access;
use super::tools::{apply, kubectl};
use super::wait::until;
use crate::load::Line;

/// A load generator pod. It is deleted with its namespace.
#[derive(Debug)]
pub struct Load {
    namespace: String,
    pod: String,
}

/// The latest report from the load generator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// Acknowledged writes since the start.
    pub acked: u64,
    /// Writes that failed although the client followed redirects and retried.
    pub failed: u64,
    /// Longest time between two consecutive acknowledgements.
    pub max_gap: Duration,
    /// The most recent error of any kind.
    pub last_error: Option<String>,
}

impl Load {
    /// Starts writing to the Service `target`, which is `<name>-controller`, and waits for the first
    /// acknowledgements. Uses TLS and the admin token if the quorum requires them.
    pub fn start(namespace: &str, pod: &str, target: &str) -> anyhow::Result<Self> {
        let name = target.trim_end_matches("-controller");
        let access = until("the quorum has pods", || {
            Access::of(namespace, name).map(Some)
        })?;
        if access.requires_tls {
            return Self::start_secure(namespace, pod, name, &format!("{name}-operator-token"));
        }
        Self::run(
            namespace,
            pod,
            &manifest(pod, &format!("'http://{target}:8080'")),
        )
    }

    /// Like [`Self::start`], but connects over TLS to the controller of the cluster `name`. `token`
    /// names a Secret that holds an admin token.
    pub fn start_secure(
        namespace: &str,
        pod: &str,
        name: &str,
        token: &str,
    ) -> anyhow::Result<Self> {
        let node = format!(
            "'https://{name}-controller:8080', --ca-file=/access/ca.crt, --token-file=/access/token"
        );
        let secrets = format!(
            "    volumeMounts: [{{name: access, mountPath: /access}}]
  volumes: [{{name: access, projected: {{sources: [{{secret: {{name: {name}-client-ca}}}}, {{secret: {{name: {token}}}}}]}}}}]"
        );
        Self::run(namespace, pod, &(manifest(pod, &node) + &secrets))
    }

    fn run(namespace: &str, pod: &str, manifest: &str) -> anyhow::Result<Self> {
        apply(namespace, manifest)?;
        let load = Self {
            namespace: namespace.to_owned(),
            pod: pod.to_owned(),
        };
        load.wait_more(50)?;
        Ok(load)
    }

    /// Waits until `more` additional writes have been acknowledged.
    pub fn wait_more(&self, more: u64) -> anyhow::Result<Report> {
        let before = self.report().map_or(0, |report| report.acked);
        until("more writes are acknowledged", || {
            Ok(Some(self.report()?).filter(|report| report.acked >= before + more))
        })
    }

    /// Returns the latest report.
    pub fn report(&self) -> anyhow::Result<Report> {
        let (namespace, pod) = (&self.namespace, &self.pod);
        let log = format!("/api/v1/namespaces/{namespace}/pods/{pod}/log?tailLines=1");
        let line = proxy::text(&log)?;
        let line: Line = serde_json::from_str(&line)?;
        Ok(Report {
            acked: line.acked_total,
            failed: line.failed_total,
            max_gap: Duration::from_millis(line.max_gap_ms),
            last_error: line.last_error,
        })
    }

    /// Returns the longest write gap reported at or after `unix_ms`, according to the pod's clock.
    pub fn gap_since(&self, unix_ms: u64) -> anyhow::Result<Duration> {
        let log = kubectl(&["logs", &self.pod, "-n", &self.namespace, "--tail=-1"])?;
        let lines = log
            .lines()
            .filter_map(|line| serde_json::from_str::<Line>(line).ok());
        let since = lines.filter(|line| line.unix_ms >= unix_ms);
        let longest = since.map(|line| line.gap_ms).max();
        Ok(Duration::from_millis(longest.unwrap_or_default()))
    }

    /// Deletes the pod.
    pub fn stop(self) -> anyhow::Result<()> {
        kubectl(&[
            "delete",
            "pod",
            &self.pod,
            "-n",
            &self.namespace,
            "--grace-period=1",
        ])?;
        Ok(())
    }
}

/// Builds the pod manifest. `node` is the URL followed by any related arguments.
fn manifest(pod: &str, node: &str) -> String {
    format!(
        "apiVersion: v1
kind: Pod
metadata:
  name: {pod}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  enableServiceLinks: false
  containers:
  - name: load
    image: ghcr.io/dmq-io/dmq-load:0.7.0
    imagePullPolicy: IfNotPresent
    args: [--node, {node}, --clients, '4', --pause-ms, '20']
    # Without a request, the members starve it on a busy Kubernetes node.
    resources: {{requests: {{cpu: 100m}}}}
    securityContext: {{runAsNonRoot: true, allowPrivilegeEscalation: false}}
"
    )
}
