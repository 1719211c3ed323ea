//! The contents of a user's Secret.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use dmq_api::rest::scram::SHA_512;
use dmq_crd::names::key;

pub(super) const PASSWORD: &str = "password";
pub(super) const USERNAME: &str = "username";
const LOGIN_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";

/// How clients reach the brokers.
pub(super) struct Endpoint {
    protocol: String,
    servers: String,
    /// The CAs of the brokers' certificate in PEM, unless they are public.
    pub(super) authorities: Option<String>,
}

impl Endpoint {
    /// Parses `PROTOCOL://host:port`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (protocol, servers) = text.split_once("://")?;
        Some(Self {
            protocol: protocol.trim().to_ascii_uppercase(),
            servers: servers.trim().to_owned(),
            authorities: None,
        })
    }
}

/// Returns each setting under a key of its own, and all in a file for Java clients.
pub(super) fn data(
    user: &str,
    password: &str,
    endpoint: Option<&Endpoint>,
) -> BTreeMap<&'static str, String> {
    let quoted = |text: &str| text.replace('\\', r"\\").replace('"', "\\\"");
    let login = format!(
        r#"{LOGIN_MODULE} required username="{}" password="{}";"#,
        quoted(user),
        quoted(password)
    );
    let mut data = BTreeMap::from([
        ("sasl.mechanism", SHA_512.to_owned()),
        ("sasl.jaas.config", login),
    ]);
    if let Some(endpoint) = endpoint {
        data.insert("bootstrap.servers", endpoint.servers.clone());
        data.insert("security.protocol", endpoint.protocol.clone());
    }
    let mut file: String = data
        .iter()
        .map(|(name, value)| property(name, value))
        .collect();
    if let Some(authorities) = endpoint.and_then(|it| it.authorities.as_ref()) {
        // The certificates are inline, because the mount path is unknown.
        file += &property("ssl.truststore.type", "PEM");
        file += &property("ssl.truststore.certificates", authorities);
        data.insert(key::AUTHORITIES, authorities.clone());
    }
    data.insert("client.properties", file);
    data.insert(USERNAME, user.to_owned());
    data.insert(PASSWORD, password.to_owned());
    data
}

/// Writes a line of a Java properties file, which Kafka reads as Latin-1.
fn property(name: &str, value: &str) -> String {
    let mut line = format!("{name}=");
    for letter in value.chars() {
        match letter {
            '\\' => line.push_str(r"\\"),
            '\n' => line.push_str(r"\n"),
            ' '..='~' => line.push(letter),
            _ => {
                for unit in letter.encode_utf16(&mut [0; 2]) {
                    let _ = write!(line, "\\u{unit:04x}");
                }
            }
        }
    }
    line + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_stays_text_in_the_login_and_in_the_file() {
        let mut endpoint = Endpoint::parse("sasl_ssl://kafka:9092").unwrap();
        endpoint.authorities = Some("A\nB".to_owned());
        let data = data("ann", r#"ä"\;"#, Some(&endpoint));
        let expected = format!(
            r#"bootstrap.servers=kafka:9092
sasl.jaas.config={LOGIN_MODULE} required username="ann" password="\u00e4\\"\\\\;";
sasl.mechanism=SCRAM-SHA-512
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.certificates=A\nB
"#
        );
        assert_eq!(data["client.properties"], expected);
    }
}
