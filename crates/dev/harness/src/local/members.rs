//! Changes membership as an administrator would, through the REST API and the nodes' address books.

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use reqwest::Method;
use serde_json::{Value, json};

use super::quorum::{Quorum, config_path, configuration};
use crate::rest::{HttpResponse, retry_until};
use crate::wait::wait_until;

/// Path prefix of the quorum routes.
const QUORUM: &str = "/api/v1/metadata/quorum";

/// The incarnation of a log that has never been through a recovery.
const FIRST: &str = "1";

impl Quorum {
    /// Writes the config file of every non-standby node, with exactly those nodes in its address
    /// book. Running nodes reload the file.
    pub(super) fn write_address_books(&self) -> anyhow::Result<()> {
        let is_standby = |id: u32| self.standbys.iter().any(|node| node.id == id);
        let all = self.ports.iter().copied();
        let known: Vec<(u32, u16)> = all.filter(|(id, _)| !is_standby(*id)).collect();
        let dir = self.dir();
        for &(id, _) in &known {
            let text = configuration(id, &known, &self.links, &self.options)?;
            // Nodes poll their config files, so replace them atomically.
            let (file, new) = (config_path(&dir, id), dir.join("book.new"));
            std::fs::write(&new, text)?;
            std::fs::rename(new, file)?;
        }
        Ok(())
    }

    /// Returns the path of a node's config file.
    pub fn configuration_file(&self, id: u32) -> PathBuf {
        config_path(&self.dir(), id)
    }

    /// Returns the REST ports of all nodes, including standbys, ordered by node ID.
    pub fn rest_ports(&self) -> Vec<u16> {
        let nodes = self.nodes.iter().chain(&self.standbys);
        let mut ports: Vec<(u32, u16)> = nodes.map(|node| (node.id, node.rest_port)).collect();
        ports.sort_unstable();
        ports.into_iter().map(|(_, port)| port).collect()
    }

    /// Formats a standby node, adds it to all address books and starts it. It does not join the
    /// quorum yet.
    pub async fn add(&mut self, id: u32) -> anyhow::Result<()> {
        let at = self.standbys.iter().position(|node| node.id == id);
        let node = self
            .standbys
            .remove(at.with_context(|| format!("no standby node {id}"))?);
        self.nodes.push(node);
        self.write_address_books()?;
        self.format(id, FIRST)?;
        self.start_empty(id).await
    }

    /// Writes a config file that lists only this node and `seeds`, and leaves those of the other
    /// nodes alone. A standby becomes a regular node, but is neither formatted nor started.
    pub fn configure_alone(&mut self, id: u32, seeds: &[u32]) -> anyhow::Result<()> {
        if let Some(at) = self.standbys.iter().position(|node| node.id == id) {
            self.nodes.push(self.standbys.remove(at));
        }
        let mut known = self.ports.clone();
        known.retain(|(other, _)| *other == id || seeds.contains(other));
        let new = self.dir().join("book.new");
        std::fs::write(&new, configuration(id, &known, &self.links, &self.options)?)?;
        Ok(std::fs::rename(new, self.configuration_file(id))?)
    }

    /// Kills a node that has left the quorum, deletes its data and makes it a standby again.
    pub fn retire(&mut self, id: u32) -> anyhow::Result<()> {
        self.node(id)?.kill()?;
        let retired = self.nodes.extract_if(.., |node| node.id == id);
        self.standbys.extend(retired);
        Ok(std::fs::remove_dir_all(self.data_directory(id))?)
    }

    /// Wipes the disk of a killed node and restarts it with a new directory ID.
    pub async fn wipe(&mut self, id: u32) -> anyhow::Result<()> {
        self.wipe_for(id, FIRST).await
    }

    /// Like [`Self::wipe`], but formats the node for the given incarnation, as shown by
    /// `GET /quorum`.
    pub async fn wipe_for(&mut self, id: u32, incarnation: &str) -> anyhow::Result<()> {
        std::fs::remove_dir_all(self.data_directory(id))?;
        self.format(id, incarnation)?;
        // The node joins an existing quorum. `--bootstrap` would be rejected if its database
        // survived the wipe.
        self.node(id)?.without_bootstrap();
        self.start_empty(id).await
    }

    fn format(&self, id: u32, incarnation: &str) -> anyhow::Result<()> {
        let volume = self.data_directory(id);
        let volume = volume.parent().context("data directory has no parent")?;
        let node = self.nodes.iter().find(|node| node.id == id);
        let mut program = node.with_context(|| format!("no node {id}"))?.program()?;
        let file = self.configuration_file(id);
        let output = program
            .arg("format")
            .arg(format!("--config={}", file.display()))
            .arg(format!("--node-id={id}"))
            .arg("--cluster-id=dmq")
            .arg(format!("--incarnation={incarnation}"))
            .arg(format!("--log-dir={}", volume.display()))
            .output()?;
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        ensure!(output.status.success(), "format failed: {text}");
        Ok(())
    }

    /// Starts a node with an empty disk and waits until it responds.
    pub async fn start_empty(&mut self, id: u32) -> anyhow::Result<()> {
        self.node(id)?.start()?;
        wait_until(&format!("node {id} responds"), async || {
            self.node(id)?.check()?;
            Ok(self.seen_by(id).await.map(drop))
        })
        .await
    }

