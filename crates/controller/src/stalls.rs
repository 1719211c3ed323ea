//! Finds a broker that sends heartbeats but cannot do its work, and decides when to quarantine and
//! release it. See `docs/development/quarantine.md`.

mod finding;
mod links;
mod probation;
mod sample;
mod symptoms;
mod timeouts;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dmq_metadata::quarantine::Stage;
use dmq_metadata::{BrokerId, Command, FeatureLevel, Image, LeaderEpoch, PartitionKey};

pub use self::finding::{Finding, Obstacle, Symptom};
use self::links::Links;
use self::probation::Probation;
use self::sample::Sample;
use self::symptoms::{BrokerHistory, Diagnosis};
pub use self::timeouts::Timeouts;

/// The time between steps.
pub const TICK: Duration = Duration::from_millis(500);
/// The backoff before the same command is proposed again.
const RETRY: Duration = Duration::from_secs(2);
/// Kafka's default `replica.lag.time.max.ms`, after which a leader drops a follower by itself.
const ISR_LAG_MAX: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    Off,
    Report,
    /// Quarantines a broker, but replaces it as a leader only where no acknowledged record is lost.
    #[default]
    Safe,
    /// Replaces it as a leader wherever another replica has all committed records.
    Act,
}

impl Mode {
    fn quarantines(self) -> bool {
        matches!(self, Self::Safe | Self::Act)
    }
}

#[derive(Clone, Debug)]
pub struct Observations<'a> {
    pub now: Duration,
    pub image: &'a Image,
    pub mode: Mode,
    pub timeouts: Timeouts,
    /// Whether a hold has frozen partition leadership.
    pub is_frozen: bool,
    /// Whether a broker's controlled shutdown is waiting for a quarantined one to rejoin an ISR.
    pub is_shutdown_delayed: bool,
    pub contacts: &'a Contacts,
    /// The responses that have arrived since the last step.
    pub readings: &'a [Reading],
}

/// What the brokers have sent to this controller in its term.
#[derive(Clone, Debug, Default)]
pub struct Contacts {
    /// The offset of each broker's last metadata fetch, or 0 if it has only sent heartbeats. Lacks
    /// the brokers that are held or are loading a snapshot.
    pub fetched: BTreeMap<BrokerId, u64>,
    /// The time since each broker's last heartbeat.
    pub heartbeat_ages: BTreeMap<BrokerId, Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    LogEnd,
    HighWatermark,
}

/// A `ListOffsets` request. The caller may drop it, for example while another is in flight.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    pub broker: BrokerId,
    pub mark: Mark,
    /// Sorted. The broker must have the same leader epoch.
    pub partitions: Vec<(PartitionKey, LeaderEpoch)>,
}

/// The response to a [`Question`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reading {
    pub broker: BrokerId,
    pub mark: Mark,
    /// When the response arrived.
    pub at: Duration,
    /// Lacks the partitions for which the broker returned an error.
    pub offsets: Vec<(PartitionKey, LeaderEpoch, u64)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    pub questions: Vec<Question>,
    /// All current findings, in order of broker ID.
    pub findings: Vec<Finding>,
    /// If this fails, a later step returns it again.
    pub command: Option<Command>,
}

/// The memory of the active controller during one term.
#[derive(Debug, Default)]
pub struct StallDetector {
    /// The running Kafka brokers.
    brokers: BTreeMap<BrokerId, BrokerHistory>,
    sample: Sample,
    probation: Probation,
    stepped_at: Option<Duration>,
    /// The end of the metadata log, and when it got there.
    log_end: (u64, Duration),
    /// When the controller last missed steps, or could not commit.
    troubled_at: Option<Duration>,
    proposed: Option<(Command, Duration)>,
}

impl Observations<'_> {
    fn age(&self, at: Duration) -> Duration {
        self.now.saturating_sub(at)
    }

    fn is_within(&self, at: Option<Duration>, time: Duration) -> bool {
        at.is_some_and(|at| self.age(at) < time)
    }
}

