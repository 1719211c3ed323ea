//! Builds the Services: for peers, for any ready node, for the controller and for Kafka brokers.

use std::collections::BTreeMap;

use dmq_crd::names::{self, MANAGEMENT_PORT, annotation, label};
use dmq_crd::{ServiceType, TlsPort};
use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::meta::Desired;
use super::node::{CONTROLLER, KAFKA, MANAGEMENT, RAFT, REST};

impl Desired<'_> {
    /// Builds the headless `<name>-raft` Service. It publishes pods before they are Ready, because
    /// peers must find each other to become Ready.
    pub(super) fn raft_service(&self) -> Service {
        let settings = &self.cluster.spec.service;
        let mut ports = vec![
            port(RAFT, settings.raft_port, self.protocol(TlsPort::Peers)),
            port(REST, settings.rest_port, self.protocol(TlsPort::Clients)),
            port(MANAGEMENT, MANAGEMENT_PORT, "http"),
        ];
        ports.extend(self.kafka_port());
        Service {
            metadata: self.meta(names::raft_service(self.name())),
            spec: Some(ServiceSpec {
                type_: Some("ClusterIP".to_owned()),
                cluster_ip: Some("None".to_owned()),
                publish_not_ready_addresses: Some(true),
                selector: Some(self.selector()),
                ports: Some(ports),
                ..ServiceSpec::default()
            }),
            status: None,
        }
    }

    /// Builds the `<name>-kafka` Service, through which brokers ask any ready node for the leader.
    /// They then connect to the leader's pod by name, so the Service is never exposed outside the
    /// Kubernetes cluster.
    pub(super) fn kafka_service(&self) -> Option<Service> {
        let port = self.kafka_port()?;
        Some(Service {
            metadata: self.meta(names::kafka(self.name())),
            spec: Some(ServiceSpec {
                type_: Some("ClusterIP".to_owned()),
                publish_not_ready_addresses: Some(false),
                selector: Some(self.selector()),
                ports: Some(vec![port]),
                ..ServiceSpec::default()
            }),
            status: None,
        })
    }

    fn kafka_port(&self) -> Option<ServicePort> {
        let kafka = self.cluster.spec.kafka.as_ref()?;
        Some(port(KAFKA, kafka.port, self.protocol(TlsPort::Kafka)))
    }

    /// Builds the `<name>` Service, which routes to any ready node. It suits readers and clients
    /// that follow redirects.
    pub(super) fn client_service(&self) -> Service {
        let meta = self.service_meta(self.name().to_owned());
        self.rest_service(meta, self.selector(), REST)
    }

    /// Builds the `<name>-controller` Service. It normally routes to any ready node, which forwards
    /// requests to the controller, so it keeps working while the operator is down. If some nodes
    /// cannot forward, it selects the pod that the operator labelled as controller, even if that
    /// pod is not Ready, because the controller still accepts writes.
    pub(super) fn controller_service(&self) -> Service {
        let mut meta = self.service_meta(names::controller_service(self.name()));
        if self.all_forward {
            let port = self.cluster.spec.service.controller_port().to_string();
            let annotations = meta.annotations.get_or_insert_default();
            annotations.insert(annotation::CONTROLLER_PORT.to_owned(), port);
            return self.rest_service(meta, self.selector(), CONTROLLER);
        }
        let mut selector = self.selector();
        selector.insert(label::CONTROLLER.to_owned(), "true".to_owned());
        let mut service = self.rest_service(meta, selector, REST);
        if let Some(spec) = &mut service.spec {
            spec.publish_not_ready_addresses = Some(true);
        }
        service
    }

    /// Builds a Service that exposes the REST port number, whichever container port it targets.
    fn rest_service(
        &self,
        metadata: ObjectMeta,
        selector: BTreeMap<String, String>,
        target: &str,
    ) -> Service {
        let settings = &self.cluster.spec.service;
        Service {
            metadata,
            spec: Some(ServiceSpec {
                type_: Some(type_name(settings.type_).to_owned()),
                publish_not_ready_addresses: Some(false),
                selector: Some(selector),
                ports: Some(vec![ServicePort {
                    target_port: Some(IntOrString::String(target.to_owned())),
                    ..port(REST, settings.rest_port, self.protocol(TlsPort::Clients))
                }]),
                ..ServiceSpec::default()
            }),
            status: None,
        }
    }

    fn service_meta(&self, name: String) -> ObjectMeta {
        let mut annotations = self.cluster.spec.service.annotations.clone();
        annotations.remove(annotation::CONTROLLER_PORT);
        ObjectMeta {
            annotations: Some(annotations).filter(|all| !all.is_empty()),
            ..self.meta(name)
        }
    }
}

fn type_name(type_: ServiceType) -> &'static str {
    match type_ {
        ServiceType::ClusterIp => "ClusterIP",
        ServiceType::NodePort => "NodePort",
        ServiceType::LoadBalancer => "LoadBalancer",
    }
}

fn port(name: &str, number: u16, protocol: &str) -> ServicePort {
    ServicePort {
        name: Some(name.to_owned()),
        port: i32::from(number),
        target_port: Some(IntOrString::String(name.to_owned())),
        protocol: Some("TCP".to_owned()),
        app_protocol: Some(protocol.to_owned()),
        ..ServicePort::default()
    }
}
