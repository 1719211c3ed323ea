//! Reads from the Kubernetes API in two rounds: first by name and label, then the resources that
//! those results reference.

use std::collections::BTreeMap;

use dmq_crd::names::{self, APP, label};
use dmq_crd::{DmqMetadataCluster, DmqMetadataClusterSpec};
use futures::future::{join_all, try_join_all};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret};
use k8s_openapi::api::events::v1::Event;
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::{DynamicObject, ListParams};
use kube::core::{ApiResource, NamespaceResourceScope, PartialObjectMeta};
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;

use super::events::{Causes, EventQueries};
use super::owned_resources::{OwnedResources, instance, listed_kinds};
use super::secrets::wanted;
use crate::access::Token;
use crate::desired::OwnedResource;
use crate::error::{Error, ErrorContext as _, kubernetes};
use crate::key::Key;
use crate::observed::Claim;
use crate::plan;
use crate::resources::secret_problem;

/// Reads the resources that belong to one custom resource.
pub(super) struct Reader<'a> {
    pub(super) client: &'a Client,
    key: &'a Key,
}

/// The results of the first round of reads.
#[derive(Debug)]
pub(super) struct FirstReads {
    pub(super) cluster: DmqMetadataCluster,
    pub(super) identity: Option<ConfigMap>,
    pub(super) voters: Option<ConfigMap>,
    pub(super) token: Option<Token>,
    pub(super) stateful_set: Option<StatefulSet>,
    pub(super) pods: Vec<Pod>,
    pub(super) tasks: Vec<Pod>,
    pub(super) claims: Vec<PersistentVolumeClaim>,
    pub(super) resources: OwnedResources,
}

/// The identity and voter ConfigMaps.
#[derive(Debug)]
struct Incarnations {
    /// The identity of the latest incarnation.
    identity: Option<ConfigMap>,
    voters: Option<ConfigMap>,
    /// The ConfigMaps of all earlier incarnations.
    earlier: Vec<ConfigMap>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(client: &'a Client, key: &'a Key) -> Self {
        Self { client, key }
    }

    /// Reads the custom resource and the resources found by its name and labels. Returns `None` if
    /// it does not exist.
    pub(super) async fn first(&self) -> Result<Option<FirstReads>, Error> {
        let name = &self.key.name;
        let (set, token) = (names::stateful_set(name), names::operator_token(name));
        let (ours, kept) = (self.ours(), self.kept());
        let (cluster, incarnations, token, stateful_set, pods, tasks, claims, mut resources) = tokio::try_join!(
            self.get::<DmqMetadataCluster>(name),
            self.incarnations(),
            self.get::<Secret>(&token),
            self.get::<StatefulSet>(&set),
            self.list::<Pod>(&ours),
            self.list::<Pod>(&kept),
            self.claims(),
            self.listed_resources(),
        )?;
        let Some(cluster) = cluster else {
            return Ok(None);
        };
        let Incarnations {
            identity,
            voters,
            earlier,
        } = incarnations;
        let create_once = identity.iter().chain(&voters).chain(&earlier);
        for config_map in create_once.filter(|config_map| self.is_ours(*config_map)) {
            resources.insert("ConfigMap", config_map.metadata.clone());
        }
        if let Some(set) = &stateful_set {
            resources.insert("StatefulSet", set.metadata.clone());
        }
        if let Some(secret) = &token {
            resources.insert("Secret", secret.metadata.clone());
        }
        Ok(Some(FirstReads {
            cluster,
            identity,
            voters,
            token: token.as_ref().and_then(Token::of),
            stateful_set,
            pods,
            tasks,
            claims,
            resources,
        }))
    }

