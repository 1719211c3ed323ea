//! Reads the Secrets that brokers mount, and writes those of the `dmq-kafka` chart.

use std::collections::BTreeMap;

use dmq_api::rest::security::fingerprint;
use dmq_crd::names::{self, annotation, key};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::api::PostParams;
use kube::{Resource as _, ResourceExt as _};

use super::BrokerActor;
use crate::act::create::random_token;
use crate::brokers::{
    BrokerSecrets, ClientCertificate, EarlierVersions, ListenerCertificate, ObservedBrokers, pod,
};
use crate::certificates::brokers::published_bundle;
use crate::certificates::listener::KeyStore;
use crate::certificates::{issue, new_authority, value};
use crate::error::{Error, ErrorContext as _};

/// The keys of the Secret in [`annotation::KAFKA_PASSWORDS`].
const USERS: [&str; 2] = ["admin", BROKER_USER];
const BROKER_USER: &str = "broker";
/// Long enough to notice a change, and too short to confirm a guess of the password.
const CHECKSUM_DIGITS: usize = 4;
/// Like the brokers' password, their certificate for each other does not expire in practice, so that
/// no unattended renewal can stop replication. Nor does the CA that their clients trust.
pub(super) const FOREVER_DAYS: i32 = 100 * 365;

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

    pub(super) async fn create_secret(
        &self,
        name: &str,
        data: BTreeMap<String, String>,
    ) -> Result<(), Error> {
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

    /// Returns what a broker gets if it starts now.
    pub(crate) async fn load_secrets(
        &self,
        observed: &ObservedBrokers,
    ) -> Result<BrokerSecrets, Error> {
        let mut secrets = BrokerSecrets {
            client: self.client_certificate().await?,
            credentials: self.credentials().await?,
            listener: None,
        };
        if let Some(source) = self.cluster.request(annotation::KAFKA_CERTIFICATE) {
            let copied = self.copy_certificate(source, observed, Timestamp::now());
            secrets.listener = Some(copied.await?);
        }
        Ok(secrets)
    }

    async fn client_certificate(&self) -> Result<Option<ClientCertificate>, Error> {
        let name = names::kafka(self.cluster.instance());
        let secret = self.read_secret(&name).await?;
        Ok(secret.and_then(|secret| {
            Some(ClientCertificate {
                bundle: published_bundle(&secret)?,
                earlier: EarlierVersions::of(&secret.metadata),
                secret: name,
            })
        }))
    }

    /// Returns a checksum of the password and the CA with which the chart's brokers log in to each
    /// other.
    async fn credentials(&self) -> Result<Option<String>, Error> {
        let Some(passwords) = self.cluster.request(annotation::KAFKA_PASSWORDS) else {
            return Ok(None);
        };
        let replication = names::replication_tls(self.cluster.instance());
        let replication = (self.cluster.request(annotation::KAFKA_REPLICATION_DOMAIN))
            .map(|_| (replication.as_str(), key::AUTHORITIES));
        let mut contents = Vec::new();
        for (name, key) in [(passwords, BROKER_USER)].into_iter().chain(replication) {
            if let Some(secret) = self.read_secret(name).await? {
                contents.extend(value(&secret, key).unwrap_or_default().trim_ascii());
            }
        }
        let digest = fingerprint(&contents);
        Ok(Some(digest.chars().rev().take(CHECKSUM_DIGITS).collect()))
    }

    /// Updates the brokers' copy of the Secret `source`, unless that is invalid. If `source` is
    /// [`names::broker_authority`], the brokers get a certificate from that CA instead.
    pub(super) async fn copy_certificate(
        &self,
        source: &str,
        observed: &ObservedBrokers,
        now: Timestamp,
    ) -> Result<ListenerCertificate, Error> {
        let name = names::broker_tls(self.cluster.instance());
        let given = self.read_secret(source).await?;
        let copy = self.read_secret(&name).await?;
        let current = copy.as_ref().and_then(|it| KeyStore::parse(it).ok());
        let recorded = |key: &str| copy.as_ref()?.annotations().get(key);
        let earlier = copy.as_ref().map(|it| EarlierVersions::of(&it.metadata));
        let state = ListenerCertificate {
            source: source.to_owned(),
            rejection: None,
            copy: current.as_ref().map(KeyStore::for_clients),
            earlier: earlier.unwrap_or_default(),
            is_from_other_source: recorded(annotation::KAFKA_CERTIFICATE)
                .is_some_and(|it| it != source),
        };
        let is_issued = source == names::broker_authority(self.cluster.instance());
        let update = async {
            let mut store = if is_issued {
                let is_trusted = copy.is_some() && !state.is_from_other_source;
                let authority = match given {
                    Some(authority) => authority,
                    None => self.create_authority(is_trusted).await?,
                };
                (self.issue_certificate(&authority, current.as_ref(), observed, now)).await?
            } else {
                KeyStore::parse(&given.ok_or("it does not exist")?)?
            };
            store.inherit_authorities(current.as_ref());
            let mut next = state.clone();
            if current.as_ref() == Some(&store) && !state.is_from_other_source {
                return Ok(next);
            }
            let hosts = self.certificate_hosts();
            let hosts: Vec<&str> = hosts.iter().map(String::as_str).collect();
            store.check_replaces(current.as_ref(), &hosts, now)?;
            let needs_restarts = match &current {
                Some(current) => store.supersedes(current),
                // A broker may have loaded the user's Secret itself, but an issued one only from here.
                None => observed.pods.iter().any(|it| {
                    pod::started_at(it).is_some() && (!is_issued || pod::mounts(it, &name))
                }),
            };
            if needs_restarts {
                (next.earlier).push(now, state.copy.as_ref().map(|it| it.not_after));
            }
            next.copy = Some(store.for_clients());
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
        state.earlier.write_to(&mut secret.metadata);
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
    let ca = new_authority("Kafka replication", FOREVER_DAYS, now)?;
    let hosts = [domain.to_owned(), format!("*.{domain}")];
    let pair = issue(&ca, &hosts.into(), FOREVER_DAYS, now)?;
    Ok(BTreeMap::from([
        (key::KEYSTORE.to_owned(), pair.key + &pair.certificate),
        (key::AUTHORITIES.to_owned(), ca.certificate),
    ]))
}
