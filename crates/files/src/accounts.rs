//! The format of `auth.file`, which maps tokens and client certificates to roles. The operator
//! writes the file and the node reads it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use dmq_metadata::Principal;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::{text, yaml};

/// Maximum file size in bytes.
pub const FILE_BYTES_MAX: u32 = 1 << 20;
const HASH_PREFIX: &str = "sha256:";
const LAYOUT: &str = "accounts: [{name, role, broker, tokens: [...], certificates: [...]}]";
/// Principal names reserved for internal use.
const RESERVED: [&str; 3] = ["admin", "anonymous", "controller"];

/// The permissions of an account. Every role includes read access.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Read-only access.
    Reader,
    /// Can register brokers, send heartbeats and update in-sync replicas.
    Broker,
    /// Can create, alter and delete topics, and remove brokers.
    Writer,
    /// Full access.
    Admin,
}

/// A client that authenticates with a token or a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// The account's name, recorded in the node's log and in every entry that it writes.
    pub principal: Principal,
    /// The account's permissions.
    pub role: Role,
    /// The broker that the account is restricted to, or `None` if it may act for any broker.
    pub broker: Option<u32>,
    /// SHA-256 hashes of the account's tokens.
    pub hashes: Vec<[u8; 32]>,
    /// Subject alternative names of the account's certificates: lowercase DNS names and URIs.
    pub certificates: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default, deserialize_with = "yaml::list")]
    accounts: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    name: String,
    role: String,
    /// Only an absent key means "any broker". An empty value is rejected, because a template may
    /// have left it blank by mistake.
    #[serde(default, deserialize_with = "broker")]
    broker: Option<u32>,
    #[serde(default, deserialize_with = "yaml::list")]
    tokens: Vec<String>,
    #[serde(default, deserialize_with = "yaml::list")]
    certificates: Vec<String>,
}

fn broker<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u32>, D::Error> {
    // Quoted numbers are accepted too.
    let text = Value::deserialize(deserializer)?.to_string();
    let number = text.trim_matches(['"', ' ']).parse::<u32>();
    number.map(Some).map_err(D::Error::custom)
}

impl Account {
    /// Whether a client can authenticate as this account. Removing all credentials disables it.
    pub fn has_credentials(&self) -> bool {
        !self.hashes.is_empty() || !self.certificates.is_empty()
    }
}

impl Role {
    /// All roles, least privileged first.
    const ALL: [Self; 4] = [Self::Reader, Self::Broker, Self::Writer, Self::Admin];

    const fn name(self) -> &'static str {
        match self {
            Self::Reader => "reader",
            Self::Broker => "broker",
            Self::Writer => "writer",
            Self::Admin => "admin",
        }
    }

    /// Whether this role grants access to an endpoint that requires `needed`.
    pub fn covers(self, needed: Self) -> bool {
        self == needed || self == Self::Admin || needed == Self::Reader
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Hashes a token into the form stored in `auth.file`.
pub fn hash(token: &str) -> String {
    format!("{HASH_PREFIX}{}", hex::encode(Sha256::digest(token)))
}

/// Serialises accounts in the `auth.file` format. Omits those without credentials, which no
/// client can use.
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
    let usable = accounts.iter().filter(|account| account.has_credentials());
    let entries: Vec<Value> = usable.map(entry).collect();
    json!({"accounts": entries}).to_string()
}

/// Parses the contents of an `auth.file`.
///
/// # Errors
/// Fails if the file is invalid. The message identifies the line or account and never contains a
/// token.
pub fn parse(content: &[u8]) -> Result<Vec<Account>, String> {
    if content.len() > FILE_BYTES_MAX as usize {
        return Err(format!("the file is larger than {FILE_BYTES_MAX} bytes"));
    }
    // An editor that is saving the file empties it first, which must not lock everyone out.
    if text::decode(content)?.trim().is_empty() {
        return Err(format!("the file is empty; expected `{LAYOUT}`"));
    }
    let file: Option<File> = yaml::parse_secret(content, LAYOUT)?;
    let entries = file.map_or_default(|file| file.accounts);
    let accounts: Result<Vec<Account>, String> = entries.iter().map(account).collect();
    let accounts = accounts?;
    check_distinct(&accounts)?;
    Ok(accounts)
}

