//! The state budget of the quorum: the smallest budget among the voters, and its alarm.
//!
//! Every member reports all the budgets it knows, so the budget of a voter that is down still
//! applies as long as any member that has heard from it is running.

use std::collections::BTreeMap;

use dmq_raft::{Configuration, MemberId};

use super::Driver;
use crate::{AlarmKind, MemberReport};

/// An upper bound on how much the topics and partitions of one request add to the state.
const REQUEST_BYTES_MAX: u64 = 10 << 20;

/// The last known budget of each member.
#[derive(Debug)]
pub(super) struct Budgets {
    own: MemberId,
    known: BTreeMap<MemberId, u64>,
}

impl Budgets {
    pub(super) fn new(own: MemberId, budget: Option<u64>) -> Self {
        let known = budget.map(|bytes| (own, bytes)).into_iter().collect();
        Self { own, known }
    }

    /// Merges a report. A member is authoritative for its own budget, and the controller for all
    /// budgets. A follower's view of other members may be stale, so it only fills gaps.
    pub(super) fn merge(&mut self, report: &MemberReport, from_leader: bool) {
        let rows = report.rows.iter().filter(|row| row.member == report.from);
        for &(member, bytes) in rows.flat_map(|row| &row.budgets) {
            let is_authoritative = from_leader || member == report.from;
            if member != self.own && (is_authoritative || !self.known.contains_key(&member)) {
                self.known.insert(member, bytes);
            }
        }
    }

    /// Returns the smallest budget and its member. This member is included, so that an observer
    /// with too little memory raises the alarm.
    fn smallest(&self, configuration: &Configuration) -> Option<(u64, MemberId)> {
        let members = configuration.all_voters().copied().chain([self.own]);
        members
            .filter_map(|member| Some((*self.known.get(&member)?, member)))
            .min()
    }
}

impl Driver {
    /// Returns the budget that this member writes into entries as the controller.
    pub(super) fn state_budget(&self) -> Option<u64> {
        let smallest = self.budgets.smallest(self.core.configuration());
        smallest.map(|(bytes, _)| bytes)
    }

    /// Drops former members and adds the remaining budgets to the next report.
    pub(super) fn share_budgets(&mut self) {
        let (configuration, own) = (self.core.configuration(), self.budgets.own);
        let known = &mut self.budgets.known;
        known.retain(|member, _| *member == own || configuration.is_member(member));
        let budgets = known.iter().map(|(member, bytes)| (*member, *bytes));
        self.reports.record_budgets(budgets.collect());
        self.watch_budget();
    }

    /// Raises or clears the alarm. The text omits the current size, because every change to the
    /// text is logged.
    pub(super) fn watch_budget(&mut self) {
        let smallest = self.budgets.smallest(self.core.configuration());
        let reached = smallest.filter(|(bytes, _)| self.image.state_bytes() >= alarm_at(*bytes));
        let detail = reached.map(|(bytes, member)| {
            format!(
                "the state is near or above its budget of {bytes} bytes (further growth is \
                 rejected at the limit); delete topics, or raise the memory limit or \
                 dmq.kraft.state-budget-bytes on node {}",
                member.node
            )
        });
        self.out.alarm(AlarmKind::StateBudget, detail);
    }
}

/// Returns the alarm threshold: 80 % of the budget, or as low as 50 % for a small budget, so that
/// one large request cannot be rejected before the alarm has fired.
fn alarm_at(budget: u64) -> u64 {
    budget - REQUEST_BYTES_MAX.clamp(budget / 5, budget / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budget_alarm_is_raised_while_the_largest_request_still_fits() {
        for (budget_mib, alarm_mib) in [(1_000, 800), (50, 40), (30, 20), (8, 4)] {
            assert_eq!(alarm_at(budget_mib << 20), alarm_mib << 20);
        }
    }
}
