//! The format of `auth.file`: which token or certificate stands for which role. The node reads it, and the operator writes it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use dmq_metadata::Principal;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

/// Largest file that is read, in bytes.
pub const FILE_BYTES_MAX: u32 = 1 << 20;
/// What stands before the digits of a hash.
const HASH_PREFIX: &str = "sha256:";
/// Names that the quorum gives to others.
const RESERVED: [&str; 3] = ["admin", "anonymous", "controller"];

/// The rights of an account. Every account may read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Nothing more.
    Reader,
    /// What brokers do: register, send heartbeats, change in-sync replicas.
    Broker,
    /// Create, change and delete topics, and remove brokers.
    Writer,
    /// Everything.
    Admin,
}

/// A client with tokens or certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// Its name in the log and in every entry that it causes.
    pub principal: Principal,
    /// What it may do.
    pub role: Role,
    /// The only broker that it speaks for; `None`: any.
    pub broker: Option<u32>,
    /// SHA-256 of each of its tokens.
    pub hashes: Vec<[u8; 32]>,
    /// Names in its certificates: DNS names in lower case, and URIs.
    pub certificates: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    accounts: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    name: String,
    role: String,
    /// Only a missing key means any broker: a template may leave the value empty.
    #[serde(default, deserialize_with = "broker")]
    broker: Option<u32>,
    #[serde(default)]
    tokens: Vec<String>,
    #[serde(default)]
    certificates: Vec<String>,
}

fn broker<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u32>, D::Error> {
    // A number may stand in quotes.
    let text = Value::deserialize(deserializer)?.to_string();
    let number = text.trim_matches(['"', ' ']).parse::<u32>();
    number.map(Some).map_err(D::Error::custom)
}

impl Role {
    /// All roles, the weakest first.
    const ALL: [Self; 4] = [Self::Reader, Self::Broker, Self::Writer, Self::Admin];