impl StallDetector {
    /// Runs once per [`TICK`], in every mode.
    pub fn step(&mut self, seen: &Observations<'_>) -> Decision {
        self.observe_controller(seen);
        self.probation.observe(seen);
        let (mut decision, mut well) = (Decision::default(), BTreeSet::new());
        if seen.mode == Mode::Off || !seen.image.serves_kafka() {
            (self.brokers, self.sample) = (BTreeMap::new(), Sample::default());
        } else {
            self.observe_contacts(seen);
            let links = self.sample.observe(seen);
            let diagnoses = self.diagnose(seen, &links, &mut well);
            decision.findings = self.report(seen, &links, diagnoses);
            decision.questions = self.sample.ask(seen, &links);
        }
        let due = self.decide(seen, &decision.findings, &well);
        self.proposed.take_if(|(_, at)| seen.age(*at) >= RETRY);
        let last = self.proposed.as_ref().map(|(command, _)| command);
        decision.command = due.filter(|command| Some(command) != last);
        if let Some(command) = &decision.command {
            self.proposed = Some((command.clone(), seen.now));
        }
        decision
    }

    fn observe_controller(&mut self, seen: &Observations<'_>) {
        if self.log_end.0 != seen.image.kafka_offset() {
            self.log_end = (seen.image.kafka_offset(), seen.now);
        }
        let previous = self.stepped_at.replace(seen.now);
        if previous.is_some_and(|at| seen.age(at) >= seen.timeouts.gap)
            || seen.age(self.log_end.1) >= seen.timeouts.commit_gap
        {
            self.troubled_at = Some(seen.now);
        }
    }

    fn observe_contacts(&mut self, seen: &Observations<'_>) {
        let mut known = std::mem::take(&mut self.brokers);
        let brokers = seen.image.brokers();
        for broker in brokers.filter(|it| it.is_running() && it.kafka.is_some()) {
            let history = known
                .remove(&broker.id)
                .filter(|it| it.epoch == broker.epoch);
            let mut history = history.unwrap_or_else(|| BrokerHistory::new(broker, seen.now));
            history.record_contacts(seen, broker.id);
            self.brokers.insert(broker.id, history);
        }
    }

    /// Returns the evidence against the active brokers, and adds those without a stall to `well`.
    fn diagnose(
        &mut self,
        seen: &Observations<'_>,
        links: &Links,
        well: &mut BTreeSet<BrokerId>,
    ) -> BTreeMap<BrokerId, Diagnosis> {
        // These may be missing from ISRs although no leader has dropped them.
        let restarted: BTreeSet<BrokerId> = (self.brokers.iter())
            .filter(|(_, it)| seen.age(it.running_since) < ISR_LAG_MAX)
            .map(|(id, _)| *id)
            .collect();
        let (mut traffic, mut diagnoses) = (links.by_broker(seen), BTreeMap::new());
        for (&id, history) in &mut self.brokers {
            let traffic = traffic.remove(&id).unwrap_or_default();
            let focus = self.sample.focus.as_ref().filter(|it| it.broker == id);
            let isolated = (traffic.isolated(seen))
                .filter(|peers| !peers.iter().chain([&id]).any(|it| restarted.contains(it)));
            if !seen.image.is_active(id) {
                history.clear();
                // Its followers show whether it still blocks the partitions that it has kept.
                if traffic.stuck(seen, focus).is_some() {
                    continue;
                }
            } else if let Some(diagnosis) = history.diagnose(seen, &traffic, focus, isolated) {
                // Bursts make healthy followers lag too, and could prolong a probation forever.
                let is_only_slow = diagnosis.1 == Some(Obstacle::OnlySlow);
                diagnoses.insert(id, diagnosis);
                if !is_only_slow {
                    continue;
                }
            }
            if history.is_well(seen, &traffic) {
                well.insert(id);
            }
        }
        let mut unexplained: BTreeMap<BrokerId, BTreeSet<BrokerId>> = BTreeMap::new();
        for ([leader, follower], _) in links.stalled(seen, seen.timeouts.ambiguity) {
            if !diagnoses.contains_key(&leader) && !diagnoses.contains_key(&follower) {
                unexplained.entry(leader).or_default().insert(follower);
                unexplained.entry(follower).or_default().insert(leader);
            }
        }
        for (id, peers) in unexplained {
            let peers = peers.into_iter().collect();
            diagnoses.insert(
                id,
                (Symptom::StuckLinks { peers }, Some(Obstacle::Ambiguous)),
            );
        }
        diagnoses
    }

