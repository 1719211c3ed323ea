//! The table that members share: state hashes, supported feature levels and database health. It
//! reveals members whose state has diverged from the majority.

use std::collections::BTreeMap;

use dmq_metadata::{FeatureLevel, StateHash};
use dmq_raft::{Configuration, LogIndex, MemberId};

use crate::{MemberReport, ReportRow, StateHashAt};

/// The number of state hashes that each member keeps and reports.
const HASHES_KEPT: usize = 8;
/// Above this many rows, the rows of non-members (such as wiped directories) are dropped. They are
/// not dropped sooner because a node has a row before it becomes a member.
const ROWS_KEPT: usize = 64;

/// One row for each known member, including this one.
#[derive(Clone, Debug)]
pub(super) struct Reports {
    own: MemberId,
    rows: BTreeMap<MemberId, ReportRow>,
    /// Whether to send a report at the end of the turn.
    is_due: bool,
}

/// The result of comparing state hashes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Agreed,
    /// Hashes differ at this index, and none has a majority of the voters.
    Diverged(LogIndex),
    /// A majority of the voters agrees on a hash, and these members have a different one.
    Corrupt {
        index: LogIndex,
        members: Vec<MemberId>,
    },
}

impl Reports {
    pub(super) fn new(own: MemberId, features: (FeatureLevel, FeatureLevel)) -> Self {
        Self {
            own,
            rows: BTreeMap::from([(own, new_row(own, features))]),
            is_due: false,
        }
    }

    /// Schedules a report for the end of the turn.
    pub(super) fn request(&mut self) {
        self.is_due = true;
    }

    /// Returns whether a report is due, and resets the flag.
    pub(super) fn take_due(&mut self) -> bool {
        std::mem::take(&mut self.is_due)
    }

    /// Records this member's state hash.
    pub(super) fn record_hash(&mut self, sample: StateHashAt) {
        self.is_due = true;
        if let Some(row) = self.rows.get_mut(&self.own) {
            row.hashes.push(sample);
            keep_newest(&mut row.hashes);
        }
    }

    /// Records whether this member's database is keeping up.
    pub(super) fn record_projection(&mut self, healthy: bool) {
        self.record_own(|row| &mut row.projection_healthy, healthy);
    }

    /// Records whether this member is unable to write its log.
    pub(super) fn record_log(&mut self, blocked: bool) {
        self.record_own(|row| &mut row.log_blocked, blocked);
    }

    /// Records whether this member lets others campaign first.
    pub(super) fn record_holding_back(&mut self, holds_back: bool) {
        self.record_own(|row| &mut row.holds_back, holds_back);
    }

    /// Sets the alarms to include in this member's next report.
    pub(super) fn record_alarms(&mut self, alarms: Vec<String>) {
        if let Some(row) = self.rows.get_mut(&self.own) {
            row.alarms = alarms;
        }
    }

    /// Sets the state budgets that this member reports.
    pub(super) fn record_budgets(&mut self, budgets: Vec<(MemberId, u64)>) {
        if let Some(row) = self.rows.get_mut(&self.own) {
            row.budgets = budgets;
        }
    }

    fn record_own(&mut self, fact: fn(&mut ReportRow) -> &mut bool, holds: bool) {
        if let Some(row) = self.rows.get_mut(&self.own) {
            self.is_due |= std::mem::replace(fact(row), holds) != holds;
        }
    }

    /// Whether the member has reported that it lets others campaign first.
    pub(super) fn holds_back(&self, member: &MemberId) -> bool {
        self.rows.get(member).is_some_and(|row| row.holds_back)
    }

    /// Whether the member has reported that it cannot write its log.
    pub(super) fn log_blocked(&self, member: &MemberId) -> bool {
        self.rows.get(member).is_some_and(|row| row.log_blocked)
    }

    /// Whether the member has reported that its database is keeping up.
    pub(super) fn projection_healthy(&self, member: &MemberId) -> bool {
        self.rows
            .get(member)
            .is_some_and(|row| row.projection_healthy)
    }

    /// Merges a report. Rows about other members are only accepted from the leader.
    pub(super) fn merge(&mut self, report: MemberReport, from_leader: bool) {
        for mut row in report.rows {
            let by_itself = row.member == report.from;
            if row.member != self.own && (by_itself || from_leader) {
                keep_newest(&mut row.hashes);
                self.rows.insert(row.member, row);
            }
        }
    }

    /// Records a peer's supported feature levels from the connection handshake, which precedes its
    /// first report.
    pub(super) fn record_features(
        &mut self,
        member: MemberId,
        features: (FeatureLevel, FeatureLevel),
    ) {
        if member != self.own {
            let row = self.rows.entry(member);
            row.or_insert_with(|| new_row(member, features)).features = features;
        }
    }

