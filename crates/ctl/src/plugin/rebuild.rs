//! The `kafka rebuild` subcommand: rebuilds the state from the brokers' pods, and has the operator
//! restore it. See `docs/development/kafka-rebuild.md`.

mod collect;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use dmq_api::rest::kafka::KafkaResponse;
use dmq_crd::condition::STALLED;
use dmq_crd::names::{self, APP, REBUILT_BACKUP, annotation::REBUILD_FROM};
use dmq_crd::{DmqMetadataCluster, Reason};
use dmq_import::{Backup, Rebuild, read_backup, write_backup};
use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use self::collect::Brokers;
use super::forward::Forwarder;
use super::kubectl::{KIND, name_of};
use crate::commands::backup::download;
use crate::connect::Connection;
use crate::output::{joined, line};

/// How long the operator may take to start. It also allows for a clock that is behind.
const REQUEST_LIFETIME: Duration = Duration::from_mins(10);
/// How long the operator has to restart the quorum.
const RESTORE_TIMEOUT: Duration = Duration::from_mins(15);
/// How long the brokers then have to find it.
const BROKERS_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
pub(super) struct Command {
    #[command(flatten)]
    brokers: Brokers,
    /// The quorum's latest backup, for the settings that brokers are never sent. If the quorum has a
    /// controller, the default is a fresh backup.
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,
    /// Continue the history that this broker has followed. Required if there are several.
    #[arg(long, value_name = "ID")]
    from_broker: Option<u32>,
    /// Keep the brokers' copies in this new directory. They contain credentials.
    #[arg(long, value_name = "DIR")]
    keep_copies: Option<PathBuf>,
    /// Replace the quorum's data, by giving the cluster ID. Without this flag, the command only
    /// shows what it has found.
    #[arg(long, value_name = "CLUSTER ID", allow_hyphen_values = true)]
    force_cluster_id: Option<String>,
}

impl Command {
    pub(super) async fn run(self, forwarder: &Forwarder<'_>) -> anyhow::Result<()> {
        let cluster = forwarder.cluster;
        let kafka = cluster.spec.kafka.as_ref();
        let kafka =
            kafka.context("this quorum serves no Kafka brokers, because spec.kafka is unset")?;
        // Only the user can read this directory, which is deleted on exit.
        let scratch = tempfile::tempdir()?;
        let (backup, is_in_service) = self.backup(forwarder, scratch.path()).await?;
        let copies = self.directory_for_copies(scratch.path())?;
        let directories = (self.brokers.collect(forwarder.kubectl, cluster, copies)).await?;
        let state = backup.as_deref().map(read_backup).transpose()?;
        let state = state.map(Backup::into_image);
        // A quorum that started empty has only defaults, which must not pass for the user's settings.
        let state = state.filter(|it| self.backup.is_some() || it.brokers().next().is_some());
        let rebuild = Rebuild {
            directories: &directories,
            backup: state.as_ref(),
            from_broker: self.from_broker,
            id_base: Some(kafka.node_id_base),
            level_max: level_max(cluster),
        };
        let rebuilt = rebuild.run()?;
        drop(state);
        let prefix = format!("{}/", copies.display());
        for text in rebuilt.report.lines() {
            line(text.strip_prefix(&prefix).unwrap_or(text))?;
        }
        ensure!(
            !is_in_service,
            "nothing was changed: the quorum has a controller, and holds no broker"
        );
        self.check_force(cluster, rebuilt.cluster.image.cluster_id().as_str())?;
        let file = scratch.path().join("rebuilt.backup");
        let incarnation = write_backup(&file, rebuilt.cluster)?.info.meta.incarnation;
        let pod = request_restore(forwarder, &file, incarnation.number).await?;
        line(&format!(
            "restoring the quorum on pod {}; the operator continues even if you stop this command",
            pod.0
        ))?;
        wait_for_restore(forwarder, &pod).await?;
        confirm(forwarder).await
    }

    /// Returns the backup to use, and whether a controller is serving all brokers that fetch.
    async fn backup(
        &self,
        forwarder: &Forwarder<'_>,
        scratch: &Path,
    ) -> anyhow::Result<(Option<PathBuf>, bool)> {
        let status = forwarder.cluster.status.as_ref();
        if status.is_none_or(|status| status.leader.is_none()) {
            return Ok((self.backup.clone(), false));
        }
        let (connection, _forward) = forwarder.to_controller(true).await?;
        let status: KafkaResponse = connection.read("/kafka").await?;
        let mut file = self.backup.clone();
        if file.is_none() {
            download(
                &connection,
                file.insert(scratch.join("quorum.backup")),
                false,
            )
            .await?;
        }
        Ok((file, status.held_brokers.is_empty()))
    }

    fn directory_for_copies<'a>(&'a self, scratch: &'a Path) -> anyhow::Result<&'a Path> {
        use std::os::unix::fs::DirBuilderExt as _;
        let Some(kept) = &self.keep_copies else {
            return Ok(scratch);
        };
        let created = std::fs::DirBuilder::new().mode(0o700).create(kept);
        created.with_context(|| format!("cannot create {}", kept.display()))?;
        Ok(kept)
    }

    fn check_force(&self, cluster: &DmqMetadataCluster, theirs: &str) -> anyhow::Result<()> {
        let ours = cluster
            .status
            .as_ref()
            .and_then(|it| it.cluster_id.as_deref());
        ensure!(
            ours == Some(theirs),
            "nothing was changed: the brokers belong to cluster {theirs}, but this quorum does not. \
             Recreate it on empty volumes with spec.clusterId: {theirs}, and run this command again"
        );
        match self.force_cluster_id.as_deref() {
            Some(given) if given == theirs => Ok(()),
            Some(given) => bail!("nothing was changed: this is cluster {theirs}, not {given}"),
            None => bail!(
                "nothing was changed. To replace the quorum's data with this state, run this \
                 command again with --force-cluster-id={theirs}"
            ),
        }
    }
}

