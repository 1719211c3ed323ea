//! A `DmqTopic` or `DmqUser` under test.

use anyhow::{Context as _, ensure};
use dmq_harness::kube::{Quorum, apply, get, kstatus, kubectl, until};
use serde_json::{Value, json};

pub(crate) struct Entity<'a> {
    kind: &'static str,
    namespace: &'a str,
    name: &'a str,
}

impl<'a> Entity<'a> {
    pub(crate) fn topic(namespace: &'a str, name: &'a str) -> Self {
        Self {
            kind: "DmqTopic",
            namespace,
            name,
        }
    }

    pub(crate) fn user(namespace: &'a str, name: &'a str) -> Self {
        Self {
            kind: "DmqUser",
            namespace,
            name,
        }
    }

    pub(crate) fn manifest(&self, spec: &Value) -> Value {
        json!({"apiVersion": "dmq.io/v1alpha1", "kind": self.kind, "metadata": {"name": self.name}, "spec": spec})
    }

    pub(crate) fn apply(&self, spec: &Value) -> anyhow::Result<()> {
        apply(self.namespace, &self.manifest(spec).to_string()).map(drop)
    }

    pub(crate) fn patch(&self, spec: &Value) -> anyhow::Result<()> {
        let patch = format!("--patch={}", json!({"spec": spec}));
        self.kubectl("patch", &["--type=merge", &patch])
    }

    /// Waits until the resource is gone.
    pub(crate) fn delete(&self) -> anyhow::Result<()> {
        self.kubectl("delete", &["--timeout=4m"])
    }

    fn kubectl(&self, verb: &str, flags: &[&str]) -> anyhow::Result<()> {
        kubectl(&[&[verb, self.kind, self.name, "-n", self.namespace], flags].concat()).map(drop)
    }

    pub(crate) fn object(&self) -> anyhow::Result<Value> {
        get(&[self.kind, self.name, "-n", self.namespace])
    }

    /// Waits until the current spec has this reason, with `part` in its message. Returns the status,
    /// which kstatus must understand.
    pub(crate) fn wait(&self, reason: &str, part: &str) -> anyhow::Result<Value> {
        let mut object = until(&format!("{} is {reason}", self.name), || {
            let object = self.object()?;
            let ready = Quorum::condition(&object["status"], "Ready").context("no status")?;
            ensure!(ready.1 == reason && ready.2.contains(part), "{ready:?}");
            let is_current =
                object["status"]["observedGeneration"] == object["metadata"]["generation"];
            Ok(is_current.then_some(object))
        })?;
        let expected = match reason {
            "InSync" => "Current",
            "Rejected" | "NotAllowed" | "NoAuthorizer" | "Conflict" | "JobStopped"
            | "TopicLost" | "Unconfirmed" => "Failed",
            _ => "InProgress",
        };
        let found = kstatus(&object)?;
        ensure!(found.starts_with(expected), "{found}");
        Ok(object["status"].take())
    }
}
