//! Runs a reconcile against the model, optionally stopping after its first few writes.

use std::collections::{BTreeMap, BTreeSet};

use dmq_crd::status::{Operation, OperationType};

use super::invariants::Log;
use super::members::Config;
use super::{Set, World};
use crate::observed::{CreateOnce, Identity, Observed, Voter};
use crate::plan::{Action, Plan, Requeue, Stage, plan, size};
use crate::report;

/// The state observed by a reconcile, with the resource version it read.
#[derive(Clone)]
pub(in crate::plan::tests) struct Observation {
    pub(in crate::plan::tests) observed: Observed,
    version: u64,
}

/// Signals that the reconcile was aborted.
pub(super) struct ReconcileAborted;

impl World {
    /// Observes the world, with the `silent` nodes not responding.
    pub(in crate::plan::tests) fn observe(&self, silent: &BTreeSet<i32>) -> Observation {
        Observation {
            observed: self.observed(silent),
            version: self.version,
        }
    }

    /// Runs a complete reconcile.
    pub(in crate::plan::tests) fn reconcile(&mut self, log: &mut Log) -> Plan {
        let observation = self.observe(&BTreeSet::new());
        self.act(&observation, usize::MAX, true, log)
    }

    /// Plans and then executes at most `writes` writes, starting with the status. `fresh` means
    /// that nothing has changed since the observation.
    pub(in crate::plan::tests) fn act(
        &mut self,
        observation: &Observation,
        writes: usize,
        fresh: bool,
        log: &mut Log,
    ) -> Plan {
        let planned = plan(&observation.observed);
        self.checker.is_fresh = fresh;
        log.record(&planned);
        log.record_operation(&observation.observed, &planned);
        self.check_plan(&observation.observed, &planned);
        let _ = self.write(observation, &planned, writes, fresh);
        planned
    }

    fn write(
        &mut self,
        observation: &Observation,
        planned: &Plan,
        writes: usize,
        fresh: bool,
    ) -> Result<(), ReconcileAborted> {
        let mut version = observation.version;
        let mut left = writes;
        let previous = observation.observed.cluster.status.as_ref();
        let status = report::status(&observation.observed, planned, previous);
        if previous != Some(&status) {
            take(&mut left)?;
            self.same(version)?;
            self.cluster.status = Some(status);
            self.version += 1;
            version = self.version;
        }
        for action in &planned.actions {
            take(&mut left)?;
            self.perform(action, &observation.observed, &mut version, fresh)?;
        }
        if planned.report.stage == Stage::Steady && planned.requeue == Requeue::Idle {
            self.check_labels();
        }
        Ok(())
    }

    /// Fails on a stale resource version, as the API server would.
    fn same(&self, version: u64) -> Result<(), ReconcileAborted> {
        if self.version == version {
            Ok(())
        } else {
            Err(ReconcileAborted)
        }
    }

    /// Writes `status.operation`, and returns the new resource version.
    fn set_operation(&mut self, operation: Option<Operation>) -> u64 {
        self.cluster.status.get_or_insert_default().operation = operation;
        self.version += 1;
        self.version
    }

