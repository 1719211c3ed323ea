//! The health of the cluster, as every node reports it.
//!
//! Only the controller tracks the members, so the other nodes poll it for its verdict and report
//! their version, certificate expiry and disk usage in the same call. They use the peer connection,
//! which works wherever the quorum does, whatever the accounts, TLS and routing of the REST ports.

mod assessment;
mod lost_members;
mod report;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use dmq_api::rest::health::QuorumHealth;
use dmq_api::rest::quorum::DiskResponse;
pub use dmq_controller::stalls::{Finding, Obstacle, Symptom};
use dmq_health::OpenPort;
use dmq_health::quorum::{MissingVerdict, QuorumAssessment};
use dmq_health::tokens::BrokerKeys;
use dmq_kafka::auth::ANONYMOUS;
use dmq_metadata::quarantine::Stage;
use dmq_metadata::{BrokerId, LogIndex, MemberId, StateCounts};
use dmq_replica::View;
use dmq_settings::quorum::{MemberState, disk_percent_used};
use tokio::sync::watch;

use self::lost_members::LostMembers;
pub use self::report::{BrokerAddress, ControllerReport, SelfReport};
use crate::config::Config;
use crate::handle::Handle;
use crate::peer::proto::{HealthRequest, MemberDetails};
use crate::peer::{Connection, Links, LocalPeer};
use crate::status::{PublishedStatus, member_state};
use crate::tls::NodeTls;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a verdict or a member's details remain valid. Covers a few failed polls.
const AGE_MAX: Duration = Duration::from_secs(3);
const VERSION_CHARS_MAX: usize = 64;

/// What this node knows about the health of the cluster.
#[derive(Debug, Default)]
pub struct Health {
    /// The latest measurement of the log's disk.
    pub disk: watch::Sender<Option<DiskResponse>>,
    /// Written by the projector.
    pub database_warnings: watch::Sender<Vec<String>>,
    /// Written by the controller's Kafka listener, and copied to the other members, so that the next
    /// controller can tell that a broker has crashed.
    pub broker_addresses: watch::Sender<Vec<BrokerAddress>>,
    /// The Kafka brokers whose crash would go unnoticed. Empty unless this node is the controller.
    pub unwatched_brokers: watch::Sender<BTreeSet<BrokerId>>,
    /// The brokers that look sick, but are not quarantined. Empty unless this node is the controller.
    pub findings: watch::Sender<Vec<Finding>>,
    /// Written by the controller's check of the brokers.
    pub broker_token_keys: watch::Sender<BrokerKeys>,
    /// The brokers that deny the controller their configs, as of its last term.
    pub configs_denied: watch::Sender<BTreeSet<BrokerId>>,
    /// The fingerprint of this node's secret key for delegation tokens.
    token_key: Option<u32>,
    open_ports: Vec<OpenPort>,
    pub is_anonymous_super_user: bool,
    observations: Mutex<Observations>,
    /// The latest count of partition states. The lock allows one scan at a time.
    states: Arc<tokio::sync::Mutex<Option<(LogIndex, StateCounts)>>>,
}

#[derive(Debug, Default)]
struct Observations {
    /// What the members reported when they last polled this node.
    details: BTreeMap<MemberId, (SelfReport, Instant)>,
    polled: Option<PollResult>,
    members: LostMembers,
}

/// The result of the last poll that the controller responded to.
#[derive(Debug)]
struct PollResult {
    controller: MemberId,
    assessment: QuorumAssessment,
    asked_at: Instant,
}

impl Health {
    pub fn new(token_key: Option<u32>, config: &Config) -> Self {
        let mut super_users = config.kafka.iter().flat_map(|it| &it.policy.super_users);
        Self {
            token_key,
            open_ports: config.open_ports(),
            is_anonymous_super_user: super_users.any(|user| user == ANONYMOUS),
            ..Self::default()
        }
    }

    pub fn has_token_key(&self) -> bool {
        self.token_key.is_some()
    }

    /// Returns the controller's verdict, or the reason why this node does not have it.
    pub fn verdict(&self, status: &PublishedStatus, tls: &NodeTls) -> QuorumHealth {
        self.assessment(status, tls).verdict
    }

