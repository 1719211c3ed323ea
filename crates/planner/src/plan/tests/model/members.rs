//! The members of the quorum: who votes, who only follows, and a joint change from one set of voters to another.

use super::World;
use super::operator::Stopped;
use super::quorum::CAUGHT_UP;
use crate::observed::Voter;
use crate::plan::MemberChange;

/// A configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::plan::tests) struct Config {
    pub(in crate::plan::tests) voters: Vec<Voter>,
    /// The voters before, while both sets decide.
    pub(in crate::plan::tests) outgoing: Option<Vec<Voter>>,
    pub(in crate::plan::tests) observers: Vec<Voter>,
}

impl Config {
    /// All members.
    fn members(&self) -> impl Iterator<Item = &Voter> {
        self.electors().chain(&self.observers)
    }

    /// The voters of both sets.
    pub(super) fn electors(&self) -> impl Iterator<Item = &Voter> {
        self.voters.iter().chain(self.outgoing.iter().flatten())
    }
}

fn ordinal(voter: &Voter) -> i32 {
    i32::try_from(voter.id).expect("small") - 1
}

fn ordinals(voters: &[Voter]) -> Vec<i32> {
    voters.iter().map(ordinal).collect()
}

impl World {
    /// The configuration in force, once the quorum is initialized.
    pub(in crate::plan::tests) fn config(&self) -> Option<&Config> {
        self.configs.last()
    }

    /// Its index. All of them are committed.
    pub(super) fn membership(&self) -> u64 {
        u64::try_from(self.configs.len()).expect("small")
    }

    /// Ordinals of the voters, of the new ones during a change.
    pub(in crate::plan::tests) fn voting(&self) -> Vec<i32> {
        self.config()
            .map(|config| ordinals(&config.voters))
            .unwrap_or_default()
    }

    /// Ordinals of the voters, during a change of the new and the old ones.
    pub(super) fn electors(&self) -> Vec<i32> {
        let electors = self.config().into_iter().flat_map(Config::electors);
        electors.map(ordinal).collect()
    }

    /// Ordinals of all members.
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

    /// The node runs with the directory of a member.
    pub(super) fn follows(&self, ordinal: i32) -> bool {
        let mut members = self.config().into_iter().flat_map(Config::members);
        self.up(ordinal) && members.any(|member| self.is_disk_of(ordinal, member))
    }

    /// The node runs with the directory of a voter.
    pub(super) fn votes(&self, ordinal: i32) -> bool {
        let mut voters = self.config().into_iter().flat_map(Config::electors);
        self.up(ordinal) && voters.any(|voter| self.is_disk_of(ordinal, voter))
    }

    fn is_disk_of(&self, ordinal: i32, member: &Voter) -> bool {
        let disk = self.disks.get(&ordinal);
        self::ordinal(member) == ordinal
            && disk.is_some_and(|disk| disk.directory == member.directory_id)
    }

    /// A majority of voters runs, and during a change one of the old voters too.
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

    /// The leader finishes a change that is under way. If it has lost its vote, it hands over.
    pub(super) fn settle_members(&mut self) {
        let Some(config) = self.config().filter(|config| config.outgoing.is_some()) else {
            return;
        };
        let last = Config {
            outgoing: None,
            ..config.clone()
        };
        self.configs.push(last);
        let voting = self.voting();
        let leads = |leader: i32| voting.contains(&leader);
        if !self.leader.is_some_and(leads) {
            self.leader = None;
            if let Some(next) = voting.into_iter().find(|next| self.holds(*next)) {
                self.lead(next);
            }
        }
    }

    /// What the controller checks before each change.
    fn may_change(&self, controller: i32, expected: u64) -> Result<Config, Stopped> {
        let config = self.config().ok_or(Stopped)?;
        let leads = self.leader == Some(controller) && self.has_quorum();
        if !leads || config.outgoing.is_some() || expected != self.membership() {
            return Err(Stopped);
        }
        Ok(config.clone())
    }