    /// Whether the member's supported feature levels are known.
    pub(super) fn is_known(&self, member: &MemberId) -> bool {
        self.rows.contains_key(member)
    }

    /// Returns the other voters that are not known to support `level`.
    pub(super) fn voters_below(
        &self,
        level: FeatureLevel,
        configuration: &Configuration,
    ) -> Vec<MemberId> {
        let supports = |voter| {
            self.rows
                .get(voter)
                .is_some_and(|row| row.features.1 >= level)
        };
        let voters = configuration.all_voters();
        let below = voters.filter(|voter| **voter != self.own && !supports(*voter));
        below.copied().collect()
    }

    /// Returns a report with only this member's row.
    pub(super) fn own(&self) -> MemberReport {
        let rows = self.rows.get(&self.own).cloned().into_iter().collect();
        MemberReport {
            from: self.own,
            rows,
        }
    }

    /// Returns the controller's report, which has the rows of all members.
    pub(super) fn shared(&self, configuration: &Configuration) -> MemberReport {
        MemberReport {
            from: self.own,
            rows: self.rows(configuration),
        }
    }

    /// Drops the rows of non-members if the table has grown too large.
    pub(super) fn forget_foreign_nodes(&mut self, configuration: &Configuration) {
        if self.rows.len() > ROWS_KEPT {
            let own = self.own;
            self.rows
                .retain(|member, _| *member == own || configuration.is_member(member));
        }
    }

    /// Returns the rows of the members in `configuration`.
    pub(super) fn rows(&self, configuration: &Configuration) -> Vec<ReportRow> {
        configuration
            .members()
            .filter_map(|member| self.rows.get(member))
            .cloned()
            .collect()
    }

    /// Returns the highest feature level that all voters support, or `None` if a voter has no row
    /// yet.
    pub(super) fn common_level(&self, configuration: &Configuration) -> Option<FeatureLevel> {
        let levels: Option<Vec<_>> = configuration
            .all_voters()
            .map(|voter| self.rows.get(voter).map(|row| row.features.1))
            .collect();
        levels?.into_iter().min()
    }

    /// Compares the state hashes at every index that this member has recorded, newest first. It
    /// takes a majority of all voters to declare a member corrupt.
    pub(super) fn check_hashes(&self, configuration: &Configuration) -> Verdict {
        let own = self.rows.get(&self.own).map_or(&[][..], |row| &row.hashes);
        let verdicts = own
            .iter()
            .rev()
            .map(|sample| self.check_hashes_at(sample.index, configuration));
        let mut worst = Verdict::Agreed;
        for verdict in verdicts {
            match verdict {
                Verdict::Corrupt { .. } => return verdict,
                Verdict::Diverged(_) if worst == Verdict::Agreed => worst = verdict,
                _ => {}
            }
        }
        worst
    }

    fn check_hashes_at(&self, index: LogIndex, configuration: &Configuration) -> Verdict {
        let mut members_of: BTreeMap<(StateHash, FeatureLevel), Vec<MemberId>> = BTreeMap::new();
        for member in configuration.members() {
            let samples = self.rows.get(member).map_or(&[][..], |row| &row.hashes);
            if let Some(sample) = samples.iter().find(|sample| sample.index == index) {
                members_of
                    .entry((sample.hash, sample.level))
                    .or_default()
                    .push(*member);
            }
        }
        if members_of.len() <= 1 {
            return Verdict::Agreed;
        }
        let is_majority =
            |members: &Vec<MemberId>| configuration.has_quorum(|voter| members.contains(voter));
        if !members_of.values().any(is_majority) {
            return Verdict::Diverged(index);
        }
        members_of.retain(|_, members| !is_majority(members));
        Verdict::Corrupt {
            index,
            members: members_of.into_values().flatten().collect(),
        }
    }
}

/// Creates the row for a member that has not reported yet.
fn new_row(member: MemberId, features: (FeatureLevel, FeatureLevel)) -> ReportRow {
    ReportRow {
        member,
        hashes: Vec::new(),
        features,
        projection_healthy: false,
        log_blocked: false,
        holds_back: false,
        alarms: Vec::new(),
        budgets: Vec::new(),
    }
}

fn keep_newest(samples: &mut Vec<StateHashAt>) {
    let excess = samples.len().saturating_sub(HASHES_KEPT);
    samples.drain(..excess);
}

#[cfg(test)]
mod tests {
    use dmq_raft::{DirectoryId, NodeId};

    use super::*;

    fn member(node: u32) -> MemberId {
        MemberId {
            node: NodeId(node),
            directory: DirectoryId::from_u128(u128::from(node)),
        }
    }

    fn voters(count: u32) -> Configuration {
        Configuration::of_voters((1..=count).map(member))
    }

