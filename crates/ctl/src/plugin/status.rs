//! The `status` subcommand: summarises what the operator and the nodes report.

use std::collections::BTreeMap;

use dmq_api::rest::broker_health::FindingKind;
use dmq_api::rest::cluster_health::ClusterHealth;
use dmq_api::rest::controller::NodeState;
use dmq_api::rest::quorum::QuorumResponse;
use dmq_crd::DmqMetadataClusterStatus as Status;
use dmq_crd::condition::{BROKER_CERTIFICATE_VALID, BROKER_IN_SYNC, RECONCILING};
use dmq_crd::names::label;
use dmq_crd::status::Role;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::forward::Forwarder;
use super::kubectl::name_of;
use super::problems::{is_hibernated, problems, unstated};
use super::requests;
use crate::commands::check::{cluster_health, describe, unconfirmed};
use crate::commands::quorum::disk_cell;
use crate::output::{key_values, line, or_dash, print_stderr};
use crate::table::Table;

const EVENTS_SHOWN: usize = 5;

/// Each node's view of the quorum, keyed by pod name.
type Views = BTreeMap<String, QuorumResponse>;

pub(super) async fn run(forwarder: &Forwarder<'_>) -> anyhow::Result<()> {
    let (cluster, format) = (forwarder.cluster, forwarder.options.output);
    let status = cluster.status.clone().unwrap_or_default();
    let (pods, views, events, of_pods, health) = tokio::join!(
        forwarder.kubectl.pods(cluster),
        views(forwarder),
        events(forwarder),
        pod_problems(forwarder, &status),
        Box::pin(health(forwarder, &status))
    );
    let verdict = health.clone().unwrap_or_default();
    let (of_quorum, of_brokers): (Vec<_>, Vec<_>) =
        (verdict.problems.into_iter()).partition(|it| it.kind == FindingKind::Quorum);
    let [of_quorum, of_brokers, warnings] =
        [of_quorum, of_brokers, verdict.warnings].map(|it| describe(&it, "kubectl dmq"));
    // `views` has already reported a failure to list the pods.
    let pod_warnings = requests::warnings(&pods.unwrap_or_default());
    let now = Timestamp::now();
    format.one(
        &json!({
            "status": status, "nodes": views, "events": events,
            "brokerProblems": of_brokers, "brokerWarnings": warnings, "health": health,
            "podProblems": of_pods, "podWarnings": pod_warnings,
        }),
        cluster.instance(),
        || {
            let name = format!("{}/{}", cluster.in_namespace(), cluster.instance());
            let newest = views.values().max_by_key(|view| view.term);
            let incarnation = or_dash(newest.map(|view| &view.incarnation));
            let identity = vec![("Quorum", name), ("Incarnation", incarnation)];
            let headline = vec![("Health", headline(&status, health.as_ref()))];
            key_values(&[identity, overview(&status, now), headline].concat())?;
            line("")?;
            format.table(&members(&status, &views))?;
            line("")?;
            let mut problems = problems(&status);
            problems.extend_from_slice(&of_pods);
            problems.extend(of_quorum.iter().chain(&of_brokers).cloned());
            problems.extend(outdated(&status, cluster.metadata.generation, &views));
            let warnings = [pod_warnings.as_slice(), &warnings].concat();
            findings(&problems, &warnings).try_for_each(|it| line(&it))?;
            line("")?;
            format.table(&event_table(&events, now))
        },
    )
}

/// The controller does not know the certificate that brokers present to clients.
fn headline(status: &Status, health: Option<&ClusterHealth>) -> String {
    let certificate = status.condition(BROKER_CERTIFICATE_VALID);
    if certificate.is_some_and(|it| it.reason == dmq_crd::Reason::CertificateExpired.as_str()) {
        return "The brokers' certificate has expired.".to_owned();
    }
    or_dash(health.map(|it| &it.headline))
}

fn findings(problems: &[String], warnings: &[String]) -> impl Iterator<Item = String> {
    let headline = if problems.is_empty() {
        "Nothing needs attention."
    } else {
        "Needs attention:"
    };
    std::iter::once(headline.to_owned())
        .chain(problems.iter().map(|it| format!("  {it}")))
        .chain(warnings.iter().map(|it| format!("Warning: {it}")))
}

/// Queries the nodes. Failures only produce a warning, because `status` is needed most during an
/// outage.
async fn views(forwarder: &Forwarder<'_>) -> Views {
    let all = forwarder.views().await.inspect_err(|error| {
        print_stderr(&format!("Cannot determine lag and disk usage: {error:#}"));
    });
    let responses = all
        .unwrap_or_default()
        .into_iter()
        .filter_map(|(pod, view)| {
            let view = view
                .inspect_err(|why| print_stderr(&format!("Cannot query {pod}: {why}")))
                .ok()?;
            Some((pod, view))
        });
    responses.collect()
}

/// Asks the controller, because the conditions about brokers are terse and up to 30 s old. Without
/// a controller, other conditions already need attention.
async fn health(forwarder: &Forwarder<'_>, status: &Status) -> Option<ClusterHealth> {
    status.leader.as_ref()?;
    Some(match forwarder.to_controller(false).await {
        Ok((connection, _forward)) => cluster_health(&connection).await,
        Err(error) => unconfirmed(ClusterHealth::default(), &error),
    })
}

