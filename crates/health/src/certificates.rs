//! The part of the verdict about the certificates with which Kafka brokers reach the controller.
//! The texts end up in Kubernetes conditions, so they contain neither the current time nor counts.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use dmq_api::rest::broker_health::{BrokerHealth, BrokerProblem, FindingKind};
use dmq_controller::handshakes::{Certificates, HandshakeFailure, Validity};
use dmq_metadata::{BrokerId, Image, WallTime};
use jiff::Timestamp;

use crate::wording::{Wording, named};

/// The most findings of each kind.
const FINDINGS_MAX: usize = 10;
/// Warns in the last `1 / FRACTION` of the lifetime. Issuers usually renew when a third is left.
const FRACTION: u64 = 5;
const NOTICE_SECONDS_MAX: u64 = 14 * 86_400;
const RENEW: &str = "renew the certificate and restart the broker, which loads it only at startup";

pub(crate) fn assess(health: &mut BrokerHealth, image: &Image, seen: &Certificates, now: WallTime) {
    // Otherwise the client is not a broker, and any stray client could cause a warning.
    if is_broker_missing(health) {
        let failures = seen.failures.iter().take(FINDINGS_MAX);
        let findings = failures.map(|(address, failure)| of_failure(*address, failure));
        health.warnings.extend(findings);
    }
    let now = now.0.unsigned_abs() / 1_000;
    let mut by_expiry: BTreeMap<u64, BTreeSet<BrokerId>> = BTreeMap::new();
    for (id, validity) in &seen.presented {
        // The connection of a fenced broker may have outlived its host.
        let is_online = image.broker(*id).is_some_and(|broker| !broker.fenced);
        if is_online && is_due(*validity, now) {
            by_expiry.entry(validity.end).or_default().insert(*id);
        }
    }
    for (expiry, brokers) in by_expiry.into_iter().take(FINDINGS_MAX) {
        if expiry < now {
            health.problems.push(of_expiry(&brokers, "expired", expiry));
        } else {
            health.warnings.push(of_expiry(&brokers, "expires", expiry));
        }
    }
}

fn is_broker_missing(health: &BrokerHealth) -> bool {
    health.brokers == 0
        || health.online_brokers < health.brokers
        || !health.unregistered_brokers.is_empty()
}

fn is_due(validity: Validity, now: u64) -> bool {
    let lifetime = validity.end.saturating_sub(validity.start);
    validity.end.saturating_sub(now) <= (lifetime / FRACTION).min(NOTICE_SECONDS_MAX)
}

fn of_expiry(brokers: &BTreeSet<BrokerId>, verb: &str, expiry: u64) -> BrokerProblem {
    let summary = format!(
        "the client certificate of {} {verb} at {}",
        named(brokers),
        date(expiry)
    );
    let finding = FindingKind::BrokerCertificate
        .finding(summary, "")
        .with_detail("a broker that reconnects with an expired certificate is fenced")
        .with_advice(RENEW);
    match brokers.first() {
        Some(id) if brokers.len() == 1 => finding.about("broker", id),
        _ => finding,
    }
}

fn of_failure(address: IpAddr, failure: &HandshakeFailure) -> BrokerProblem {
    let rejects =
        |cause: &str| format!("the controller rejects the certificate of {address}: {cause}");
    let (summary, advice) = match failure {
        HandshakeFailure::Expired(at) => (rejects(&format!("it expired at {}", date(*at))), RENEW),
        HandshakeFailure::NotValidYet(at) => (
            rejects(&format!("it is not valid before {}", date(*at))),
            "check the clocks of the controller and the issuer",
        ),
        HandshakeFailure::Untrusted => (
            rejects("it is not signed by a trusted CA"),
            "add its CA to `tls.kafka.ca-file`, or restart the broker with a certificate from a CA \
             in that file",
        ),
        HandshakeFailure::Invalid(explanation) => (rejects("it is invalid"), explanation.as_str()),
        HandshakeFailure::Withheld => (
            format!("the controller rejects {address}: it sends no certificate from a trusted CA"),
            "restart the broker with a certificate from a CA in `tls.kafka.ca-file`, or add its CA \
             to that file",
        ),
        HandshakeFailure::RejectedByClient => (
            format!("the client at {address} rejects the controller's certificate"),
            "check that the certificate is valid and covers the controller's host, and restart the \
             broker if the CA has changed since it loaded its truststore",
        ),
    };
    FindingKind::TlsRejected
        .finding(summary, "")
        .with_advice(advice)
        .about("client", address)
}

