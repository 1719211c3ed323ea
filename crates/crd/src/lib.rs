//! The custom resources, their validation rules, and the names of the resources that belong to a
//! quorum.
//!
//! Start with [`cluster`], then read [`status`], [`backup`], [`topic`], [`user`], [`names`]
//! (resource names, labels and annotations) and [`definition`] (the installable CRDs).
//!
//! This crate contains only types; it has no client or runtime. Doc comments on fields become the
//! output of `kubectl explain`. CEL validation rules are defined next to the fields they check.

#![warn(missing_docs)]

mod auth;
pub mod backup;
mod bootstrap;
pub mod cluster;
mod compat;
pub mod condition;
pub mod config;
pub mod definition;
mod image;
mod kafka;
mod monitoring;
pub mod names;
mod pod;
mod policy;
pub mod quantity;
mod raft;
mod readiness;
mod reason;
mod recovery;
mod rule;
mod service;
pub mod status;
mod storage;
mod store;
mod tls;
pub mod topic;
mod topic_policy;
mod upgrade;
pub mod user;

pub use self::auth::{Auth, TokenRole};
pub use self::backup::{DmqMetadataBackup, DmqMetadataBackupSpec, DmqMetadataBackupStatus};
pub use self::bootstrap::{BackupFile, BackupRef, Bootstrap, RestoreFrom};
pub use self::cluster::{DmqMetadataCluster, DmqMetadataClusterSpec};
pub use self::compat::{Compat, DmqJava, JavaBroker};
pub use self::image::{Image, PullPolicy};
pub use self::kafka::{Kafka, SaslMechanism};
pub use self::monitoring::Monitoring;
pub use self::pod::PodSettings;
pub use self::policy::{NetworkPolicySettings, PodDisruptionBudgetSettings, UpdateStrategy};
pub use self::raft::Raft;
pub use self::readiness::Readiness;
pub use self::reason::Reason;
pub use self::recovery::{MemberReplacement, Recovery};
pub use self::service::{Service, ServiceType};
pub use self::status::DmqMetadataClusterStatus;
pub use self::storage::{Retention, RetentionPolicy, Storage, StorageRequest};
pub use self::store::{
    ExternalPostgres, Postgres, SecretRef, Sidecar, SidecarImage, Sqlite, SslMode, Store, StoreKind,
};
pub use self::tls::{
    CertificateSource, Certificates, ClientTls, IssuerRef, KeyType, Port, Tls, TlsPort,
};
pub use self::topic::{DmqTopic, DmqTopicSpec, DmqTopicStatus};
pub use self::topic_policy::TopicPolicy;
pub use self::upgrade::{FeatureLevelRaise, MaintenanceWindow, UpdateType};
pub use self::user::{DmqUser, DmqUserSpec, DmqUserStatus};