    /// Like [`Self::verdict`], with typed findings.
    pub fn assessment(&self, status: &PublishedStatus, tls: &NodeTls) -> QuorumAssessment {
        self.observations()
            .assess(status, self.own_details(tls), Instant::now())
    }

    /// Records the details of a polling member. Returns the report if this node is the controller.
    pub fn serve_poll(
        &self,
        status: &PublishedStatus,
        tls: &NodeTls,
        from: MemberId,
        mut report: SelfReport,
    ) -> Option<ControllerReport> {
        if !status.is_leader() {
            return None;
        }
        let version = &mut report.details.version;
        *version = version.chars().take(VERSION_CHARS_MAX).collect();
        let (mut observations, now) = (self.observations(), Instant::now());
        observations.details.insert(from, (report, now));
        let (_, members) = &status.configuration;
        observations
            .details
            .retain(|member, _| members.is_member(member));
        let assessment = observations.assess(status, self.own_details(tls), now);
        Some(ControllerReport {
            verdict: assessment.verdict,
            findings: assessment.findings,
            warnings: assessment.warnings,
            broker_addresses: self.broker_addresses.borrow().clone(),
        })
    }

    /// On the controller, waits until every voter has polled again or counts as down. A verdict is
    /// otherwise still healthy just after a voter has died.
    pub async fn confirm_voters(&self, handle: &Handle) {
        let since = Instant::now();
        while since.elapsed() < AGE_MAX && self.awaits_voter(&handle.status(), since) {
            tokio::time::sleep(POLL_INTERVAL / 10).await;
        }
    }

    fn awaits_voter(&self, status: &PublishedStatus, since: Instant) -> bool {
        let observations = self.observations();
        let is_awaited = |voter: &MemberId| {
            *voter != status.identity.member
                && member_state(status, *voter, true) != MemberState::Down
                && observations
                    .details
                    .get(voter)
                    .is_none_or(|it| it.1 < since)
        };
        status.is_leader() && status.configuration.1.voters.iter().any(is_awaited)
    }

    /// Returns the node IDs of the members that are lost.
    pub(crate) fn lost_members(&self) -> BTreeSet<u32> {
        self.observations().members.lost.clone()
    }

    /// Counts the partition states in `view` on a blocking thread, unless they have already been
    /// counted at that index or a later one.
    pub async fn partition_states(&self, view: Arc<View>) -> Option<StateCounts> {
        let mut latest = Arc::clone(&self.states).lock_owned().await;
        let index = view.image.index();
        if let Some((_, counts)) = (*latest).filter(|(counted_at, _)| *counted_at >= index) {
            return Some(counts);
        }
        let scan = tokio::task::spawn_blocking(move || {
            let counts = view.image.count_states(view.image.partitions());
            *latest = Some((index, counts));
            counts
        });
        scan.await.ok()
    }

    fn own_details(&self, tls: &NodeTls) -> SelfReport {
        let expiry = tls.validities().map(|(_, valid)| valid.end).min();
        let disk = *self.disk.borrow();
        let details = MemberDetails {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            certificate_expires_at: expiry
                .and_then(|seconds| i64::try_from(seconds).ok()?.checked_mul(1_000)),
            disk_percent_used: disk
                .map(|disk| disk_percent_used(disk.size_bytes, disk.available_bytes)),
        };
        SelfReport {
            details,
            database_warnings: self.database_warnings.borrow().clone(),
            token_key: self.token_key,
            open_ports: self.open_ports.clone(),
        }
    }

