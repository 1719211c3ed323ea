//! A model of the operator's environment: the API objects of one quorum, the StatefulSet
//! controller, kubelets, volumes, elections and replication. It executes the operator's actions and
//! flags harmful ones.

mod invariants;
mod k8s_nodes;
mod kubernetes;
mod members;
mod observe;
mod operator;
mod quorum;
mod recovery;
mod recreation;
mod restore;
mod upgrades;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};

use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::annotation;
use uuid::Uuid;

pub(super) use self::invariants::Log;
pub(super) use self::k8s_nodes::VolumeFault;
use self::members::Config;
pub(super) use self::recreation::Recreation;
use self::volumes::Volume;
use crate::observed::{Identity, Recovery, Voter};

#[derive(Clone)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent, not states of one state machine"
)]
pub(super) struct World {
    /// The time in seconds.
    pub(super) now: i64,
    /// The custom resource, followed by its resource version.
    pub(super) cluster: DmqMetadataCluster,
    pub(super) version: u64,
    /// Injected problems: missing Secrets, a name conflict and an invalid spec.
    pub(super) missing: bool,
    pub(super) conflict: bool,
    pub(super) invalid: bool,
    /// The operator release. Each release produces a different pod template.
    pub(super) operator: u8,
    /// The active feature level.
    pub(super) level: u32,
    pub(super) identity: Option<Identity>,
    /// The recovery that started the latest incarnation, followed by the pod that runs it.
    pub(super) recovery: Option<Recovery>,
    pub(super) task: Option<recovery::TaskSim>,
    pub(super) voters: Option<Vec<Voter>>,
    pub(super) token: bool,
    pub(super) set: Option<Set>,
    pub(super) pods: BTreeMap<i32, PodSim>,
    /// Volumes outlive pods.
    pub(super) disks: BTreeMap<i32, Disk>,
    /// PVCs that were deleted while still in use.
    pub(super) doomed_claims: BTreeSet<i32>,
    /// Unusable volumes by ordinal.
    pub(super) bad: BTreeMap<i32, VolumeFault>,
    /// Cordoned Kubernetes nodes.
    pub(super) cordoned: BTreeSet<i32>,
    /// If volumes are node-local, the Kubernetes node of each one by its directory ID.
    pub(super) homes: Option<BTreeMap<Uuid, i32>>,
    /// The pod that restores a backup.
    pub(super) restoring: Option<restore::RestorePod>,
    /// When Kubernetes started rejecting pod creation.
    pub(super) refuses: Option<i64>,
    /// Ordinals of pods that cannot be scheduled for lack of capacity.
    pub(super) no_room: BTreeSet<i32>,
    /// Whether the StorageClass allows expansion, and whether resizing a file system needs a
    /// restart.
    pub(super) can_grow: bool,
    pub(super) offline: bool,
    /// Whether leadership transfers fail.
    pub(super) transfers_fail: bool,
    /// Every Raft configuration so far. The last one is active.
    pub(super) configs: Vec<Config>,
    /// Number of addresses in the nodes' ConfigMap.
    pub(super) book: i32,
    pub(super) leader: Option<i32>,
    pub(super) term: u64,
    pub(super) commit: u64,
    pub(super) electing: i64,
    /// Counters and invariant checks for the operator's actions.
    pub(super) checker: invariants::Checker,
    /// How many times the PVCs have been restored with new UIDs.
    pub(super) claim_restores: u32,
    names: u64,
}

#[derive(Clone, Debug)]
pub(super) struct Set {
    pub(super) generation: i64,
    pub(super) looked_at: i64,
    pub(super) template: Template,
    /// Generation of the custom resource that the template was built from.
    pub(super) asked: Option<i64>,
    pub(super) replicas: i32,
    pub(super) sizes: BTreeMap<String, String>,
    /// Every template so far. A pod's revision is an index into this list.
    pub(super) revisions: Vec<Template>,
    pub(super) update: Option<usize>,
    /// Whether it was deleted with its pods orphaned. `life` distinguishes it from the recreated
    /// one.
    pub(super) is_gone: bool,
    pub(super) life: u32,
}

/// The parts of a pod template that the model needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Template {
    pub(super) version: String,
    pub(super) config: String,
    pub(super) operator: u8,
}

impl Template {
    fn broken(&self) -> bool {
        self.config.starts_with("broken")
    }