/// Rejects duplicate names and credentials, so that a copy-and-paste mistake cannot give one client
/// the permissions of another.
fn check_distinct(accounts: &[Account]) -> Result<(), String> {
    let (mut names, mut owners) = (BTreeSet::new(), BTreeMap::new());
    for account in accounts {
        let principal = &account.principal;
        if !names.insert(principal) {
            return Err(format!("duplicate account `{principal}`"));
        }
        let tokens = account.hashes.iter().map(|hash| ("token", &hash[..]));
        let certificates = account
            .certificates
            .iter()
            .map(|name| ("certificate name", name.as_bytes()));
        for (kind, credential) in tokens.chain(certificates) {
            let owner = owners.insert((kind, credential), principal);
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
    let invalid = |rule: &str| format!("account `{name}`: {rule}");
    let principal = Principal::parse(name).map_err(|error| invalid(&error.message))?;
    if RESERVED.contains(&name) {
        return Err(invalid("this name is reserved"));
    }
    let role = Role::ALL
        .into_iter()
        .find(|role| role.name().eq_ignore_ascii_case(entry.role.trim()));
    let role = role.ok_or_else(|| {
        let given = &entry.role;
        invalid(&format!(
            "unknown role `{given}`; expected reader, broker, writer or admin"
        ))
    })?;
    if entry.broker.is_some() && role != Role::Broker {
        return Err(invalid("`broker` can only be set for the broker role"));
    }
    let hashes: Option<Vec<_>> = entry.tokens.iter().map(|hash| parse_hash(hash)).collect();
    let certificates: Vec<String> = entry
        .certificates
        .iter()
        .map(|name| certificate_name(name))
        .collect();
    if let Some(name) = certificates.iter().find(|name| !is_certificate_name(name)) {
        return Err(invalid(&format!(
            "invalid name `{name}` in `certificates`; expected a DNS name or a URI from the \
             certificate's subject alternative names"
        )));
    }
    let hashes = hashes.ok_or_else(|| {
        invalid(
            "each entry in `tokens` must be `sha256:` followed by 64 hex digits; generate a \
             token with `dmq-metadata token`",
        )
    })?;
    Ok(Account {
        principal,
        role,
        broker: entry.broker,
        hashes,
        certificates,
    })
}

/// Normalises a certificate name for comparison. DNS names are case-insensitive, and URIs are
/// case-sensitive.
pub fn certificate_name(name: &str) -> String {
    if name.contains(':') {
        name.trim().to_owned()
    } else {
        name.trim().to_ascii_lowercase()
    }
}

/// Whether `name` could be a subject alternative name. A subject such as `CN=shop` would never
/// match.
fn is_certificate_name(name: &str) -> bool {
    let has_label = name.starts_with("DNS:") || name.starts_with("URI:");
    !name.is_empty()
        && !name.contains(' ')
        && !has_label
        && (name.contains(':') || !name.contains('='))
}

pub(crate) fn parse_hash(text: &str) -> Option<[u8; 32]> {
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
    fn parse_tolerates_bom_crlf_and_mixed_case() {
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
    fn errors_explain_the_problem_without_leaking_tokens() {
        let good = hash("t0ken");
        for (entry, words) in [
            (
                format!("{{name: a, role: chief, tokens: [\"{good}\"]}}"),
                "reader, broker, writer or admin",
            ),
            (
                format!("{{name: a, role: writer, broker: 1, tokens: [\"{good}\"]}}"),
                "only be set for the broker role",
            ),
            (
                format!("{{name: admin, role: admin, tokens: [\"{good}\"]}}"),
                "is reserved",
            ),
            (
                "{name: a, role: writer, tokens: [t0ken]}".to_owned(),
                "generate a token with `dmq-metadata token`",
            ),
            (
                "{name: a, role: writer, token: t0ken}".to_owned(),
                "accounts: [{name",
            ),
            (
                format!(
                    "{{name: a, role: writer, tokens: [\"{good}\"]}}\n- {{name: a, role: writer, tokens: [\"{good}\"]}}"
                ),
                "duplicate account `a`",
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
        assert!(parse(b" \n").unwrap_err().contains("is empty"));
    }

    #[test]
    fn accounts_round_trip_through_write_and_parse() {
        let entries = format!(
            "{{name: a, role: broker, broker: '7', tokens: [\"{}\"]}}\n- {{name: b, role: reader, certificates: [B.example]}}",
            hash("t0ken")
        );
        let accounts = read(&entries).unwrap();
        assert_eq!(accounts[1].certificates, ["b.example"]);
        assert_eq!(parse(write(&accounts).as_bytes()).unwrap(), accounts);
    }

    #[test]
    fn credentials_can_be_revoked_by_commenting_them_out() {
        let hash = hash("t0ken");
        for credentials in [
            format!("tokens:\n  # - {hash}"),
            format!("tokens:\n  - # {hash}"),
            format!("tokens: # [{hash}]"),
            format!("# tokens: [{hash}]"),
            "tokens: []\n  certificates:\n  # - shop.example".to_owned(),
        ] {
            let accounts = read(&format!("name: a\n  role: admin\n  {credentials}")).unwrap();
            assert!(!accounts[0].has_credentials(), "{credentials}");
            assert_eq!(write(&accounts), r#"{"accounts":[]}"#);
        }
        for file in ["accounts:\n# - name: a", "# accounts:\n# - name: a"] {
            assert_eq!(parse(file.as_bytes()), Ok(Vec::new()), "{file}");
        }
    }
}
