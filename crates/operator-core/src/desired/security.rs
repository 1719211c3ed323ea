//! TLS and authentication: the Secrets, how pods mount them, and the names in the certificates.
//!
//! All pods share one template and mount the same Secrets, so a single certificate covers every
//! node that the quorum could have.

use std::collections::{BTreeMap, BTreeSet};

use dmq_api::rest::security::TlsMode;
use dmq_crd::names::{self, key, label};
use dmq_crd::{Certificates, DmqMetadataCluster, KeyType, TlsPort};
use dmq_settings::{Setting, table};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{EnvVar, Secret, Volume, VolumeMount};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Value, json};

use super::manifest::OwnedResource;
use super::meta::Desired;
use super::volumes::{mount_read_only, secret};
use super::{broker_connection, effective};

/// Maximum quorum size.
const NODES_MAX: i32 = 7;
/// Maximum length of an X.509 common name.
const COMMON_NAME_MAX: usize = 64;
/// Volume that holds `auth.file`.
const ACCOUNTS: &str = "accounts";

/// Returns the hostname against which the operator verifies the REST certificate. The operator
/// connects to pod IPs, which are not in any certificate.
pub fn service_host(cluster: &DmqMetadataCluster) -> String {
    format!("{}.{}.svc", cluster.instance(), cluster.in_namespace())
}