    fn observations(&self) -> MutexGuard<'_, Observations> {
        self.observations
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl Observations {
    fn assess(&self, status: &PublishedStatus, own: SelfReport, now: Instant) -> QuorumAssessment {
        let is_recent = |time: Instant| now.saturating_duration_since(time) <= AGE_MAX;
        let mut details = BTreeMap::from([(status.identity.member, own)]);
        let missing = |why| assessment::missing(status, &details, why);
        if let Some(reason) = status.out_of_service() {
            return missing(MissingVerdict::OutOfService(reason));
        }
        if status.is_leader() {
            let recent = self.details.iter().filter(|(_, (_, at))| is_recent(*at));
            details.extend(recent.map(|(member, (reported, _))| (*member, reported.clone())));
            return assessment::assess(status, &details);
        }
        let Some(controller) = status.leader else {
            return missing(MissingVerdict::NoController);
        };
        let is_valid = |it: &&PollResult| it.controller == controller && is_recent(it.asked_at);
        let polled = self.polled.as_ref().filter(is_valid);
        match polled.map(|polled| polled.assessment.clone()) {
            Some(mut assessment) => {
                assessment.verdict.node_id = status.node().0;
                assessment
            }
            None => missing(MissingVerdict::NoRecentReport(controller.node)),
        }
    }
}

pub(crate) fn stage_name(stage: Option<Stage>) -> &'static str {
    match stage {
        Some(Stage::Quarantined) => "QUARANTINED",
        Some(Stage::Probation) => "PROBATION",
        None => "RELEASED",
    }
}

/// Polls the controller and tracks which members are lost, until the node exits.
pub async fn watch_members(
    health: Arc<Health>,
    handle: Handle,
    links: Arc<Links>,
    own: Arc<LocalPeer>,
    tls: NodeTls,
) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        // A node has no connection to itself, so the controller does not poll.
        let controller = handle.status().leader;
        let (details, asked_at) = (health.own_details(&tls), Instant::now());
        if let Some(controller) = controller
            && let Some(connection) = links.connection(controller)
            && let Ok(report) = poll(connection, &own, details).await
        {
            health
                .broker_addresses
                .send_replace(report.broker_addresses);
            let assessment = QuorumAssessment {
                verdict: report.verdict,
                findings: report.findings,
                warnings: report.warnings,
            };
            health.observations().polled = Some(PollResult {
                controller,
                assessment,
                asked_at,
            });
        }
        let status = handle.status();
        let verdict = health.verdict(&status, &tls);
        health.observations().members.observe(&verdict);
    }
}

async fn poll(
    connection: Connection,
    own: &LocalPeer,
    report: SelfReport,
) -> Result<ControllerReport, Box<dyn std::error::Error + Send + Sync>> {
    let metadata = report.metadata();
    let request = HealthRequest {
        address: Some(own.address(connection.member)),
        details: Some(report.details),
    };
    let request = tonic::Request::from_parts(metadata, tonic::Extensions::new(), request);
    let mut client = connection.membership();
    match tokio::time::timeout(AGE_MAX, client.health(request)).await? {
        Ok(reply) => Ok(serde_json::from_str(&reply.get_ref().verdict)?),
        Err(error) => {
            tracing::debug!(%error, "failed to get the controller's health report");
            Err(error.into())
        }
    }
}

#[cfg(test)]
mod tests {
    use dmq_api::rest::health::QuorumStatus;
    use dmq_raft::Role;
    use dmq_replica::AlarmKind;

    use super::assessment::tests::{controller, member};
    use super::*;

    /// Returns the status of node 2, which follows `leader`.
    fn follower(leader: Option<u32>) -> PublishedStatus {
        let mut published = controller(3);
        let status = &mut published.status;
        (status.role, status.leader) = (Role::Follower, leader.map(member));
        status.identity.member = member(2);
        published
    }

    fn polled(assessment: QuorumAssessment, asked_at: Instant) -> Observations {
        Observations {
            polled: Some(PollResult {
                controller: member(1),
                assessment,
                asked_at,
            }),
            ..Observations::default()
        }
    }