    pub(super) fn change_members(
        &mut self,
        controller: i32,
        change: &MemberChange,
        expected: u64,
    ) -> Result<(), Stopped> {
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
    ) -> Result<(), Stopped> {
        let mut config = self.may_change(controller, expected)?;
        if config.voters.contains(member) {
            return Err(Stopped);
        }
        let is_voter = config.voters.iter().any(|voter| voter.id == member.id);
        if !is_voter && ordinal(member) >= self.cluster.spec.replicas && self.watch.is_fresh {
            self.complain(format!("adds node {}, which nobody asked for", member.id));
        }
        config.observers.retain(|known| known.id != member.id);
        config.observers.push(member.clone());
        self.configs.push(config);
        Ok(())
    }

    fn remove_observer(&mut self, controller: i32, id: u32, expected: u64) -> Result<(), Stopped> {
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
    ) -> Result<(), Stopped> {
        let config = self.may_change(controller, expected)?;
        let mut new = voters.iter().filter(|voter| !config.voters.contains(voter));
        let may_vote = |voter: &Voter| {
            let ordinal = ordinal(voter);
            config.observers.contains(voter)
                && self.follows(ordinal)
                && self.lag(ordinal) <= CAUGHT_UP
        };
        if !new.all(may_vote) {
            return Err(Stopped);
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

    /// The pod whose member is to be replaced by request.
    fn to_replace(&self) -> Option<i32> {
        let status = self.cluster.status.as_ref()?;
        let automatic = status.automatic_replacement.as_ref();
        let replacement = automatic.or(status.replacement.as_ref())?;
        replacement.pod_name.strip_prefix("meta-")?.parse().ok()
    }

    /// Judges a change by the real state of the members, not by what the planner saw.
    fn check_voters(&mut self, before: &Config, voters: &[Voter]) {
        let stopped = self.watch.stopped_by_planner.clone();
        let (old, staying) = (ordinals(&before.voters), ordinals(voters));
        let gone = || old.iter().filter(|ordinal| !staying.contains(ordinal));
        let mut changed = gone().chain(staying.iter().filter(|ordinal| !old.contains(ordinal)));
        // A lost disk changes no ordinal, a request one.
        let is_replacement = changed.all(|ordinal| Some(*ordinal) == self.to_replace());
        let harms = gone().any(|ordinal| self.holds_as_member(*ordinal));
        for ordinal in gone() {
            self.watch.stopped_by_planner.remove(ordinal);
        }
        let needed = |ordinal: &i32| self.voting().contains(ordinal);
        if stopped.iter().any(needed) && (harms || !is_replacement) {
            self.complain(format!(
                "changes the voters while {stopped:?} are down because the planner stopped them"
            ));
        }
        if !self.watch.is_fresh {
            return;
        }
        let healthy = staying
            .iter()
            .filter(|ordinal| self.holds_as_member(**ordinal));
        let healthy = healthy.count();
        if healthy <= staying.len() / 2 {
            self.complain(format!(
                "{healthy} of the voters {staying:?} would be healthy"
            ));
        }
        let must_be_whole = harms || !is_replacement && gone().next().is_some();
        if must_be_whole && healthy < staying.len() {
            self.complain(format!(
                "removes voters although only {healthy} of {staying:?} are healthy"
            ));
        }
        let asked: Vec<i32> = (0..self.cluster.spec.replicas).collect();
        if staying != asked && !is_replacement {
            self.complain(format!("makes {staying:?} the voters instead of {asked:?}"));
        }
    }

    fn holds_as_member(&self, ordinal: i32) -> bool {
        self.follows(ordinal) && !self.stopping(ordinal) && self.lag(ordinal) <= CAUGHT_UP
    }

    /// Judges the deletion of a claim. Kubernetes keeps it until its pod is gone.
    pub(super) fn delete_claim(&mut self, ordinal: i32) {
        if self.following().contains(&ordinal) {
            self.complain(format!("deletes the claim of member {ordinal}"));
        }
        if !self.pods.contains_key(&ordinal) {
            self.disks.remove(&ordinal);
            self.bad.remove(&ordinal);
            return;
        }
        // A former volume is in use by a pod that cannot start.
        if self.to_replace() != Some(ordinal) && self.can_start_on(ordinal) {
            self.complain(format!("deletes the claim of {ordinal}, which is in use"));
        }
        self.doomed_claims.insert(ordinal);
    }
}
