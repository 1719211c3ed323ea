//! Backups to a PVC. The operator starts a pod that mounts the PVC and waits for it to finish.

use std::time::Duration;

use dmq_crd::backup::{Claim, Destination};
use dmq_crd::{DmqMetadataBackup, DmqMetadataCluster, names};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::{Api, Client, ResourceExt as _};
use tokio::time::{Instant, sleep};

use super::files::SavedFile;
use super::{Backups, store};
use crate::access::pods_with_tls;
use crate::convert::task;
use crate::desired::{BackupTask, Desired};
use crate::error::{Error, ErrorContext as _};

/// Timeout for the pod to start, including the volume attachment and image pull.
const START_MAX: Duration = Duration::from_mins(3);
/// Timeout for writing a backup. A pod on a failed Kubernetes node would otherwise never finish.
const SAVE_MAX: Duration = Duration::from_hours(1);
/// Timeout for deleting a backup, which blocks the schedule controller.
const DISCARD_MAX: Duration = Duration::from_mins(4);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A backup file on a PVC.
pub(super) struct OnClaim<'a> {
    backups: &'a Backups,
    cluster: &'a DmqMetadataCluster,
    backup: &'a DmqMetadataBackup,
    claim: &'a Claim,
    path: String,
    location: String,
}

impl<'a> OnClaim<'a> {
    /// Returns `None` if the destination is an object store.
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

    /// Writes the backup. Returns the file and its location.
    pub(super) async fn save(&self) -> Result<(SavedFile, String), Error> {
        if let Some(why) = self.missing().await? {
            return Err(Error::Unusable(why));
        }
        let ours = ListParams::default().labels(&names::selector(self.cluster.instance()));
        let members = self.pods().list(&ours).await.doing("listing pods")?.items;
        let pod = self.desired().save_pod(self.task(), needs_tls(&members)?);
        let output = self.run(&pod, SAVE_MAX).await?;
        let saved = serde_json::from_str(&output).map_err(|error| {
            Error::Interrupted(format!("failed to parse the backup pod's result: {error}"))
        })?;
        Ok((saved, self.location.clone()))
    }

    /// Deletes the pod of an abandoned [`Self::save`], which would otherwise hold on to the PVC.
    pub(super) async fn cancel(&self) -> Result<(), Error> {
        let name = self.desired().save_pod(self.task(), false).name_any();
        match self.pods().delete(&name, &DeleteParams::default()).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
            result => result.map(drop).doing(format!("deleting pod {name}")),
        }
    }

    /// Deletes the backup file. Does nothing if the PVC no longer exists.
    pub(super) async fn discard(&self) -> Result<(), Error> {
        if self.missing().await?.is_none() {
            self.run(&self.desired().discard_pod(self.task()), DISCARD_MAX)
                .await?;
        }
        Ok(())
    }

    /// Runs the pod to completion, reusing one that a previous operator started. Returns its
    /// termination message.
    async fn run(&self, pod: &Pod, limit: Duration) -> Result<String, Error> {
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
                    "pod {name} is owned by another resource"
                )));
            }
            match outcome(&live, began.elapsed(), limit) {
                Some(outcome) => break outcome,
                None => sleep(POLL_INTERVAL).await,
            }
        };
        // Even a finished pod blocks the deletion of its PVC.
        pods.delete(&name, &DeleteParams::default())
            .await
            .doing(format!("deleting pod {name}"))?;
        outcome.map_err(|why| Error::Interrupted(format!("{}: {why}", self.location)))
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

/// Returns an error message for the user if the PVC does not exist.
pub(crate) async fn missing(
    client: &Client,
    namespace: &str,
    claim: &Claim,
) -> Result<Option<String>, Error> {
    let name = &claim.name;
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), namespace);
    let named = ListParams::default().fields(&format!("metadata.name={name}"));
    let found = claims.list(&named).await.doing("listing PVCs")?;
    Ok(found.items.is_empty().then(|| format!("destination.claim.name is '{name}', but no such PersistentVolumeClaim exists in this namespace; create it first")))
}

/// Whether the backup pod must use TLS. While TLS is being enabled or disabled, every member
/// accepts plaintext. Fails if there are no pods, so that the token is never sent in plaintext by
/// mistake.
fn needs_tls(members: &[Pod]) -> Result<bool, Error> {
    if members.is_empty() {
        return Err(Error::Interrupted("the quorum has no pods".to_owned()));
    }
    Ok(pods_with_tls(members).len() == members.len())
}

