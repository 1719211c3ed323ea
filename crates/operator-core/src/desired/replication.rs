//! The default replication factor of a new Kafka cluster. With Kafka's own default of 1, a topic
//! loses its records with one disk.

use dmq_crd::DmqMetadataCluster;
use dmq_settings::Setting;
use dmq_settings::table::{KAFKA_INITIAL_REPLICATION_FACTOR as FACTOR, KAFKA_PORT};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, PodSpec};

use super::create_once::DEFAULT_REPLICATION;
use super::meta::Desired;

const DEFAULT_FACTOR: &str = "3";

/// Whether a quorum gets the default. A Kafka cluster that existed before does not, because it may
/// have fewer brokers. That includes one that is restored or imported.
///
/// The identity records the decision for a new quorum. An older quorum gets the default together
/// with its Kafka listener, and its pods then record that.
pub fn has_default_replication(
    cluster: &DmqMetadataCluster,
    identity: Option<&ConfigMap>,
    set: Option<&StatefulSet>,
    pods: &[Pod],
) -> bool {
    let recorded = identity.and_then(|identity| identity.data.as_ref());
    if recorded.is_some_and(|data| data.contains_key(DEFAULT_REPLICATION)) {
        return true;
    }
    let template = set.and_then(|set| set.spec.as_ref()?.template.spec.as_ref());
    let is_new = match template.or_else(|| pods.first()?.spec.as_ref()) {
        Some(pod) => {
            value(pod, &KAFKA_PORT).is_none() || value(pod, &FACTOR) == Some(DEFAULT_FACTOR)
        }
        None => identity.is_none(),
    };
    is_new && cluster.restore_from().is_none()
}

fn value<'a>(pod: &'a PodSpec, setting: &Setting) -> Option<&'a str> {
    let name = setting.environment_variable();
    let containers = pod.containers.iter();
    let mut variables = containers.flat_map(|container| container.env.iter().flatten());
    variables
        .find(|variable| variable.name == name)?
        .value
        .as_deref()
}

impl Desired<'_> {
    /// Returns the default, if the quorum has it and `spec.config` does not replace it.
    pub(super) fn default_replication_factor(&self) -> Option<&'static str> {
        let is_given = self.cluster.spec.config.contains_key(FACTOR.path);
        (self.defaults.replication && !is_given).then_some(DEFAULT_FACTOR)
    }
}
