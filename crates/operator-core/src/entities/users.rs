//! Compares a `DmqUser` with its principal's ACLs, quotas and credentials.

mod privileges;
mod state;

use std::collections::{BTreeMap, BTreeSet};

use dmq_api::rest::kafka::{
    AlterAclsRequest, AlterQuotasRequest, BrokerAuthorizers, KafkaAcl, canonical_host,
};
use dmq_api::rest::topics::ConfigValue;
use dmq_crd::user::{AclPatternType, AclRule};
use dmq_crd::{DmqMetadataCluster, DmqUser, DmqUserStatus, Readiness, Retention};
use serde::Serialize;
use serde_json::json;

use self::privileges::{check_principal, closes_cluster, is_administrative, is_reserved};
pub use self::state::{User, Users};
use super::{Entity, Verdict, reason};

/// The most ACLs in one request.
const ACLS_MAX: usize = 1_000;
/// The name of the only resource of type `CLUSTER`.
const CLUSTER_NAME: &str = "kafka-cluster";

impl Entity for DmqUser {
    type Status = DmqUserStatus;

    fn cluster(&self) -> &str {
        &self.spec.cluster
    }

    fn target(&self) -> &str {
        self.user_name()
    }

    fn status(&self) -> Option<&Self::Status> {
        self.status.as_ref()
    }

    fn readiness(&self) -> Option<&Readiness> {
        Some(&self.status()?.readiness)
    }

    fn is_managing(&self) -> bool {
        self.status().is_some_and(|it| it.user_name.is_some())
    }

    fn needs_clean_up(&self) -> bool {
        self.spec.deletion_policy != Some(Retention::Retain)
    }

    /// The successor's spec may never be accepted, and its deletion must still revoke the user.
    fn successor_status(&self) -> Option<Self::Status> {
        let mut status = DmqUserStatus::default();
        status.user_name = Some(self.status()?.user_name.clone()?);
        Some(status)
    }
}

/// The changes to a principal's rights. None may be made unless the controller accepts them all.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Rights {
    pub acls: Vec<AlterAclsRequest>,
    pub quotas: Option<AlterQuotasRequest>,
}

/// Plans the changes that give the principal the spec's ACLs and quotas, and no others.
pub fn plan(
    resource: &DmqUser,
    all: &Users,
    cluster: &DmqMetadataCluster,
) -> Result<Rights, Verdict> {
    let (name, spec) = (resource.user_name(), &resource.spec);
    let acls = wanted_acls(resource);
    check_principal(resource, all, cluster)?;
    privileges::check_acls(&acls)?;
    if resource.has_password() {
        check_password(resource, all, cluster)?;
    }
    let quotas = spec.quotas.unwrap_or_default();
    let quotas = [
        ("producer_byte_rate", quotas.producer_byte_rate),
        ("consumer_byte_rate", quotas.consumer_byte_rate),
        ("request_percentage", quotas.request_percentage),
        ("controller_mutation_rate", quotas.controller_mutation_rate),
    ];
    let quotas = quotas
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)));
    Ok(changes(name, all.get(name), &acls, &quotas.collect()))
}

/// Checks that a password would let the user log in, and would not make it an administrator.
fn check_password(
    resource: &DmqUser,
    all: &Users,
    cluster: &DmqMetadataCluster,
) -> Result<(), Verdict> {
    // Kafka's SCRAM messages allow only ASCII, and a JAAS configuration no line break.
    if !resource
        .user_name()
        .chars()
        .all(|letter| matches!(letter, ' '..='~'))
    {
        let message = "The user could not log in, because Kafka's SCRAM accepts only printable \
                       ASCII in a name. Choose another userName, or the type external";
        return Err(Verdict::stalled(reason::NOT_ALLOWED, message));
    }
    privileges::check_authorizer(all, cluster)
}

