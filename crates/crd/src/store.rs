//! Settings for the SQL database in which each node keeps a copy of its state.

use k8s_openapi::api::core::v1::ResourceRequirements;
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::image::REPOSITORY;
use crate::pod::resources;
use crate::rule::{Violation, rule};
use crate::storage::StorageRequest;

/// SQL database in which each node keeps a queryable copy of the metadata. Set exactly one of
/// `postgres` or `sqlite`. Defaults to a PostgreSQL sidecar in each pod. The store type is
/// immutable. A node can start, vote and serve requests while its database is unavailable.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = kinds)]
pub struct Store {
    /// Use PostgreSQL. Set exactly one of `sidecar` or `external`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postgres: Option<Postgres>,
    /// Use a SQLite file on a per-node volume. Set `sqlite: {}` to accept the defaults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sqlite: Option<Sqlite>,
}

fn kinds(schema: &mut Schema) {
    rule(
        schema,
        "",
        "has(self.postgres) != has(self.sqlite)",
        Violation::Invalid(
            "store must set exactly one of postgres or sqlite: use `sqlite: {}` or `postgres: \
             {sidecar: {}}`, or omit store to get a PostgreSQL sidecar",
        ),
    );
    rule(
        schema,
        "",
        "has(self.postgres) == has(oldSelf.postgres) && has(self.sqlite) == has(oldSelf.sqlite)",
        Violation::Forbidden(
            "the store type cannot be changed, because the pods' volumes depend on it",
        ),
    );
}

impl Default for Store {
    fn default() -> Self {
        Self {
            postgres: Some(Postgres::default()),
            sqlite: None,
        }
    }
}

/// The selected store type.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum StoreKind<'a> {
    /// A PostgreSQL sidecar in each pod.
    Sidecar(&'a Sidecar),
    /// An external PostgreSQL server.
    External(&'a ExternalPostgres),
    /// A SQLite file.
    Sqlite(&'a Sqlite),
}

impl<'a> StoreKind<'a> {
    /// Returns the database volume, or `None` for an external server.
    pub fn volume(self) -> Option<&'a StorageRequest> {
        match self {
            Self::Sidecar(sidecar) => Some(&sidecar.storage),
            Self::Sqlite(sqlite) => Some(&sqlite.storage),
            Self::External(_) => None,
        }
    }
}

impl Store {
    /// Returns the selected store type, or `None` unless exactly one is set. The API server
    /// enforces that exactly one is.
    pub fn kind(&self) -> Option<StoreKind<'_>> {
        let postgres = self.postgres.as_ref();
        let sidecar = postgres.and_then(|postgres| postgres.sidecar.as_ref());
        let external = postgres.and_then(|postgres| postgres.external.as_ref());
        match (sidecar, external, &self.sqlite) {
            (Some(sidecar), None, None) => Some(StoreKind::Sidecar(sidecar)),
            (None, Some(external), None) => Some(StoreKind::External(external)),
            (None, None, Some(sqlite)) if postgres.is_none() => Some(StoreKind::Sqlite(sqlite)),
            _ => None,
        }
    }
}

/// PostgreSQL settings. Set exactly one of `sidecar` or `external`.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = postgres_rules)]
pub struct Postgres {
    /// Run a PostgreSQL sidecar in each pod. Set `sidecar: {}` to accept the defaults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sidecar: Option<Sidecar>,
    /// Use an external PostgreSQL server, with one database per node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external: Option<ExternalPostgres>,
}

fn postgres_rules(schema: &mut Schema) {
    rule(
        schema,
        "",
        "has(self.sidecar) != has(self.external)",
        Violation::Invalid(
            "postgres must set exactly one of sidecar or external: use `sidecar: {}` to run \
             PostgreSQL in each pod",
        ),
    );
    rule(
        schema,
        "",
        "has(self.sidecar) == has(oldSelf.sidecar) && has(self.external) == has(oldSelf.external)",
        Violation::Forbidden(
            "the store type cannot be changed, because the pods' volumes depend on it",
        ),
    );
}

impl Default for Postgres {
    fn default() -> Self {
        Self {
            sidecar: Some(Sidecar::default()),
            external: None,
        }
    }
}

/// A PostgreSQL sidecar in each pod, reachable only through a Unix socket.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = sidecar_rules)]
pub struct Sidecar {
    /// PostgreSQL image with a tag or digest, such as postgres:17. Defaults to the image configured
    /// in the operator. It must be an official Debian-based image of version 14 or later, in which
    /// the postgres user has UID 999. After a major version change, the database starts empty and
    /// the node rebuilds it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub image: Option<SidecarImage>,
    /// Volume for the database.
    pub storage: StorageRequest,
    /// Resource requests and limits for the sidecar, such as
    /// `{requests: {cpu: 500m, memory: 512Mi}, limits: {memory: 1Gi}}`. Write fractional CPUs as
    /// 500m or as a quoted string ("0.5"). Without a request or limit, the request defaults to
    /// 25m for CPU and 128Mi for memory, unless the quorum was created without them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = resources)]
    pub resources: Option<ResourceRequirements>,
}

