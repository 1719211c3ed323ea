//! The role that each route needs, and the sender of each request.

use std::convert::Infallible;

use axum::extract::{FromRequestParts, MatchedPath};
use dmq_api::rest::PREFIX;
use dmq_api::rest::header::{FORWARDED_BY, FORWARDED_FOR};
use dmq_api::status::Code;
use dmq_metadata::Principal;
use http::request::Parts;
use http::{HeaderValue, Method};

use super::{AuthError, Caller, ClientCertificate, Credentials, Role};
use crate::rest::error::ApiError;
use crate::rest::extract::PeerAddr;
use crate::rest::router::is_for_admins;
use crate::rest::state::App;

/// Routes that brokers use, with the method of each.
const BROKER_ROUTES: [(&str, &str); 6] = [
    ("POST", "/brokers"),
    ("POST", "/brokers/{id}/heartbeat"),
    ("POST", "/heartbeat/{id}"),
    ("PATCH", "/topics/{topic}/partitions/{partition}"),
    ("POST", "/partitions:alter"),
    ("POST", "/producer-ids"),
];

/// The role that a method of a path (as its template) needs; `None`: health and metrics are for everybody.
pub(in crate::rest) fn needed(method: &Method, template: &str) -> Option<Role> {
    let path = template.strip_prefix(PREFIX)?;
    Some(if is_for_admins(method, template) {
        Role::Admin
    } else if method.is_safe() {
        Role::Reader
    } else if BROKER_ROUTES.contains(&(method.as_str(), path)) {
        Role::Broker
    } else {
        Role::Writer
    })
}

/// Comes before every handler: admits the caller, and notes the caller for the handler.
pub(in crate::rest) async fn check(app: &App, parts: &mut Parts) -> Result<(), ApiError> {
    let path = parts.extensions.get::<MatchedPath>();
    if let Some(needed) = path.and_then(|path| needed(&parts.method, path.as_str())) {
        let caller = admit(parts, true, needed, app).await?;
        parts.extensions.insert(caller);
    }
    Ok(())
}

/// Admits a request or says why not. With `trusts_loopback`, a client on this machine may need no token for admin routes.
pub(in crate::rest) async fn admit(
    parts: &mut Parts,
    trusts_loopback: bool,
    needed: Role,
    app: &App,
) -> Result<Caller, ApiError> {
    let shown = credentials(parts, trusts_loopback);
    let admitted = app.gate.admit(shown, needed).await;
    if needed == Role::Admin {
        log(parts, &admitted);
    }
    let caller = admitted.map_err(|error| {
        let code = match error {
            AuthError::Unauthenticated(_) => Code::Unauthenticated,
            AuthError::Forbidden(_) => Code::Forbidden,
            AuthError::TooManyWrongTokens => Code::TooManyWrongTokens,
        };
        ApiError::new(code, error.to_string())
    })?;
    // The request may be passed on, and the controller believes a node. So the client's own word must never travel with it.
    match shown
        .certificate_names()
        .and_then(|names| HeaderValue::from_str(names).ok())
    {
        Some(names) => parts.headers.insert(FORWARDED_FOR, names),
        None => parts.headers.remove(FORWARDED_FOR),
    };
    Ok(caller)
}

/// The names under which the sender's writes are in the log. Without accounts, admin routes give a sender a second name.
pub(in crate::rest) async fn names_of(parts: &Parts, app: &App) -> Vec<Principal> {
    let mut names = vec![of(parts).principal];
    if !app.gate.has_accounts() {
        // A node may pass a request on by loopback, so only a token proves the sender then.
        let shown = credentials(parts, !parts.headers.contains_key(FORWARDED_BY));
        let admin = app.gate.admit(shown, Role::Admin).await;
        names.extend(admin.map(|admin| admin.principal));
    }
    names
}

fn credentials(parts: &Parts, trusts_loopback: bool) -> Credentials<'_> {
    Credentials {
        headers: &parts.headers,
        peer: parts.extensions.get::<PeerAddr>().map(|peer| peer.0),
        trusts_loopback,
        certificate: parts.extensions.get::<ClientCertificate>(),
    }
}

/// The log names every client that changed the quorum, or tried to.
fn log(parts: &Parts, admitted: &Result<Caller, AuthError>) {
    let (method, path) = (&parts.method, parts.uri.path());
    let peer = parts.extensions.get::<PeerAddr>().map(|peer| peer.0);
    match admitted {
        Ok(Caller { principal, .. }) => {
            tracing::info!(%method, path, ?peer, %principal, "admin request");
        }
        Err(AuthError::TooManyWrongTokens) => {}
        Err(error) => tracing::warn!(%method, path, ?peer, %error, "admin request refused"),
    }
}

impl Caller {
    /// Refuses to let an account of one broker speak for another one.
    pub(in crate::rest) fn check_broker(&self, broker: u32) -> Result<(), ApiError> {
        match self.broker {
            Some(own) if own != broker => {
                let name = &self.principal;
                let text = format!("`{name}` speaks for broker {own}, not for broker {broker}");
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

/// The sender of a request.
pub(in crate::rest) fn of(parts: &Parts) -> Caller {
    let known = parts.extensions.get::<Caller>().cloned();
    known.unwrap_or_else(|| Caller::named(Principal::anonymous()))
}
