//! Routes that list and change Kafka's SCRAM credentials. No response may quote a salt or a key.

use std::collections::BTreeSet;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::query::{ReadQuery, TryWriteQuery};
use dmq_api::rest::scram::{
    AlterScramRequest, AlterScramResponse, NewScramCredential, ScramCredentialInfo,
    ScramCredentialKey, ScramCredentialList, salt_digest,
};
use dmq_kafka::auth::Policy;
use dmq_kafka::derive_scram_credential;
use dmq_metadata::kafka::{
    AclOperation, Permission, ResourceType, ScramCredential, ScramMechanism, ScramUser,
};
use dmq_metadata::{AlterScramCredentials, Command, Image, Reply};
use utoipa_axum::routes;

use super::alter::{one_of, parse_each};
use crate::error::ApiError;
use crate::extract::{Read, Write};
use crate::openapi::{AuthErrors, IdempotencyKey, ReadErrors, WriteErrors};
use crate::routes::submit::submit_or_dry_run;
use crate::routes::summary::scan;
use crate::state::{App, Routes};

const CREDENTIALS: &str = "/kafka/scram-credentials";
const ANYONE: &str = "User:*";
const HIDDEN: &str = "(hidden)";

pub(super) fn routes() -> Routes {
    routes!(list_credentials, alter_credentials)
}

/// Lists Kafka's SCRAM credentials, without their salts and keys.
#[utoipa::path(
    get, path = CREDENTIALS, tag = "cluster", operation_id = "listScramCredentials",
    security(("adminToken" = [])),
    params(ReadQuery),
    responses(
        (status = 200, description = "The credentials", body = ScramCredentialList),
        AuthErrors,
        ReadErrors,
    )
)]
async fn list_credentials(
    State(app): State<App>,
    Read { freshness, .. }: Read,
) -> Result<Response, ApiError> {
    let policy = app.kafka.as_ref().map(|kafka| kafka.policy.clone());
    let policy = policy.unwrap_or_default();
    let view = app.handle.read(freshness).await?;
    scan(view, move |image| list(image, &policy)).await
}

/// Returns the principals that brokers may log in as, with `User:*` for anyone. A broker needs
/// `CLUSTER_ACTION`, which everyone has while no ACL or super user says otherwise.
fn broker_principals(image: &Image, policy: &Policy) -> BTreeSet<String> {
    let grants = image.acls().filter(|acl| {
        acl.resource_type == ResourceType::Cluster
            && acl.permission == Permission::Allow
            && [AclOperation::ClusterAction, AclOperation::All].contains(&acl.operation)
    });
    let mut principals: BTreeSet<String> = grants.map(|acl| acl.principal.clone()).collect();
    principals.extend(policy.super_users.iter().cloned());
    let mut listeners = image.brokers().flat_map(|broker| &broker.listeners);
    let has_sasl = listeners.any(|it| it.security_protocol.to_string().starts_with("SASL"));
    if principals.is_empty() && has_sasl {
        principals.insert(ANYONE.to_owned());
    }
    principals
}

fn list(image: &Image, policy: &Policy) -> ScramCredentialList {
    let brokers = broker_principals(image, policy);
    let mut list = ScramCredentialList::default();
    for credential in image.scram_credentials() {
        let mut info = ScramCredentialInfo::default();
        info.mechanism = credential.user.mechanism.to_string();
        info.may_be_broker =
            brokers.contains(ANYONE) || brokers.contains(&format!("User:{}", credential.user.name));
        info.user = credential.user.name;
        info.iterations = credential.iterations;
        info.salt_digest = salt_digest(&credential.salt);
        list.credentials.push(info);
    }
    // The image orders names together with a separator, which puts `ann` after `anna`.
    list.credentials.sort_by(|a, b| a.user.cmp(&b.user));
    list
}

/// Sets and deletes Kafka SCRAM credentials atomically.
#[utoipa::path(
    patch, path = CREDENTIALS, tag = "cluster", operation_id = "alterScramCredentials",
    request_body = AlterScramRequest, security(("adminToken" = [])),
    params(TryWriteQuery, IdempotencyKey),
    responses(
        (status = 200, description = "The credentials were updated", body = AlterScramResponse),
        AuthErrors,
        (status = 422, description = "A credential is invalid, or the cluster does not serve Kafka"),
        WriteErrors,
    )
)]
async fn alter_credentials(
    State(app): State<App>,
    write: Write<TryWriteQuery, AlterScramRequest>,
) -> Result<Response, ApiError> {
    let deletion = |key: &ScramCredentialKey| user(&key.user, &key.mechanism);
    let command = Command::AlterScramCredentials(AlterScramCredentials {
        upsert: parse_each("set", write.body.set.as_deref(), credential)?,
        delete: parse_each("delete", write.body.delete.as_deref(), deletion)?,
    });
    let show = |reply: &Reply| {
        let Reply::KafkaUpdated(changed) = reply else {
            return None;
        };
        let mut response = AlterScramResponse::default();
        response.changed = *changed;
        Some(response)
    };
    submit_or_dry_run(&app, &write, command, show).await
}

fn user(name: &str, mechanism: &str) -> Result<ScramUser, ApiError> {
    let user = ScramUser {
        name: name.to_owned(),
        mechanism: one_of("mechanism", mechanism, ScramMechanism::ALL)?,
    };
    user.check()?;
    Ok(user)
}

fn credential(new: &NewScramCredential) -> Result<ScramCredential, ApiError> {
    let user = user(&new.user, &new.mechanism)?;
    let salt = secret("salt", &new.salt)?;
    let salted_password = secret("saltedPassword", &new.salted_password)?;
    let credential = derive_scram_credential(user, &salt, &salted_password, new.iterations)?;
    // No client could ever log in with a hash of another length.
    let length = credential.stored_key.len();
    if salted_password.len() != length {
        let rule = format!("must be the PBKDF2 hash of the password, which has {length} bytes");
        return Err(ApiError::invalid("saltedPassword", HIDDEN, &rule));
    }
    Ok(credential)
}

fn secret(field: &str, text: &str) -> Result<Vec<u8>, ApiError> {
    let bytes = hex::decode(text).ok().filter(|bytes| !bytes.is_empty());
    bytes
        .ok_or_else(|| ApiError::invalid(field, HIDDEN, "must be one or more bytes in hexadecimal"))
}
