//! Loads and reloads `kafka.sasl-plain-users-file`. Its users exist only on the Kafka listener.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arc_swap::ArcSwap;
use dmq_files::accounts::FILE_BYTES_MAX;
use dmq_files::{text, yaml};
use dmq_settings::table::KAFKA_SASL_PLAIN_USERS_FILE;
use sha2::{Digest, Sha256};
use subtle::{Choice, ConstantTimeEq};

use crate::config::{Reloads, file_watcher};

const LAYOUT: &str = "'user': 'password'";

/// The hash of a user name and its password.
type Credential = [u8; 32];

/// The currently loaded users, shared between clones. By default, there are none.
#[derive(Clone, Default)]
pub struct PlainUsers {
    file: Option<PathBuf>,
    current: Arc<ArcSwap<Vec<Credential>>>,
}

impl PlainUsers {
    /// Loads the file, if there is one.
    ///
    /// # Errors
    /// Fails if the file is unreadable or invalid. The message never contains a password.
    pub fn load(file: Option<&Path>) -> Result<Self, String> {
        let credentials = file.map(|file| parse(file, &read(file)?)).transpose()?;
        Ok(Self {
            file: file.map(Path::to_owned),
            current: Arc::new(ArcSwap::from_pointee(credentials.unwrap_or_default())),
        })
    }

    /// Compares with every user in constant time, so that timing reveals neither value.
    pub fn has_password(&self, user: &str, password: &str) -> bool {
        let (given, current) = (credential(user, password), self.current.load());
        let matches = current.iter().map(|known| known[..].ct_eq(&given));
        matches.fold(Choice::from(0), |any, it| any | it).into()
    }

    /// Watches the file and reloads it whenever it changes.
    pub async fn follow(self, reloads: Reloads) {
        let Some(file) = self.file else { return };
        let watched = file.clone();
        let take = |content: &Vec<u8>| {
            self.current.store(Arc::new(parse(&file, content)?));
            Ok(())
        };
        let setting = KAFKA_SASL_PLAIN_USERS_FILE.path;
        reloads.follow(setting, move || read(&watched), take).await;
    }
}

fn credential(user: &str, password: &str) -> Credential {
    // The inner hash has a fixed length, so no two pairs give the same input.
    let hash = Sha256::new_with_prefix(Sha256::digest(user));
    hash.chain_update(password).finalize().into()
}

fn read(file: &Path) -> Result<Vec<u8>, String> {
    file_watcher::read(file, FILE_BYTES_MAX).map_err(|error| unusable(file, error))
}

fn parse(file: &Path, content: &[u8]) -> Result<Vec<Credential>, String> {
    let invalid = |reason: String| unusable(file, reason);
    // An editor that is saving the file empties it first, which must not lock the brokers out.
    if text::decode(content).map_err(invalid)?.trim().is_empty() {
        return Err(invalid(format!("the file is empty; expected `{LAYOUT}`")));
    }
    let users: Option<BTreeMap<String, String>> =
        yaml::parse_secret(content, LAYOUT).map_err(invalid)?;
    let users = users.iter().flatten();
    Ok(users.map(|(user, it)| credential(user, it)).collect())
}

fn unusable(file: &Path, reason: impl Display) -> String {
    let file = file.display();
    format!("failed to load `{KAFKA_SASL_PLAIN_USERS_FILE}` ({file}): {reason}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(text: &str) -> Result<PlainUsers, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        PlainUsers::load(Some(file.path()))
    }

    #[test]
    fn names_and_passwords_are_read_as_written() {
        let unquoted = [
            "admin", "x", "0123", "123", "0x1F", "1e3", "1.50", "+1", "1_000", "true", "True",
            "no", ".inf", "a b", "a#b", "a:b", "größe", "a@b=c,d", "${HOME}",
        ];
        let quoted = [" a ", "null", "~", "*a", "!a", "a: b", "a #b", "<<", r"a\n"];
        let plain = unquoted.map(|it| format!("{it}: {it}\r\n")).concat();
        let others = quoted.map(|it| format!("'{it}': '{it}'\r\n")).concat();
        let users = load(&format!("\u{feff}{plain}{others}")).unwrap();
        for user in unquoted.iter().chain(&quoted) {
            for password in unquoted.iter().chain(&quoted) {
                let is_valid = users.has_password(user, password);
                assert_eq!(is_valid, user == password, "{user}: {password}");
            }
        }
        assert!(!users.has_password("adm", "inadmin"));
    }

    #[test]
    fn users_can_be_revoked_by_commenting_them_out() {
        assert!(!load("# a: b\n").unwrap().has_password("a", "b"));
        assert!(!PlainUsers::default().has_password("", ""));
    }

    #[test]
    fn errors_name_the_setting_and_the_cause_but_no_password() {
        for (text, cause) in [
            (" \n", "is empty"),
            ("a: s3cret\nb:\n", "expected `'user': 'password'`"),
            ("a: s3cret\nb: null\n", "line 2"),
            ("a: b\nb: [s3cret]", "line 2"),
            ("a: *s3cret", "line 1"),
            ("a: !s3cret", "line 1"),
            ("a=s3cret", "line 1"),
            ("s3cret: a\ns3cret: b", "line 2 repeats a key"),
        ] {
            let error = load(text).err().unwrap_or_default();
            assert!(error.contains("`kafka.sasl-plain-users-file`"), "{text}");
            assert!(error.contains(cause), "{text}: {error}");
            assert!(!error.contains("s3cret"), "{error}");
        }
    }
}
