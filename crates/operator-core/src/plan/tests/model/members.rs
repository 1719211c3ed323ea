//! Models the quorum membership: voters, observers and joint changes.

use super::World;
use super::operator::ReconcileAborted;
use super::quorum::CAUGHT_UP;
use crate::observed::Voter;
use crate::plan::MemberChange;

/// A Raft configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::plan::tests) struct Config {
    pub(in crate::plan::tests) voters: Vec<Voter>,
    /// The previous voters, during a joint change.
    pub(in crate::plan::tests) outgoing: Option<Vec<Voter>>,
    pub(in crate::plan::tests) observers: Vec<Voter>,
}

impl Config {
    fn members(&self) -> impl Iterator<Item = &Voter> {
        self.electors().chain(&self.observers)
    }

    /// Returns the incoming and outgoing voters.
    pub(super) fn electors(&self) -> impl Iterator<Item = &Voter> {
        self.voters.iter().chain(self.outgoing.iter().flatten())
    }
}

fn ordinal(voter: &Voter) -> i32 {
    i32::try_from(voter.id).expect("in range") - 1
}

fn ordinals(voters: &[Voter]) -> Vec<i32> {
    voters.iter().map(ordinal).collect()
}

impl World {
    /// Returns the active configuration, once the quorum is initialised.
    pub(in crate::plan::tests) fn config(&self) -> Option<&Config> {
        self.configs.last()
    }

    /// Returns the index of the active configuration. The model commits every configuration
    /// immediately.
    pub(super) fn membership(&self) -> u64 {
        u64::try_from(self.configs.len()).expect("in range")
    }

    /// Returns the ordinals of the voters. During a joint change, only the incoming set is
    /// included.
    pub(in crate::plan::tests) fn voting(&self) -> Vec<i32> {
        self.config()
            .map_or_default(|config| ordinals(&config.voters))
    }

    /// Returns the ordinals of the voters, including the outgoing ones during a joint change.
    pub(super) fn electors(&self) -> Vec<i32> {
        let electors = self.config().into_iter().flat_map(Config::electors);
        electors.map(ordinal).collect()
    }

    /// Returns the ordinals of all members.
    pub(super) fn following(&self) -> Vec<i32> {
        let mut all: Vec<i32> = self
            .config()
            .into_iter()
            .flat_map(Config::members)
            .map(ordinal)
            .collect();
        all.sort_unstable();
        all.dedup();
        all
    }

    /// Whether the node is running with a member's data directory.
    pub(super) fn follows(&self, ordinal: i32) -> bool {
        let mut members = self.config().into_iter().flat_map(Config::members);
        self.up(ordinal) && members.any(|member| self.is_disk_of(ordinal, member))
    }

    /// Whether the node is running with a voter's data directory.
    pub(super) fn votes(&self, ordinal: i32) -> bool {
        let mut voters = self.config().into_iter().flat_map(Config::electors);
        self.up(ordinal) && voters.any(|voter| self.is_disk_of(ordinal, voter))
    }

    fn is_disk_of(&self, ordinal: i32, member: &Voter) -> bool {
        let disk = self.disks.get(&ordinal);
        self::ordinal(member) == ordinal
            && disk.is_some_and(|disk| disk.directory == member.directory_id)
    }

    /// Whether a majority of the voters is running. During a joint change, this must hold for both
    /// sets.
    pub(super) fn has_quorum(&self) -> bool {
        let Some(config) = self.config() else {
            return false;
        };
        let has_majority = |voters: &Vec<Voter>| {
            let up = voters.iter().filter(|voter| {
                let ordinal = ordinal(voter);
                self.up(ordinal) && self.is_disk_of(ordinal, voter)
            });
            up.count() > voters.len() / 2
        };
        has_majority(&config.voters) && config.outgoing.as_ref().is_none_or(has_majority)
    }

    /// Completes a joint change. Removed voters that are running learn of it, and a leader that is
    /// no longer a voter transfers leadership.
    pub(super) fn settle_members(&mut self) {
        let Some(config) = self.config().filter(|config| config.outgoing.is_some()) else {
            return;
        };
        let last = Config {
            outgoing: None,
            ..config.clone()
        };
        let (voting, mut removed) = (self.voting(), self.electors());
        removed.retain(|ordinal| !voting.contains(ordinal) && self.votes(*ordinal));
        self.configs.push(last);
        let index = self.membership();
        for ordinal in removed {
            self.disks.get_mut(&ordinal).expect("disk exists").config = index;
        }
        let leads = |leader: i32| voting.contains(&leader);
        if !self.leader.is_some_and(leads) {
            self.leader = None;
            if let Some(next) = voting.into_iter().find(|next| self.is_healthy_voter(*next)) {
                self.lead(next);
            }
        }
    }

    /// Applies the controller's preconditions for a membership change.
    fn may_change(&self, controller: i32, expected: u64) -> Result<Config, ReconcileAborted> {
        let config = self.config().ok_or(ReconcileAborted)?;
        let leads = self.leader == Some(controller) && self.has_quorum();
        if !leads || config.outgoing.is_some() || expected != self.membership() {
            return Err(ReconcileAborted);
        }
        Ok(config.clone())
    }