    fn perform(
        &mut self,
        action: &Action,
        observed: &Observed,
        version: &mut u64,
        fresh: bool,
    ) -> Result<(), ReconcileAborted> {
        match action {
            Action::CreateIdentity(identity) => self.create_identity(identity),
            Action::ChangeSecret(_)
            | Action::RefreshSecrets { .. }
            | Action::StopTask { .. }
            | Action::ApplyRetention => {
                unreachable!("TLS, injected sidecars and owner references are not modelled")
            }
            Action::CreateToken => self.token = true,
            Action::ApplyOwnedResources => self.book = size(observed).addresses,
            Action::RefreshAddresses { pods, value } => self.refresh_addresses(pods, value),
            Action::ChangeMembers {
                controller,
                change,
                expected_index,
            } => return self.change_members(*controller, change, *expected_index),
            Action::DeleteClaims { claims } => return self.delete_claims(observed, claims),
            Action::ApplyStatefulSet {
                replicas,
                claim_sizes,
            } => return self.apply(observed, *replicas, claim_sizes),
            Action::GrowClaim { claim, uid, size } => {
                return self.grow_claim(observed, claim, uid, size);
            }
            Action::DeleteStatefulSet { uid } => return self.delete_set(uid),
            Action::ScaleStatefulSet { replicas } => return self.scale_set(observed, *replicas),
            Action::CreateVoters(voters) | Action::EndRecovery { voters, .. } => {
                self.create_voters(voters);
            }
            Action::Initialize {
                ordinal, voters, ..
            } => return self.initialize(*ordinal, voters),
            Action::BeginIncarnation(identity, recovery) => {
                self.begin_incarnation(identity, recovery);
            }
            Action::CreateTask(task) => self.create_task(task),
            Action::RestoreBackup(_) => self.restore_backup(),
            Action::DeleteTask { uid, .. } => self.delete_task(uid),
            // The model's kubelets never die, so they overwrite the mark with their own result.
            Action::MarkUnready { .. } => {}
            Action::UnlabelController { pods } => self.unlabel(pods),
            Action::LabelController { pod, uid } => return self.label(pod, uid),
            Action::BeginOperation(operation) => {
                self.same(*version)?;
                self.check_recovery(observed, operation);
                *version = self.set_operation(Some(operation.clone()));
            }
            Action::EndOperation(_) => {
                self.same(*version)?;
                *version = self.set_operation(None);
            }
            Action::Transfer {
                from,
                target,
                expected_term,
            } => return self.transfer(*from, *target, *expected_term),
            Action::AlterTopicPolicies(_) => unreachable!("the model has no topic policies"),
            Action::RaiseFeatureLevel { controller, level } => {
                return self.raise_feature_level(*controller, *level, fresh);
            }
            Action::DeletePod {
                pod,
                uid,
                resource_version,
                reason,
            } => return self.delete(pod, (uid, resource_version), reason, fresh),
        }
        Ok(())
    }

    fn create_identity(&mut self, identity: &Identity) {
        if self.identity.is_some() {
            return;
        }
        let planned = self.checker.identity.clone();
        if planned.is_some_and(|planned| planned.cluster_id != identity.cluster_id) {
            self.record_violation("created a second identity with a new cluster ID".to_owned());
        }
        self.identity = Some(identity.clone());
        self.checker.identity = Some(identity.clone());
    }

    fn apply(
        &mut self,
        observed: &Observed,
        replicas: i32,
        sizes: &BTreeMap<String, String>,
    ) -> Result<(), ReconcileAborted> {
        if self.identity.is_none() {
            self.record_violation("created pods before the identity".to_owned());
        }
        let spec = &observed.cluster.spec;
        let wanted = super::Template {
            version: spec.version.clone().unwrap_or_default(),
            config: spec.config.get("log.level").cloned().unwrap_or_default(),
            operator: self.operator,
        };
        self.check_window(observed, &wanted, replicas);
        // All pods stop during a recovery.
        let recovers = replicas == 0 && observed.leader.is_none() && is_recovering(observed);
        let voters = if recovers {
            Vec::new()
        } else {
            self.electors()
        };
        let is_unchanged = self.members_are_unchanged(observed);
        let mut all = BTreeMap::from([
            ("log".to_owned(), spec.storage.size.clone()),
            ("data".to_owned(), "10Gi".to_owned()),
        ]);
        all.extend(sizes.clone());
        let asked = observed.cluster.metadata.generation;
        let Some(set) = self.set.as_mut().filter(|set| !set.is_gone) else {
            self.make_set((wanted, asked), replicas, all, &voters);
            return Ok(());
        };
        let before = observed.stateful_set.as_ref();
        let is_late = match before {
            // The write is conditional on the observed resourceVersion, and the membership is
            // checked again before pods are removed.
            Some(before) => {
                (&before.uid, before.generation) != (&set.uid(), set.generation)
                    || replicas < before.replicas && !is_unchanged
            }
            // Kubernetes rejects changes to volume claim templates.
            None => set.sizes != all,
        };
        if is_late {
            return Err(ReconcileAborted);
        }
        let stopped = voters
            .iter()
            .find(|voter| (replicas..set.replicas).contains(*voter));
        let stopped = stopped.map(|voter| format!("scaled to {replicas} while {voter} is a voter"));
        let is_resized = set.sizes != all;
        let problem = is_resized.then(|| "changed a volume claim template".to_owned());
        let problem = problem.or(stopped);
        set.asked = asked;
        if set.template != wanted || set.replicas != replicas {
            set.template = wanted;
            set.replicas = replicas;
            set.generation += 1;
        }
        if let Some(problem) = problem {
            self.record_violation(problem);
        }
        Ok(())
    }

