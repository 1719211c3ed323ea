//! Reconciles a quorum's backup schedule: creates the backup that is due, enforces retention, and
//! writes the `BackupHealthy` condition.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dmq_crd::condition::BACKUP_HEALTHY;
use dmq_crd::names::{self, BACKUP_FIELD_MANAGER, FIELD_MANAGER, annotation, label};
use dmq_crd::{DmqMetadataBackup, DmqMetadataBackupSpec, DmqMetadataCluster, Reason};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::core::PartialObjectMeta;
use kube::runtime::controller::Action as Next;
use kube::{Resource as _, ResourceExt as _};
use serde_json::json;

use super::ownership::Origin;
use super::plan::{Health, Plan, plan};
use super::pvc::OnClaim;
use super::reconcile::now;
use super::record::with_recorded_status;
use super::store::{BackupTarget, catch_panic};
use super::{Backups, REQUEUE_DELAY};
use crate::error::{Error, ErrorContext as _};
use crate::key::Key;

/// Maximum requeue delay, so that an overdue backup is noticed.
const REQUEUE_MAX: Duration = Duration::from_mins(10);

pub(super) async fn reconcile(
    object: Arc<PartialObjectMeta<DmqMetadataCluster>>,
    backups: Arc<Backups>,
) -> Result<Next, Error> {
    let key = Key::of(object.as_ref());
    let found = backups.namespaced::<DmqMetadataCluster>(&key);
    let found = found.get_opt(&key.name).await;
    let Some(cluster) = found.doing(format!("reading DmqMetadataCluster {}", key.name))? else {
        return Ok(Next::await_change());
    };
    let status = cluster.status.as_ref();
    // Leave the first status write to the quorum controller.
    let is_known = status.is_some_and(|status| status.observed_generation.is_some());
    if !is_known || cluster.is_deleted() || backups.is_managed_elsewhere(&cluster) {
        return Ok(Next::requeue(REQUEUE_DELAY));
    }
    let reconciler = Reconciler {
        backups: &backups,
        key: &key,
        cluster: &cluster,
    };
    let mut made = reconciler.list().await?;
    let origin = Origin::read(&backups.client, &cluster).await?;
    let warning = origin.as_ref().and_then(|origin| origin.warning(&made));
    // Neither a new identity nor the deletion of an on-demand backup triggers a reconcile.
    let must_poll = warning.is_some() || (origin.is_none() && !made.is_empty());
    made.retain(|backup| backup.labels().get(label::CLUSTER) == Some(&key.name));
    let now = now();
    let (mut health, mut delay) = (None, None);
    if let Some(plan) = plan(&cluster, origin.as_ref(), &made, now) {
        delay = Some(requeue_delay(now, plan.next));
        health = Some(Box::pin(reconciler.execute(plan)).await?);
    }
    if let Some(warning) = &warning {
        reconciler.warn_once(warning).await;
        let reason = Reason::EarlierBackupsFound;
        health = Some(Health::with_problem(health, reason, warning));
    }
    match &health {
        Some(health) => reconciler.write_condition(health).await?,
        None => reconciler.remove_condition().await?,
    }
    let delays = delay.into_iter().chain(must_poll.then_some(REQUEUE_DELAY));
    Ok(delays.min().map_or_else(Next::await_change, Next::requeue))
}

fn requeue_delay(now: Timestamp, next: Option<Timestamp>) -> Duration {
    let left = next.map(|next| next.duration_since(now));
    let left = left.and_then(|left| Duration::try_from(left).ok());
    left.map_or(REQUEUE_MAX, |left| {
        left.clamp(Duration::from_secs(1), REQUEUE_MAX)
    })
}

struct Reconciler<'a> {
    backups: &'a Backups,
    key: &'a Key,
    cluster: &'a DmqMetadataCluster,
}

