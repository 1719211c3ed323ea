//! The verdict on the cluster: what is a problem, a warning or a note. Clients display it, and have
//! no rules of their own.

mod broker_min_isr;
mod certificates;
mod crashes;
mod elections;
mod lagging_replicas;
mod log_directories;
mod lowerings;
mod open_ports;
mod policies;
pub mod quorum;
mod sick_brokers;
mod stale_brokers;
pub mod tokens;
mod unfinished;
mod versions;
mod wording;

use std::collections::{BTreeMap, BTreeSet};

use dmq_api::rest::broker_health::{BrokerHealth, BrokerProblem, FindingKind};
use dmq_api::rest::cluster_health::ClusterHealth;
use dmq_api::rest::jobs::Job;
use dmq_controller::handshakes::Certificates;
use dmq_controller::stalls;
use dmq_metadata::reassignment::awaited_brokers;
use dmq_metadata::{BrokerId, Image, StateCounts, WallTime};
use dmq_rebalance::sizes::Snapshot;
use dmq_replica::Status;
use dmq_settings::quorum::MemberState;

pub use self::elections::{
    BrokerConnection, ConnectionState, DeniedRights, NAMED_TOPICS_MAX, Waiting,
    why_logs_are_not_compared,
};
pub use self::log_directories::list as log_directories;
pub use self::lowerings::warnings as lowering_warnings;
pub use self::open_ports::OpenPort;
use self::quorum::QuorumAssessment;
pub use self::unfinished::Shortfall;
use self::wording::Wording;

/// What the verdict on the brokers is based on.
pub struct HealthObservations<'a> {
    pub now: WallTime,
    pub image: &'a Image,
    pub status: &'a Status,
    /// The states of the image's partitions.
    pub counts: StateCounts,
    pub connection: BrokerConnection,
    pub certificates: Certificates,
    /// The brokers that get no metadata until they restart.
    pub stale_brokers: BTreeSet<BrokerId>,
    /// Why brokers whose Kafka is too old cannot register.
    pub unsupported_brokers: BTreeMap<BrokerId, String>,
    /// `None` if this node has no secret key for delegation tokens.
    pub token_keys: Option<tokens::BrokerKeys>,
    /// The brokers that do not let the controller read their `min.insync.replicas`.
    pub configs_denied: BTreeSet<BrokerId>,
    pub sizes: Snapshot,
    /// The brokers that look sick, but are not quarantined.
    pub suspects: Vec<stalls::Finding>,
    /// The Kafka brokers whose crash would go unnoticed until their session expires.
    pub unwatched: BTreeSet<BrokerId>,
    pub is_anonymous_super_user: bool,
    pub shortfalls: Vec<Shortfall>,
    /// Newest first.
    pub jobs: &'a [Job],
}

/// Reports what is wrong with the brokers, their partitions and the jobs, causes before effects.
pub fn assess_brokers(seen: &HealthObservations<'_>) -> BrokerHealth {
    let image = seen.image;
    let mut health = count(image, seen.counts).with_problems();
    stale_brokers::assess(&mut health, &seen.stale_brokers);
    health
        .warnings
        .extend(versions::rejections(image, &seen.unsupported_brokers));
    lowerings::report(image, &mut health);
    broker_min_isr::assess(&mut health, image, &seen.configs_denied);
    certificates::assess(&mut health, image, &seen.certificates, seen.now);
    tokens::assess(&mut health, image, seen.token_keys.as_ref());
    let expects_sizes = seen.connection.state == ConnectionState::On;
    log_directories::assess(&mut health, image, expects_sizes.then_some(&seen.sizes));
    elections::assess(&mut health, seen);
    sick_brokers::assess(&mut health, image, &seen.suspects);
    lagging_replicas::assess(&mut health, image);
    health
        .warnings
        .extend(crashes::warning(image, &seen.unwatched));
    let starved = seen.shortfalls.iter().map(|it| it.finding(image));
    health.problems.extend(starved);
    let now_ms = seen.now.0.unsigned_abs();
    health
        .warnings
        .extend(unfinished::warnings(seen.jobs, now_ms));
    let open = open_ports::of_brokers(image, seen.is_anonymous_super_user);
    health.warnings.extend(open);
    health.warnings.extend(policies::warning(image));
    health
}

