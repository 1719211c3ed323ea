//! Calls `kubectl` with the user's choice of cluster and namespace.

use std::process::Stdio;

use anyhow::{Context as _, bail, ensure};
use dmq_crd::{DmqMetadataCluster, names};
use serde_json::Value;
use tokio::process::Command;

use crate::output::joined;

pub(super) const KIND: &str = "dmqmetadataclusters.dmq.io";

/// The flags that go on to `kubectl`.
#[derive(clap::Args)]
#[command(next_help_heading = "Which quorum")]
pub(super) struct Kubectl {
    /// As for kubectl.
    #[arg(short, long, global = true)]
    namespace: Option<String>,
    /// As for kubectl.
    #[arg(long, global = true)]
    context: Option<String>,
    /// As for kubectl.
    #[arg(long, value_name = "FILE", global = true)]
    kubeconfig: Option<String>,
}

impl Kubectl {
    /// The quorum of this name, or the only one of the namespace.
    pub(super) async fn cluster(&self, name: Option<&str>) -> anyhow::Result<DmqMetadataCluster> {
        if let Some(name) = name {
            return Ok(serde_json::from_value(
                self.get(&[KIND, "--", name]).await?,
            )?);
        }
        match &self.list(&[KIND]).await?[..] {
            [] => bail!("this namespace has no DmqMetadataCluster: name another namespace by -n"),
            [only] => Ok(serde_json::from_value(only.clone())?),
            several => bail!(
                "name one of {} by --quorum",
                joined(several.iter().map(name_of))
            ),
        }
    }

    pub(super) async fn pods(&self, cluster: &DmqMetadataCluster) -> anyhow::Result<Vec<Value>> {
        self.list(&["pods", "--selector", &names::selector(cluster.instance())])
            .await
    }

    /// One value of a Secret.
    pub(super) async fn secret(&self, name: &str, key: &str) -> anyhow::Result<String> {
        let template = format!(
            r#"--output=go-template={{{{with index .data "{key}"}}}}{{{{base64decode .}}}}{{{{end}}}}"#
        );
        self.text(&["get", "secret", name, &template]).await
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

    /// What `kubectl` prints. Its complaint becomes the error.
    pub(super) async fn text(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let output = self
            .command(arguments)
            .output()
            .await
            .context("cannot start kubectl: put it on PATH")?;
        ensure!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr).trim()
        );
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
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
