//! `AlterUserScramCredentials`. No error may quote a salt, a password or a key.

use std::collections::BTreeMap;

use dmq_metadata::kafka::{ScramCredential, ScramMechanism, ScramUser};
use dmq_metadata::{AlterScramCredentials, Command, Image, Rejection, SCRAM_CHANGES_MAX};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
};
use kafka_protocol::protocol::StrBytes;
use ring::{digest, hmac};

use super::security_batch::{self, Packing, RECORDS_MAX, too_many};
use super::status;
use crate::auth::hmac_algorithm;
use crate::context::Context;
use crate::error_response::ErrorResponse as _;
use crate::failure::Failure;
use crate::plan::Plan;

const PACKING: Packing<Edit> = Packing {
    changes_max: SCRAM_CHANGES_MAX,
    bytes: |edit| match edit {
        Edit::Upsert(it) => it.user.name.len() + it.salt.len() + 2 * it.stored_key.len(),
        Edit::Delete(user) => user.name.len(),
    },
    command,
};

enum Edit {
    Upsert(ScramCredential),
    Delete(ScramUser),
}

pub(crate) fn alter_user_scram_credentials(
    request: AlterUserScramCredentialsRequest,
    version: i16,
    context: &Context<'_>,
) -> Plan<AlterUserScramCredentialsResponse> {
    if request.deletions.len() + request.upsertions.len() > RECORDS_MAX {
        return Plan::ready(request.error_response(version, &too_many("credentials")));
    }
    let (deletions, upsertions) = (request.deletions.iter(), request.upsertions.iter());
    let deletions = deletions.map(|item| (&item.name, deletion(item, context.image)));
    let upsertions = upsertions.map(|item| (&item.name, upsertion(item)));
    // The response has one result per user, so even two mechanisms count as a duplicate.
    let mut by_user = BTreeMap::<StrBytes, Result<Edit, Failure>>::new();
    for (name, edit) in deletions.chain(upsertions) {
        let entry = by_user.entry(name.clone()).and_modify(|first| {
            if first.is_ok() {
                let message = "the user appears more than once; send one request per mechanism";
                *first = Err(Failure::new(ResponseError::DuplicateResource, message));
            }
        });
        entry.or_insert(edit);
    }
    let mut edits = Vec::new();
    let users: Vec<_> = by_user
        .into_iter()
        .map(|(name, edit)| {
            (
                name,
                edit.map(|edit| security_batch::push(&mut edits, edit)),
            )
        })
        .collect();
    PACKING.plan(edits, move |results| {
        let results = users.into_iter().map(|(name, item)| {
            let (code, message) = status(&item.and_then(|position| results.at(position)));
            AlterUserScramCredentialsResult::default()
                .with_user(name)
                .with_error_code(code)
                .with_error_message(message)
        });
        AlterUserScramCredentialsResponse::default().with_results(results.collect())
    })
}

fn command(edits: Vec<Edit>) -> Command {
    let (mut upsert, mut delete) = (Vec::new(), Vec::new());
    for edit in edits {
        match edit {
            Edit::Upsert(credential) => upsert.push(credential),
            Edit::Delete(user) => delete.push(user),
        }
    }
    Command::AlterScramCredentials(AlterScramCredentials { upsert, delete })
}

fn deletion(item: &ScramCredentialDeletion, image: &Image) -> Result<Edit, Failure> {
    let user = user(&item.name, item.mechanism)?;
    if image.scram_credential(&user.name, user.mechanism).is_none() {
        let message = format!("the user has no {} credential", user.mechanism.as_str());
        return Err(Failure::new(ResponseError::ResourceNotFound, message));
    }
    Ok(Edit::Delete(user))
}

fn upsertion(item: &ScramCredentialUpsertion) -> Result<Edit, Failure> {
    let user = user(&item.name, item.mechanism)?;
    if item.salted_password.is_empty() {
        return Err(unacceptable("the salted password is empty"));
    }
    let iterations = u32::try_from(item.iterations).map_err(|_| {
        let count = item.iterations;
        unacceptable(format!("iteration count {count}: must not be negative"))
    })?;
    derive_scram_credential(user, &item.salt, &item.salted_password, iterations)
        .map(Edit::Upsert)
        .map_err(|rejection| unacceptable(Failure::from(rejection).message))
}

/// Derives the keys as in section 3 of RFC 5802. The salted password is not stored, because it is
/// enough to log in.
///
/// # Errors
/// Fails if [`ScramCredential::check`] does.
pub fn derive_scram_credential(
    user: ScramUser,
    salt: &[u8],
    salted_password: &[u8],
    iterations: u32,
) -> Result<ScramCredential, Rejection> {
    let algorithm = hmac_algorithm(user.mechanism);
    let key = hmac::Key::new(algorithm, salted_password);
    let client_key = hmac::sign(&key, b"Client Key");
    let stored_key = digest::digest(algorithm.digest_algorithm(), client_key.as_ref());
    let credential = ScramCredential {
        user,
        salt: salt.to_vec(),
        stored_key: stored_key.as_ref().to_vec(),
        server_key: hmac::sign(&key, b"Server Key").as_ref().to_vec(),
        iterations,
    };
    credential.check()?;
    Ok(credential)
}

fn user(name: &str, mechanism: i8) -> Result<ScramUser, Failure> {
    if name.is_empty() {
        return Err(unacceptable("the user name is empty"));
    }
    let mechanism = ScramMechanism::from_code(mechanism).ok_or_else(|| {
        let message = format!("unknown SCRAM mechanism {mechanism}");
        Failure::new(ResponseError::UnsupportedSaslMechanism, message)
    })?;
    let name = name.to_owned();
    Ok(ScramUser { name, mechanism })
}

fn unacceptable(message: impl Into<String>) -> Failure {
    Failure::new(ResponseError::UnacceptableCredential, message)
}
