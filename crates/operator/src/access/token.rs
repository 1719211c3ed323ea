//! A token wrapper that keeps the value out of logs.

use std::fmt;

use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::{self, key};
use dmq_files::tokens::TokenFile;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};

use crate::error::{Error, ErrorContext as _};

/// A bearer token. The `Debug` output omits its value.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Token(String);

impl Token {
    /// Reads the first token from a Secret, which nodes mount as a token file.
    pub fn of(secret: &Secret) -> Option<Self> {
        Self::parse(secret).ok()
    }

    /// Like [`Self::of`], but explains why there is no token.
    pub(crate) fn parse(secret: &Secret) -> Result<Self, String> {
        let bytes = secret.data.as_ref().and_then(|data| data.get(key::TOKEN));
        let bytes = bytes.ok_or("the key is missing")?;
        TokenFile::parse(&bytes.0)?.first().map(Self)
    }

    /// Reads the operator's admin token for a quorum.
    pub(crate) async fn read(client: &Client, cluster: &DmqMetadataCluster) -> Result<Self, Error> {
        let secrets: Api<Secret> = Api::namespaced(client.clone(), cluster.in_namespace());
        let name = names::operator_token(cluster.instance());
        let secret = secrets.get_opt(&name).await;
        let secret = secret.doing(format!("reading Secret {name}"))?;
        let missing = || Error::Interrupted(format!("Secret {name} does not exist yet"));
        Self::parse(&secret.ok_or_else(missing)?)
            .map_err(|why| Error::Interrupted(format!("Secret {name} has no token ({why})")))
    }

    /// Returns the raw token for use in a request.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(...)")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn token_is_trimmed_and_redacted_in_debug_output() {
        let secret = |data: serde_json::Value| -> Secret {
            serde_json::from_value(json!({"data": data})).unwrap()
        };
        let token = Token::of(&secret(json!({"token": "c2VjcmV0Cg=="}))).unwrap();
        assert_eq!(token.reveal(), "secret");
        assert!(!format!("{token:?}").contains("secret"));
        assert_eq!(Token::of(&secret(json!({"token": "Cg=="}))), None);
        assert_eq!(Token::of(&secret(json!({}))), None);
        // "# old\nsecret\n" and "# old\n".
        let commented = secret(json!({"token": "IyBvbGQKc2VjcmV0Cg=="}));
        assert_eq!(Token::of(&commented), Some(token));
        assert_eq!(Token::of(&secret(json!({"token": "IyBvbGQK"}))), None);
    }
}
