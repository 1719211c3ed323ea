//! Publishes the Kubernetes Events shown by `kubectl describe`.

use dmq_crd::{DmqMetadataCluster, Reason};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::core::ObjectMeta;
use kube::core::error_boundary::InvalidObject;
use kube::runtime::events::{Event, EventType, Recorder};
use kube::{Resource, ResourceExt};

use crate::context::Context;
use crate::error::{Error, kubernetes};
use crate::key::Key;
use crate::report::{EventNote, NOTE_MAX, cut};

/// Maximum length of an Event's `action` field, in bytes.
const ACTION_MAX: usize = 128;

/// Publishes Events. Failures are only logged, because nothing depends on them.
pub(crate) async fn publish(context: &Context, cluster: &DmqMetadataCluster, notes: &[EventNote]) {
    for note in notes {
        let pod = note.pod.as_ref().map(|pod| ObjectReference {
            api_version: Some("v1".to_owned()),
            kind: Some("Pod".to_owned()),
            namespace: cluster.namespace(),
            name: Some(pod.clone()),
            ..ObjectReference::default()
        });
        let type_ = if note.is_warning {
            EventType::Warning
        } else {
            EventType::Normal
        };
        let event = event(type_, &note.reason, &note.note, pod);
        send(&context.recorder, &event, &cluster.object_ref(&())).await;
    }
}

/// Publishes a `ReconcileFailed` Event, unless the error is a conflict.
pub(crate) async fn failed(context: &Context, cluster: &DmqMetadataCluster, error: &Error) {
    if error.is_conflict() {
        return;
    }
    let event = event(
        EventType::Warning,
        &Reason::ReconcileFailed,
        &error.to_string(),
        None,
    );
    send(&context.recorder, &event, &cluster.object_ref(&())).await;
}

/// Warns that another operator manages the custom resource.
pub(crate) async fn another_operator(context: &Context, cluster: &DmqMetadataCluster, other: &str) {
    let us = &context.release;
    let note = format!(
        "This resource is managed by {other}, so {us} is ignoring it. Uninstall one of the \
         operators, or have them watch different namespaces"
    );
    let key = Key::of(cluster);
    let (namespace, name) = (key.namespace.as_str(), key.name.as_str());
    tracing::warn!(
        namespace,
        name,
        other,
        "resource is managed by another operator"
    );
    let event = event(
        EventType::Warning,
        &Reason::AnotherOperatorActs,
        &note,
        None,
    );
    send(&context.recorder, &event, &cluster.object_ref(&())).await;
}

/// Warns that a custom resource could not be deserialised.
pub(crate) async fn unreadable(context: &Context, invalid: &InvalidObject) {
    let note = format!("Failed to parse the resource: {}", invalid.error);
    let event = event(EventType::Warning, &Reason::InvalidSpec, &note, None);
    send(&context.recorder, &event, &reference(&invalid.metadata)).await;
}

fn reference(meta: &ObjectMeta) -> ObjectReference {
    ObjectReference {
        api_version: Some(DmqMetadataCluster::api_version(&()).into_owned()),
        kind: Some(DmqMetadataCluster::kind(&()).into_owned()),
        namespace: meta.namespace.clone(),
        name: meta.name.clone(),
        uid: meta.uid.clone(),
        ..ObjectReference::default()
    }
}

/// Builds an Event. The recorder merges Events with the same action and reason and keeps only the
/// first note, so the note doubles as the action.
pub(crate) fn event(
    type_: EventType,
    reason: &Reason,
    note: &str,
    secondary: Option<ObjectReference>,
) -> Event {
    Event {
        type_,
        reason: reason.to_string(),
        note: Some(cut(note, NOTE_MAX)),
        action: cut(note, ACTION_MAX),
        secondary,
    }
}

pub(crate) async fn send(recorder: &Recorder, event: &Event, regarding: &ObjectReference) {
    if let Err(error) = recorder.publish(event, regarding).await {
        let (reason, note) = (event.reason.as_str(), event.note.as_deref());
        let error = kubernetes(&error);
        tracing::warn!(error, reason, note, "failed to publish Event");
    }
}
