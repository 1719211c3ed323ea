//! Parses `services.json` and the users file. Both contain secrets, so errors never quote their raw
//! contents.

use std::path::{Path, PathBuf};

use dmq_files::{text, yaml};
use dmq_metadata::Host;
use dmq_runtime::config::{authority, file_watcher};
use dmq_settings::Setting;
use dmq_settings::table::{COMPAT_SERVICES_FILE, COMPAT_USERS_FILE};
use serde::Deserialize;
use serde_json::Value;

const FILE_BYTES_MAX: u32 = 1 << 20;
/// Minimum length of the JWT signing key in bytes. Brokers reject shorter keys.
const SECRET_LENGTH_MIN: usize = 32;
/// Default token lifetime.
const TOKEN_SECONDS: u32 = 900;
/// The roles that Java brokers and clients recognise.
const ROLES: [&str; 3] = ["ADMIN", "PRODUCER", "CONSUMER"];

/// The parts of `services.json` that the node uses.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Services {
    pub(super) brokers: Vec<StorageService>,
    /// The JWT signing key, which brokers also use to verify tokens.
    pub(super) secret: String,
    pub(super) token_seconds: u32,
}

/// A broker listed in `services.json`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StorageService {
    pub(super) id: u32,
    pub(super) host: String,
    pub(super) port: u16,
    /// Base URL without a trailing slash.
    pub(super) url: String,
}

/// A user who can log in with the Java client.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct User {
    pub(super) username: String,
    pub(super) password: String,
    #[serde(default, deserialize_with = "yaml::list")]
    pub(super) roles: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Users {
    #[serde(default, deserialize_with = "yaml::list")]
    users: Vec<User>,
}

/// A file is unreadable or invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("failed to load `{key}` ({}): {reason}", .file.display())]
pub struct UnusableFile {
    key: &'static str,
    file: PathBuf,
    reason: String,
}

pub(super) fn read_services(file: &Path) -> Result<Services, UnusableFile> {
    read(COMPAT_SERVICES_FILE, file, parse_services)
}

/// Reads the users file. Returns no users if none is configured.
pub(super) fn read_users(file: Option<&Path>) -> Result<Vec<User>, UnusableFile> {
    file.map_or(Ok(Vec::new()), |file| {
        read(COMPAT_USERS_FILE, file, parse_users)
    })
}

fn read<T>(
    key: Setting,
    file: &Path,
    parse: fn(&[u8]) -> Result<T, String>,
) -> Result<T, UnusableFile> {
    let bytes = file_watcher::read(file, FILE_BYTES_MAX).map_err(|error| error.to_string());
    let parsed = bytes.and_then(|bytes| parse(&bytes));
    parsed.map_err(|reason| UnusableFile {
        key: key.path,
        file: file.to_owned(),
        reason,
    })
}

fn parse_services(file: &[u8]) -> Result<Services, String> {
    let file: Value = serde_json::from_str(&text::decode(file)?)
        .map_err(|error| format!("line {} is not valid JSON", error.line()))?;
    let listed = file["services"]["storage-services"].as_array();
    let listed = listed
        .ok_or("services.storage-services is missing; expected a list of {id, host, port, url}")?;
    let broker = |(position, entry): (usize, &Value)| {
        let rule =
            "{id, host, port, url}, with a port from 1 to 65535 and a url that starts with http://";
        storage_service(entry)
            .ok_or_else(|| format!("services.storage-services[{position}] must be {rule}"))
    };
    let secret = file["jwt"]["secret"]
        .as_str()
        .filter(|secret| secret.len() >= SECRET_LENGTH_MIN);
    let secret = secret.ok_or_else(|| {
        format!("jwt.secret must be a string of at least {SECRET_LENGTH_MIN} bytes")
    })?;
    let token_seconds = match &file["jwt"]["access-token-expiry-seconds"] {
        Value::Null => Some(TOKEN_SECONDS),
        given => number(given).filter(|seconds| *seconds > 0),
    };
    Ok(Services {
        brokers: listed
            .iter()
            .enumerate()
            .map(broker)
            .collect::<Result<_, _>>()?,
        secret: secret.to_owned(),
        token_seconds: token_seconds
            .ok_or("jwt.access-token-expiry-seconds must be a positive integer")?,
    })
}

