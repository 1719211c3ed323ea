//! A `DmqMetadataCluster` and its pods, as `kubectl` shows them.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::Duration;

use serde_json::Value;

use super::proxy;
use super::tools::{apply, get, kubectl};
use super::wait::until;

/// `kubectl describe` takes much of the processor, which the cluster needs.
const DESCRIBE_PAUSE: Duration = Duration::from_millis(600);

/// One object. Nothing of it is kept here: every question asks Kubernetes.
#[derive(Clone, Debug)]
pub struct Quorum {
    namespace: String,
    name: String,
}

impl Quorum {
    /// Applies an object with this `spec`, given as YAML of two more spaces of indentation.
    pub fn apply(namespace: &str, name: &str, spec: &str) -> anyhow::Result<Self> {
        let quorum = Self::named(namespace, name);
        quorum.reapply(spec)?;
        Ok(quorum)
    }

    /// The object of this name, there or not.
    pub fn named(namespace: &str, name: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }
    }

    /// Applies the object with another `spec`.
    pub fn reapply(&self, spec: &str) -> anyhow::Result<String> {
        apply(&self.namespace, &Self::yaml(&self.name, spec))
    }

    /// The object as YAML.
    pub fn yaml(name: &str, spec: &str) -> String {
        format!(
            "apiVersion: dmq.io/v1alpha1\nkind: DmqMetadataCluster\nmetadata:\n  name: {name}\nspec:\n{spec}\n"
        )
    }

    /// Its namespace.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Its name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// `kubectl wait --for=condition=<condition>`.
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

    /// The object now.
    pub fn object(&self) -> anyhow::Result<Value> {
        get(&["dmqmc", &self.name, "-n", &self.namespace])
    }

    /// Its status now.
    pub fn status(&self) -> anyhow::Result<Value> {
        Ok(self.object()?["status"].clone())
    }

    /// Waits until the status is as `is` says, and returns it.
    pub fn wait_status(
        &self,
        what: &str,
        mut is: impl FnMut(&Value) -> bool,
    ) -> anyhow::Result<Value> {
        let mut last = Value::Null;
        until(what, || {
            last = self.status()?;
            Ok(is(&last).then(|| last.clone()))
        })
        .map_err(|error| anyhow::anyhow!("{error}; the last status: {last:#}"))
    }

    /// A condition of a status: `(status, reason, message)`.
    pub fn condition<'a>(status: &'a Value, kind: &str) -> Option<(&'a str, &'a str, &'a str)> {
        let found = status["conditions"]
            .as_array()?
            .iter()
            .find(|c| c["type"] == kind)?;
        let text = |key: &str| found[key].as_str().unwrap_or_default();
        Some((text("status"), text("reason"), text("message")))
    }

    /// Waits until the operator says that all of the newest spec is in place.
    pub fn wait_settled(&self) -> anyhow::Result<Value> {
        let mut last = Value::Null;
        until("the newest spec is in place", || {
            last = self.object()?;
            let (generation, status) = (&last["metadata"]["generation"], &last["status"]);
            let ready = Self::condition(status, "Ready").is_some_and(|ready| ready.0 == "True");
            Ok((ready && status["observedGeneration"] == *generation).then(|| status.clone()))
        })
        .map_err(|error| {
            let ready = Self::condition(&last["status"], "Ready");
            error.context(format!("the condition Ready: {ready:?}"))
        })
    }

    /// Pod and term of the controller in the status.
    pub fn leader(&self) -> anyhow::Result<(String, i64)> {
        let status = self.wait_status("a member leads", |status| status["leader"].is_object())?;
        let pod = status["leader"]["podName"].as_str();
        let pod = pod.ok_or_else(|| anyhow::anyhow!("no leader in the status: {status}"))?;
        Ok((pod.to_owned(), status["term"].as_i64().unwrap_or_default()))
    }

    /// Its pods by name, as JSON.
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

    /// uid of every pod by its name.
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

    /// Names of the pods with the label of the Service `<name>-controller`.
    pub fn labelled(&self) -> anyhow::Result<Vec<String>> {
        let labelled = |pod: &Value| pod["metadata"]["labels"]["dmq.io/controller"] == "true";
        Ok(self
            .pods()?
            .into_iter()
            .filter(|(_, pod)| labelled(pod))
            .map(|(name, _)| name)
            .collect())
    }

    /// Reads a path of the REST interface through a Service, by way of the API server.
    pub fn read(&self, service: &str, path: &str) -> anyhow::Result<Value> {
        let path = format!(
            "/api/v1/namespaces/{}/services/{service}:rest/proxy/api/v1/metadata{path}",
            self.namespace
        );
        // The endpoints of a Service follow its pods a moment later.
        until("the Service has an endpoint", || match proxy::read(&path) {
            Err(error) if error.to_string().contains("no endpoints available") => Err(error),
            answer => Ok(Some(answer)),
        })?
    }

    /// Reads a path of the REST interface of one pod, by way of the API server.
    pub fn read_pod(&self, pod: &str, path: &str) -> anyhow::Result<Value> {
        let path = format!(
            "/api/v1/namespaces/{}/pods/{pod}:8080/proxy/api/v1/metadata{path}",
            self.namespace
        );
        proxy::read(&path)
    }

    /// `kubectl port-forward` to the REST port of a pod. Returns the process, which ends when it is dropped, and the local address.
    pub fn forward(&self, pod: &str) -> anyhow::Result<(std::process::Child, String)> {
        proxy::start(&[
            "port-forward",
            "--address=127.0.0.1",
            "-n",
            &self.namespace,
            pod,
            ":8080",
        ])
    }

    /// Checks that all members have the same state. Every member keeps a hash of it at the last indexes that 1,024 divides.
    pub fn same_state_everywhere(&self) -> anyhow::Result<()> {
        let pods: Vec<String> = self.pods()?.into_keys().collect();
        let hashes = until("all members have a hash of one index", || {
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
        anyhow::ensure!(other.is_none(), "{other:?} is not {}", hashes[0]);
        Ok(())
    }

    /// What `kubectl describe` shows a user.
    pub fn describe(&self) -> anyhow::Result<String> {
        kubectl(&["describe", "dmqmc", &self.name, "-n", &self.namespace])
    }

    /// Waits until `kubectl describe` contains all of these, and returns it.
    pub fn wait_described(&self, parts: &[&str]) -> anyhow::Result<String> {
        let mut last = String::new();
        until(&format!("kubectl describe says {parts:?}"), || {
            last = self.describe()?;
            let is_said = parts.iter().all(|part| last.contains(part));
            if !is_said {
                sleep(DESCRIBE_PAUSE);
            }
            Ok(is_said.then(|| last.clone()))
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
