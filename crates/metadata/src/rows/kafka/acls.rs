//! Kafka's ACLs. Each one is a property in [`Scope::Acls`] with an empty value. The name holds the
//! ACL's fields, starting with the resource, and then the index of the entry that created it.

use std::fmt;

use uuid::Uuid;
use xxhash_rust::xxh3::xxh3_128;

use super::property_codec::{self, NAME_LENGTH_MAX, coded, invalid};
use crate::rows::ids::LogIndex;
use crate::rows::property::Property;
use crate::rows::rejection::Rejection;
use crate::rows::scope::Scope;
use crate::rows::wire::{wire_list, wire_struct};

/// The only resource name of [`ResourceType::Cluster`].
pub const CLUSTER_RESOURCE: &str = "kafka-cluster";

/// Measured like [`NAME_LENGTH_MAX`].
const HOST_LENGTH_MAX: usize = 255;

coded! {
    /// The kind of resource that an ACL protects.
    ResourceType {
        Topic = 2 "TOPIC",
        Group = 3 "GROUP",
        Cluster = 4 "CLUSTER",
        TransactionalId = 5 "TRANSACTIONAL_ID",
        DelegationToken = 6 "DELEGATION_TOKEN",
        User = 7 "USER",
    }
}

coded! {
    /// How an ACL's resource name is matched.
    PatternType {
        Literal = 3 "LITERAL",
        Prefixed = 4 "PREFIXED",
    }
}

coded! {
    /// The operation that an ACL allows or denies.
    AclOperation {
        All = 2 "ALL",
        Read = 3 "READ",
        Write = 4 "WRITE",
        Create = 5 "CREATE",
        Delete = 6 "DELETE",
        Alter = 7 "ALTER",
        Describe = 8 "DESCRIBE",
        ClusterAction = 9 "CLUSTER_ACTION",
        DescribeConfigs = 10 "DESCRIBE_CONFIGS",
        AlterConfigs = 11 "ALTER_CONFIGS",
        IdempotentWrite = 12 "IDEMPOTENT_WRITE",
        CreateTokens = 13 "CREATE_TOKENS",
        DescribeTokens = 14 "DESCRIBE_TOKENS",
        TwoPhaseCommit = 15 "TWO_PHASE_COMMIT",
    }
}

coded! {
    /// The effect of an ACL.
    Permission {
        Deny = 2 "DENY",
        Allow = 3 "ALLOW",
    }
}

/// A rule that allows or denies an operation on matching resources.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    pub resource_type: ResourceType,
    pub pattern: PatternType,
    /// A literal `*` matches every resource of the type.
    pub resource_name: String,
    /// A type and a name, such as `User:alice` or `User:*`.
    pub principal: String,
    /// The client's address, or `*` for any.
    pub host: String,
    pub operation: AclOperation,
    pub permission: Permission,
}

wire_struct! {
    Acl = Acl { resource_type, pattern, resource_name, principal, host, operation, permission }
}
wire_list!(Acl);

/// Returns the ID under which brokers know the ACL whose property has this name.
///
/// An ACL that is deleted and created again gets a new ID. A broker that read both changes at once
/// would otherwise add an ID that it already has, fail, and skip its remaining ACL changes.
pub fn acl_id(property_name: &str) -> Uuid {
    // Kafka reserves the lowest IDs.
    Uuid::from_u128(xxh3_128(property_name.as_bytes()) | (1 << 126))
}

impl Acl {
    /// Checks that the ACL may be created.
    ///
    /// # Errors
    /// Returns `INVALID_REQUEST` on field `resourceName`, `principal` or `host`.
    pub fn check(&self) -> Result<(), Rejection> {
        let name = &self.resource_name;
        property_codec::check_name("resourceName", name)?;
        if self.resource_type == ResourceType::Cluster && name != CLUSTER_RESOURCE {
            let rule = format!("the cluster resource must be named {CLUSTER_RESOURCE}");
            return Err(invalid("resourceName", name, &rule));
        }
        if !self.principal.contains(':') {
            let rule = "must be a type and a name separated by a colon, such as User:alice";
            return Err(invalid("principal", &self.principal, rule));
        }
        property_codec::check("principal", &self.principal, NAME_LENGTH_MAX)?;
        property_codec::check("host", &self.host, HOST_LENGTH_MAX)
    }

    /// Returns the ID of [`Self::to_property`]. For a stored row, use [`acl_id`].
    pub fn id(&self) -> Uuid {
        acl_id(&self.to_property().name)
    }

    /// Returns the row of an ACL that no entry has created, such as an imported one.
    pub fn to_property(&self) -> Property {
        self.created_at(LogIndex(0))
    }

    /// Returns the row that the entry at `index` writes.
    pub(crate) fn created_at(&self, index: LogIndex) -> Property {
        Property {
            scope: Scope::Acls,
            name: format!("{}{}", self.prefix(), index.0),
            value: String::new(),
        }
    }

    /// Reverses [`Self::created_at`]. Any other spelling is rejected, because lookups would miss it.
    pub(super) fn from_property(row: &Property) -> Option<Self> {
        let (_, index) = row.name.rsplit_once('|')?;
        let index = LogIndex(index.parse().ok()?);
        Self::from_key(&row.scope, &row.name).filter(|acl| acl.created_at(index) == *row)
    }

    /// Returns the ACL that a property's key names, or `None` if it is not an ACL.
    pub fn from_key(scope: &Scope, name: &str) -> Option<Self> {
        if *scope != Scope::Acls {
            return None;
        }
        let [
            kind,
            pattern,
            resource_name,
            principal,
            host,
            operation,
            permission,
            _index,
        ] = property_codec::split(name)?;
        Some(Self {
            resource_type: ResourceType::from_name(&kind)?,
            pattern: PatternType::from_name(&pattern)?,
            resource_name,
            principal,
            host,
            operation: AclOperation::from_name(&operation)?,
            permission: Permission::from_name(&permission)?,
        })
    }

    /// Returns the property's name up to the index.
    pub(crate) fn prefix(&self) -> String {
        property_codec::join(&[
            self.resource_type.as_str(),
            self.pattern.as_str(),
            &self.resource_name,
            &self.principal,
            &self.host,
            self.operation.as_str(),
            self.permission.as_str(),
            "",
        ])
    }
}

/// Prints a single line, with the user's text quoted and escaped.
impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {} for {:?} from {:?} on {} {} {:?}",
            self.permission,
            self.operation,
            self.principal,
            self.host,
            self.pattern,
            self.resource_type,
            self.resource_name
        )
    }
}