    fn report(
        &mut self,
        seen: &Observations<'_>,
        links: &Links,
        mut diagnoses: BTreeMap<BrokerId, Diagnosis>,
    ) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (&broker, history) in &mut self.brokers {
            let since = history.reported_since.take().unwrap_or(seen.now);
            if let Some((symptom, obstacle)) = diagnoses.remove(&broker) {
                history.reported_since = Some(since);
                findings.push(Finding {
                    broker,
                    symptom,
                    since,
                    obstacle,
                });
            }
        }
        for finding in findings.iter_mut().filter(|it| it.obstacle.is_none()) {
            finding.obstacle = self.obstacle(seen, links, finding);
        }
        findings
    }

    /// Returns why conclusive evidence must not lead to a quarantine now.
    fn obstacle(
        &mut self,
        seen: &Observations<'_>,
        links: &Links,
        finding: &Finding,
    ) -> Option<Obstacle> {
        let Observations {
            image, timeouts, ..
        } = *seen;
        let broker = finding.broker;
        // Overload stalls one process after another, so soon after trouble elsewhere, evidence must
        // last for a second timeout.
        let is_fresh = seen.age(finding.since) < timeouts.stall;
        let memory = if is_fresh {
            timeouts.recurrence
        } else {
            timeouts.stall
        };
        let is_recent = |at| seen.is_within(at, memory);
        let mut others = self.brokers.iter().filter(|(id, _)| **id != broker);
        let mut stalled = links.stalled(seen, timeouts.stall);
        let running_since = self.brokers.get(&broker).map(|it| it.running_since);
        let other = probation::automatic(image).find(|(_, it)| it.stage == Stage::Quarantined);
        if is_recent(self.troubled_at) {
            Some(Obstacle::ControllerUnsure)
        } else if others.any(|(_, it)| is_recent(it.troubled_at))
            || stalled.any(|(ends, link)| link.matters && !ends.contains(&broker))
        {
            Some(Obstacle::SeveralSuspects)
        } else if seen.is_within(running_since, timeouts.settling) {
            Some(Obstacle::Starting)
        } else if seen.is_frozen {
            Some(Obstacle::Frozen)
        } else if let Some((other, _)) = other {
            Some(Obstacle::AnotherQuarantined(other))
        } else if !self.probation.can_spare(seen, broker) {
            Some(Obstacle::CannotSpare)
        } else if seen.age(finding.since) < ISR_LAG_MAX && self.probation.is_throttled(seen, broker)
        {
            Some(Obstacle::Throttled)
        } else if seen.mode == Mode::Safe && image.feature_level() < FeatureLevel::KEPT_LEADERS {
            Some(Obstacle::FeatureLevel(FeatureLevel::KEPT_LEADERS))
        } else {
            (!seen.mode.quarantines()).then_some(Obstacle::ReportOnly)
        }
    }

    fn decide(
        &mut self,
        seen: &Observations<'_>,
        findings: &[Finding],
        well: &BTreeSet<BrokerId>,
    ) -> Option<Command> {
        let is_rival = |it: &Finding| matches!(it.obstacle, Some(Obstacle::AnotherQuarantined(_)));
        let has_rival = findings.iter().any(is_rival);
        let mut relief = None;
        for broker in probation::automatic(seen.image).filter_map(|(id, _)| seen.image.broker(id)) {
            let due = self
                .probation
                .review(seen, broker, well.contains(&broker.id), has_rival);
            relief = relief.or(due);
        }
        relief.or_else(|| {
            let culprit = findings.iter().find(|it| it.obstacle.is_none())?;
            let broker = seen.image.broker(culprit.broker)?;
            Some(
                self.probation
                    .quarantine(seen.mode, broker, &culprit.symptom),
            )
        })
    }
}

#[cfg(test)]
mod tests;
