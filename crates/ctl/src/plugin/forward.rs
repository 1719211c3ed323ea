//! Connections to the nodes through `kubectl port-forward`.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use dmq_api::client::trusting;
use dmq_api::rest::quorum::QuorumResponse;
use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::{self, annotation, key, label};
use dmq_files::tokens::TokenFile;
use futures::future::join_all;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader, copy, sink};
use tokio::process::Child;
use tokio::time::{sleep, timeout};

use super::kubectl::{Kubectl, name_of};
use crate::connect::{Access, Connection};
use crate::contexts::variable;
use crate::options::Options;

const REOPEN_INTERVAL: Duration = Duration::from_secs(1);

/// Opens port-forwards to the pods of one quorum.
pub(super) struct Forwarder<'a> {
    pub(super) kubectl: &'a Kubectl,
    pub(super) cluster: &'a DmqMetadataCluster,
    pub(super) options: Options,
}

/// A port-forward, whose process is killed on drop.
pub(super) struct Forward {
    child: Child,
    local_port: u16,
    pod_port: u16,
}

type ForwardedConnection = (Connection, Forward);

impl Forwarder<'_> {
    /// Connects to a node's controller port, which forwards every request to the controller. With
    /// `--local`, connects to the node's REST port instead.
    pub(super) async fn to_controller(
        &self,
        as_admin: bool,
    ) -> anyhow::Result<ForwardedConnection> {
        let mut last = anyhow!("no pod is running");
        for pod in &self.candidates().await? {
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

    /// Opens a port-forward to the REST port of the controller or, failing that, of another node.
    pub(super) async fn to_rest_port(&self) -> anyhow::Result<(Access, Forward)> {
        let pods = self.candidates().await?;
        let pod = pods.first().context("no pod is running")?;
        let port = self.cluster.spec.service.rest_port;
        self.access(pod, port, false).await
    }

    /// Replaces a port-forward whenever it ends, as it does with its pod and on Ctrl-C. The local
    /// port stays the same, so the client's retries find the new one.
    pub(super) async fn keep_open(&self, mut forward: Forward) -> Infallible {
        loop {
            let _ = forward.child.wait().await;
            for pod in self.candidates().await.unwrap_or_default() {
                let opened = self.forward(name_of(&pod), forward.local_port, forward.pod_port);
                if let Ok(opened) = opened.await {
                    forward = opened;
                    break;
                }
            }
            sleep(REOPEN_INTERVAL).await;
        }
    }

    /// Returns the running pods, with the controller first and the terminating ones last.
    async fn candidates(&self) -> anyhow::Result<Vec<Value>> {
        let mut pods = self.kubectl.pods(self.cluster).await?;
        pods.retain(|pod| pod["status"]["phase"] == "Running");
        pods.sort_by_key(|pod| {
            (
                !pod["metadata"]["deletionTimestamp"].is_null(),
                pod["metadata"]["labels"][label::CONTROLLER].is_null(),
            )
        });
        Ok(pods)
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

    /// Asks the node for its controller port, which may differ from the spec's during an update.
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
        let (access, forward) = self.access(pod, port, as_admin).await?;
        Ok((Connection::open(&access, self.options).await?, forward))
    }

    async fn access(
        &self,
        pod: &Value,
        port: u16,
        as_admin: bool,
    ) -> anyhow::Result<(Access, Forward)> {
        let protection = pod["metadata"]["annotations"][annotation::PROTECTION].as_str();
        let protection: Value = serde_json::from_str(protection.unwrap_or("{}"))?;
        let has_tls = protection["clients"]
            .as_str()
            .is_some_and(|mode| mode != "disabled");
        let needs_token = as_admin || protection["accounts"] == true;
        let (token, ca_pem, forward) = tokio::try_join!(
            self.token(needs_token),
            self.ca_pem(has_tls),
            self.forward(name_of(pod), 0, port)
        )?;
        // The certificate is issued for the Service's DNS name.
        let host = format!(
            "{}.{}.svc",
            self.cluster.instance(),
            self.cluster.in_namespace()
        );
        let local = forward.local_port;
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
        Ok((access, forward))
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

    /// Starts a port-forward. If `local_port` is 0, `kubectl` chooses it.
    async fn forward(&self, pod: &str, local_port: u16, pod_port: u16) -> anyhow::Result<Forward> {
        let mut command = self.kubectl.command(&[
            "port-forward",
            "--address=127.0.0.1",
            pod,
            &format!("{local_port}:{pod_port}"),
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
        Ok(Forward {
            local_port: local
                .with_context(|| format!("no local port in kubectl's output: {first}"))?,
            pod_port,
            child,
        })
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
