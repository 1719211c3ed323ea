//! Decides how long a client's request asks the brokers for their logs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use dmq_metadata::{BrokerId, Image, PartitionKey};

use super::{BACKOFF, Found, LogEnds, Questions, SHORT_WAIT};

/// The brokers that one request gives up on.
#[derive(Debug, Default)]
pub struct SilentBrokers {
    /// The brokers that have been asked since they last reported a log.
    awaited: BTreeMap<BrokerId, Awaited>,
    silent: BTreeSet<BrokerId>,
}

#[derive(Debug)]
struct Awaited {
    since: Duration,
    attempt: Attempt,
}

#[derive(Debug, PartialEq, Eq)]
enum Attempt {
    NoResponse,
    /// The broker gets another attempt, because a connection can be lost once.
    Responded,
    Last,
}

impl SilentBrokers {
    /// Returns what is still worth asking.
    pub fn questions(&self, image: &Image, ends: &LogEnds, keys: &[PartitionKey]) -> Questions {
        let mut questions = ends.missing(image, keys);
        questions.retain(|broker, _| !self.silent.contains(broker));
        questions
    }

    /// Notes the outcome of a round. Rounds must be short, so that a broker that fails at once gets
    /// several attempts while another is slow.
    pub fn record(&mut self, asked: &BTreeSet<BrokerId>, found: &Found, round: Range<Duration>) {
        for &broker in asked {
            let awaited = self.awaited.entry(broker).or_insert(Awaited {
                since: round.start,
                attempt: Attempt::NoResponse,
            });
            if found.busy.contains(&broker) {
                if awaited.attempt == Attempt::NoResponse {
                    awaited.attempt = Attempt::Responded;
                }
            } else if found.failed.contains(&broker) && awaited.attempt == Attempt::Responded {
                (awaited.since, awaited.attempt) = (round.end + BACKOFF, Attempt::Last);
            } else if round.end >= awaited.since + SHORT_WAIT {
                self.silent.insert(broker);
            }
        }
        for (broker, ..) in &found.ends {
            self.awaited.remove(broker);
        }
    }
}

#[cfg(test)]
mod tests {
    use dmq_metadata::longest_log::LogEnd;
    use dmq_metadata::{PartitionId, TopicId};

    use super::*;

    const BROKER: BrokerId = BrokerId(1);

    /// Runs a round each second, in which the broker is busy (`b`), reports a log (`r`), fails (`f`),
    /// does nothing (`-`) or is not asked (a space). Returns whether it is given up on.
    fn is_silent(rounds: &str) -> bool {
        let mut brokers = SilentBrokers::default();
        for (round, second) in rounds.chars().zip(0..) {
            let when = |kinds: &str| kinds.contains(round).then_some(BROKER);
            let mut found = Found::default();
            found.busy.extend(when("br"));
            found.failed.extend(when("f"));
            let question = (TopicId::default(), PartitionId(0)).into();
            let end = when("r").map(|broker| (broker, question, LogEnd::new(None, 0)));
            found.ends.extend(end);
            let asked = when("brf-").into_iter().collect();
            let start = Duration::from_secs(second);
            brokers.record(&asked, &found, start..start + Duration::from_secs(1));
        }
        brokers.silent.contains(&BROKER)
    }

    #[test]
    fn broker_has_five_seconds_to_respond_to_each_question() {
        for rounds in ["----", "ffff", "rrrrr---", "r     ----", "bbbbbbbbbb"] {
            assert!(!is_silent(rounds), "{rounds}");
        }
        for rounds in ["-----", "----f", "-f---", "r     -----", "bbbbb-"] {
            assert!(is_silent(rounds), "{rounds}");
        }
    }

    #[test]
    fn broker_that_has_responded_may_lose_its_connection_once() {
        for rounds in ["bbbbbf-----", "bbbbbf--bbbb", "bbbbbf-rbbbbbf-"] {
            assert!(!is_silent(rounds), "{rounds}");
        }
        for rounds in ["bbbbbf------", "bfbbbbbf"] {
            assert!(is_silent(rounds), "{rounds}");
        }
    }
}
