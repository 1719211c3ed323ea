//! Request and response types of the REST API. Requests reject unknown fields and treat `null` as
//! absent. Responses serialise missing IDs as `null`.

pub mod batch;
pub mod broker_health;
pub mod brokers;
pub mod changes;
pub mod cluster_health;
pub mod configs;
pub mod controller;
pub mod deleted_topics;
pub mod features;
pub mod health;
pub mod history;
pub mod jobs;
pub mod kafka;
pub mod log_ends;
pub mod membership;
pub mod plans;
pub mod policies;
pub mod progress;
pub mod quarantine;
pub mod query;
pub mod quorum;
pub mod replica_ranges;
pub mod scram;
pub mod security;
pub mod sizes;
pub mod summary;
pub mod topics;
pub mod transaction;
mod unique_keys;

/// Path prefix of all endpoints except health checks and metrics.
pub const PREFIX: &str = "/api/v1/metadata";

/// The `Accept` media type that selects the native responses on endpoints that `compat.dmq-java`
/// overrides.
pub const MEDIA_TYPE: &str = "application/vnd.dmq.v1+json";

/// Custom headers of the REST API.
pub mod header {
    /// Node ID of the controller. Other nodes send it with their 503 responses.
    pub const CONTROLLER_LEADER: &str = "x-controller-leader";
    /// The metadata index that a read reflects, or at which a write was committed.
    pub const METADATA_INDEX: &str = "x-metadata-index";
    /// Term of the entry at that index.
    pub const METADATA_TERM: &str = "x-metadata-term";
    /// The last index in the controller's SQL projection when a write returned.
    pub const METADATA_PROJECTED_INDEX: &str = "x-metadata-projected-index";
    /// The cluster ID of a snapshot or change stream.
    pub const METADATA_CLUSTER_ID: &str = "x-metadata-cluster-id";
    /// The incarnation of a snapshot or change stream.
    pub const METADATA_INCARNATION: &str = "x-metadata-incarnation";
    /// The feature level of a snapshot file.
    pub const METADATA_FEATURE_LEVEL: &str = "x-metadata-feature-level";
    /// SHA-256 checksum of a snapshot file, as 64 hex digits.
    pub const METADATA_SHA256: &str = "x-metadata-sha256";
    /// ID of the node that forwarded the request. A forwarded request can only be served by the
    /// controller and is never forwarded again.
    pub const FORWARDED_BY: &str = "x-metadata-forwarded-by";
    /// The names in the certificate that the client presented to the forwarding node. Trusted only
    /// on connections authenticated with a node certificate.
    pub const FORWARDED_FOR: &str = "x-metadata-forwarded-for";
    /// What an admin acts for, such as `DmqTopic/orders`. It is appended to the admin's principal.
    pub const ON_BEHALF_OF: &str = "x-metadata-on-behalf-of";
    /// A client-chosen key that ensures that a retried write is applied only once.
    pub const IDEMPOTENCY_KEY: &str = "idempotency-key";
}