/// Whether a resource whose spec is rejected may still replace the password that it has set.
pub fn may_rotate(resource: &DmqUser, all: &Users, cluster: &DmqMetadataCluster) -> bool {
    check_principal(resource, all, cluster).is_ok()
        && check_password(resource, all, cluster).is_ok()
}

/// Plans the part of a rejected spec that takes rights away, or returns `None` if the principal is not
/// the resource's to restrict. Each request stands alone, because a new DENY may be invalid.
pub fn restrictions(
    resource: &DmqUser,
    all: &Users,
    cluster: &DmqMetadataCluster,
) -> Option<Vec<AlterAclsRequest>> {
    let (stored, wanted) = (&all.get(resource.user_name()).acls, wanted_acls(resource));
    let mut kept = irrevocable_acls(resource, all, cluster)?;
    let is_wanted = |acl: &&KafkaAcl| !is_administrative(acl) && wanted.contains(&canonical(acl));
    kept.extend(stored.iter().filter(is_wanted).cloned());
    let mut denied = kept.clone();
    denied.extend(wanted.into_iter().filter(is_denial));
    Some([acl_changes(stored, &kept), acl_changes(&kept, &denied)].concat())
}

/// Plans the changes for a deleted resource, or returns `None` if the principal is not its to
/// revoke.
pub fn revocation(resource: &DmqUser, all: &Users, cluster: &DmqMetadataCluster) -> Option<Rights> {
    let (name, kept) = (
        resource.user_name(),
        irrevocable_acls(resource, all, cluster)?,
    );
    Some(changes(name, all.get(name), &kept, &BTreeMap::new()))
}

/// Returns the ACLs without which the principal could gain access. A certificate or an open
/// connection outlives the resource, and would have the rights of `User:*` without its DENY.
///
/// Returns `None` unless the resource manages the principal. Anyone who can create a resource can
/// also give it the finalizer.
fn irrevocable_acls(
    resource: &DmqUser,
    all: &Users,
    cluster: &DmqMetadataCluster,
) -> Option<BTreeSet<KafkaAcl>> {
    let name = resource.user_name();
    let stored = all.get(name).acls.iter();
    let kept = stored.filter(|acl| is_denial(acl) || closes_cluster(acl, all, cluster));
    (resource.is_managing() && !is_reserved(name, cluster)).then(|| kept.cloned().collect())
}

/// Returns the verdict on a spec that the controller has. Only the brokers can enforce its ACLs.
pub fn enforcement(
    brokers: Result<&BrokerAuthorizers, &str>,
    cluster: &DmqMetadataCluster,
) -> Verdict {
    if cluster.spec.kafka.is_none() {
        let message = "No broker enforces ACLs, because the quorum has no spec.kafka";
        return Verdict::stalled(reason::NO_AUTHORIZER, message);
    }
    let list = |ids: &[u32]| Vec::from_iter(ids.iter().map(u32::to_string)).join(", ");
    let why = match brokers {
        Ok(brokers) if !brokers.disabled.is_empty() => {
            let message = format!(
                "Every client can read and write every topic, because these brokers have no \
                 authorizer: {}. Set their authorizer.class.name, or the Kafka chart's scram.enabled",
                list(&brokers.disabled)
            );
            return Verdict::stalled(reason::NO_AUTHORIZER, message);
        }
        Ok(brokers) if !brokers.unknown.is_empty() => format!(
            "the controller cannot ask these: {}. It needs a connection to them; see `kubectl dmq \
             status`",
            list(&brokers.unknown)
        ),
        Ok(brokers) if brokers.enabled.is_empty() => "none is online".to_owned(),
        Ok(_) => return Verdict::ready(),
        Err(error) => format!("{error}. The quorum's nodes need version 0.7.0 to report that"),
    };
    let message =
        format!("The spec is applied, but it is unknown whether the brokers enforce it: {why}");
    Verdict::reconciling(reason::WAITING_FOR_BROKERS, message)
}

