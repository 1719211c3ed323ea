//! Operator settings, which are fixed at startup.

/// Operator settings, mostly defaults for fields that a spec omits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Repository of the node image, without a tag, such as `ghcr.io/dmq-io/dmq-metadata`.
    pub image_repository: String,
    /// Whether pods get no default user and group IDs, because the platform assigns them.
    pub omit_user_ids: bool,
    /// Image for the PostgreSQL sidecar, including the tag.
    pub postgres_image: String,
    /// The operator's own image, including the tag. Used by backup and restore pods.
    pub operator_image: String,
    /// DNS domain of the Kubernetes cluster, such as `cluster.local`.
    pub cluster_domain: String,
    /// The operator's version, which is the default for `spec.version`.
    pub version: String,
    /// The operator's namespace, which the quorum's NetworkPolicies must admit.
    pub operator_namespace: String,
    pub egress: Egress,
}

/// How the operator reaches object stores. Restore pods inherit these settings through environment
/// variables.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Egress {
    /// URL of the proxy for `https://` endpoints. It may contain a password, so never log it.
    pub https_proxy: Option<String>,
    /// Comma-separated domains, IP addresses and CIDR ranges that bypass the proxy.
    pub no_proxy: Option<String>,
    /// The STS endpoint for web identities, instead of Amazon's. It receives ServiceAccount tokens,
    /// so a custom resource must never be able to choose it.
    pub sts_endpoint: Option<String>,
}

impl Egress {
    pub const HTTPS_PROXY: &str = "HTTPS_PROXY";
    pub const NO_PROXY: &str = "NO_PROXY";
    pub const STS_ENDPOINT: &str = "DMQ_OPERATOR_STS_ENDPOINT";

    /// Returns the name and value of each environment variable that is set.
    pub fn variables(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let all = [
            (Self::HTTPS_PROXY, &self.https_proxy),
            (Self::NO_PROXY, &self.no_proxy),
            (Self::STS_ENDPOINT, &self.sts_endpoint),
        ];
        all.into_iter()
            .filter_map(|(name, value)| Some((name, value.as_deref()?)))
    }
}
