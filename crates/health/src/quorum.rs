//! The part of the verdict that covers the quorum and its members.

use std::collections::BTreeSet;

use dmq_api::rest::broker_health::{BrokerProblem, FindingKind};
use dmq_api::rest::health::{MemberHealth, QuorumHealth, QuorumStatus};
use dmq_metadata::{MemberId, NodeId};
use dmq_replica::{HeldBroker, Status};
use dmq_settings::quorum::{DISK_PERCENT_MAX, MemberState, failures_tolerated, majority};

use crate::open_ports::{self, OpenPort};
use crate::wording::{Wording, named};

/// What a node knows about a member, beyond its own status.
#[derive(Clone, Debug)]
pub struct MemberObservation<'a> {
    pub id: MemberId,
    pub state: MemberState,
    pub url: Option<&'a str>,
    /// What it has recently reported about itself.
    pub details: Option<MemberDetails<'a>>,
    /// What it has recently reported about a database that works, but should be changed.
    pub database_warnings: &'a [String],
    /// The fingerprint of its key for delegation tokens, if it has recently reported one.
    pub token_key: Option<u32>,
    /// What it has recently reported as open to other machines.
    pub open_ports: &'a [OpenPort],
}

/// The release, certificates and disk of a member.
#[derive(Clone, Copy, Debug)]
pub struct MemberDetails<'a> {
    pub version: &'a str,
    /// When the first of its TLS certificates expires, in Unix milliseconds.
    pub certificate_expires_at: Option<i64>,
    /// Usage of the file system that holds its log.
    pub disk_percent_used: Option<u64>,
}

/// The verdict on the quorum, which has only the messages, along with the typed findings.
#[derive(Clone, Debug)]
pub struct QuorumAssessment {
    pub verdict: QuorumHealth,
    pub findings: Vec<BrokerProblem>,
    /// What needs attention, but does not degrade the quorum.
    pub warnings: Vec<BrokerProblem>,
}

/// Why a node lacks the controller's verdict.
#[derive(Clone, Copy, Debug)]
pub enum MissingVerdict<'a> {
    OutOfService(&'a str),
    NoController,
    NoRecentReport(NodeId),
}

impl QuorumAssessment {
    /// Returns the problems that the quorum adds to the verdict on the cluster.
    pub(crate) fn cluster_problems(&self, status: &Status) -> Vec<BrokerProblem> {
        if status.configuration.0.0 == 0 {
            return vec![finding("this node is not part of a quorum yet")];
        }
        let from_controller = self.verdict.from_controller;
        let mut problems = Vec::new();
        if from_controller && self.verdict.status == QuorumStatus::Unavailable {
            problems.push(finding("the controller has no majority").critical(true));
        }
        let reported = self.findings.iter().cloned();
        problems.extend(reported.map(|it| it.critical(!from_controller)));
        let held = &status.held_brokers;
        if !held.is_empty() {
            let brokers = named(&held.iter().map(|it| it.id).collect());
            let summary = format!("the controller withholds metadata from {brokers}");
            let hold = FindingKind::BrokersHeld.finding(summary, "kafka status");
            problems.push(hold.critical(held.iter().any(HeldBroker::freezes_leadership)));
        }
        problems
    }
}

