//! Builds the operator's observation from the model.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dmq_api::rest::controller::NodeState;
use dmq_api::rest::quorum::{
    MemberResponse, PostRestartResponse, PreRestartResponse, ProjectionResponse, QuorumResponse,
};
use dmq_api::rest::security::SecurityResponse;
use dmq_crd::Reason;

use super::k8s_nodes::name;
use super::members::Config;
use super::quorum::CAUGHT_UP;
use super::{Disk, PodSim, Set, World};
use crate::observed::{
    Claim, Conflict, CreateOnce, Growth, Identity, Leader, Member, Observed, Pod,
    PodCreationFailure, Problem, StatefulSet, Voter,
};
use crate::plan::tests::fixture::{settings, time};

impl World {
    /// Returns what a reconcile observes when the `silent` nodes do not respond.
    pub(in crate::plan::tests) fn observed(&self, silent: &BTreeSet<i32>) -> Observed {
        let mut observed = Observed {
            cluster: Arc::new(self.cluster.clone()),
            settings: settings(),
            now: time(self.now),
            identity: self
                .identity
                .clone()
                .map_or(CreateOnce::Absent, CreateOnce::Set),
            voters: self
                .voters
                .clone()
                .map_or(CreateOnce::Absent, CreateOnce::Set),
            recovery: self.recovery.clone(),
            token: self.token,
            security: self.security(),
            stateful_set: None,
            pods: self
                .pods
                .iter()
                .map(|(ordinal, pod)| (*ordinal, self.pod(*ordinal, pod)))
                .collect(),
            k8s_nodes: self.k8s_nodes(),
            tasks: self.tasks(),
            refused: BTreeMap::new(),
            claims: self.claims(),
            restore_from: self.restore_from(),
            newest_backup: None,
            needs_retention: false,
            invalid: Vec::from_iter(self.invalid.then(|| "a rule is broken".to_owned())),
            conflicts: self
                .conflict
                .then(|| Conflict {
                    object: "Service/meta".to_owned(),
                    owner: "somebody".to_owned(),
                    leaving: false,
                })
                .into_iter()
                .collect(),
            missing: self
                .missing
                .then(|| {
                    (
                        "spec.store".to_owned(),
                        "there is no such Secret".to_owned(),
                    )
                })
                .into_iter()
                .collect(),
            members: BTreeMap::new(),
            leader: None,
        };
        let set = self.set.as_ref().and_then(Set::there);
        observed.stateful_set = set.map(|set| self.stateful_set(set));
        let answering = |ordinal: &i32| self.up(*ordinal) && !silent.contains(ordinal);
        let ordinals: Vec<i32> = self.pods.keys().copied().filter(answering).collect();
        observed.members = ordinals
            .iter()
            .map(|ordinal| (*ordinal, self.member(*ordinal)))
            .collect();
        observed.leader = self
            .leader
            .filter(|leader| ordinals.contains(leader) && self.has_quorum())
            .map(|leader| self.confirmed(leader));
        let replicas = crate::plan::replicas(&observed);
        observed.refused = self.refused(replicas);
        if let Some(set) = &mut observed.stateful_set {
            set.applied &= set.replicas == replicas;
        }
        observed
    }

    fn refused(&self, replicas: i32) -> BTreeMap<i32, PodCreationFailure> {
        let Some(since) = self.refuses.filter(|_| self.set.is_some()) else {
            return BTreeMap::new();
        };
        let refused = PodCreationFailure {
            since: time(since),
            why: "exceeded quota: pods".to_owned(),
        };
        let missing = (0..replicas).filter(|ordinal| !self.pods.contains_key(ordinal));
        missing.map(|ordinal| (ordinal, refused.clone())).collect()
    }

    fn stateful_set(&self, set: &Set) -> StatefulSet {
        StatefulSet {
            uid: set.uid(),
            replicas: set.replicas,
            generation: set.generation,
            observed_generation: set.looked_at,
            update_revision: set.update.map(revision),
            claim_sizes: set.sizes.clone(),
            terminating: false,
            applied: set.template == self.wanted(),
            template_change: self.template_change(&self.wanted()),
        }
    }

