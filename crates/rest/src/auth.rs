//! Authentication and authorisation for the REST API. With accounts, access depends on the caller's
//! role. Without accounts, admin endpoints require an admin token (or a loopback client if there is
//! no token file), and all other endpoints are open.

pub(crate) mod admission;
mod sites;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use dmq_api::rest::header::{FORWARDED_BY, FORWARDED_FOR};
pub use dmq_files::accounts::{Account, Role, hash};
use dmq_files::tokens::{self, TokenFile};
use dmq_metadata::Principal;
use dmq_runtime::accounts::{Accounts, RateLimit, TokenAttempt};
use http::header::AUTHORIZATION;
use http::{HeaderMap, Request};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

pub use self::sites::Sites;

/// Authenticates and authorises requests for all endpoints.
pub struct Gate {
    admins: AdminAuth,
    accounts: Accounts,
    sites: Sites,
    pub(crate) rate_limit: RateLimit,
}

/// The remote address of a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PeerAddr(pub(crate) SocketAddr);

/// The parts of a request that are used for authentication.
#[derive(Clone, Copy)]
pub struct Credentials<'a> {
    pub headers: &'a HeaderMap,
    pub peer: Option<SocketAddr>,
    /// Whether loopback clients are admins when neither accounts nor admin tokens are configured.
    pub trusts_loopback: bool,
    pub certificate: Option<&'a ClientCertificate>,
}

/// A client certificate that was verified against a trusted CA during the handshake.
#[derive(Clone, Debug)]
pub struct ClientCertificate {
    /// The certificate's DNS names and URIs, separated by spaces.
    pub names: Arc<str>,
    /// Whether the certificate identifies a node of this cluster.
    pub is_node: bool,
}

/// The identity behind a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    pub principal: Principal,
    /// The broker that the caller is restricted to, or `None` if it may act for any broker.
    pub broker: Option<u32>,
    pub is_admin: bool,
}

/// Authenticates admins by token file or loopback address.
#[derive(Clone, Debug)]
pub struct AdminAuth {
    token_file: Option<PathBuf>,
}

/// Why a request was denied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// The credentials are missing or invalid (401).
    #[error("{0}")]
    Unauthenticated(String),
    /// The caller is not allowed to use the endpoint (403).
    #[error("{0}")]
    Forbidden(String),
    /// The client's address has sent too many invalid tokens (429).
    #[error(
        "too many invalid tokens from this address (see auth.wrong-tokens-per-second); the token \
         was not checked"
    )]
    TooManyWrongTokens,
}

impl<'a> Credentials<'a> {
    /// Returns the names in the client's certificate. Forwarded names are trusted only from nodes.
    pub fn certificate_names(self) -> Option<&'a str> {
        let certificate = self.certificate?;
        if certificate.is_node && self.headers.contains_key(FORWARDED_BY) {
            return self.headers.get(FORWARDED_FOR)?.to_str().ok();
        }
        Some(&certificate.names)
    }
}

impl Caller {
    /// Creates a non-admin caller without an account.
    pub fn named(principal: Principal) -> Self {
        Self {
            principal,
            broker: None,
            is_admin: false,
        }
    }

    fn admin(principal: Principal) -> Self {
        Self {
            is_admin: true,
            ..Self::named(principal)
        }
    }
}

impl Gate {
    pub fn new(admins: AdminAuth, accounts: Accounts, sites: Sites, rate_limit: RateLimit) -> Self {
        Self {
            admins,
            accounts,
            sites,
            rate_limit,
        }
    }

    /// Rejects a request that a foreign web page may have sent, whatever its route.
    pub(crate) fn check_site<B>(
        &self,
        request: &Request<B>,
        peer: SocketAddr,
    ) -> Result<(), AuthError> {
        let relies_on_loopback = is_loopback(peer) && !self.has_accounts();
        self.sites.check(request, relies_on_loopback)
    }

    /// Returns the fingerprint of the loaded accounts file.
    pub fn accounts_fingerprint(&self) -> Option<String> {
        self.accounts.fingerprint()
    }

