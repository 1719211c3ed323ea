//! The types that make up a plan.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use dmq_api::rest::policies::AlterTopicPoliciesRequest;
use dmq_crd::status::{Operation, Replacement};
use dmq_crd::{BackupFile, TlsPort, TokenRole};

use crate::desired::Task;
use crate::observed::{Identity, Leader, Problem, Recovery, Voter};

/// The actions to execute and the status to report.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// Executed in order. The reconcile stops at the first action that fails.
    pub actions: Vec<Action>,
    /// Status information that cannot be derived from the observation alone.
    pub report: Report,
    /// When to reconcile again if nothing triggers it sooner.
    pub requeue: Requeue,
}

/// A single step of a plan.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Create the ConfigMap `<name>-identity-1`. Never overwrites an existing one.
    CreateIdentity(Identity),
    /// Create the ConfigMap `<name>-identity-<number>` for the next incarnation. Never overwrites
    /// an existing one.
    BeginIncarnation(Identity, Recovery),
    /// Create `<name>-operator-token` with a random token.
    CreateToken,
    /// Write a Secret for TLS or accounts. Fails if that Secret has changed since it was read.
    ChangeSecret(SecretChange),
    /// Notify running pods that one of their Secrets has changed.
    RefreshSecrets { pods: Vec<String> },
    /// Server-side apply all owned resources except the StatefulSet.
    ApplyOwnedResources,
    /// Update the owner and metadata of the PVCs, ConfigMaps and Secrets that may outlive the
    /// custom resource.
    ApplyRetention,
    /// Apply the StatefulSet.
    ApplyStatefulSet {
        replicas: i32,
        /// Sizes by volume claim template name. These override the spec, because existing templates
        /// are immutable.
        claim_sizes: BTreeMap<String, String>,
    },
    /// Create the ConfigMap `<name>-voters-<number>` for the latest incarnation. Never overwrites
    /// an existing one.
    CreateVoters(Vec<Voter>),
    /// Like [`Self::CreateVoters`], for a recovered quorum. Completes the recovery.
    EndRecovery {
        /// Ordinal of the member that kept its data.
        survivor: i32,
        voters: Vec<Voter>,
    },
    /// Send `POST /quorum:initialize` with the voters in `<name>-voters-1` to the node with the
    /// lowest ID.
    Initialize {
        /// Ordinal of the node that receives the request.
        ordinal: i32,
        cluster_id: String,
        incarnation: String,
        voters: Vec<Voter>,
    },
    /// Create a task pod unless it already exists.
    CreateTask(Task),
    /// Create the first node's PVCs and the pod that restores this backup into them, unless they
    /// already exist.
    RestoreBackup(Box<BackupFile>),
    /// Stop the remaining containers of a task pod, but keep the pod and its result.
    StopTask { pod: String, uid: String },
    /// Delete a task pod.
    DeleteTask {
        pod: String,
        /// Precondition for the deletion.
        uid: String,
    },
    /// Remove the controller label from these pods.
    UnlabelController { pods: Vec<String> },
    /// Add the controller label to this pod.
    LabelController {
        pod: String,
        /// Guards against labelling a newer pod with the same name.
        uid: String,
    },
    /// Set this pod's Ready condition to false, which takes it out of the client Services.
    MarkUnready {
        pod: String,
        /// The pod's resource version, as a precondition.
        version: String,
    },
    /// Notify running pods that the address book has changed. Updating a pod makes the kubelet
    /// refresh its mounted files.
    RefreshAddresses {
        pods: Vec<String>,
        /// New value of the `dmq.io/addresses` annotation.
        value: String,
    },
    /// Write `status.operation` before a disruptive action. Fails if the custom resource has
    /// changed since it was read.
    BeginOperation(Operation),
    /// Clear `status.operation`. Carries the reason the operation ended.
    EndOperation(&'static str),
    /// Transfer leadership (disruptive).
    Transfer {
        /// Ordinal of the controller that receives the request.
        from: i32,
        /// Node ID of the next controller.
        target: u32,
        /// The controller rejects the request in any other term.
        expected_term: u64,
    },
    /// Change the quorum membership (disruptive if it changes the voters).
    ChangeMembers {
        /// Ordinal of the controller that receives the request.
        controller: i32,
        change: MemberChange,
        /// The controller rejects the request if the membership has changed since this index.
        expected_index: u64,
    },
    /// Raise the feature level (disruptive, because older releases can no longer read the data).
    RaiseFeatureLevel {
        /// Ordinal of the controller that receives the request.
        controller: i32,
        level: u32,
    },
    /// Send `PATCH /topic-policies` to the controller.
    AlterTopicPolicies(AlterTopicPoliciesRequest),
    /// Delete these PVCs and their data, in order (disruptive). Their nodes are not members.
    DeleteClaims { claims: Vec<String> },
    /// Request a new size for a PVC.
    GrowClaim {
        claim: String,
        /// Precondition for the update.
        uid: String,
        size: String,
    },
    /// Delete the StatefulSet and orphan its pods (disruptive). Later reconciles recreate it before
    /// doing anything else.
    DeleteStatefulSet {
        /// Precondition for the deletion.
        uid: String,
    },
    /// Change only the StatefulSet's replica count, in order to stop pods (disruptive).
    ScaleStatefulSet { replicas: i32 },
    /// Delete a pod so that Kubernetes recreates it from the current template (disruptive).
    DeletePod {
        pod: String,
        /// Precondition for the deletion.
        uid: String,
        /// Precondition for the deletion.
        resource_version: String,
        /// Shown in the Event.
        reason: String,
    },
}

