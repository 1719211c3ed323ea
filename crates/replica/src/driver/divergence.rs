//! Exchanges reports between members and reacts to state hash mismatches.

use super::Driver;
use super::reports::Verdict;
use crate::reply::nodes_of;
use crate::{AlarmKind, ExitReason, MemberReport, PeerMessage};

impl Driver {
    pub(super) fn peer_report(&mut self, report: MemberReport) {
        let from_leader = self.core.leader() == Some(report.from);
        self.budgets.merge(&report, from_leader);
        self.watch_budget();
        self.reports.merge(report, from_leader);
        self.compare_hashes();
    }

    pub(super) fn tick_reports(&mut self) {
        if self.now.is_multiple_of(self.settings.report_ticks) {
            self.reports.request();
        }
    }

    /// Sends a follower's report to the controller, or the controller's table to all members.
    pub(super) fn send_reports(&mut self) {
        if !self.reports.take_due() {
            return;
        }
        self.compare_hashes();
        let alarms = self.out.alarms().keys().map(|kind| kind.name().to_owned());
        self.reports.record_alarms(alarms.collect());
        self.share_budgets();
        let configuration = self.core.configuration();
        self.reports.forget_foreign_nodes(configuration);
        if self.core.leads() {
            let own = self.identity.member;
            let report = self.reports.shared(configuration);
            for to in configuration.members().filter(|member| **member != own) {
                let report = PeerMessage::Report(report.clone());
                self.out.turn.send.push((*to, report));
            }
        } else if let Some(to) = self.core.leader() {
            let report = PeerMessage::Report(self.reports.own());
            self.out.turn.send.push((to, report));
        }
    }

    fn compare_hashes(&mut self) {
        let own = self.identity.member;
        match self.reports.check_hashes(self.core.configuration()) {
            Verdict::Agreed => {
                self.out.alarm(AlarmKind::Diverged, None);
                self.out.alarm(AlarmKind::Corrupt, None);
            }
            Verdict::Diverged(index) => {
                let text =
                    format!("state hashes differ at index {index}, and no hash has a majority");
                self.out.alarm(AlarmKind::Diverged, Some(text));
            }
            Verdict::Corrupt { index, members } if members.contains(&own) => {
                let text = format!("this node's state diverged from the majority at index {index}");
                self.out.alarm(AlarmKind::Corrupt, Some(text.clone()));
                self.end(ExitReason::Corrupt(text));
            }
            Verdict::Corrupt { index, members } => {
                let nodes = nodes_of(&members);
                let text = format!(
                    "the state of node {nodes} diverged from the majority at index {index}"
                );
                self.out.alarm(AlarmKind::Diverged, Some(text));
            }
        }
    }
}