    /// Authenticates a request and checks that the caller has the `needed` role.
    pub async fn admit(
        &self,
        presented: Credentials<'_>,
        needed: Role,
    ) -> Result<Caller, AuthError> {
        if !self.accounts.is_enabled() && needed != Role::Admin {
            return Ok(Caller::named(Principal::anonymous()));
        }
        let Some((peer, token)) = presented.peer.zip(bearer(presented.headers)) else {
            return self.check(presented, needed).await;
        };
        let attempt = TokenAttempt::new(peer.ip(), token);
        if !self.rate_limit.allow(attempt) {
            return Err(AuthError::TooManyWrongTokens);
        }
        let checked = self.check(presented, needed).await;
        let is_invalid = matches!(checked, Err(AuthError::Unauthenticated(_)));
        self.rate_limit.record(attempt, !is_invalid);
        checked
    }

    pub fn has_accounts(&self) -> bool {
        self.accounts.is_enabled()
    }

    /// Finds the account for a request without a token, or explains what is missing.
    fn account_by_certificate(&self, presented: Credentials<'_>) -> Result<Account, String> {
        let Some(names) = presented.certificate_names() else {
            if presented.headers.contains_key(FORWARDED_FOR) {
                return Err(
                    "a forwarded client certificate is accepted only if the forwarding node's \
                     REST certificate identifies it as a node; see docs/guides/secure.md"
                        .to_owned(),
                );
            }
            return Err("send Authorization: Bearer <token>".to_owned());
        };
        let is_presented = |name: &String| names.split(' ').any(|presented| presented == name);
        let accounts = self
            .accounts
            .select(|account| account.certificates.iter().any(is_presented));
        match <[Account; 1]>::try_from(accounts) {
            Ok([account]) => Ok(account),
            Err(all) => Err(format!(
                "the names in the client certificate ({names:?}) match {} accounts; they must \
                 match exactly one account",
                all.len()
            )),
        }
    }

    /// Checks the credentials. A token takes precedence over a certificate.
    async fn check(&self, presented: Credentials<'_>, needed: Role) -> Result<Caller, AuthError> {
        let (headers, peer) = (
            presented.headers,
            presented.peer.filter(|_| presented.trusts_loopback),
        );
        if !self.accounts.is_enabled() {
            // An insecure node lets other hosts through, but must not take them for the admin.
            if self.admins.token_file.is_none() && peer.is_some_and(is_loopback) {
                self.sites.require_known_host(headers)?;
            }
            return self.admins.admit(headers, peer).await.map(Caller::admin);
        }
        let Some(token) = bearer(headers) else {
            let account = self.account_by_certificate(presented).map_err(|hint| {
                AuthError::Unauthenticated(format!(
                    "this endpoint requires the {needed} role: {hint}"
                ))
            })?;
            return admit_account(account, needed);
        };
        let account = self.accounts.find(token);
        if let Some(account) = account.or_else(|| self.accounts.find(secret(token))) {
            return admit_account(account, needed);
        }
        if self.admins.token_file.is_some()
            && let Ok(admin) = self.admins.admit(headers, peer).await
        {
            return Ok(Caller::admin(admin));
        }
        let text = format!("invalid bearer token; this endpoint requires the {needed} role");
        Err(AuthError::Unauthenticated(text))
    }
}

fn admit_account(account: Account, needed: Role) -> Result<Caller, AuthError> {
    let Account {
        principal,
        role,
        broker,
        ..
    } = account;
    if !role.covers(needed) {
        let text = format!(
            "`{principal}` has the {role} role, but this endpoint requires the {needed} role"
        );
        return Err(AuthError::Forbidden(text));
    }
    Ok(Caller {
        principal,
        broker,
        is_admin: role == Role::Admin,
    })
}

impl AdminAuth {
    /// Accepts the tokens in `token_file`, one per line. Without a file, accepts only loopback
    /// clients.
    pub fn new(token_file: Option<PathBuf>) -> Self {
        Self { token_file }
    }

