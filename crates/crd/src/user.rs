//! The `DmqUser` custom resource.

mod acl;

use kube::CustomResource;
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

pub use self::acl::{
    AclOperation, AclPatternType, AclResource, AclResourceType, AclRule, AclType, Authorization,
    AuthorizationType,
};
use crate::Readiness;
use crate::rule::{Violation, immutable_optional, rule};

/// The desired state of a user.
#[derive(CustomResource, JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[kube(
    group = "dmq.io",
    version = "v1alpha1",
    kind = "DmqUser",
    plural = "dmqusers",
    singular = "dmquser",
    shortname = "dmqu",
    doc = "A Kafka user with its password, ACLs and quotas. Deleting this resource revokes them, except the ACLs that deny, unless spec.deletionPolicy is Retain.",
    namespaced,
    status = "DmqUserStatus",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(
        name = "User",
        type_ = "string",
        json_path = ".status.userName",
        priority = 1
    ),
    printcolumn(name = "Secret", type_ = "string", json_path = ".status.secret"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].message",
        priority = 1
    )
)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = rules)]
#[allow(
    clippy::duplicated_attributes,
    reason = "several columns have the same type"
)]
#[non_exhaustive]
pub struct DmqUserSpec {
    /// Name of the `DmqMetadataCluster`, in the same namespace. Immutable.
    #[schemars(length(min = 1, max = 40))]
    pub cluster: String,
    /// The principal without `User:`, such as `CN=shop,O=Example`. Defaults to the name of this
    /// resource. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub user_name: Option<String>,
    /// How the user logs in. By default, with SCRAM-SHA-512 and a generated password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authentication: Option<Authentication>,
    /// What the user may do. Any other ACL of this principal is revoked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorization: Option<Authorization>,
    /// Limits that each broker enforces on the user. Any that is omitted is removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quotas: Option<Quotas>,
    /// Whether deleting this resource revokes the user and deletes its Secret. Defaults to `Delete`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_policy: Option<crate::Retention>,
}

fn rules(schema: &mut Schema) {
    let immutable = Violation::Forbidden("cluster is immutable");
    rule(
        schema,
        "cluster",
        "self.cluster == oldSelf.cluster",
        immutable,
    );
    immutable_optional(schema, "userName", "userName is immutable");
}

/// How a user logs in.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[schemars(transform = authentication_rules)]
#[non_exhaustive]
pub struct Authentication {
    /// With `external`, the operator sets no password and writes no Secret.
    #[serde(rename = "type", default)]
    pub kind: AuthenticationType,
    /// A password of your own, instead of a generated one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<Password>,
}

fn authentication_rules(schema: &mut Schema) {
    let violation = Violation::Forbidden("password is not allowed with type external");
    let expression = "self.type != 'external' || !has(self.password)";
    rule(schema, "password", expression, violation);
}

/// Who manages a user's credential.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum AuthenticationType {
    /// The operator, as a SCRAM-SHA-512 credential.
    #[default]
    #[serde(rename = "scram-sha-512")]
    ScramSha512,
    /// Something else, such as a CA or an OAuth provider.
    #[serde(rename = "external")]
    External,
}

/// A password that the operator does not generate.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Password {
    /// Where to read the password.
    pub value_from: PasswordSource,
}

/// The source of a password.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct PasswordSource {
    /// A key of a Secret in the same namespace. The Secret must have the label
    /// `dmq.io/password-for`, with the name of this resource as its value.
    pub secret_key_ref: SecretKeyRef,
}

/// A key of a Secret.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SecretKeyRef {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The key that has the password.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

/// Kafka's client quotas for a user.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct Quotas {
    /// Bytes per second that the user may produce.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub producer_byte_rate: Option<f64>,
    /// Bytes per second that the user may consume.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumer_byte_rate: Option<f64>,
    /// Share of the time of one broker thread that the user's requests may take, in percent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_percentage: Option<f64>,
    /// Partitions per second that the user may create or delete.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub controller_mutation_rate: Option<f64>,
}

/// Observed state of the user.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct DmqUserStatus {
    /// The conditions, and the generation that they reflect.
    #[serde(flatten)]
    pub readiness: Readiness,
    /// Name of the user that this resource manages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_name: Option<String>,
    /// Name of the Secret with the user's password and connection settings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
}

impl AsMut<Readiness> for DmqUserStatus {
    fn as_mut(&mut self) -> &mut Readiness {
        &mut self.readiness
    }
}

impl DmqUser {
    /// Returns the name of the user in Kafka, without `User:`.
    pub fn user_name(&self) -> &str {
        let name = self.spec.user_name.as_deref();
        name.or(self.metadata.name.as_deref()).unwrap_or_default()
    }

    /// Whether the operator manages the user's SCRAM credential.
    pub fn has_password(&self) -> bool {
        let authentication = self.spec.authentication.as_ref();
        authentication.is_none_or(|it| it.kind == AuthenticationType::ScramSha512)
    }

    /// Returns where the password comes from, unless it is generated.
    pub fn password_source(&self) -> Option<&SecretKeyRef> {
        let password = self.spec.authentication.as_ref()?.password.as_ref()?;
        Some(&password.value_from.secret_key_ref)
    }
}
