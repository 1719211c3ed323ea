//! Judges the health of a quorum from a node's status.

use std::collections::{BTreeMap, BTreeSet};

use dmq_api::peer::MemberDetails;
use dmq_api::rest::health::{MemberHealth, QuorumHealth, QuorumStatus};
use dmq_metadata::MemberId;
use dmq_replica::Status;
use dmq_settings::quorum::{
    MemberState, alarm_problem, disk_problem, failures_tolerated, majority,
};

use crate::status::{PublishedStatus, member_state};

/// What members have recently reported about themselves.
type Details = BTreeMap<MemberId, MemberDetails>;

/// Returns the verdict of the controller, whose status this must be.
pub(super) fn assess(status: &PublishedStatus, details: &Details) -> QuorumHealth {
    let state = |member: MemberId| member_state(status, member, details.contains_key(&member));
    let count = |voters: &BTreeSet<MemberId>, wanted: MemberState| {
        let matching = voters.iter().filter(|voter| state(**voter) == wanted);
        matching.count()
    };
    // During a membership change, both the old and the new voters need a majority.
    let (_, configuration) = &status.configuration;
    let sets = [&configuration.voters, &configuration.outgoing];
    let sets = || sets.into_iter().filter(|voters| !voters.is_empty());
    let tolerated = sets()
        .map(|voters| failures_tolerated(voters.len(), count(voters, MemberState::Up)))
        .min();
    let has_majority = sets()
        .all(|voters| voters.len() - count(voters, MemberState::Down) >= majority(voters.len()));
    let problems: Vec<String> = status
        .members()
        .flat_map(|member| problems(status, details, member, state(member)))
        .collect();
    let overall = if !has_majority {
        QuorumStatus::Unavailable
    } else if problems.is_empty() {
        QuorumStatus::Healthy
    } else {
        QuorumStatus::Degraded
    };
    QuorumHealth {
        from_controller: true,
        failures_tolerated: tolerated.and_then(|count| u32::try_from(count).ok()),
        ..describe(status, details, overall, problems, |it| state(it).name())
    }
}

/// Describes the quorum for a node that lacks the controller's verdict because of `problem`.
pub(super) fn missing(
    status: &PublishedStatus,
    details: &Details,
    overall: QuorumStatus,
    problem: String,
) -> QuorumHealth {
    describe(status, details, overall, vec![problem], |_| "Unknown")
}

fn describe(
    status: &PublishedStatus,
    details: &Details,
    overall: QuorumStatus,
    problems: Vec<String>,
    state: impl Fn(MemberId) -> &'static str,
) -> QuorumHealth {
    let member = |member: MemberId| {
        let details = details.get(&member);
        MemberHealth {
            id: member.node.0,
            is_voter: is_voter(status, member),
            state: state(member).to_owned(),
            url: status.contacts.get(&member).and_then(|it| it.url.clone()),
            lag: lag(status, member),
            version: details.map(|details| details.version.clone()),
            certificate_expires_at: details.and_then(|details| details.certificate_expires_at),
        }
    };
    QuorumHealth {
        node_id: status.node().0,
        controller_id: status.leader_node().map(|leader| leader.0),
        from_controller: false,
        status: overall,
        voters: u32::try_from(status.configuration.1.voters.len()).unwrap_or(u32::MAX),
        failures_tolerated: None,
        problems,
        feature_level: status.feature_level.0,
        members: status.members().map(member).collect(),
    }
}

/// Lists a member's problems. Only the alarms of an observer count.
fn problems(
    status: &Status,
    details: &Details,
    member: MemberId,
    state: MemberState,
) -> Vec<String> {
    let (id, votes) = (member.node.0, is_voter(status, member));
    let unwell = state.problem(id, lag(status, member)).filter(|_| votes);
    let mut problems: Vec<String> = unwell.into_iter().collect();
    let row = status.rows.iter().find(|row| row.member == member);
    let has_database = if member == status.identity.member {
        problems.extend(status.alarms.keys().map(|it| alarm_problem(id, it.name())));
        status.projection_is_healthy()
    } else if let Some(row) = row.filter(|_| state != MemberState::Down) {
        problems.extend(row.alarms.iter().map(|alarm| alarm_problem(id, alarm)));
        row.projection_healthy
    } else {
        // The last report of a member that is down is stale.
        true
    };
    if votes && !has_database {
        problems.push(format!(
            "the database of node {id} is unavailable or lagging; check the node's log"
        ));
    }
    let used = details.get(&member).and_then(|it| it.disk_percent_used);
    problems.extend(used.filter(|_| votes).and_then(|it| disk_problem(id, it)));
    problems
}

fn is_voter(status: &Status, member: MemberId) -> bool {
    let (_, members) = &status.configuration;
    members.voters.contains(&member) || members.outgoing.contains(&member)
}

fn lag(status: &Status, member: MemberId) -> Option<u64> {
    let progress = status.progress(member)?;
    Some(status.last.index.0.saturating_sub(progress.matched.0))
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;

    use dmq_api::rest::health::QuorumStatus::{Degraded, Healthy, Unavailable};
    use dmq_metadata::{DirectoryId, FeatureLevel, Incarnation, LogIndex, NodeId, Term};
    use dmq_raft::{Configuration, EntryId, PeerStatus, Role};
    use dmq_replica::{AlarmKind, MemberIdentity, ProjectionHealth, ReportRow};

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
        let got = assess(status, &Details::new());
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
        let polling = Details::from([(member(2), MemberDetails::default())]);
        for (details, expected) in [(Details::new(), "Down"), (polling, "Behind")] {
            let got = assess(&published, &details);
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
            assess(&published, &Details::new()).problems,
            [
                "node 1 has raised alarm STATE_BUDGET; check its log",
                "node 2 has raised alarm NO_SPACE; check its log",
                "the database of node 2 is unavailable or lagging; check the node's log",
                "node 3 is not responding to the controller; start or replace it",
            ]
        );
    }
}