    /// Authenticates an admin request from `peer`.
    ///
    /// The token file is read on every request. Admin requests are rare, and this way a rotated
    /// file always takes effect. If the file is unreadable or invalid, all requests are denied.
    pub async fn admit(
        &self,
        headers: &HeaderMap,
        peer: Option<SocketAddr>,
    ) -> Result<Principal, AuthError> {
        match &self.token_file {
            Some(file) => check_token(headers, &read_tokens(file).await?)?,
            None => check_loopback(peer)?,
        }
        Principal::parse("admin").map_err(|error| AuthError::Forbidden(error.message))
    }
}

async fn read_tokens(file: &Path) -> Result<TokenFile, AuthError> {
    let path = file.to_owned();
    let read = tokio::task::spawn_blocking(move || TokenFile::read(&path)).await;
    let read = read.unwrap_or_else(|error| Err(error.to_string()));
    read.map_err(|reason| {
        tracing::warn!(file = %file.display(), reason, "failed to load the admin token file");
        AuthError::Forbidden("the server cannot read its admin token file; see its log".to_owned())
    })
}

/// Strips what a client may have sent along with the token from its line in a token file.
fn secret(token: &[u8]) -> &[u8] {
    std::str::from_utf8(token).map_or(token, |line| tokens::secret(line).as_bytes())
}

fn check_token(headers: &HeaderMap, file: &TokenFile) -> Result<(), AuthError> {
    let given = bearer(headers).ok_or_else(|| {
        let text = "this endpoint requires the admin token: send Authorization: Bearer <token>";
        AuthError::Unauthenticated(text.to_owned())
    })?;
    // Compare fixed-length digests, and check every line, so that timing reveals neither the length
    // of a token nor a matching prefix.
    let given = Sha256::digest(secret(given));
    let found = file
        .secrets()
        .map(|token| Sha256::digest(token).ct_eq(&given))
        .fold(subtle::Choice::from(0), |found, equal| found | equal);
    if bool::from(found) {
        Ok(())
    } else {
        let text = "invalid admin token";
        Err(AuthError::Unauthenticated(text.to_owned()))
    }
}

/// Returns the bearer token if there is exactly one `Authorization` header. The scheme is
/// case-insensitive (RFC 9110, 11.1).
pub(crate) fn bearer(headers: &HeaderMap) -> Option<&[u8]> {
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let (value, None) = (values.next()?.as_bytes(), values.next()) else {
        return None;
    };
    let (scheme, token) = value.split_at_checked(b"Bearer ".len())?;
    let token = token.trim_ascii();
    (scheme.eq_ignore_ascii_case(b"Bearer ") && !token.is_empty()).then_some(token)
}

fn check_loopback(peer: Option<SocketAddr>) -> Result<(), AuthError> {
    if peer.is_some_and(is_loopback) {
        return Ok(());
    }
    let detail = "this endpoint only accepts loopback clients unless auth.admin-token-file is set";
    Err(AuthError::Forbidden(detail.to_owned()))
}