    const fn name(self) -> &'static str {
        match self {
            Self::Reader => "reader",
            Self::Broker => "broker",
            Self::Writer => "writer",
            Self::Admin => "admin",
        }
    }

    /// Whether this role may use a route that needs the other one.
    pub fn covers(self, needed: Self) -> bool {
        self == needed || self == Self::Admin || needed == Self::Reader
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// What `auth.file` has in place of a token.
pub fn hash(token: &str) -> String {
    format!("{HASH_PREFIX}{:x}", Sha256::digest(token))
}

/// The text of a file with these accounts.
pub fn write(accounts: &[Account]) -> String {
    let entry = |account: &Account| {
        let hashes = account.hashes.iter();
        let tokens: Vec<String> = hashes
            .map(|hash| format!("{HASH_PREFIX}{}", hex::encode(hash)))
            .collect();
        let (name, role) = (account.principal.to_string(), account.role.name());
        let mut entry = json!({"name": name, "role": role, "tokens": tokens, "certificates": account.certificates});
        if let Some(broker) = account.broker {
            entry["broker"] = broker.into();
        }
        entry
    };
    let entries: Vec<Value> = accounts.iter().map(entry).collect();
    json!({"accounts": entries}).to_string()
}

/// The accounts of a file.
///
/// # Errors
/// Names the account and the rule that it breaks, and never a token.
pub fn parse(content: &[u8]) -> Result<Vec<Account>, String> {
    if content.len() > FILE_BYTES_MAX as usize {
        return Err(format!("it is larger than {FILE_BYTES_MAX} bytes"));
    }
    let text = std::str::from_utf8(content)
        .ok()
        .filter(|text| !text.contains('\0'));
    let text = text.ok_or("its text is UTF-16 or no text; save it as UTF-8")?;
    let text = text.trim_start_matches('\u{feff}');
    // The parser's own message shows the text of the line, which may have a token in it.
    let file: File = serde_yaml::from_str(text).map_err(|error| {
        let line = error.location().map_or(0, |location| location.line());
        format!(
            "line {line} is not of the form `accounts: [{{name, role, broker, tokens: [...], certificates: [...]}}]`"
        )
    })?;
    let accounts: Result<Vec<Account>, String> = file.accounts.iter().map(account).collect();
    let accounts = accounts?;
    check_distinct(&accounts)?;
    Ok(accounts)
}

/// A name or a token that is copied by mistake must not give one client the rights of another.
fn check_distinct(accounts: &[Account]) -> Result<(), String> {
    let (mut names, mut owners) = (BTreeSet::new(), BTreeMap::new());
    for account in accounts {
        let principal = &account.principal;
        if !names.insert(principal) {
            return Err(format!("account `{principal}` occurs twice"));
        }
        let tokens = account.hashes.iter().map(|hash| ("token", &hash[..]));
        let certificates = account
            .certificates
            .iter()
            .map(|name| ("certificate name", name.as_bytes()));
        for (kind, proof) in tokens.chain(certificates) {
            let owner = owners.insert((kind, proof), principal);
            if let Some(other) = owner.filter(|other| *other != principal) {
                return Err(format!(
                    "accounts `{other}` and `{principal}` have the same {kind}"
                ));
            }
        }
    }
    Ok(())
}

fn account(entry: &Entry) -> Result<Account, String> {
    let name = entry.name.trim();
    let broken = |rule: &str| format!("account `{name}`: {rule}");
    let principal = Principal::parse(name).map_err(|error| broken(&error.message))?;
    if RESERVED.contains(&name) {
        return Err(broken("the name is taken by the quorum itself"));
    }
    let role = Role::ALL
        .into_iter()
        .find(|role| role.name().eq_ignore_ascii_case(entry.role.trim()));
    let role = role.ok_or_else(|| {
        let given = &entry.role;
        broken(&format!(
            "`role` is `{given}`; the rule: reader, broker, writer or admin"
        ))
    })?;
    if entry.broker.is_some() && role != Role::Broker {
        return Err(broken("`broker` is for the role broker"));
    }
    let hashes: Option<Vec<_>> = entry.tokens.iter().map(|hash| parse_hash(hash)).collect();
    let certificates: Vec<String> = entry
        .certificates
        .iter()
        .map(|name| certificate_name(name))
        .collect();
    if let Some(name) = certificates.iter().find(|name| !is_certificate_name(name)) {
        return Err(broken(&format!(
            "`certificates` has `{name}`; the rule: a DNS name or a URI among the subject alternative names"
        )));
    }
    if entry.tokens.is_empty() && certificates.is_empty() {
        return Err(broken(
            "it needs `certificates`, or a hash in `tokens`; `dmq-metadata token` makes one",
        ));
    }
    let hashes = hashes.ok_or_else(|| {
        broken("`tokens` lists hashes, sha256: and 64 digits each; `dmq-metadata token` makes one")
    })?;
    Ok(Account {
        principal,
        role,
        broker: entry.broker,
        hashes,
        certificates,
    })
}

/// The form in which names are compared. Letter case counts only in a URI.
pub fn certificate_name(name: &str) -> String {
    if name.contains(':') {
        name.trim().to_owned()
    } else {
        name.trim().to_ascii_lowercase()
    }
}

/// A subject such as `CN=shop` would never match.
fn is_certificate_name(name: &str) -> bool {
    let has_label = name.starts_with("DNS:") || name.starts_with("URI:");
    !name.is_empty()
        && !name.contains(' ')
        && !has_label
        && (name.contains(':') || !name.contains('='))
}

fn parse_hash(text: &str) -> Option<[u8; 32]> {
    let digits = text.trim().to_ascii_lowercase();
    let mut hash = [0; 32];
    hex::decode_to_slice(digits.strip_prefix(HASH_PREFIX)?, &mut hash).ok()?;
    Some(hash)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(entry: &str) -> Result<Vec<Account>, String> {
        parse(format!("accounts:\n- {entry}").as_bytes())
    }

    #[test]
    fn accounts_are_read_as_people_write_them() {
        let hash = hash("t0ken").replace("sha256:", "SHA256:");
        let text = format!(
            "\u{feff}accounts:\r\n- {{name: b1, role: Broker, broker: 101, tokens: [\"{hash}\"]}}\r\n"
        );
        let accounts = parse(text.as_bytes()).unwrap();
        assert_eq!(accounts.len(), 1);
        assert_eq!(
            (accounts[0].role, accounts[0].broker),
            (Role::Broker, Some(101))
        );
    }

    #[test]
    fn what_is_wrong_is_named_and_no_token_is_shown() {
        let good = hash("t0ken");
        for (entry, words) in [
            (
                format!("{{name: a, role: chief, tokens: [\"{good}\"]}}"),
                "reader, broker, writer or admin",
            ),
            (
                format!("{{name: a, role: writer, broker: 1, tokens: [\"{good}\"]}}"),
                "for the role broker",
            ),
            (
                format!("{{name: admin, role: admin, tokens: [\"{good}\"]}}"),
                "taken by the quorum",
            ),
            (
                "{name: a, role: writer, tokens: [t0ken]}".to_owned(),
                "`dmq-metadata token` makes one",
            ),
            (
                "{name: a, role: writer, tokens: []}".to_owned(),
                "`dmq-metadata token` makes one",
            ),
            (
                "{name: a, role: writer, token: t0ken}".to_owned(),
                "accounts: [{name",
            ),
            (
                format!(
                    "{{name: a, role: writer, tokens: [\"{good}\"]}}\n- {{name: a, role: writer, tokens: [\"{good}\"]}}"
                ),
                "occurs twice",
            ),
            (
                format!(
                    "{{name: a, role: reader, tokens: [\"{good}\"]}}\n- {{name: b, role: admin, tokens: [\"{good}\"]}}"
                ),
                "`a` and `b` have the same token",
            ),
            (
                format!("{{name: a, role: broker, broker: , tokens: [\"{good}\"]}}"),
                "line 2",
            ),
            ("{name: a, role: reader, certificates: [CN=shop]}".to_owned(), "a DNS name or a URI"),
            ("{name: a, role: reader, certificates: [x]}\n- {name: b, role: admin, certificates: [X]}".to_owned(), "the same certificate name"),
        ] {
            let error = read(&entry).unwrap_err();
            assert!(error.contains(words), "{error}");
            assert!(!error.contains("t0ken"), "{error}");
        }
        assert!(parse(b"a\0c\0").unwrap_err().contains("UTF-16"));
    }

    #[test]
    fn a_written_file_is_read_as_the_same_accounts() {
        let entries = format!(
            "{{name: a, role: broker, broker: '7', tokens: [\"{}\"]}}\n- {{name: b, role: reader, certificates: [B.example]}}",
            hash("t0ken")
        );
        let accounts = read(&entries).unwrap();
        assert_eq!(accounts[1].certificates, ["b.example"]);
        assert_eq!(parse(write(&accounts).as_bytes()).unwrap(), accounts);
    }
}
