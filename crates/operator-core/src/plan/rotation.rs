//! Plans the rotation from the mounted certificate to the one its source provides. Replacing a CA
//! takes three steps: the nodes trust both CAs, switch to the new certificate, and drop the old CA.
//! Progress is derived from the Secrets and from what the nodes report.

use std::collections::BTreeSet;
use std::ops::Range;

use dmq_api::rest::security::{TlsMode, TlsResponse};
use dmq_crd::{CertificateSource, TlsPort, names};
use jiff::{SignedDuration, Timestamp};

use super::kafka;
use super::types::SecretChange;
use crate::observed::{Bundle, Certificate, Observed, OutlivingCertificate, PortSecrets, Source};

/// Maximum tolerated clock skew between two operator instances.
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_hours(2);
const REISSUE_INTERVAL_MIN: SignedDuration = SignedDuration::from_secs(10);

/// The next step for the Secrets of one port.
#[derive(Clone, Debug, PartialEq)]
pub enum Rotation {
    /// The Secrets are up to date.
    Done,
    /// Apply this change.
    Change(SecretChange),
    /// Wait for the node in this pod to load the previous change.
    WaitForPod(String),
    /// Give clients until this time to trust the new CA.
    WaitForClients(Timestamp),
    /// The certificate source is unusable for the given reason.
    Unusable(String),
}

/// Returns the next rotation step for one port.
pub fn rotation(observed: &Observed, port: TlsPort, secrets: &PortSecrets) -> Rotation {
    if port == TlsPort::Kafka {
        return kafka::rotation(observed, secrets);
    }
    let mounted = secrets.mounted.as_ref();
    let published = secrets
        .published
        .as_ref()
        .map(|(authorities, _)| authorities);
    if port == TlsPort::Clients
        && mounted.is_some_and(|mounted| Some(&mounted.authorities) != published)
    {
        return Rotation::Change(SecretChange::Publish);
    }
    // While TLS is being disabled, any valid certificate will do.
    let is_leaving = secrets.spec.mode == CertificateSource::Disabled;
    if is_leaving && mounted.is_some_and(|mounted| !is_urgent(&mounted.leaf, observed.now)) {
        return Rotation::Done;
    }
    if secrets.needs_request {
        return Rotation::Change(SecretChange::Request(port));
    }
    let (signer, authorities) = match &secrets.source {
        Source::Own(Some(own)) if !is_due(own, secrets.spec.authority_days, observed.now) => {
            (own, BTreeSet::from([own.fingerprint.clone()]))
        }
        Source::Own(_) => return Rotation::Change(SecretChange::CreateAuthority(port)),
        Source::Given(Ok(given)) => (&given.signer, given.authorities.clone()),
        Source::Given(Err(why)) => return Rotation::Unusable(why.clone()),
    };
    let issue = |authorities| Rotation::Change(SecretChange::Issue(port, authorities));
    let trust = |authorities| Rotation::Change(SecretChange::Trust(port, authorities));
    let Some(mounted) = mounted else {
        // Running nodes may still present a certificate signed by one of the published CAs.
        return issue(&authorities | &published.cloned().unwrap_or_default());
    };
    if !authorities.is_subset(&mounted.authorities) {
        return trust(&authorities | &mounted.authorities);
    }
    if needs_certificate(secrets, mounted, observed.now) {
        let wait =
            reason_to_wait(observed, port, secrets, mounted).filter(|_| *signer != mounted.signer);
        return wait.unwrap_or_else(|| issue(mounted.authorities.clone()));
    }
    if authorities != mounted.authorities {
        return pod_behind(observed, port, mounted, true).unwrap_or_else(|| trust(authorities));
    }
    Rotation::Done
}

/// Returns the time at which two thirds of a lifetime of `days` have elapsed.
pub fn renewal_time(certificate: &Certificate, days: i32) -> Timestamp {
    certificate.not_after - lifetime(days) / 3
}

/// Returns when a certificate that outlives its CA is first reissued. That is shortly after
/// cert-manager renews a CA of its own, which it does when a third of the lifetime is left.
pub fn reissue_time(ca_lifetime: &Range<Timestamp>) -> Timestamp {
    ca_lifetime.end - ca_lifetime.start.duration_until(ca_lifetime.end) / 10 * 3
}

/// Only a new certificate shows whether the issuer has a new CA. While it has none, the attempts
/// get more frequent up to the expiry, and back off after it.
pub(super) fn is_reissue_due(certificate: &OutlivingCertificate, now: Timestamp) -> bool {
    let (first, last) = (
        reissue_time(&certificate.ca_lifetime),
        certificate.attempted_at,
    );
    let interval = last.duration_until(certificate.ca_lifetime.end).abs() / 2;
    now >= first && (last < first || now.duration_since(last) >= interval.max(REISSUE_INTERVAL_MIN))
}

