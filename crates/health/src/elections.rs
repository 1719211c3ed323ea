//! The part of the verdict that covers unclean elections.

use std::collections::{BTreeMap, BTreeSet};

use dmq_api::rest::broker_health::FindingKind::{Elections, UncleanElection};
use dmq_api::rest::broker_health::{BrokerHealth, BrokerProblem};
use dmq_kafka::client::{ClientError, advice};
use dmq_metadata::kafka::AclOperation;
use dmq_metadata::longest_log::{self, awaits_eligible, candidates};
use dmq_metadata::{BrokerId, FeatureLevel, Image, ReplicaKey, TopicName};

use crate::HealthObservations;
use crate::wording::{Wording, named};

const PREVIEW: &str = "partitions elect --unclean --all --dry-run";
const GIVE_UP: &str = "dmqctl partitions elect --unclean --all";
const HELP: &str = "partitions elect --help";

/// How many topics a finding names for each right.
pub const NAMED_TOPICS_MAX: usize = 20;

/// The topics on which each right is denied. One more than [`NAMED_TOPICS_MAX`] stands for the rest.
pub type DeniedRights = BTreeMap<AclOperation, BTreeSet<TopicName>>;

/// What the controller knows about its connection to the Kafka brokers.
#[derive(Clone, Debug, Default)]
pub struct BrokerConnection {
    pub state: ConnectionState,
    /// Whether the controller finds the brokers' listener itself.
    pub is_automatic: bool,
    /// Why the latest request for a broker's log ends failed.
    pub log_end_errors: BTreeMap<BrokerId, String>,
    /// The online brokers that have not reported a log end which an election needs.
    pub unanswered: BTreeSet<BrokerId>,
    /// The rights that a comparison of logs needs, and that each broker denies.
    pub denied: BTreeMap<BrokerId, DeniedRights>,
    /// The brokers on which the test of those rights has not finished in time.
    pub untested: BTreeSet<BrokerId>,
    /// The brokers whose responses count although they have denied the check of their ID.
    pub unconfirmed: BTreeSet<BrokerId>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ConnectionState {
    #[default]
    Off,
    /// The controller would connect, but finds no listener that it may use.
    NoListener,
    On,
}

/// Returns why the unclean elections of a Kafka cluster do not compare logs, unless they do.
pub fn why_logs_are_not_compared(
    image: &Image,
    connection: ConnectionState,
) -> Option<BrokerProblem> {
    if !image.serves_kafka() || image.compares_logs() {
        return None;
    }
    let reason = if connection == ConnectionState::Off {
        "`kafka.brokers.connect` is false"
    } else if image.brokers().all(|it| it.kafka.is_none()) {
        "no Kafka broker is registered"
    } else if connection == ConnectionState::NoListener {
        let reason = "the controller needs credentials to connect to the brokers";
        let steps = advice::setup_steps(image).join("; ");
        return Some(
            Elections
                .finding(reason, HELP)
                .with_advice_after(": ", &steps),
        );
    } else {
        "the controller has not enabled that yet"
    };
    Some(Elections.finding(reason, HELP))
}

/// Adds the choice that waiting partitions pose, what prevents a comparison, and recent elections.
pub(crate) fn assess(health: &mut BrokerHealth, seen: &HealthObservations<'_>) {
    let image = seen.image;
    if !image.serves_kafka() {
        return;
    }
    health.problems.extend(waiting(seen));
    health.problems.extend(gaps(image));
    health
        .warnings
        .extend(uncompared(image, seen.connection.state));
    health.warnings.extend(denied(&seen.connection.denied));
    health.warnings.extend(failing(&seen.connection));
    health.warnings.extend(untested(&seen.connection.untested));
    health
        .warnings
        .extend(unconfirmed(&seen.connection.unconfirmed));
    let now = seen.status.log_time.max(image.log_time());
    if let Some(recent) = image.recent_unclean_elections(now) {
        let topic = &recent.latest_topic;
        let summary = format!("recent unclean leader elections: {}", recent.counts);
        let command = match image
            .topic_by_name(topic)
            .filter(|topic| !topic.is_deleted())
        {
            Some(_) => format!("partitions list --topic {topic}"),
            None => "partitions list".to_owned(),
        };
        let finding = UncleanElection.finding(summary, command);
        health
            .warnings
            .push(finding.with_detail(&format!("the latest was in topic {topic}")));
    }
}

fn uncompared(image: &Image, connection: ConnectionState) -> Option<BrokerProblem> {
    let kafka_brokers = image.brokers().filter(|it| it.kafka.is_some()).count();
    if kafka_brokers < 2 {
        return None;
    }
    if image.compares_logs() && image.feature_level() < FeatureLevel::GAPS {
        let summary = "below feature level 11, a move or an election after a crash can lose \
                       records that a replica still has";
        return Some(Elections.finding(summary, HELP));
    }
    let reason = why_logs_are_not_compared(image, connection)?;
    let summary = "unclean elections do not compare the replicas' logs, so a power cut can lose \
                   records that a replica still has";
    let mut finding = Elections.finding(summary, HELP);
    finding.advice = reason.advice;
    Some(finding.with_detail_after(": ", &reason.message))
}

fn failing(connection: &BrokerConnection) -> Option<BrokerProblem> {
    let error = connection.log_end_errors.values().next()?;
    let brokers = named(&connection.log_end_errors.keys().copied().collect());
    let summary = format!("failed to get log ends from {brokers}, which unclean elections need");
    let finding = Elections
        .finding(summary, HELP)
        .with_detail_after(": ", error);
    if !connection.is_automatic {
        return Some(finding);
    }
    let advice = "The controller chose the listener itself: `kafka.brokers.listener` names one and \
                  enables the TLS and SASL keys, and `kafka.brokers.connect: false` turns the \
                  connection off";
    Some(finding.with_advice_after(". ", advice))
}

fn denied(by_broker: &BTreeMap<BrokerId, DeniedRights>) -> Option<BrokerProblem> {
    let mut all = BTreeMap::<AclOperation, BTreeSet<&str>>::new();
    for (operation, topics) in by_broker.values().flatten() {
        let names = topics.iter().map(TopicName::as_str);
        all.entry(*operation).or_default().extend(names);
    }
    let describe = |(operation, topics): (&AclOperation, &BTreeSet<&str>)| {
        let names: Vec<&str> = topics.iter().copied().take(NAMED_TOPICS_MAX).collect();
        let names = names.join(", ");
        match topics.len() {
            1 => format!("{operation} is denied on topic {names}"),
            ..=NAMED_TOPICS_MAX => format!("{operation} is denied on topics {names}"),
            _ => format!("{operation} is denied on topics {names} and more"),
        }
    };
    let mut details: Vec<String> = all.iter().map(describe).collect();
    if all.contains_key(&AclOperation::Describe) {
        details.push("without DESCRIBE, stalled replication is also detected late".to_owned());
    }
    let brokers = named(&by_broker.keys().copied().collect());
    let summary = format!(
        "the controller lacks the rights to get log ends from {brokers}, which unclean elections need"
    );
    (!all.is_empty()).then(|| {
        Elections
            .finding(summary, HELP)
            .with_detail_after(": ", &details.join("; "))
            .with_advice(&advice::grant_on_topics())
    })
}

fn untested(brokers: &BTreeSet<BrokerId>) -> Option<BrokerProblem> {
    (!brokers.is_empty()).then(|| {
        let summary = format!(
            "the controller is still testing whether it can get all log ends from {}, which unclean \
             elections need",
            named(brokers)
        );
        Elections.finding(summary, HELP).with_advice("check again")
    })
}

fn unconfirmed(brokers: &BTreeSet<BrokerId>) -> Option<BrokerProblem> {
    (!brokers.is_empty()).then(|| {
        let summary = format!(
            "a stale address of {} could make an unclean election choose the wrong log",
            named(brokers)
        );
        let denial = ClientError::IdentityDenied.to_string();
        Elections
            .finding(summary, HELP)
            .with_detail_after(": ", &denial)
    })
}

/// The offline partitions that could have a leader now, but wait for a replica.
#[derive(Debug, Default)]
pub struct Waiting {
    pub partitions: u64,
    /// How many of them wait for each broker.
    pub brokers: BTreeMap<BrokerId, u64>,
}

impl Waiting {
    /// `unanswered` has the online brokers that have not reported their log ends.
    pub fn of(image: &Image, unanswered: &BTreeSet<BrokerId>) -> Self {
        let mut waiting = Self::default();
        for partition in image.offline_partitions() {
            if candidates(image, partition).next().is_none() {
                continue;
            }
            let mut awaited = longest_log::awaited(image, partition);
            if longest_log::applies(image, partition) && !awaits_eligible(image, partition) {
                awaited.extend(candidates(image, partition).filter(|id| unanswered.contains(id)));
            }
            waiting.partitions += u64::from(!awaited.is_empty());
            for broker in awaited {
                *waiting.brokers.entry(broker).or_default() += 1;
            }
        }
        waiting
    }
}

fn waiting(seen: &HealthObservations<'_>) -> Option<BrokerProblem> {
    let unanswered = &seen.connection.unanswered;
    let waiting = Waiting::of(seen.image, unanswered);
    let brokers: BTreeSet<BrokerId> = waiting.brokers.into_keys().collect();
    let starting = &seen.status.starting_brokers;
    let (remedy, condition) = if brokers.iter().all(|id| starting.contains(id)) {
        ("let the absent replicas finish starting", "")
    } else if !brokers.is_disjoint(unanswered) {
        // While such a broker is online, the command may elect it.
        let remedy = "repair or restart the brokers that do not report their log ends";
        (remedy, " after you stop those brokers")
    } else {
        ("bring the absent replicas back", "")
    };
    let count = waiting.partitions;
    let summary = format!("partitions that wait for {}: {count}", named(&brokers));
    let advice =
        format!("{remedy} to keep their records, or give those up with `{GIVE_UP}`{condition}");
    (count > 0).then(|| Elections.finding(summary, PREVIEW).with_advice(&advice))
}

fn gaps(image: &Image) -> Option<BrokerProblem> {
    let describe = |(((topic, partition), broker), offset): (ReplicaKey, u64)| {
        let topic = &image.topic_by_id(topic)?.name;
        Some(format!(
            "{topic}:{partition} on broker {broker}, from offset {offset}"
        ))
    };
    let examples: Vec<String> = image
        .gaps()
        .filter_map(describe)
        .take(NAMED_TOPICS_MAX)
        .collect();
    let summary = format!("replicas with a gap in their log: {}", image.gaps().count());
    let advice = "they lead only if no other replica can; move each off its broker and back, which \
                  copies it again";
    (!examples.is_empty()).then(|| {
        Elections
            .finding(summary, "partitions list")
            .with_detail(&examples.join("; "))
            .with_advice(advice)
    })
}

#[cfg(test)]
mod tests {
    use dmq_metadata::fixtures::serving_at;
    use dmq_metadata::{Command, SetLogComparison};

