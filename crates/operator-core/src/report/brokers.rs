//! The conditions about brokers. The messages of `BrokersOnline` and `PartitionsAvailable` are
//! terse, because they are columns of `kubectl get`. `BrokersHealthy` has the details.

use dmq_api::rest::broker_health::{BrokerHealth, BrokerProblem, FindingKind};
use dmq_crd::condition::{BROKERS_HEALTHY, BROKERS_ONLINE, PARTITIONS_AVAILABLE};
use dmq_crd::{DmqMetadataClusterStatus as Status, Reason};

use super::condition_rules::Verdict;
use super::events::EventNote;
use super::text::tidy;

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
pub fn directory_event(last: Option<&Status>, health: &BrokerHealth) -> Option<EventNote> {
    let now = details(health);
    let before = last.and_then(|last| last.condition(BROKERS_HEALTHY));
    let before = before.filter(|it| it.reason == DIRECTORY_OFFLINE);
    let is_new = before.is_none_or(|before| {
        // A finding that does not fit in the condition would otherwise be new every time.
        let is_added = |text: &str| now.message.contains(text) && !before.message.contains(text);
        let mut findings = health.problems.iter().chain(&health.warnings);
        findings.any(|it| it.kind == FindingKind::DirectoryOffline && is_added(&it.message))
    });
    (is_new && now.reason.as_str() == DIRECTORY_OFFLINE)
        .then(|| EventNote::warning(now.reason, &now.message))
}

/// Returns a warning for each finding about a sick broker or an unclean election that the stored
/// status does not have.
pub fn finding_events(last: Option<&Status>, health: &BrokerHealth) -> Vec<EventNote> {
    let now = details(health);
    let before = last.and_then(|last| last.condition(BROKERS_HEALTHY));
    let event = |finding: &BrokerProblem| {
        let reason = match finding.kind {
            FindingKind::BrokerQuarantined => "BrokerQuarantined",
            FindingKind::BrokerOnProbation => "BrokerOnProbation",
            FindingKind::BrokerSuspected => "BrokerSuspected",
            FindingKind::UncleanElection => "UncleanElection",
            _ => return None,
        };
        // The rest of the message has counts and advice, which change within a stage.
        let summary = tidy(&finding.summary);
        let is_new = now.message.contains(&summary)
            && before.is_none_or(|it| !it.message.contains(&summary));
        is_new.then(|| EventNote::warning(Reason::from(reason), &tidy(&finding.message)))
    };
    let findings = health.problems.iter().chain(&health.warnings);
    findings.filter_map(event).collect()
}

#[cfg(test)]
mod tests {
    use dmq_api::rest::broker_health::LogDirectory;
    use serde_json::json;

    use super::*;

    fn shown(health: Option<&BrokerHealth>, was_reported: bool) -> Vec<String> {
        let all = verdicts(health, was_reported).into_iter().flatten();
        all.map(|it| format!("{} {}", it.status, it.message))
            .collect()
    }

    fn stored(health: &BrokerHealth) -> Status {
        let it = details(health);
        let condition = json!({
            "type": it.type_, "status": it.status, "reason": it.reason.as_str(),
            "message": it.message, "lastTransitionTime": "2026-01-01T00:00:00Z",
        });
        serde_json::from_value(json!({"conditions": [condition]})).unwrap()
    }

    #[test]
    fn each_stage_of_a_quarantine_causes_one_event() {
        let mut health = BrokerHealth::default();
        for (kind, message) in [
            (FindingKind::BrokerSuspected, "broker 2 appears to be sick"),
            (
                FindingKind::BrokerQuarantined,
                "broker 2 is quarantined: bad  disk",
            ),
            (FindingKind::BrokerOnProbation, "broker 2 is on probation"),
        ] {
            let before = stored(&health);
            health.problems = vec![kind.finding(message, ""), BrokerProblem::new("other", "")];
            let events = finding_events(Some(&before), &health);
            assert_eq!(events.len(), 1);
            assert_eq!(events[0].reason.as_str(), format!("{kind:?}"));
            let before = stored(&health);
            health.problems[0].message += "; partitions that still depend on it: 2";
            assert!(finding_events(Some(&before), &health).is_empty());
            assert_eq!(finding_events(None, &health).len(), 1);
        }
    }

    #[test]
    fn event_depends_on_the_whole_summary() {
        let mut health = BrokerHealth::default();
        for reason in ["slow; ticket 7", "slow; ticket 8"] {
            let before = stored(&health);
            let summary = format!("broker 2 is quarantined ({reason})");
            health.problems = vec![FindingKind::BrokerQuarantined.finding(summary, "")];
            assert_eq!(finding_events(Some(&before), &health).len(), 1);
        }
    }

    #[test]
    fn each_unclean_election_causes_one_event() {
        let mut health = BrokerHealth::default();
        for (kind, message, count) in [
            (FindingKind::Elections, "logs are not compared", 0),
            (FindingKind::UncleanElection, "unclean elections: 1", 1),
            (FindingKind::UncleanElection, "unclean elections: 2", 1),
        ] {
            let before = stored(&health);
            health.warnings = vec![kind.finding(message, "")];
            assert_eq!(finding_events(Some(&before), &health).len(), count);
            assert!(finding_events(Some(&stored(&health)), &health).is_empty());
        }
    }

    #[test]
    fn offline_directory_causes_one_event() {
        let (mut health, mut directory) = (BrokerHealth::default(), LogDirectory::default());
        directory.offline_replicas = 1;
        health.log_directories.push(directory);
        health.problems = vec![FindingKind::DirectoryOffline.finding("/b is offline", "")];
        let status = stored(&health);
        let event = directory_event(None, &health).unwrap();
        assert_eq!(event.note, "/b is offline");
        assert_eq!(directory_event(Some(&status), &health), None);
        for (kind, message, is_new) in [
            (FindingKind::Moves, "the target of job 1 is offline", false),
            (FindingKind::DirectoryOffline, "/c has failed", true),
        ] {
            let mut next = health.clone();
            next.problems.push(kind.finding(message, ""));
            assert_eq!(directory_event(Some(&status), &next).is_some(), is_new);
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