fn storage_service(entry: &Value) -> Option<StorageService> {
    let host = Host::parse(entry["host"].as_str()?).ok()?.to_string();
    let port = number(&entry["port"]).filter(|port| *port > 0)?;
    let url = match &entry["url"] {
        Value::Null => format!("http://{}", authority(&host, port)),
        url => url.as_str()?.trim_end_matches('/').to_owned(),
    };
    let is_http = url
        .parse::<http::Uri>()
        .is_ok_and(|uri| uri.scheme_str() == Some("http"));
    is_http.then_some(StorageService {
        id: number(&entry["id"])?,
        host,
        port,
        url,
    })
}

/// Parses a number that may be quoted, as the Java brokers do.
fn number<T: std::str::FromStr>(value: &Value) -> Option<T> {
    value.to_string().trim_matches(['"', ' ']).parse().ok()
}

fn parse_users(file: &[u8]) -> Result<Vec<User>, String> {
    let mut file: Users = yaml::parse_secret(file, "users: [{username, password, roles: [...]}]")?;
    for user in &mut file.users {
        let name = &user.username;
        if user.password.is_empty() {
            return Err(format!("user `{name}` has an empty password"));
        }
        for role in &mut user.roles {
            *role = role.trim().to_ascii_uppercase();
            if !ROLES.contains(&role.as_str()) {
                return Err(format!(
                    "user `{name}` has unknown role `{role}`; expected one of {}",
                    ROLES.join(", ")
                ));
            }
        }
    }
    Ok(file.users)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "0123456789abcdef0123456789abcdef";

    fn services(broker: &str, jwt: &str) -> Result<Services, String> {
        let file =
            format!(r#"{{"services": {{"storage-services": [{broker}]}}, "jwt": {{{jwt}}}}}"#);
        parse_services(file.as_bytes())
    }

    #[test]
    fn numbers_may_be_quoted_and_url_defaults_to_host_and_port() {
        let jwt = format!(r#""secret": "{SECRET}", "access-token-expiry-seconds": "60""#);
        let found = services(r#"{"id": "101", "host": "b", "port": "8081"}"#, &jwt).unwrap();
        assert_eq!(
            (found.brokers[0].id, &*found.brokers[0].url),
            (101, "http://b:8081")
        );
        assert_eq!(found.token_seconds, 60);
    }

    #[test]
    fn errors_name_the_field_without_leaking_secrets() {
        let good = format!(r#""secret": "{SECRET}""#);
        let cases = [
            (
                services(r#"{"id": 1, "host": "b", "port": 0}"#, &good),
                "storage-services[0]",
            ),
            (
                services(r#"{"id": 1, "host": "b", "port": 1, "url": "b:1"}"#, &good),
                "http://",
            ),
            (services("", r#""secret": "0123""#), "at least 32"),
            (services("", &format!("{good} oops")), "line 1"),
        ];
        for (result, part) in cases {
            let message = result.err().unwrap();
            assert!(
                message.contains(part) && !message.contains("0123"),
                "{message}"
            );
        }
        let message = parse_users(b"users: [{username: a, password: 0123, role: x}]")
            .err()
            .unwrap();
        assert!(
            message.contains("line 1") && !message.contains("0123"),
            "{message}"
        );
        let users =
            parse_users(b"users:\r\n- {username: a, password: 0123, roles: [admin]}\r\n").unwrap();
        assert_eq!(
            (&*users[0].password, &*users[0].roles[0]),
            ("0123", "ADMIN")
        );
    }

    #[test]
    fn users_and_roles_can_be_commented_out() {
        assert!(parse_users(b"users:\n# - Ann").unwrap().is_empty());
        let users = parse_users(b"users:\n- username: a\n  password: b\n  roles:\n  # - admin");
        assert!(users.unwrap()[0].roles.is_empty());
        let latin1 = parse_users(b"users:\n- {username: a, password: \xe4, roles: []}");
        assert!(latin1.err().unwrap().contains("line 2 is not valid UTF-8"));
    }
}