    /// Returns the highest supported feature level, which in the model is the minor version.
    fn level(&self) -> u32 {
        let minor = self.version.split('.').nth(1);
        minor.and_then(|minor| minor.parse().ok()).unwrap_or(1)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PodSim {
    pub(super) uid: u64,
    pub(super) version: u64,
    pub(super) revision: usize,
    pub(super) created: i64,
    /// The Kubernetes node it is scheduled on.
    pub(super) k8s_node: Option<i32>,
    /// When its node started running.
    pub(super) up_since: Option<i64>,
    pub(super) ready_since: Option<i64>,
    pub(super) unready_since: Option<i64>,
    /// When the pod was deleted.
    pub(super) stopping_since: Option<i64>,
    /// Its Kubernetes node is gone, so it never finishes terminating.
    pub(super) stuck: bool,
    /// The pod runs but is not Ready until this time.
    pub(super) flapping_until: i64,
    pub(super) labelled: bool,
    /// The addresses annotation, followed by the number of addresses in the pod's copy of the
    /// ConfigMap.
    pub(super) addresses_annotation: Option<String>,
    pub(super) book: i32,
}

/// A volume with a formatted data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Disk {
    pub(super) directory: Uuid,
    pub(super) incarnation: String,
    /// Index of the latest Raft configuration on the volume, or 0 if there is none.
    pub(super) config: u64,
    pub(super) matched: u64,
    pub(super) volume: Volume,
}

impl World {
    /// Creates a world that contains only a new custom resource.
    pub(super) fn new(replicas: i32) -> Self {
        let mut cluster = DmqMetadataCluster::default();
        cluster.metadata.name = Some("meta".to_owned());
        cluster.metadata.namespace = Some("default".to_owned());
        cluster.metadata.uid = Some(Uuid::from_u128(7).to_string());
        cluster.metadata.generation = Some(1);
        cluster.spec.replicas = replicas;
        cluster.spec.version = Some("1.3.0".to_owned());
        cluster.spec.update_strategy.progress_deadline_seconds = 60;
        cluster.spec.update_strategy.min_ready_seconds = 3;
        cluster.spec.recovery.replace_after_seconds = 30;
        Self {
            now: 1_000,
            cluster,
            version: 1,
            missing: false,
            conflict: false,
            invalid: false,
            operator: 1,
            level: 0,
            identity: None,
            recovery: None,
            task: None,
            voters: None,
            token: false,
            set: None,
            pods: BTreeMap::new(),
            disks: BTreeMap::new(),
            doomed_claims: BTreeSet::new(),
            bad: BTreeMap::new(),
            cordoned: BTreeSet::new(),
            homes: None,
            restoring: None,
            refuses: None,
            no_room: BTreeSet::new(),
            can_grow: true,
            offline: false,
            transfers_fail: false,
            configs: Vec::new(),
            book: 0,
            leader: None,
            term: 0,
            commit: 0,
            electing: 0,
            checker: invariants::Checker::default(),
            claim_restores: 0,
            names: 100,
        }
    }

    /// Returns a new unique number.
    fn fresh(&mut self) -> u64 {
        self.names += 1;
        self.names
    }

    /// Returns the template that the spec calls for.
    pub(super) fn wanted(&self) -> Template {
        let spec = &self.cluster.spec;
        Template {
            version: spec.version.clone().unwrap_or_default(),
            config: spec.config.get("log.level").cloned().unwrap_or_default(),
            operator: self.operator,
        }
    }

    /// Edits the spec, as a user would.
    pub(super) fn edit(&mut self, change: impl FnOnce(&mut dmq_crd::DmqMetadataClusterSpec)) {
        change(&mut self.cluster.spec);
        let generation = self.cluster.metadata.generation.unwrap_or_default();
        self.cluster.metadata.generation = Some(generation + 1);
        self.version += 1;
    }

    /// Sets or removes the `dmq.io/replace` annotation.
    pub(super) fn ask_to_replace(&mut self, text: Option<&str>) {
        let annotations = self.cluster.metadata.annotations.get_or_insert_default();
        match text {
            Some(text) => annotations.insert(annotation::REPLACE.to_owned(), text.to_owned()),
            None => annotations.remove(annotation::REPLACE),
        };
        self.version += 1;
    }

    /// Changes the node config. Nodes fail to start with a config that begins with `broken`.
    pub(super) fn configure(&mut self, config: &str) {
        self.edit(|spec| {
            spec.config
                .insert("log.level".to_owned(), config.to_owned());
        });
    }
}