/// A single write for TLS or accounts. CAs are identified by their fingerprints.
#[derive(Clone, Debug, PartialEq)]
pub enum SecretChange {
    /// Generate a new operator-managed CA, replacing the current one.
    CreateAuthority(TlsPort),
    /// Apply the cert-manager Certificate.
    Request(TlsPort),
    /// Have cert-manager renew this Certificate now, as `cmctl renew` does.
    Reissue(String),
    /// Keep the nodes' certificate and trust exactly these CAs.
    Trust(TlsPort, BTreeSet<String>),
    /// Issue the nodes a certificate from the source and trust exactly these CAs.
    Issue(TlsPort, BTreeSet<String>),
    /// Copy the REST port's CAs into `<name>-client-ca`.
    Publish,
    /// Write `<name>-kafka-trust` with exactly these CAs.
    RecordKafkaTrust {
        trusted: BTreeSet<String>,
        /// The CAs whose keys to keep too, oldest first.
        signers: Vec<String>,
    },
    /// Write the brokers' certificate and the trusted CAs to `<name>-kafka`.
    PublishKafka,
    /// Generate a token for applications.
    CreateToken(TokenRole),
    /// Write the nodes' `auth.file`.
    WriteAccounts,
}

impl fmt::Display for SecretChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CreateAuthority(port) => write!(f, "create a new CA for {port}"),
            Self::Request(port) => write!(f, "request a cert-manager certificate for {port}"),
            Self::Reissue(name) => write!(f, "renew Certificate {name} before its CA expires"),
            Self::Trust(port, _) => write!(f, "update the trusted CAs for {port}"),
            Self::Issue(port, _) => write!(f, "issue a new certificate for {port}"),
            Self::Publish => f.write_str("publish the CAs that clients must trust"),
            Self::RecordKafkaTrust { .. } => f.write_str("record the CAs that Kafka brokers use"),
            Self::PublishKafka => f.write_str("publish the certificate for Kafka brokers"),
            Self::CreateToken(role) => write!(f, "create a token for the {} role", role.as_str()),
            Self::WriteAccounts => f.write_str("update the accounts on the nodes"),
        }
    }
}

