//! Reasons for conditions and events. Scripts and alerts match on them, so they must never be
//! renamed.

use std::fmt;

/// Generates the enum and its lists from one table. Variant names are the user-visible strings.
macro_rules! reasons {
    (
        stalled { $($(#[doc = $advice:literal])+ $stalled:ident,)+ }
        others { $($(#[doc = $text:literal])+ $other:ident,)+ }
    ) => {
        /// The machine-readable reason for a condition or event.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Reason {
            $($(#[doc = $advice])+ $stalled,)+
            $($(#[doc = $text])+ $other,)+
            /// Any other pod reason reported by Kubernetes.
            Other(String),
        }

        impl Reason {
            /// Reasons for the `Stalled` condition, all of which require manual intervention.
            pub const STALLED: &[Self] = &[$(Self::$stalled,)+];
            /// All known reasons.
            pub const ALL: &[Self] = &[$(Self::$stalled,)+ $(Self::$other,)+];

            /// Returns the reason as it appears in conditions and events.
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
        /// The spec violates a rule that the API server cannot check. Fix the field named in the
        /// message.
        InvalidSpec,
        /// The certificate configured in `spec.tls` is missing or unusable. See the message for the
        /// cause.
        CertificateUnusable,
        /// The accounts configured in `spec.auth` are unusable. Fix the Secret named in the
        /// message.
        AccountsUnusable,
        /// The quorum cannot scale down while a remaining voter is unhealthy. Repair the voter or
        /// revert `spec.replicas`.
        ScaleRejected,
        /// The backup in `spec.bootstrap.restoreFrom` cannot be restored. Follow the instructions
        /// in the message.
        RestoreRejected,
        /// The `dmq.io/replace` annotation does not name a pod, or the quorum would not survive the
        /// replacement. Follow the instructions in the message.
        ReplaceRejected,
        /// The volumes cannot be resized: shrinking is not supported, and expansion depends on the
        /// StorageClass. Follow the instructions in the message.
        ResizeRejected,
        /// Volume expansion failed. Fix the cause given in the message, or request a different
        /// size.
        ResizeFailed,
        /// The running version, or the move to the requested one, is not supported. Follow the
        /// instructions in the message.
        UpgradeRejected,
        /// `spec.topicPolicies` needs newer nodes or a higher feature level. Follow the instructions
        /// in the message.
        TopicPoliciesUnsupported,
        /// One pod has been updated and the rest await approval. Run the command in the message, or
        /// revert the change.
        ApprovalRequired,
        /// A Secret referenced in the spec does not exist or is missing a key. Create it or add the
        /// key.
        SecretMissing,
        /// A StorageClass referenced in the spec does not exist. Create it.
        StorageClassMissing,
        /// The StatefulSet is stuck terminating. Resolve whatever is blocking its finalizers.
        StatefulSetTerminating,
        /// A PVC is stuck terminating. Delete the pod that uses it, and resolve whatever is
        /// blocking its finalizers.
        ClaimsTerminating,
        /// A resource with a different owner already has a name that this quorum needs. Rename one
        /// of them.
        NameConflict,
        /// An updated pod is not becoming Ready, so the other pods stay on the old template. Fix
        /// the spec.
        RollPaused,
        /// A pod is not running. See the message for the cause.
        PodStuck,
        /// A member's data is lost or corrupt. Run the command in the message to replace the
        /// member.
        MemberDataLost,
        /// A majority of the voters is down. Restore the missing pods and volumes, or recover the
        /// quorum from a survivor.
        QuorumLost,
        /// The `dmq.io/recover-quorum` annotation is not valid for this quorum. Follow the
        /// instructions in the message.
        RecoveryRejected,
        /// Recovery from the survivor's volume failed. See the message for the cause.
        RecoveryFailed,
        /// All members have lost their data. Restore the volumes.
        DataLost,
        /// A member's PVC is being deleted, so its data will be lost when the pod stops. Delete the
        /// pod if the quorum can tolerate a failure.
        ClaimTerminating,
        /// The identity ConfigMap is missing. Recreate it as described in the message.
        IdentityMissing,
        /// The identity ConfigMap cannot be parsed. Recreate it as described in the message.
        IdentityUnreadable,
        /// The ConfigMap that lists the initial voters cannot be parsed. Recreate it as described
        /// in the message.
        VotersUnreadable,
        /// `spec.clusterId` does not match the cluster ID on the volumes. Use the ID given in the
        /// message.
        ClusterIdMismatch,
        /// PVCs exist, but no identity ConfigMap records which quorum they belong to. Set
        /// `clusterId` to that quorum's ID, or delete the PVCs.
        ClaimsWithoutIdentity,
        /// A volume belongs to a different node or quorum. If its data can be discarded, delete the
        /// PVC and the pod.
        WrongIdentity,
        /// Kubernetes or a node rejected a change. See the message for the cause.
        ApplyFailed,
    }
    others {
        /// The condition is in its normal state.
        AsExpected,
        /// The operator has not reconciled the resource yet.
        Pending,
        /// The quorum is being created.
        Bootstrapping,
        /// A new generation of the spec is being applied.
        Applying,
        /// A majority has confirmed the controller.
        LeaderConfirmed,
        /// There is currently no confirmed controller.
        NoLeader,
        /// Some voters are down or lagging, but the quorum is available.
        MembersUnhealthy,
        /// One Kubernetes node hosts so many voters that losing it would make the quorum
        /// unavailable.
        SharedMachine,
        /// Some pods are not Ready.
        PodsNotReady,
        /// A rolling update is in progress.
        RollingUpdate,
        /// `spec.suspend` is set.
        Suspended,
        /// `spec.suspend` is not set.
        NotSuspended,
        /// `spec.hibernate` is set and all nodes have stopped.
        Hibernated,
        /// `spec.hibernate` is set and the nodes are stopping.
        Hibernating,
        /// The `dmq.io/plan-only` annotation is set.
        PlanOnly,
        /// An operator-initiated change is waiting for the maintenance window.
        MaintenanceWindow,
        /// The custom resource is being deleted.
        Deleting,
        /// A database is down, lagging or being rebuilt.
        ProjectionBehind,
        /// The last scheduled backup completed.
        BackupCompleted,
        /// The first scheduled backup has not run yet.
        BackupScheduled,
        /// The last scheduled backup failed.
        BackupFailed,
        /// A scheduled backup is overdue.
        BackupOverdue,
        /// A backup that exceeds `spec.backup.retention` cannot be deleted.
        RetentionFailed,
        /// The destination or the namespace holds backups from an earlier resource with this name.
        EarlierBackupsFound,
        /// Some members did not respond, so their state is unknown.
        Unknown,

        /// The operator is creating the identity ConfigMap.
        WritingIdentity,
        /// A pod is restoring the backup that initialises the quorum.
        RestoringBackup,
        /// The operator is creating the StatefulSet.
        CreatingPods,
        /// Some nodes are not responding yet.
        WaitingForPods,
        /// The StatefulSet's replica count differs from `spec.replicas`.
        ReplicasDiffer,
        /// The operator is creating the ConfigMap that lists the initial voters.
        WritingVoters,
        /// The operator is asking the first node to initialise the quorum.
        Initializing,
        /// The operator is updating the StatefulSet.
        ApplyingTemplate,
        /// Kubernetes has not processed the new pod template yet.
        WaitingForRevision,
        /// A pod is being replaced.
        ReplacingPod,
        /// A rolling update is in progress and has just finished with a pod.
        ReplacingPods,
        /// A pod does not exist yet.
        PodMissing,
        /// A pod is starting.
        PodStarting,
        /// A pod is stopping.
        PodStopping,
        /// A restarted pod must stay Ready for `spec.updateStrategy.minReadySeconds`.
        MinReadySeconds,
        /// A replaced member is catching up with the controller.
        CatchingUp,
        /// A node did not respond to a request that the next step depends on.
        NoAnswer,
        /// A membership change is in progress.
        MembershipChanging,
        /// A member is being replaced.
        ReplacingMember,
        /// TLS or authentication is being enabled or disabled.
        ChangingProtection,
        /// The CA for a port is being rotated.
        RotatingAuthority,
        /// The nodes received a new certificate.
        CertificateRotated,
        /// A certificate expires soon, and the operator cannot renew it.
        CertificateExpiring,
        /// A certificate in use has expired.
        CertificateExpired,
        /// A volume is being expanded.
        GrowingVolume,
        /// The PVCs of former members are being deleted.
        DeletingClaims,
        /// A quorum that lost its majority is being recovered from one survivor.
        RecoveringQuorum,
        /// Leadership is being transferred to another member.
        TransferringLeadership,
        /// The operator is raising the feature level.
        RaisingFeatureLevel,
        /// `spec.topicPolicies` is not in force yet.
        TopicPoliciesPending,
        /// No updated follower is ready to take over leadership yet.
        NoSuccessor,
        /// One more failure would make the quorum unavailable.
        QuorumAtRisk,
        /// A pod did not become Ready in time.
        ProgressDeadlineExceeded,

        /// The quorum was created.
        ClusterBootstrapped,
        /// A new leader was elected, or the same leader was re-elected in a new term.
        LeaderChanged,
        /// The quorum has no leader.
        LeaderLost,
        /// The operator transferred leadership.
        LeadershipTransferred,
        /// A new node joined the quorum as a non-voting member.
        MemberAdded,
        /// A member was promoted to voter.
        MemberPromoted,
        /// A member was rebuilt on an empty volume and is a voter again.
        MemberReplaced,
        /// A node was removed from the quorum.
        MemberRemoved,
        /// The operator deleted a pod so that Kubernetes recreates it from the latest template.
        PodRestarted,
        /// The operator started a rolling update.
        RollingUpdateStarted,
        /// The operator paused the rolling update because an updated pod is not becoming Ready.
        RollingUpdatePaused,
        /// Every pod runs the latest pod template.
        RollingUpdateCompleted,
        /// The operator raised the feature level.
        FeatureLevelRaised,
        /// The operator changed the topic policies to match the spec.
        TopicPoliciesChanged,
        /// The operator started recovering the quorum from one survivor.
        RecoveryStarted,
        /// The survivor is now the leader, and the other members are rejoining.
        RecoveryCompleted,
        /// The quorum can tolerate a failure again.
        QuorumRecovered,
        /// A database is down or lagging.
        ProjectionUnhealthy,
        /// The databases have caught up.
        ProjectionRecovered,
        /// The operator failed to read or write a resource and will retry.
        ReconcileFailed,
        /// Another operator is managing this resource.
        AnotherOperatorActs,

        /// A pod's Kubernetes node is not Ready.
        NodeNotReady,
        /// A pod's Kubernetes node no longer exists.
        NodeGone,
        /// A member's data is unusable, and a restart will not fix it.
        DataDamaged,
        /// A node from a different quorum responded at a pod's address.
        AnotherNodeAnswers,
        /// A pod cannot be scheduled on any Kubernetes node.
        Unschedulable,
        /// Kubernetes failed to create a pod.
        FailedCreate,
        /// Kubernetes failed to create a pod's sandbox.
        FailedCreatePodSandBox,
        /// A volume cannot be attached to its pod's Kubernetes node.
        FailedAttachVolume,
        /// A volume cannot be mapped into its pod.
        FailedMapVolume,
        /// A volume cannot be mounted.
        FailedMount,
        /// An image cannot be pulled.
        ErrImagePull,
        /// An image pull failed, and Kubernetes is backing off before retrying.
        ImagePullBackOff,
        /// An image is not present on the Kubernetes node, and the pull policy is `Never`.
        ErrImageNeverPull,
        /// An image name is invalid.
        InvalidImageName,
        /// A container needs a Secret or a ConfigMap that does not exist.
        CreateContainerConfigError,
        /// A container cannot be started.
        RunContainerError,
        /// A container keeps crashing.
        CrashLoopBackOff,
        /// A container exited with an error.
        Error,
        /// A container exceeded its memory limit.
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
