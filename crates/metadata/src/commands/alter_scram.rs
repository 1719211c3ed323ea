//! `ALTER_SCRAM_CREDENTIALS` sets and deletes SCRAM credentials, like Kafka's
//! `AlterUserScramCredentials`. Unlike Kafka, it also removes the delegation tokens that were obtained
//! with an earlier password.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision, repeated};
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::FeatureLevel;
use crate::rows::kafka::{ScramCredential, ScramMechanism, ScramUser};
use crate::rows::rejection::{Rejection, RejectionCode};
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::wire::wire_struct;
#[cfg(test)]
use crate::tests::{generators, security};

/// The maximum number of credentials that one command sets and deletes.
pub const SCRAM_CHANGES_MAX: usize = 10_000;

/// A request to change credentials atomically. Each may appear only once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AlterScramCredentials {
    /// These are written even if they are unchanged, so that the reply cannot confirm a guess.
    pub upsert: Vec<ScramCredential>,
    /// Those that do not exist are ignored.
    pub delete: Vec<ScramUser>,
}

impl Body for AlterScramCredentials {
    fn check(&self) -> Result<(), Rejection> {
        let code = RejectionCode::InvalidRequest;
        let count = self.upsert.len() + self.delete.len();
        if count > SCRAM_CHANGES_MAX {
            let rule = format!("a request can change at most {SCRAM_CHANGES_MAX} credentials");
            return Err(Rejection::new(code, "credentials", count, &rule));
        }
        self.upsert.iter().try_for_each(ScramCredential::check)?;
        self.delete.iter().try_for_each(ScramUser::check)?;
        let users = self.upsert.iter().map(|credential| &credential.user);
        repeated(users.chain(&self.delete)).map_or(Ok(()), |user| {
            let rule = "the credential appears more than once in the request";
            Err(Rejection::new(code, "credentials", user, rule))
        })
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let upsert = vec![security::credential("ann")];
        let delete = vec![security::credential("bob").user];
        Some((Self { upsert, delete }, Reply::KafkaUpdated(2)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let credential = security::credential(generators::one_of(rng, &["ann", "a|b"]));
        let mut alter = Self::default();
        if rng.once_in(3) {
            alter.delete.push(credential.user);
        } else {
            alter.upsert.push(credential);
        }
        Some(alter)
    }
}

impl AlterScramCredentials {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let image = context.serving_kafka()?;
        let keys = self.delete.iter().map(ScramUser::key);
        let deletions = keys
            .filter(|key| image.property(&key.scope, &key.name).is_some())
            .map(Change::DeleteProperty);
        let rows = self.upsert.iter().map(ScramCredential::to_property);
        let upserts = rows.map(|row| Change::PutProperty(Arc::new(row)));
        // The reply counts only the credentials.
        let mut decision = Decision::for_kafka(deletions.chain(upserts).collect());
        if image.feature_level() >= FeatureLevel::REVOKED_TOKENS {
            decision.changes.extend(self.revoked_tokens(image));
        }
        Ok(decision)
    }

    /// Removes the tokens of the users whose login ends. That includes those that they have
    /// requested for others, because a requester receives the HMAC.
    fn revoked_tokens(&self, image: &Image) -> Vec<Change> {
        let deleted = self.delete.iter();
        let deleted =
            deleted.filter(|user| image.scram_credential(&user.name, user.mechanism).is_some());
        let replaced = self.upsert.iter().filter(|new| ends_login(image, new));
        let users = deleted.chain(replaced.map(|new| &new.user));
        let principals: BTreeSet<String> =
            users.map(|user| format!("User:{}", user.name)).collect();
        let revoked = image.delegation_tokens().filter(|token| {
            principals.contains(&token.owner) || principals.contains(&token.requester)
        });
        revoked
            .map(|token| Change::DeleteProperty(token.key()))
            .collect()
    }
}

/// Whether the credential replaces another, or creates a user, who must not inherit the tokens of an
/// earlier one with that name. A second mechanism ends nothing.
fn ends_login(image: &Image, new: &ScramCredential) -> bool {
    let stored = |mechanism| image.scram_credential(&new.user.name, mechanism);
    match stored(new.user.mechanism) {
        Some(old) => old != *new,
        None => ScramMechanism::ALL
            .iter()
            .all(|other| stored(*other).is_none()),
    }
}

wire_struct! { AlterScramCredentials = AlterScramCredentials { upsert, delete } }