impl Reconciler<'_> {
    /// Returns all backups that name the quorum, including on-demand ones, which have no label.
    async fn list(&self) -> Result<Vec<DmqMetadataBackup>, Error> {
        let objects = self.backups.namespaced::<DmqMetadataBackup>(self.key);
        let all = objects.list(&ListParams::default()).await;
        let all = all.doing("listing dmqmetadatabackups")?.items.into_iter();
        let named = all.filter(|backup| backup.spec.cluster_name == self.key.name);
        Ok(named.map(with_recorded_status).collect())
    }

    /// Creates the backup that is due and enforces retention. Returns the resulting condition.
    async fn execute(&self, plan: Plan<'_>) -> Result<Health, Error> {
        if let Some(due) = plan.create {
            self.create(due).await?;
        }
        // Try an unreachable destination only once. Each attempt takes minutes and delays the next
        // backup.
        let mut unreachable_destinations = Vec::new();
        // Report only the first failure, because a condition's message is limited in length.
        let mut problem = None;
        for backup in plan.delete {
            if unreachable_destinations.contains(&&backup.spec.destination) {
                continue;
            }
            if let Err(error) = self.delete(backup).await {
                unreachable_destinations
                    .extend((!error.is_permanent()).then_some(&backup.spec.destination));
                let name = backup.name_any();
                problem.get_or_insert_with(|| format!("Failed to delete backup {name}: {error}."));
            }
        }
        Ok(match problem {
            Some(problem) => {
                Health::with_problem(Some(plan.health), Reason::RetentionFailed, &problem)
            }
            None => plan.health,
        })
    }

    /// Creates the backup resource. Its name is derived from the scheduled time, which makes this
    /// idempotent.
    async fn create(&self, due: Timestamp) -> Result<(), Error> {
        let settings = self.cluster.spec.backup.as_ref();
        let name = names::scheduled_backup(&self.key.name, due);
        let spec = DmqMetadataBackupSpec {
            cluster_name: self.key.name.clone(),
            // Record the destination, so that retention can find the file after the spec changes.
            destination: settings.and_then(|settings| settings.destination.clone()),
        };
        let mut backup = DmqMetadataBackup::new(&name, spec);
        backup.metadata.labels = Some(BTreeMap::from([
            (label::MANAGED_BY.to_owned(), FIELD_MANAGER.to_owned()),
            (label::CLUSTER.to_owned(), self.key.name.clone()),
        ]));
        let due = (annotation::SCHEDULED_FOR.to_owned(), due.to_string());
        backup.metadata.annotations = Some(BTreeMap::from([due]));
        let params = PostParams {
            field_manager: Some(FIELD_MANAGER.to_owned()),
            ..PostParams::default()
        };
        let objects = self.backups.namespaced::<DmqMetadataBackup>(self.key);
        match objects.create(&params, &backup).await {
            Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
            result => result
                .map(drop)
                .doing(format!("creating DmqMetadataBackup {name}")),
        }
    }

    /// Deletes a backup. The file is deleted first, because the resource is the only record of its
    /// location.
    async fn delete(&self, backup: &DmqMetadataBackup) -> Result<(), Error> {
        if let Some(destination) = &backup.spec.destination {
            if let Some(file) = OnClaim::of(self.backups, self.cluster, backup, destination) {
                Box::pin(file.discard()).await?;
            } else {
                let target = BackupTarget::of(self.backups, backup, destination).await?;
                catch_panic(target.delete()).await?;
            }
        }
        let name = backup.name_any();
        let params = DeleteParams {
            preconditions: Some(Preconditions {
                uid: backup.uid(),
                resource_version: None,
            }),
            ..DeleteParams::default()
        };
        let objects = self.backups.namespaced::<DmqMetadataBackup>(self.key);
        match objects.delete(&name, &params).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
            result => result
                .map(drop)
                .doing(format!("deleting DmqMetadataBackup {name}")),
        }
    }

    fn stored_condition(&self) -> Option<&Condition> {
        self.cluster.status.as_ref()?.condition(BACKUP_HEALTHY)
    }

    /// Publishes the warning as an Event, unless the condition already shows it.
    async fn warn_once(&self, warning: &str) {
        let stored = self.stored_condition();
        if stored.is_none_or(|stored| !stored.message.contains(warning)) {
            let cluster = self.cluster.object_ref(&());
            self.backups
                .warn_of_earlier_backups(&cluster, warning)
                .await;
        }
    }

    /// Removes the condition if it exists. Server-side apply cannot, because the quorum controller
    /// copies the condition into its own writes and so shares its ownership.
    async fn remove_condition(&self) -> Result<(), Error> {
        if self.stored_condition().is_none() {
            return Ok(());
        }
        let all = self.cluster.status.iter().flat_map(|it| &it.conditions);
        let others: Vec<_> = all.filter(|it| it.type_ != BACKUP_HEALTHY).collect();
        let body = json!({
            "metadata": {"resourceVersion": self.cluster.metadata.resource_version},
            "status": {"conditions": others},
        });
        let params = PatchParams {
            field_manager: Some(BACKUP_FIELD_MANAGER.to_owned()),
            ..PatchParams::default()
        };
        let objects = self.backups.namespaced::<DmqMetadataCluster>(self.key);
        let written = objects
            .patch_status(&self.key.name, &params, &Patch::Merge(&body))
            .await;
        written
            .doing("removing the BackupHealthy condition")
            .map(drop)
    }

    /// Writes the condition if it has changed.
    async fn write_condition(&self, health: &Health) -> Result<(), Error> {
        let stored = self.stored_condition();
        let next = self.condition(health, stored);
        if Some(&next) == stored {
            return Ok(());
        }
        let body = json!({
            "apiVersion": DmqMetadataCluster::api_version(&()),
            "kind": DmqMetadataCluster::kind(&()),
            "metadata": {"name": self.key.name, "uid": self.cluster.metadata.uid},
            "status": {"conditions": [next]},
        });
        let params = PatchParams::apply(BACKUP_FIELD_MANAGER).force();
        let objects = self.backups.namespaced::<DmqMetadataCluster>(self.key);
        let written = objects
            .patch_status(&self.key.name, &params, &Patch::Apply(&body))
            .await;
        written
            .doing("writing the BackupHealthy condition")
            .map(drop)
    }

    fn condition(&self, health: &Health, stored: Option<&Condition>) -> Condition {
        let same = stored.filter(|stored| stored.status == health.status);
        Condition {
            type_: BACKUP_HEALTHY.to_owned(),
            status: health.status.to_owned(),
            reason: health.reason.to_string(),
            message: health.message.clone(),
            observed_generation: self.cluster.metadata.generation,
            last_transition_time: same
                .map_or_else(|| Time(now()), |stored| stored.last_transition_time.clone()),
        }
    }
}

#[cfg(test)]
mod tests;