/// Finds what the stored status cannot show, because it takes an operator to write it. Pods that the
/// user may not list are skipped.
async fn pod_problems(forwarder: &Forwarder<'_>, status: &Status) -> Vec<String> {
    let ours = format!(
        "--selector={}={}",
        label::BROKER_OF,
        forwarder.cluster.instance()
    );
    let brokers = forwarder.kubectl.list(&["pods", &ours]).await;
    let mut found = Vec::new();
    if let Some((namespace, _)) = status.operator.as_ref().and_then(|it| it.split_once('/')) {
        let selector = format!("--selector={}=dmq-operator", label::NAME);
        let kubectl = forwarder.kubectl.in_namespace(Some(namespace));
        let operators = kubectl.list(&["pods", &selector]).await;
        if operators.is_ok_and(|all| !all.iter().any(|pod| is_true(pod, "Ready"))) {
            found.push(format!(
                "No operator is running in the namespace {namespace}, so this status may be stale."
            ));
        }
    }
    found.extend(brokers.iter().flatten().filter_map(closed_gate));
    found
}

fn pod_condition<'a>(pod: &'a Value, type_: &str) -> Option<&'a Value> {
    let all = pod["status"]["conditions"].as_array()?;
    all.iter().find(|it| it["type"] == type_)
}

fn is_true(pod: &Value, type_: &str) -> bool {
    pod_condition(pod, type_).is_some_and(|it| it["status"] == "True")
}

fn closed_gate(pod: &Value) -> Option<String> {
    let gates = pod["spec"]["readinessGates"].as_array()?;
    let has_gate = gates.iter().any(|it| it["conditionType"] == BROKER_IN_SYNC);
    let message = pod_condition(pod, BROKER_IN_SYNC).and_then(|it| it["message"].as_str());
    let message = message.unwrap_or("No operator has set it.");
    (has_gate && is_true(pod, "ContainersReady") && !is_true(pod, BROKER_IN_SYNC)).then(|| {
        format!(
            "The readiness gate of pod {} is closed. {message}",
            name_of(pod)
        )
    })
}

async fn events(forwarder: &Forwarder<'_>) -> Vec<Value> {
    let ours = format!(
        "--field-selector=involvedObject.uid={}",
        forwarder.cluster.object_uid()
    );
    let events = forwarder.kubectl.list(&["events", &ours]).await;
    let mut events = events
        .inspect_err(|error| print_stderr(&format!("Cannot list events: {error:#}")))
        .unwrap_or_default();
    events.sort_by_key(last_seen);
    events.split_off(events.len().saturating_sub(EVENTS_SHOWN))
}

fn overview(status: &Status, now: Timestamp) -> Vec<(&'static str, String)> {
    let controller = status.leader.as_ref().map(|leader| {
        format!(
            "{} in term {}, since {} ({})",
            leader.pod_name,
            or_dash(status.term),
            leader.since.0,
            age(leader.since.0, now)
        )
    });
    let voters = status.voters.map(|voters| {
        format!(
            "{} of {voters} healthy, failures tolerated: {}",
            or_dash(status.healthy_voters),
            or_dash(status.failures_tolerated)
        )
    });
    let operation = status.operation.as_ref().map(|it| {
        format!(
            "{:?} of {} for {}: {}",
            it.type_,
            it.pod_name,
            age(it.started_at.0, now),
            it.reason
        )
    });
    let work = status
        .condition(RECONCILING)
        .and_then(|condition| unstated(status, &problems(status), &condition.message));
    vec![
        (
            "Status",
            or_dash(status.phase.map(|phase| format!("{phase:?}"))),
        ),
        ("Controller", or_dash(controller)),
        ("Voters", or_dash(voters)),
        ("Operation", or_dash(operation.or(work))),
    ]
}

fn members(status: &Status, views: &Views) -> Table {
    let controller = views
        .values()
        .filter(|view| view.state == NodeState::Leader)
        .max_by_key(|view| view.term);
    let rows = status.members.iter().map(|member| {
        let mut known = controller
            .iter()
            .flat_map(|view| view.voters.iter().chain(&view.observers));
        let lag = known
            .find(|seen| seen.directory_id.to_string() == member.directory_id)
            .and_then(|seen| seen.lag);
        let role = match member.role {
            Role::Leader => "Controller".to_owned(),
            Role::Learner => "Observer".to_owned(),
            other => format!("{other:?}"),
        };
        let state = match (member.healthy, is_hibernated(status)) {
            (true, _) => "Up",
            (false, true) => "Stopped",
            (false, false) => "Unhealthy",
        };
        vec![
            member.pod_name.clone(),
            role,
            state.to_owned(),
            or_dash(member.version.as_ref()),
            or_dash(lag),
            disk_cell(views.get(&member.pod_name).and_then(|view| view.disk)),
            or_dash(member.machine.as_ref()),
            member.id.to_string(),
            or_dash(member.revision.as_ref()),
        ]
    });
    Table::new(
        "POD ROLE STATE VERSION LAG DISK-USED MACHINE",
        "NODE-ID REVISION",
        rows,
    )
}

