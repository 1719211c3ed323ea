//! Observes a quorum through concurrent live reads, never from a cache.
//!
//! Start with [`observe`]. The submodules are `reads` (Kubernetes API), `members` (node queries),
//! `k8s_nodes` (Kubernetes nodes), `volumes` (node affinity), `security` (certificates and
//! accounts) and `events` (why members are missing).

mod affinity;
mod backup;
pub(crate) mod brokers;
mod cert_manager;
mod events;
mod k8s_nodes;
mod kafka;
pub mod members;
pub mod owned_resources;
mod reads;
mod retention;
pub(crate) mod secrets;
mod security;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dmq_crd::names::{self, annotation};
use dmq_crd::{BackupFile, DmqMetadataCluster, MemberReplacement, Reason};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{self as core, PersistentVolumeClaim};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::{Client, ResourceExt};

use self::events::EventQueries;
pub(crate) use self::k8s_nodes::has_colocated_pods;
pub use self::kafka::broker_source_name;
use self::members::{QueryOptions, Target};
pub use self::owned_resources::{Fingerprint, OwnedResources, instance};
use self::reads::{FirstReads, Reader};
pub use self::security::{Secrets, source_name};
use crate::access::{Access, Token, pods_with_tls};
use crate::convert;
use crate::desired::{self, Defaults, Desired, MarkedStatefulSet, Size};
use crate::error::{Error, ErrorContext as _};
use crate::key::Key;
use crate::member_client::{self, MemberClient};
use crate::observed::{CreateOnce, Observed, Pod, Problem, Security};
use crate::plan;
use crate::settings::Settings;
use crate::streams::FollowedPod;

/// The observed state of a quorum, plus everything needed to execute a plan.
#[derive(Debug)]
pub struct Observation {
    /// Input to the plan and the status.
    pub state: Observed,
    /// Metadata of the live owned resources.
    pub resources: OwnedResources,
    /// The PVCs that are not being deleted.
    pub claims: Vec<ObjectMeta>,
    /// ConfigMaps referenced by a pod or by the pod template.
    pub mounted: BTreeSet<String>,
    /// The time of the last `kubectl rollout restart`, if the StatefulSet has since been recreated
    /// without that annotation.
    pub lost_restart_annotation: Option<String>,
    /// Whether every node forwards requests to the controller.
    pub all_forward: bool,
    /// The defaults that the quorum has. The spec in `state` includes those for security.
    pub defaults: Defaults,
    /// The operator's admin token, if it exists.
    pub token: Option<Token>,
    /// TLS and account Secrets.
    pub secrets: Secrets,
    /// TLS settings and credentials for the nodes.
    pub access: Access,
    /// A client configured with `access`.
    pub member_client: Arc<MemberClient>,
    /// Each pod's REST URL, by ordinal.
    pub urls: BTreeMap<i32, String>,
    /// The current pod and member counts, which may differ from the spec.
    pub size: Size,
}

impl Observation {
    /// Returns the cluster ID from the identity ConfigMap, falling back to the spec.
    pub fn cluster_id(&self) -> String {
        match &self.state.identity {
            CreateOnce::Set(identity) => identity.cluster_id.clone(),
            _ => desired::cluster_id(&self.state.cluster),
        }
    }

    /// Returns the incarnation from the identity ConfigMap, or the first incarnation if there is
    /// none.
    pub fn incarnation(&self) -> &str {
        match &self.state.identity {
            CreateOnce::Set(identity) => &identity.incarnation,
            _ => desired::FIRST_INCARNATION,
        }
    }

    /// Returns the pods whose event streams the operator should follow.
    pub fn followed(&self) -> Vec<FollowedPod> {
        let pods = self.state.pods.iter();
        pods.filter_map(|(ordinal, pod)| {
            Some(FollowedPod {
                pod_uid: pod.uid.clone(),
                access: self.access.clone(),
                url: self.urls.get(ordinal)?.clone(),
            })
        })
        .collect()
    }
}

