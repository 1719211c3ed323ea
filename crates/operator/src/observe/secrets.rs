//! Checks that the Secrets referenced by a spec exist and have the required keys.

use dmq_crd::{DmqMetadataCluster, DmqMetadataClusterSpec, StoreKind, TlsPort};
use k8s_openapi::api::core::v1::Secret;

/// A Secret that a spec references.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RequiredSecret {
    /// The path of the referencing field.
    pub field: &'static str,
    pub name: String,
    /// The required keys.
    pub keys: &'static [&'static str],
}

/// Returns the Secrets that the spec references for an external database.
pub(super) fn wanted(spec: &DmqMetadataClusterSpec) -> Vec<RequiredSecret> {
    let Some(StoreKind::External(external)) = spec.store.kind() else {
        return Vec::new();
    };
    let credentials = RequiredSecret {
        field: "spec.store.postgres.external.credentialsSecretRef",
        name: external.credentials_secret_ref.name.clone(),
        keys: &["username", "password"],
    };
    let authority = external
        .ca_secret_ref
        .as_ref()
        .map(|reference| RequiredSecret {
            field: "spec.store.postgres.external.caSecretRef",
            name: reference.name.clone(),
            keys: &["ca.crt"],
        });
    std::iter::once(credentials).chain(authority).collect()
}

/// Whether a reconcile of this quorum may read the Secret of this name in its namespace.
pub(crate) fn is_used_by(cluster: &DmqMetadataCluster, secret: &str) -> bool {
    let spec = &cluster.spec;
    let suffix = secret.strip_prefix(cluster.instance());
    let has_certificate = |port: TlsPort| {
        let given = port
            .certificates(spec)
            .and_then(|it| it.secret_ref.as_ref());
        given.is_some_and(|given| given.name == secret)
    };
    let auth = spec.auth.as_ref();
    let users = auth.and_then(|auth| auth.users_secret_ref.as_ref());
    // Every Secret that the operator or cert-manager writes is named after the quorum.
    suffix.is_some_and(|suffix| suffix.starts_with('-'))
        || TlsPort::ALL.into_iter().any(has_certificate)
        || super::broker_source_name(cluster).is_some_and(|name| name == secret)
        || users.is_some_and(|users| users.name == secret)
        || wanted(spec).iter().any(|wanted| wanted.name == secret)
}

/// Describes the problem if the Secret is missing or incomplete.
pub(crate) fn problem(wanted: &RequiredSecret, found: Option<&Secret>) -> Option<String> {
    let Some(found) = found else {
        return Some(format!("Secret {} does not exist", wanted.name));
    };
    let holds = |key: &str| {
        found
            .data
            .as_ref()
            .and_then(|data| data.get(key))
            .is_some_and(|value| !value.0.is_empty())
    };
    let lacking: Vec<&str> = wanted
        .keys
        .iter()
        .copied()
        .filter(|key| !holds(key))
        .collect();
    (!lacking.is_empty()).then(|| {
        format!(
            "Secret {} has no value for {}",
            wanted.name,
            lacking.join(" and ")
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn secrets_are_required_only_for_an_external_database() {
        assert!(wanted(&DmqMetadataClusterSpec::default()).is_empty());
        let spec: DmqMetadataClusterSpec = serde_json::from_value(json!({
            "store": {"postgres": {"external": {
                "host": "db", "credentialsSecretRef": {"name": "login"}, "caSecretRef": {"name": "ca"},
            }}},
        }))
        .unwrap();
        let names: Vec<String> = wanted(&spec)
            .into_iter()
            .map(|wanted| wanted.name)
            .collect();
        assert_eq!(names, ["login", "ca"]);
    }

    #[test]
    fn quorum_uses_its_own_secrets_and_those_in_its_spec() {
        let given = |name: &str| json!({"mode": "Secrets", "secretRef": {"name": name}});
        let spec = json!({
            "store": {"postgres": {"external": {"host": "db", "credentialsSecretRef": {"name": "login"}}}},
            "tls": {"peers": given("inner"), "clients": given("outer")},
            "auth": {"usersSecretRef": {"name": "users"}},
            "kafka": {"tls": given("nodes"), "brokerSecretRef": {"name": "brokers"}},
        });
        let cluster = DmqMetadataCluster::new("meta", serde_json::from_value(spec).unwrap());
        for name in [
            "meta-reader-token",
            "login",
            "inner",
            "outer",
            "users",
            "nodes",
            "brokers",
        ] {
            assert!(is_used_by(&cluster, name), "{name}");
        }
        for name in ["meta", "metadata-token", "other"] {
            assert!(!is_used_by(&cluster, name), "{name}");
        }
    }

    #[test]
    fn missing_or_incomplete_secret_is_reported() {
        let login = RequiredSecret {
            field: "f",
            name: "login".to_owned(),
            keys: &["username", "password"],
        };
        assert_eq!(
            problem(&login, None).unwrap(),
            "Secret login does not exist"
        );
        let half: Secret = serde_json::from_value(json!({"data": {"username": "YQ=="}})).unwrap();
        assert_eq!(
            problem(&login, Some(&half)).unwrap(),
            "Secret login has no value for password"
        );
        let whole: Secret =
            serde_json::from_value(json!({"data": {"username": "YQ==", "password": "Yg=="}}))
                .unwrap();
        assert_eq!(problem(&login, Some(&whole)), None);
    }
}
