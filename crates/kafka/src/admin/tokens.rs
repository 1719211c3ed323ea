//! `CreateDelegationToken`, `RenewDelegationToken` and `ExpireDelegationToken`. Brokers describe
//! tokens themselves. The checks are in Kafka's order, and no response has a message.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use dmq_metadata::kafka::{AclOperation, DelegationToken, ResourceType};
use dmq_metadata::{Command, Reply, SetTokenExpiry, WallTime};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, ExpireDelegationTokenRequest,
    ExpireDelegationTokenResponse, RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};

use super::text;
use crate::auth::{ANONYMOUS, Notice};
use crate::context::Context;
use crate::failure::{Failure, Outcome};
use crate::plan::Plan;
use crate::tokens::Issuer;

const CREATE: &str = "CreateDelegationToken";
const USER_TYPE: &str = "User";
/// The first version of `CreateDelegationToken` in which the owner need not be the requester.
const HAS_REQUESTER: i16 = 3;
/// The time in a response that has an error.
const NO_TIME: i64 = -1;

pub(crate) fn create_token(
    request: CreateDelegationTokenRequest,
    version: i16,
    context: &Context<'_>,
) -> Plan<CreateDelegationTokenResponse> {
    let requester = principal(context);
    let name = request.owner_principal_name.as_deref();
    let owner = name.filter(|name| !name.is_empty()).map_or_else(
        || requester.to_owned(),
        |name| {
            let kind = request.owner_principal_type.as_deref().unwrap_or_default();
            format!("{kind}:{name}")
        },
    );
    let parts = |principal: &str| {
        let (kind, name) = principal.split_once(':').unwrap_or_default();
        (text(kind), text(name))
    };
    let mut response = CreateDelegationTokenResponse::default()
        .with_issue_timestamp_ms(NO_TIME)
        .with_expiry_timestamp_ms(NO_TIME)
        .with_max_timestamp_ms(NO_TIME);
    (response.principal_type, response.principal_name) = parts(&owner);
    if version >= HAS_REQUESTER {
        (
            response.token_requester_principal_type,
            response.token_requester_principal_name,
        ) = parts(requester);
    }
    let (token, hmac) = match new_token(&request, owner, context) {
        Ok(issued) => issued,
        Err(error) => return Plan::ready(response.with_error_code(error.code())),
    };
    let command = Command::CreateToken(token.clone());
    Plan::new(vec![command], move |context, outcomes| {
        match reply(context, CREATE, outcomes) {
            Ok(_) => response
                .with_token_id(token.id.into())
                .with_hmac(hmac)
                .with_issue_timestamp_ms(token.issued_at.0)
                .with_expiry_timestamp_ms(token.expires_at.0)
                .with_max_timestamp_ms(token.renewable_until.0),
            Err(error) => response.with_error_code(error.code()),
        }
    })
}

fn new_token(
    request: &CreateDelegationTokenRequest,
    owner: String,
    context: &Context<'_>,
) -> Result<(DelegationToken, Bytes), ResponseError> {
    let requester = sender(context)?.to_owned();
    if owner != requester {
        let (operation, kind) = (AclOperation::CreateTokens, ResourceType::User);
        let allowed = context.access.require(operation, kind, &owner);
        allowed.map_err(|_| ResponseError::DelegationTokenAuthorizationFailed)?;
    }
    let Issuer {
        policy,
        now,
        new_id,
    } = issuer(context)?;
    let renewers = request.renewers.iter().map(|renewer| {
        let is_user = renewer.principal_type.as_str() == USER_TYPE;
        let name = is_user.then(|| format!("{USER_TYPE}:{}", renewer.principal_name.as_str()));
        name.ok_or(ResponseError::InvalidPrincipalType)
    });
    let renewable_until = after(now, capped(request.max_lifetime_ms, policy.max_lifetime_ms));
    let token = DelegationToken {
        id: URL_SAFE_NO_PAD.encode(new_id()),
        owner,
        requester,
        renewers: renewers.collect::<Result<_, _>>()?,
        issued_at: now,
        expires_at: after(now, policy.expiry_ms).min(renewable_until),
        renewable_until,
    };
    let hmac = Bytes::copy_from_slice(policy.key.sign(&token.id).as_ref());
    Ok((token, hmac))
}