/// Observes a custom resource and everything it owns. Returns `None` if it does not exist.
pub async fn observe(
    client: &Client,
    member_client: &Arc<MemberClient>,
    settings: &Arc<Settings>,
    key: &Key,
) -> Result<Option<Observation>, Error> {
    let reader = Reader::new(client, key);
    let Some(first) = Box::pin(reader.first()).await? else {
        return Ok(None);
    };
    let access = Access::read(client, &first.cluster, &first.pods, first.token.as_ref()).await?;
    let member_client = member_client
        .with(&access)
        .doing("building the node client")?;
    let (mut observation, targets) = partial_observation(first, settings, access, member_client);
    let (cluster, cluster_id) = (
        Arc::clone(&observation.state.cluster),
        observation.cluster_id(),
    );
    let incarnation = observation.incarnation().to_owned();
    let settings = Arc::clone(&observation.state.settings);
    let desired = Desired::new(&cluster, &settings, &cluster_id).with_incarnation(&incarnation);
    let wanted = desired.owned_resources();
    let has_identity = matches!(observation.state.identity, CreateOnce::Set(_));
    if has_identity {
        security::record(&reader, &mut observation, &desired).await?;
    }
    let options = QueryOptions {
        cluster_id: has_identity.then_some(&*cluster_id),
        may_restart: may_restart(&observation.state),
        needs_policies: cluster.spec.topic_policies.is_some(),
    };
    let k8s_nodes = k8s_nodes::wanted(&observation.state);
    let has_begun = observation.state.identity != CreateOnce::Absent
        || observation.state.stateful_set.is_some();
    let (responses, k8s_nodes, resources, claims, missing, restore_from) = tokio::join!(
        members::query_all(&observation.member_client, &targets, options),
        k8s_nodes::read(client, k8s_nodes),
        reader.with_unlisted(observation.resources, &wanted),
        reader.with_classes(observation.state.claims, &cluster.spec),
        reader.missing_secrets(&cluster.spec),
        restore_from(&reader, &cluster, has_begun),
    );
    observation.state.restore_from = restore_from?;
    observation.resources = resources?;
    observation.state.claims = claims;
    observation.state.missing = missing?;
    observation.state.members = responses.members;
    observation.state.leader = responses.leader;
    observation.size = plan::size(&observation.state);
    k8s_nodes::record(&mut observation.state, &k8s_nodes);
    volumes::record(client, &mut observation.state).await;
    volumes::record_reach(client, &mut observation.state, &k8s_nodes).await;
    record_foreign_nodes(&mut observation.state, responses.foreign_nodes);
    explain(&reader, &mut observation).await;
    observation.state.conflicts = observation
        .resources
        .conflicts(&key.name, cluster.object_uid());
    observation.all_forward = plan::all_forward(
        &observation.state,
        forwarded_before(&observation.resources, key),
    );
    let desired = desired
        .with_size(observation.size)
        .with_forwarding(observation.all_forward)
        .with_defaults(observation.defaults)
        .with_protection(plan::protection(&observation.state));
    record_applied(&mut observation, &desired);
    observation.state.needs_retention = observation.needs_retention(&desired);
    Ok(Some(observation))
}

/// Builds a partial observation from the first round of reads, and lists the nodes to query.
fn partial_observation(
    first: FirstReads,
    settings: &Arc<Settings>,
    access: Access,
    member_client: Arc<MemberClient>,
) -> (Observation, Vec<Target>) {
    let port = first.cluster.spec.service.rest_port;
    let (identity, set) = (first.identity.as_ref(), first.stateful_set.as_ref());
    let owner = set.and_then(ResourceExt::uid);
    let pods = convert::pods(&first.pods, owner.as_deref().unwrap_or_default());
    let security = security::of_pods(set, &first.pods, &pods);
    let defaults = defaults(&first, &security);
    let mut cluster = first.cluster;
    if defaults.security {
        desired::apply_secure_defaults(&mut cluster.spec);
    }
    let (urls, targets) = addresses(&first.pods, &pods, port);
    let living = set.filter(|set| set.metadata.deletion_timestamp.is_none());
    let owners = [cluster.uid(), living.and_then(ResourceExt::uid)];
    let owners: Vec<String> = owners.into_iter().flatten().collect();
    let claims = convert::claims(&first.claims, cluster.instance(), &owners);
    let settings = desired::kept_settings(identity, settings);
    let mut invalid = desired::invalid(&cluster, &settings);
    invalid.extend(desired::restore_conflict(identity, &cluster));
    invalid.extend(desired::undeclared_openings(&cluster, &security));
    let all_pods = first.pods.iter().chain(&first.tasks);
    let observed = Observed {
        invalid,
        settings,
        now: Timestamp::now(),
        identity: desired::parse_identity(identity),
        recovery: desired::parse_recovery(identity),
        voters: desired::parse_voters(first.voters.as_ref()),
        token: first.token.is_some(),
        security,
        stateful_set: set.map(convert::stateful_set),
        claims,
        tasks: convert::tasks(&first.tasks, cluster.object_uid()),
        pods,
        k8s_nodes: BTreeMap::new(),
        refused: BTreeMap::new(),
        restore_from: None,
        newest_backup: None,
        needs_retention: false,
        conflicts: Vec::new(),
        missing: Vec::new(),
        members: BTreeMap::new(),
        leader: None,
        cluster: Arc::new(cluster),
    };
    let observation = Observation {
        size: plan::size(&observed),
        mounted: convert::mounted_config_maps(all_pods, set),
        lost_restart_annotation: convert::lost_restart_annotation(&first.pods, set),
        claims: retained_claims(first.claims, &observed),
        all_forward: false,
        defaults,
        state: observed,
        resources: first.resources,
        token: first.token,
        secrets: Secrets::default(),
        access,
        member_client,
        urls,
    };
    (observation, targets)
}

