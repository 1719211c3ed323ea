//! Generic access to Kubernetes resources, shared by the controllers of quorums, backups and
//! monitoring.

use kube::core::{NamespaceResourceScope, PartialObjectMeta};
use kube::runtime::controller::Controller;
use kube::runtime::reflector;
use kube::runtime::watcher::{self, watcher};
use kube::runtime::{PredicateConfig, WatchStreamExt as _, predicates};
use kube::{Api, Client, Resource};

/// Objects of one namespace, or of all.
pub(crate) fn api<K>(client: &Client, namespace: Option<&str>) -> Api<K>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
{
    match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}

/// Whether Kubernetes serves a kind of ours.
pub(crate) async fn is_served<K>(client: &Client) -> Result<bool, kube::Error>
where
    K: Resource<DynamicType = ()>,
{
    let version = K::api_version(&());
    let plural = K::plural(&());
    match client.list_api_group_resources(&version).await {
        Ok(found) => Ok(found
            .resources
            .iter()
            .any(|resource| resource.name == plural)),
        Err(kube::Error::Api(status)) if status.is_not_found() => Ok(false),
        Err(error) => Err(error),
    }
}

/// A controller whose passes begin when the spec of an object changes. A pass writes the status, which must not begin the next one.
pub(crate) fn controller<K>(
    client: &Client,
    namespace: Option<&str>,
) -> Controller<PartialObjectMeta<K>>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    K: Clone + std::fmt::Debug + Send + Sync + 'static,
{
    let objects: Api<PartialObjectMeta<K>> = api(client, namespace);
    let (store, writer) = reflector::store();
    let objects = watcher(objects, watcher::Config::default())
        .default_backoff()
        .reflect(writer)
        .applied_objects()
        .predicate_filter(predicates::generation, PredicateConfig::default());
    Controller::for_stream(objects, store)
}