/// Returns a warning if the stored status may be stale. Most of the output comes from that status,
/// which only a running operator updates.
fn outdated(status: &Status, generation: Option<i64>, views: &Views) -> Option<String> {
    let leads = |pod: &String| {
        views
            .get(pod)
            .is_some_and(|view| view.state == NodeState::Leader)
    };
    let unconfirmed = status
        .leader
        .as_ref()
        .filter(|leader| !leads(&leader.pod_name));
    let what = if status.observed_generation < generation {
        "The operator has not observed the latest spec".to_owned()
    } else {
        format!(
            "{} has not confirmed that it is the controller",
            unconfirmed?.pod_name
        )
    };
    Some(format!(
        "{what}, so this status may be stale. Check that the operator is running."
    ))
}

fn event_table(events: &[Value], now: Timestamp) -> Table {
    let rows = events.iter().map(|event| {
        let text = |field: &str| or_dash(event[field].as_str());
        vec![
            or_dash(last_seen(event).map(|seen| age(seen, now))),
            text("reason"),
            text("message"),
            text("type"),
        ]
    });
    Table::new("AGE EVENT MESSAGE", "TYPE", rows)
}

fn last_seen(event: &Value) -> Option<Timestamp> {
    let times = [
        &event["series"]["lastObservedTime"],
        &event["eventTime"],
        &event["lastTimestamp"],
    ];
    times
        .into_iter()
        .find_map(|time| time.as_str()?.parse().ok())
}

fn age(since: Timestamp, now: Timestamp) -> String {
    match (now.as_second() - since.as_second()).max(0) {
        seconds @ ..120 => format!("{seconds}s"),
        seconds @ ..7200 => format!("{}m", seconds / 60),
        seconds @ ..172_800 => format!("{}h", seconds / 3600),
        seconds => format!("{}d", seconds / 86400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_shown_even_without_problems() {
        let lines: Vec<_> = findings(&[], &["/b is 93% full".to_owned()]).collect();
        assert_eq!(
            lines,
            ["Nothing needs attention.", "Warning: /b is 93% full"]
        );
    }

    #[test]
    fn status_shows_the_current_operation_and_only_actionable_conditions() {
        let then = "2026-01-01T00:00:00Z";
        let conditions = [
            ("Ready", "False"),
            ("Available", "True"),
            ("Paused", "False"),
            ("UpToDate", "False"),
            ("BackupHealthy", "False"),
            ("Stalled", "True"),
        ];
        let conditions = conditions.map(|(kind, status)| json!({"type": kind, "status": status, "reason": format!("Why{kind}"), "message": format!("fix {kind}"), "lastTransitionTime": then}));
        let operation = json!({"type": "Restart", "podName": "meta-1", "podUid": "u", "reason": "new image", "startedAt": then});
        let status = serde_json::from_value(
            json!({"observedGeneration": 1, "conditions": conditions, "operation": operation}),
        )
        .unwrap();
        assert_eq!(
            problems(&status),
            [
                "Stalled=True (WhyStalled): fix Stalled",
                "BackupHealthy=False (WhyBackupHealthy): fix BackupHealthy"
            ]
        );
        let shown = overview(&status, "2026-01-01T00:05:30Z".parse().unwrap());
        assert!(
            shown.contains(&(
                "Operation",
                "Restart of meta-1 for 5m: new image".to_owned()
            )),
            "{shown:?}"
        );
    }

    #[test]
    fn closed_gate_of_a_running_broker_is_named() {
        let running = json!({"type": "ContainersReady", "status": "True"});
        let gate = |status| json!({"type": BROKER_IN_SYNC, "status": status, "message": "Why."});
        for (conditions, expected) in [
            (json!([running]), Some("No operator has set it.")),
            (json!([running, gate("False")]), Some("Why.")),
            (json!([running, gate("True")]), None),
            (json!([]), None),
        ] {
            let pod = json!({
                "metadata": {"name": "kafka-0"},
                "spec": {"readinessGates": [{"conditionType": BROKER_IN_SYNC}]},
                "status": {"conditions": conditions},
            });
            let line = |why| format!("The readiness gate of pod kafka-0 is closed. {why}");
            assert_eq!(closed_gate(&pod), expected.map(line));
        }
    }

    #[test]
    fn stale_status_is_flagged() {
        let leader =
            json!({"id": 1, "podName": "meta-0", "endpoint": "", "since": "2026-01-01T00:00:00Z"});
        let status =
            serde_json::from_value(json!({"observedGeneration": 2, "leader": leader})).unwrap();
        let views = Views::from([("meta-0".to_owned(), crate::commands::quorum::tests::view())]);
        assert_eq!(outdated(&status, Some(2), &views), None);
        assert!(
            outdated(&status, Some(3), &views)
                .unwrap()
                .starts_with("The operator has not observed")
        );
        assert!(
            outdated(&status, Some(2), &Views::new())
                .unwrap()
                .starts_with("meta-0 has not confirmed")
        );
    }
}