    fn create_voters(&mut self, voters: &[Voter]) {
        if self.voters.is_some() {
            return;
        }
        if self.recovery.is_some() {
            let is_led = self.leader.is_some();
            if self.checker.is_fresh && !is_led {
                self.record_violation("completed a recovery without a controller".to_owned());
            }
            self.voters = Some(voters.to_vec());
            return;
        }
        let replicas = self.set.as_ref().map_or(0, |set| set.replicas);
        let right = (0..replicas).all(|ordinal| {
            let id = u32::try_from(ordinal + 1).expect("in range");
            let disk = self.disks.get(&ordinal);
            disk.is_some_and(|disk| {
                disk.config == 0
                    && voters.contains(&Voter {
                        id,
                        directory_id: disk.directory,
                    })
            })
        });
        let all = i32::try_from(voters.len()).is_ok_and(|count| count == replicas);
        if !right || !all || self.config().is_some() {
            self.record_violation(format!(
                "recorded voters other than the {replicas} empty members: {voters:?}"
            ));
        }
        self.voters = Some(voters.to_vec());
    }

    fn initialize(&mut self, ordinal: i32, voters: &[Voter]) -> Result<(), ReconcileAborted> {
        if self.voters.as_deref() != Some(voters) {
            self.record_violation("initialised with voters that were not recorded".to_owned());
        }
        // An initialised member accepts the same request again as a no-op.
        let again = self.disks.get(&ordinal).is_some_and(|disk| disk.config > 0);
        let first = self.configs.first();
        let other = first.is_some_and(|config| config.voters != voters);
        if other || self.term > 0 && !again {
            self.record_violation("initialised the quorum twice".to_owned());
        }
        let lowest = voters.iter().map(|voter| voter.id).min();
        if lowest != u32::try_from(ordinal + 1).ok() {
            self.record_violation(format!("sent the initialise request to pod {ordinal}"));
        }
        let pinned = voters.iter().all(|voter| {
            let ordinal = i32::try_from(voter.id).expect("in range") - 1;
            self.up(ordinal)
                && self
                    .disks
                    .get(&ordinal)
                    .is_some_and(|disk| disk.directory == voter.directory_id)
        });
        let disk = self.disks.get_mut(&ordinal).ok_or(ReconcileAborted)?;
        if !pinned {
            return Err(ReconcileAborted);
        }
        if disk.config == 0 {
            disk.config = 1;
            self.level = self.common_level();
            self.configs = vec![Config {
                voters: voters.to_vec(),
                ..Config::default()
            }];
        }
        Ok(())
    }

    /// Models the kubelet refreshing an updated pod's files. Sometimes it has not seen the new
    /// ConfigMap yet.
    fn refresh_addresses(&mut self, pods: &[String], value: &str) {
        self.checker.notifications += 1;
        let (book, is_late) = (self.book, self.checker.notifications % 3 == 1);
        for (ordinal, pod) in &mut self.pods {
            if pods.contains(&format!("meta-{ordinal}")) {
                pod.addresses_annotation = Some(value.to_owned());
                pod.version += 1;
                if !is_late {
                    pod.book = book;
                }
            }
        }
    }