/// Whether pods can start with TLS on this port. TLS is never enabled with a stale certificate left
/// over from an earlier configuration.
pub(super) fn is_prepared(observed: &Observed, port: TlsPort, secrets: &PortSecrets) -> bool {
    secrets.mounted.is_some()
        && (observed.security.has_tls(port)
            || matches!(
                rotation(observed, port, secrets),
                Rotation::Done | Rotation::WaitForClients(_)
            ))
}

/// Returns the TLS state that a pod's node has loaded for a port. Returns `None` if the node did
/// not respond, and for the Kafka listener, which nodes do not report.
pub(super) fn loaded(observed: &Observed, ordinal: i32, port: TlsPort) -> Option<&TlsResponse> {
    let security = &observed.members.get(&ordinal)?.quorum.security;
    match port {
        TlsPort::Peers => Some(&security.peers),
        TlsPort::Clients => Some(&security.server),
        TlsPort::Kafka => None,
    }
}

/// Whether the node has loaded exactly this bundle, or has TLS disabled.
pub(super) fn is_current(loaded: &TlsResponse, mounted: &Bundle) -> bool {
    let authorities: BTreeSet<String> = loaded.authorities.iter().cloned().collect();
    loaded.mode == TlsMode::Disabled
        || (loaded.certificate.as_ref() == Some(&mounted.leaf.fingerprint)
            && authorities == mounted.authorities)
}

fn needs_certificate(secrets: &PortSecrets, mounted: &Bundle, now: Timestamp) -> bool {
    match &secrets.source {
        Source::Given(given) => given.as_ref().is_ok_and(|given| given.leaf != mounted.leaf),
        Source::Own(own) => {
            own.as_ref() != Some(&mounted.signer)
                || mounted.leaf.names != secrets.names
                || is_due(&mounted.leaf, secrets.spec.certificate_days, now)
        }
    }
}

/// Whether two thirds of the certificate's lifetime have elapsed, or the spec now requests a
/// shorter lifetime.
pub(super) fn is_due(certificate: &Certificate, days: i32, now: Timestamp) -> bool {
    now >= renewal_time(certificate, days)
        || now.duration_until(certificate.not_after) > lifetime(days) + MAX_CLOCK_SKEW
}

pub(super) fn is_urgent(certificate: &Certificate, now: Timestamp) -> bool {
    now >= urgent_time(certificate)
}

/// Returns the start of the last tenth of the lifetime. That counts as at most a day, and at least
/// as long as it takes to notice it and to update the pods' files.
pub(super) fn urgent_time(certificate: &Certificate) -> Timestamp {
    let tenth = certificate.not_before.duration_until(certificate.not_after) / 10;
    certificate.not_after - tenth.clamp(SignedDuration::from_mins(1), lifetime(1))
}

fn lifetime(days: i32) -> SignedDuration {
    SignedDuration::from_hours(24 * i64::from(days))
}

/// Returns what to wait for before switching to a certificate from a new CA. Neither a member that
/// is down nor a client may delay the switch until the old certificate expires.
fn reason_to_wait(
    observed: &Observed,
    port: TlsPort,
    secrets: &PortSecrets,
    mounted: &Bundle,
) -> Option<Rotation> {
    if observed.now >= mounted.lifetime().end {
        return None;
    }
    let latest = urgent_time(&mounted.leaf).min(urgent_time(&mounted.signer));
    let has_time = observed.now < latest;
    pod_behind(observed, port, mounted, has_time).or_else(|| notice(observed, secrets, latest))
}

/// Finds a pod that has not confirmed the mounted bundle. Pods that do not exist yet will start
/// with it.
fn pod_behind(
    observed: &Observed,
    port: TlsPort,
    mounted: &Bundle,
    counts_silent: bool,
) -> Option<Rotation> {
    let mut pods = observed.security.pods.iter();
    let (ordinal, _) = pods.find(|(ordinal, pod)| match loaded(observed, **ordinal, port) {
        Some(loaded) => !is_current(loaded, mounted),
        None => {
            counts_silent
                && pod.mode(port) != TlsMode::Disabled
                && !observed.members.contains_key(ordinal)
        }
    })?;
    Some(Rotation::WaitForPod(names::pod(
        observed.cluster.instance(),
        *ordinal,
    )))
}

/// Waits out the notice period, since clients cannot confirm that they trust a new CA. It ends at
/// `latest` if that is sooner.
fn notice(observed: &Observed, secrets: &PortSecrets, latest: Timestamp) -> Option<Rotation> {
    let (_, since) = secrets.published.as_ref()?;
    let seconds = observed.cluster.spec.client_tls()?.authority_notice_seconds;
    let end = since
        .checked_add(SignedDuration::from_secs(seconds.into()))
        .ok()?
        .min(latest);
    // The clients of a recreated resource are still there, although its StatefulSet is not.
    let has_clients = observed.security.has_tls(TlsPort::Clients)
        || (observed.stateful_set.is_none() && observed.is_recreated());
    (observed.now < end && has_clients).then_some(Rotation::WaitForClients(end))
}
