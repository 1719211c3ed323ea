//! Backups on a claim: the operator starts a pod that mounts the claim, and waits for the end of the pod.

use std::time::Duration;

use dmq_api::client::SnapshotHead;
use dmq_crd::backup::{Claim, Destination};
use dmq_crd::{DmqMetadataBackup, DmqMetadataCluster, names};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::{Api, Client, ResourceExt as _};
use tokio::time::{Instant, sleep};

use super::{Backups, store};
use crate::access::pods_with_tls;
use crate::desired::{BackupTask, Desired};
use crate::error::{Doing as _, Error};
use crate::observe::task;

/// Time for a pod to start: the volume is attached, and the image is pulled.
const START_MAX: Duration = Duration::from_mins(3);
/// Pause between two looks at a pod.
const LOOK: Duration = Duration::from_secs(1);

/// The file of one backup on a claim.
pub(super) struct OnClaim<'a> {
    backups: &'a Backups,
    cluster: &'a DmqMetadataCluster,
    backup: &'a DmqMetadataBackup,
    claim: &'a Claim,
    path: String,
    location: String,
}

impl<'a> OnClaim<'a> {
    /// `None`: the destination is an object store.
    pub(super) fn of(
        backups: &'a Backups,
        cluster: &'a DmqMetadataCluster,
        backup: &'a DmqMetadataBackup,
        destination: &'a Destination,
    ) -> Option<Self> {
        let path = store::path_of(destination, &store::file_name(backup)).ok()?;
        Some(Self {
            backups,
            cluster,
            backup,
            claim: destination.claim.as_ref()?,
            location: format!("{}/{path}", store::root(destination)?),
            path: path.to_string(),
        })
    }

    /// Writes the file. Returns what the file holds, and its location.
    pub(super) async fn save(&self) -> Result<(SnapshotHead, String), Error> {
        if let Some(why) = self.missing().await? {
            return Err(Error::Unusable(why));
        }
        let ours = ListParams::default().labels(&names::selector(self.cluster.instance()));
        let members = self.pods().list(&ours).await.doing("listing pods")?.items;
        // While TLS comes or goes, every member takes plain text.
        let with_tls = !members.is_empty() && pods_with_tls(&members).len() == members.len();
        let said = self
            .run(&self.desired().save_pod(self.task(), with_tls))
            .await?;
        let head = serde_json::from_str(&said).map_err(|error| {
            Error::BrokeOff(format!("the pod of the backup left no result: {error}"))
        })?;
        Ok((head, self.location.clone()))
    }

    /// Deletes the file. A claim that is gone has no files.
    pub(super) async fn discard(&self) -> Result<(), Error> {
        if self.missing().await?.is_none() {
            self.run(&self.desired().discard_pod(self.task())).await?;
        }
        Ok(())
    }

    /// Runs the pod, or goes on with the pod that an earlier operator started. Returns the last words of the pod.
    async fn run(&self, pod: &Pod) -> Result<String, Error> {
        let (pods, name) = (self.pods(), pod.name_any());
        match pods.create(&PostParams::default(), pod).await {
            Err(kube::Error::Api(status)) if status.is_already_exists() => {}
            created => drop(created.doing(format!("creating pod {name}"))?),
        }
        let began = Instant::now();
        let outcome = loop {
            let live = pods.get(&name).await.doing(format!("reading pod {name}"))?;
            if live.owner_references() != pod.owner_references() {
                return Err(Error::Unusable(format!(
                    "pod {name} belongs to another object"
                )));
            }
            match outcome(&live, began.elapsed()) {
                Some(outcome) => break outcome,
                None => sleep(LOOK).await,
            }
        };
        // A pod that has ended would still block the deletion of the claim.
        pods.delete(&name, &DeleteParams::default())
            .await
            .doing(format!("deleting pod {name}"))?;
        outcome.map_err(|why| Error::BrokeOff(format!("{}: {why}", self.location)))
    }

    async fn missing(&self) -> Result<Option<String>, Error> {
        missing(
            &self.backups.client,
            self.cluster.in_namespace(),
            self.claim,
        )
        .await
    }

    fn pods(&self) -> Api<Pod> {
        Api::namespaced(self.backups.client.clone(), self.cluster.in_namespace())
    }

    fn desired(&self) -> Desired<'_> {
        Desired::new(self.cluster, &self.backups.settings, "")
    }

    fn task(&self) -> BackupTask<'_> {
        BackupTask {
            backup: self.backup,
            claim: &self.claim.name,
            path: &self.path,
        }
    }
}

/// What to tell the user if the claim does not exist.
pub(crate) async fn missing(
    client: &Client,
    namespace: &str,
    claim: &Claim,
) -> Result<Option<String>, Error> {
    let name = &claim.name;
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), namespace);
    let named = ListParams::default().fields(&format!("metadata.name={name}"));
    let found = claims.list(&named).await.doing("listing claims")?;
    Ok(found.items.is_empty().then(|| format!("destination.claim.name is '{name}', but this namespace has no PersistentVolumeClaim of that name: create the claim")))
}

/// The last words of a pod that succeeded, or why the pod failed. `None`: the pod needs more time.
fn outcome(live: &Pod, waited: Duration) -> Option<Result<String, String>> {
    let (name, pod) = (live.name_any(), task(live));
    let problem = pod.problem.map(|problem| problem.message);
    // The exit code counts too, because an injected sidecar may keep the pod running.
    if pod.succeeded || exit_code(live) == Some(0) {
        return Some(Ok(pod.message.unwrap_or_default()));
    }
    if pod.failed || exit_code(live).is_some() {
        let why = pod.message.or(problem).unwrap_or_default();
        return Some(Err(format!("pod {name} failed: {}", why.trim())));
    }
    let runs = live
        .status
        .as_ref()
        .and_then(|status| status.phase.as_deref())
        == Some("Running");
    (!runs && waited > START_MAX).then(|| {
        let why = problem.unwrap_or_else(|| format!("see `kubectl events --for pod/{name}`"));
        Err(format!("pod {name} did not start: {why}"))
    })
}

fn exit_code(live: &Pod) -> Option<i32> {
    let mut containers = live.status.as_ref()?.container_statuses.as_ref()?.iter();
    let ours = containers.find(|container| ["save", "discard"].contains(&&*container.name))?;
    Some(ours.state.as_ref()?.terminated.as_ref()?.exit_code)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn after(waited: Duration, status: &Value) -> Option<Result<String, String>> {
        let pod = json!({"metadata": {"name": "p"}, "status": status});
        outcome(&serde_json::from_value(pod).unwrap(), waited)
    }

    #[test]
    fn the_end_of_the_command_decides() {
        let ended = |phase: &str, code: i32| {
            let state = json!({"terminated": {"exitCode": code, "message": "words"}});
            after(
                Duration::ZERO,
                &json!({"phase": phase, "containerStatuses": [{"name": "save", "state": state}]}),
            )
        };
        for phase in ["Succeeded", "Running"] {
            assert_eq!(ended(phase, 0), Some(Ok("words".to_owned())));
        }
        assert_eq!(
            ended("Failed", 1),
            Some(Err("pod p failed: words".to_owned()))
        );
    }

    #[test]
    fn only_a_pod_that_does_not_start_is_given_up() {
        let stuck = json!({"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False", "message": "no volume"}]});
        assert_eq!(after(START_MAX, &stuck), None);
        assert_eq!(
            after(START_MAX * 2, &stuck),
            Some(Err("pod p did not start: no volume".to_owned()))
        );
        assert_eq!(after(START_MAX * 2, &json!({"phase": "Running"})), None);
    }
}
