//! Accesses a `DmqMetadataCluster` and its pods through `kubectl`.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use super::rest::{self, Access, Target};
use super::tools::{apply, get, kubectl};
use super::wait::until;

/// `kubectl describe` is polled slowly, because it takes CPU time away from the cluster.
const DESCRIBE_INTERVAL: Duration = Duration::from_millis(600);

/// A handle to a custom resource. Nothing is cached, so every call queries the API server.
#[derive(Clone, Debug)]
pub struct Quorum {
    namespace: String,
    name: String,
}

impl Quorum {
    /// Applies a custom resource with this `spec`, given as YAML indented by two spaces.
    pub fn apply(namespace: &str, name: &str, spec: &str) -> anyhow::Result<Self> {
        let quorum = Self::named(namespace, name);
        quorum.reapply(spec)?;
        Ok(quorum)
    }

    /// Returns a handle without checking that the resource exists.
    pub fn named(namespace: &str, name: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }
    }

    /// Applies a new `spec`.
    pub fn reapply(&self, spec: &str) -> anyhow::Result<String> {
        apply(&self.namespace, &Self::yaml(&self.name, spec))
    }

    /// Merges these fields into the `spec`.
    pub fn patch(&self, spec: &Value) -> anyhow::Result<()> {
        let (object, ns) = (format!("dmqmc/{}", self.name), self.namespace());
        let patch = json!({"spec": spec}).to_string();
        kubectl(&["patch", &object, "-n", ns, "--type=merge", "-p", &patch]).map(drop)
    }

    /// Renders the custom resource as YAML.
    pub fn yaml(name: &str, spec: &str) -> String {
        format!(
            "apiVersion: dmq.io/v1alpha1\nkind: DmqMetadataCluster\nmetadata:\n  name: {name}\nspec:\n{spec}\n"
        )
    }

    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Runs `kubectl wait --for=condition=<condition>`.
    pub fn wait_for(&self, condition: &str) -> anyhow::Result<()> {
        let (object, condition) = (
            format!("dmqmc/{}", self.name),
            format!("--for=condition={condition}"),
        );
        kubectl(&[
            "wait",
            &object,
            "-n",
            &self.namespace,
            &condition,
            "--timeout=240s",
        ])?;
        Ok(())
    }

    /// Fetches the custom resource.
    pub fn object(&self) -> anyhow::Result<Value> {
        get(&["dmqmc", &self.name, "-n", &self.namespace])
    }

    /// Fetches the current status.
    pub fn status(&self) -> anyhow::Result<Value> {
        Ok(self.object()?["status"].clone())
    }

    /// Waits until the status satisfies the predicate, and returns it.
    pub fn wait_status(
        &self,
        what: &str,
        mut predicate: impl FnMut(&Value) -> bool,
    ) -> anyhow::Result<Value> {
        let mut last = Value::Null;
        until(what, || {
            last = self.status()?;
            Ok(predicate(&last).then(|| last.clone()))
        })
        .map_err(|error| anyhow::anyhow!("{error}; last status: {last:#}"))
    }

    /// Returns the `(status, reason, message)` of a condition.
    pub fn condition<'a>(status: &'a Value, kind: &str) -> Option<(&'a str, &'a str, &'a str)> {
        let found = status["conditions"]
            .as_array()?
            .iter()
            .find(|c| c["type"] == kind)?;
        let text = |key: &str| found[key].as_str().unwrap_or_default();
        Some((text("status"), text("reason"), text("message")))
    }

    /// Returns the directory ID of the pod's member if it is a voter.
    pub fn voter_directory(status: &Value, pod: &str) -> Option<String> {
        let mut members = status["members"].as_array()?.iter();
        let is_voter = |member: &Value| member["role"] == "Leader" || member["role"] == "Follower";
        let member = members.find(|member| member["podName"] == pod && is_voter(member))?;
        Some(member["directoryId"].as_str()?.to_owned())
    }

    /// Waits until the resource is Ready and the operator has observed the latest generation.
    pub fn wait_settled(&self) -> anyhow::Result<Value> {
        let mut last = Value::Null;
        until("the latest spec is reconciled", || {
            last = self.object()?;
            let (generation, status) = (&last["metadata"]["generation"], &last["status"]);
            let ready = Self::condition(status, "Ready").is_some_and(|ready| ready.0 == "True");
            Ok((ready && status["observedGeneration"] == *generation).then(|| status.clone()))
        })
        .map_err(|error| {
            let ready = Self::condition(&last["status"], "Ready");
            error.context(format!("Ready condition: {ready:?}"))
        })
    }

    /// Waits until the status shows a leader, and returns its pod name and term.
    pub fn leader(&self) -> anyhow::Result<(String, i64)> {
        let status =
            self.wait_status("a leader is elected", |status| status["leader"].is_object())?;
        let pod = status["leader"]["podName"].as_str();
        let pod = pod.ok_or_else(|| anyhow::anyhow!("no leader in the status: {status}"))?;
        Ok((pod.to_owned(), status["term"].as_i64().unwrap_or_default()))
    }

    /// Returns the quorum's pods by name.
    pub fn pods(&self) -> anyhow::Result<BTreeMap<String, Value>> {
        let selector = format!(
            "app.kubernetes.io/name=dmq-metadata,app.kubernetes.io/instance={}",
            self.name
        );
        let list = get(&["pods", "-n", &self.namespace, "-l", &selector])?;
        let named = |pod: &Value| Some((pod["metadata"]["name"].as_str()?.to_owned(), pod.clone()));
        Ok(list["items"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(named)
            .collect())
    }

    /// Returns the pod UIDs by name.
    pub fn pod_uids(&self) -> anyhow::Result<BTreeMap<String, String>> {
        let uid = |pod: &Value| {
            pod["metadata"]["uid"]
                .as_str()
                .unwrap_or_default()
                .to_owned()
        };
        Ok(self
            .pods()?
            .iter()
            .map(|(name, pod)| (name.clone(), uid(pod)))
            .collect())
    }

    /// Waits until no Kubernetes node can take `pod`, and the quorum is therefore not Ready.
    pub fn wait_unschedulable(&self, pod: &str) -> anyhow::Result<()> {
        until("the pod is unschedulable", || {
            let pod = get(&["pod", pod, "-n", &self.namespace])?;
            let scheduled = Self::condition(&pod["status"], "PodScheduled");
            Ok(scheduled.filter(|it| it.1 == "Unschedulable").map(drop))
        })?;
        self.wait_for("Ready=false")
    }

    /// Returns the pods that have the label selected by the `<name>-controller` Service.
    pub fn labelled(&self) -> anyhow::Result<Vec<String>> {
        let labelled = |pod: &Value| pod["metadata"]["labels"]["dmq.io/controller"] == "true";
        Ok(self
            .pods()?
            .into_iter()
            .filter(|(_, pod)| labelled(pod))
            .map(|(name, _)| name)
            .collect())
    }

    /// Reads a REST path from a Service.
    pub fn read(&self, service: &str, path: &str) -> anyhow::Result<Value> {
        // A Service's endpoints lag slightly behind its pods.
        let is_unrouted = |error: &anyhow::Error| {
            let text = error.to_string();
            text.contains("no endpoints available") || text.contains("kubectl")
        };
        until("the Service has an endpoint", || {
            match self.send(Method::GET, Target::Service(service), path, "") {
                Err(error) if is_unrouted(&error) => Err(error),
                response => Ok(Some(response)),
            }
        })?
    }

    /// Sends one POST request to the controller, without retrying.
    pub fn post(&self, path: &str, body: &Value) -> anyhow::Result<Value> {
        let (service, body) = (format!("{}-controller", self.name), body.to_string());
        self.send(Method::POST, Target::Service(&service), path, &body)
    }

    /// Reads a REST path from one pod.
    pub fn read_pod(&self, pod: &str, path: &str) -> anyhow::Result<Value> {
        self.send(Method::GET, Target::Pod(pod), path, "")
    }

    fn send(
        &self,
        method: Method,
        to: Target<'_>,
        path: &str,
        body: &str,
    ) -> anyhow::Result<Value> {
        Access::of(&self.namespace, &self.name)?.send(method, to, path, body)
    }

    /// Forwards a local port to a pod's REST port. Returns the `kubectl port-forward` process,
    /// which exits on drop, and the local address.
    pub fn forward(&self, pod: &str) -> anyhow::Result<(std::process::Child, String)> {
        rest::forward(&self.namespace, pod)
    }

    /// Checks that all members have the same state, using the hashes that they keep for recent
    /// indexes divisible by 1,024.
    pub fn same_state_everywhere(&self) -> anyhow::Result<()> {
        let pods: Vec<String> = self.pods()?.into_keys().collect();
        let hashes = until("all members have a hash for the same index", || {
            let mut applied = Vec::new();
            for pod in &pods {
                applied.extend(self.read_pod(pod, "/quorum")?["appliedIndex"].as_u64());
            }
            let index = applied.into_iter().min().unwrap_or_default() / 1_024 * 1_024;
            let path = format!("/state-hash?index={index}");
            let hashes = pods.iter().map(|pod| self.read_pod(pod, &path));
            let hashes: Vec<Value> = hashes.collect::<anyhow::Result<_>>()?;
            Ok((index > 0).then_some(hashes))
        })?;
        let differs = |hash: &&Value| hash["stateHash"] != hashes[0]["stateHash"];
        let other = hashes.iter().find(differs);
        anyhow::ensure!(
            other.is_none(),
            "state hashes differ: {other:?} and {}",
            hashes[0]
        );
        Ok(())
    }

    /// Returns the output of `kubectl describe`.
    pub fn describe(&self) -> anyhow::Result<String> {
        kubectl(&["describe", "dmqmc", &self.name, "-n", &self.namespace])
    }

    /// Waits until the output of `kubectl describe` contains all of `parts`, and returns it.
    pub fn wait_described(&self, parts: &[&str]) -> anyhow::Result<String> {
        let mut last = String::new();
        until(&format!("kubectl describe shows {parts:?}"), || {
            last = self.describe()?;
            let is_shown = parts.iter().all(|part| last.contains(part));
            if !is_shown {
                sleep(DESCRIBE_INTERVAL);
            }
            Ok(is_shown.then(|| last.clone()))
        })
        .map_err(|error| anyhow::anyhow!("{error}:\n{last}"))
    }

    /// Sets an annotation.
    pub fn annotate(&self, annotation: &str) -> anyhow::Result<()> {
        kubectl(&[
            "annotate",
            "dmqmc",
            &self.name,
            "-n",
            &self.namespace,
            "--overwrite",
            annotation,
        ])?;
        Ok(())
    }
}
