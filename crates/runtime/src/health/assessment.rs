//! Turns a node's status into the observations from which [`quorum`] judges its health.

use std::collections::BTreeMap;

use dmq_health::quorum::{self, MemberObservation, MissingVerdict, QuorumAssessment};
use dmq_metadata::MemberId;

use super::SelfReport;
use crate::status::{PublishedStatus, member_state};

/// What members have recently reported about themselves.
type Details = BTreeMap<MemberId, SelfReport>;

/// Returns the verdict of the controller, whose status this must be.
pub(super) fn assess(status: &PublishedStatus, details: &Details) -> QuorumAssessment {
    quorum::assess(status, &observe(status, details))
}

pub(super) fn missing(
    status: &PublishedStatus,
    details: &Details,
    why: MissingVerdict<'_>,
) -> QuorumAssessment {
    quorum::missing(status, &observe(status, details), why)
}

fn observe<'a>(status: &'a PublishedStatus, details: &'a Details) -> Vec<MemberObservation<'a>> {
    let member = |id| MemberObservation {
        id,
        state: member_state(status, id, details.contains_key(&id)),
        url: status.contacts.get(&id).and_then(|it| it.url.as_deref()),
        details: details.get(&id).map(SelfReport::details),
        database_warnings: details
            .get(&id)
            .map_or(&[], |report| &report.database_warnings),
        token_key: details.get(&id).and_then(|report| report.token_key),
        open_ports: details.get(&id).map_or(&[], |report| &report.open_ports),
    };
    status.members().map(member).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;

    use dmq_api::rest::health::QuorumStatus::{self, Degraded, Healthy, Unavailable};
    use dmq_metadata::{DirectoryId, FeatureLevel, Incarnation, LogIndex, NodeId, Term};
    use dmq_raft::{Configuration, EntryId, PeerStatus, Role};
    use dmq_replica::{AlarmKind, MemberIdentity, ProjectionHealth, ReportRow, Status};

    use super::*;
    use crate::peer::AddressBook;
    use crate::peer::StatusView;
    use crate::status::healthy_voters;

    const LAST: LogIndex = LogIndex(5_000);

    pub(in crate::health) fn member(id: u32) -> MemberId {
        MemberId {
            node: NodeId(id),
            directory: DirectoryId::from_u128(id.into()),
        }
    }

    /// Returns the status of node 1 as the controller of a healthy quorum.
    pub(in crate::health) fn controller(voters: u32) -> PublishedStatus {
        let identity = MemberIdentity {
            cluster_id: "dmq".to_owned(),
            incarnation: Incarnation::FIRST,
            member: member(1),
        };
        let peer = |id| PeerStatus {
            member: member(id),
            matched: LAST,
            silent_ticks: 0,
            stopping: false,
            in_snapshot: false,
            caught_up: true,
        };
        let members = Configuration::of_voters((1..=voters).map(member));
        let status = Status {
            role: Role::Leader,
            leader: Some(member(1)),
            last: EntryId::new(Term(1), LAST),
            durable: LAST,
            projection: ProjectionHealth::Healthy,
            configuration: (LogIndex(1), Arc::new(members)),
            peers: (2..=voters).map(peer).collect(),
            ..Status::new(identity)
        };
        StatusView::new(String::new(), AddressBook::new(&[])).update(status)
    }

    fn summary(status: &PublishedStatus) -> (QuorumStatus, Option<u32>, usize) {
        let got = assess(status, &Details::new()).verdict;
        (got.status, got.failures_tolerated, got.problems.len())
    }

    #[test]
    fn verdict_matches_every_combination_of_member_states() {
        for voters in 1..=7 {
            for combination in 0..3_u32.pow(voters - 1) {
                let mut published = controller(voters);
                let (mut digits, mut behind, mut down) = (combination, 0, 0);
                for peer in &mut published.status.peers {
                    match digits % 3 {
                        1 => (peer.matched, behind) = (LogIndex(1), behind + 1),
                        2 => (peer.silent_ticks, down) = (1_000, down + 1),
                        _ => {}
                    }
                    digits /= 3;
                }
                let (up, needed) = (voters - behind - down, voters / 2 + 1);
                let overall = match (up == voters, voters - down >= needed) {
                    (true, _) => Healthy,
                    (_, true) => Degraded,
                    _ => Unavailable,
                };
                let tolerated = Some(up.saturating_sub(needed));
                let problems = (behind + down) as usize;
                assert_eq!(summary(&published), (overall, tolerated, problems));
                assert_eq!(healthy_voters(&published), u64::from(up));
            }
        }
    }

    #[test]
    fn voter_that_has_acknowledged_nothing_is_down_unless_it_polls() {
        let mut published = controller(3);
        published.status.peers[0].matched = LogIndex(0);
        let polling = Details::from([(member(2), SelfReport::default())]);
        for (details, expected) in [(Details::new(), "Down"), (polling, "Behind")] {
            let got = assess(&published, &details).verdict;
            assert_eq!(got.members[1].state, expected);
            assert_eq!(got.failures_tolerated, Some(0));
        }
    }

    #[test]
    fn outgoing_voters_limit_fault_tolerance_but_observers_do_not() {
        let mut published = controller(5);
        published.status.peers[3].silent_ticks = 1_000;
        let mut members = Configuration::of_voters([1, 2, 3].map(member));
        members.learners.insert(member(5));
        published.status.configuration.1 = Arc::new(members.clone());
        assert_eq!(summary(&published), (Healthy, Some(1), 0));
        members.outgoing = [1, 4, 5].map(member).into();
        members.learners.clear();
        published.status.configuration.1 = Arc::new(members);
        assert_eq!(summary(&published), (Degraded, Some(0), 1));
    }

    #[test]
    fn alarms_and_databases_are_reported_unless_the_member_is_down() {
        let mut published = controller(3);
        let row = |id| ReportRow {
            member: member(id),
            hashes: Vec::new(),
            features: (FeatureLevel::ZERO, FeatureLevel::MAX),
            projection_healthy: false,
            log_blocked: false,
            holds_back: false,
            alarms: vec!["NO_SPACE".to_owned()],
            budgets: Vec::new(),
        };
        let status = &mut published.status;
        status.rows = vec![row(2), row(3)];
        status.peers[1].silent_ticks = 1_000;
        status.alarms.insert(AlarmKind::StateBudget, String::new());
        assert_eq!(
            assess(&published, &Details::new()).verdict.problems,
            [
                "node 1 has raised alarm STATE_BUDGET; check its log",
                "node 2 has raised alarm NO_SPACE; check its log",
                "the database of node 2 is unavailable or lagging; check the node's log",
                "node 3 is not responding to the controller; start or replace it",
            ]
        );
    }
}
