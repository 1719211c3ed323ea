//! The conditions about brokers. The messages of `BrokersOnline` and `PartitionsAvailable` are
//! terse, because they are columns of `kubectl get`. `BrokersHealthy` has the details.

use dmq_api::rest::broker_health::BrokerHealth;
use dmq_crd::Reason;
use dmq_crd::condition::{BROKERS_HEALTHY, BROKERS_ONLINE, PARTITIONS_AVAILABLE};

use super::condition_rules::Verdict;

/// `was_reported` is whether the stored status has these conditions.
pub(super) fn verdicts(health: Option<&BrokerHealth>, was_reported: bool) -> Option<[Verdict; 3]> {
    let Some(health) = health else {
        let unknown = |type_| Verdict::new(type_, "Unknown", Reason::Unknown, "unknown");
        return was_reported
            .then(|| [BROKERS_ONLINE, PARTITIONS_AVAILABLE, BROKERS_HEALTHY].map(unknown));
    };
    if health.brokers == 0 && health.problems.is_empty() {
        return None;
    }
    let verdict = |type_, is_true: bool, reason: &str, message: String| {
        if is_true {
            Verdict::healthy(type_, &message)
        } else {
            Verdict::new(type_, "False", Reason::from(reason), &message)
        }
    };
    let missing = health.unregistered_brokers.len() as u64;
    let online = format!("{}/{}", health.online_brokers, health.brokers + missing);
    let is_online = health.fenced_brokers.is_empty() && missing == 0;
    let unavailable = health.under_min_isr_partitions;
    let noun = if unavailable == 1 {
        "partition"
    } else {
        "partitions"
    };
    Some([
        verdict(BROKERS_ONLINE, is_online, "BrokersDown", online),
        verdict(
            PARTITIONS_AVAILABLE,
            unavailable == 0,
            "PartitionsUnavailable",
            format!("{unavailable} {noun}"),
        ),
        details(health),
    ])
}

fn details(health: &BrokerHealth) -> Verdict {
    let (status, reason) = match (health.problems.is_empty(), health.warnings.is_empty()) {
        (true, true) => return Verdict::healthy(BROKERS_HEALTHY, "no problems"),
        (true, false) => ("True", "BrokerWarnings"),
        (false, _) => ("False", "BrokerProblems"),
    };
    let all = health.problems.iter().chain(&health.warnings);
    let messages: Vec<&str> = all.map(|it| it.message.as_str()).collect();
    Verdict::new(
        BROKERS_HEALTHY,
        status,
        Reason::from(reason),
        &messages.join("; "),
    )
}

#[cfg(test)]
mod tests {
    use dmq_api::rest::broker_health::BrokerProblem;

    use super::*;

    fn shown(health: Option<&BrokerHealth>, was_reported: bool) -> Vec<String> {
        let all = verdicts(health, was_reported).into_iter().flatten();
        all.map(|it| format!("{} {}", it.status, it.message))
            .collect()
    }

    #[test]
    fn conditions_count_brokers_and_are_never_true_without_a_response() {
        let mut health = BrokerHealth::default();
        assert_eq!(shown(Some(&health), true), [""; 0]);
        (health.brokers, health.online_brokers) = (3, 3);
        assert_eq!(
            shown(Some(&health), false),
            ["True 3/3", "True 0 partitions", "True no problems"]
        );
        health.warnings = vec![BrokerProblem::new("nearly full", "")];
        assert_eq!(shown(Some(&health), true)[2], "True nearly full");
        health.problems = vec![BrokerProblem::new("fenced", "")];
        (health.online_brokers, health.fenced_brokers) = (2, vec![1]);
        (health.unregistered_brokers, health.under_min_isr_partitions) = (vec![7], 12);
        assert_eq!(
            shown(Some(&health), true),
            [
                "False 2/4",
                "False 12 partitions",
                "False fenced; nearly full"
            ]
        );
        assert_eq!(shown(None, true), ["Unknown unknown"; 3]);
        assert_eq!(shown(None, false), [""; 0]);
    }
}
