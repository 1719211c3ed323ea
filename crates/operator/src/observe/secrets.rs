//! Lists the Secrets that a spec references.

use dmq_crd::{DmqMetadataCluster, DmqMetadataClusterSpec, StoreKind, TlsPort};

use crate::resources::RequiredSecret;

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
}
