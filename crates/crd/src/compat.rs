//! Support for other programs' protocols.

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::rule::map_list;
use crate::store::SecretRef;

/// Support for other programs' protocols.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct Compat {
    /// Serves the unmodified Java brokers and clients of DMQ, and writes their `services.json` into the ConfigMap
    /// `<name>-java-services`. Adding or removing this restarts the nodes one by one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dmq_java: Option<DmqJava>,
}

/// The Java brokers and clients of DMQ.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct DmqJava {
    /// The brokers, at most 1000. The controller pushes changes to them. A change restarts nothing.
    #[serde(default)]
    #[schemars(length(max = 1000), transform = by_id)]
    pub brokers: Vec<JavaBroker>,
    /// The key of the clients' tokens, 32 to 256 characters. Brokers read it from `services.json`, so every reader of this object or
    /// of the ConfigMap can make tokens.
    #[schemars(length(min = 32, max = 256))]
    pub jwt_secret: String,
    /// A Secret whose key `users.yaml` has the users in the form of the nodes' `compat.users-file`. Left out: no login succeeds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub users_secret_ref: Option<SecretRef>,
}

/// A Java broker.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct JavaBroker {
    /// Its `BROKER_ID`.
    #[schemars(range(min = 0, max = 2_147_483_647))]
    pub id: i32,
    /// Its host name or IPv4 address.
    #[schemars(length(min = 1, max = 253), regex(pattern = "^[A-Za-z0-9._-]+$"))]
    pub host: String,
    /// Its `SERVER_PORT`, 1 to 65535.
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,
}

fn by_id(schema: &mut Schema) {
    map_list(schema, &["id"]);
}
