//! Loads and reloads the accounts in `auth.file`, which all front ends share.

mod plain_users;
mod rate_limit;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use arc_swap::ArcSwap;
use dmq_api::rest::security::fingerprint;
use dmq_files::accounts::{self, Account, FILE_BYTES_MAX};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

pub use self::plain_users::PlainUsers;
pub use self::rate_limit::{RateLimit, TokenAttempt};
use crate::config::{Reloads, file_watcher};

/// The currently loaded accounts, shared between clones. By default, accounts are disabled.
#[derive(Clone, Default)]
pub struct Accounts(Option<Arc<Active>>);

struct Active {
    file: PathBuf,
    current: ArcSwap<Loaded>,
}

struct Loaded {
    accounts: Vec<Account>,
    fingerprint: String,
}

/// The accounts file is unreadable or invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("failed to load `auth.file` ({}): {reason}", .file.display())]
pub struct UnusableAccounts {
    file: PathBuf,
    reason: String,
}

impl Accounts {
    /// Loads the accounts file. If `file` is `None`, accounts are disabled.
    ///
    /// # Errors
    /// Fails if the file is unreadable or invalid. The message never contains a token.
    pub fn load(file: Option<&Path>) -> Result<Self, UnusableAccounts> {
        let Some(file) = file else {
            return Ok(Self::default());
        };
        let current = ArcSwap::from_pointee(parse(file, &read(file)?)?);
        let file = file.to_owned();
        Ok(Self(Some(Arc::new(Active { file, current }))))
    }

    /// Whether callers must authenticate with an account.
    pub fn is_enabled(&self) -> bool {
        self.0.is_some()
    }

    /// Finds the account that owns `token`.
    pub fn find(&self, token: &[u8]) -> Option<Account> {
        // Compare against every hash in constant time, so that timing reveals nothing about the
        // token.
        let given = Sha256::digest(token);
        let current = self.0.as_ref()?.current.load();
        let all = current.accounts.iter().flat_map(|account| {
            let hashes = account.hashes.iter();
            hashes.map(move |hash| (account, hash[..].ct_eq(&given)))
        });
        let found = all.fold(None, |found, (account, is_equal)| {
            if is_equal.into() {
                Some(account)
            } else {
                found
            }
        });
        found.cloned()
    }

    /// Returns the accounts that match the predicate.
    pub fn select(&self, predicate: impl Fn(&Account) -> bool) -> Vec<Account> {
        let current = self.0.as_ref().map(|active| active.current.load());
        let all = current.iter().flat_map(|current| &current.accounts);
        all.filter(|account| predicate(account)).cloned().collect()
    }

    /// Returns the fingerprint of the loaded file.
    pub fn fingerprint(&self) -> Option<String> {
        Some(self.0.as_ref()?.current.load().fingerprint.clone())
    }

    /// Watches the file and reloads it whenever it changes.
    pub async fn follow(self, reloads: Reloads) {
        let Some(active) = self.0 else { return };
        let file = active.file.clone();
        let take = |content: &Vec<u8>| {
            let loaded = parse(&active.file, content)?;
            for account in loaded.accounts.iter().filter(|it| !it.has_credentials()) {
                tracing::warn!(
                    "account `{}` in `auth.file` has no tokens or certificates, so no client can \
                     use it",
                    account.principal
                );
            }
            active.current.store(Arc::new(loaded));
            Ok(())
        };
        reloads.follow("auth.file", move || read(&file), take).await;
    }
}

fn read(file: &Path) -> Result<Vec<u8>, UnusableAccounts> {
    file_watcher::read(file, FILE_BYTES_MAX).map_err(|error| UnusableAccounts {
        file: file.to_owned(),
        reason: error.to_string(),
    })
}

fn parse(file: &Path, content: &[u8]) -> Result<Loaded, UnusableAccounts> {
    let accounts = accounts::parse(content).map_err(|reason| UnusableAccounts {
        file: file.to_owned(),
        reason,
    })?;
    Ok(Loaded {
        accounts,
        fingerprint: fingerprint(content),
    })
}

#[cfg(test)]
mod tests {
    use dmq_files::accounts::hash;

    use super::*;

    #[test]
    fn account_is_found_only_by_its_own_tokens() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("accounts.yaml");
        let (one, two) = (hash("one"), hash("two"));
        let text = format!("accounts: [{{name: a, role: reader, tokens: [\"{one}\", \"{two}\"]}}]");
        std::fs::write(&file, text).unwrap();
        let accounts = Accounts::load(Some(&file)).unwrap();
        for token in ["one", "two"] {
            assert_eq!(
                accounts
                    .find(token.as_bytes())
                    .unwrap()
                    .principal
                    .to_string(),
                "a"
            );
        }
        for token in ["", "three", &one] {
            assert!(accounts.find(token.as_bytes()).is_none(), "{token}");
        }
    }
}
