//! An owned resource, serialised for server-side apply.

use kube::core::ApiResource;
use serde::Serialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

/// A complete manifest for server-side apply, with the API resource to send it to.
#[derive(Clone, Debug, PartialEq)]
pub struct OwnedResource {
    pub resource: ApiResource,
    pub name: String,
    /// The manifest, including `apiVersion`, `kind` and `metadata`.
    pub body: Value,
}

impl OwnedResource {
    /// Serialises a typed Kubernetes object.
    pub fn of<K>(object: &K) -> Self
    where
        K: kube::Resource<DynamicType = ()> + Serialize,
    {
        Self {
            resource: ApiResource::erase::<K>(&()),
            name: object.meta().name.clone().unwrap_or_default(),
            // Kubernetes types have only string keys, so this cannot fail.
            body: serde_json::to_value(object).unwrap_or_default(),
        }
    }
}

/// Returns the hex-encoded SHA-256 of a JSON document. Keys are sorted, so equal documents have
/// equal digests.
pub fn digest(document: &Value) -> String {
    use std::fmt::Write as _;
    let hash = Sha256::digest(document.to_string().as_bytes());
    hash.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}
