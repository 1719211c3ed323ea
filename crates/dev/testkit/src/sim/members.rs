//! Tracks the quorum's configurations and works out which disks it can afford to lose.

use dmq_raft::{Configuration, Entry, EntryKind, LogIndex, MemberId};

use super::history::Violation;
use super::world::World;

impl World {
    /// Records any configuration entries that a member writes.
    pub(super) fn record_configurations(&mut self, entries: &[Entry]) {
        for entry in entries {
            if entry.kind == EntryKind::Configuration
                && let Ok(configuration) = Configuration::decode(&entry.payload)
            {
                let place = (entry.index, entry.term);
                self.history.configurations.insert(place, configuration);
            }
        }
    }

    /// Returns the latest committed configuration known to any running member, and its index.
    pub(super) fn membership(&self) -> Option<(LogIndex, Configuration)> {
        let statuses = self
            .nodes
            .iter()
            .filter_map(|node| Some(node.process.as_ref()?.driver.status()));
        let newest = statuses.max_by_key(|status| status.committed_membership_index)?;
        let (index, active) = newest.configuration;
        if newest.committed_membership_index == index {
            return (index > LogIndex(0)).then(|| (index, active.as_ref().clone()));
        }
        let index = newest.committed_membership_index;
        let term = self.history.term_at(index)?;
        let committed = self.history.configurations.get(&(index, term))?;
        Some((index, committed.clone()))
    }

    /// Whether the member still has its original, undamaged disk.
    pub(super) fn is_intact(&self, member: MemberId) -> bool {
        let position = self.position(member);
        position.is_some_and(|node| !self.nodes[node].damaged)
    }

    /// Whether every configuration that could be active would keep its majority without this node's
    /// disk.
    pub(super) fn can_lose(&self, node: usize) -> bool {
        let Some((committed, _)) = self.membership() else {
            return false;
        };
        let lost = self.nodes[node].member();
        let intact = |member: &MemberId| *member != lost && self.is_intact(*member);
        let requested = self.admin.requested_voters();
        let mut active = self
            .history
            .configurations
            .iter()
            .filter(|((index, _), _)| *index >= committed)
            .map(|(_, configuration)| configuration)
            .chain(&requested);
        !self.nodes[node].damaged && active.all(|configuration| configuration.has_quorum(intact))
    }

    /// Restarts a damaged node on an empty disk, under a new member ID.
    pub(super) fn replace(&mut self, node: usize) -> Result<(), Violation> {
        if !self.params.membership || !self.nodes[node].damaged {
            return Ok(());
        }
        self.faults.replaced_disks += 1;
        self.trace(node, || "is wiped".into());
        let params = self.params.clone();
        self.nodes[node].wipe(&params);
        self.start_node(node)
    }
}