    fn pod(&self, ordinal: i32, pod: &PodSim) -> Pod {
        let broken = self
            .set
            .as_ref()
            .is_some_and(|set| set.revisions[pod.revision].broken());
        let late = self.now - pod.created >= 2 && pod.up_since.is_none();
        let problem = if pod.stuck {
            Some(Problem::new(
                Reason::NodeNotReady,
                "the Kubernetes node node1 is NotReady",
            ))
        } else if late && self.bad.contains_key(&ordinal) {
            self.bad_volume(ordinal)
        } else if late && pod.k8s_node.is_none() {
            let message = "0/3 nodes are available";
            Some(Problem::new(Reason::Unschedulable, message))
        } else if late && broken {
            Some(Problem::new(Reason::CrashLoopBackOff, "exit code 1"))
        } else {
            None
        };
        Pod {
            name: format!("meta-{ordinal}"),
            uid: pod.uid.to_string(),
            resource_version: pod.version.to_string(),
            ip: Some("10.0.0.1".to_owned()),
            node: pod.k8s_node.map(name),
            image: None,
            revision: Some(revision(pod.revision)),
            ready: pod.ready_since.is_some(),
            ready_since: pod.ready_since.map(time),
            unready_since: pod.unready_since.map(time),
            unready_reason: None,
            created: time(pod.created),
            running_since: pod.up_since.map(time),
            terminating: pod.stopping_since.is_some(),
            labelled_controller: pod.labelled,
            addresses: pod.addresses_annotation.clone(),
            problem,
            last_crash: None,
        }
    }

    fn claims(&self) -> BTreeMap<(String, i32), Claim> {
        let claim = |ordinal: &i32, disk: &Disk| Claim {
            name: format!("log-meta-{ordinal}"),
            uid: self.claim_uid(disk),
            first_uid: format!("claim-{}", disk.directory),
            size: format!("{}Gi", disk.volume.asked),
            bound: true,
            storage_class: None,
            class_missing: false,
            volume: None,
            provisioned_for: self.tied_to(*ordinal).pop(),
            tied_to: self.tied_to(*ordinal),
            reach: self.reach(*ordinal),
            terminating: self.doomed_claims.contains(ordinal),
            cluster_id: None,
            growth: Growth {
                capacity: Some(format!("{}Gi", disk.volume.has)),
                asked_at: Some(time(disk.volume.asked_at)),
                pending_since: disk.volume.pending_since.map(time),
                error: None,
                refused_by_class: !self.can_grow,
            },
        };
        self.disks
            .iter()
            .map(|(ordinal, disk)| (("log".to_owned(), *ordinal), claim(ordinal, disk)))
            .collect()
    }

    fn member(&self, ordinal: i32) -> Member {
        let leader = self.leader.filter(|_| self.has_quorum());
        let caught_up = leader.is_some()
            && self.follows(ordinal)
            && self.lag(ordinal) == 0
            && !self.stopping(ordinal);
        let set = self.set.as_ref().expect("pods imply a StatefulSet");
        Member {
            quorum: self.quorum(ordinal),
            version: set.revisions[self.pods[&ordinal].revision].version.clone(),
            post_restart: leader.map(|leader| PostRestartResponse {
                node_id: id(ordinal),
                caught_up,
                reason: (!caught_up).then(|| "it lacks entries".to_owned()),
                applied_index: self.disks[&ordinal].matched,
                leader_id: Some(id(leader)),
                term: self.term,
            }),
        }
    }

