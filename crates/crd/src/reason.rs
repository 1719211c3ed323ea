//! Reasons: the one word that a condition or an Event gives. Scripts and alerts compare it, so no reason is ever renamed.

use std::fmt;

/// Makes the enum and its lists from one table. A variant is spelled as users see it.
macro_rules! reasons {
    (
        stalled { $($(#[doc = $advice:literal])+ $stalled:ident,)+ }
        others { $($(#[doc = $text:literal])+ $other:ident,)+ }
    ) => {
        /// Why a condition or an Event says what it says.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Reason {
            $($(#[doc = $advice])+ $stalled,)+
            $($(#[doc = $text])+ $other,)+
            /// Any other word that Kubernetes gives for a pod.
            Other(String),
        }

        impl Reason {
            /// The reasons of the condition `Stalled`: a human has to act.
            pub const STALLED: &[Self] = &[$(Self::$stalled,)+];
            /// All reasons that have a name here.
            pub const ALL: &[Self] = &[$(Self::$stalled,)+ $(Self::$other,)+];

            /// The word that users see.
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$stalled => stringify!($stalled),)+
                    $(Self::$other => stringify!($other),)+
                    Self::Other(word) => word,
                }
            }
        }
    };
}

reasons! {
    stalled {
        /// The spec breaks a rule that the API server cannot check. Correct the field that the message names.
        InvalidSpec,
        /// The certificate that `spec.tls` asks for is missing or cannot be used. Remove the cause that the message names.
        CertificateUnusable,
        /// The accounts of `spec.auth` cannot be used. Correct the Secret that the message names.
        AccountsUnusable,
        /// The number of voters cannot be lowered while a voter that stays is not healthy. Repair it, or set `spec.replicas` back.
        ScaleRejected,
        /// The quorum cannot begin with the backup of `spec.bootstrap.restoreFrom`. Do what the message says.
        RestoreRejected,
        /// The annotation `dmq.io/replace` names no pod, or the quorum would not survive the replacement. Do what the message says.
        ReplaceRejected,
        /// Volumes of this size cannot be had: they never shrink, and not every StorageClass lets them grow. Do what the message says.
        ResizeRejected,
        /// A volume does not grow. Remove the cause that the message names, or ask for another size.
        ResizeFailed,
        /// A version was asked for that may not follow the present one. Do what the message says.
        UpgradeRejected,
        /// One pod has the new template. Run the command of the message, or take the change back.
        ApprovalRequired,
        /// A Secret that the spec names does not exist or lacks a key. Create it.
        SecretMissing,
        /// A StorageClass that the spec names does not exist. Create it.
        StorageClassMissing,
        /// A StatefulSet that is being deleted does not go. Remove what its finalizers wait for.
        StatefulSetTerminating,
        /// A claim that is being deleted does not go. Delete the pod that uses it, and remove what its finalizers wait for.
        ClaimsTerminating,
        /// An object of another owner has a name that this quorum needs. Rename one of them.
        NameConflict,
        /// A replaced pod does not become Ready, and the other pods keep the old template. Correct the spec.
        RollPaused,
        /// A pod does not run. Remove the cause that the message names.
        PodStuck,
        /// The data of one member is lost or damaged. Run the command of the message, which replaces the member.
        MemberDataLost,
        /// A majority of voters is gone. Bring the missing pods and volumes back, or recover the quorum from a survivor.
        QuorumLost,
        /// The annotation `dmq.io/recover-quorum` does not fit the quorum. Do what the message says.
        RecoveryRejected,
        /// The volume of the survivor cannot be recovered. Remove the cause that the message names.
        RecoveryFailed,
        /// All members lost their data. Bring the volumes back.
        DataLost,
        /// The claim of a member is being deleted, so its data goes when its pod stops. If the quorum tolerates a failure, delete the pod.
        ClaimTerminating,
        /// The ConfigMap that names the quorum is gone. Put it back as the message says.
        IdentityMissing,
        /// The ConfigMap that names the quorum cannot be read. Put it back as the message says.
        IdentityUnreadable,
        /// The ConfigMap with the first voters cannot be read. Put it back as the message says.
        VotersUnreadable,
        /// `spec.clusterId` is not the cluster id of the volumes. Write the one that the message names.
        ClusterIdMismatch,
        /// There are volumes, but no ConfigMap says which quorum they belong to. Write its `clusterId`, or delete the claims.
        ClaimsWithoutIdentity,
        /// A volume belongs to another node or quorum. Delete its claim and pod if the volume may be emptied.
        WrongIdentity,
        /// Kubernetes or a node refused a change. Remove the cause that the message names.
        ApplyFailed,
    }
    others {
        /// Everything is as it should be.
        AsExpected,
        /// The operator has not looked at the object yet.
        Pending,
        /// The quorum is being created.
        Bootstrapping,
        /// A new generation of the spec is being applied.
        Applying,
        /// A majority confirmed the controller.
        LeaderConfirmed,
        /// No controller is confirmed at the moment.
        NoLeader,
        /// Some voters are down or behind, and the quorum serves.
        MembersUnhealthy,
        /// So many voters are on one machine that its loss would stop the quorum.
        SharedMachine,
        /// Some pods are not Ready.
        PodsNotReady,
        /// Pods are being replaced.
        RollingUpdate,
        /// `spec.suspend` is set.
        Suspended,
        /// `spec.suspend` is not set.
        NotSuspended,
        /// `spec.hibernate` is set, and no node runs.
        Hibernated,
        /// `spec.hibernate` is set, and the nodes stop.
        Hibernating,
        /// The annotation `dmq.io/plan-only` is set.
        PlanOnly,
        /// A change that the user did not ask for waits for the maintenance window.
        MaintenanceWindow,
        /// The object is being deleted.
        Deleting,
        /// A database is down, behind or being filled again.
        ProjectionBehind,
        /// The last backup of the schedule was completed.
        BackupCompleted,
        /// The first backup of the schedule is still to come.
        BackupScheduled,
        /// The last backup of the schedule failed.
        BackupFailed,
        /// A backup of the schedule should have been completed by now.
        BackupOverdue,
        /// Some members did not answer, so their state is not known.
        Unknown,

        /// The operator writes the ConfigMap that names the quorum.
        WritingIdentity,
        /// A pod restores the backup that the quorum begins with.
        RestoringBackup,
        /// The operator creates the StatefulSet.
        CreatingPods,
        /// Some nodes do not answer yet.
        WaitingForPods,
        /// The StatefulSet has another number of pods than `spec.replicas`.
        ReplicasDiffer,
        /// The operator writes the ConfigMap with the first voters.
        WritingVoters,
        /// The operator asks the first node to initialize the quorum.
        Initializing,
        /// The operator changes the StatefulSet.
        ApplyingTemplate,
        /// Kubernetes has not processed the new pod template yet.
        WaitingForRevision,
        /// A pod is being replaced.
        ReplacingPod,
        /// Pods are being replaced, and the last replacement has just ended.
        ReplacingPods,
        /// A pod does not exist yet.
        PodMissing,
        /// A pod is starting.
        PodStarting,
        /// A pod is stopping.
        PodStopping,
        /// A replaced pod has to stay Ready for `spec.updateStrategy.minReadySeconds`.
        MinReadySeconds,
        /// A replaced member is catching up with the controller.
        CatchingUp,
        /// A node did not answer a question that decides about the next step.
        NoAnswer,
        /// The members of the quorum are being changed.
        MembershipChanging,
        /// A member is being replaced.
        ReplacingMember,
        /// TLS or accounts are being switched on or off.
        ChangingProtection,
        /// The authority of a port is being replaced.
        RotatingAuthority,
        /// The nodes got a new certificate.
        CertificateRotated,
        /// A certificate expires soon, and the operator cannot renew it.
        CertificateExpiring,
        /// A certificate in use has expired.
        CertificateExpired,
        /// A volume grows.
        GrowingVolume,
        /// Claims of nodes that are no longer members are being deleted.
        DeletingClaims,
        /// A quorum that lost its majority is being recovered from one survivor.
        RecoveringQuorum,
        /// Leadership moves to another member.
        TransferringLeadership,
        /// The operator raises the feature level.
        RaisingFeatureLevel,
        /// No replaced follower can take over leadership yet.
        NoSuccessor,
        /// One more failure would stop the quorum.
        QuorumAtRisk,
        /// A pod did not become Ready in time.
        ProgressDeadlineExceeded,

        /// The quorum was created.
        ClusterBootstrapped,
        /// Another member leads, or the same one in a new term.
        LeaderChanged,
        /// No member leads.
        LeaderLost,
        /// The operator moved leadership.
        LeadershipTransferred,
        /// A new node follows the quorum, without a vote.
        MemberAdded,
        /// A member got a vote.
        MemberPromoted,
        /// A member is a voter again, with an empty volume that was filled by the others.
        MemberReplaced,
        /// A node is no longer a member.
        MemberRemoved,
        /// The operator deleted a pod, which Kubernetes creates again from the newest template.
        PodRestarted,
        /// The operator begins to replace the pods.
        RollingUpdateStarted,
        /// The operator stopped replacing pods, because a replaced pod does not become Ready.
        RollingUpdatePaused,
        /// Every pod has the newest template.
        RollingUpdateCompleted,
        /// The operator raised the feature level.
        FeatureLevelRaised,
        /// The operator begins to recover the quorum from one survivor.
        RecoveryStarted,
        /// The survivor leads, and the quorum grows again.
        RecoveryCompleted,
        /// The quorum tolerates a failure again.
        QuorumRecovered,
        /// A database is down or behind.
        ProjectionUnhealthy,
        /// The databases have caught up.
        ProjectionRecovered,
        /// The operator could not read or write an object, and tries again.
        ReconcileFailed,
        /// Another operator acts on the object.
        AnotherOperatorActs,

        /// The machine of a pod is not Ready.
        NodeNotReady,
        /// The machine of a pod no longer exists.
        NodeGone,
        /// The data of a member cannot be used any more, also after a restart.
        DataDamaged,
        /// A node of another quorum answers at the address of a pod.
        AnotherNodeAnswers,
        /// No machine has room for a pod.
        Unschedulable,
        /// Kubernetes refuses to create a pod.
        FailedCreate,
        /// Kubernetes cannot create the sandbox of a pod.
        FailedCreatePodSandBox,
        /// A volume cannot be attached to the machine of its pod.
        FailedAttachVolume,
        /// A volume cannot be mapped into its pod.
        FailedMapVolume,
        /// A volume cannot be mounted.
        FailedMount,
        /// An image cannot be pulled.
        ErrImagePull,
        /// An image cannot be pulled, and Kubernetes waits before the next attempt.
        ImagePullBackOff,
        /// An image is not on the machine and may not be pulled.
        ErrImageNeverPull,
        /// The name of an image is not valid.
        InvalidImageName,
        /// A container needs a Secret or a ConfigMap that does not exist.
        CreateContainerConfigError,
        /// A container cannot be started.
        RunContainerError,
        /// A container ends again and again.
        CrashLoopBackOff,
        /// A container ended with an error.
        Error,
        /// A container needed more memory than its limit.
        OOMKilled,
    }
}

impl From<&str> for Reason {
    fn from(word: &str) -> Self {
        let known = Self::ALL.iter().find(|reason| reason.as_str() == word);
        known
            .cloned()
            .unwrap_or_else(|| Self::Other(word.to_owned()))
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
