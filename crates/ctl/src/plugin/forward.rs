//! Connections to the nodes through `kubectl port-forward`.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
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

/// The way into the pods of one quorum.
pub(super) struct Forwarder<'a> {
    pub(super) kubectl: &'a Kubectl,
    pub(super) cluster: &'a DmqMetadataCluster,
    pub(super) options: Options,
}

/// A connection, and the port-forward that lives as long as this value.
type Forwarded = (Connection, Child);

impl Forwarder<'_> {
    /// Connects to a port that passes every request on to the controller. With `--local`, connects to the node itself.
    pub(super) async fn to_controller(&self, as_admin: bool) -> anyhow::Result<Forwarded> {
        let mut pods = self.kubectl.pods(self.cluster).await?;
        pods.retain(|pod| pod["status"]["phase"] == "Running");
        pods.sort_by_key(|pod| {
            (
                !pod["metadata"]["deletionTimestamp"].is_null(),
                pod["metadata"]["labels"][label::CONTROLLER].is_null(),
            )
        });
        let mut last = anyhow!("no pod runs");
        for pod in &pods {
            match self.through(pod, as_admin).await {
                Ok(forwarded) => return Ok(forwarded),
                Err(error) => last = error,
            }
        }
        bail!(
            "{}\nSee `kubectl dmq status {}`. Reads with --local need no majority.",
            in_one_line(&last),
            self.cluster.instance()
        )
    }

    /// What each node says of itself, or why it says nothing, by pod.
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

    /// A node of the first release has no controller port.
    async fn through(&self, pod: &Value, as_admin: bool) -> anyhow::Result<Forwarded> {
        let direct = self
            .open(pod, self.cluster.spec.service.rest_port, as_admin)
            .await?;
        match direct.0.first.controller_port {
            Some(port) if !self.options.local => self.open(pod, port, as_admin).await,
            _ => Ok(direct),
        }
    }

    async fn open(&self, pod: &Value, port: u16, as_admin: bool) -> anyhow::Result<Forwarded> {
        let protection = pod["metadata"]["annotations"][annotation::PROTECTION].as_str();
        let protection: Value = serde_json::from_str(protection.unwrap_or("{}"))?;
        let has_tls = protection["clients"]
            .as_str()
            .is_some_and(|mode| mode != "disabled");
        let needs_token = as_admin || protection["accounts"] == true;
        let (token, authorities, (local, child)) = tokio::try_join!(
            self.token(needs_token),
            self.authorities(has_tls),
            self.forward(name_of(pod), port)
        )?;
        // The certificate names the Service.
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
        let access = Access {
            urls: vec![url],
            token,
            authorities,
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
                read.map(Some)
                    .context("set DMQ_TOKEN, because the operator's token cannot be read")
            }
            given => Ok(given),
        }
    }

    async fn authorities(&self, has_tls: bool) -> anyhow::Result<Option<String>> {
        if !has_tls {
            return Ok(None);
        }
        self.kubectl
            .secret(&names::client_ca(self.cluster.instance()), key::AUTHORITIES)
            .await
            .map(Some)
    }

    /// Returns the port on the loopback that `kubectl` has chosen.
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
            BufReader::new(child.stdout.take().context("no pipe")?),
            String::new(),
        );
        let limit = Duration::from_secs(self.options.timeout);
        timeout(limit, output.read_line(&mut first))
            .await
            .context("the port-forward does not start")??;
        if first.is_empty() {
            bail!(
                "{}",
                String::from_utf8_lossy(&child.wait_with_output().await?.stderr).trim()
            );
        }
        // `kubectl` prints a line for each connection, and ends if the pipe is closed.
        tokio::spawn(async move { copy(&mut output, &mut sink()).await });
        // `Forwarding from 127.0.0.1:40123 -> 8080`
        let local = first.split([':', ' ']).find_map(|word| word.parse().ok());
        Ok((
            local.with_context(|| format!("kubectl named no port: {first}"))?,
            child,
        ))
    }
}

/// The error without the advice, which names flags of `dmqctl`.
fn in_one_line(error: &anyhow::Error) -> String {
    crate::advice::explain(error)
        .lines()
        .next()
        .unwrap_or_default()
        .to_owned()
}
