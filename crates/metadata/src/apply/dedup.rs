//! Request deduplication. A request with an idempotency key is executed only once, and a retry
//! within 5 minutes of log time gets the original response.

use std::sync::Arc;

use super::{Effects, execute};
use crate::commands::dedup_limits::{KeyedWrite, has_shares};
use crate::commands::envelope::Envelope;
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::dedup::{DedupEntry, DedupKey, Idempotency};
use crate::rows::ids::LogIndex;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::Outcome;

/// The maximum number of expired records that one entry normally removes. This bounds the work per
/// entry, and is enough because an entry adds at most one record. An entry that would otherwise be
/// rejected may remove more.
const EXPIRED_PER_ENTRY_MAX: usize = 64;

/// An outcome and, for a deduplicated retry, the index of the original entry.
type DedupOutcome = (Outcome, Option<LogIndex>);

/// Executes the command unless its idempotency key already has a record. Adds the changes to
/// `effects`.
pub(super) fn execute_once(
    image: &mut Image,
    envelope: &Envelope,
    effects: &mut Effects,
) -> DedupOutcome {
    let Some(idempotency) = &envelope.idempotency else {
        return (execute(image, envelope, effects), None);
    };
    let key = DedupKey {
        principal: envelope.principal.clone(),
        key: idempotency.key.clone(),
    };
    if let Some(recorded) = recorded_outcome(image, &key, idempotency) {
        return recorded;
    }
    let write = KeyedWrite::new(
        &envelope.principal,
        envelope.is_admin,
        &envelope.command,
        envelope.state_budget,
    );
    if let Err(rule) = make_room(image, &write, &mut effects.rows) {
        if write.may_skip_record(image) {
            return (execute(image, envelope, effects), None);
        }
        let code = RejectionCode::TooManyRequests;
        let rejection = Rejection::new(code, "Idempotency-Key", &key.key, &rule);
        return (Err(rejection), None);
    }
    let outcome = execute(image, envelope, effects);
    let entry = DedupEntry {
        key,
        fingerprint: idempotency.fingerprint,
        index: image.index(),
        log_time: image.log_time(),
        outcome: outcome.clone(),
    };
    let entry = Arc::new(entry);
    image.put_dedup(&entry);
    effects.rows.push(Change::PutDedup(entry));
    (outcome, None)
}

/// Removes expired idempotency records, oldest first, up to the per-entry limit.
pub(super) fn remove_expired(image: &mut Image) -> Vec<Change> {
    let now = image.log_time();
    let expired = image
        .dedup_by_age()
        .take_while(|entry| entry.is_expired(now));
    let keys = expired.map(|entry| entry.key.clone());
    let keys: Vec<DedupKey> = keys.take(EXPIRED_PER_ENTRY_MAX).collect();
    for key in &keys {
        image.delete_dedup(key);
    }
    keys.into_iter().map(Change::DeleteDedup).collect()
}

/// Checks that the table has room for another record from this sender, and describes the exceeded
/// limit if not. From level 6, expired records never cause a rejection, because as many as
/// necessary are removed.
fn make_room(image: &mut Image, write: &KeyedWrite, rows: &mut Vec<Change>) -> Result<(), String> {
    while let Some(rule) = write.exceeded_limit(image) {
        if !has_shares(image) {
            return Err(rule);
        }
        let expired = remove_expired(image);
        if expired.is_empty() {
            return Err(rule);
        }
        rows.extend(expired);
    }
    Ok(())
}

/// Returns the recorded outcome for a retry, or a rejection if the key was used for a different
/// request. Returns `None` if the request should be executed.
fn recorded_outcome(
    image: &Image,
    key: &DedupKey,
    idempotency: &Idempotency,
) -> Option<DedupOutcome> {
    let now = image.log_time();
    match image.dedup(key).filter(|entry| !entry.is_expired(now)) {
        Some(entry) if entry.fingerprint != idempotency.fingerprint => {
            Some((Err(key_reused(entry)), None))
        }
        Some(entry) => Some((entry.outcome.clone(), Some(entry.index))),
        None => None,
    }
}

fn key_reused(entry: &DedupEntry) -> Rejection {
    let rule = format!(
        "the key was already used for a different request at index {}; use a new key for each \
         new request",
        entry.index
    );
    let code = RejectionCode::IdempotencyKeyReused;
    Rejection::new(code, "Idempotency-Key", &entry.key.key, &rule)
}
