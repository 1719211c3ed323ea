//! The defaults of `spec.auth` and `spec.tls.clients`. They would lock out the clients of a quorum
//! that was created without them, so the owner of such a quorum must choose.

use dmq_api::rest::security::TlsMode;
use dmq_crd::{CertificateSource, DmqMetadataCluster, DmqMetadataClusterSpec, Port, TlsPort};
use k8s_openapi::api::core::v1::ConfigMap;

use super::create_once::SECURE_DEFAULTS;
use crate::observed::Security;

/// Whether a quorum gets the defaults, which its identity records. One that starts out insecure never
/// does. If the identity is lost, only a quorum that already runs with tokens and TLS gets them.
pub fn has_secure_defaults(
    spec: &DmqMetadataClusterSpec,
    identity: Option<&ConfigMap>,
    running: &Security,
) -> bool {
    if let Some(identity) = identity {
        let data = identity.data.as_ref();
        return data.is_some_and(|data| data.contains_key(SECURE_DEFAULTS));
    }
    let mut all = running.template.iter().chain(running.pods.values());
    !spec.insecure
        && all.all(|protection| protection.accounts && protection.clients != TlsMode::Disabled)
}

/// Fills in the omitted fields, unless the spec opts out.
pub fn apply_secure_defaults(spec: &mut DmqMetadataClusterSpec) {
    if !spec.insecure {
        spec.auth.get_or_insert_default();
        let tls = spec.tls.get_or_insert_default();
        tls.clients.get_or_insert_default();
    }
}

/// Returns why a spec, with its defaults applied, opens or cannot secure a port without saying so.
pub fn undeclared_openings(cluster: &DmqMetadataCluster, running: &Security) -> Vec<String> {
    let spec = &cluster.spec;
    if spec.insecure {
        return Vec::new();
    }
    let has_plaintext_listener = spec.kafka.as_ref().is_some_and(|kafka| !kafka.has_tls());
    let has_plaintext_peers = match spec.certificates(Port::Peers) {
        Some(tls) => tls.mode == CertificateSource::Disabled,
        // Without the field, a running quorum stays as it is.
        None => running.template.is_some() && !running.has_tls(TlsPort::Peers),
    };
    let problems = [
        (
            spec.auth.is_none(),
            "any client can read and change this quorum's metadata, and requiring tokens would lock \
             out its clients. Set spec.insecure to true to keep it open, or secure it as \
             docs/guides/secure-kubernetes.md describes",
        ),
        (
            spec.auth.as_ref().is_some_and(|auth| !auth.required),
            "spec.auth.required: false requires spec.insecure: true, because any client can then \
             read and change the metadata",
        ),
        (
            has_plaintext_peers,
            "without TLS between the nodes, anyone who reaches the peer port has full control. Set \
             spec.tls.peers.mode to SelfManaged, or spec.insecure to true",
        ),
        (
            cluster.dmq_java().is_some(),
            "spec.compat.dmqJava requires spec.insecure: true, because the Java brokers neither \
             authenticate nor use TLS",
        ),
        (
            has_plaintext_listener && spec.auth.as_ref().is_some_and(|auth| auth.required),
            "spec.kafka.tls.mode Disabled requires spec.insecure: true, because the listener would \
             bypass authentication",
        ),
    ];
    let found = problems.into_iter().filter(|(applies, _)| *applies);
    found.map(|(_, message)| message.to_owned()).collect()
}