    /// Looks up desired resources that the label selector missed. Any that exist have another
    /// owner.
    pub(super) async fn with_unlisted(
        &self,
        mut resources: OwnedResources,
        wanted: &[OwnedResource],
    ) -> Result<OwnedResources, Error> {
        let unlisted = wanted.iter().filter(|manifest| {
            resources
                .get(&manifest.resource.kind, &manifest.name)
                .is_none()
        });
        let found = try_join_all(unlisted.map(|manifest| async move {
            let found = self
                .dynamic(&manifest.resource)
                .get_metadata_opt(&manifest.name)
                .await
                .doing(format!(
                    "reading {} {}",
                    manifest.resource.kind, manifest.name
                ))?;
            Ok::<_, Error>(found.map(|found| (manifest.resource.kind.clone(), found.metadata)))
        }))
        .await?;
        for (kind, meta) in found.into_iter().flatten() {
            resources.insert(&kind, meta);
        }
        Ok(resources)
    }

    /// Records whether each unbound PVC's StorageClass exists, and whether it allows a pending
    /// expansion. An unreadable StorageClass is assumed to exist and to allow expansion.
    pub(super) async fn with_classes(
        &self,
        mut claims: BTreeMap<(String, i32), Claim>,
        spec: &DmqMetadataClusterSpec,
    ) -> BTreeMap<(String, i32), Claim> {
        let classes: Api<StorageClass> = Api::all(self.client.clone());
        // Maps each class name to (is missing, disallows expansion).
        let mut known: BTreeMap<String, (bool, bool)> = BTreeMap::new();
        for ((template, _), claim) in &mut claims {
            let is_to_grow = plan::is_to_grow(spec, template, claim);
            if claim.bound && !is_to_grow {
                continue;
            }
            let class = claim.storage_class.clone();
            let Some(class) = class.filter(|class| !class.is_empty()) else {
                claim.growth.refused_by_class = is_to_grow;
                continue;
            };
            let (is_missing, is_fixed) = match known.get(&class) {
                Some(known) => *known,
                None => match classes.get_opt(&class).await {
                    Ok(None) => (true, true),
                    Ok(Some(class)) => (false, class.allow_volume_expansion != Some(true)),
                    Err(_) => (false, false),
                },
            };
            known.insert(class, (is_missing, is_fixed));
            claim.class_missing = is_missing && !claim.bound;
            claim.growth.refused_by_class = is_fixed && is_to_grow;
        }
        claims
    }

    /// Checks the Secrets that the spec references. Returns each problem with its spec field.
    pub(super) async fn missing_secrets(
        &self,
        spec: &DmqMetadataClusterSpec,
    ) -> Result<Vec<(String, String)>, Error> {
        let problems = try_join_all(wanted(spec).into_iter().map(|wanted| async move {
            let found = self.get::<Secret>(&wanted.name).await?;
            let problem = secret_problem(&wanted, found.as_ref());
            Ok::<_, Error>(problem.map(|text| (wanted.field.to_owned(), text)))
        }));
        Ok(problems.await?.into_iter().flatten().collect())
    }

    /// Reads the requested Events. Failures are ignored, because Events are only diagnostic.
    pub(super) async fn causes(&self, event_queries: &EventQueries) -> Causes {
        let pods = join_all(event_queries.pods.iter().map(|uid| async move {
            let events = self.events(uid).await;
            (uid.clone(), events)
        }));
        let set = async {
            match &event_queries.set {
                Some(uid) => self.events(uid).await,
                None => Vec::new(),
            }
        };
        let (pods, set) = tokio::join!(pods, set);
        Causes {
            set,
            pods: pods.into_iter().collect(),
        }
    }

    /// Lists the Events for the object with this UID.
    async fn events(&self, uid: &str) -> Vec<Event> {
        let about = ListParams::default().fields(&format!("regarding.uid={uid}"));
        let found = self.api::<Event>().list(&about).await;
        let found = found.inspect_err(|error| log_event_error(uid, error));
        found.map_or_default(|found| found.items)
    }