    #[test]
    fn follower_relays_only_a_recent_verdict_of_its_current_controller() {
        let now = Instant::now();
        let healthy = assessment::assess(&controller(3), &BTreeMap::new());
        let observations = polled(healthy.clone(), now);
        let ask = |status: &PublishedStatus, age: Duration| {
            observations
                .assess(status, SelfReport::default(), now + age)
                .verdict
        };
        let relayed = ask(&follower(Some(1)), AGE_MAX);
        assert_eq!(
            (relayed.node_id, relayed.status),
            (2, QuorumStatus::Healthy)
        );
        assert_eq!(relayed.members, healthy.verdict.members);

        let mut removed = follower(Some(1));
        let alarms = &mut removed.status.alarms;
        alarms.insert(AlarmKind::Removed, "it was removed".to_owned());
        for (status, age, expected) in [
            (follower(Some(1)), AGE_MAX * 2, QuorumStatus::Unknown),
            (follower(Some(3)), Duration::ZERO, QuorumStatus::Unknown),
            (removed, Duration::ZERO, QuorumStatus::Unknown),
            (follower(None), Duration::ZERO, QuorumStatus::Unavailable),
        ] {
            let got = ask(&status, age);
            assert_eq!((got.status, got.from_controller), (expected, false));
            assert_eq!((got.failures_tolerated, got.problems.len()), (None, 1));
            assert_eq!(got.members[0].state, "Unknown");
        }
    }

    #[test]
    fn findings_reach_a_follower_with_their_advice() {
        let mut status = controller(3);
        status.status.peers[1].silent_ticks = 1_000;
        let details = SelfReport::default();
        let sent = Health::default().serve_poll(&status, &NodeTls::default(), member(2), details);
        let sent = sent.unwrap();
        assert_eq!(
            sent.findings[0].summary,
            "node 3 is not responding to the controller"
        );
        assert_eq!(
            sent.findings[0].advice.as_deref(),
            Some("start or replace it")
        );
        let received: ControllerReport = serde_json::from_str(&sent.to_json().unwrap()).unwrap();
        assert_eq!(received.findings, sent.findings);
    }

    #[test]
    fn nearly_full_disk_of_a_voter_degrades_the_verdict() {
        let (status, tls) = (controller(3), NodeTls::default());
        let with_free = |available_bytes| {
            let health = Health::default();
            health.disk.send_replace(Some(DiskResponse {
                size_bytes: 1_000,
                available_bytes,
            }));
            health
        };
        for (own, other, expected) in [
            (150, 150, None),
            (140, 150, Some("disk usage on node 1 is 86%")),
            (150, 0, Some("disk usage on node 2 is 100%")),
        ] {
            let details = with_free(other).own_details(&tls);
            let got = with_free(own).serve_poll(&status, &tls, member(2), details);
            let report = got.unwrap();
            let got = report.verdict;
            let problem = report.findings.first().map(|it| it.summary.as_str());
            assert_eq!(problem, expected);
            assert_eq!(got.status == QuorumStatus::Healthy, expected.is_none());
            assert_eq!(got.failures_tolerated, Some(1));
        }
    }

    #[test]
    fn voter_is_awaited_until_it_polls_again_or_is_down() {
        let (health, mut status, tls) = (Health::default(), controller(3), NodeTls::default());
        let since = Instant::now();
        health.serve_poll(&status, &tls, member(2), SelfReport::default());
        assert!(health.awaits_voter(&status, since));
        status.status.peers[1].silent_ticks = 1_000;
        assert!(!health.awaits_voter(&status, since));
        assert!(health.awaits_voter(&status, Instant::now() + AGE_MAX));
    }

    #[test]
    fn controller_keeps_only_recent_details_of_members() {
        let (health, status, tls) = (Health::default(), controller(3), NodeTls::default());
        let mut details = SelfReport::default();
        details.details.version = "9.9.9".to_owned();
        details.details.certificate_expires_at = Some(7);
        health.serve_poll(&status, &tls, member(9), details.clone());
        let got = health.serve_poll(&status, &tls, member(2), details.clone());
        let members = got.unwrap().verdict.members;
        let versions: Vec<_> = members.iter().map(|it| it.version.as_deref()).collect();
        assert_eq!(
            versions,
            [Some(env!("CARGO_PKG_VERSION")), Some("9.9.9"), None]
        );
        assert_eq!(members[1].certificate_expires_at, Some(7));
        assert_eq!(health.observations().details.len(), 1);

        let later = Instant::now() + AGE_MAX * 2;
        let got = health
            .observations()
            .assess(&status, details.clone(), later)
            .verdict;
        assert_eq!(got.members[1].version, None);
        let of_follower = health.serve_poll(&follower(Some(1)), &tls, member(3), details);
        assert!(of_follower.is_none());
    }
}
