//! `kubectl dmq wait`. Neither Helm nor `kubectl rollout status` waits for an `OnDelete` StatefulSet.

use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use dmq_crd::condition::{
    BROKER_CERTIFICATE_VALID, BROKERS_SAFE_TO_STOP, BROKERS_UP_TO_DATE, CLUSTER_CONFIGS_APPLIED,
    READY, STOP_UNSAFE,
};
use dmq_crd::names::{annotation, label};
use dmq_crd::{DmqMetadataCluster, DmqMetadataClusterStatus as Status, Reason};
use serde_json::Value;

use super::kubectl::{Kubectl, name_of};
use super::problems::problems;
use crate::output::{line, print_stderr};

const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// A broker that has crashed again after this many restarts is not expected to recover.
const RESTARTS_MAX: u64 = 2;

#[derive(Debug, PartialEq, Eq)]
enum Rollout {
    Complete,
    Waiting(String),
    Failed(String),
}

pub(super) async fn run(kubectl: &Kubectl, name: &str, max_wait: Duration) -> anyhow::Result<()> {
    let started = Instant::now();
    let mut shown = String::new();
    // Only a first failure is fatal, such as a missing permission. The API server may restart.
    let (mut rollout, mut status) = observe(kubectl, name).await?;
    loop {
        let details = || {
            problems(&status)
                .iter()
                .flat_map(|it| ["\n  ", it])
                .collect::<String>()
        };
        match rollout {
            Rollout::Complete => return line(&format!("{name} is up to date and ready")),
            Rollout::Failed(why) => bail!("{why}{}", details()),
            Rollout::Waiting(why) => {
                ensure!(
                    started.elapsed() < max_wait,
                    "timed out: {why}{}",
                    details()
                );
                let why = match problems(&status).first() {
                    Some(problem) => format!("{why}\n  {problem}"),
                    None => why,
                };
                if why != shown {
                    print_stderr(&why);
                    shown = why;
                }
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        let next = observe(kubectl, name).await;
        (rollout, status) =
            next.unwrap_or_else(|error| (Rollout::Waiting(error.to_string()), status));
    }
}

async fn observe(kubectl: &Kubectl, name: &str) -> anyhow::Result<(Rollout, Status)> {
    let mut sets = kubectl.list(&["statefulsets"]).await?;
    sets.retain(|it| it["spec"]["template"]["metadata"]["labels"][label::BROKER_OF] == name);
    let selector = format!("--selector={}={name}", label::BROKER_OF);
    let pods = kubectl.list(&["pods", &selector]).await?;
    let cluster = kubectl.cluster(Some(name)).await?;
    Ok((
        assess(&cluster, &sets, &pods),
        cluster.status.unwrap_or_default(),
    ))
}

/// Each StatefulSet comes first, because the conditions about brokers can predate its change.
fn assess(cluster: &DmqMetadataCluster, sets: &[Value], pods: &[Value]) -> Rollout {
    if let Some(unfinished) = sets.iter().find_map(|it| unfinished_update(it, pods)) {
        return unfinished;
    }
    if sets.is_empty() && !pods.is_empty() {
        return Rollout::Waiting("the brokers' pods have no StatefulSet".to_owned());
    }
    let condition = |type_| cluster.status.as_ref()?.condition(type_);
    if condition(READY).is_none_or(|it| it.observed_generation != cluster.metadata.generation) {
        return Rollout::Waiting("the operator has not seen the latest spec".to_owned());
    }
    for (key, type_) in [
        (annotation::KAFKA_CERTIFICATE, BROKER_CERTIFICATE_VALID),
        (annotation::CLUSTER_CONFIGS, CLUSTER_CONFIGS_APPLIED),
    ] {
        if cluster.request(key).is_some_and(|it| !it.is_empty()) && condition(type_).is_none() {
            return Rollout::Waiting(format!(
                "{type_} is missing; is the operator older than the chart?"
            ));
        }
    }
    let required = [
        READY,
        BROKERS_UP_TO_DATE,
        BROKER_CERTIFICATE_VALID,
        CLUSTER_CONFIGS_APPLIED,
    ];
    let unmet = (required.into_iter().filter_map(condition))
        .find(|it| it.status != "True" && it.reason != Reason::CertificateExpiring.as_str());
    // A pod stays Ready when its broker is fenced, is quarantined or falls behind.
    let unsettled = condition(BROKERS_SAFE_TO_STOP).filter(|it| it.reason == STOP_UNSAFE);
    match unmet.or(unsettled) {
        None => Rollout::Complete,
        Some(it) if it.type_ == CLUSTER_CONFIGS_APPLIED && it.status == "False" => {
            Rollout::Failed("a property has not taken effect".to_owned())
        }
        Some(it) => Rollout::Waiting(format!("{} is {}: {}", it.type_, it.status, it.message)),
    }
}

fn unfinished_update(set: &Value, pods: &[Value]) -> Option<Rollout> {
    let name = name_of(set);
    let status = &set["status"];
    if status["observedGeneration"] != set["metadata"]["generation"] {
        return Some(Rollout::Waiting(format!(
            "StatefulSet {name} has just changed"
        )));
    }
    let is_updated =
        |pod: &&Value| pod["metadata"]["labels"][label::REVISION] == status["updateRevision"];
    if let Some(pod) = pods
        .iter()
        .filter(is_updated)
        .find(|it| is_crash_looping(it))
    {
        return Some(Rollout::Failed(format!(
            "pod {} keeps crashing",
            name_of(pod)
        )));
    }
    let wanted = set["spec"]["replicas"].as_u64().unwrap_or(1);
    let counts @ [total, updated, ready] =
        ["replicas", "updatedReplicas", "readyReplicas"].map(|it| status[it].as_u64().unwrap_or(0));
    (counts != [wanted; 3]).then(|| {
        Rollout::Waiting(format!(
            "StatefulSet {name} has {total} of {wanted} pods: {updated} updated, {ready} ready"
        ))
    })
}

fn is_crash_looping(pod: &Value) -> bool {
    let lists =
        ["initContainerStatuses", "containerStatuses"].map(|it| pod["status"][it].as_array());
    let has_crashed = |container: &Value| {
        let state = &container["state"];
        let has_failed = state["terminated"]["exitCode"]
            .as_i64()
            .is_some_and(|it| it != 0);
        (has_failed || state["waiting"]["reason"] == "CrashLoopBackOff")
            && container["restartCount"].as_u64() >= Some(RESTARTS_MAX)
    };
    pod["metadata"]["deletionTimestamp"].is_null()
        && lists.into_iter().flatten().flatten().any(has_crashed)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Assesses a finished update with some values replaced. A crashed pod has been rolled back.
    fn assessed(changes: &[(&str, Value)]) -> Rollout {
        let types = [
            READY,
            BROKER_CERTIFICATE_VALID,
            CLUSTER_CONFIGS_APPLIED,
            BROKERS_UP_TO_DATE,
            BROKERS_SAFE_TO_STOP,
        ];
        let conditions = types.map(|type_| {
            json!({
                "type": type_, "status": "True", "reason": "", "message": "", "observedGeneration": 2,
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            })
        });
        let crashed =
            json!({"restartCount": 2, "state": {"waiting": {"reason": "CrashLoopBackOff"}}});
        let mut all = json!({
            "quorum": {
                "metadata": {"generation": 2, "annotations": {annotation::CLUSTER_CONFIGS: "a=b"}},
                "spec": {}, "status": {"conditions": conditions},
            },
            "set": {
                "metadata": {"generation": 2}, "spec": {"replicas": 3},
                "status": {
                    "observedGeneration": 2, "updateRevision": "good",
                    "replicas": 3, "updatedReplicas": 3, "readyReplicas": 3,
                },
            },
            "pod": {"metadata": {"labels": {label::REVISION: "bad"}}, "status": {"containerStatuses": [crashed]}},
        });
        for (path, value) in changes {
            *all.pointer_mut(path).unwrap() = value.clone();
        }
        let cluster = serde_json::from_value(all["quorum"].take()).unwrap();
        assess(&cluster, &[all["set"].take()], &[all["pod"].take()])
    }

    #[test]
    fn stale_or_unfinished_status_is_not_a_success() {
        assert_eq!(assessed(&[]), Rollout::Complete);
        let invalid = ("/quorum/status/conditions/1/status", json!("False"));
        for change in [
            ("/set/metadata/generation", json!(3)),
            ("/set/status/updatedReplicas", Value::Null),
            ("/set/status/readyReplicas", json!(2)),
            ("/set/status/replicas", json!(4)),
            ("/quorum/metadata/generation", json!(3)),
            ("/quorum/status/conditions/2/status", json!("Unknown")),
            ("/quorum/status/conditions/2/type", json!("Other")),
            ("/quorum/status/conditions/0/status", json!("False")),
            ("/quorum/status/conditions/3/status", json!("False")),
            ("/quorum/status/conditions/4/reason", json!("StopUnsafe")),
            invalid.clone(),
        ] {
            let path = change.0;
            assert!(matches!(assessed(&[change]), Rollout::Waiting(_)), "{path}");
        }
        let expiring = (
            "/quorum/status/conditions/1/reason",
            json!("CertificateExpiring"),
        );
        assert_eq!(assessed(&[invalid, expiring]), Rollout::Complete);
    }

    #[test]
    fn crash_loop_of_an_updated_pod_or_a_rejected_config_fails() {
        for change in [
            ("/set/status/updateRevision", json!("bad")),
            ("/quorum/status/conditions/2/status", json!("False")),
        ] {
            assert!(matches!(assessed(&[change]), Rollout::Failed(_)));
        }
    }
}
