//! Issues the certificate that Kafka brokers present to their clients, unless the user brings one.
//!
//! Clients read their trust store only once, so every renewal comes from the same CA.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use dmq_crd::names::{self, annotation, key};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, Secret};
use kube::Api;
use kube::api::ListParams;

use super::BrokerActor;
use super::secrets::FOREVER_DAYS;
use crate::brokers::ObservedBrokers;
use crate::certificates::listener::KeyStore;
use crate::certificates::{InSecret as _, Pair, issue_as, new_authority, pem_text};
use crate::error::ErrorContext as _;

/// Each renewal restarts the brokers.
const CERTIFICATE_DAYS: i32 = 365;
/// In [`annotation::KAFKA_CERTIFICATE_HOSTS`], the IP addresses of the Kubernetes nodes.
const NODES: &str = "{nodes}";
/// Keeps the certificate well below the 32 KiB to which Java limits a handshake message.
const NODES_MAX: u32 = 250;

impl BrokerActor<'_> {
    /// Returns the hosts in [`annotation::KAFKA_CERTIFICATE_HOSTS`].
    pub(super) fn certificate_hosts(&self) -> BTreeSet<String> {
        let hosts = self.cluster.request(annotation::KAFKA_CERTIFICATE_HOSTS);
        let hosts = hosts.unwrap_or_default().split(',').map(str::trim);
        hosts
            .filter(|host| !host.is_empty())
            .map(|host| host.replace("{namespace}", self.cluster.in_namespace()))
            .collect()
    }

    /// Creates the CA. `is_trusted` means that clients may know an earlier one.
    pub(super) async fn create_authority(&self, is_trusted: bool) -> Result<Secret, String> {
        let instance = self.cluster.instance();
        if is_trusted {
            return Err(format!(
                "it does not exist; restore it, or delete Secret {} to get a new CA, which no \
                 running client trusts",
                names::broker_tls(instance)
            ));
        }
        let ca = new_authority("Kafka brokers", FOREVER_DAYS, Timestamp::now());
        let ca = ca.map_err(|error| format!("failed to generate a CA: {error}"))?;
        let files = ca.with(&ca.certificate);
        let data = BTreeMap::from(files.map(|(name, text)| (name.to_owned(), text.to_owned())));
        let name = names::broker_authority(instance);
        let created = self.create_secret(&name, data).await;
        created.map_err(|error| error.to_string())?;
        Ok(secret_with(files))
    }

    /// Returns the certificate that the brokers should have, which is `current` until that is due.
    pub(super) async fn issue_certificate(
        &self,
        authority: &Secret,
        current: Option<&KeyStore>,
        observed: &ObservedBrokers,
        now: Timestamp,
    ) -> Result<KeyStore, String> {
        let ca = Pair::of(authority)?;
        let trusted = pem_text(authority, key::AUTHORITIES).unwrap_or(ca.certificate.clone());
        let mut hosts = self.certificate_hosts();
        let covers_nodes = hosts.remove(NODES);
        if covers_nodes {
            let statuses = observed.pods.iter().filter_map(|pod| pod.status.as_ref());
            hosts.extend(statuses.filter_map(|status| status.host_ip.clone()));
        }
        let kept = current.and_then(|store| store.with_authorities(&trusted));
        if let Some(kept) = kept.filter(|store| !store.is_due(&hosts, now)) {
            return Ok(kept);
        }
        // A new Kubernetes node restarts nothing until a broker runs there. All are included now,
        // because the restarts may move the brokers.
        if covers_nodes {
            hosts.extend(self.node_addresses().await?);
        }
        let pair = issue_as(&ca, "kafka", &hosts, CERTIFICATE_DAYS, now);
        let pair =
            pair.map_err(|error| format!("failed to issue a certificate with it: {error}"))?;
        let issued = KeyStore::parse(&secret_with(pair.with(&trusted)))?;
        // Otherwise every reconcile would issue another one, and restart the brokers.
        if issued.with_authorities(&trusted).is_none() {
            return Err("tls.crt must be a CA that is in ca.crt, and match tls.key".to_owned());
        }
        if issued.is_due(&hosts, now) {
            let key = annotation::KAFKA_CERTIFICATE_HOSTS;
            return Err(format!("the annotation {key} has an invalid host"));
        }
        Ok(issued)
    }

    async fn node_addresses(&self) -> Result<Vec<String>, String> {
        let api = Api::<Node>::all(self.client.clone());
        let nodes = api.list(&ListParams::default().limit(NODES_MAX)).await;
        let nodes = nodes.doing("listing Kubernetes nodes");
        let nodes = nodes.map_err(|error| error.to_string())?;
        // A restart onto a node that is left out would cause another renewal, and more restarts.
        if nodes
            .metadata
            .continue_
            .as_ref()
            .is_some_and(|it| !it.is_empty())
        {
            return Err(format!(
                "a certificate cannot cover more than {NODES_MAX} Kubernetes nodes; set the \
                 chart's external.host"
            ));
        }
        let nodes = nodes.into_iter();
        let addresses = nodes.filter_map(|node| node.status?.addresses).flatten();
        let addresses = addresses.filter(|entry| entry.type_.ends_with("IP"));
        Ok(addresses.map(|entry| entry.address).collect())
    }
}

fn secret_with(files: [(&str, &str); 3]) -> Secret {
    let entry =
        |(name, text): (&str, &str)| (name.to_owned(), k8s_openapi::ByteString(text.into()));
    Secret {
        data: Some(files.map(entry).into()),
        ..Secret::default()
    }
}
