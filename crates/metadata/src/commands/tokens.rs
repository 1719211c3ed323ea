//! The commands that create, renew and remove delegation tokens.

use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision};
use crate::rows::changes::Change;
use crate::rows::ids::{FeatureLevel, WallTime};
use crate::rows::kafka::{BATCH_RECORDS, DelegationToken};
use crate::rows::rejection::{Rejection, RejectionCode};
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::size;
use crate::rows::wire::wire_struct;
#[cfg(test)]
use crate::tests::generators::one_of;
#[cfg(test)]
use crate::tests::tokens::token;

/// Any user can create tokens, so they get only a part of the state budget.
const BUDGET_DIVISOR: u64 = 8;
/// One owner gets only a part of that, so that it cannot keep the others from creating any.
const OWNER_DIVISOR: u64 = 16;

/// A request to renew a token, or to make it expire. It changes nothing if an earlier entry has
/// ended the token's life, so that a renewal cannot undo a revocation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetTokenExpiry {
    pub id: String,
    /// `None` removes the token.
    pub expires_at: Option<WallTime>,
}

/// A request to remove some of the tokens that have expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemoveExpiredTokens {
    /// The controller's time.
    pub now: WallTime,
}

impl Body for DelegationToken {
    fn check(&self) -> Result<(), Rejection> {
        Self::check(self)
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        Some((token("one", 2_000), Reply::KafkaUpdated(1)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        Some(token(one_of(rng, &["a", "b"]), one_of(rng, &[5, i64::MAX])))
    }
}

impl Body for SetTokenExpiry {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let (id, expires_at) = ("one".to_owned(), Some(WallTime(3_000)));
        Some((Self { id, expires_at }, Reply::KafkaUpdated(1)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let id = one_of(rng, &["a", "b"]).to_owned();
        let expires_at = one_of(rng, &[None, Some(WallTime(7))]);
        Some(Self { id, expires_at })
    }
}

impl Body for RemoveExpiredTokens {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let now = WallTime(4_000);
        Some((Self { now }, Reply::KafkaUpdated(1)))
    }

    #[cfg(test)]
    fn draw(_: &mut dmq_ids::Rng) -> Option<Self> {
        Some(Self { now: WallTime(6) })
    }
}

pub(super) fn create(
    context: &Context<'_>,
    token: &DelegationToken,
) -> Result<Decision, Rejection> {
    if context
        .serving_kafka()?
        .delegation_token(&token.id)
        .is_some()
    {
        let (code, rule) = (RejectionCode::InvalidRequest, "the token already exists");
        return Err(Rejection::new(code, "tokenId", &token.id, rule));
    }
    let used = context.image.kafka().token_bytes;
    let share = context
        .state_budget
        .map_or(u64::MAX, |it| it / BUDGET_DIVISOR);
    let bytes = size::property(&token.to_property());
    if context.image.feature_level() >= FeatureLevel::TOKEN_SHARES {
        check_owner(context, &token.owner, bytes, share / OWNER_DIVISOR)?;
    }
    if used + bytes > share {
        let rule = format!(
            "delegation tokens may take only {share} bytes of the state budget; expire some, or \
             raise the budget"
        );
        let code = RejectionCode::InvalidRequest;
        return Err(Rejection::new(code, "tokenBytes", used, &rule));
    }
    Ok(Decision::for_kafka(vec![put(token)]))
}

fn check_owner(
    context: &Context<'_>,
    owner: &str,
    bytes: u64,
    share: u64,
) -> Result<(), Rejection> {
    let used = context.image.kafka().token_bytes_by_owner.get(owner);
    if used.copied().unwrap_or(0) + bytes <= share {
        return Ok(());
    }
    let rule = format!(
        "the delegation tokens of one owner may take only {share} bytes of the state budget; expire \
         some, or raise the budget"
    );
    Err(Rejection::new(
        RejectionCode::InvalidRequest,
        "owner",
        owner,
        &rule,
    ))
}

impl SetTokenExpiry {
    pub(super) fn decide(&self, context: &Context<'_>) -> Decision {
        let token = context.image.delegation_token(&self.id);
        let change = token.and_then(|token| match self.expires_at {
            None => Some(Change::DeleteProperty(token.key())),
            Some(_) if token.is_expired(context.wall_clock) => None,
            Some(time) => Some(put(&DelegationToken {
                expires_at: time.min(token.renewable_until),
                ..token.clone()
            })),
        });
        Decision::for_kafka(Vec::from_iter(change))
    }
}

impl RemoveExpiredTokens {
    pub(super) fn decide(self, context: &Context<'_>) -> Decision {
        let tokens = context.image.delegation_tokens();
        let expired = tokens
            .filter(|it| it.is_expired(self.now))
            .take(BATCH_RECORDS);
        Decision::for_kafka(expired.map(|it| Change::DeleteProperty(it.key())).collect())
    }
}

fn put(token: &DelegationToken) -> Change {
    Change::PutProperty(Arc::new(token.to_property()))
}

wire_struct! { SetTokenExpiry = SetTokenExpiry { id, expires_at } }
wire_struct! { RemoveExpiredTokens = RemoveExpiredTokens { now } }
