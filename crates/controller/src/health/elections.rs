//! The part of the verdict that covers unclean elections.

use std::collections::{BTreeMap, BTreeSet};

use dmq_api::rest::broker_health::FindingKind::{Elections, UncleanElection};
use dmq_api::rest::broker_health::{BrokerHealth, BrokerProblem};
use dmq_kafka::client::{ClientError, advice};
use dmq_metadata::longest_log::{self, candidates};
use dmq_metadata::{BrokerId, FeatureLevel, Image};

use super::HealthObservations;
use super::wording::{Wording, named};

const PREVIEW: &str = "partitions elect --unclean --all --dry-run";
const HELP: &str = "partitions elect --help";

/// What the controller knows about its connection to the Kafka brokers.
#[derive(Clone, Debug, Default)]
pub struct BrokerConnection {
    pub state: ConnectionState,
    /// Whether the controller finds the brokers' listener itself.
    pub is_automatic: bool,
    /// Why the latest request for a broker's log ends failed.
    pub log_end_errors: BTreeMap<BrokerId, String>,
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
    let reason = if image.feature_level() < FeatureLevel::LONGEST_LOG {
        "that requires feature level 8"
    } else if connection == ConnectionState::Off {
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
pub(super) fn assess(health: &mut BrokerHealth, seen: &HealthObservations<'_>) {
    let image = seen.image;
    if !image.serves_kafka() {
        return;
    }
    health
        .problems
        .extend(waiting(image, &seen.status.starting_brokers));
    health
        .warnings
        .extend(uncompared(image, seen.connection.state));
    health.warnings.extend(failing(&seen.connection));
    health
        .warnings
        .extend(unconfirmed(&seen.connection.unconfirmed));
    let now = seen.status.log_time.max(image.log_time());
    if let Some(recent) = image.recent_unclean_elections(now) {
        let topic = &recent.latest_topic;
        let summary = format!("recent unclean leader elections: {}", recent.counts);
        let command = match image.topic_by_name(topic) {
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
    let reason = why_logs_are_not_compared(image, connection).filter(|_| kafka_brokers > 1)?;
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

/// Covers the offline partitions that could have a leader now.
fn waiting(image: &Image, starting: &[BrokerId]) -> Option<BrokerProblem> {
    let mut brokers = BTreeSet::new();
    let mut count = 0_usize;
    let mut may_time_out = false;
    for partition in image.offline_partitions() {
        if candidates(image, partition).next().is_some() {
            let awaited = longest_log::awaited(image, partition);
            count += usize::from(!awaited.is_empty());
            may_time_out |= !awaited.is_empty() && longest_log::has_fallback(image, partition);
            brokers.extend(awaited);
        }
    }
    let alternative = if image.compares_logs() && may_time_out {
        "the longest remaining log, as the controller may do by itself after a timeout if that log \
         has records"
    } else if image.compares_logs() {
        "the longest remaining log"
    } else {
        "a remaining replica"
    };
    let remedy = if brokers.iter().all(|id| starting.contains(id)) {
        "let the absent replicas finish starting"
    } else {
        "bring the absent replicas back"
    };
    let summary = format!("partitions that wait for {}: {count}", named(&brokers));
    let advice = format!("{remedy} to keep their records, or elect {alternative}");
    (count > 0).then(|| Elections.finding(summary, PREVIEW).with_advice(&advice))
}

#[cfg(test)]
mod tests {
    use super::*;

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
}