    pub(super) fn change_members(
        &mut self,
        controller: i32,
        change: &MemberChange,
        expected: u64,
    ) -> Result<(), ReconcileAborted> {
        match change {
            MemberChange::AddObserver(member) => self.add_observer(controller, member, expected),
            MemberChange::RemoveObserver(id) => self.remove_observer(controller, *id, expected),
            MemberChange::Voters { voters, .. } => self.change_voters(controller, voters, expected),
        }
    }

    fn add_observer(
        &mut self,
        controller: i32,
        member: &Voter,
        expected: u64,
    ) -> Result<(), ReconcileAborted> {
        let mut config = self.may_change(controller, expected)?;
        if config.voters.contains(member) {
            return Err(ReconcileAborted);
        }
        let is_voter = config.voters.iter().any(|voter| voter.id == member.id);
        if !is_voter && ordinal(member) >= self.cluster.spec.replicas && self.checker.is_fresh {
            self.record_violation(format!(
                "added node {}, which the spec does not require",
                member.id
            ));
        }
        config.observers.retain(|known| known.id != member.id);
        config.observers.push(member.clone());
        self.configs.push(config);
        Ok(())
    }

    fn remove_observer(
        &mut self,
        controller: i32,
        id: u32,
        expected: u64,
    ) -> Result<(), ReconcileAborted> {
        let mut config = self.may_change(controller, expected)?;
        config.observers.retain(|known| known.id != id);
        self.configs.push(config);
        Ok(())
    }

    fn change_voters(
        &mut self,
        controller: i32,
        voters: &[Voter],
        expected: u64,
    ) -> Result<(), ReconcileAborted> {
        let config = self.may_change(controller, expected)?;
        let mut new = voters.iter().filter(|voter| !config.voters.contains(voter));
        let may_vote = |voter: &Voter| {
            let ordinal = ordinal(voter);
            config.observers.contains(voter)
                && self.follows(ordinal)
                && self.lag(ordinal) <= CAUGHT_UP
        };
        if !new.all(may_vote) {
            return Err(ReconcileAborted);
        }
        self.check_voters(&config, voters);
        let observers = config.observers.iter();
        let observers = observers.filter(|observer| !voters.contains(observer));
        self.configs.push(Config {
            voters: voters.to_vec(),
            outgoing: Some(config.voters.clone()),
            observers: observers.cloned().collect(),
        });
        Ok(())
    }

    /// Returns the pod whose member is recorded for replacement.
    fn to_replace(&self) -> Option<i32> {
        let status = self.cluster.status.as_ref()?;
        let automatic = status.automatic_replacement.as_ref();
        let replacement = automatic.or(status.replacement.as_ref())?;
        replacement.pod_name.strip_prefix("meta-")?.parse().ok()
    }

    /// Checks a voter change against the members' actual state rather than what the operator
    /// observed.
    fn check_voters(&mut self, before: &Config, voters: &[Voter]) {
        let stopped = self.checker.stopped_by_operator.clone();
        let (old, staying) = (ordinals(&before.voters), ordinals(voters));
        let gone = || old.iter().filter(|ordinal| !staying.contains(ordinal));
        let mut changed = gone().chain(staying.iter().filter(|ordinal| !old.contains(ordinal)));
        // Replacing a lost disk changes no ordinal, and a requested replacement changes one.
        let is_replacement = changed.all(|ordinal| Some(*ordinal) == self.to_replace());
        let harms = gone().any(|ordinal| self.is_healthy_member(*ordinal));
        for ordinal in gone() {
            self.checker.stopped_by_operator.remove(ordinal);
        }
        let needed = |ordinal: &i32| self.voting().contains(ordinal);
        if stopped.iter().any(needed) && (harms || !is_replacement) {
            self.record_violation(format!(
                "changed the voters while {stopped:?} were still down after the operator stopped \
                 them"
            ));
        }
        if !self.checker.is_fresh {
            return;
        }
        let healthy = staying
            .iter()
            .filter(|ordinal| self.is_healthy_member(**ordinal));
        let healthy = healthy.count();
        if healthy <= staying.len() / 2 {
            self.record_violation(format!(
                "only {healthy} of the voters {staying:?} would be healthy"
            ));
        }
        let must_be_whole = harms || !is_replacement && gone().next().is_some();
        if must_be_whole && healthy < staying.len() {
            self.record_violation(format!(
                "removed voters while only {healthy} of {staying:?} were healthy"
            ));
        }
        let asked: Vec<i32> = (0..self.cluster.spec.replicas).collect();
        if staying != asked && !is_replacement {
            self.record_violation(format!(
                "set the voters to {staying:?} instead of {asked:?}"
            ));
        }
    }

    fn is_healthy_member(&self, ordinal: i32) -> bool {
        self.follows(ordinal) && !self.stopping(ordinal) && self.lag(ordinal) <= CAUGHT_UP
    }

    /// Checks and applies a PVC deletion. Kubernetes keeps the PVC until its pod is gone.
    pub(super) fn delete_claim(&mut self, ordinal: i32) {
        if self.following().contains(&ordinal) {
            self.record_violation(format!("deleted the PVC of member {ordinal}"));
        }
        if !self.pods.contains_key(&ordinal) {
            self.disks.remove(&ordinal);
            self.bad.remove(&ordinal);
            return;
        }
        // A volume from an earlier incarnation may be deleted, since its pod cannot start.
        if self.to_replace() != Some(ordinal) && self.can_start_on(ordinal) {
            self.record_violation(format!("deleted the PVC of pod {ordinal} while in use"));
        }
        self.doomed_claims.insert(ordinal);
    }
}
