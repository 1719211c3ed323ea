//! Compatibility with other protocols.

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::rule::map_list;
use crate::store::SecretRef;

/// Compatibility with other protocols.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct Compat {
    /// Enables support for unmodified DMQ Java brokers and clients, and writes their
    /// `services.json` to the ConfigMap `<name>-java-services`. Requires `insecure`. Adding or
    /// removing this field triggers a rolling restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dmq_java: Option<DmqJava>,
}

/// Settings for the DMQ Java brokers and clients.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct DmqJava {
    /// Brokers to which the controller pushes metadata changes, at most 1000. Changes to this list
    /// take effect without a restart.
    #[serde(default)]
    #[schemars(length(max = 1000), transform = by_id)]
    pub brokers: Vec<JavaBroker>,
    /// Signing key for client tokens, 32 to 256 characters. Brokers read it from `services.json`,
    /// so anyone who can read this resource or the ConfigMap can issue tokens.
    #[schemars(length(min = 32, max = 256))]
    pub jwt_secret: String,
    /// Secret whose `users.yaml` key lists users in the format of the nodes' `compat.users-file`.
    /// If omitted, all logins fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub users_secret_ref: Option<SecretRef>,
}

/// A Java broker.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct JavaBroker {
    /// The broker's `BROKER_ID`.
    #[schemars(range(min = 0, max = 2_147_483_647))]
    pub id: i32,
    /// The broker's hostname or IPv4 address.
    #[schemars(length(min = 1, max = 253), regex(pattern = "^[A-Za-z0-9._-]+$"))]
    pub host: String,
    /// The broker's `SERVER_PORT`, from 1 to 65535.
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,
}

fn by_id(schema: &mut Schema) {
    map_list(schema, &["id"]);
}
