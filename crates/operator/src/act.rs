//! Executes a plan one action at a time. The first failure aborts the reconcile, unless the action
//! only writes a Secret, marks a pod as not Ready, or applies the retention or topic policies.
//!
//! Start with [`Actor`]. The submodules are `apply` (owned resources), `configs` (old config
//! versions), `create` (create-once resources), `pods` (labels and deletion), `secrets`, `task`,
//! `pvcs`, `volumes` (expansion), `quorum` (requests to nodes) and `status`.

mod apply;
pub(crate) mod brokers;
mod cert_manager;
mod configs;
pub(crate) mod create;
mod pods;
mod pvcs;
mod quorum;
mod restore;
mod retention;
mod secrets;
pub mod status;
mod task;
mod volumes;

use std::time::Duration;

use dmq_crd::names::annotation;
use dmq_crd::status::Operation;
use dmq_operator_core::topic_policies::patterns;
use kube::api::{DeleteParams, PatchParams, PostParams, Preconditions};

use crate::context::Context;
use crate::desired::Desired;
use crate::error::Error;
use crate::key::Key;
use crate::observe::Observation;
use crate::plan::{Action, MemberChange};

/// Executes one plan.
#[derive(Debug)]
pub struct Actor<'a> {
    context: &'a Context,
    key: &'a Key,
    observation: &'a Observation,
    desired: Desired<'a>,
    /// The custom resource's `resourceVersion` after the operator's last write. The next status
    /// write fails if the resource has changed since.
    version: String,
}

impl<'a> Actor<'a> {
    /// `version` is the `resourceVersion` that the plan was computed from, or the one returned by
    /// the status write that followed.
    pub fn new(
        context: &'a Context,
        key: &'a Key,
        observation: &'a Observation,
        cluster_id: &'a str,
        version: String,
    ) -> Self {
        let observed = &observation.state;
        let desired = Desired::new(&observed.cluster, &observed.settings, cluster_id)
            .with_incarnation(observation.incarnation())
            .with_size(observation.size)
            .with_forwarding(observation.all_forward)
            .with_defaults(observation.defaults)
            .with_protection(crate::plan::protection(observed));
        Self {
            context,
            key,
            observation,
            desired,
            version,
        }
    }

    /// Executes the actions in order. Returns those that changed something, even if a later one
    /// fails.
    pub async fn act(&mut self, actions: &[Action]) -> (Vec<Action>, Result<(), Error>) {
        let (mut done, mut outcome) = (Vec::new(), Ok(()));
        for action in actions {
            // The plan predates this change, so the next reconcile must observe its effect first.
            if needs_fresh_plan(action) && done.iter().any(is_apply) {
                let why =
                    "owned resources changed; deferring disruptive actions to the next reconcile";
                return (done, Err(Error::Changed(why.to_owned())));
            }
            match self.act_once(action).await {
                Ok(true) => {
                    self.record(action);
                    done.push(action.clone());
                }
                Ok(false) => {}
                Err(error) if is_independent(action) => outcome = Err(error),
                Err(error) => return (done, Err(error)),
            }
        }
        (done, outcome)
    }