/// Describes what is worth knowing, but needs no attention.
pub fn notes(jobs: Vec<Job>, image: &Image) -> Vec<BrokerProblem> {
    let mut notes = unfinished::notes(jobs, image);
    notes.extend(versions::note(image));
    notes
}

fn count(image: &Image, counts: StateCounts) -> BrokerHealth {
    let mut health = BrokerHealth::default();
    health.brokers = image.brokers().count() as u64;
    health.demoted_brokers = image.demoted_brokers().iter().map(|id| id.0).collect();
    health.online_brokers = image.brokers().filter(|it| !it.fenced).count() as u64;
    let with_replicas = image.brokers_with_replicas();
    for id in with_replicas.filter(|id| image.has_live_replicas_on(*id)) {
        match image.broker(id) {
            Some(broker) if !broker.fenced => {}
            Some(_) => health.fenced_brokers.push(id.0),
            None => health.unregistered_brokers.push(id.0),
        }
    }
    let stuck = image
        .moving_partitions()
        .filter(|row| !row.has_cancelled_move() && awaited_brokers(image, row).next().is_some());
    health.stuck_reassignments = stuck.count() as u64;
    health.offline_partitions = counts.offline.into();
    health.under_min_isr_partitions = counts.under_min_isr.into();
    health.under_replicated_partitions = counts.under_replicated.into();
    health
}

/// Stands in for the verdict on the brokers if the metadata cannot be read.
pub fn unknown_brokers(why: &str) -> BrokerHealth {
    let finding = FindingKind::Partitions.finding("the state of the partitions is unknown", "");
    let mut health = BrokerHealth::default();
    health.problems.push(finding.with_detail(why));
    health
}

/// Combines the parts of the verdict. The quorum's problems are causes, so they go first.
pub fn assess_cluster(
    status: &Status,
    quorum: &QuorumAssessment,
    brokers: BrokerHealth,
    notes: Vec<BrokerProblem>,
) -> ClusterHealth {
    let mut health = ClusterHealth::default();
    health.problems = quorum.cluster_problems(status);
    health.problems.extend(brokers.problems);
    health.warnings.clone_from(&quorum.warnings);
    health.warnings.extend(brokers.warnings);
    health.notes = notes;
    let members = quorum.verdict.members.iter();
    health.unchecked_nodes = members
        .filter(|it| it.is_voter && it.state == MemberState::Up.name() && it.version.is_none())
        .map(|it| it.id)
        .collect();
    health.healthy = health.problems.is_empty();
    health.headline = headline(&health);
    health
}

/// Names the first problem that affects clients, or else the first cause.
fn headline(health: &ClusterHealth) -> String {
    let worst = health.problems.iter().min_by_key(|it| !it.is_critical);
    let text = match worst {
        Some(problem) => &problem.summary,
        None if health.warnings.is_empty() => "the cluster is healthy",
        None => "the cluster is healthy, but has warnings",
    };
    let (first, rest) = text.split_at_checked(1).unwrap_or(("", text));
    format!("{}{rest}.", first.to_uppercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headline_is_the_summary_of_the_first_critical_problem() {
        let mut health = ClusterHealth::default();
        health.problems = unknown_brokers("no quorum").problems;
        assert_eq!(headline(&health), "The state of the partitions is unknown.");
        let worse = BrokerProblem::new("broker 1 is quarantined (slow; ticket 7)", "");
        health
            .problems
            .push(worse.with_advice("repair it").critical(true));
        assert_eq!(
            headline(&health),
            "Broker 1 is quarantined (slow; ticket 7)."
        );
    }
}
