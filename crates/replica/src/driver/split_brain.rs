//! Detects a split brain after `restore` or `recover` was run on several nodes. Every affected node
//! raises an alarm, and a sole voter yields to a quorum with a better claim.
//!
//! A rival counts only if each side has the other's address, so an unrelated cluster with the same
//! id that reuses an address changes nothing.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use dmq_metadata::Incarnation;
use dmq_raft::{Input, LogIndex, NodeId};

use super::Driver;
use crate::{AlarmKind, Claim, Rival, ticks};

/// A running rival calls several times a second, so it is considered gone after this long.
const RIVAL_TIMEOUT: Duration = Duration::from_secs(5);

/// The rivals that are currently calling this node.
#[derive(Debug, Default)]
pub(super) struct Rivals {
    callers: BTreeMap<NodeId, Caller>,
    /// The last log index when the first rival called.
    last_index: LogIndex,
}

#[derive(Clone, Copy, Debug)]
struct Caller {
    incarnation: Incarnation,
    /// The tick of its last call.
    called_at: u64,
    /// Whether it has also responded at its configured address.
    is_confirmed: bool,
}

/// Whether a voter yields to a rival. A quorum with several voters beats a sole voter, then the
/// longer log wins, then the lower node id. A rival without a controller accepts no writes, so a
/// leftover node from a lost quorum never wins.
fn yields(own: (NodeId, Claim), rival: (NodeId, Claim)) -> bool {
    let rank =
        |(node, claim): (NodeId, Claim)| (!claim.is_only_voter, claim.last_index, Reverse(node));
    own.1.is_only_voter && rival.1.has_controller && rank(own) < rank(rival)
}

impl Driver {
    /// Returns the claim that this member reports to rivals. Only voters represent a quorum.
    pub(super) fn claim(&self) -> Option<Claim> {
        let is_voter = self.core.configuration().is_voter(&self.identity.member);
        (is_voter && !self.rivals.callers.is_empty()).then(|| Claim {
            has_controller: self.core.leader().is_some(),
            is_only_voter: self.core.is_only_voter(),
            last_index: self.rivals.last_index,
        })
    }

    pub(super) fn rival_called(&mut self, rival: Rival) {
        let rivals = &mut self.rivals;
        if rivals.callers.is_empty() {
            rivals.last_index = self.core.raft.last().index;
            self.out.turn.status = true;
        }
        let known = rivals.callers.get(&rival.node);
        let caller = Caller {
            incarnation: rival.incarnation,
            called_at: self.now,
            is_confirmed: known
                .is_some_and(|known| known.is_confirmed && known.incarnation == rival.incarnation),
        };
        rivals.callers.insert(rival.node, caller);
    }

    pub(super) fn rival_reached(&mut self, rival: Rival, theirs: Claim) {
        match self.rivals.callers.get_mut(&rival.node) {
            Some(caller) if caller.incarnation == rival.incarnation => caller.is_confirmed = true,
            _ => return,
        }
        self.update_split_brain();
        let node = self.identity.member.node;
        let loses = |own: Claim| yields((node, own), (rival.node, theirs));
        if self.superseded().is_none() && self.claim().is_some_and(loses) {
            let reason = format!(
                "split brain: this node stopped serving because node {} runs another quorum of \
                 this cluster (incarnation {}). This happens when `restore` or `recover` is run \
                 on several nodes. Wipe this node, empty its database (PostgreSQL: drop and \
                 recreate the node's schema; SQLite: delete the file), and add it to the \
                 surviving quorum; see \"Resolve a split brain\" in docs/guides/recover.md",
                rival.node, rival.incarnation
            );
            self.out.turn.superseded = Some(reason.clone());
            self.supersede(reason);
        }
    }

    /// Takes this member out of service permanently.
    pub(crate) fn supersede(&mut self, reason: String) {
        self.out.alarm(AlarmKind::Superseded, Some(reason));
        self.update_campaigning();
        self.step(Input::StepDown);
    }

    /// Returns why this member has yielded to a rival, if it has.
    pub(super) fn superseded(&self) -> Option<&str> {
        let reason = self.out.alarms().get(&AlarmKind::Superseded);
        reason.map(String::as_str)
    }

    /// Drops the rivals that have stopped calling.
    pub(super) fn forget_rivals(&mut self) {
        if self.rivals.callers.is_empty() {
            return;
        }
        let (now, limit) = (self.now, ticks(self.settings.tick, RIVAL_TIMEOUT));
        let callers = &mut self.rivals.callers;
        callers.retain(|_, caller| now < caller.called_at + limit);
        self.update_split_brain();
    }

    fn update_split_brain(&mut self) {
        let callers = self.rivals.callers.iter();
        let confirmed: Vec<String> = callers
            .filter(|(_, caller)| caller.is_confirmed)
            .map(|(node, caller)| format!("node {node} has incarnation {}", caller.incarnation))
            .collect();
        let detail = (!confirmed.is_empty()).then(|| {
            format!(
                "split brain: this node has incarnation {}, but {}, because `restore` or \
                 `recover` was run on several nodes; see \"Resolve a split brain\" in \
                 docs/guides/recover.md",
                self.identity.incarnation,
                confirmed.join(" and ")
            )
        });
        self.out.alarm(AlarmKind::SplitBrain, detail);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Generates claims with a controller for this node, varying the voter count and log length.
    fn voters(node: u32) -> impl Iterator<Item = (NodeId, Claim)> {
        (0..6_u64).map(move |bits| {
            let claim = Claim {
                has_controller: true,
                is_only_voter: bits < 3,
                last_index: LogIndex(bits % 3),
            };
            (NodeId(node), claim)
        })
    }

    #[test]
    fn exactly_one_side_of_a_split_brain_yields_unless_both_have_several_voters() {
        for one in voters(1) {
            for two in voters(2) {
                let yielding = usize::from(yields(one, two)) + usize::from(yields(two, one));
                let expected = usize::from(one.1.is_only_voter || two.1.is_only_voter);
                assert_eq!(yielding, expected, "{one:?} {two:?}");
            }
        }
    }

    #[test]
    fn quorum_without_a_controller_never_wins_a_split_brain() {
        for own in voters(2) {
            for (node, mut claim) in voters(1) {
                claim.has_controller = false;
                assert!(!yields(own, (node, claim)), "{own:?} {claim:?}");
            }
        }
    }
}
