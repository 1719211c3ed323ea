//! TLS and accounts in the children: the Secrets, what a pod gets of them, and the names in the certificates.
//!
//! All pods have one template and mount the same Secrets. So one certificate names all nodes that the quorum can have.

use std::collections::{BTreeMap, BTreeSet};

use dmq_api::rest::security::TlsMode;
use dmq_crd::names::{self, key};
use dmq_crd::{Certificates, DmqMetadataCluster, Port};
use dmq_settings::{Setting, table};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{EnvVar, Secret, Volume, VolumeMount};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::json;

use super::child::Child;
use super::effective;
use super::meta::Desired;
use super::volumes::{mount_read_only, secret};

/// The largest quorum.
const NODES_MAX: i32 = 7;
/// Volume of `auth.file`.
const ACCOUNTS: &str = "accounts";

/// The name by which the operator checks the REST certificate. It calls pods by their addresses, which no certificate has.
pub fn service_host(cluster: &DmqMetadataCluster) -> String {
    format!("{}.{}.svc", cluster.instance(), cluster.in_namespace())
}

impl Desired<'_> {
    /// A Secret that is deleted with the object.
    pub fn secret(&self, name: String, data: &[(&str, &str)]) -> Secret {
        let entry =
            |(key, text): &(&str, &str)| ((*key).to_owned(), ByteString(text.as_bytes().to_vec()));
        Secret {
            metadata: self.meta(name),
            type_: Some("Opaque".to_owned()),
            data: Some(data.iter().map(entry).collect::<BTreeMap<_, _>>()),
            ..Secret::default()
        }
    }

    /// The names that a certificate of any source must have.
    pub fn needed_names(&self, port: Port) -> BTreeSet<String> {
        let ordinals = 0..NODES_MAX;
        match port {
            Port::Peers => ordinals
                .map(|ordinal| {
                    format!("dmq://{}/node/{}", self.cluster_id, names::node_id(ordinal))
                })
                .collect(),
            Port::Clients => ordinals
                .map(|ordinal| effective::host(self.cluster, self.settings, ordinal))
                .chain([service_host(self.cluster)])
                .collect(),
        }
    }

    /// The names of a certificate that the operator makes or asks for.
    pub fn certificate_names(&self, port: Port) -> BTreeSet<String> {
        let mut all = self.needed_names(Port::Peers);
        if port == Port::Peers {
            return all;
        }
        let (namespace, domain) = (
            self.namespace(),
            effective::cluster_domain(self.cluster, self.settings),
        );
        for service in [
            self.name().to_owned(),
            names::controller_service(self.name()),
        ] {
            all.extend([
                format!("{service}.{namespace}"),
                format!("{service}.{namespace}.svc"),
                format!("{service}.{namespace}.svc.{domain}"),
                service,
            ]);
        }
        all.extend(self.needed_names(Port::Clients));
        all.extend(
            self.cluster
                .spec
                .client_tls()
                .into_iter()
                .flat_map(|tls| tls.dns_names.clone()),
        );
        all
    }

    /// The Certificate for cert-manager, which renews it after two thirds of its life.
    pub fn certificate_request(&self, port: Port, spec: &Certificates) -> Child {
        let name = names::issued(self.name(), port);
        let all = self.certificate_names(port).into_iter();
        let (uris, hosts): (Vec<_>, Vec<_>) = all.partition(|name| name.contains(':'));
        let mut wanted = json!({
            "secretName": name, "issuerRef": spec.issuer_ref, "uris": uris,
            "duration": format!("{}h0m0s", 24 * spec.certificate_days),
            "usages": ["digital signature", "server auth", "client auth"],
            "privateKey": {"algorithm": "ECDSA", "size": 256, "rotationPolicy": "Always"},
        });
        if !hosts.is_empty() {
            wanted["dnsNames"] = hosts.into();
        }
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(
            "cert-manager.io",
            "v1",
            "Certificate",
        ));
        let mut metadata = self.meta(name.clone());
        // cert-manager adds defaults to the spec, so this tells whether the live one is current.
        metadata.annotations =
            Some([(super::marked::APPLIED.to_owned(), super::digest(&wanted))].into());
        let body = json!({"apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata, "spec": wanted});
        Child {
            resource,
            name,
            body,
        }
    }

    /// The Secrets that a pod mounts for its protection.
    pub(super) fn protection_volumes(&self) -> Vec<(Volume, VolumeMount)> {
        let ports = Port::ALL
            .into_iter()
            .filter(|port| self.protection.mode(*port) != TlsMode::Disabled);
        let ports = ports.map(|port| (volume(port), names::mounted_certificate(self.name(), port)));
        let accounts = self
            .protection
            .accounts
            .then(|| (ACCOUNTS.to_owned(), names::mounted_accounts(self.name())));
        let all = ports.chain(accounts);
        all.map(|(volume, name)| {
            (
                secret(&volume, name, &[]),
                mount_read_only(&volume, &folder(&volume)),
            )
        })
        .collect()
    }

    /// TLS between the nodes is a default, so a release without it must still start. Such a release ignores these variables.
    pub(super) fn protection_variables(&self) -> Vec<EnvVar> {
        let variable = |(setting, value): (Setting, String)| EnvVar {
            name: setting.environment_variable(),
            value: Some(value),
            value_from: None,
        };
        self.tls_settings(Port::Peers)
            .into_iter()
            .map(variable)
            .collect()
    }

    /// A release that cannot protect REST must not serve it. Such a release refuses these flags.
    pub(super) fn protection_flags(&self) -> Vec<String> {
        let mut settings = self.tls_settings(Port::Clients);
        if self.protection.accounts {
            settings.push((
                table::AUTH_FILE,
                format!("{}/{}", folder(ACCOUNTS), key::ACCOUNTS),
            ));
        }
        settings
            .iter()
            .map(|(setting, value)| format!("--{setting}={value}"))
            .collect()
    }

    fn tls_settings(&self, port: Port) -> Vec<(Setting, String)> {
        let mode = self.protection.mode(port);
        if mode == TlsMode::Disabled {
            return Vec::new();
        }
        let settings = match port {
            Port::Peers => [
                table::TLS_PEERS_MODE,
                table::TLS_PEERS_CERTIFICATE_FILE,
                table::TLS_PEERS_KEY_FILE,
                table::TLS_PEERS_CA_FILE,
            ],
            Port::Clients => [
                table::TLS_SERVER_MODE,
                table::TLS_SERVER_CERTIFICATE_FILE,
                table::TLS_SERVER_KEY_FILE,
                table::TLS_SERVER_CA_FILE,
            ],
        };
        let file = |key| format!("{}/{key}", folder(&volume(port)));
        let values = [
            mode.as_str().to_owned(),
            file(key::CERTIFICATE),
            file(key::PRIVATE_KEY),
            file(key::AUTHORITIES),
        ];
        settings.into_iter().zip(values).collect()
    }

    /// `appProtocol` of a port. A service mesh must not take TLS for HTTP.
    pub(super) fn protocol(&self, port: Port) -> &'static str {
        match (port, self.protection.mode(port)) {
            (Port::Peers, TlsMode::Disabled) => "kubernetes.io/h2c",
            (Port::Clients, TlsMode::Disabled) => "http",
            (Port::Clients, TlsMode::Required) => "https",
            _ => "tcp",
        }
    }
}

fn volume(port: Port) -> String {
    format!("tls-{port}")
}

fn folder(volume: &str) -> String {
    format!("/etc/dmq-{volume}")
}
