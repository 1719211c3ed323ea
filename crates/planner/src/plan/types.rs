//! What a plan consists of.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use dmq_crd::status::{Operation, Replacement};
use dmq_crd::{BackupFile, Port, TokenRole};

use crate::desired::Task;
use crate::observed::{Identity, Leader, Problem, Recovery, Voter};

/// What to do, and what to tell the user.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// In this order. The pass ends with the first action that fails.
    pub actions: Vec<Action>,
    /// What the status says in addition to what was observed.
    pub report: Report,
    /// When the next pass begins if nothing triggers one earlier.
    pub requeue: Requeue,
}

/// One thing to do.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Create `<name>-identity-1`. An existing one is never changed.
    CreateIdentity(Identity),
    /// Create `<name>-identity-<number>` of the next incarnation. An existing one is never changed.
    BeginIncarnation(Identity, Recovery),
    /// Create `<name>-operator-token` with a random token.
    CreateToken,
    /// Write a Secret for TLS or accounts. Fails if that Secret has changed since it was read.
    ChangeSecret(SecretChange),
    /// Tell running pods that one of their Secrets has changed.
    TellSecrets {
        /// Names of the pods.
        pods: Vec<String>,
    },
    /// Apply all children except the StatefulSet (server-side apply).
    ApplyChildren,
    /// Apply the StatefulSet.
    ApplyStatefulSet {
        /// Number of pods.
        replicas: i32,
        /// Sizes of the claim templates by name, used instead of the spec's: Kubernetes does not let existing ones change.
        claim_sizes: BTreeMap<String, String>,
    },
    /// Create `<name>-voters-<number>` of the newest incarnation. An existing one is never changed.
    CreateVoters(Vec<Voter>),
    /// The same for a recovered quorum, which ends the recovery.
    EndRecovery {
        /// Ordinal of the member that kept its data.
        survivor: i32,
        /// The voters.
        voters: Vec<Voter>,
    },
    /// `POST /quorum:initialize` at the node with the lowest id, with the voters of `<name>-voters-1`.
    Initialize {
        /// Ordinal of that node.
        ordinal: i32,
        /// Name of the DMQ cluster.
        cluster_id: String,
        /// Incarnation.
        incarnation: String,
        /// The voters.
        voters: Vec<Voter>,
    },
    /// Create the pod of a task, unless it exists.
    CreateTask(Task),
    /// Create the volumes of the first node, and the pod that restores this backup into them, unless they exist.
    RestoreBackup(Box<BackupFile>),
    /// Delete the pod of a task.
    DeleteTask {
        /// Name.
        pod: String,
        /// uid, as a precondition.
        uid: String,
    },
    /// Remove the controller's label from these pods.
    UnlabelController {
        /// Names of the pods.
        pods: Vec<String>,
    },
    /// Give this pod the controller's label.
    LabelController {
        /// Name of the pod.
        pod: String,
        /// Its uid, so that a later pod of that name is not labelled.
        uid: String,
    },
    /// Tell running pods that the address book has changed: the kubelet renews the files of a pod when the pod changes.
    TellAddresses {
        /// Names of the pods.
        pods: Vec<String>,
        /// The value of their annotation `dmq.io/addresses`.
        value: String,
    },
    /// Write `status.operation` before a disruptive action. Fails if the object has changed since it was read.
    BeginOperation(Operation),
    /// Remove `status.operation`: why it has ended.
    EndOperation(&'static str),
    /// Disruptive: move leadership.
    Transfer {
        /// Ordinal of the controller, which gets the request.
        from: i32,
        /// Node id of the next controller.
        target: u32,
        /// The controller refuses the request in any other term.
        expected_term: u64,
    },
    /// Change the members of the quorum. Disruptive if it changes the voters.
    ChangeMembers {
        /// Ordinal of the controller, which gets the request.
        controller: i32,
        /// The change.
        change: MemberChange,
        /// The controller refuses the request if the members have changed since this index.
        expected_index: u64,
    },
    /// Disruptive, since an older release cannot read the data any more: raise the feature level.
    RaiseFeatureLevel {
        /// Ordinal of the controller, which gets the request.
        controller: i32,
        /// The new level.
        level: u32,
    },
    /// Disruptive: delete claims with their data, in this order. Their nodes are no members.
    DeleteClaims {
        /// Names of the claims.
        claims: Vec<String>,
    },
    /// Ask Kubernetes for another size of a claim.
    GrowClaim {
        /// Name of the claim.
        claim: String,
        /// Its uid, as a precondition.
        uid: String,
        /// The size.
        size: String,
    },
    /// Disruptive: delete the StatefulSet and leave its pods as they are. The next passes make it again, and do nothing else until
    /// then.
    DeleteStatefulSet {
        /// Its uid, as a precondition.
        uid: String,
    },
    /// Disruptive: set the number of pods and nothing else, to stop them.
    ScaleStatefulSet {
        /// Number of pods that stay.
        replicas: i32,
    },
    /// Disruptive: delete a pod, so that Kubernetes creates it again from the present template.
    DeletePod {
        /// Name.
        pod: String,
        /// uid, as a precondition.
        uid: String,
        /// resourceVersion, as a precondition.
        resource_version: String,
        /// Why, for the Event.
        reason: String,
    },
}

