//! Elects the longest log of each partition that has no in-sync or eligible replica.
//!
//! The controller runs rounds, in which it asks the brokers where their logs end. The metadata is
//! enough for a new controller to start over safely.

mod ceilings;
mod elector;
mod log_ends;
mod requests;
mod retries;

use std::collections::BTreeSet;
use std::time::Duration;

use dmq_metadata::longest_log::{LogEnd, Question, applies};
use dmq_metadata::{
    BrokerId, Command, FeatureLevel, Image, OPERATIONS_MAX, RecordGaps, ReplicaCeiling, ReplicaGap,
    SetCeilings, SetLogComparison, Term, TopicId,
};

use self::ceilings::Ceilings;
pub use self::elector::SHORT_WAIT;
use self::elector::{ConnectionFailures, Elector};
pub use self::log_ends::{LogEnds, Questions};
pub use self::requests::SilentBrokers;
use self::retries::ElectionRetries;
use crate::heartbeats::Heartbeats;
use crate::{LocalState, active_term, batches};

const INTERVAL: Duration = Duration::from_millis(200);
/// Each offline partition adds this to the interval, which bounds the share of a core that it takes.
const INTERVAL_PER_PARTITION: Duration = Duration::from_micros(10);
/// The backoff before brokers are asked again.
pub const BACKOFF: Duration = Duration::from_millis(500);
/// How long ceilings yield to elections, which a leader that hangs would delay.
const CEILINGS_DELAY_MAX: Duration = Duration::from_secs(30);

/// How a node connects to the brokers.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionSettings {
    /// Whether the node chooses the listener itself, so that no user expects it to work.
    pub is_automatic: bool,
    /// Whether there is a listener to try. It may still turn out to be unreachable.
    pub has_listener: bool,
    /// Whether a broker has ever served this node the requests of a comparison.
    pub has_worked: bool,
    /// How long a topic that allows unclean elections waits for its replicas after an outage.
    pub election_wait: Duration,
}

/// What to do in a round.
#[derive(Debug)]
pub enum RoundPlan {
    /// Commit this, because the log does not have the current state of the connection.
    Configure(Command),
    /// Ask for the log ends that elections and ceilings need.
    Ask(Questions),
    StandBy,
}

/// The responses to a round's questions.
#[derive(Debug, Default)]
pub struct Found {
    pub ends: Vec<(BrokerId, Question, LogEnd)>,
    pub denied: BTreeSet<TopicId>,
    /// The brokers that could not be asked. One that is slow, throttled or denies a topic is not
    /// among them.
    pub failed: BTreeSet<BrokerId>,
    /// The brokers that keep responding, but may need longer. Neither a request nor the end of
    /// `election_wait` passes over them.
    pub busy: BTreeSet<BrokerId>,
}

/// The memory of one node. It is empty while the node stands by, so that time during which brokers
/// could not return does not count against them.
#[derive(Clone, Debug, Default)]
pub struct Elections(Option<Electing>);

#[derive(Clone, Debug)]
struct Electing {
    term: Term,
    connection: ConnectionSettings,
    elector: Elector,
    ceilings: Ceilings,
    retries: ElectionRetries,
    /// The log ends that the current round has asked for, and has not got.
    missing: usize,
}

impl Elections {
    /// `heartbeats` has each broker's latest.
    pub fn start_round(
        &mut self,
        local: LocalState<'_>,
        connection: Option<ConnectionSettings>,
        heartbeats: &Heartbeats,
    ) -> RoundPlan {
        let LocalState { image, status, .. } = local;
        let earlier = self.0.take();
        let Some(term) = active_term(status).filter(|_| image.serves_kafka()) else {
            return RoundPlan::StandBy;
        };
        let usable = connection.and_then(|connection| usable(image, connection));
        let wanted = SetLogComparison {
            enabled: usable.is_some(),
            has_worked: usable.is_some_and(|connection| connection.has_worked)
                && image.feature_level() >= FeatureLevel::UNLIMITED_WAIT,
        };
        // Enabling cannot wait for the end of a hold, which is when the brokers return.
        if wanted != image.log_comparison() && (wanted.enabled || !status.is_leadership_frozen) {
            return RoundPlan::Configure(Command::SetLogComparison(wanted));
        }
        let Some(connection) = usable.filter(|_| !status.is_leadership_frozen) else {
            return RoundPlan::StandBy;
        };
        let continued = earlier.filter(|electing| electing.term == term);
        let electing = self
            .0
            .insert(continued.unwrap_or_else(|| Electing::new(term, connection)));
        electing.connection = connection;
        RoundPlan::Ask(electing.ask(image, heartbeats, local.now))
    }

