//! One child in the form in which it is applied.

use kube::core::ApiResource;
use serde::Serialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

/// A complete document for server-side apply, and where it is sent.
#[derive(Clone, Debug, PartialEq)]
pub struct Child {
    /// Its kind.
    pub resource: ApiResource,
    /// `metadata.name`.
    pub name: String,
    /// The object with `apiVersion`, `kind` and `metadata`.
    pub body: Value,
}

impl Child {
    /// The document of a typed object.
    pub fn of<K>(object: &K) -> Self
    where
        K: kube::Resource<DynamicType = ()> + Serialize,
    {
        Self {
            resource: ApiResource::erase::<K>(&()),
            name: object.meta().name.clone().unwrap_or_default(),
            // The keys of Kubernetes types are texts, so this cannot fail.
            body: serde_json::to_value(object).unwrap_or_default(),
        }
    }
}

/// SHA-256 of a document in hexadecimal digits. Its keys are sorted, so equal documents have equal digests.
pub fn digest(document: &Value) -> String {
    use std::fmt::Write as _;
    let hash = Sha256::digest(document.to_string().as_bytes());
    hash.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}
