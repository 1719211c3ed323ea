//! Applies authentication and role checks to HTTP requests.

use std::convert::Infallible;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use dmq_api::rest::header::{FORWARDED_BY, FORWARDED_FOR, IDEMPOTENCY_KEY, ON_BEHALF_OF};
use dmq_api::status::Code;
use dmq_metadata::Principal;
use dmq_runtime::net::connection_limit::Activity;
use http::HeaderValue;
use http::request::Parts;

use super::{AuthError, Caller, ClientCertificate, Credentials, PeerAddr, Role, bearer};
use crate::error::ApiError;
use crate::state::App;

/// Authenticates a request and checks that the caller has the `needed` role. With
/// `trusts_loopback`, a local client may be able to use admin endpoints without a token.
pub(crate) async fn admit(
    parts: &mut Parts,
    trusts_loopback: bool,
    needed: Role,
    app: &App,
) -> Result<Caller, ApiError> {
    let presented = credentials(parts, trusts_loopback);
    let admitted = app.gate.admit(presented, needed).await;
    if needed == Role::Admin {
        log(parts, &admitted);
    }
    let caller = admitted?;
    if let Some(activity) = parts.extensions.get::<Arc<Activity>>() {
        activity.protect();
    }
    // The controller trusts this header when a node forwards the request, so never keep a value
    // supplied by the client.
    match presented
        .certificate_names()
        .and_then(|names| HeaderValue::from_str(names).ok())
    {
        Some(names) => parts.headers.insert(FORWARDED_FOR, names),
        None => parts.headers.remove(FORWARDED_FOR),
    };
    Ok(caller)
}

/// Returns the principals that the caller's writes may be recorded under. Without accounts, writes
/// to admin endpoints use a second principal.
pub(crate) async fn names_of(parts: &Parts, app: &App) -> Vec<Principal> {
    let mut names = vec![of(parts).principal];
    if !app.gate.has_accounts() {
        // A forwarded request may arrive over loopback, so in that case only a token proves that
        // the caller is an admin.
        let presented = credentials(parts, !parts.headers.contains_key(FORWARDED_BY));
        let admin = app.gate.admit(presented, Role::Admin).await;
        names.extend(admin.map(|admin| admin.principal));
    }
    names
}

/// Whether a write with an idempotency key carries the admin token while accounts are disabled.
///
/// Without accounts, ordinary endpoints need no token and every caller is `anonymous`, but such a
/// write may still use the idempotency records reserved for admins. Loopback is not enough, because
/// the client that filled the table may be local too.
pub(crate) async fn has_admin_token(parts: &Parts, app: &App) -> bool {
    if app.gate.has_accounts()
        || !parts.headers.contains_key(IDEMPOTENCY_KEY)
        || bearer(&parts.headers).is_none()
    {
        return false;
    }
    let presented = credentials(parts, false);
    app.gate.admit(presented, Role::Admin).await.is_ok()
}

/// Whether the caller of an ordinary endpoint could also use the admin's. Without accounts, its
/// credentials have not been checked yet.
pub(crate) async fn is_admin(parts: &Parts, app: &App) -> bool {
    if app.gate.has_accounts() {
        let caller = parts.extensions.get::<Caller>();
        return caller.is_some_and(|caller| caller.is_admin);
    }
    // A forwarded request may arrive over loopback.
    let presented = credentials(parts, !parts.headers.contains_key(FORWARDED_BY));
    app.gate.admit(presented, Role::Admin).await.is_ok()
}

/// Appends what an admin says that it acts for to its principal. Only admins may, because quotas
/// and the limits on idempotency records apply to each principal.
pub(crate) async fn attribute(parts: &mut Parts, app: &App) -> Result<(), ApiError> {
    let Some(origin) = parts.headers.get(ON_BEHALF_OF) else {
        return Ok(());
    };
    if !is_admin(parts, app).await {
        let detail = "the header X-Metadata-On-Behalf-Of requires the admin role";
        return Err(ApiError::new(Code::Forbidden, detail));
    }
    let (origin, mut caller) = (String::from_utf8_lossy(origin.as_bytes()), of(parts));
    caller.principal = Principal::parse(&format!("{}/{origin}", caller.principal))?;
    parts.extensions.insert(caller);
    Ok(())
}

fn credentials(parts: &Parts, trusts_loopback: bool) -> Credentials<'_> {
    Credentials {
        headers: &parts.headers,
        peer: parts.extensions.get::<PeerAddr>().map(|peer| peer.0),
        trusts_loopback,
        certificate: parts.extensions.get::<ClientCertificate>(),
    }
}

/// Logs admin requests, both allowed and denied, for auditing.
fn log(parts: &Parts, admitted: &Result<Caller, AuthError>) {
    let (method, path) = (&parts.method, parts.uri.path());
    let peer = parts.extensions.get::<PeerAddr>().map(|peer| peer.0);
    match admitted {
        Ok(Caller { principal, .. }) => {
            tracing::info!(%method, path, ?peer, %principal, "admin request");
        }
        Err(AuthError::TooManyWrongTokens) => {}
        Err(error) => tracing::warn!(%method, path, ?peer, %error, "admin request denied"),
    }
}

impl From<AuthError> for ApiError {
    fn from(error: AuthError) -> Self {
        let code = match error {
            AuthError::Unauthenticated(_) => Code::Unauthenticated,
            AuthError::Forbidden(_) => Code::Forbidden,
            AuthError::TooManyWrongTokens => Code::TooManyWrongTokens,
        };
        Self::new(code, error.to_string())
    }
}

impl Caller {
    /// Rejects the request if the account is restricted to a different broker.
    pub(crate) fn check_broker(&self, broker: u32) -> Result<(), ApiError> {
        match self.broker {
            Some(own) if own != broker => {
                let name = &self.principal;
                let text = format!(
                    "`{name}` is restricted to broker {own} and cannot act for broker {broker}"
                );
                Err(ApiError::new(Code::Forbidden, text))
            }
            _ => Ok(()),
        }
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Caller {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, Infallible> {
        Ok(of(parts))
    }
}

/// Returns the authenticated caller, or `anonymous` if there is none.
pub(crate) fn of(parts: &Parts) -> Caller {
    let known = parts.extensions.get::<Caller>().cloned();
    known.unwrap_or_else(|| Caller::named(Principal::anonymous()))
}