/// Returns the feature level of the previous release, if a member may run that.
fn level_max(cluster: &DmqMetadataCluster) -> Option<u32> {
    let running = cluster.status.as_ref().and_then(|it| it.version.as_ref());
    let mut versions = running.into_iter().chain(&cluster.spec.version);
    versions
        .any(|version| version.starts_with("0.6."))
        .then_some(10)
}

/// Sends the file to a running member, and names its pod to the operator. Returns the pod's name
/// and UID.
async fn request_restore(
    forwarder: &Forwarder<'_>,
    file: &Path,
    incarnation: u64,
) -> anyhow::Result<(String, String)> {
    let Forwarder {
        kubectl, cluster, ..
    } = forwarder;
    let mut failure = "no pod is running".to_owned();
    for pod in kubectl.pods(cluster).await? {
        let (name, uid) = (
            name_of(&pod),
            pod["metadata"]["uid"].as_str().unwrap_or_default(),
        );
        let exec = ["exec", "--stdin", name, "--container", APP, "--"];
        let receive = [&exec[..], &[APP, "kafka", "receive", REBUILT_BACKUP]].concat();
        let output = kubectl
            .command(&receive)
            .stdin(File::open(file)?)
            .output()
            .await?;
        if output.status.success() {
            let deadline = (Timestamp::now() + REQUEST_LIFETIME).as_second();
            let request = format!("{REBUILD_FROM}={uid}:{incarnation}:{deadline}");
            let annotate = [
                "annotate",
                "--overwrite",
                KIND,
                cluster.instance(),
                &request,
            ];
            kubectl.text(&annotate).await?;
            return Ok((name.to_owned(), uid.to_owned()));
        }
        failure = format!("{name}: {}", String::from_utf8_lossy(&output.stderr).trim());
    }
    bail!(
        "nothing was changed, because no member took the rebuilt state ({failure}). It needs a \
         running node of this plugin's version. If a pod cannot start on its volume, delete its \
         PVCs and the pod"
    )
}

/// Waits until the pod has been recreated and the quorum has a controller.
async fn wait_for_restore(
    forwarder: &Forwarder<'_>,
    (name, uid): &(String, String),
) -> anyhow::Result<()> {
    let (kubectl, quorum) = (forwarder.kubectl, forwarder.cluster.instance());
    let deadline = Instant::now() + RESTORE_TIMEOUT;
    while Instant::now() < deadline {
        let pods = kubectl.pods(forwarder.cluster).await?;
        let is_new = (pods.iter()).any(|it| name_of(it) == name && it["metadata"]["uid"] != **uid);
        let status = kubectl
            .cluster(Some(quorum))
            .await?
            .status
            .unwrap_or_default();
        let removal = format!("{REBUILD_FROM}-");
        let withdraw = async || kubectl.text(&["annotate", KIND, quorum, &removal]).await;
        if let Some(stalled) = status.condition(STALLED) {
            if stalled.message.contains(REBUILD_FROM)
                && stalled.reason == Reason::RecoveryRejected.as_str()
            {
                withdraw().await?;
                bail!("nothing was changed. {}", stalled.message);
            }
            ensure!(
                stalled.reason != Reason::RecoveryFailed.as_str(),
                "{}",
                stalled.message
            );
        }
        if is_new && status.leader.is_some_and(|leader| leader.pod_name == *name) {
            return withdraw().await.map(drop);
        }
        sleep(POLL_INTERVAL).await;
    }
    bail!(
        "timed out waiting for the operator, which may be older than this plugin; check \
         `kubectl dmq status {quorum}` and the pod {}",
        names::recovery_pod(quorum, name.rsplit('-').next().unwrap_or("0").parse()?)
    )
}

/// Confirms the recovery if every broker follows the new quorum, since nothing is lost then.
async fn confirm(forwarder: &Forwarder<'_>) -> anyhow::Result<()> {
    let (connection, _forward) = forwarder.to_controller(true).await?;
    let deadline = Instant::now() + BROKERS_TIMEOUT;
    while let Some(brokers) = not_following(&connection).await? {
        ensure!(
            Instant::now() < deadline,
            "the quorum is rebuilt, but brokers {brokers} are held or have not fetched; see \
             `kubectl dmq kafka status`, and \"Kafka brokers are held\" in the troubleshooting guide"
        );
        sleep(POLL_INTERVAL).await;
    }
    connection.client.confirm_kafka_recovery().await?;
    line("the quorum is rebuilt, and every broker follows it; the other members rejoin next")
}

async fn not_following(connection: &Connection) -> anyhow::Result<Option<String>> {
    let status: KafkaResponse = connection.read("/kafka").await?;
    if !status.is_controller {
        return Ok(Some("(unknown)".to_owned()));
    }
    let held = status.held_brokers.iter().map(|broker| broker.id);
    let brokers: Vec<u32> = held
        .chain(status.unchecked_brokers.unwrap_or_default())
        .collect();
    Ok((!brokers.is_empty()).then(|| joined(brokers)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn level_is_limited_while_any_member_may_run_the_previous_release() {
        for (running, wanted, level) in [
            ("0.7.0", "0.6.1", Some(10)),
            ("0.6.0", "0.7.0", Some(10)),
            ("0.7.0", "0.7.0", None),
        ] {
            let cluster = serde_json::json!({
                "metadata": {}, "spec": {"version": wanted}, "status": {"version": running},
            });
            assert_eq!(level_max(&serde_json::from_value(cluster).unwrap()), level);
        }
    }
}
