//! Decides how long a client's request asks the brokers for their logs.

use std::collections::BTreeSet;
use std::time::Duration;

use dmq_metadata::{BrokerId, Image, PartitionKey};

use super::{BACKOFF, Found, LogEnds, Questions, SHORT_WAIT};

/// The brokers that one request gives up on.
#[derive(Debug, Default)]
pub struct SilentBrokers {
    /// These get another attempt, because a connection can be lost once.
    suspected: BTreeSet<BrokerId>,
    silent: BTreeSet<BrokerId>,
}

impl SilentBrokers {
    /// Returns what is still worth asking.
    pub fn questions(&self, image: &Image, ends: &LogEnds, keys: &[PartitionKey]) -> Questions {
        let mut questions = ends.missing(image, keys);
        questions.retain(|broker, _| !self.silent.contains(broker));
        questions
    }

    /// Notes the outcome of a round that ended when the request was `age` old.
    pub fn record(&mut self, asked: &BTreeSet<BrokerId>, found: &Found, age: Duration) {
        for (broker, ..) in &found.ends {
            self.suspected.remove(broker);
        }
        if age + BACKOFF < SHORT_WAIT {
            return;
        }
        for &broker in asked.difference(&found.busy) {
            if !self.suspected.insert(broker) {
                self.silent.insert(broker);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use dmq_metadata::longest_log::LogEnd;
    use dmq_metadata::{PartitionId, TopicId};

    use super::*;

    const BROKER: BrokerId = BrokerId(1);

    /// Runs a round each second, in which the broker is busy (`b`), reports a log (`r`) or does
    /// neither. Returns whether it is given up on.
    fn is_silent(rounds: &str) -> bool {
        let mut brokers = SilentBrokers::default();
        for (round, second) in rounds.chars().zip(0..) {
            let mut found = Found::default();
            found.busy.extend((round != '-').then_some(BROKER));
            let question = (TopicId::default(), PartitionId(0)).into();
            let end = (BROKER, question, LogEnd::new(None, 0));
            found.ends.extend((round == 'r').then_some(end));
            brokers.record(&[BROKER].into(), &found, Duration::from_secs(second));
        }
        brokers.silent.contains(&BROKER)
    }

    #[test]
    fn broker_is_given_up_on_only_after_two_late_rounds_without_a_log_between() {
        for rounds in ["------", "bbbbbbbbbb", "bbbbbb-bbb", "bbbbb-r-r-"] {
            assert!(!is_silent(rounds), "{rounds}");
        }
        for rounds in ["-------", "rrrrr--", "bbbbb-b-"] {
            assert!(is_silent(rounds), "{rounds}");
        }
    }
}