fn defaults(first: &FirstReads, security: &Security) -> Defaults {
    let (identity, set) = (first.identity.as_ref(), first.stateful_set.as_ref());
    Defaults {
        requests: desired::has_default_requests(identity, set, &first.pods),
        replication: desired::has_default_replication(&first.cluster, identity, set, &first.pods),
        security: desired::has_secure_defaults(&first.cluster.spec, identity, security),
    }
}

/// Returns each pod's REST URL, and the nodes to query.
fn addresses(
    live: &[core::Pod],
    pods: &BTreeMap<i32, Pod>,
    port: u16,
) -> (BTreeMap<i32, String>, Vec<Target>) {
    let with_tls = pods_with_tls(live);
    let url =
        |pod: &Pod| member_client::url(pod.ip.as_deref()?, port, with_tls.contains(&pod.name));
    let urls: BTreeMap<i32, String> = pods
        .iter()
        .filter_map(|(ordinal, pod)| Some((*ordinal, url(pod)?)))
        .collect();
    let targets = urls.iter().map(|(ordinal, url)| Target {
        ordinal: *ordinal,
        url: url.clone(),
        ready: pods.get(ordinal).is_some_and(|pod| pod.ready),
    });
    let targets = targets.collect();
    (urls, targets)
}

/// Resolves the backup to restore from, unless the quorum has already been created.
async fn restore_from(
    reader: &Reader<'_>,
    cluster: &DmqMetadataCluster,
    has_begun: bool,
) -> Result<Option<Result<BackupFile, String>>, Error> {
    match cluster.restore_from().filter(|_| !has_begun) {
        Some(from) => reader.backup_file(cluster, from).await.map(Some),
        None => Ok(None),
    }
}

fn retained_claims(live: Vec<PersistentVolumeClaim>, observed: &Observed) -> Vec<ObjectMeta> {
    let stays = |meta: &ObjectMeta| {
        let mut known = observed.claims.values();
        known.any(|claim| !claim.terminating && meta.name.as_ref() == Some(&claim.name))
    };
    let metas = live.into_iter().map(|claim| claim.metadata);
    metas.filter(stays).collect()
}

/// Looks up why members are missing, if any are, and the newest backup if all data is lost.
async fn explain(reader: &Reader<'_>, observation: &mut Observation) {
    if plan::is_data_lost(&observation.state) {
        observation.state.newest_backup = reader.newest_backup(&observation.state.cluster).await;
    }
    let replicas = observation.size.pods;
    let event_queries = events::event_queries(&observation.state, replicas);
    if event_queries != EventQueries::default() {
        let causes = reader.causes(&event_queries).await;
        events::record(&mut observation.state, replicas, &causes);
    }
}

fn record_foreign_nodes(observed: &mut Observed, foreign_nodes: BTreeMap<i32, String>) {
    for (ordinal, message) in foreign_nodes {
        tracing::warn!(ordinal, message, "unexpected node at pod IP");
        if let Some(pod) = observed.pods.get_mut(&ordinal) {
            let problem = || Problem::new(Reason::AnotherNodeAnswers, message);
            pod.problem.get_or_insert_with(problem);
        }
    }
}

/// Whether the plan might stop or remove a member. This is the case during an operation, rolling
/// update, scale-down, member replacement or hibernation, when pods share a Kubernetes node, or
/// when a volume resize needs a restart.
fn may_restart(observed: &Observed) -> bool {
    let Some(set) = &observed.stateful_set else {
        return false;
    };
    let target = set.target_revision();
    let is_outdated = |pod: &Pod| pod.revision.as_deref() != target;
    let status = observed.cluster.status.as_ref();
    let recovery = &observed.cluster.spec.recovery;
    let is_automatic = recovery.member_replacement == MemberReplacement::Automatic;
    status.is_some_and(|status| status.operation.is_some())
        || observed.cluster.spec.hibernate
        || observed.pods.values().any(is_outdated)
        || is_automatic && observed.pods.values().any(|pod| !pod.ready)
        || has_colocated_pods(observed)
        || observed.cluster.spec.replicas < plan::size(observed).voters
        || observed.cluster.annotation(annotation::REPLACE).is_some()
        || observed
            .claims
            .values()
            .any(|claim| claim.growth.pending_since.is_some())
}

/// Whether the `<name>-controller` Service already routes to every node.
fn forwarded_before(resources: &OwnedResources, key: &Key) -> bool {
    let service = resources.get("Service", &names::controller_service(&key.name));
    let annotations = service.and_then(|service| service.annotations.as_ref());
    annotations.is_some_and(|all| all.contains_key(annotation::CONTROLLER_PORT))
}

/// Records whether the live StatefulSet matches the desired one.
fn record_applied(observation: &mut Observation, desired: &Desired<'_>) {
    let name = names::stateful_set(observation.state.cluster.instance());
    let Some(set) = &mut observation.state.stateful_set else {
        return;
    };
    let wanted = MarkedStatefulSet::new(desired, observation.size.pods, &set.claim_sizes);
    let live = observation.resources.get("StatefulSet", &name);
    set.applied = live.is_some_and(|live| wanted.is_applied(live));
    set.template_change = live.and_then(|live| wanted.template_change(live));
}