impl Desired<'_> {
    /// Builds a Secret that follows the retention policy, so that clients can keep their tokens and
    /// CAs for as long as the quorum's data exists.
    pub fn secret(&self, name: String, data: &[(&str, &str)]) -> Secret {
        let entry =
            |(key, text): &(&str, &str)| ((*key).to_owned(), ByteString(text.as_bytes().to_vec()));
        Secret {
            metadata: self.kept_meta(name),
            type_: Some("Opaque".to_owned()),
            data: Some(data.iter().map(entry).collect::<BTreeMap<_, _>>()),
            ..Secret::default()
        }
    }

    /// Returns the SANs that a certificate must have, regardless of its source.
    pub fn needed_names(&self, port: TlsPort) -> BTreeSet<String> {
        let ordinals = 0..NODES_MAX;
        match port {
            TlsPort::Peers => ordinals
                .map(|ordinal| {
                    format!("dmq://{}/node/{}", self.cluster_id, names::node_id(ordinal))
                })
                .collect(),
            TlsPort::Clients => ordinals
                .map(|ordinal| effective::host(self.cluster, self.settings, ordinal))
                .chain([service_host(self.cluster)])
                .collect(),
            TlsPort::Kafka => ordinals
                .map(|ordinal| effective::host(self.cluster, self.settings, ordinal))
                .chain([self.kafka_host()])
                .collect(),
        }
    }

    /// Returns the SANs for a certificate that the operator issues or requests.
    pub fn certificate_names(&self, port: TlsPort) -> BTreeSet<String> {
        let mut all = self.needed_names(port);
        let services = match port {
            TlsPort::Peers => Vec::new(),
            TlsPort::Clients => {
                let tls = self.cluster.spec.client_tls();
                all.extend(tls.into_iter().flat_map(|tls| tls.dns_names.clone()));
                all.extend(self.needed_names(TlsPort::Peers));
                vec![
                    self.name().to_owned(),
                    names::controller_service(self.name()),
                ]
            }
            TlsPort::Kafka => vec![names::kafka(self.name())],
        };
        let (namespace, domain) = (
            self.namespace(),
            effective::cluster_domain(self.cluster, self.settings),
        );
        for service in services {
            all.extend([
                format!("{service}.{namespace}"),
                format!("{service}.{namespace}.svc"),
                format!("{service}.{namespace}.svc.{domain}"),
                service,
            ]);
        }
        all
    }

    /// Builds a port's cert-manager Certificates: one for the nodes, followed by one for the
    /// brokers if it is the Kafka listener.
    pub fn certificate_requests(&self, port: TlsPort, spec: &Certificates) -> Vec<OwnedResource> {
        let mut all = vec![self.certificate_request(port, spec)];
        if port == TlsPort::Kafka {
            let name = names::kafka_broker_issued(self.name());
            let mut wanted = request(&name, spec, spec.authority_days);
            wanted["commonName"] = names::kafka_broker(self.name()).into();
            wanted["usages"] = json!(["digital signature", "client auth"]);
            // Changing the format would make cert-manager issue a new key.
            wanted["privateKey"]["encoding"] = "PKCS8".into();
            all.push(self.certificate(name, wanted));
        }
        all
    }

    /// Builds the nodes' cert-manager Certificate, which cert-manager renews after two thirds of
    /// its lifetime.
    pub(super) fn certificate_request(&self, port: TlsPort, spec: &Certificates) -> OwnedResource {
        let name = port.issued_name(self.name());
        let all = self.certificate_names(port).into_iter();
        let (uris, hosts): (Vec<_>, Vec<_>) = all.partition(|name| name.contains(':'));
        let mut wanted = request(&name, spec, spec.certificate_days);
        let common_name = self.common_name(port, spec);
        if !common_name.is_empty() {
            wanted["commonName"] = common_name.into();
        }
        for (field, names) in [("uris", uris), ("dnsNames", hosts)] {
            if !names.is_empty() {
                wanted[field] = names.into();
            }
        }
        self.certificate(name, wanted)
    }

    fn certificate(&self, name: String, mut wanted: Value) -> OwnedResource {
        // The Secret outlives its Certificate, so it must match the selector for cleaning up.
        wanted["secretTemplate"] = json!({"labels": {label::CLUSTER: self.name()}});
        let resource = certificate_resource();
        let mut metadata = self.meta(name.clone());
        // cert-manager adds defaults to the spec, so use a digest to tell whether the live
        // Certificate is up to date.
        metadata.annotations =
            Some([(super::digest::APPLIED.to_owned(), super::digest(&wanted))].into());
        let body = json!({"apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata, "spec": wanted});
        OwnedResource {
            resource,
            name,
            body,
        }
    }

    /// Nodes ignore the common name, but some issuers reject a request without a subject.
    fn common_name(&self, port: TlsPort, spec: &Certificates) -> String {
        let service = match port {
            TlsPort::Peers | TlsPort::Clients => self.name().to_owned(),
            TlsPort::Kafka => names::kafka(self.name()),
        };
        let host = format!("{service}.{}.svc", self.namespace());
        match &spec.common_name {
            Some(given) => given.clone(),
            None if host.len() <= COMMON_NAME_MAX => host,
            None => service,
        }
    }

    /// Returns the Secret volumes for TLS and authentication.
    pub(super) fn protection_volumes(&self) -> Vec<(Volume, VolumeMount)> {
        let ports = TlsPort::ALL
            .into_iter()
            .filter(|port| self.protection.mode(*port) != TlsMode::Disabled);
        let ports = ports.map(|port| (volume(port), port.mounted_name(self.name())));
        let accounts = self
            .protection
            .accounts
            .then(|| (ACCOUNTS.to_owned(), names::mounted_accounts(self.name())));
        let all = ports.chain(accounts);
        all.map(|(volume, name)| {
            (
                secret(&volume, name, &[]),
                mount_read_only(&volume, &mount_dir(&volume)),
            )
        })
        .chain(
            self.kafka_listener()
                .and(broker_connection::volume(self.cluster)),
        )
        .chain(self.kafka_secret_volumes())
        .collect()
    }

    /// Returns the settings for peer TLS, the Kafka listener and open ports as environment
    /// variables. Releases that predate them must still start, and they ignore unknown variables.
    pub(super) fn protection_variables(&self) -> Vec<EnvVar> {
        let variable = |(setting, value): (Setting, String)| EnvVar {
            name: setting.environment_variable(),
            // Kubernetes expands `$(NAME)` in values, so escape `$` as `$$`.
            value: Some(value.replace('$', "$$")),
            value_from: None,
        };
        let insecure = (table::INSECURE, true.to_string());
        self.tls_settings(TlsPort::Peers)
            .into_iter()
            .chain(self.kafka_settings())
            .chain(self.has_open_port().then_some(insecure))
            .map(variable)
            .collect()
    }

    /// Whether new pods admit a client without credentials, as they may also do while TLS or
    /// accounts are being rolled out.
    fn has_open_port(&self) -> bool {
        !self.protection.accounts
            || self.protection.peers != TlsMode::Required
            || self.protection.kafka == Some(TlsMode::Disabled)
            || self.cluster.dmq_java().is_some()
    }

    /// Returns the REST TLS and authentication settings as flags. Releases that predate them reject
    /// unknown flags, and so fail to start instead of serving an unprotected API.
    pub(super) fn protection_flags(&self) -> Vec<String> {
        let mut settings = self.tls_settings(TlsPort::Clients);
        if self.protection.accounts {
            settings.push((
                table::AUTH_FILE,
                format!("{}/{}", mount_dir(ACCOUNTS), key::ACCOUNTS),
            ));
        }
        settings
            .iter()
            .map(|(setting, value)| format!("--{setting}={value}"))
            .collect()
    }

    pub(super) fn tls_settings(&self, port: TlsPort) -> Vec<(Setting, String)> {
        let mode = self.protection.mode(port);
        if mode == TlsMode::Disabled {
            return Vec::new();
        }
        let settings = match port {
            TlsPort::Peers => [
                table::TLS_PEERS_MODE,
                table::TLS_PEERS_CERTIFICATE_FILE,
                table::TLS_PEERS_KEY_FILE,
                table::TLS_PEERS_CA_FILE,
            ],
            TlsPort::Clients => [
                table::TLS_SERVER_MODE,
                table::TLS_SERVER_CERTIFICATE_FILE,
                table::TLS_SERVER_KEY_FILE,
                table::TLS_SERVER_CA_FILE,
            ],
            TlsPort::Kafka => [
                table::TLS_KAFKA_MODE,
                table::TLS_KAFKA_CERTIFICATE_FILE,
                table::TLS_KAFKA_KEY_FILE,
                table::TLS_KAFKA_CA_FILE,
            ],
        };
        let file = |key| format!("{}/{key}", mount_dir(&volume(port)));
        let values = [
            mode.as_str().to_owned(),
            file(key::CERTIFICATE),
            file(key::PRIVATE_KEY),
            file(key::AUTHORITIES),
        ];
        settings.into_iter().zip(values).collect()
    }

    /// Returns the port's `appProtocol`, so that a service mesh does not treat TLS traffic as HTTP.
    pub(super) fn protocol(&self, port: TlsPort) -> &'static str {
        match (port, self.protection.mode(port)) {
            (TlsPort::Peers, TlsMode::Disabled) => "kubernetes.io/h2c",
            (TlsPort::Clients, TlsMode::Disabled) => "http",
            (TlsPort::Clients, TlsMode::Required) => "https",
            _ => "tcp",
        }
    }
}

pub fn certificate_resource() -> ApiResource {
    let kind = GroupVersionKind::gvk("cert-manager.io", "v1", "Certificate");
    ApiResource::from_gvk(&kind)
}

/// Returns the fields that the specs of all cert-manager Certificates have.
fn request(name: &str, spec: &Certificates, days: i32) -> Value {
    let (algorithm, size) = match spec.key_type {
        None | Some(KeyType::Ecdsa) => ("ECDSA", 256),
        Some(KeyType::Rsa2048) => ("RSA", 2048),
        Some(KeyType::Rsa3072) => ("RSA", 3072),
        Some(KeyType::Rsa4096) => ("RSA", 4096),
    };
    json!({
        "secretName": name, "issuerRef": spec.issuer_ref,
        "duration": format!("{}h0m0s", 24 * days),
        "usages": ["digital signature", "server auth", "client auth"],
        "privateKey": {"algorithm": algorithm, "size": size, "rotationPolicy": "Always"},
    })
}

fn volume(port: TlsPort) -> String {
    format!("tls-{port}")
}

fn mount_dir(volume: &str) -> String {
    format!("/etc/dmq-{volume}")
}