    use super::*;

    #[test]
    fn denial_names_every_right_and_the_topics_of_all_brokers() {
        let topics = |names: &[&str]| names.iter().map(|name| name.parse().unwrap()).collect();
        let first = [(AclOperation::Read, topics(&["b"]))];
        let second = [
            (AclOperation::Read, topics(&["a", "b"])),
            (AclOperation::Describe, topics(&["a"])),
        ];
        let mut all = BTreeMap::from([(BrokerId(1), first.into()), (BrokerId(2), second.into())]);
        let message = denied(&all).unwrap().message;
        let rights = "READ is denied on topics a, b; DESCRIBE is denied on topic a;";
        assert!(
            message.contains("brokers 1, 2") && message.contains(rights),
            "{message}"
        );

        let many = (0..=NAMED_TOPICS_MAX).map(|number| format!("t{number}").parse().unwrap());
        all.insert(BrokerId(3), [(AclOperation::Read, many.collect())].into());
        assert!(
            denied(&all)
                .unwrap()
                .message
                .contains(" and more; DESCRIBE")
        );
        assert_eq!(denied(&BTreeMap::new()), None);
    }

    #[test]
    fn failing_brokers_get_advice_only_if_the_listener_is_automatic() {
        let errors = [(BrokerId(2), "timed out"), (BrokerId(3), "refused")];
        let mut connection = BrokerConnection {
            log_end_errors: errors.map(|(id, error)| (id, error.to_owned())).into(),
            ..BrokerConnection::default()
        };
        let summary = "failed to get log ends from brokers 2, 3, which unclean elections need";
        let found = failing(&connection).unwrap();
        assert_eq!(found.message, format!("{summary}: timed out"));
        assert_eq!(found.advice, None);
        connection.is_automatic = true;
        let found = failing(&connection).unwrap();
        let advice = found.advice.unwrap();
        assert_eq!(found.summary, summary);
        assert_eq!(found.message, format!("{summary}: timed out. {advice}"));
    }

    #[test]
    fn comparison_below_level_11_is_a_warning() {
        for (level, is_weaker) in [(10, true), (11, false)] {
            let mut cluster = serving_at(FeatureLevel(level), 2);
            cluster.expect(Command::SetLogComparison(SetLogComparison::to(true)));
            let warning = uncompared(&cluster.image, ConnectionState::On);
            assert_eq!(warning.is_some(), is_weaker, "level {level}");
        }
    }
}