    /// Returns the new gaps, the elections that are due in the `latest` state, and the new ceilings.
    /// If one command fails, a later round returns it and the rest again.
    pub fn finish_round(
        &mut self,
        asked: LocalState<'_>,
        found: Found,
        latest: LocalState<'_>,
    ) -> Vec<Command> {
        let Some(electing) = &mut self.0 else {
            return Vec::new();
        };
        let mut ceilings = electing.record(asked.image, found, latest.now);
        // A broker that has returned meanwhile may be catching up.
        let broker = |image: &Image, id| image.broker(id).map(|row| (row.epoch, row.fenced));
        ceilings.retain(|replica| {
            broker(asked.image, replica.broker_id) == broker(latest.image, replica.broker_id)
        });
        // With the time at which the round started, a wait ends only after a last request.
        let timeout = electing.connection.election_wait;
        let (gaps, elections) = electing.elector.due(latest.image, asked.now, timeout);
        let set = |replicas| Command::SetCeilings(SetCeilings { replicas });
        let ceilings = ceilings.chunks(OPERATIONS_MAX).map(<[_]>::to_vec).map(set);
        record_gaps(&gaps)
            .chain(batches(&elections))
            .chain(ceilings)
            .collect()
    }

    /// Returns the online brokers that have not reported a log end which an election needs.
    pub fn unanswered(&self, image: &Image) -> BTreeSet<BrokerId> {
        let electing = self.0.as_ref();
        electing.map_or_default(|electing| electing.elector.unanswered(image))
    }

    /// Returns the time until the next round.
    pub fn interval(&self, image: &Image) -> Duration {
        let offline = u32::try_from(image.counts().offline_partitions).unwrap_or(u32::MAX);
        let interval = INTERVAL + INTERVAL_PER_PARTITION * offline;
        match &self.0 {
            Some(electing) if electing.missing > 0 => interval + BACKOFF,
            _ => interval,
        }
    }
}

impl Electing {
    fn new(term: Term, connection: ConnectionSettings) -> Self {
        Self {
            term,
            connection,
            elector: Elector::default(),
            ceilings: Ceilings::default(),
            retries: ElectionRetries::default(),
            missing: 0,
        }
    }

    fn ask(&mut self, image: &Image, heartbeats: &Heartbeats, now: Duration) -> Questions {
        let mut questions = self.elector.observe(image, now);
        if self.connection.is_automatic {
            self.retries.start(image, &mut questions, now);
        }
        if questions.is_empty() || self.ceilings.delay(now) >= CEILINGS_DELAY_MAX {
            for (leader, more) in self.ceilings.ask(image, heartbeats, now) {
                questions.entry(leader).or_default().extend(more);
            }
        }
        self.missing = questions.values().map(Vec::len).sum();
        questions
    }

    /// Stores the responses, and returns the ceilings that follow from them. `image` is the state
    /// from which the questions were built.
    fn record(&mut self, image: &Image, found: Found, now: Duration) -> Vec<ReplicaCeiling> {
        let mut ceilings = Vec::new();
        for &(broker, question, end) in &found.ends {
            match image.partition(question.key.0, question.key.1) {
                Some(row) if row.leader == Some(broker) => {
                    ceilings.extend(self.ceilings.record(image, row, end));
                }
                _ => self.elector.ends.record(image, broker, question, end),
            }
        }
        self.missing = self.missing.saturating_sub(found.ends.len());
        let unreachable = self.retries.finish(&found, now);
        self.elector.busy = found.busy;
        self.elector.failures = if self.connection.has_worked {
            ConnectionFailures::default()
        } else {
            let denied = found.denied;
            ConnectionFailures {
                denied,
                unreachable,
            }
        };
        ceilings
    }
}

/// Returns the commands that store the gaps. They must precede the elections that found them.
pub fn record_gaps(gaps: &[ReplicaGap]) -> impl Iterator<Item = Command> {
    let record = |replicas| Command::RecordGaps(RecordGaps { replicas });
    gaps.chunks(OPERATIONS_MAX).map(<[_]>::to_vec).map(record)
}

/// Adds what earlier controllers knew. Returns `None` if logs are not to be compared. That would
/// elect every waiting partition, so a connection that has worked outlasts its listener until then.
fn usable(image: &Image, mut connection: ConnectionSettings) -> Option<ConnectionSettings> {
    connection.has_worked |= image.log_comparison().has_worked;
    let is_needed = || image.offline_partitions().any(|row| applies(image, row));
    (connection.has_listener || (connection.has_worked && is_needed())).then_some(connection)
}

#[cfg(test)]
mod tests;