pub(crate) fn renew_token(
    request: RenewDelegationTokenRequest,
    _version: i16,
    context: &Context<'_>,
) -> Plan<RenewDelegationTokenResponse> {
    let renewal = find(context, &request.hmac).and_then(|(issuer, token)| {
        if token.is_expired(issuer.now) {
            return Err(ResponseError::DelegationTokenExpired);
        }
        check_rights(context, token)?;
        let period = capped(request.renew_period_ms, issuer.policy.expiry_ms);
        Ok(set_expiry(token, issuer.now, period))
    });
    let plan = renewal.unwrap_or_else(|error| Plan::ready((error.code(), NO_TIME)));
    plan.map(|(code, expiry)| {
        RenewDelegationTokenResponse::default()
            .with_error_code(code)
            .with_expiry_timestamp_ms(expiry)
    })
}

pub(crate) fn expire_token(
    request: ExpireDelegationTokenRequest,
    _version: i16,
    context: &Context<'_>,
) -> Plan<ExpireDelegationTokenResponse> {
    let expiry = find(context, &request.hmac).and_then(|(issuer, token)| {
        check_rights(context, token)?;
        Ok(set_expiry(token, issuer.now, request.expiry_time_period_ms))
    });
    let plan = expiry.unwrap_or_else(|error| Plan::ready((error.code(), NO_TIME)));
    plan.map(|(code, expiry)| {
        ExpireDelegationTokenResponse::default()
            .with_error_code(code)
            .with_expiry_timestamp_ms(expiry)
    })
}

/// Responds with an error code and the new expiry. A negative period removes the token.
fn set_expiry(token: &DelegationToken, now: WallTime, period_ms: i64) -> Plan<(i16, i64)> {
    let id = token.id.clone();
    let expires_at = (period_ms >= 0).then(|| after(now, period_ms).min(token.renewable_until));
    let command = Command::SetTokenExpiry(SetTokenExpiry {
        id: id.clone(),
        expires_at,
    });
    Plan::new(vec![command], move |context, outcomes| {
        let error = match reply(context, "ExpireDelegationToken", outcomes) {
            Ok(Reply::KafkaUpdated(0)) if context.image.delegation_token(&id).is_some() => {
                ResponseError::DelegationTokenExpired
            }
            Ok(Reply::KafkaUpdated(0)) => ResponseError::DelegationTokenNotFound,
            Ok(_) => return (0, expires_at.unwrap_or(now).0),
            Err(error) => error,
        };
        (error.code(), NO_TIME)
    })
}

fn find<'a>(
    context: &Context<'a>,
    hmac: &[u8],
) -> Result<(Issuer<'a>, &'a DelegationToken), ResponseError> {
    sender(context)?;
    let issuer = issuer(context)?;
    let token = issuer.policy.key.find(context.image, hmac);
    Ok((issuer, token.ok_or(ResponseError::DelegationTokenNotFound)?))
}

fn check_rights(context: &Context<'_>, token: &DelegationToken) -> Result<(), ResponseError> {
    let is_allowed = token.is_managed_by(principal(context));
    is_allowed
        .then_some(())
        .ok_or(ResponseError::DelegationTokenOwnerMismatch)
}

/// Returns the principal of a client that may manage tokens. One that has logged in with a token
/// may not, or it could prolong its access for ever.
fn sender<'a>(context: &Context<'a>) -> Result<&'a str, ResponseError> {
    let client = context.access.client();
    let is_allowed = client.is_some_and(|it| !it.has_token && it.principal != ANONYMOUS);
    is_allowed
        .then(|| principal(context))
        .ok_or(ResponseError::DelegationTokenRequestNotAllowed)
}

fn principal<'a>(context: &Context<'a>) -> &'a str {
    let client = context.access.client();
    client.map_or(ANONYMOUS, |client| &client.principal)
}

fn issuer<'a>(context: &Context<'a>) -> Result<Issuer<'a>, ResponseError> {
    context
        .tokens
        .ok_or(ResponseError::DelegationTokenAuthDisabled)
}

fn reply(
    context: &Context<'_>,
    request: &str,
    mut outcomes: Vec<Outcome>,
) -> Result<Reply, ResponseError> {
    let outcome = outcomes.pop();
    let outcome = outcome.unwrap_or_else(|| Err(Failure::unexpected_reply()));
    outcome.map_err(|failure| report(context, request, &failure))
}

/// Reports why the request has failed, because the response has no room for that.
fn report(context: &Context<'_>, request: &str, failure: &Failure) -> ResponseError {
    let reason = &failure.message;
    context.access.report(Notice::Rejected { request, reason });
    failure.error
}

/// A period that is not positive selects the limit.
fn capped(period_ms: i64, limit_ms: i64) -> i64 {
    if period_ms > 0 {
        period_ms.min(limit_ms)
    } else {
        limit_ms
    }
}

fn after(now: WallTime, period_ms: i64) -> WallTime {
    WallTime(now.0.saturating_add(period_ms))
}
