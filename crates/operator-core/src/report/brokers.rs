//! The conditions about brokers. The messages of `BrokersOnline` and `PartitionsAvailable` are
//! terse, because they are columns of `kubectl get`. `BrokersHealthy` has the details.

use std::collections::BTreeSet;

use dmq_api::rest::broker_health::BrokerHealth;
use dmq_crd::condition::{BROKERS_HEALTHY, BROKERS_ONLINE, PARTITIONS_AVAILABLE};
use dmq_crd::{DmqMetadataClusterStatus as Status, Reason};

use super::condition_rules::Verdict;
use super::events::EventNote;

const DIRECTORY_OFFLINE: &str = "LogDirectoryOffline";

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
    let has_offline_replicas = (health.log_directories.iter()).any(|it| it.offline_replicas > 0);
    let (status, reason) = match (health.problems.is_empty(), health.warnings.is_empty()) {
        (true, true) => return Verdict::healthy(BROKERS_HEALTHY, "no problems"),
        (true, false) => ("True", "BrokerWarnings"),
        (false, _) if has_offline_replicas => ("False", DIRECTORY_OFFLINE),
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

/// Returns a warning when the controller starts to report an offline log directory.
pub(super) fn directory_event(last: &Status, next: &Status) -> Option<EventNote> {
    let [before, now] = [last, next].map(|status| {
        let condition = status.condition(BROKERS_HEALTHY);
        condition.filter(|it| it.reason == DIRECTORY_OFFLINE)
    });
    let known = before.map(|it| offline_directories(&it.message));
    let new = now.filter(|it| {
        known.is_none_or(|known| !offline_directories(&it.message).is_subset(&known))
    })?;
    Some(EventNote::warning(
        Reason::from(DIRECTORY_OFFLINE),
        &new.message,
    ))
}

/// Only the condition's message records which directories have been reported.
fn offline_directories(message: &str) -> BTreeSet<&str> {
    let findings = message.split("; ");
    findings
        .filter_map(|it| Some(it.split_once(" is offline")?.0))
        .collect()
}

#[cfg(test)]
mod tests {
    use dmq_api::rest::broker_health::{BrokerProblem, LogDirectory};
    use serde_json::json;

    use super::*;

    fn shown(health: Option<&BrokerHealth>, was_reported: bool) -> Vec<String> {
        let all = verdicts(health, was_reported).into_iter().flatten();
        all.map(|it| format!("{} {}", it.status, it.message))
            .collect()
    }

    #[test]
    fn offline_directory_causes_one_event() {
        let (mut health, mut directory) = (BrokerHealth::default(), LogDirectory::default());
        directory.offline_replicas = 1;
        health.log_directories.push(directory);
        health.problems = vec![BrokerProblem::new("/b is offline", "")];
        let it = details(&health);
        let condition = json!({
            "type": it.type_, "status": it.status, "reason": it.reason.as_str(),
            "message": it.message, "lastTransitionTime": "2026-01-01T00:00:00Z",
        });
        let status: Status = serde_json::from_value(json!({"conditions": [condition]})).unwrap();
        let event = directory_event(&Status::default(), &status).unwrap();
        assert_eq!(event.note, "/b is offline");
        assert_eq!(directory_event(&status, &status), None);
        for (finding, is_new) in [("broker 1 is fenced", false), ("/c is offline", true)] {
            let mut next = status.clone();
            next.conditions[0].message = format!("/b is offline; {finding}");
            assert_eq!(directory_event(&status, &next).is_some(), is_new);
            assert_eq!(directory_event(&next, &status), None);
        }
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
