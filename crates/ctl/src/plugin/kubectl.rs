//! Runs `kubectl` against the cluster and namespace that the user selected.

use std::process::Stdio;

use anyhow::{Context as _, bail, ensure};
use dmq_crd::{DmqMetadataCluster, names};
use serde_json::Value;
use tokio::process::Command;

use crate::output::joined;

pub(super) const KIND: &str = "dmqmetadataclusters.dmq.io";

/// Flags passed through to `kubectl`.
#[derive(Clone, clap::Args)]
#[command(next_help_heading = "Connection options")]
pub(super) struct Kubectl {
    /// Kubernetes namespace of the quorum.
    #[arg(short, long, global = true)]
    namespace: Option<String>,
    /// Name of the kubeconfig context to use.
    #[arg(long, global = true)]
    context: Option<String>,
    /// Path to the kubeconfig file.
    #[arg(long, value_name = "FILE", global = true)]
    kubeconfig: Option<String>,
}

impl Kubectl {
    /// Returns the same flags for another namespace, if one is given.
    pub(super) fn in_namespace(&self, namespace: Option<&str>) -> Self {
        Self {
            namespace: namespace.or(self.namespace.as_deref()).map(str::to_owned),
            ..self.clone()
        }
    }

    /// Fetches the named quorum or, without a name, the only quorum in the namespace.
    pub(super) async fn cluster(&self, name: Option<&str>) -> anyhow::Result<DmqMetadataCluster> {
        if let Some(name) = name {
            return Ok(serde_json::from_value(
                self.get(&[KIND, "--", name]).await?,
            )?);
        }
        match &self.list(&[KIND]).await?[..] {
            [] => {
                bail!("no DmqMetadataCluster found in this namespace; select another one with -n")
            }
            [only] => Ok(serde_json::from_value(only.clone())?),
            several => bail!(
                "found several quorums ({}); select one with --quorum",
                joined(several.iter().map(name_of))
            ),
        }
    }

    pub(super) async fn pods(&self, cluster: &DmqMetadataCluster) -> anyhow::Result<Vec<Value>> {
        self.list(&["pods", "--selector", &names::selector(cluster.instance())])
            .await
    }

    /// Reads and decodes one key of a Secret.
    pub(super) async fn secret(&self, name: &str, key: &str) -> anyhow::Result<Vec<u8>> {
        let template = format!(
            r#"--output=go-template={{{{with index .data "{key}"}}}}{{{{base64decode .}}}}{{{{end}}}}"#
        );
        self.bytes(&["get", "secret", name, &template]).await
    }

    pub(super) async fn list(&self, what: &[&str]) -> anyhow::Result<Vec<Value>> {
        Ok(serde_json::from_value(
            self.get(what).await?["items"].take(),
        )?)
    }

    pub(super) async fn get(&self, what: &[&str]) -> anyhow::Result<Value> {
        Ok(serde_json::from_str(
            &self
                .text(&[&["get", "--output=json"], what].concat())
                .await?,
        )?)
    }

    /// Runs `kubectl` and returns its stdout. On failure, its stderr becomes the error.
    pub(super) async fn text(&self, arguments: &[&str]) -> anyhow::Result<String> {
        Ok(String::from_utf8_lossy(&self.bytes(arguments).await?).into_owned())
    }

    async fn bytes(&self, arguments: &[&str]) -> anyhow::Result<Vec<u8>> {
        let output = self
            .command(arguments)
            .output()
            .await
            .context("cannot run kubectl; make sure it is on your PATH")?;
        ensure!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr).trim()
        );
        Ok(output.stdout)
    }

    pub(super) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("kubectl");
        for (flag, value) in [
            ("namespace", &self.namespace),
            ("context", &self.context),
            ("kubeconfig", &self.kubeconfig),
        ] {
            command.args(value.as_ref().map(|value| format!("--{flag}={value}")));
        }
        command
            .args(arguments)
            .stdin(Stdio::inherit())
            .kill_on_drop(true);
        command
    }
}

pub(super) fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}
