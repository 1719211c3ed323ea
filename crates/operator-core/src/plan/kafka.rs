//! Plans the certificates of the Kafka listener.
//!
//! A broker reads its key store and trust store only at startup, so its CA cannot be replaced the
//! way [`super::rotation`] does it. Instead, every CA stays trusted until it expires, and the nodes
//! present a certificate from the oldest CA for as long as they can, or until all brokers are known
//! to trust the new one. The CAs and their keys are in `<name>-kafka-trust`, so deleting that Secret
//! revokes all but the newest CA.

use std::collections::BTreeSet;

use dmq_crd::condition::BROKERS_ONLINE;
use dmq_crd::{CertificateSource, TlsPort};
use jiff::Timestamp;

use super::rotation::{Rotation, is_due, is_urgent, urgent_time};
use super::types::SecretChange;
use crate::brokers::EarlierVersions;
use crate::observed::{Bundle, Certificate, KafkaSecrets, Observed, PortSecrets, Source};

/// Returns the next step for the listener's Secrets. A CA is written to the nodes' Secret before
/// brokers get a certificate from it, but nothing confirms that the nodes have loaded it.
pub(super) fn rotation(observed: &Observed, secrets: &PortSecrets) -> Rotation {
    let (kafka, now) = (&observed.security.kafka, observed.now);
    if secrets.spec.mode == CertificateSource::Disabled {
        return Rotation::Done;
    }
    if secrets.needs_request {
        return Rotation::Change(SecretChange::Request(TlsPort::Kafka));
    }
    let (own, mut trusted) = match &secrets.source {
        Source::Own(Some(own)) if !is_due(own, secrets.spec.authority_days, now) => {
            (Some(own), BTreeSet::from([own.fingerprint.clone()]))
        }
        Source::Own(_) => return Rotation::Change(SecretChange::CreateAuthority(TlsPort::Kafka)),
        Source::Given(Ok(given)) => (None, given.authorities.clone()),
        Source::Given(Err(why)) => return Rotation::Unusable(why.clone()),
    };
    if let Some(given) = &kafka.given {
        trusted.extend(given.authorities.iter().cloned());
    }
    let unexpired = kafka.trusted.iter().filter(|(_, end)| now < **end);
    trusted.extend(unexpired.map(|(fingerprint, _)| fingerprint.clone()));
    let kept = kafka.signers.iter().filter(|kept| !is_urgent(kept, now));
    let signers = kept.chain(own.filter(|own| !kafka.signers.contains(own)));
    if !trusted.iter().eq(kafka.trusted.keys()) || !signers.clone().eq(&kafka.signers) {
        let signers = signers.map(|one| one.fingerprint.clone()).collect();
        return Rotation::Change(SecretChange::RecordKafkaTrust { trusted, signers });
    }
    let mounted = secrets.mounted.as_ref();
    let Some(mounted) = mounted.filter(|it| !needs_certificate(kafka, secrets, it, now)) else {
        return Rotation::Change(SecretChange::Issue(TlsPort::Kafka, trusted));
    };
    if mounted.authorities != trusted {
        return Rotation::Change(SecretChange::Trust(TlsPort::Kafka, trusted));
    }
    let is_published = kafka.published.as_ref().is_some_and(|published| {
        let is_latest = match &kafka.given {
            Some(given) => given.leaf == published.leaf,
            None => own == Some(&published.signer),
        };
        is_latest && published.authorities == trusted
    });
    if is_published {
        return Rotation::Done;
    }
    Rotation::Change(SecretChange::PublishKafka)
}

/// Whether the nodes should get a new certificate now.
fn needs_certificate(
    kafka: &KafkaSecrets,
    secrets: &PortSecrets,
    mounted: &Bundle,
    now: Timestamp,
) -> bool {
    let (signer, is_outdated) = match (kafka.signers.first(), &secrets.source) {
        (Some(signer), _) => (
            signer,
            *signer != mounted.signer
                || mounted.leaf.names != secrets.names
                || is_due(&mounted.leaf, secrets.spec.certificate_days, now),
        ),
        (None, Source::Given(Ok(given))) => (&given.signer, given.leaf != mounted.leaf),
        (None, _) => return false,
    };
    // Without the old CA's key, the mounted certificate is the last one that old brokers accept.
    let must_keep = *signer != mounted.signer
        && kafka.trusted.contains_key(&mounted.signer.fingerprint)
        && !kafka.trusted_by_brokers.contains(&signer.fingerprint)
        && !is_urgent(&mounted.leaf, now)
        && !is_urgent(&mounted.signer, now);
    is_outdated && !must_keep
}

/// During a CA rotation, returns the time by which brokers that started before it must have been
/// restarted.
pub fn broker_restart_deadline(observed: &Observed, secrets: &PortSecrets) -> Option<Timestamp> {
    let (kafka, mounted) = (&observed.security.kafka, secrets.mounted.as_ref()?);
    let newest: &Certificate = match &secrets.source {
        Source::Own(own) => own.as_ref()?,
        Source::Given(given) => &given.as_ref().ok()?.signer,
    };
    if *newest == mounted.signer || kafka.trusted_by_brokers.contains(&newest.fingerprint) {
        return None;
    }
    let ends = kafka.trusted.values().copied();
    let ends = ends.filter(|end| observed.now < *end);
    Some(ends.fold(switch_time(kafka, mounted), Timestamp::min))
}

/// Returns when the nodes stop presenting a certificate from their current CA, if there is another.
fn switch_time(kafka: &KafkaSecrets, mounted: &Bundle) -> Timestamp {
    let of_signer = urgent_time(&mounted.signer);
    if kafka.signers.contains(&mounted.signer) {
        return of_signer;
    }
    of_signer.min(urgent_time(&mounted.leaf))
}

/// Records that `next` is being published, unless a restart would gain the brokers nothing.
pub fn record_publication(observed: &Observed, next: &Bundle, earlier: &mut EarlierVersions) {
    let security = &observed.security;
    let Some(current) = &security.kafka.published else {
        // If the Secret was lost while brokers ran, nothing is known about what they have loaded.
        let status = observed.cluster.status.as_ref();
        if status.is_some_and(|it| it.condition(BROKERS_ONLINE).is_some()) {
            earlier.push(observed.now, None);
        }
        return;
    };
    let has_new_ca = !next.authorities.is_subset(&current.authorities);
    let expiry = current.lifetime().end;
    if has_new_ca || next.signer != current.signer || next.lifetime().end != expiry {
        earlier.push(observed.now, Some(expiry));
    }
    let mounted = security.ports.get(&TlsPort::Kafka);
    if has_new_ca && let Some(mounted) = mounted.and_then(|it| it.mounted.as_ref()) {
        let is_trusted = current.authorities.contains(&mounted.signer.fingerprint);
        let switch = is_trusted.then(|| switch_time(&security.kafka, mounted));
        earlier.end_by(switch.unwrap_or(observed.now));
    }
}

/// Whether the listener's Secret was written after the pod was created or last notified. Nodes do
/// not report which certificate the listener has loaded.
pub(super) fn may_have_earlier_files(observed: &Observed, ordinal: i32) -> bool {
    let security = &observed.security;
    let created = observed.pods.get(&ordinal).map(|pod| pod.created);
    let refreshed = security.notified_at.get(&ordinal).copied().max(created);
    let pod = security.pods.get(&ordinal);
    pod.is_some_and(|pod| pod.has_kafka_tls()) && refreshed < security.kafka.mounted_at
}
