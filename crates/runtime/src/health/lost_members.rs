//! Decides from successive verdicts when a member is lost, and when it has returned.

use std::collections::BTreeSet;

use dmq_api::rest::health::QuorumHealth;
use dmq_settings::quorum::MemberState;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MemberChange {
    Lost(u32),
    Returned(u32),
}

#[derive(Debug, Default)]
pub(super) struct LostMembers {
    /// The members that were down in the last verdict.
    down: BTreeSet<u32>,
    pub(super) lost: BTreeSet<u32>,
}

impl LostMembers {
    /// A member is lost once it is down in two successive verdicts, because a new controller has
    /// briefly heard from no member at all.
    pub(super) fn observe(&mut self, verdict: &QuorumHealth) -> Vec<MemberChange> {
        let mut changes = Vec::new();
        if !verdict.from_controller {
            self.down.clear();
            return changes;
        }
        let members = || verdict.members.iter();
        let down = members().filter(|member| member.state == MemberState::Down.name());
        let down: BTreeSet<u32> = down.map(|member| member.id).collect();
        self.lost
            .retain(|id| members().any(|member| member.id == *id));
        for id in members().map(|member| member.id) {
            if !down.contains(&id) {
                if self.lost.remove(&id) {
                    changes.push(MemberChange::Returned(id));
                }
            } else if self.down.contains(&id) && self.lost.insert(id) {
                changes.push(MemberChange::Lost(id));
            }
        }
        self.down = down;
        changes
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::health::assessment::assess;
    use crate::health::assessment::tests::controller;

    #[test]
    fn member_is_lost_once_after_two_verdicts_and_then_returns() {
        let (lost, returned) = (MemberChange::Lost(3), MemberChange::Returned(3));
        for (states, expected) in [
            ("Up Down Up Down Behind", vec![]),
            ("Down Unknown Down", vec![]),
            ("Down Down Down Unknown Down Down", vec![lost]),
            (
                "Up Down Down Behind Up Down Down",
                vec![lost, returned, lost],
            ),
            ("Down Down Removed Up", vec![lost]),
        ] {
            let mut members = LostMembers::default();
            let mut changes = Vec::new();
            for state in states.split(' ') {
                let mut verdict = assess(&controller(3), &BTreeMap::new()).verdict;
                verdict.from_controller = state != "Unknown";
                state.clone_into(&mut verdict.members[2].state);
                verdict.members.retain(|member| member.state != "Removed");
                changes.extend(members.observe(&verdict));
            }
            assert_eq!(changes, expected, "{states}");
        }
    }
}
