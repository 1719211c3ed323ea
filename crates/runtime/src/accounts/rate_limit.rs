//! Rate-limits invalid tokens per IP address. Many clients can share an address, so tokens that
//! were previously valid from that address are exempt.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use sha2::{Digest as _, Sha256};

/// The window over which invalid tokens are counted.
const WINDOW: Duration = Duration::from_secs(1);
/// Maximum number of cached pairs of an address and a valid token (6 MiB).
const KNOWN_MAX: usize = 65_536;

/// A client's address and the hash of the token that it sent.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct TokenAttempt(IpAddr, [u8; 32]);

/// The limit on invalid tokens. Clones share it, so that a second port allows no further guesses.
#[derive(Clone)]
pub struct RateLimit(Arc<Mutex<TokenRateLimiter>>);

/// Tracks invalid tokens and known valid tokens per address.
struct TokenRateLimiter {
    per_second: u64,
    /// Start of the current window.
    since: Instant,
    wrong: HashMap<IpAddr, u64>,
    known: HashSet<TokenAttempt>,
}

impl TokenAttempt {
    pub fn new(address: IpAddr, token: &[u8]) -> Self {
        Self(address, Sha256::digest(token).into())
    }
}

impl RateLimit {
    pub fn new(per_second: u64) -> Self {
        Self(Arc::new(Mutex::new(TokenRateLimiter::new(per_second))))
    }

    /// Whether the token may be checked. If so, pass the result to [`Self::record`].
    pub fn allow(&self, attempt: TokenAttempt) -> bool {
        self.limiter().allow(attempt, Instant::now())
    }

    pub fn record(&self, attempt: TokenAttempt, is_valid: bool) {
        self.limiter().record(attempt, is_valid);
    }

    /// Counts a login whose password has already been checked. If this returns false, the response
    /// must not reveal whether the password was correct.
    pub fn count_login(&self, peer: IpAddr, secret: &[u8], is_valid: bool) -> bool {
        let (attempt, mut limiter) = (TokenAttempt::new(peer, secret), self.limiter());
        let is_allowed = limiter.allow(attempt, Instant::now());
        if is_allowed {
            limiter.record(attempt, is_valid);
        }
        is_allowed
    }

    fn limiter(&self) -> MutexGuard<'_, TokenRateLimiter> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TokenRateLimiter {
    fn new(per_second: u64) -> Self {
        Self {
            per_second,
            since: Instant::now(),
            wrong: HashMap::new(),
            known: HashSet::new(),
        }
    }

    /// Whether the rate limit allows this token to be checked.
    fn allow(&mut self, attempt: TokenAttempt, now: Instant) -> bool {
        if now.duration_since(self.since) >= WINDOW {
            (self.since, self.wrong) = (now, HashMap::new());
        }
        self.wrong
            .get(&attempt.0)
            .is_none_or(|wrong| *wrong < self.per_second)
            || self.known.contains(&attempt)
    }

    /// Records whether the token was valid.
    fn record(&mut self, attempt: TokenAttempt, is_valid: bool) {
        if !is_valid {
            self.known.remove(&attempt);
            *self.wrong.entry(attempt.0).or_default() += 1;
            return;
        }
        if self.known.len() >= KNOWN_MAX {
            self.known.clear();
        }
        self.known.insert(attempt);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_limited_address_can_only_use_previously_valid_tokens() {
        let from =
            |last: u8, token: &str| TokenAttempt::new([127, 0, 0, last].into(), token.as_bytes());
        let mut rate_limit = TokenRateLimiter::new(2);
        let now = rate_limit.since;
        rate_limit.record(from(1, "right"), true);
        for token in ["a", "b"] {
            assert!(rate_limit.allow(from(1, token), now));
            rate_limit.record(from(1, token), false);
        }
        assert!(!rate_limit.allow(from(1, "c"), now));
        assert!(rate_limit.allow(from(1, "right"), now));
        assert!(
            rate_limit.allow(from(2, "c"), now),
            "other addresses should not be limited"
        );
        rate_limit.record(from(1, "right"), false);
        assert!(
            !rate_limit.allow(from(1, "right"), now),
            "a revoked token should lose its exemption"
        );
        assert!(rate_limit.allow(from(1, "c"), now + WINDOW));
    }
}