    /// Reads the create-once ConfigMaps. Each forced recovery adds a pair with the next number.
    async fn incarnations(&self) -> Result<Incarnations, Error> {
        let name = &self.key.name;
        let of = |number| {
            (
                names::identity_of(name, number),
                names::voters_of(name, number),
            )
        };
        let ((identity, voters), (next, _)) = (of(1), of(2));
        let (mut identity, mut voters, mut next) = tokio::try_join!(
            self.get::<ConfigMap>(&identity),
            self.get::<ConfigMap>(&voters),
            self.get::<ConfigMap>(&next),
        )?;
        let (mut earlier, mut number) = (Vec::new(), 2);
        while let Some(newer) = next {
            earlier.extend(identity.replace(newer).into_iter().chain(voters));
            let (names, later) = (of(number), of(number + 1));
            (voters, next) = tokio::try_join!(self.get(&names.1), self.get(&later.0))?;
            number += 1;
        }
        Ok(Incarnations {
            identity,
            voters,
            earlier,
        })
    }

    async fn listed_resources(&self) -> Result<OwnedResources, Error> {
        let lists = try_join_all(listed_kinds().map(|kind| async move {
            let found = self.dynamic(&kind).list_metadata(&self.ours()).await;
            let found = found.doing(format!("listing {}", kind.plural))?;
            Ok::<_, Error>((kind, found.items))
        }));
        let mut resources = OwnedResources::default();
        for (kind, items) in lists.await? {
            for item in items {
                let PartialObjectMeta { metadata, .. } = item;
                resources.insert(&kind.kind, metadata);
            }
        }
        Ok(resources)
    }

    pub(super) async fn get<K>(&self, name: &str) -> Result<Option<K>, Error>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
        K: Clone + DeserializeOwned + std::fmt::Debug,
    {
        // The name may come from the spec. A slash or space in it would fail the request, and with
        // it the whole reconcile.
        let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-.".contains(letter);
        if name.starts_with('.') || !name.chars().all(is_allowed) {
            return Ok(None);
        }
        let found = self.api::<K>().get_opt(name).await;
        found.doing(format!("reading {} {name}", K::kind(&())))
    }

    /// Lists the PVCs of all quorums and then filters them, because PVCs that the operator has not
    /// relabelled yet lack the cluster label.
    async fn claims(&self) -> Result<Vec<PersistentVolumeClaim>, Error> {
        let all = ListParams::default().labels(&format!("{}={APP}", label::NAME));
        let mut claims = self.list::<PersistentVolumeClaim>(&all).await?;
        claims.retain(|claim| self.is_ours(claim));
        Ok(claims)
    }

    /// Whether a resource's labels assign it to this custom resource.
    fn is_ours(&self, manifest: &impl ResourceExt) -> bool {
        instance(manifest).as_ref() == Some(&self.key.name)
    }

    pub(super) async fn list<K>(&self, which: &ListParams) -> Result<Vec<K>, Error>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
        K: Clone + DeserializeOwned + std::fmt::Debug,
    {
        let found = self.api::<K>().list(which).await;
        Ok(found.doing(format!("listing {}", K::plural(&())))?.items)
    }

    fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.client.clone(), &self.key.namespace)
    }

    pub(super) fn dynamic(&self, kind: &ApiResource) -> Api<DynamicObject> {
        Api::namespaced_with(self.client.clone(), &self.key.namespace, kind)
    }

    /// Selects by the cluster label, which finds task pods that the member selector does not match.
    fn kept(&self) -> ListParams {
        let labels = format!("{}={APP},{}={}", label::NAME, label::CLUSTER, self.key.name);
        ListParams::default().labels(&labels)
    }

    fn ours(&self) -> ListParams {
        ListParams::default().labels(&names::selector(&self.key.name))
    }
}

fn log_event_error(what: &str, error: &kube::Error) {
    tracing::debug!(what, error = kubernetes(error), "failed to read Events");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Api, failure, observation};

    #[tokio::test]
    async fn invalid_name_is_treated_as_not_found() {
        let (context, _triggers) = Api::new(|_| failure(403, "Forbidden")).context();
        let key = Key::of(&*observation([true; 3]).state.cluster);
        let reader = Reader::new(&context.client, &key);
        for name in ["default/users", "A b", "..", "a?b"] {
            assert_eq!(reader.get::<Secret>(name).await.unwrap(), None);
        }
        assert!(reader.get::<Secret>("my.users-1").await.is_err());
    }
}