    /// Returns the node's `GET /quorum` response, or `None` if the request fails.
    pub async fn seen_by(&mut self, id: u32) -> Option<Value> {
        let response = self.rest(id).ok()?.get("/quorum").await.ok()?;
        response.is_success().then_some(response.json)
    }

    /// Returns the `{id, directoryId}` that a node reports for itself.
    pub async fn member(&mut self, id: u32) -> anyhow::Result<Value> {
        let seen = self
            .seen_by(id)
            .await
            .with_context(|| format!("node {id} is not responding"))?;
        Ok(json!({ "id": id, "directoryId": seen["directoryId"] }))
    }

    /// Waits until a running node is the leader, and returns its ID. Does not require agreement,
    /// since removed nodes may have a stale view.
    pub async fn leading(&mut self) -> anyhow::Result<u32> {
        let ids = self.running();
        let found = wait_until(&format!("one of {ids:?} is the leader"), async || {
            let mut leaders = Vec::new();
            for &id in &ids {
                self.node(id)?.check()?;
                if let Some(seen) = self
                    .seen_by(id)
                    .await
                    .filter(|seen| seen["state"] == "LEADER")
                {
                    leaders.push((seen["term"].as_u64(), id));
                }
            }
            Ok(leaders.into_iter().max().map(|(_, id)| id))
        })
        .await;
        found.with_context(|| self.logs())
    }

    /// Returns the IDs of the running nodes.
    pub(super) fn running(&self) -> Vec<u32> {
        let nodes = self.nodes.iter().filter(|node| node.is_running());
        nodes.map(|node| node.id).collect()
    }

    /// Sends a membership change to the controller, based on its committed membership, and retries
    /// until the response is final. A new controller may not yet know which membership is
    /// committed. It then rejects the change, and the retry reads the membership again.
    pub async fn change_members(
        &mut self,
        method: Method,
        path: &str,
        body: &Value,
    ) -> anyhow::Result<HttpResponse> {
        let what = format!("{method} {path} {body} gets a final response");
        let send = async || {
            let controller = self.leading().await?;
            let rest = self.rest(controller)?;
            let seen = rest.get("/quorum").await?.success()?;
            let expected = seen.number("committedMembershipIndex")?;
            let path = format!("{QUORUM}{path}");
            let response = if method == Method::DELETE {
                let path = format!("{path}?expectedMembershipIndex={expected}");
                rest.send(method.clone(), &path, None, &[]).await
            } else {
                let mut body = body.clone();
                body["expectedMembershipIndex"] = json!(expected);
                rest.send(method.clone(), &path, Some(body.to_string()), &[])
                    .await
            };
            // A controller that removes itself may exit without responding. Retry against its
            // successor.
            Ok(response.ok())
        };
        retry_until(&what, send, |response| {
            !response.may_retry() && response.code() != "STALE_MEMBERSHIP"
        })
        .await
    }

    /// Removes an observer. `UNKNOWN_MEMBER` counts as success, since an earlier attempt may have
    /// removed it.
    pub async fn remove_observer(&mut self, id: u32) -> anyhow::Result<()> {
        let path = format!("/observers/{id}");
        let response = self
            .change_members(Method::DELETE, &path, &Value::Null)
            .await?;
        let gone = response.code() == "UNKNOWN_MEMBER";
        ensure!(gone || response.status == 204, "{}", response.text);
        let controller = self.leading().await?;
        let seen = self.seen_by(controller).await.unwrap_or_default();
        let rows = seen["observers"].as_array().cloned().unwrap_or_default();
        ensure!(rows.iter().all(|row| row["id"] != json!(id)), "{seen}");
        Ok(())
    }

    /// Adds a node as an observer and waits until it has caught up enough to be promoted.
    pub async fn add_observer(&mut self, id: u32) -> anyhow::Result<()> {
        let member = self.member(id).await?;
        let response = self
            .change_members(Method::POST, "/observers", &member)
            .await?
            .success()?;
        let observers = response.json["observers"].as_array();
        ensure!(
            observers.is_some_and(|all| all.contains(&member)),
            "{}",
            response.text
        );
        let waited = wait_until(&format!("observer {id} is caught up"), async || {
            let controller = self.leading().await?;
            let seen = self.seen_by(controller).await.unwrap_or_default();
            let rows = seen["observers"].as_array().cloned().unwrap_or_default();
            let row = rows
                .into_iter()
                .find(|row| row["directoryId"] == member["directoryId"]);
            Ok(row.filter(|row| row["caughtUp"] == json!(true)).map(drop))
        })
        .await;
        waited.with_context(|| self.logs())
    }

    /// Makes these nodes the voters. Retries on `NOT_CAUGHT_UP`, because the controller rejects an
    /// observer that has been unresponsive for a second, which can happen on a busy machine.
    pub async fn set_voters(&mut self, ids: &[u32]) -> anyhow::Result<HttpResponse> {
        let what = format!("{ids:?} are eligible to vote");
        let send = async || self.try_set_voters(ids).await.map(Some);
        retry_until(&what, send, |response| response.code() != "NOT_CAUGHT_UP").await
    }

    /// Requests that these nodes become the voters, without retrying on `NOT_CAUGHT_UP`.
    pub async fn try_set_voters(&mut self, ids: &[u32]) -> anyhow::Result<HttpResponse> {
        let mut voters = Vec::new();
        for id in ids {
            voters.push(self.member(*id).await?);
        }
        let body = json!({ "voters": voters });
        self.change_members(Method::PUT, "/voters", &body).await
    }
}
