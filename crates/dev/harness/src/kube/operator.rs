//! Installs the operator with Helm, as a user would.

use std::sync::{Mutex, MutexGuard, PoisonError};

use super::tools::{chart, get, helm, kubectl};
use super::wait::until;

/// Serialises the tests in a binary, since they all install, kill and remove the same operator.
static LOCK: Mutex<()> = Mutex::new(());

/// Label selector for the operator's pods.
const SELECTOR: &str = "app.kubernetes.io/name=dmq-operator";

/// The installed operator. Holding this value blocks the other tests in the same binary.
#[derive(Debug)]
pub struct Operator {
    _guard: MutexGuard<'static, ()>,
}

impl Operator {
    pub const NAMESPACE: &'static str = "dmq-system";
    /// Name of the Helm release.
    pub const RELEASE: &'static str = "dmq-operator";

    /// Installs the operator, or resets it to the chart defaults, and waits until it is available.
    pub fn install() -> anyhow::Result<Self> {
        Self::install_with(&[])
    }

    /// Like [`Operator::install`], with extra arguments for `helm upgrade --install`.
    pub fn install_with(arguments: &[&str]) -> anyhow::Result<Self> {
        let guard = LOCK.lock().unwrap_or_else(PoisonError::into_inner);
        let operator = Self { _guard: guard };
        operator.upgrade(arguments)?;
        Ok(operator)
    }

    /// Runs `helm upgrade --install` and waits until all replicas are available.
    pub fn upgrade(&self, arguments: &[&str]) -> anyhow::Result<String> {
        self.upgrade_to(&chart("dmq-operator"), arguments)
    }

    /// Switches to the chart in this directory, which may belong to an earlier release, and waits
    /// until the previous operator has exited.
    pub fn replace_with(&self, chart: &str) -> anyhow::Result<()> {
        self.upgrade_to(chart, &[])?;
        until("the previous operator's pods are gone", || {
            let list = get(&["pods", "-n", Self::NAMESPACE, "-l", SELECTOR])?;
            let mut pods = list["items"].as_array().into_iter().flatten();
            let are_gone = pods.all(|pod| pod["metadata"]["deletionTimestamp"].is_null());
            Ok(are_gone.then_some(()))
        })
    }

    fn upgrade_to(&self, chart: &str, arguments: &[&str]) -> anyhow::Result<String> {
        let base = [
            "upgrade",
            "--install",
            Self::RELEASE,
            chart,
            "--namespace",
            Self::NAMESPACE,
            "--create-namespace",
            "--wait",
            "--timeout",
            "4m",
            // The CRD tests may have installed the CRDs without Helm.
            "--take-ownership",
            // An earlier test may have changed the CRDs or scaled the Deployment with `kubectl`.
            "--force-conflicts",
            // Otherwise that flag is an error if Helm 3 made the last revision.
            "--server-side=true",
            // Discard any values that the previous test set.
            "--reset-values",
        ];
        let output = helm(&[&base[..], arguments].concat())?;
        // Helm returns as soon as one new replica is ready.
        self.wait_available()?;
        Ok(output)
    }

    /// Returns the resources from the release `manifest` that still exist.
    pub fn left(manifest: &str) -> anyhow::Result<Vec<String>> {
        let names = super::tools::with_input(
            &[
                "get",
                "-f",
                "-",
                "--ignore-not-found",
                "-o",
                "name",
                "-n",
                Self::NAMESPACE,
            ],
            manifest,
        )?;
        Ok(names.lines().map(str::to_owned).collect())
    }

    /// Returns the release manifest as YAML.
    pub fn manifest(&self) -> anyhow::Result<String> {
        helm(&["get", "manifest", Self::RELEASE, "-n", Self::NAMESPACE])
    }

    /// Returns the names of the operator pods that are not terminating.
    pub fn pods(&self) -> anyhow::Result<Vec<String>> {
        let list = get(&["pods", "-n", Self::NAMESPACE, "-l", SELECTOR])?;
        let alive = |pod: &&serde_json::Value| pod["metadata"]["deletionTimestamp"].is_null();
        let name = |pod: &serde_json::Value| pod["metadata"]["name"].as_str().map(str::to_owned);
        Ok(list["items"]
            .as_array()
            .into_iter()
            .flatten()
            .filter(alive)
            .filter_map(name)
            .collect())
    }

    /// Force-deletes all replicas, as if their Kubernetes node had vanished.
    pub fn kill(&self) -> anyhow::Result<()> {
        for pod in self.pods()? {
            kubectl(&[
                "delete",
                "pod",
                &pod,
                "-n",
                Self::NAMESPACE,
                "--grace-period=0",
                "--force",
            ])?;
        }
        Ok(())
    }

    /// Waits until the Deployment is available again.
    pub fn wait_available(&self) -> anyhow::Result<()> {
        until("the operator is available", || {
            kubectl(&[
                "rollout",
                "status",
                "deployment/dmq-operator",
                "-n",
                Self::NAMESPACE,
                "--timeout=5s",
            ])
            .map(Some)
        })?;
        Ok(())
    }

    /// Runs `helm uninstall` and waits until the pods are gone.
    pub fn uninstall(&self) -> anyhow::Result<()> {
        helm(&["uninstall", Self::RELEASE, "-n", Self::NAMESPACE, "--wait"])?;
        until("the operator's pods are gone", || {
            Ok(self.pods()?.is_empty().then_some(()))
        })
    }

    /// Returns the concatenated metrics of all replicas.
    pub fn metrics(&self) -> anyhow::Result<String> {
        let path = |pod| {
            format!(
                "/api/v1/namespaces/{}/pods/{pod}:8081/proxy/metrics",
                Self::NAMESPACE
            )
        };
        self.pods()?
            .into_iter()
            .map(|pod| super::proxy::text(&path(pod)))
            .collect()
    }

    /// Returns the most recent log lines of each replica.
    pub fn log() -> String {
        let arguments = ["logs", "-l", SELECTOR, "-n", Self::NAMESPACE, "--tail=100"];
        kubectl(&arguments).unwrap_or_else(|error| format!("{error:#}"))
    }
}