    fn sample(index: u64, hash: u128) -> StateHashAt {
        StateHashAt {
            index: LogIndex(index),
            hash: StateHash(hash),
            level: FeatureLevel(1),
        }
    }

    fn report(node: u32, samples: &[StateHashAt]) -> MemberReport {
        let row = ReportRow {
            member: member(node),
            hashes: samples.to_vec(),
            features: (FeatureLevel(0), FeatureLevel(node)),
            projection_healthy: true,
            log_blocked: false,
            holds_back: false,
            alarms: Vec::new(),
            budgets: Vec::new(),
        };
        MemberReport {
            from: member(node),
            rows: vec![row],
        }
    }

    fn table(own: &[StateHashAt]) -> Reports {
        let mut reports = Reports::new(member(1), (FeatureLevel(0), FeatureLevel(1)));
        for sample in own {
            reports.record_hash(*sample);
        }
        reports
    }

    #[test]
    fn node_is_declared_corrupt_only_by_a_majority_of_all_voters() {
        let mut reports = table(&[sample(1024, 7)]);
        reports.merge(report(2, &[sample(1024, 8)]), false);
        assert_eq!(
            reports.check_hashes(&voters(3)),
            Verdict::Diverged(LogIndex(1024))
        );
        reports.merge(report(3, &[sample(1024, 8)]), false);
        let corrupt = Verdict::Corrupt {
            index: LogIndex(1024),
            members: vec![member(1)],
        };
        assert_eq!(reports.check_hashes(&voters(3)), corrupt);
        assert_eq!(
            reports.check_hashes(&voters(5)),
            Verdict::Diverged(LogIndex(1024)),
            "two of five is not a majority"
        );
    }

    #[test]
    fn hashes_at_different_indexes_are_not_compared() {
        let mut reports = table(&[sample(2048, 7)]);
        reports.merge(report(2, &[sample(1024, 8), sample(3072, 9)]), false);
        assert_eq!(reports.check_hashes(&voters(2)), Verdict::Agreed);
    }

    #[test]
    fn reports_about_other_members_are_only_accepted_from_the_leader() {
        let mut reports = table(&[]);
        let mut forged = report(2, &[]);
        forged.rows.extend(report(3, &[]).rows);
        reports.merge(forged.clone(), false);
        assert_eq!(reports.common_level(&voters(3)), None);
        reports.merge(forged, true);
        assert_eq!(reports.common_level(&voters(3)), Some(FeatureLevel(1)));
    }

    #[test]
    fn handshake_updates_feature_levels_and_keeps_hashes() {
        let mut reports = table(&[sample(1024, 7)]);
        reports.merge(report(2, &[sample(1024, 8)]), false);
        let below =
            |reports: &Reports, level| reports.voters_below(FeatureLevel(level), &voters(3));
        assert_eq!(below(&reports, 0), vec![member(3)]);
        assert_eq!(below(&reports, 3), vec![member(2), member(3)]);
        for node in [1, 2, 3] {
            reports.record_features(member(node), (FeatureLevel(0), FeatureLevel(5)));
        }
        assert_eq!(below(&reports, 5), vec![]);
        assert_eq!(
            reports.common_level(&voters(3)),
            Some(FeatureLevel(1)),
            "a handshake must not overwrite this member's own row"
        );
        assert_eq!(
            reports.check_hashes(&voters(3)),
            Verdict::Diverged(LogIndex(1024))
        );
    }

    #[test]
    fn number_of_stored_reports_and_hashes_is_bounded() {
        let samples: Vec<_> = (1..=100).map(|n| sample(n, 7)).collect();
        let mut reports = table(&[]);
        reports.merge(report(2, &samples), false);
        assert_eq!(reports.rows(&voters(2))[1].hashes, samples[92..]);
        for node in 2..=u32::try_from(ROWS_KEPT).unwrap() {
            reports.record_features(member(node), (FeatureLevel(0), FeatureLevel(1)));
        }
        reports.forget_foreign_nodes(&voters(3));
        assert_eq!(reports.rows.len(), ROWS_KEPT, "still within the limit");
        reports.record_features(member(1000), (FeatureLevel(0), FeatureLevel(1)));
        reports.forget_foreign_nodes(&voters(3));
        let kept: Vec<_> = reports.rows.keys().copied().collect();
        assert_eq!(kept, [member(1), member(2), member(3)]);
        assert_eq!(reports.shared(&voters(2)).rows.len(), 2);
    }

    #[test]
    fn report_contains_the_last_eight_hashes() {
        let samples: Vec<_> = (1..=10).map(|n| sample(n * 1024, u128::from(n))).collect();
        let reported = table(&samples).own().rows.remove(0).hashes;
        assert_eq!(reported, samples[2..]);
    }
}