    /// Returns whether the action changed anything.
    async fn act_once(&mut self, action: &Action) -> Result<bool, Error> {
        match action {
            Action::CreateIdentity(identity) => self.create_identity(identity).await,
            Action::BeginIncarnation(identity, recovery) => {
                self.begin_incarnation(identity, recovery).await
            }
            Action::CreateToken => self.create_token().await,
            Action::CreateVoters(voters) | Action::EndRecovery { voters, .. } => {
                self.create_voters(voters).await
            }
            Action::ChangeMembers {
                controller,
                change,
                expected_index: index,
            } => self.change_members(*controller, change, *index).await,
            Action::RefreshAddresses { pods, value } => {
                self.annotate_pods(pods, annotation::ADDRESSES, value).await
            }
            Action::RefreshSecrets { pods } => {
                let now = self.observation.state.now.to_string();
                self.annotate_pods(pods, annotation::CHANGED_AT, &now).await
            }
            Action::ChangeSecret(change) => self.change_secret(change).await,
            Action::DeleteClaims { claims } => self.delete_claims(claims).await,
            Action::GrowClaim { claim, uid, size } => self.grow_claim(claim, uid, size).await,
            Action::DeleteStatefulSet { uid } => self.delete_stateful_set(uid).await,
            Action::ScaleStatefulSet { replicas } => self.scale_stateful_set(*replicas).await,
            Action::ApplyOwnedResources => self.apply_owned_resources().await,
            Action::ApplyRetention => self.apply_retention().await,
            Action::ApplyStatefulSet {
                replicas,
                claim_sizes,
            } => self.apply_stateful_set(*replicas, claim_sizes).await,
            Action::Initialize {
                ordinal,
                cluster_id,
                incarnation,
                voters,
            } => {
                self.initialize(*ordinal, cluster_id, incarnation, voters)
                    .await
            }
            Action::CreateTask(task) => self.create_task(task).await,
            Action::RestoreBackup(file) => self.restore_backup(file).await,
            Action::StopTask { pod, uid } => self.stop_task(pod, uid).await,
            Action::DeleteTask { pod, uid } => self.delete_task(pod, uid).await,
            Action::UnlabelController { pods } => self.unlabel(pods).await,
            Action::LabelController { pod, uid } => self.label(pod, uid).await,
            Action::MarkUnready { pod, version } => self.mark_unready(pod, version).await,
            Action::BeginOperation(operation) => self.begin(operation).await,
            Action::EndOperation(_) => self.end().await,
            Action::Transfer {
                from,
                target,
                expected_term,
            } => self.transfer(*from, *target, *expected_term).await,
            Action::RaiseFeatureLevel { controller, level } => {
                self.raise_feature_level(*controller, *level).await
            }
            Action::AlterTopicPolicies(request) => self.alter_topic_policies(request).await,
            Action::DeletePod {
                pod,
                uid,
                resource_version,
                reason,
            } => self.delete(pod, uid, resource_version, reason).await,
        }
    }

    async fn begin(&mut self, operation: &Operation) -> Result<bool, Error> {
        let version =
            status::set_operation(self.context, self.key, &self.version, Some(operation)).await?;
        self.version = version;
        Ok(true)
    }

    async fn end(&mut self) -> Result<bool, Error> {
        self.version = status::set_operation(self.context, self.key, &self.version, None).await?;
        let stored = self.observation.state.cluster.status.as_ref();
        if let Some(operation) = stored.and_then(|status| status.operation.as_ref()) {
            let took = self
                .observation
                .state
                .now
                .duration_since(operation.started_at.0);
            let took = Duration::try_from(took).unwrap_or_default();
            self.context.metrics.operation_ended(operation.type_, took);
        }
        Ok(true)
    }

    fn record(&self, action: &Action) {
        let (namespace, name) = (self.key.namespace.as_str(), self.key.name.as_str());
        let (action, detail) = described(action);
        self.context.metrics.record_action(action);
        tracing::info!(namespace, name, action, detail, "action completed");
    }
}

/// Whether no later action depends on this one. A repair must not be blocked by cert-manager, a
/// quota or a missing permission for such an action.
fn is_independent(action: &Action) -> bool {
    matches!(
        action,
        Action::ChangeSecret(_)
            | Action::MarkUnready { .. }
            | Action::ApplyRetention
            | Action::AlterTopicPolicies(_)
    )
}

fn needs_fresh_plan(action: &Action) -> bool {
    action.is_disruptive() || matches!(action, Action::BeginOperation(_))
}

fn is_apply(action: &Action) -> bool {
    matches!(
        action,
        Action::ApplyOwnedResources
            | Action::ApplyStatefulSet { .. }
            | Action::RefreshAddresses { .. }
            | Action::RefreshSecrets { .. }
    )
}