fn is_loopback(peer: SocketAddr) -> bool {
    peer.ip().to_canonical().is_loopback()
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn with(name: http::HeaderName, value: &str) -> HeaderMap {
        HeaderMap::from_iter([(name, HeaderValue::from_str(value).unwrap())])
    }

    fn peer(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[tokio::test]
    async fn only_loopback_is_allowed_without_a_token_file() {
        let auth = AdminAuth::new(None);
        for local in [
            "127.0.0.1:9",
            "127.8.0.1:9",
            "[::1]:9",
            "[::ffff:127.0.0.1]:9",
        ] {
            assert!(
                auth.admit(&HeaderMap::new(), Some(peer(local)))
                    .await
                    .is_ok(),
                "{local}"
            );
        }
        for other in [
            Some(peer("10.0.0.1:9")),
            Some(peer("[2001:db8::1]:9")),
            None,
        ] {
            let denied = auth.admit(&HeaderMap::new(), other).await.unwrap_err();
            assert!(matches!(denied, AuthError::Forbidden(_)), "{other:?}");
        }
    }

    #[tokio::test]
    async fn token_file_is_reread_and_access_is_denied_if_it_is_missing() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("token");
        let auth = AdminAuth::new(Some(file.clone()));
        let old = with(AUTHORIZATION, "Bearer old-token");
        let new = with(AUTHORIZATION, "bearer  new-token ");
        let local = Some(peer("127.0.0.1:9"));

        assert!(matches!(
            auth.admit(&old, local).await,
            Err(AuthError::Forbidden(_))
        ));
        std::fs::write(&file, "old-token\n").unwrap();
        assert!(auth.admit(&old, local).await.is_ok());
        assert!(matches!(
            auth.admit(&new, local).await,
            Err(AuthError::Unauthenticated(_))
        ));
        std::fs::write(&file, "old-token\n\n new-token\n").unwrap();
        assert!(auth.admit(&old, local).await.is_ok() && auth.admit(&new, local).await.is_ok());
        std::fs::write(&file, "new-token").unwrap();
        assert!(matches!(
            auth.admit(&old, local).await,
            Err(AuthError::Unauthenticated(_))
        ));
        std::fs::write(&file, "\u{feff}new-token\r\n").unwrap();
        assert!(
            auth.admit(&new, local).await.is_ok(),
            "a BOM and CRLF should be accepted"
        );
        std::fs::write(&file, " \n").unwrap();
        assert!(matches!(
            auth.admit(&new, local).await,
            Err(AuthError::Forbidden(_))
        ));
    }

    #[test]
    fn generated_token_matches_with_or_without_its_label() {
        let bare = "0f".repeat(32);
        let labelled = format!("token: {bare}");
        let check = |sent: &str, stored: &str| {
            let headers = with(AUTHORIZATION, &format!("Bearer {sent}"));
            check_token(&headers, &TokenFile::parse(stored.as_bytes()).unwrap()).is_ok()
        };
        for stored in [&bare, &labelled] {
            assert!(check(&bare, stored) && check(&labelled, stored), "{stored}");
            assert!(!check(&labelled.replace('f', "e"), stored), "{stored}");
        }
    }

    #[tokio::test]
    async fn only_the_tokens_of_a_token_file_admit_even_a_loopback_client() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let auth = AdminAuth::new(Some(file.path().to_owned()));
        let local = Some(peer("127.0.0.1:9"));
        let admits = async |token: &str| {
            let headers = with(AUTHORIZATION, &format!("Bearer {token}"));
            auth.admit(&headers, local).await.is_ok()
        };
        let hash = format!("hash:  {}", hash("current"));
        let others = ["#", "# old", "#old", &hash];
        for last in ["current", "# current"] {
            std::fs::write(&file, format!("{}\n{last}\n", others.join("\n"))).unwrap();
            for other in others.into_iter().chain(["old", "# current", ""]) {
                assert!(!admits(other).await, "{other}");
            }
            assert_eq!(admits("current").await, last == "current");
            assert!(auth.admit(&HeaderMap::new(), local).await.is_err());
        }
    }

    #[tokio::test]
    async fn token_file_that_becomes_invalid_admits_no_client() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let auth = AdminAuth::new(Some(file.path().to_owned()));
        let admits = async |token: &str| {
            let headers = with(AUTHORIZATION, &format!("Bearer {token}"));
            auth.admit(&headers, Some(peer("127.0.0.1:9")))
                .await
                .is_ok()
        };
        for revoked in ["// old", ";old", "/*\nold\n*/", "<!--\nold\n-->"] {
            std::fs::write(&file, "current\nold\n").unwrap();
            assert!(admits("old").await);
            std::fs::write(&file, format!("current\n{revoked}\n")).unwrap();
            for token in revoked.lines().chain(["old", "current"]) {
                assert!(!admits(token).await, "{token} in {revoked}");
            }
        }
    }

    #[test]
    fn bearer_token_requires_exactly_one_well_formed_header() {
        for wrong in ["", "Bearer", "Bearer ", "Basic abc", "Bearerabc", "abc"] {
            assert_eq!(bearer(&with(AUTHORIZATION, wrong)), None, "{wrong}");
        }
        let mut twice = with(AUTHORIZATION, "Bearer a");
        twice.append(AUTHORIZATION, HeaderValue::from_static("Bearer b"));
        assert_eq!(bearer(&twice), None);
    }
}
