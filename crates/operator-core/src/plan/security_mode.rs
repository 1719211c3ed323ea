//! Chooses the TLS and authentication settings for new pods. A plaintext node cannot talk to a node
//! that requires TLS, so every transition between the two goes through `permissive`, and continues
//! only once all pods have reached that mode.

use dmq_api::rest::security::TlsMode::{self, Disabled, Permissive, Required};
use dmq_crd::condition::CERTIFICATES_VALID;
use dmq_crd::{CertificateSource, Certificates, TlsPort};

use super::rotation::is_prepared;
use super::view::View;
use crate::observed::{Observed, Protection};

/// Returns the security settings that the pod template should have now.
pub fn protection(observed: &Observed) -> Protection {
    let security = &observed.security;
    let has_file = security
        .accounts
        .as_ref()
        .is_some_and(|accounts| accounts.mounted.is_some());
    let mut current = security.template.iter().chain(security.pods.values());
    Protection {
        peers: next_mode(observed, TlsPort::Peers),
        clients: next_mode(observed, TlsPort::Clients),
        accounts: wanted(observed).accounts && (has_file || current.any(|one| one.accounts)),
        kafka: next_kafka_mode(observed),
    }
}

/// Returns the certificate spec for a port, with defaults applied. Returns `None` if TLS is neither
/// enabled nor requested on that port.
pub fn certificates(observed: &Observed, port: TlsPort) -> Option<Certificates> {
    let has_tls = observed.security.has_tls(port);
    let spec = match port.certificates(&observed.cluster.spec) {
        Some(spec) => spec.clone(),
        None if port == TlsPort::Peers && (has_tls || starts_with_tls(observed)) => {
            Certificates::default()
        }
        None => Certificates {
            mode: CertificateSource::Disabled,
            ..Certificates::default()
        },
    };
    (has_tls || spec.mode != CertificateSource::Disabled).then_some(spec)
}

/// Returns the security settings that the quorum should converge to.
pub(super) fn wanted(observed: &Observed) -> Protection {
    let spec = &observed.cluster.spec;
    let accepts_both = spec.client_tls().is_some_and(|tls| tls.allow_plaintext);
    let mode = |port| match observed.security.ports.get(&port) {
        None => current_mode(observed, port),
        Some(secrets) if secrets.spec.mode == CertificateSource::Disabled => Disabled,
        Some(_) if port == TlsPort::Clients && accepts_both => Permissive,
        Some(_) => Required,
    };
    let kafka = spec.kafka.as_ref();
    Protection {
        peers: mode(TlsPort::Peers),
        clients: mode(TlsPort::Clients),
        accounts: spec.auth.as_ref().is_some_and(|auth| auth.required),
        kafka: kafka.map(|kafka| if kafka.has_tls() { Required } else { Disabled }),
    }
}

/// Whether peer TLS is on by default. This requires that there is no StatefulSet and no pod, and
/// that the quorum is either new or used TLS before they were deleted.
fn starts_with_tls(observed: &Observed) -> bool {
    if observed.stateful_set.is_some() || !observed.pods.is_empty() {
        return false;
    }
    let view = View::new(observed);
    let status = observed.cluster.status.as_ref();
    let had_tls = status.is_some_and(|status| status.condition(CERTIFICATES_VALID).is_some());
    had_tls || !view.had_leader()
}

fn next_mode(observed: &Observed, port: TlsPort) -> TlsMode {
    let (current, wanted) = (current_mode(observed, port), wanted(observed).mode(port));
    let secrets = observed.security.ports.get(&port);
    let has_files = secrets.is_some_and(|secrets| is_prepared(observed, port, secrets));
    let set = observed.stateful_set.as_ref();
    let is_stopped = observed.pods.is_empty()
        && set.is_none_or(|set| set.replicas == 0 && set.target_revision().is_some());
    if current == wanted || (!has_files && wanted != Disabled) {
        current
    } else if is_stopped || (current == Permissive && all_pods_accept(observed, port, wanted)) {
        wanted
    } else {
        Permissive
    }
}

/// Nodes do not connect to each other's Kafka listener, so it needs no `permissive` stage. It only
/// waits for its certificate.
fn next_kafka_mode(observed: &Observed) -> Option<TlsMode> {
    let (security, port) = (&observed.security, TlsPort::Kafka);
    let secrets = security.ports.get(&port);
    let has_files = secrets.is_some_and(|secrets| is_prepared(observed, port, secrets));
    let wanted = wanted(observed).kafka;
    wanted.filter(|mode| *mode == Disabled || has_files || security.has_tls(port))
}

/// Returns the template's mode or, while the StatefulSet is being recreated, a mode compatible with
/// all pods.
fn current_mode(observed: &Observed, port: TlsPort) -> TlsMode {
    let security = &observed.security;
    let of_pods = security.pods.values().map(|pod| pod.mode(port));
    let of_pods = of_pods.reduce(|one, other| if one == other { one } else { Permissive });
    security
        .template
        .map(|template| template.mode(port))
        .or(of_pods)
        .unwrap_or_default()
}

/// Whether every pod can talk to a node in `mode`, and Kubernetes has stopped creating pods from
/// older templates.
fn all_pods_accept(observed: &Observed, port: TlsPort, mode: TlsMode) -> bool {
    let pods = &observed.security.pods;
    let is_complete = observed.stateful_set.as_ref().is_some_and(|set| {
        set.target_revision().is_some()
            && (0..set.replicas).all(|ordinal| pods.contains_key(&ordinal))
    });
    // Only a node's own response proves that it has loaded its certificate.
    let is_known = |ordinal| mode == Disabled || observed.members.contains_key(ordinal);
    is_complete
        && pods
            .iter()
            .all(|(ordinal, pod)| [Permissive, mode].contains(&pod.mode(port)) && is_known(ordinal))
}