/// Returns the termination message of a successful pod, the cause of a failure, or `None` if the
/// pod is still in progress.
fn outcome(live: &Pod, waited: Duration, limit: Duration) -> Option<Result<String, String>> {
    let (name, pod) = (live.name_any(), task(live));
    let problem = pod.problem.map(|problem| problem.message);
    if pod.succeeded {
        return Some(Ok(pod.message.unwrap_or_default()));
    }
    if pod.failed || pod.exit_code.is_some() {
        let why = pod.message.or(problem).unwrap_or_default();
        return Some(Err(format!("pod {name} failed: {}", why.trim())));
    }
    if live.metadata.deletion_timestamp.is_some() {
        return Some(Err(format!("pod {name} was deleted before it finished")));
    }
    if waited > limit {
        let minutes = limit.as_secs() / 60;
        return Some(Err(format!(
            "pod {name} did not finish within {minutes} minutes"
        )));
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

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::fixture::{self, failure};

    fn after(waited: Duration, status: &Value) -> Option<Result<String, String>> {
        let pod = json!({"metadata": {"name": "p"}, "status": status});
        outcome(&serde_json::from_value(pod).unwrap(), waited, SAVE_MAX)
    }

    #[test]
    fn container_exit_code_determines_the_outcome() {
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
    fn pending_pod_fails_after_the_start_timeout() {
        let stuck = json!({"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False", "message": "no volume"}]});
        assert_eq!(after(START_MAX, &stuck), None);
        assert_eq!(
            after(START_MAX * 2, &stuck),
            Some(Err("pod p did not start: no volume".to_owned()))
        );
        assert_eq!(after(START_MAX * 2, &json!({"phase": "Running"})), None);
    }

    #[test]
    fn running_pod_fails_on_timeout_or_eviction() {
        let runs = json!({"phase": "Running"});
        let late = after(SAVE_MAX * 2, &runs).unwrap().unwrap_err();
        assert_eq!(late, "pod p did not finish within 60 minutes");
        let evicted = json!({"metadata": {"name": "p", "deletionTimestamp": "2026-01-01T00:00:00Z"}, "status": runs});
        let evicted = outcome(
            &serde_json::from_value(evicted).unwrap(),
            POLL_INTERVAL,
            SAVE_MAX,
        );
        assert_eq!(
            evicted.unwrap().unwrap_err(),
            "pod p was deleted before it finished"
        );
    }

    #[test]
    fn tls_check_fails_when_the_quorum_has_no_pods() {
        assert!(needs_tls(&[]).is_err_and(|error| !error.is_permanent()));
        let plain = serde_json::from_value(fixture::pod(0, true)).unwrap();
        assert!(!needs_tls(&[plain]).unwrap());
    }

    /// Runs a pod whose name is already taken by a finished pod of `owner`. Returns the result and
    /// the HTTP methods used.
    async fn run_with_existing_pod(owner: &str) -> (Result<String, String>, Vec<String>) {
        let pod = |uid: &str| {
            let owner = json!({"apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataBackup", "name": "now", "uid": uid});
            json!({"metadata": {"name": "p", "ownerReferences": [owner]}, "status": {"phase": "Succeeded"}})
        };
        let live = pod(owner);
        let api = fixture::Api::new(move |sent| match sent.method.as_str() {
            "POST" => failure(409, "AlreadyExists"),
            _ => (200, live.clone()),
        });
        let (context, _triggers) = api.context();
        let stop = futures::FutureExt::shared(futures::FutureExt::boxed(std::future::pending()));
        let backups = Backups::new(context.client, context.settings, String::new(), stop);
        let cluster = fixture::observation([true; 3]).state.cluster;
        let backup =
            json!({"metadata": {"name": "now", "uid": "u"}, "spec": {"clusterName": "meta"}});
        let backup = serde_json::from_value(backup).unwrap();
        let destination = serde_json::from_value(json!({"claim": {"name": "mine"}})).unwrap();
        let file = OnClaim::of(&backups, &cluster, &backup, &destination).unwrap();
        let result = file
            .run(&serde_json::from_value(pod("u")).unwrap(), SAVE_MAX)
            .await;
        let methods = api.sent().into_iter().map(|sent| sent.method).collect();
        (result.map_err(|error| error.to_string()), methods)
    }

    #[tokio::test]
    async fn existing_pod_is_reused_only_if_the_backup_owns_it() {
        let (result, methods) = run_with_existing_pod("u").await;
        assert_eq!(
            (result, methods.join(" ")),
            (Ok(String::new()), "POST GET DELETE".to_owned())
        );
        let (result, methods) = run_with_existing_pod("other").await;
        assert_eq!(result.unwrap_err(), "pod p is owned by another resource");
        assert_eq!(methods, ["POST", "GET"]);
    }
}
