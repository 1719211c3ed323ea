//! A model of the world: the API objects of one quorum, a StatefulSet controller, kubelets, volumes, and a
//! quorum that elects and replicates. It carries out the planner's actions and reports harmful ones.

mod kubernetes;
mod machines;
mod members;
mod operator;
mod quorum;
mod recovery;
mod restore;
mod seen;
mod upgrades;
mod volumes;
mod watch;

use std::collections::{BTreeMap, BTreeSet};

use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::annotation;
use uuid::Uuid;

pub(super) use self::machines::Bad;
use self::members::Config;
use self::volumes::Volume;
pub(super) use self::watch::Log;
use crate::observed::{Identity, Recovery, Voter};

/// The state of the world.
#[derive(Clone)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent facts of the world, not the state of one thing"
)]
pub(super) struct World {
    /// The time in seconds.
    pub(super) now: i64,
    /// The object with its status, and the number of its version.
    pub(super) cluster: DmqMetadataCluster,
    pub(super) version: u64,
    /// Secrets are missing, a name is taken, a rule is broken.
    pub(super) missing: bool,
    pub(super) conflict: bool,
    pub(super) invalid: bool,
    /// Each release of the operator makes another pod template.
    pub(super) operator: u8,
    /// The feature level.
    pub(super) level: u32,
    pub(super) identity: Option<Identity>,
    /// How the newest incarnation began, and the pod that begins it.
    pub(super) recovery: Option<Recovery>,
    pub(super) task: Option<recovery::TaskSim>,
    pub(super) voters: Option<Vec<Voter>>,
    pub(super) token: bool,
    pub(super) set: Option<Set>,
    pub(super) pods: BTreeMap<i32, PodSim>,
    /// Volumes outlive pods.
    pub(super) disks: BTreeMap<i32, Disk>,
    /// Claims that a user deleted while they were in use.
    pub(super) doomed_claims: BTreeSet<i32>,
    /// Volumes that no pod can use any more, by ordinal.
    pub(super) bad: BTreeMap<i32, Bad>,
    /// Machines that are cordoned.
    pub(super) cordoned: BTreeSet<i32>,
    /// The pod that restores a backup.
    pub(super) restoring: Option<restore::Restoring>,
    /// Since when Kubernetes refuses to create pods.
    pub(super) refuses: Option<i64>,
    /// Ordinals of pods that no machine has room for.
    pub(super) no_room: BTreeSet<i32>,
    /// The StorageClass lets volumes grow, and their file systems only at a restart.
    pub(super) can_grow: bool,
    pub(super) offline: bool,
    /// Transfers of leadership do not succeed.
    pub(super) transfers_fail: bool,
    /// All configurations so far; the last one is in force.
    pub(super) configs: Vec<Config>,
    /// Number of addresses in the ConfigMap of the nodes.
    pub(super) book: i32,
    pub(super) leader: Option<i32>,
    pub(super) term: u64,
    pub(super) commit: u64,
    pub(super) electing: i64,
    /// Counts and checks of what the planner does.
    pub(super) watch: watch::Watch,
    names: u64,
}

/// The StatefulSet.
#[derive(Clone, Debug)]
pub(super) struct Set {
    pub(super) generation: i64,
    pub(super) looked_at: i64,
    pub(super) template: Template,
    /// Generation of the object that the template was made for.
    pub(super) asked: Option<i64>,
    pub(super) replicas: i32,
    pub(super) sizes: BTreeMap<String, String>,
    /// All its templates so far. The revision of a pod is an index here.
    pub(super) revisions: Vec<Template>,
    pub(super) update: Option<usize>,
    /// It was deleted without its pods. `life` tells it from the one that is made again.
    pub(super) is_gone: bool,
    pub(super) life: u32,
}

/// The parts of a pod template that matter here.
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

    /// The highest feature level that its program knows: the number of the minor release.
    fn level(&self) -> u32 {
        let minor = self.version.split('.').nth(1);
        minor.and_then(|minor| minor.parse().ok()).unwrap_or(1)
    }
}

/// A pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PodSim {
    pub(super) uid: u64,
    pub(super) version: u64,
    pub(super) revision: usize,
    pub(super) created: i64,
    /// The machine that took it.
    pub(super) machine: Option<i32>,
    /// When its node began to run.
    pub(super) up_since: Option<i64>,
    pub(super) ready_since: Option<i64>,
    pub(super) unready_since: Option<i64>,
    /// When it was deleted.
    pub(super) stopping_since: Option<i64>,
    /// Its Kubernetes node is gone, so it never finishes stopping.
    pub(super) stuck: bool,
    /// Until when it is not Ready although it runs.
    pub(super) flapping_until: i64,
    pub(super) labelled: bool,
    /// Its annotation with the addresses, and number of addresses in its copy of the ConfigMap.
    pub(super) told: Option<String>,
    pub(super) book: i32,
}

/// A volume with a formatted directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Disk {
    pub(super) directory: Uuid,
    pub(super) incarnation: String,
    /// Index of the newest configuration that it has; 0 for none.
    pub(super) config: u64,
    pub(super) matched: u64,
    pub(super) volume: Volume,
}

impl World {
    /// A world with a new object and nothing else.
    pub(super) fn new(replicas: i32) -> Self {
        let mut cluster = DmqMetadataCluster::default();
        cluster.metadata.name = Some("meta".to_owned());
        cluster.metadata.namespace = Some("default".to_owned());
        cluster.metadata.uid = Some(Uuid::from_u128(7).to_string());
        cluster.metadata.generation = Some(1);
        cluster.spec.replicas = replicas;
        cluster.spec.version = Some("0.3.0".to_owned());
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
            watch: watch::Watch::default(),
            names: 100,
        }
    }

    /// A number that was never used.
    fn fresh(&mut self) -> u64 {
        self.names += 1;
        self.names
    }

    /// The template that the spec asks for.
    pub(super) fn wanted(&self) -> Template {
        let spec = &self.cluster.spec;
        Template {
            version: spec.version.clone().unwrap_or_default(),
            config: spec.config.get("log.level").cloned().unwrap_or_default(),
            operator: self.operator,
        }
    }

    /// A user edits the spec.
    pub(super) fn edit(&mut self, change: impl FnOnce(&mut dmq_crd::DmqMetadataClusterSpec)) {
        change(&mut self.cluster.spec);
        let generation = self.cluster.metadata.generation.unwrap_or_default();
        self.cluster.metadata.generation = Some(generation + 1);
        self.version += 1;
    }

    /// A user sets or removes the annotation `dmq.io/replace`.
    pub(super) fn ask_to_replace(&mut self, text: Option<&str>) {
        let annotations = self.cluster.metadata.annotations.get_or_insert_default();
        match text {
            Some(text) => annotations.insert(annotation::REPLACE.to_owned(), text.to_owned()),
            None => annotations.remove(annotation::REPLACE),
        };
        self.version += 1;
    }

    /// A user changes the configuration. Nodes never start with one that begins with `broken`.
    pub(super) fn configure(&mut self, config: &str) {
        self.edit(|spec| {
            spec.config
                .insert("log.level".to_owned(), config.to_owned());
        });
    }
}
