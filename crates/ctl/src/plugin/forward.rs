//! Connections to the nodes through `kubectl port-forward`.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use dmq_api::client::trusting;
use dmq_api::files::tokens::TokenFile;
use dmq_api::rest::quorum::QuorumResponse;
use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::{self, annotation, key, label};
use futures::future::join_all;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader, copy, sink};
use tokio::process::Child;
use tokio::time::timeout;

use super::kubectl::{Kubectl, name_of};
use crate::connect::{Access, Connection};
use crate::contexts::variable;
use crate::options::Options;

/// Opens port-forwards to the pods of one quorum.
pub(super) struct Forwarder<'a> {
    pub(super) kubectl: &'a Kubectl,
    pub(super) cluster: &'a DmqMetadataCluster,
    pub(super) options: Options,
}

/// A connection and its port-forward process, which is killed on drop.
type ForwardedConnection = (Connection, Child);

impl Forwarder<'_> {
    /// Connects to a node's controller port, which forwards every request to the controller. With
    /// `--local`, connects to the node's REST port instead.
    pub(super) async fn to_controller(
        &self,
        as_admin: bool,
    ) -> anyhow::Result<ForwardedConnection> {
        let mut pods = self.kubectl.pods(self.cluster).await?;
        pods.retain(|pod| pod["status"]["phase"] == "Running");
        pods.sort_by_key(|pod| {
            (
                !pod["metadata"]["deletionTimestamp"].is_null(),
                pod["metadata"]["labels"][label::CONTROLLER].is_null(),
            )
        });
        let mut last = anyhow!("no pod is running");
        for pod in &pods {
            match self.through(pod, as_admin).await {
                Ok(forwarded) => return Ok(forwarded),
                Err(error) => last = error,
            }
        }
        bail!(
            "{}\nCheck `kubectl dmq status {}`. Reads with --local work without a majority.",
            in_one_line(&last),
            self.cluster.instance()
        )
    }

    /// Returns each node's view of the quorum, or the error from querying it, keyed by pod name.
    pub(super) async fn views(
        &self,
    ) -> anyhow::Result<BTreeMap<String, Result<QuorumResponse, String>>> {
        let pods = self.kubectl.pods(self.cluster).await?;
        let views = pods.iter().map(async |pod| {
            let opened = self
                .open(pod, self.cluster.spec.service.rest_port, false)
                .await;
            let view = opened.map(|(connection, _)| connection.first);
            (
                name_of(pod).to_owned(),
                view.map_err(|error| in_one_line(&error)),
            )
        });
        Ok(join_all(views).await.into_iter().collect())
    }

    /// Connects through `pod`. Falls back to the REST port for nodes of the first release, which
    /// have no controller port.
    async fn through(&self, pod: &Value, as_admin: bool) -> anyhow::Result<ForwardedConnection> {
        let direct = self
            .open(pod, self.cluster.spec.service.rest_port, as_admin)
            .await?;
        match direct.0.first.controller_port {
            Some(port) if !self.options.local => self.open(pod, port, as_admin).await,
            _ => Ok(direct),
        }
    }

    async fn open(
        &self,
        pod: &Value,
        port: u16,
        as_admin: bool,
    ) -> anyhow::Result<ForwardedConnection> {
        let protection = pod["metadata"]["annotations"][annotation::PROTECTION].as_str();
        let protection: Value = serde_json::from_str(protection.unwrap_or("{}"))?;
        let has_tls = protection["clients"]
            .as_str()
            .is_some_and(|mode| mode != "disabled");
        let needs_token = as_admin || protection["accounts"] == true;
        let (token, ca_pem, (local, child)) = tokio::try_join!(
            self.token(needs_token),
            self.ca_pem(has_tls),
            self.forward(name_of(pod), port)
        )?;
        // The certificate is issued for the Service's DNS name.
        let host = format!(
            "{}.{}.svc",
            self.cluster.instance(),
            self.cluster.in_namespace()
        );
        let url = if has_tls {
            format!("https://{host}:{local}")
        } else {
            format!("http://127.0.0.1:{local}")
        };
        let tls = ca_pem.map(|pem| trusting(&pem)).transpose();
        let access = Access {
            urls: vec![url],
            token,
            tls: tls.context("cannot load the quorum's client CA")?,
            forwarded_host: Some(host),
        };
        Ok((Connection::open(&access, self.options).await?, child))
    }

    async fn token(&self, is_needed: bool) -> anyhow::Result<Option<String>> {
        match variable("DMQ_TOKEN") {
            _ if !is_needed => Ok(None),
            None => {
                let read = self
                    .kubectl
                    .secret(&names::operator_token(self.cluster.instance()), key::TOKEN)
                    .await;
                let first = |file: Vec<u8>| TokenFile::parse(&file)?.first();
                read.and_then(|file| first(file).map_err(anyhow::Error::msg))
                    .map(Some)
                    .context("cannot read the operator's token; set DMQ_TOKEN instead")
            }
            given => Ok(given),
        }
    }

    async fn ca_pem(&self, has_tls: bool) -> anyhow::Result<Option<Vec<u8>>> {
        if !has_tls {
            return Ok(None);
        }
        self.kubectl
            .secret(&names::client_ca(self.cluster.instance()), key::AUTHORITIES)
            .await
            .map(Some)
    }

    /// Starts a port-forward and returns the local port that `kubectl` chose.
    async fn forward(&self, pod: &str, port: u16) -> anyhow::Result<(u16, Child)> {
        let mut command = self.kubectl.command(&[
            "port-forward",
            "--address=127.0.0.1",
            pod,
            &format!(":{port}"),
        ]);
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let (mut output, mut first) = (
            BufReader::new(child.stdout.take().context("stdout is not piped")?),
            String::new(),
        );
        let limit = Duration::from_secs(self.options.timeout);
        timeout(limit, output.read_line(&mut first))
            .await
            .context("timed out waiting for the port-forward to start")??;
        if first.is_empty() {
            bail!(
                "{}",
                String::from_utf8_lossy(&child.wait_with_output().await?.stderr).trim()
            );
        }
        // Keep draining stdout: `kubectl` prints a line per connection and exits if the pipe
        // closes.
        tokio::spawn(async move { copy(&mut output, &mut sink()).await });
        // The first line looks like `Forwarding from 127.0.0.1:40123 -> 8080`.
        let local = first.split([':', ' ']).find_map(|word| word.parse().ok());
        Ok((
            local.with_context(|| format!("no local port in kubectl's output: {first}"))?,
            child,
        ))
    }
}

/// Formats an error without the hint, which refers to flags that only `dmqctl` has.
fn in_one_line(error: &anyhow::Error) -> String {
    crate::hints::explain(error)
        .lines()
        .next()
        .unwrap_or_default()
        .to_owned()
}