/// A change to the quorum membership.
#[derive(Clone, Debug, PartialEq)]
pub enum MemberChange {
    /// Add this node as an observer (`POST /quorum/observers`).
    AddObserver(Voter),
    /// Remove the observer with this ID (`DELETE /quorum/observers/{id}`).
    RemoveObserver(u32),
    /// Replace the voter set in one joint change (`PUT /quorum/voters`).
    Voters {
        /// All voters after the change.
        voters: Vec<Voter>,
        /// IDs of the nodes that become voters.
        promoted: Vec<u32>,
        /// IDs of the voters that are removed.
        removed: Vec<u32>,
    },
}

impl Action {
    /// Builds a membership change that the controller applies only if the membership is unchanged
    /// since it was observed.
    pub(super) fn change_members(leader: &Leader, change: MemberChange) -> Self {
        Self::ChangeMembers {
            controller: leader.ordinal(),
            change,
            expected_index: leader.quorum.committed_membership_index,
        }
    }

    /// Whether the action stops a member, transfers leadership, changes the voters, raises the
    /// feature level, or deletes data or the StatefulSet.
    pub fn is_disruptive(&self) -> bool {
        matches!(
            self,
            Self::Transfer { .. }
                | Self::ChangeMembers {
                    change: MemberChange::Voters { .. },
                    ..
                }
                | Self::RaiseFeatureLevel { .. }
                | Self::DeleteClaims { .. }
                | Self::DeleteStatefulSet { .. }
                | Self::ScaleStatefulSet { .. }
                | Self::DeletePod { .. }
        )
    }
}

/// The findings of a plan. The status is built from these and the observed state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    pub stage: Stage,
    /// Why manual intervention is required. Shown in the `Stalled` condition.
    pub stalled: Option<Problem>,
    /// What the operator is doing or waiting for. Shown in the `Reconciling` condition.
    pub progress: Option<Problem>,
    /// Rejected spec changes. Each is shown in the `Stalled` condition and emits an Event.
    pub rejected: Vec<Problem>,
    /// Why a new pod template has not been applied, although everything else has. Shown in the
    /// `UpToDate` condition.
    pub postponed: Option<Problem>,
    /// What the operator would do without the `dmq.io/plan-only` annotation. Shown in the `Paused`
    /// condition.
    pub preview: Option<String>,
    /// New value of `status.replacement`, the member to be replaced. `None` leaves the field
    /// unchanged.
    pub replacement: Option<Replacement>,
    /// New value of `status.automaticReplacement`. `None` leaves the field unchanged.
    pub automatic_replacement: Option<Replacement>,
    /// Number of pods on the target revision.
    pub updated: i32,
}

/// The stage that a reconcile has reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stage {
    /// The custom resource is being deleted.
    Deleting,
    /// `spec.suspend` or the annotation `dmq.io/plan-only` is set.
    Suspended,
    /// `spec.hibernate` is set, and the nodes are stopping or have stopped.
    Hibernated,
    /// The spec violates a rule that Kubernetes cannot validate. See `stalled` for details.
    Invalid,
    /// A problem outside the spec requires manual intervention. See `stalled` for details.
    Blocked,
    /// The quorum is being created.
    #[default]
    Bootstrapping,
    /// The quorum's data is lost. The operator reports this and never bootstraps again.
    DataLost,
    /// There is currently no confirmed controller.
    NoLeader,
    /// A majority of the voters is down.
    QuorumLost,
    /// The quorum is being recovered from one survivor.
    Recovering,
    /// A rolling update is in progress.
    Rolling,
    /// A rolling update is paused until the user intervenes or changes the template. See `stalled`
    /// for details.
    RollPaused,
    /// The quorum is scaling in or out.
    Scaling,
    /// A member is being replaced.
    Replacing,
    /// The quorum matches the spec.
    Steady,
}

/// When to reconcile next. Ordered from soonest to latest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Requeue {
    /// Immediately, because the last action unblocked another step.
    Now,
    /// In two seconds, because a change is expected.
    Soon,
    /// In thirty seconds, because no change is expected. Later still if the quorum is at rest.
    Idle,
}