fn acl_changes(stored: &BTreeSet<KafkaAcl>, wanted: &BTreeSet<KafkaAcl>) -> Vec<AlterAclsRequest> {
    let missing = wanted.difference(stored).map(AclEdit::Create);
    let surplus = stored.difference(wanted).map(AclEdit::Delete);
    // If several requests are needed, those that restrict the user come first.
    let mut edits: Vec<AclEdit<'_>> = missing.chain(surplus).collect();
    edits.sort_by_key(AclEdit::grants_access);
    let request = |edits: &[AclEdit<'_>]| {
        let (mut create, mut delete) = (BTreeSet::new(), Vec::new());
        for edit in edits {
            match *edit {
                AclEdit::Create(acl) => _ = create.insert(acl.clone()),
                AclEdit::Delete(acl) => {
                    // The deletion would also cover the host's canonical spelling.
                    create.extend(wanted.get(&canonical(acl)).cloned());
                    delete.push(acl.clone());
                }
            }
        }
        AlterAclsRequest {
            create: Some(Vec::from_iter(create)),
            delete: Some(delete),
        }
    };
    edits.chunks(ACLS_MAX).map(request).collect()
}

enum AclEdit<'a> {
    Create(&'a KafkaAcl),
    Delete(&'a KafkaAcl),
}

impl AclEdit<'_> {
    fn grants_access(&self) -> bool {
        match self {
            Self::Create(acl) => !is_denial(acl),
            Self::Delete(acl) => is_denial(acl),
        }
    }
}

fn is_denial(acl: &KafkaAcl) -> bool {
    acl.permission == "DENY"
}

fn canonical(acl: &KafkaAcl) -> KafkaAcl {
    KafkaAcl {
        host: canonical_host(&acl.host),
        ..acl.clone()
    }
}

fn changes(
    name: &str,
    user: &User,
    acls: &BTreeSet<KafkaAcl>,
    quotas: &BTreeMap<&str, f64>,
) -> Rights {
    let set = quotas
        .iter()
        .filter(|(name, value)| user.quotas.get(**name) != Some(value));
    let set = set.map(|(name, value)| ((*name).to_owned(), ConfigValue::Text(value.to_string())));
    let set: BTreeMap<_, _> = set.collect();
    let delete = user
        .quotas
        .keys()
        .filter(|it| !quotas.contains_key(it.as_str()));
    let delete: Vec<String> = delete.cloned().collect();
    Rights {
        acls: acl_changes(&user.acls, acls),
        quotas: (!set.is_empty() || !delete.is_empty()).then(|| AlterQuotasRequest {
            entity: [("user".to_owned(), Some(name.to_owned()))].into(),
            set: Some(set),
            delete: Some(delete),
        }),
    }
}

fn wanted_acls(resource: &DmqUser) -> BTreeSet<KafkaAcl> {
    let rules = resource.spec.authorization.iter().flat_map(|it| &it.acls);
    rules
        .flat_map(|rule| to_acls(resource.user_name(), rule))
        .collect()
}

fn to_acls(user: &str, rule: &AclRule) -> impl Iterator<Item = KafkaAcl> {
    let resource = &rule.resource;
    let is_prefix = resource.pattern_type == Some(AclPatternType::Prefix);
    rule.operations.iter().map(move |operation| KafkaAcl {
        resource_type: kafka_name(resource.kind),
        pattern_type: if is_prefix { "PREFIXED" } else { "LITERAL" }.to_owned(),
        resource_name: resource.name.as_deref().unwrap_or(CLUSTER_NAME).to_owned(),
        principal: format!("User:{user}"),
        host: canonical_host(rule.host.as_deref().unwrap_or("*")),
        operation: kafka_name(operation),
        permission: kafka_name(rule.kind.unwrap_or_default()),
    })
}

/// Spells a variant as the REST API does: `transactionalId` becomes `TRANSACTIONAL_ID`.
fn kafka_name(variant: impl Serialize) -> String {
    let mut name = String::new();
    for letter in json!(variant).as_str().unwrap_or_default().chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}
