//! The protection that new pods start with. A node in plain text and a node that requires TLS cannot speak to each other. So every
//! way between the two leads through `permissive`, and leaves it only when all pods have arrived there (DESIGN 9.2).

use dmq_api::rest::security::TlsMode::{self, Disabled, Permissive, Required};
use dmq_crd::condition::CERTIFICATES_VALID;
use dmq_crd::{CertificateSource, Certificates, Port};

use super::rotation::is_prepared;
use super::upgrade;
use super::view::View;
use crate::observed::{Observed, Protection};

/// The first release with TLS.
const FIRST_WITH_TLS: (u64, u64, u64) = (0, 1, 0);

/// What the pod template should say now.
pub fn protection(observed: &Observed) -> Protection {
    let security = &observed.security;
    let has_file = security
        .accounts
        .as_ref()
        .is_some_and(|accounts| accounts.mounted.is_some());
    let mut present = security.template.iter().chain(security.pods.values());
    Protection {
        peers: next_mode(observed, Port::Peers),
        clients: next_mode(observed, Port::Clients),
        accounts: wanted(observed).accounts && (has_file || present.any(|one| one.accounts)),
    }
}

/// The spec of a port's certificate, with its defaults. `None`: the port has no TLS and gets none.
pub fn certificates(observed: &Observed, port: Port) -> Option<Certificates> {
    let has_tls = observed.security.has_tls(port);
    let spec = match observed.cluster.spec.certificates(port) {
        Some(spec) => spec.clone(),
        None if port == Port::Peers && (has_tls || starts_with_tls(observed)) => {
            Certificates::default()
        }
        None => Certificates {
            mode: CertificateSource::Disabled,
            ..Certificates::default()
        },
    };
    (has_tls || spec.mode != CertificateSource::Disabled).then_some(spec)
}

/// A pod whose release has no TLS.
pub fn pod_without_tls(observed: &Observed) -> Option<i32> {
    let mut members = observed.members.iter();
    members.find_map(|(ordinal, member)| member.quorum.security.is_none().then_some(*ordinal))
}

/// What the spec asks for in the end.
pub(super) fn wanted(observed: &Observed) -> Protection {
    let spec = &observed.cluster.spec;
    let takes_both = spec.client_tls().is_some_and(|tls| tls.allow_plaintext);
    let mode = |port| match observed.security.ports.get(&port) {
        None => present_mode(observed, port),
        Some(secrets) if secrets.spec.mode == CertificateSource::Disabled => Disabled,
        // The next release must be able to join these nodes.
        Some(_) if pod_without_tls(observed).is_some() => {
            present_mode(observed, port).min(Permissive)
        }
        Some(_) if port == Port::Clients && takes_both => Permissive,
        Some(_) => Required,
    };
    Protection {
        peers: mode(Port::Peers),
        clients: mode(Port::Clients),
        accounts: spec.auth.as_ref().is_some_and(|auth| auth.required),
    }
}

/// Without StatefulSet and pods: the quorum is new, or had TLS before they went.
fn starts_with_tls(observed: &Observed) -> bool {
    if observed.stateful_set.is_some() || !observed.pods.is_empty() {
        return false;
    }
    let view = View::new(observed);
    let release = upgrade::release_of_name(&view).and_then(upgrade::release);
    let status = observed.cluster.status.as_ref();
    let had_tls = status.is_some_and(|status| status.condition(CERTIFICATES_VALID).is_some());
    release.is_none_or(|release| release >= FIRST_WITH_TLS) && (had_tls || !view.had_leader())
}

fn next_mode(observed: &Observed, port: Port) -> TlsMode {
    let (present, wanted) = (present_mode(observed, port), wanted(observed).mode(port));
    let secrets = observed.security.ports.get(&port);
    let has_files = secrets.is_some_and(|secrets| is_prepared(observed, port, secrets));
    let set = observed.stateful_set.as_ref();
    let is_stopped = observed.pods.is_empty()
        && set.is_none_or(|set| set.replicas == 0 && set.target_revision().is_some());
    if present == wanted || (!has_files && wanted != Disabled) {
        present
    } else if is_stopped || (present == Permissive && all_pods_take(observed, port, wanted)) {
        wanted
    } else {
        Permissive
    }
}

/// The mode of the template. While the StatefulSet is being made again, a mode that all pods can speak with.
fn present_mode(observed: &Observed, port: Port) -> TlsMode {
    let security = &observed.security;
    let of_pods = security.pods.values().map(|pod| pod.mode(port));
    let of_pods = of_pods.reduce(|one, other| if one == other { one } else { Permissive });
    security
        .template
        .map(|template| template.mode(port))
        .or(of_pods)
        .unwrap_or_default()
}

/// Every pod can speak with a node in this mode, and Kubernetes makes no more pods from an earlier template.
fn all_pods_take(observed: &Observed, port: Port, mode: TlsMode) -> bool {
    let pods = &observed.security.pods;
    let is_complete = observed.stateful_set.as_ref().is_some_and(|set| {
        set.target_revision().is_some()
            && (0..set.replicas).all(|ordinal| pods.contains_key(&ordinal))
    });
    // Only its own answer tells that a node has TLS.
    let is_known = |ordinal| mode == Disabled || observed.members.contains_key(ordinal);
    is_complete
        && pods
            .iter()
            .all(|(ordinal, pod)| [Permissive, mode].contains(&pod.mode(port)) && is_known(ordinal))
}
