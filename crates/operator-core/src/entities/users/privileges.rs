//! Keeps a `DmqUser` from gaining control of the cluster, or taking over an identity that has it.
//!
//! The controller cannot check this, because it sees the operator as an admin.

use std::collections::BTreeSet;

use dmq_api::rest::kafka::KafkaAcl;
use dmq_crd::{DmqMetadataCluster, DmqUser, names};
use dmq_settings::table::KAFKA_BROKERS_SASL_USER;

use super::Users;
use crate::desired::broker_setting;
use crate::entities::{Entity as _, Verdict, reason};

/// `admin` and `broker` are the super users of the `dmq-kafka` chart, if not now then once SCRAM is
/// enabled. The others stand for many clients.
const RESERVED: [&str; 4] = ["admin", "broker", "*", "ANONYMOUS"];
/// With any other right on the cluster, a user can change ACLs, passwords or brokers.
const CLUSTER_OPERATIONS: [&str; 4] =
    ["CREATE", "DESCRIBE", "DESCRIBE_CONFIGS", "IDEMPOTENT_WRITE"];

pub(super) fn is_reserved(name: &str, cluster: &DmqMetadataCluster) -> bool {
    let mut super_users = cluster.spec.kafka.iter().flat_map(|it| &it.super_users);
    let quorum = cluster.instance();
    let is_own_certificate = name.strip_prefix("CN=").is_some_and(|subject| {
        let mut kafka = cluster.spec.kafka.iter();
        if kafka.any(|it| it.tls.common_name.as_deref() == Some(subject)) {
            return true;
        }
        let host = subject.split('.').next().unwrap_or_default();
        [
            names::APP,
            &names::kafka_broker(quorum),
            &names::kafka(quorum),
        ]
        .contains(&host)
    });
    RESERVED.contains(&name)
        || is_own_certificate
        || super_users.any(|it| it.trim().strip_prefix("User:") == Some(name))
        || broker_setting(cluster, KAFKA_BROKERS_SASL_USER).map(str::trim) == Some(name)
}

pub(super) fn is_administrative(acl: &KafkaAcl) -> bool {
    acl.permission == "ALLOW"
        && match acl.resource_type.as_str() {
            "TOPIC" | "GROUP" | "TRANSACTIONAL_ID" => false,
            "CLUSTER" => !CLUSTER_OPERATIONS.contains(&acl.operation.as_str()),
            _ => true,
        }
}

pub(super) fn administers_cluster(acl: &KafkaAcl) -> bool {
    acl.resource_type == "CLUSTER" && is_administrative(acl)
}

/// Whether removing the ACL could leave the cluster without one, which would make everyone an
/// administrator. Only the ACL of a principal that no resource can manage is sure to stay.
pub(super) fn closes_cluster(acl: &KafkaAcl, all: &Users, cluster: &DmqMetadataCluster) -> bool {
    let is_manageable = |principal: &String| {
        let name = principal.strip_prefix("User:");
        name.is_some_and(|name| !is_reserved(name, cluster))
    };
    let kafka = cluster.spec.kafka.as_ref();
    kafka.is_some_and(|kafka| kafka.allow_everyone_if_no_acl_found)
        && administers_cluster(acl)
        && all.administrators.iter().all(is_manageable)
}

/// Checks that a resource may manage its principal. It cannot adopt an administrator, but a right
/// that its user was given later is drift, which it removes.
pub(super) fn check_principal(
    resource: &DmqUser,
    all: &Users,
    cluster: &DmqMetadataCluster,
) -> Result<(), Verdict> {
    let name = resource.user_name();
    let stays = |acl: &&KafkaAcl| {
        is_administrative(acl) && (!resource.is_managing() || closes_cluster(acl, all, cluster))
    };
    let why = if is_reserved(name, cluster) {
        "is reserved for administrators, brokers or the controller".to_owned()
    } else if let Some(acl) = all.get(name).acls.iter().find(stays) {
        format!(
            "has the administrative right {} on {}",
            acl.operation, acl.resource_type
        )
    } else {
        return Ok(());
    };
    let message = format!("User:{name} {why}, so a DmqUser cannot manage it");
    Err(Verdict::stalled(reason::NOT_ALLOWED, message))
}

pub(super) fn check_acls(acls: &BTreeSet<KafkaAcl>) -> Result<(), Verdict> {
    if !acls.iter().any(is_administrative) {
        return Ok(());
    }
    let message = "On the cluster, a DmqUser can allow only Create, Describe, DescribeConfigs and \
                   IdempotentWrite. Create administrators with `kubectl dmq`";
    Err(Verdict::stalled(reason::NOT_ALLOWED, message))
}

/// Checks that a new password would not give its user every right.
pub(super) fn check_authorizer(all: &Users, cluster: &DmqMetadataCluster) -> Result<(), Verdict> {
    let message = match &cluster.spec.kafka {
        Some(kafka) if kafka.allow_everyone_if_no_acl_found && all.administrators.is_empty() => {
            "Any user would be an administrator, because the quorum has \
             allowEveryoneIfNoAclFound and no ACL grants an administrative right on the cluster"
        }
        Some(kafka) if !kafka.has_authorizer() => {
            "Any user would be an administrator, because the quorum has no spec.kafka.superUsers"
        }
        _ => return Ok(()),
    };
    Err(Verdict::stalled(reason::NOT_ALLOWED, message))
}
