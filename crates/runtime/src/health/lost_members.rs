//! Decides from successive verdicts when a member is lost, and when it has returned.

use std::collections::BTreeSet;

use dmq_api::rest::health::QuorumHealth;
use dmq_settings::quorum::MemberState;

#[derive(Debug, Default)]
pub(super) struct LostMembers {
    /// The members that were down in the last verdict.
    down: BTreeSet<u32>,
    pub(super) lost: BTreeSet<u32>,
}

impl LostMembers {
    /// A member is lost once it is down in two successive verdicts, because a new controller has
    /// briefly heard from no member at all.
    pub(super) fn observe(&mut self, verdict: &QuorumHealth) {
        if !verdict.from_controller {
            self.down.clear();
            return;
        }
        let members = verdict.members.iter();
        let down = members.filter(|member| member.state == MemberState::Down.name());
        let down: BTreeSet<u32> = down.map(|member| member.id).collect();
        self.lost = &down & &(&self.down | &self.lost);
        self.down = down;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::health::assessment::assess;
    use crate::health::assessment::tests::controller;

    #[test]
    fn member_is_lost_after_two_verdicts_and_until_it_returns() {
        for (states, is_lost) in [
            ("Up Down Up Down", false),
            ("Down Unknown Down", false),
            ("Down Down Unknown", true),
            ("Down Down Unknown Down", true),
            ("Up Down Down Behind", false),
            ("Down Down Up Down Down", true),
            ("Down Down Removed", false),
        ] {
            let mut members = LostMembers::default();
            for state in states.split(' ') {
                let mut verdict = assess(&controller(3), &BTreeMap::new()).verdict;
                verdict.from_controller = state != "Unknown";
                state.clone_into(&mut verdict.members[2].state);
                verdict.members.retain(|member| member.state != "Removed");
                members.observe(&verdict);
            }
            assert_eq!(members.lost.contains(&3), is_lost, "{states}");
        }
    }
}
