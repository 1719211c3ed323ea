//! Builds `status.members`, which lists the quorum's members and their problems.

use dmq_api::rest::controller::NodeState;
use dmq_api::rest::quorum::MemberResponse;
use dmq_crd::status::{Member, Role};
use dmq_crd::{DmqMetadataClusterStatus, names};
use dmq_settings::quorum::{CONTACT_MAX_MS, LAG_MAX};

use super::text;
use crate::observed::{self, Observed, Pod};
use crate::plan::is_unresponsive_to_leader;

/// A member as recorded in the quorum's configuration.
struct ConfiguredMember {
    ordinal: i32,
    directory_id: String,
    role: Role,
}

/// Returns the quorum's members and any non-member pods, sorted by node ID and directory ID.
pub(super) fn members(
    observed: &Observed,
    last_status: Option<&DmqMetadataClusterStatus>,
) -> Vec<Member> {
    let last = last_status.map_or(&[][..], |last| &last.members);
    let mut rows: Vec<Member> = known_members(observed, last)
        .iter()
        .map(|member| member_row(observed, member, last))
        .collect();
    for (&ordinal, pod) in &observed.pods {
        rows.extend(pod_row(observed, ordinal, pod, last, &rows));
    }
    rows.sort_by(|a, b| (a.id, &a.directory_id).cmp(&(b.id, &b.directory_id)));
    rows
}

/// Returns the members according to the confirmed leader, or else the stored status. Other nodes'
/// views are ignored, because they may be partitioned or belong to another incarnation.
fn known_members(observed: &Observed, last: &[Member]) -> Vec<ConfiguredMember> {
    let Some(leader) = &observed.leader else {
        return members_of_status(last);
    };
    let view = &leader.quorum;
    let known = |member: &MemberResponse, role: Role| {
        let leads = leader.id == member.id && view.directory_id == member.directory_id;
        ConfiguredMember {
            ordinal: names::ordinal(member.id),
            directory_id: member.directory_id.to_string(),
            role: if leads { Role::Leader } else { role },
        }
    };
    let voters = view.voters.iter();
    let observers = view.observers.iter();
    voters
        .map(|member| known(member, Role::Follower))
        .chain(observers.map(|member| known(member, Role::Learner)))
        .collect()
}

fn members_of_status(last: &[Member]) -> Vec<ConfiguredMember> {
    let members = last.iter().filter(|row| is_member(row.role));
    let known = members.map(|row| ConfiguredMember {
        ordinal: row.id - 1,
        directory_id: row.directory_id.clone(),
        role: match row.role {
            Role::Learner => Role::Learner,
            _ => Role::Follower,
        },
    });
    known.collect()
}

/// Whether the role belongs to a quorum member rather than a non-member pod.
fn is_member(role: Role) -> bool {
    role == Role::Learner || is_voter(role)
}

pub(super) fn is_voter(role: Role) -> bool {
    matches!(role, Role::Leader | Role::Follower)
}

fn member_row(observed: &Observed, known: &ConfiguredMember, last: &[Member]) -> Member {
    let (ordinal, id) = (known.ordinal, known.ordinal + 1);
    let pod = observed.pods.get(&ordinal);
    let response = observed.members.get(&ordinal);
    let own =
        response.filter(|response| response.quorum.directory_id.to_string() == known.directory_id);
    let is_replaced = response.is_some() && own.is_none();
    let problem = if is_replaced {
        Some("data lost: the pod now has a different data directory".to_owned())
    } else {
        pod_problem(observed, ordinal)
            .or_else(|| problem_seen_by_leader(observed, known, own.is_some()))
    };
    let is_unresponsive = own.is_none() && observed.leader.is_none();
    let last = last
        .iter()
        .find(|row| row.id == id && row.directory_id == known.directory_id);
    let version = own.map(|own| own.version.clone());
    Member {
        id,
        directory_id: known.directory_id.clone(),
        pod_name: names::pod(observed.cluster.instance(), ordinal),
        role: known.role,
        ready: !is_replaced && pod.is_some_and(is_ready),
        healthy: problem.is_none() && !is_unresponsive,
        version: version.or_else(|| last?.version.clone()),
        revision: pod.and_then(|pod| pod.revision.clone()),
        machine: pod
            .and_then(|pod| pod.node.clone())
            .or_else(|| last?.machine.clone()),
        message: problem
            .or_else(|| own.and_then(alarms))
            .or_else(|| is_unresponsive.then(|| "not responding".to_owned())),
    }
}