/// Returns the verdict of the controller, whose status this must be.
pub fn assess(status: &Status, members: &[MemberObservation<'_>]) -> QuorumAssessment {
    let count = |voters: &BTreeSet<MemberId>, wanted: MemberState| {
        let matching = members.iter().filter(|it| it.state == wanted);
        matching.filter(|it| voters.contains(&it.id)).count()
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
    let findings: Vec<_> = members.iter().flat_map(|it| problems(status, it)).collect();
    let overall = if !has_majority {
        QuorumStatus::Unavailable
    } else if findings.is_empty() {
        QuorumStatus::Healthy
    } else {
        QuorumStatus::Degraded
    };
    let mut assessment = describe(status, members, overall, findings, MemberState::name);
    assessment.verdict.from_controller = true;
    assessment.verdict.failures_tolerated = tolerated.and_then(|count| u32::try_from(count).ok());
    assessment
}

/// Describes the quorum for a node that lacks the controller's verdict.
pub fn missing(
    status: &Status,
    members: &[MemberObservation<'_>],
    why: MissingVerdict<'_>,
) -> QuorumAssessment {
    let node = status.node();
    let problem = match why {
        MissingVerdict::OutOfService(reason) => {
            finding(format!("node {node} is out of service: {reason}"))
        }
        MissingVerdict::NoController => finding(format!("node {node} has no controller"))
            .with_advice("check that a majority of the voters is running and reachable"),
        MissingVerdict::NoRecentReport(controller) => finding(format!(
            "node {node} has no recent health report from the controller, node {controller}"
        )),
    };
    let overall = match why {
        MissingVerdict::NoController => QuorumStatus::Unavailable,
        _ => QuorumStatus::Unknown,
    };
    describe(status, members, overall, vec![problem], |_| "Unknown")
}

fn describe(
    status: &Status,
    members: &[MemberObservation<'_>],
    overall: QuorumStatus,
    findings: Vec<BrokerProblem>,
    state_name: fn(MemberState) -> &'static str,
) -> QuorumAssessment {
    let member = |member: &MemberObservation<'_>| MemberHealth {
        id: member.id.node.0,
        is_voter: is_voter(status, member.id),
        state: state_name(member.state).to_owned(),
        url: member.url.map(str::to_owned),
        lag: lag(status, member.id),
        version: member.details.map(|details| details.version.to_owned()),
        certificate_expires_at: member.details.and_then(|it| it.certificate_expires_at),
    };
    let verdict = QuorumHealth {
        node_id: status.node().0,
        controller_id: status.leader_node().map(|leader| leader.0),
        from_controller: false,
        status: overall,
        voters: u32::try_from(status.configuration.1.voters.len()).unwrap_or(u32::MAX),
        failures_tolerated: None,
        problems: findings.iter().map(|it| it.message.clone()).collect(),
        feature_level: status.feature_level.0,
        members: members.iter().map(member).collect(),
    };
    let warnings = members.iter().flat_map(warnings);
    let warnings = warnings.chain(crate::tokens::of_members(members));
    let warnings = warnings.chain(open_ports::of_members(members)).collect();
    QuorumAssessment {
        verdict,
        findings,
        warnings,
    }
}

fn warnings(member: &MemberObservation<'_>) -> impl Iterator<Item = BrokerProblem> {
    let id = member.id.node.0;
    member.database_warnings.iter().map(move |warning| {
        let summary = format!("the database of node {id} needs attention");
        finding(summary).with_detail(warning)
    })
}

/// Lists a member's problems. Only the alarms of an observer count.
fn problems(status: &Status, member: &MemberObservation<'_>) -> Vec<BrokerProblem> {
    let id = member.id.node.0;
    let votes = is_voter(status, member.id);
    let mut problems = Vec::new();
    let mut report = |summary: String, advice| problems.push(finding(summary).with_advice(advice));
    if votes && member.state == MemberState::Behind {
        let summary = match lag(status, member.id) {
            Some(lag) => format!("node {id} is {lag} entries behind"),
            None => format!("node {id} has not caught up"),
        };
        report(summary, "check its disk and network");
    } else if votes && member.state == MemberState::Down {
        let summary = format!("node {id} is not responding to the controller");
        report(summary, "start or replace it");
    }
    let mut alarms = Vec::new();
    let row = status.rows.iter().find(|row| row.member == member.id);
    let has_database = if member.id == status.identity.member {
        alarms.extend(status.alarms.keys().map(|it| it.name()));
        status.projection_is_healthy()
    } else if let Some(row) = row.filter(|_| member.state != MemberState::Down) {
        alarms.extend(row.alarms.iter().map(String::as_str));
        row.projection_healthy
    } else {
        // The last report of a member that is down is stale.
        true
    };
    for alarm in alarms {
        report(
            format!("node {id} has raised alarm {alarm}"),
            "check its log",
        );
    }
    if votes && !has_database {
        let summary = format!("the database of node {id} is unavailable or lagging");
        report(summary, "check the node's log");
    }
    let used = member.details.and_then(|it| it.disk_percent_used);
    if let Some(used) = used.filter(|it| votes && *it > DISK_PERCENT_MAX) {
        let summary = format!("disk usage on node {id} is {used}%");
        report(summary, "free up space or expand the volume");
    }
    problems
}

fn finding(summary: impl Into<String>) -> BrokerProblem {
    FindingKind::Quorum.finding(summary, "")
}

fn is_voter(status: &Status, member: MemberId) -> bool {
    let (_, members) = &status.configuration;
    members.voters.contains(&member) || members.outgoing.contains(&member)
}

/// It is unknown until the member has acknowledged an entry to this controller.
fn lag(status: &Status, member: MemberId) -> Option<u64> {
    let progress = status.progress(member).filter(|it| it.matched.0 > 0)?;
    Some(status.last.index.0.saturating_sub(progress.matched.0))
}