/// One write for TLS or accounts. Authorities are named by their fingerprints.
#[derive(Clone, Debug, PartialEq)]
pub enum SecretChange {
    /// Make a new authority in place of the operator's present one.
    CreateAuthority(Port),
    /// Apply the Certificate for cert-manager.
    Request(Port),
    /// The nodes keep their certificate, and trust exactly these authorities.
    Trust(Port, BTreeSet<String>),
    /// The nodes get a certificate from the source, and trust exactly these authorities.
    Issue(Port, BTreeSet<String>),
    /// Copy the authorities of the REST port into `<name>-client-ca`.
    Publish,
    /// Make a token for applications.
    CreateToken(TokenRole),
    /// Write the nodes' `auth.file`.
    WriteAccounts,
}

impl fmt::Display for SecretChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CreateAuthority(port) => write!(f, "make a new authority for {port}"),
            Self::Request(port) => write!(f, "ask cert-manager for a certificate for {port}"),
            Self::Trust(port, _) => write!(f, "change the trusted authorities for {port}"),
            Self::Issue(port, _) => write!(f, "give the nodes a new certificate for {port}"),
            Self::Publish => f.write_str("publish the authorities that clients must trust"),
            Self::CreateToken(role) => write!(f, "make a token for the role {}", role.as_str()),
            Self::WriteAccounts => f.write_str("give the nodes the changed accounts"),
        }
    }
}

/// A change of the members.
#[derive(Clone, Debug, PartialEq)]
pub enum MemberChange {
    /// `POST /quorum/observers`: this node joins without a vote.
    AddObserver(Voter),
    /// `DELETE /quorum/observers/{id}`: the node with this id leaves. It has no vote.
    RemoveObserver(u32),
    /// `PUT /quorum/voters`: one joint change.
    Voters {
        /// All voters after the change.
        voters: Vec<Voter>,
        /// Node ids that get a vote.
        promoted: Vec<u32>,
        /// Node ids that lose their vote.
        removed: Vec<u32>,
    },
}

impl Action {
    /// Asks the controller for this change, if the members are still those that it named.
    pub(super) fn change_members(leader: &Leader, change: MemberChange) -> Self {
        Self::ChangeMembers {
            controller: leader.ordinal(),
            change,
            expected_index: leader.quorum.committed_membership_index,
        }
    }

    /// Whether the action stops a member, moves leadership, changes the voters, raises the feature level, or deletes data or the
    /// StatefulSet.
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

/// What the planner tells the user. The status is made from this and from what was observed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The step that this pass is at.
    pub stage: Stage,
    /// Why a human is needed, for the condition `Stalled`.
    pub stalled: Option<Problem>,
    /// Why the operator waits or what it does, for the condition `Reconciling`.
    pub progress: Option<Problem>,
    /// Changes of the spec that are refused, for the condition `Stalled` and one Event each.
    pub rejected: Vec<Problem>,
    /// Why a new pod template is not applied yet, for the condition `UpToDate`. Everything else is in place.
    pub postponed: Option<Problem>,
    /// What the operator would do without the annotation `dmq.io/plan-only`, for the condition `Paused`.
    pub preview: Option<String>,
    /// The member that is going to be replaced, for `status.replacement`. `None` leaves the status as it is.
    pub replacement: Option<Replacement>,
    /// The same for `status.automaticReplacement`.
    pub automatic_replacement: Option<Replacement>,
    /// Number of pods on the target revision.
    pub updated: i32,
}

/// The step that a pass is at.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stage {
    /// The object is being deleted.
    Deleting,
    /// `spec.suspend` or the annotation `dmq.io/plan-only` is set.
    Suspended,
    /// `spec.hibernate` is set: the nodes stop or have stopped.
    Hibernated,
    /// The spec breaks a rule that Kubernetes cannot check. `stalled` says which.
    Invalid,
    /// Something outside of the spec needs a human first. `stalled` says what.
    Blocked,
    /// The quorum is being created.
    #[default]
    Bootstrapping,
    /// The data of the quorum is gone. The operator reports this and never bootstraps again.
    DataLost,
    /// No controller is confirmed at the moment.
    NoLeader,
    /// A majority of voters is gone.
    QuorumLost,
    /// The quorum goes on from one survivor.
    Recovering,
    /// Pods are being replaced.
    Rolling,
    /// A roll has stopped and waits for a human or a new template. `stalled` says why.
    RollPaused,
    /// The number of voters is being changed.
    Scaling,
    /// A member is being replaced.
    Replacing,
    /// Everything is in place.
    Steady,
}

/// When the next pass begins. The earliest is the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Requeue {
    /// At once: the last action made another step possible.
    Now,
    /// In two seconds: something is about to change.
    Soon,
    /// In thirty seconds: no change is expected.
    Idle,
}
