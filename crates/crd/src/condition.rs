//! The types of conditions. `Reconciling` and `Stalled` exist only while they are `True` (kstatus); the others always exist.

/// This generation of the spec is fully in place, the quorum is healthy and all pods are Ready.
pub const READY: &str = "Ready";
/// A majority confirmed a controller. Rolls do not change this.
pub const AVAILABLE: &str = "Available";
/// Every voter is up and has caught up.
pub const QUORUM_HEALTHY: &str = "QuorumHealthy";
/// No machine has more voters than the quorum can lose. `Ready` does not depend on it.
pub const SPREAD: &str = "Spread";
/// Every pod has the newest template.
pub const UP_TO_DATE: &str = "UpToDate";
/// Every member writes its database and has caught up. `Ready` does not depend on it.
pub const PROJECTION_HEALTHY: &str = "ProjectionHealthy";
/// The last backup of the schedule was completed, and none is overdue. Present only with a schedule.
pub const BACKUP_HEALTHY: &str = "BackupHealthy";
/// The certificates in use are valid, and their source is in order. Present only with TLS. `Ready` does not depend on it.
pub const CERTIFICATES_VALID: &str = "CertificatesValid";
/// `spec.suspend` is set. The operator still updates the status.
pub const PAUSED: &str = "Paused";
/// The operator is working.
pub const RECONCILING: &str = "Reconciling";
/// A human has to act.
pub const STALLED: &str = "Stalled";

/// Message of the condition that every object has before the operator has looked at it.
pub const PENDING_MESSAGE: &str = "waiting for the operator";
