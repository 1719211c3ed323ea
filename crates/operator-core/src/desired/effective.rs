//! Spec values with defaults applied.

use std::sync::LazyLock;

use dmq_crd::{DmqMetadataCluster, Sidecar, StorageRequest, StoreKind, names};

use crate::settings::Settings;
use crate::version::release;

/// Returns the store type. The API server requires exactly one; a resource that predates that rule
/// gets the default here and is reported by [`super::validation`].
pub(super) fn store(cluster: &DmqMetadataCluster) -> StoreKind<'_> {
    static DEFAULT: LazyLock<Sidecar> = LazyLock::new(Sidecar::default);
    let kind = cluster.spec.store.kind();
    kind.unwrap_or_else(|| StoreKind::Sidecar(&DEFAULT))
}

/// Returns the database volume, or `None` if the database is external.
pub(super) fn storage(cluster: &DmqMetadataCluster) -> Option<&StorageRequest> {
    store(cluster).volume()
}

/// Returns the version that the nodes should run.
pub fn version<'a>(cluster: &'a DmqMetadataCluster, settings: &'a Settings) -> &'a str {
    cluster.spec.version.as_deref().unwrap_or(&settings.version)
}

/// Returns the version in the image name: either `spec.version` or a tag that parses as a release.
pub(crate) fn version_of_image<'a>(
    cluster: &'a DmqMetadataCluster,
    settings: &'a Settings,
) -> Option<&'a str> {
    let image = &cluster.spec.image;
    match (&image.digest, &image.tag) {
        (Some(_), _) => None,
        (None, Some(tag)) => {
            let tag = tag.trim_start_matches(['v', 'V']);
            release(tag).map(|_| tag)
        }
        (None, None) => Some(version(cluster, settings)),
    }
}

/// Returns the node image. A digest takes precedence over a tag, and a tag over the version.
pub fn image(cluster: &DmqMetadataCluster, settings: &Settings) -> String {
    let image = &cluster.spec.image;
    let repository = image.repository.as_deref();
    let repository = repository.unwrap_or(&settings.image_repository);
    match (&image.digest, &image.tag) {
        (Some(digest), _) => format!("{repository}@{digest}"),
        (None, Some(tag)) => format!("{repository}:{tag}"),
        (None, None) => format!("{repository}:{}", version(cluster, settings)),
    }
}

/// Returns the DNS domain of the Kubernetes cluster.
pub fn cluster_domain<'a>(cluster: &'a DmqMetadataCluster, settings: &'a Settings) -> &'a str {
    let own = cluster.spec.cluster_domain.as_deref();
    own.unwrap_or(&settings.cluster_domain)
}

/// Returns the cluster ID for a new quorum: `spec.clusterId`, or else the resource's UID as 22
/// characters of URL-safe base64. When restoring without `spec.clusterId` it returns an empty
/// string, because the ID comes from the backup.
pub fn cluster_id(cluster: &DmqMetadataCluster) -> String {
    if let Some(id) = &cluster.spec.cluster_id {
        return id.clone();
    }
    if cluster.restore_from().is_some() {
        return String::new();
    }
    let uid = cluster.object_uid();
    match uid.parse::<uuid::Uuid>() {
        Ok(uuid) => base64_of(uuid.as_u128()),
        // Kubernetes does not guarantee that a UID is a UUID. Fall back to the characters that are
        // valid in a cluster ID.
        Err(_) => uid
            .chars()
            .filter(|c| c.is_ascii_alphanumeric() || "-_".contains(*c))
            .take(64)
            .collect(),
    }
}

/// Encodes 128 bits as unpadded base64url (RFC 4648, section 5): 21 six-bit digits, plus one for
/// the last two bits.
fn base64_of(bits: u128) -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let digit = |six: u128| char::from(DIGITS[usize::try_from(six & 63).unwrap_or_default()]);
    let whole = (0..21).map(|place| digit(bits >> (122 - 6 * place)));
    whole.chain([digit((bits & 3) << 4)]).collect()
}

/// Returns the hostname at which peers and clients reach a pod.
pub(super) fn host(cluster: &DmqMetadataCluster, settings: &Settings, ordinal: i32) -> String {
    let (name, namespace) = (cluster.instance(), cluster.in_namespace());
    format!(
        "{}.{}.{namespace}.svc.{}",
        names::pod(name, ordinal),
        names::raft_service(name),
        cluster_domain(cluster, settings)
    )
}

/// Returns a node's in-cluster REST URL, which is also the URL it advertises to clients.
pub fn rest_url(cluster: &DmqMetadataCluster, settings: &Settings, ordinal: i32) -> String {
    let host = host(cluster, settings, ordinal);
    format!("http://{host}:{}", cluster.spec.service.rest_port)
}
