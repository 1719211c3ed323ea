//! Elects the longest log of each partition that has no in-sync or eligible replica.
//!
//! Every node runs rounds, in which it asks the brokers where their logs end. The partition's row is
//! enough for a new controller to start over safely. What a node saw before the outage is only in its
//! memory, and can only shorten the wait.

mod ceilings;
mod elector;
mod log_ends;
mod outages;
mod retries;

use std::collections::BTreeSet;
use std::time::Duration;

use dmq_metadata::longest_log::{LogEnd, Question};
use dmq_metadata::{BrokerId, Command, FeatureLevel, Image, SetLogComparison, Term, TopicId};

use self::elector::Elector;
pub use self::elector::SHORT_WAIT;
pub use self::log_ends::{LogEnds, Questions};
use self::retries::ElectionRetries;
use crate::{LocalState, active_term, batches};

const INTERVAL: Duration = Duration::from_millis(200);
/// Each offline partition adds this to the interval, which bounds the share of a core that it takes.
const INTERVAL_PER_PARTITION: Duration = Duration::from_micros(10);
/// The backoff before brokers are asked again.
pub const BACKOFF: Duration = Duration::from_millis(500);

/// How a node connects to the brokers.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionSettings {
    /// Whether the node chooses the listener itself, so that no user expects it to work.
    pub is_automatic: bool,
    /// Whether there is a listener to try. It may still turn out to be unreachable.
    pub has_listener: bool,
    pub election_wait: Duration,
}

/// What to do in a round.
#[derive(Debug)]
pub enum RoundPlan {
    /// Commit this, because the log does not say yet whether the controller compares logs.
    Configure(Command),
    /// Ask for the log ends that elections wait for.
    Elect(Questions),
    /// Ask for what a new controller could no longer learn once a partition's leader is down.
    StandBy(Questions),
}

/// The responses to a round's questions.
#[derive(Debug, Default)]
pub struct Found {
    pub ends: Vec<(BrokerId, Question, LogEnd)>,
    pub denied: BTreeSet<TopicId>,
    /// The brokers that could not be asked. One that is slow, throttled or denies a topic is not
    /// among them.
    pub failed: BTreeSet<BrokerId>,
}

/// The memory of one node, across terms.
#[derive(Clone, Debug, Default)]
pub struct Elections {
    elector: Elector,
    /// `None` while this node stands by.
    electing: Option<Electing>,
}

#[derive(Clone, Debug, Default)]
struct Electing {
    term: Term,
    timeout: Duration,
    retries: ElectionRetries,
    /// The log ends that the current round has asked for, and has not got.
    missing: usize,
}

impl Elections {
    pub fn start_round(
        &mut self,
        local: LocalState<'_>,
        connection: Option<ConnectionSettings>,
    ) -> RoundPlan {
        let LocalState { now, image, status } = local;
        let is_supported =
            image.serves_kafka() && image.feature_level() >= FeatureLevel::LONGEST_LOG;
        let term = active_term(status).filter(|_| is_supported);
        let usable = connection.filter(|it| it.has_listener);
        let enabled = usable.is_some();
        // Enabling cannot wait for the end of a hold, which is when the brokers return.
        let may_configure = term.is_some() && (enabled || !status.is_leadership_frozen);
        if may_configure && image.compares_logs() != enabled {
            *self = Self::default();
            return RoundPlan::Configure(Command::SetLogComparison(SetLogComparison { enabled }));
        }
        if let Some((term, connection)) = term.zip(usable)
            && !status.is_leadership_frozen
        {
            return RoundPlan::Elect(self.elect(local, term, connection));
        }
        if connection.is_none() || !image.compares_logs() {
            *self = Self::default();
            return RoundPlan::StandBy(Questions::new());
        }
        self.electing = None;
        let mut questions = self.elector.stand_by(image, now);
        // A node that is behind may have addresses that no longer belong to the brokers.
        if !status.ready {
            questions.clear();
        }
        RoundPlan::StandBy(questions)
    }

    /// Returns the elections that are due in the `latest` state. If one command fails, the next
    /// round returns it and the rest again.
    pub fn finish_round(
        &mut self,
        asked: LocalState<'_>,
        found: Found,
        latest: LocalState<'_>,
    ) -> Vec<Command> {
        for &(broker, question, end) in &found.ends {
            self.elector.record(asked.image, broker, question, end);
        }
        let Some(electing) = &mut self.electing else {
            return Vec::new();
        };
        electing.missing = electing.missing.saturating_sub(found.ends.len());
        self.elector.unreachable = electing.retries.finish(&found, latest.now);
        self.elector.denied = found.denied;
        // With the time at which the round started, a wait ends only after a last request.
        batches(&self.elector.due(latest.image, asked.now, electing.timeout))
    }

    /// Returns the time until the next round.
    pub fn interval(&self, image: &Image) -> Duration {
        let offline = u32::try_from(image.counts().offline_partitions).unwrap_or(u32::MAX);
        let interval = INTERVAL + INTERVAL_PER_PARTITION * offline;
        match &self.electing {
            Some(electing) if electing.missing > 0 => interval + BACKOFF,
            _ => interval,
        }
    }

    fn elect(
        &mut self,
        local: LocalState<'_>,
        term: Term,
        connection: ConnectionSettings,
    ) -> Questions {
        if self.electing.take_if(|it| it.term != term).is_some() {
            self.elector.restart();
        }
        let electing = self.electing.get_or_insert_with(|| Electing {
            term,
            timeout: connection.election_wait,
            ..Electing::default()
        });
        self.elector.starting = local.status.starting_brokers.iter().copied().collect();
        let mut questions = self.elector.observe(local.image, local.now);
        if connection.is_automatic {
            electing
                .retries
                .start(local.image, &mut questions, local.now);
        }
        electing.missing = questions.values().map(Vec::len).sum();
        questions
    }
}

#[cfg(test)]
mod tests;