fn date(unix_seconds: u64) -> Timestamp {
    let seconds = i64::try_from(unix_seconds).unwrap_or(i64::MAX);
    Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use dmq_metadata::StateCounts;
    use dmq_metadata::fixtures::Cluster;

    use super::*;

    const DAY: u64 = 86_400;
    /// 2027-01-04T00:00:00Z.
    const EXPIRY: u64 = 1_799_020_800;

    fn verdict(cluster: &Cluster, seen: &Certificates, now: u64) -> BrokerHealth {
        let mut health = crate::count(&cluster.image, StateCounts::default());
        let now = WallTime(i64::try_from(now * 1_000).unwrap());
        assess(&mut health, &cluster.image, seen, now);
        health
    }

    fn presented(brokers: &[u32], lifetime: u64) -> Certificates {
        let validity = Validity {
            start: EXPIRY - lifetime,
            end: EXPIRY,
        };
        Certificates {
            presented: brokers.iter().map(|id| (BrokerId(*id), validity)).collect(),
            ..Certificates::default()
        }
    }

    fn failing(count: u8) -> Certificates {
        let failure = |host| ([10, 0, 0, host].into(), HandshakeFailure::Expired(EXPIRY));
        Certificates {
            failures: (1..=count).map(failure).collect(),
            ..Certificates::default()
        }
    }

    #[test]
    fn failed_handshake_is_a_warning_only_while_a_broker_is_missing() {
        let mut cluster = Cluster::with_brokers(2);
        assert_eq!(verdict(&cluster, &failing(1), EXPIRY).warnings, []);

        cluster.fence(2);
        let health = verdict(&cluster, &failing(1), EXPIRY);
        assert_eq!(health.problems, []);
        let warning = &health.warnings[0];
        assert_eq!(warning.kind, FindingKind::TlsRejected);
        assert_eq!(warning.subject.as_deref(), Some("client/10.0.0.1"));
        assert_eq!(
            warning.summary,
            "the controller rejects the certificate of 10.0.0.1: it expired at 2027-01-04T00:00:00Z"
        );
        assert_eq!(verdict(&cluster, &failing(1), EXPIRY + DAY), health);
    }

    #[test]
    fn failed_handshakes_are_reported_up_to_a_limit_before_any_broker_registers() {
        let health = verdict(&Cluster::new(), &failing(50), EXPIRY);
        assert_eq!(health.warnings.len(), FINDINGS_MAX);
    }

    #[test]
    fn expiry_is_a_warning_in_the_last_fifth_but_for_at_most_14_days() {
        let cluster = Cluster::with_brokers(1);
        for (lifetime, notice) in [(300, 60), (10 * DAY, 2 * DAY), (365 * DAY, 14 * DAY)] {
            let seen = presented(&[1], lifetime);
            assert_eq!(verdict(&cluster, &seen, EXPIRY - notice - 1).warnings, []);
            let health = verdict(&cluster, &seen, EXPIRY - notice);
            assert_eq!(health.problems, []);
            assert_eq!(health.warnings[0].subject.as_deref(), Some("broker/1"));
            assert_eq!(
                health.warnings[0].summary,
                "the client certificate of broker 1 expires at 2027-01-04T00:00:00Z"
            );
        }
    }

    #[test]
    fn expired_certificate_is_one_problem_for_the_online_brokers_that_share_it() {
        let mut cluster = Cluster::with_brokers(3);
        cluster.fence(3);
        let health = verdict(&cluster, &presented(&[1, 2, 3, 4], DAY), EXPIRY + 1);
        assert_eq!((health.problems.len(), health.warnings.len()), (1, 0));
        let problem = &health.problems[0];
        assert_eq!(problem.kind, FindingKind::BrokerCertificate);
        assert_eq!(problem.subject, None);
        assert_eq!(
            problem.summary,
            "the client certificate of brokers 1, 2 expired at 2027-01-04T00:00:00Z"
        );
    }
}
