//! What only a leader has: its peers' progress, its heartbeat timer and the reads that it confirms.

use std::collections::BTreeMap;

use crate::leader_reads::LeaderReads;
use crate::progress::{Progress, ProgressState, Removal};
use crate::{Configuration, EntryId, LogIndex, MemberId};

/// The state of one term of leadership.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Leadership {
    pub(crate) peers: BTreeMap<MemberId, Progress>,
    pub(crate) reads: LeaderReads,
    /// Ticks since the last round of heartbeats.
    heartbeat_elapsed_ticks: u32,
}

impl Leadership {
    /// The start of a term. `next` is the first index that the peers may lack.
    pub(crate) fn new(me: MemberId, configuration: &Configuration, next: LogIndex) -> Self {
        let others = configuration.members().filter(|member| **member != me);
        let peers = others
            .map(|member| (*member, Progress::new(next)))
            .collect();
        Self {
            peers,
            reads: LeaderReads::default(),
            heartbeat_elapsed_ticks: 0,
        }
    }

    /// Highest index that the member is known to have on disk; 0 for a member that is not followed.
    pub(crate) fn matched(&self, member: &MemberId) -> LogIndex {
        self.peers
            .get(member)
            .map_or(LogIndex(0), |progress| progress.matched)
    }

    /// Highest round of heartbeats that the member answered.
    pub(crate) fn round(&self, member: &MemberId) -> u64 {
        self.peers.get(member).map_or(0, |progress| progress.round)
    }

    pub(crate) fn heard_within(&self, member: &MemberId, ticks: u32) -> bool {
        self.peers
            .get(member)
            .is_some_and(|progress| progress.silent_ticks < ticks)
    }

    /// The lowest index of a snapshot on its way to a peer. The log behind it must be kept.
    pub(crate) fn lowest_snapshot(&self) -> Option<LogIndex> {
        let in_transfer = self
            .peers
            .values()
            .filter_map(|progress| match progress.state {
                ProgressState::Snapshot { last, .. } => Some(last.index),
                _ => None,
            });
        in_transfer.min()
    }

    /// Counts a tick of silence for every peer.
    pub(crate) fn tick(&mut self) {
        for progress in self.peers.values_mut() {
            progress.silent_ticks += 1;
        }
    }

    /// Counts a tick between two rounds of heartbeats. Returns whether the next round is due.
    pub(crate) fn tick_heartbeat(&mut self, heartbeat_ticks: u32) -> bool {
        self.heartbeat_elapsed_ticks += 1;
        let due = self.heartbeat_elapsed_ticks >= heartbeat_ticks;
        if due {
            self.heartbeat_elapsed_ticks = 0;
        }
        due
    }

    /// Follows the members of the configuration at `index`, which was just appended. A peer that is no member any more
    /// is still sent that entry and the news that it is committed: without them the peer would go on campaigning.
    pub(crate) fn follow_members(
        &mut self,
        me: MemberId,
        configuration: &Configuration,
        index: LogIndex,
    ) {
        for member in configuration.members().filter(|member| **member != me) {
            let progress = self.peers.entry(*member);
            progress.or_insert_with(|| Progress::new(index)).removal = None;
        }
        self.peers.retain(|member, progress| {
            if !configuration.is_member(member) {
                progress.removal.get_or_insert(Removal::new(index));
            }
            progress.removal.is_none() || progress.state == ProgressState::Replicate
        });
    }

    /// Forgets removed peers that know of their removal, or were silent for more than `patience_ticks`.
    pub(crate) fn dismiss_peers(&mut self, patience_ticks: u32) {
        self.peers.retain(|_, progress| {
            let silent = progress.silent_ticks > patience_ticks;
            progress.removal.is_none() || !(progress.knows_of_removal() || silent)
        });
    }

    /// What holds between any two steps of a leader whose log ends at `last`.
    pub(crate) fn check(&self, last: EntryId) {
        for progress in self.peers.values() {
            assert!(progress.matched < progress.next, "next is above matched");
            assert!(progress.next <= last.index.next(), "next is within the log");
        }
    }
}