    fn quorum(&self, ordinal: i32) -> QuorumResponse {
        let disk = &self.disks[&ordinal];
        let Identity { cluster_id, .. } = self.checker.identity.clone().expect("identity exists");
        let leads = self.leader == Some(ordinal);
        let state = match (disk.config, leads) {
            (0, _) => NodeState::Uninitialized,
            (_, true) => NodeState::Leader,
            _ => NodeState::Follower,
        };
        let index = disk.config;
        let newest = usize::try_from(index).expect("in range").checked_sub(1);
        let config = newest.map_or_else(Config::default, |newest| self.configs[newest].clone());
        let book = self.pods[&ordinal].book;
        let rows = |members: &[Voter]| -> Vec<MemberResponse> {
            let rows = members.iter();
            rows.map(|member| self.row(member, leads, book)).collect()
        };
        QuorumResponse {
            cluster_id,
            incarnation: disk.incarnation.clone(),
            node_id: id(ordinal),
            directory_id: disk.directory,
            state,
            leader_id: self.leader.map(id),
            leader_url: None,
            controller_port: None,
            term: self.term,
            commit_index: self.commit,
            last_index: disk.matched,
            last_term: self.term,
            durable_index: disk.matched,
            applied_index: disk.matched,
            log_start_index: 0,
            projection: ProjectionResponse {
                index: disk.matched,
                lag: 0,
                healthy: true,
                stopped: false,
                error: None,
            },
            membership_index: index,
            committed_membership_index: index,
            voters: rows(&config.voters).into_iter().map(voting).collect(),
            outgoing_voters: config.outgoing.as_deref().map(rows),
            observers: rows(&config.observers),
            max_follower_lag: None,
            max_follower_lag_time_ms: None,
            transferring_to: None,
            ready: true,
            stopping: self.stopping(ordinal),
            security: SecurityResponse::default(),
            disk: None,
            nodes: Vec::new(),
            alarms: Vec::new(),
        }
    }

    /// Describes a member as reported by a node whose address book has `book` entries.
    fn row(&self, member: &Voter, by_leader: bool, book: i32) -> MemberResponse {
        let ordinal = i32::try_from(member.id).expect("in range") - 1;
        let there = self.follows(ordinal);
        let disk = self.disks.get(&ordinal);
        let is_own = disk.is_some_and(|disk| disk.directory == member.directory_id);
        MemberResponse {
            id: member.id,
            directory_id: member.directory_id,
            peer_address: (ordinal < book).then(|| format!("meta-{ordinal}:9093")),
            url: None,
            matched_index: by_leader.then(|| self.commit - self.lag(ordinal)),
            lag: by_leader.then(|| self.lag(ordinal)),
            last_contact_ms: by_leader.then_some(if there { 100 } else { 60_000 }),
            last_caught_up_ms: None,
            receiving_snapshot: by_leader.then_some(false),
            stopping: by_leader.then_some(self.stopping(ordinal)),
            caught_up: by_leader.then(|| there && is_own && self.lag(ordinal) <= CAUGHT_UP),
        }
    }

    fn confirmed(&self, leader: i32) -> Leader {
        let voting = self.voting();
        Leader {
            id: id(leader),
            term: self.term,
            quorum: self.quorum(leader),
            features: Some(self.features(leader)),
            brokers: None,
            health: None,
            topic_policies: None,
            pre_restart: voting
                .iter()
                .map(|ordinal| (id(*ordinal), self.verdict(*ordinal, leader)))
                .collect(),
        }
    }

    fn verdict(&self, ordinal: i32, leader: i32) -> PreRestartResponse {
        let able = |other: &i32| {
            *other != ordinal
                && !self.stopping(*other)
                && (*other == leader || self.votes(*other) && self.lag(*other) <= CAUGHT_UP)
        };
        let successors: Vec<u32> = self.voting().into_iter().filter(able).map(id).collect();
        let safe = successors.len() >= self.majority();
        PreRestartResponse {
            node_id: id(ordinal),
            safe,
            reason: (!safe).then(|| "too few would stay".to_owned()),
            is_leader: ordinal == leader,
            majority: u32::try_from(self.majority()).expect("in range"),
            successors,
            commit_index: self.commit,
        }
    }
}

/// Clears `caught_up`, which is only reported for observers.
fn voting(row: MemberResponse) -> MemberResponse {
    MemberResponse {
        caught_up: None,
        ..row
    }
}

pub(super) fn revision(index: usize) -> String {
    format!("meta-r{index}")
}

fn id(ordinal: i32) -> u32 {
    u32::try_from(ordinal + 1).expect("in range")
}
