//! What a pod shows about its Kafka broker.

use dmq_crd::names::{annotation, label};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodCondition};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;

/// Kubernetes' annotation for the main container of a pod. The default is the first.
const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";
/// A container that has crashed again after this many restarts is not expected to recover.
const RESTARTS_MAX: i32 = 2;

pub fn quorum(pod: &Pod) -> Option<&str> {
    pod.labels().get(label::BROKER_OF).map(String::as_str)
}

/// Returns `None` if the annotation is not a number, or if it is missing and the pod has no ordinal.
pub fn broker_id(pod: &Pod) -> Option<u32> {
    let number = |text: Option<&String>| text.map_or(Some(0), |it| it.trim().parse::<u32>().ok());
    let base = pod.annotations().get(annotation::BROKER_ID_BASE);
    let ordinal = pod.labels().get(label::POD_INDEX);
    base.or(ordinal)?;
    number(base)?.checked_add(number(ordinal)?)
}

/// The value must be exact, because the budget selects on it.
pub fn has_opted_in(pod: &Pod) -> bool {
    (pod.labels().get(label::SAFE_STOP)).is_some_and(|it| it == "true")
}

pub fn is_terminating(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_some()
}

pub fn condition<'a>(pod: &'a Pod, type_: &str) -> Option<&'a PodCondition> {
    let all = pod.status.as_ref()?.conditions.as_ref()?;
    all.iter().find(|it| it.type_ == type_)
}

pub fn is_true(pod: &Pod, type_: &str) -> bool {
    condition(pod, type_).is_some_and(|it| it.status == "True")
}

/// Returns `None` unless the broker's container is running.
pub fn started_at(pod: &Pod) -> Option<&Time> {
    let running = container(pod)?.state.as_ref()?.running.as_ref()?;
    running.started_at.as_ref()
}

/// Whether the broker's container has never started, or is waiting to, as in a crash loop.
pub(super) fn cannot_start(pod: &Pod) -> bool {
    let state = container(pod).and_then(|it| it.state.as_ref());
    state.is_none_or(|it| it.waiting.is_some())
}

pub(super) fn is_crash_looping(pod: &Pod) -> bool {
    let init = (pod.status.iter()).flat_map(|it| it.init_container_statuses.iter().flatten());
    let mut containers = init.chain(container(pod));
    containers.any(|it| !it.ready && it.restart_count >= RESTARTS_MAX)
}

/// Returns the protocol of a listener, if the pod is one of the `dmq-kafka` chart's and has it.
pub(super) fn listener_protocol<'a>(pod: &'a Pod, listener: &str) -> Option<&'a str> {
    let mut lines = pod
        .annotations()
        .get(annotation::SERVER_PROPERTIES)?
        .lines();
    let map = lines.find_map(|line| line.strip_prefix("listener.security.protocol.map="))?;
    let mut entries = map.split(',').filter_map(|entry| entry.split_once(':'));
    entries.find_map(|(name, protocol)| (name == listener).then_some(protocol))
}

pub fn mounts(pod: &Pod, secret: &str) -> bool {
    let mut volumes = pod.spec.iter().flat_map(|it| it.volumes.iter().flatten());
    volumes.any(|volume| {
        let direct = volume
            .secret
            .iter()
            .filter_map(|it| it.secret_name.as_ref());
        let sources = (volume.projected.iter()).flat_map(|it| it.sources.iter().flatten());
        let projected = sources.filter_map(|it| Some(&it.secret.as_ref()?.name));
        direct.chain(projected).any(|name| name == secret)
    })
}

pub(super) fn container(pod: &Pod) -> Option<&ContainerStatus> {
    let containers = &pod.spec.as_ref()?.containers;
    let named = pod.annotations().get(DEFAULT_CONTAINER);
    let main = containers.iter().find(|it| Some(&it.name) == named);
    let main = main.or(containers.first())?;
    let statuses = pod.status.as_ref()?.container_statuses.as_ref()?;
    statuses.iter().find(|it| it.name == main.name)
}
