//! Summarises the Secrets that keep running Kafka brokers connected.

use dmq_crd::{CertificateSource, DmqMetadataCluster, TlsPort, names};

use super::Observation;
use super::security::changed_at;
use crate::certificates::brokers::{given_bundle, published_bundle};
use crate::certificates::{expiries, signers};
use crate::observed::{KafkaSecrets, PortSecrets, Source};

/// Returns the name of the Secret in which cert-manager or the user provides the brokers'
/// certificate.
pub fn broker_source_name(cluster: &DmqMetadataCluster) -> Option<String> {
    let kafka = cluster.spec.kafka.as_ref()?;
    match kafka.tls.mode {
        CertificateSource::Secrets => Some(kafka.broker_secret_ref.as_ref()?.name.clone()),
        CertificateSource::CertManager => Some(names::kafka_broker_issued(cluster.instance())),
        CertificateSource::SelfManaged | CertificateSource::Disabled => None,
    }
}

/// Summarises the Secrets, and marks the port's source as unusable if the brokers' certificate is.
pub(super) fn summarise(observation: &Observation, port: &mut PortSecrets) -> KafkaSecrets {
    let (secrets, cluster) = (&observation.secrets, &observation.state.cluster);
    let name = cluster.instance();
    let given = broker_source_name(cluster).map(|from| {
        let common_name = names::kafka_broker(name);
        let usable = |secret| given_bundle(secret, &common_name, observation.state.now);
        let given = secrets.get(&from).and_then(usable);
        given.map_err(|why| format!("spec.kafka: Secret {from}: {why}"))
    });
    if let (Some(Err(why)), Source::Given(Ok(_))) = (&given, &port.source) {
        port.source = Source::Given(Err(why.clone()));
    }
    let trust = secrets.get(&names::kafka_trust(name)).ok();
    let published = secrets.get(&names::kafka(name)).ok();
    let mounted = secrets.get(&TlsPort::Kafka.mounted_name(name)).ok();
    let signers = trust.map_or_default(signers);
    KafkaSecrets {
        trusted: trust.map_or_default(expiries),
        signers: signers.into_iter().map(|(signer, _)| signer).collect(),
        given: given.and_then(Result::ok),
        published: published.and_then(published_bundle),
        mounted_at: mounted.and_then(changed_at),
        ..KafkaSecrets::default()
    }
}

#[cfg(test)]
mod tests;