/// Returns the entry for a pod that is not a quorum member, or `None` if the pod is already listed.
fn pod_row(
    observed: &Observed,
    ordinal: i32,
    pod: &Pod,
    last: &[Member],
    rows: &[Member],
) -> Option<Member> {
    let (response, id) = (observed.members.get(&ordinal), ordinal + 1);
    let directory_id = response.map(|response| response.quorum.directory_id.to_string());
    let has_row = rows.iter().any(|row| {
        row.id == id
            && directory_id
                .as_ref()
                .is_none_or(|directory| *directory == row.directory_id)
    });
    if has_row {
        return None;
    }
    let last = last.iter().find(|row| row.id == id && !is_member(row.role));
    let role = match response {
        Some(response) if response.quorum.state == NodeState::Uninitialized => Role::Uninitialized,
        Some(_) => Role::Unknown,
        None => last.map_or(Role::Unknown, |last| last.role),
    };
    let version = response.map(|response| response.version.clone());
    let directory_id = directory_id.or_else(|| Some(last?.directory_id.clone()));
    Some(Member {
        id,
        directory_id: directory_id.unwrap_or_default(),
        pod_name: pod.name.clone(),
        role,
        ready: is_ready(pod),
        healthy: false,
        version: version.or_else(|| last?.version.clone()),
        revision: pod.revision.clone(),
        machine: pod.node.clone(),
        message: pod_problem(observed, ordinal).or_else(|| response.and_then(alarms)),
    })
}

/// Whether the pod is Ready and not terminating.
pub(super) fn is_ready(pod: &Pod) -> bool {
    pod.ready && !pod.terminating
}

/// Describes what is wrong with a pod, or returns `None` if it is Ready.
pub(super) fn pod_problem(observed: &Observed, ordinal: i32) -> Option<String> {
    let name = names::pod(observed.cluster.instance(), ordinal);
    let Some(pod) = observed.pods.get(&ordinal) else {
        return Some(match observed.refused.get(&ordinal) {
            Some(refused) => format!("Kubernetes failed to create pod {name}: {}", refused.why),
            None => format!("pod {name} does not exist"),
        });
    };
    let problem = pod.cause().map(text::one_line);
    match problem {
        _ if is_ready(pod) => None,
        Some(problem) if pod.terminating => Some(format!("pod {name} is being deleted: {problem}")),
        Some(problem) => Some(problem),
        None if pod.terminating => Some(format!("pod {name} is being deleted")),
        None if pod.is_marked_unready() && !observed.members.contains_key(&ordinal) => {
            Some(describe_unresponsive(observed, ordinal))
        }
        None => Some(format!("pod {name} is not Ready")),
    }
}

/// Describes any problem that the leader reports for a member whose pod is Ready. If the operator
/// cannot reach the leader directly, no voter has a last-contact time, not even the leader.
fn problem_seen_by_leader(
    observed: &Observed,
    known: &ConfiguredMember,
    responds: bool,
) -> Option<String> {
    let view = &observed.leader.as_ref()?.quorum;
    let mut voters = view.voters.iter();
    if voters.all(|voter| voter.last_contact_ms.is_none()) {
        return Some("state unknown: the operator cannot reach the controller".to_owned());
    }
    let mut members = view.voters.iter().chain(&view.observers);
    let member = members.find(|member| {
        member.id == names::node_id(known.ordinal)
            && member.directory_id.to_string() == known.directory_id
    })?;
    if !responds && is_unresponsive_to_leader(observed, member) {
        return Some(describe_unresponsive(observed, known.ordinal));
    }
    let contact = member.last_contact_ms;
    if contact.is_none_or(|contact| contact > CONTACT_MAX_MS) {
        return Some("not responding to the controller".to_owned());
    }
    if member.stopping == Some(true) {
        return Some("shutting down".to_owned());
    }
    if member.receiving_snapshot == Some(true) {
        return Some("receiving a snapshot from the controller".to_owned());
    }
    (member.lag.is_none_or(|lag| lag > LAG_MAX))
        .then(|| format!("more than {LAG_MAX} log entries behind"))
}

/// Describes an unresponsive member. The message names its Kubernetes node, which is often the
/// cause.
fn describe_unresponsive(observed: &Observed, ordinal: i32) -> String {
    let pod = observed.pods.get(&ordinal);
    if let Some(problem) = pod.and_then(|pod| pod.problem.as_ref()) {
        return text::one_line(problem);
    }
    let k8s_node = pod
        .and_then(|pod| pod.node.as_ref())
        .map(|node| format!(" (on Kubernetes node {node})"));
    format!(
        "not responding to the controller or the operator{}",
        k8s_node.unwrap_or_default()
    )
}

fn alarms(response: &observed::Member) -> Option<String> {
    let alarms = &response.quorum.alarms;
    (!alarms.is_empty()).then(|| format!("alarm: {}", alarms.join(", ")))
}
