//! Describes pod problems and suggests fixes.

use dmq_crd::Reason;

use super::inputs::Inputs;
use super::members::pod_problem;
use super::text::{capitalized, sentences};
use crate::observed::Problem;
use crate::plan::pod_hint;

/// Returns all problems that need manual intervention, most severe first.
pub(super) fn stalled(inputs: &Inputs<'_>) -> Vec<Problem> {
    let report = &inputs.plan.report;
    let stalled = report.stalled.iter();
    let mut problems: Vec<Problem> = stalled.map(|one| with_advice(inputs, one)).collect();
    for rejected in &report.rejected {
        if !problems.contains(rejected) {
            problems.push(rejected.clone());
        }
    }
    problems
}

/// If the problem concerns pods, appends the hints that its message does not contain yet.
fn with_advice(inputs: &Inputs<'_>, problem: &Problem) -> Problem {
    let is_about_pods = matches!(
        problem.reason,
        Reason::PodStuck | Reason::RollPaused | Reason::QuorumLost
    );
    if !is_about_pods {
        return problem.clone();
    }
    let (observed, namespace) = (inputs.observed, inputs.namespace());
    let refused = observed.refused.values();
    let refused = refused.map(|refused| creation_hint(&refused.why, namespace));
    let down = observed.pods.values();
    let down = down.filter_map(|pod| pod_hint(pod, namespace));
    let mut all = vec![problem.message.clone()];
    for advice in refused.chain(down) {
        if !all.iter().any(|known| known.contains(&advice)) {
            all.push(advice);
        }
    }
    let message = sentences(all.iter().map(String::as_str));
    Problem::new(problem.reason.clone(), message)
}

/// Describes each pod that is not Ready and how to fix it. If several fail in the same way, the
/// cause and its fix are given once. Returns an empty string if all pods are Ready.
pub(super) fn pods_not_ready(inputs: &Inputs<'_>) -> String {
    let observed = inputs.observed;
    let (refused, others): (Vec<i32>, Vec<i32>) = (0..inputs.wanted_pods().max(0))
        .partition(|ordinal| observed.refused.contains_key(ordinal));
    let down: Vec<(i32, String)> = others
        .into_iter()
        .filter_map(|ordinal| Some((ordinal, pod_problem(observed, ordinal)?)))
        .collect();
    let groups = down.chunk_by(|one, next| one.1 == next.1);
    let each = refused_pods(inputs, &refused)
        .into_iter()
        .chain(groups.filter_map(|group| failing_alike(inputs, group)));
    each.collect::<Vec<_>>().join(" ")
}

/// Describes pods that have the same problem, given as `(ordinal, problem)`.
fn failing_alike(inputs: &Inputs<'_>, group: &[(i32, String)]) -> Option<String> {
    let ((ordinal, problem), others) = group.split_first()?;
    let name = inputs.pod_name(*ordinal);
    let mut all = vec![if problem.contains(&name) {
        capitalized(problem)
    } else {
        format!("Pod {name}: {problem}")
    }];
    let pod = inputs.observed.pods.get(ordinal);
    all.extend(pod.and_then(|pod| pod_hint(pod, inputs.namespace())));
    if !others.is_empty() {
        let names: Vec<String> = others.iter().map(|one| inputs.pod_name(one.0)).collect();
        all.push(format!("The same applies to {}", names.join(", ")));
    }
    Some(sentences(all.iter().map(String::as_str)))
}

/// Describes the pods that Kubernetes failed to create. They share a template and fail for the same
/// reason, so it is given only once.
fn refused_pods(inputs: &Inputs<'_>, refused: &[i32]) -> Option<String> {
    let why = &inputs.observed.refused.get(refused.first()?)?.why;
    let names: Vec<String> = refused
        .iter()
        .map(|ordinal| inputs.pod_name(*ordinal))
        .collect();
    let what = format!("Kubernetes failed to create {}: {why}", names.join(", "));
    let advice = creation_hint(why, inputs.namespace());
    Some(sentences([what.as_str(), &advice].into_iter()))
}

/// How Kubernetes words the violation of a `LimitRange`: of its bounds, its ratio or its default
/// limit. It never names the `LimitRange` itself.
const LIMIT_RANGE_ERRORS: [&str; 3] = [
    " usage per ",
    "limit to request ratio",
    "resources.requests: Invalid value",
];

fn creation_hint(why: &str, namespace: &str) -> String {
    if why.contains("quota") {
        format!(
            "Raise the quota (kubectl -n {namespace} describe resourcequota), or lower \
             spec.pod.resources."
        )
    } else if LIMIT_RANGE_ERRORS.iter().any(|part| why.contains(part)) {
        format!(
            "Set requests and limits that the namespace allows (kubectl -n {namespace} describe \
             limitrange) in spec.pod.resources and, for a PostgreSQL sidecar, in \
             spec.store.postgres.sidecar.resources."
        )
    } else if why.contains("PriorityClass") {
        "Create the PriorityClass, or change spec.pod.priorityClassName.".to_owned()
    } else {
        "Kubernetes will keep retrying and create the pods once the cause is fixed.".to_owned()
    }
}