/// Returns the action's name and details for logs and metrics. The names are released metric
/// labels, so they do not follow the variants.
fn described(action: &Action) -> (&'static str, String) {
    match action {
        Action::CreateIdentity(identity) => ("CreateIdentity", identity.cluster_id.clone()),
        Action::BeginIncarnation(identity, _) => ("BeginIncarnation", identity.incarnation.clone()),
        Action::CreateToken => ("CreateToken", String::new()),
        Action::ChangeSecret(change) => ("ChangeSecret", change.to_string()),
        Action::RefreshSecrets { pods } => ("TellSecrets", pods.join(", ")),
        Action::ApplyOwnedResources => ("ApplyChildren", String::new()),
        Action::ApplyRetention => ("ApplyRetention", String::new()),
        Action::ApplyStatefulSet { replicas, .. } => {
            ("ApplyStatefulSet", format!("{replicas} pods"))
        }
        Action::CreateVoters(voters) => ("CreateVoters", format!("{} voters", voters.len())),
        Action::EndRecovery { survivor, .. } => ("EndRecovery", format!("from pod {survivor}")),
        Action::Initialize { ordinal, .. } => ("Initialize", format!("via pod {ordinal}")),
        Action::RefreshAddresses { pods, .. } => ("TellAddresses", pods.join(", ")),
        Action::ChangeMembers { change, .. } => match change {
            MemberChange::AddObserver(member) => ("AddObserver", format!("node {}", member.id)),
            MemberChange::RemoveObserver(id) => ("RemoveObserver", format!("node {id}")),
            MemberChange::Voters { voters, .. } => {
                let ids: Vec<String> = voters.iter().map(|voter| voter.id.to_string()).collect();
                ("ChangeVoters", format!("to nodes {}", ids.join(", ")))
            }
        },
        Action::DeleteClaims { claims } => ("DeleteClaims", claims.join(", ")),
        Action::GrowClaim { claim, size, .. } => ("GrowClaim", format!("{claim} to {size}")),
        Action::DeleteStatefulSet { uid } => ("DeleteStatefulSet", uid.clone()),
        Action::ScaleStatefulSet { replicas } => ("ScaleStatefulSet", format!("{replicas} pods")),
        Action::CreateTask(task) => (
            "CreateTask",
            format!("{}: {}", task.name, task.command.join(" ")),
        ),
        Action::RestoreBackup(file) => ("RestoreBackup", file.location.clone()),
        Action::StopTask { pod, .. } => ("StopTask", pod.clone()),
        Action::DeleteTask { pod, .. } => ("DeleteTask", pod.clone()),
        Action::UnlabelController { pods } => ("UnlabelController", pods.join(", ")),
        Action::LabelController { pod, .. } => ("LabelController", pod.clone()),
        Action::MarkUnready { pod, .. } => ("MarkUnready", pod.clone()),
        Action::BeginOperation(operation) => (
            "BeginOperation",
            format!(
                "{:?} of {}: {}",
                operation.type_, operation.pod_name, operation.reason
            ),
        ),
        Action::EndOperation(why) => ("EndOperation", (*why).to_owned()),
        Action::Transfer { from, target, .. } => {
            ("Transfer", format!("from pod {from} to node {target}"))
        }
        Action::RaiseFeatureLevel { level, .. } => ("RaiseFeatureLevel", format!("to {level}")),
        Action::AlterTopicPolicies(request) => ("AlterTopicPolicies", patterns(request)),
        Action::DeletePod { pod, reason, .. } => ("DeletePod", format!("{pod}: {reason}")),
    }
}

fn post_params() -> PostParams {
    PostParams {
        field_manager: Some(dmq_crd::names::FIELD_MANAGER.to_owned()),
        ..PostParams::default()
    }
}

fn patch_params() -> PatchParams {
    PatchParams {
        field_manager: Some(dmq_crd::names::FIELD_MANAGER.to_owned()),
        ..PatchParams::default()
    }
}

/// Returns delete parameters with a UID precondition, which protects a newer object of the same
/// name.
fn delete_params(uid: Option<&str>) -> DeleteParams {
    DeleteParams {
        preconditions: Some(Preconditions {
            uid: uid.map(str::to_owned),
            resource_version: None,
        }),
        ..DeleteParams::default()
    }
}

#[cfg(test)]
mod tests;
