//! Writes the Secrets that the brokers of the `dmq-kafka` chart mount.

use std::collections::BTreeMap;

use dmq_crd::names::{self, annotation, key};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::api::PostParams;
use kube::{Resource as _, ResourceExt as _};

use super::BrokerActor;
use crate::act::create::random_token;
use crate::brokers::{ListenerCertificate, ObservedBrokers, pod};
use crate::certificates::listener::KeyStore;
use crate::certificates::{issue, new_authority};
use crate::error::{Error, ErrorContext as _};

/// The keys of the Secret in [`annotation::KAFKA_PASSWORDS`].
const USERS: [&str; 2] = ["admin", "broker"];
/// Like the brokers' password, their certificate for each other does not expire in practice, so that
/// no unattended renewal can stop replication.
const REPLICATION_DAYS: i32 = 100 * 365;

impl BrokerActor<'_> {
    /// Creates those that are missing. They have no owner, because the brokers and the credentials
    /// in the quorum outlive the custom resource.
    pub(super) async fn generate_secrets(&self) -> Result<(), Error> {
        if let Some(name) = self.cluster.request(annotation::KAFKA_PASSWORDS) {
            let passwords = USERS.map(|user| (user.to_owned(), random_token()));
            self.create_secret(name, passwords.into()).await?;
        }
        if let Some(domain) = self.cluster.request(annotation::KAFKA_REPLICATION_DOMAIN) {
            let name = names::replication_tls(self.cluster.instance());
            let files = replication_files(domain).map_err(|why| {
                Error::Unusable(format!("failed to generate Secret {name}: {why}"))
            })?;
            self.create_secret(&name, files).await?;
        }
        Ok(())
    }

    async fn create_secret(&self, name: &str, data: BTreeMap<String, String>) -> Result<(), Error> {
        let api = self.api::<Secret>();
        let found = api.get_metadata_opt(name).await;
        if found.doing(format!("reading Secret {name}"))?.is_some() {
            return Ok(());
        }
        let mut secret = Secret {
            string_data: Some(data),
            ..Secret::default()
        };
        secret.metadata.name = Some(name.to_owned());
        let created = api.create(&PostParams::default(), &secret).await;
        created.map(drop).doing(format!("creating Secret {name}"))
    }

    /// Updates the brokers' copy of the Secret `source`, unless that is invalid.
    pub(crate) async fn copy_certificate(
        &self,
        source: &str,
        observed: &ObservedBrokers,
    ) -> Result<ListenerCertificate, Error> {
        let name = names::broker_tls(self.cluster.instance());
        let given = self.read_secret(source).await?;
        let copy = self.read_secret(&name).await?;
        let current = copy.as_ref().and_then(|it| KeyStore::parse(it).ok());
        let recorded = |key: &str| copy.as_ref()?.annotations().get(key);
        let time = |key| recorded(key)?.parse().ok();
        let state = ListenerCertificate {
            source: source.to_owned(),
            rejection: None,
            copy: current.as_ref().map(|it| it.leaf.clone()),
            renewed_at: time(annotation::CHANGED_AT),
            previous_expiry: time(annotation::PREVIOUS_EXPIRY),
            is_from_other_source: recorded(annotation::KAFKA_CERTIFICATE)
                .is_some_and(|it| it != source),
        };
        let update = async {
            let mut store = KeyStore::parse(&given.ok_or("it does not exist")?)?;
            store.inherit_authorities(current.as_ref());
            let mut next = state.clone();
            if current.as_ref() == Some(&store) && !state.is_from_other_source {
                return Ok(next);
            }
            // Kubernetes records when a pod was created in whole seconds.
            let now = Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default();
            let hosts = self.cluster.request(annotation::KAFKA_CERTIFICATE_HOSTS);
            let hosts: Vec<&str> = hosts
                .unwrap_or_default()
                .split(',')
                .map(str::trim)
                .collect();
            store.check_replaces(current.as_ref(), &hosts, now)?;
            let needs_restarts = match &current {
                Some(current) => !store.has_chain_of(current),
                None => observed.pods.iter().any(|it| pod::started_at(it).is_some()),
            };
            if needs_restarts {
                next.renewed_at = Some(now);
                next.previous_expiry = state.expiry(observed);
            }
            next.copy = Some(store.leaf.clone());
            next.is_from_other_source = false;
            self.write_copy(copy, &store, &next).await.map(|()| next)
        };
        let updated = update.await;
        Ok(updated.unwrap_or_else(|why| ListenerCertificate {
            rejection: Some(why),
            ..state
        }))
    }

    async fn write_copy(
        &self,
        live: Option<Secret>,
        store: &KeyStore,
        state: &ListenerCertificate,
    ) -> Result<(), String> {
        let name = names::broker_tls(self.cluster.instance());
        let exists = live.is_some();
        let mut secret = live.unwrap_or_default();
        let annotations = secret.annotations_mut();
        let marker = annotations.insert(
            annotation::KAFKA_CERTIFICATE.to_owned(),
            state.source.clone(),
        );
        if exists && marker.is_none() {
            return Err(format!(
                "its copy would overwrite the unrelated Secret {name}"
            ));
        }
        for (key, time) in [
            (annotation::CHANGED_AT, state.renewed_at),
            (annotation::PREVIOUS_EXPIRY, state.previous_expiry),
        ] {
            annotations.extend(time.map(|it| (key.to_owned(), it.to_string())));
        }
        secret.metadata.name = Some(name.clone());
        secret.metadata.owner_references = self.cluster.owner_ref(&()).map(|it| vec![it]);
        secret.string_data = Some(store.files());
        let api = self.api::<Secret>();
        let written = if exists {
            api.replace(&name, &PostParams::default(), &secret).await
        } else {
            api.create(&PostParams::default(), &secret).await
        };
        let written = written.doing(format!("writing Secret {name}"));
        written.map(drop).map_err(|error| error.to_string())
    }

    async fn read_secret(&self, name: &str) -> Result<Option<Secret>, Error> {
        let found = self.api::<Secret>().get_opt(name).await;
        found.doing(format!("reading Secret {name}"))
    }
}

/// The CA's key is discarded, so the brokers trust no other certificate.
fn replication_files(domain: &str) -> Result<BTreeMap<String, String>, rcgen::Error> {
    let now = Timestamp::now();
    let ca = new_authority("Kafka replication", REPLICATION_DAYS, now)?;
    let hosts = [domain.to_owned(), format!("*.{domain}")];
    let pair = issue(&ca, &hosts.into(), REPLICATION_DAYS, now)?;
    Ok(BTreeMap::from([
        (key::KEYSTORE.to_owned(), pair.key + &pair.certificate),
        (key::AUTHORITIES.to_owned(), ca.certificate),
    ]))
}