    fn delete_claims(
        &mut self,
        observed: &Observed,
        claims: &[String],
    ) -> Result<(), ReconcileAborted> {
        let set = self.set.as_ref().and_then(Set::there);
        let generation = set.map(|set| set.generation);
        let before = observed.stateful_set.as_ref().map(|set| set.generation);
        if generation != before || !self.members_are_unchanged(observed) {
            return Err(ReconcileAborted);
        }
        for claim in claims {
            self.delete_claim(ordinal(claim));
        }
        Ok(())
    }

    fn members_are_unchanged(&self, observed: &Observed) -> bool {
        let leader = observed.leader.as_ref();
        leader.is_none_or(|leader| leader.quorum.membership_index == self.membership())
    }

    fn unlabel(&mut self, pods: &[String]) {
        for (ordinal, pod) in &mut self.pods {
            if pod.labelled && pods.contains(&format!("meta-{ordinal}")) {
                pod.labelled = false;
                pod.version += 1;
            }
        }
    }

    fn label(&mut self, name: &str, uid: &str) -> Result<(), ReconcileAborted> {
        let pod = self.pods.get_mut(&ordinal(name)).ok_or(ReconcileAborted)?;
        if pod.uid.to_string() != uid {
            return Err(ReconcileAborted);
        }
        pod.labelled = true;
        pod.version += 1;
        Ok(())
    }

    /// Checks that at most one pod has the controller label in the steady state.
    fn check_labels(&mut self) {
        let labelled: Vec<i32> = self
            .pods
            .iter()
            .filter(|(_, pod)| pod.labelled)
            .map(|(ordinal, _)| *ordinal)
            .collect();
        if labelled.len() > 1 {
            self.record_violation(format!("{labelled:?} all have the controller label"));
        }
    }

    fn transfer(&mut self, from: i32, target: u32, term: u64) -> Result<(), ReconcileAborted> {
        let to = i32::try_from(target).expect("in range") - 1;
        self.checker.transfers += 1;
        if self.leader != Some(from)
            || self.term != term
            || !self.is_healthy_voter(to)
            || self.transfers_fail
        {
            return Err(ReconcileAborted);
        }
        let newest = self.set.as_ref().and_then(|set| set.update);
        let is_outdated = |ordinal: i32| Some(self.pods[&ordinal].revision) != newest;
        if is_outdated(to) && !(self.is_leaving(from) && is_outdated(from)) {
            self.record_violation(format!("transferred leadership to outdated pod {to}"));
        }
        self.lead(to);
        Ok(())
    }

    fn delete(
        &mut self,
        name: &str,
        (uid, version): (&str, &str),
        reason: &str,
        fresh: bool,
    ) -> Result<(), ReconcileAborted> {
        let ordinal = ordinal(name);
        let pod = self.pods.get(&ordinal).ok_or(ReconcileAborted)?;
        if pod.uid.to_string() != uid
            || pod.version.to_string() != version
            || pod.stopping_since.is_some()
        {
            return Err(ReconcileAborted);
        }
        self.check_deletion(ordinal, fresh);
        self.check_approval(ordinal, reason, fresh);
        if self.votes(ordinal) {
            // A node that was already down does not count as stopped by the operator.
            self.checker.stopped_by_operator.insert(ordinal);
        }
        *self.checker.restarts.entry(ordinal).or_default() += 1;
        self.stop(ordinal);
        Ok(())
    }
}

fn take(left: &mut usize) -> Result<(), ReconcileAborted> {
    *left = left.checked_sub(1).ok_or(ReconcileAborted)?;
    Ok(())
}

fn is_recovering(observed: &Observed) -> bool {
    let status = observed.cluster.status.as_ref();
    let operation = status.and_then(|status| status.operation.as_ref());
    operation.is_some_and(|operation| operation.type_ == OperationType::Recover)
        || observed.recovery.is_some() && observed.voters == CreateOnce::Absent
}

pub(super) fn ordinal(name: &str) -> i32 {
    let digits = name.rsplit('-').next().unwrap_or_default();
    digits.parse().expect("pod name ends in an ordinal")
}