fn sidecar_rules(schema: &mut Schema) {
    rule(
        schema,
        "image",
        format!(
            "!has(self.image) || self.image.matches('^{REPOSITORY}(:[A-Za-z0-9_][A-Za-z0-9_.-]*)?(@sha256:[a-f0-9]{{64}})?$') && self.image.matches('(:[^/]+|@.+)$')"
        ),
        Violation::Must(
            "be an image name with a tag or digest, such as postgres:17, so that the version \
             does not change unexpectedly",
        ),
    );
}

/// The sidecar's image reference: `repository:tag` or `repository@sha256:...`.
pub type SidecarImage = String;

/// An external PostgreSQL server, with one database per node.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = external_rules)]
pub struct ExternalPostgres {
    /// Hostname or IP address of the server.
    #[schemars(length(min = 1, max = 253))]
    pub host: String,
    /// Port of the server, from 1 to 65535.
    #[serde(default = "postgres_port")]
    #[schemars(range(min = 1, max = 65_535))]
    pub port: u16,
    /// TLS mode for the connection, as in libpq's `sslmode`.
    #[serde(default)]
    pub ssl_mode: SslMode,
    /// Template for each node's database name. It must contain `{id}`, which expands to the node ID
    /// (1, 2, 3, ...). `{name}` and `{namespace}` expand to this resource's name and namespace; use
    /// them to keep quorums that share a server apart. Either the databases must exist and be owned
    /// by the user in credentialsSecretRef, or that user must be allowed to create them. Each
    /// database is written by a single node.
    #[serde(default = "database_template")]
    #[schemars(length(min = 1, max = 128))]
    pub database_template: String,
    /// Secret in the same namespace with the keys `username` and `password`.
    pub credentials_secret_ref: SecretRef,
    /// Secret in the same namespace whose `ca.crt` key holds the PEM-encoded CA certificate used to
    /// verify the server. Required for `verify-ca` and `verify-full`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret_ref: Option<SecretRef>,
}

fn external_rules(schema: &mut Schema) {
    rule(
        schema,
        "host",
        "self.host.matches('^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?$|^[0-9a-fA-F:.]*:[0-9a-fA-F:.]*:[0-9a-fA-F:.]*$')",
        Violation::Must(
            "be a hostname or IP address only; the user, port and database have their own fields",
        ),
    );
    rule(
        schema,
        "databaseTemplate",
        "self.databaseTemplate.contains('{id}')",
        Violation::Must("contain {id}, because each node needs its own database"),
    );
    rule(
        schema,
        "databaseTemplate",
        "self.databaseTemplate.matches('^([A-Za-z0-9_-]|[{](id|name|namespace)[}])+$')",
        Violation::Must(
            "contain only letters, digits, '_', '-' and the placeholders {id}, {name} and \
             {namespace}",
        ),
    );
    rule(
        schema,
        "caSecretRef",
        "!(self.sslMode in ['verify-ca', 'verify-full']) || has(self.caSecretRef)",
        Violation::Required("caSecretRef is required when sslMode is verify-ca or verify-full"),
    );
    rule(
        schema,
        "caSecretRef",
        "self.sslMode in ['verify-ca', 'verify-full'] || !has(self.caSecretRef)",
        Violation::Forbidden(
            "caSecretRef is only allowed when sslMode is verify-ca or verify-full; change \
             sslMode or remove caSecretRef",
        ),
    );
}

/// Reference to a Secret in the same namespace.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SecretRef {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// TLS mode, as in libpq. `disable` uses no encryption. `require` encrypts without verifying the
/// server. `verify-ca` checks that the server's certificate is signed by the CA in caSecretRef.
/// `verify-full` also checks the hostname.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub enum SslMode {
    /// No encryption.
    Disable,
    /// Encrypts the connection without verifying the server.
    #[default]
    Require,
    /// Verifies that the server's certificate is signed by the CA in `caSecretRef`.
    VerifyCa,
    /// Like `verify-ca`, but also verifies the hostname.
    VerifyFull,
}

/// A SQLite file on a per-node volume.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct Sqlite {
    /// Volume for the database.
    pub storage: StorageRequest,
}

fn postgres_port() -> u16 {
    5432
}

fn database_template() -> String {
    "dmq_{id}".to_owned()
}
