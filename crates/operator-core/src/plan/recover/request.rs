//! Validates the `dmq.io/recover-quorum` annotation and finds the survivors it may select.

use std::cmp::Reverse;

use dmq_crd::Reason;
use dmq_crd::names::annotation::RECOVER_QUORUM;

use super::super::builder::PlanBuilder;
use super::super::recovery_state::RebuildRequest;
use super::super::upgrade;
use super::super::view::View;
use crate::observed::{CreateOnce, Pod, Problem, is_initialized};
use crate::plan::recovery_state::Request;

impl Request<'_> {
    /// Whether this request was already carried out or rejected, and has not been removed since.
    fn is_processed(&self, view: &View<'_>) -> bool {
        let status = view.observed.cluster.status.as_ref();
        let answered = status.and_then(|status| status.recovery_request.as_deref());
        answered == Some(self.text)
    }
}

/// A reachable member that still has the quorum's data.
struct Survivor<'a> {
    ordinal: i32,
    pod: &'a Pod,
    /// Term and index of its last log entry.
    last: (u64, u64),
}

/// Returns all survivors, most recent log first.
fn survivors<'a>(view: &View<'a>) -> Vec<Survivor<'a>> {
    let CreateOnce::Set(identity) = &view.observed.identity else {
        return Vec::new();
    };
    let members = view.observed.members.iter();
    let members = members.filter(|(ordinal, member)| {
        is_initialized(member)
            && member.quorum.incarnation == identity.incarnation
            && !view.observed.has_doomed_log(**ordinal)
    });
    let mut survivors: Vec<Survivor<'_>> = members
        .filter_map(|(ordinal, member)| {
            Some(Survivor {
                ordinal: *ordinal,
                pod: view.pod(*ordinal)?,
                last: (member.quorum.last_term, member.quorum.last_index),
            })
        })
        .collect();
    survivors.sort_by_key(|survivor| (Reverse(survivor.last), survivor.ordinal));
    survivors
}

/// Explains how to recover if the majority does not return: the ranked survivors, what would be
/// lost, and the command to run.
pub(in crate::plan) fn recovery_hint(view: &View<'_>) -> String {
    let survivors = survivors(view);
    let Some(best) = survivors.first() else {
        return String::new();
    };
    let each = survivors.iter().map(|survivor| {
        let (term, index) = survivor.last;
        format!("{} (term {term}, index {index})", survivor.pod.name)
    });
    let each: Vec<String> = each.collect();
    let advice = if view.spec().kafka.is_some() {
        format!(
            "The Kafka brokers may have newer metadata than any of them, so prefer `kubectl dmq \
             kafka rebuild -n {} -q {}`. Only if you cannot rebuild, run:",
            view.observed.cluster.in_namespace(),
            view.name()
        )
    } else {
        "To recover, run:".to_owned()
    };
    format!(
        ". If the other volumes are permanently lost, the quorum can be recovered from {}. \
         Reachable members, most recent log first: {}. Recovery wipes the other members' volumes \
         and loses any writes stored only there. {advice}\n{}",
        best.pod.name,
        each.join(", "),
        command(view, best.ordinal),
    )
}

/// Explains that a request is deferred while the voters that are down may still return.
pub(in crate::plan) fn pending(view: &View<'_>) -> String {
    match Request::of(&view.observed.cluster) {
        Some(request) if !request.is_processed(view) => {
            format!(
                ". The annotation {RECOVER_QUORUM} takes effect only after a majority of the \
                 voters has failed"
            )
        }
        _ => String::new(),
    }
}

fn command(view: &View<'_>, ordinal: i32) -> String {
    let cluster_id = match &view.observed.identity {
        CreateOnce::Set(identity) => identity.cluster_id.as_str(),
        _ => "",
    };
    annotate(view, &format!("={cluster_id}:{ordinal}"))
}

fn annotate(view: &View<'_>, change: &str) -> String {
    let (namespace, name) = (view.observed.cluster.in_namespace(), view.name());
    format!("kubectl -n {namespace} annotate --overwrite dmqmc/{name} {RECOVER_QUORUM}{change}")
}

/// Returns the pod selected by the annotation, or why the request is rejected. Called only when the
/// quorum is lost.
pub(super) fn survivor<'a>(view: &View<'a>) -> Option<Result<&'a Pod, String>> {
    let request = Request::of(&view.observed.cluster)?;
    Some(check(view, &request))
}

fn check<'a>(view: &View<'a>, request: &Request<'_>) -> Result<&'a Pod, String> {
    if request.is_processed(view) {
        return Err(format!(
            "the annotation {RECOVER_QUORUM} holds a request that was already processed; remove \
             it first:\n{}",
            annotate(view, "-")
        ));
    }
    if let Some(problem) = upgrade::rejected(view) {
        return Err(format!(
            "cannot recover the quorum with this version: {}",
            problem.message
        ));
    }
    let named = request.ordinal.unwrap_or(-1);
    if view.observed.has_doomed_log(named) {
        return Err(format!(
            "cannot recover the quorum from pod {}: its log PVC is being deleted, so stopping \
             the pod would lose its data",
            view.pod_name(named)
        ));
    }
    let mut survivors = survivors(view).into_iter();
    let Some(best) = survivors.next() else {
        return Err(
            "cannot recover the quorum: no reachable member has its data. Bring back at least \
             one pod with its volume"
                .to_owned(),
        );
    };
    let right = command(view, best.ordinal);
    let rejected = |why: String| Err(format!("{why}. Use this command instead:\n{right}"));
    if !right.contains(&format!("={}:", request.cluster_id)) {
        return rejected(format!(
            "the annotation {RECOVER_QUORUM} has the wrong cluster ID"
        ));
    }
    let chosen = std::iter::once(&best).find(|best| Some(best.ordinal) == request.ordinal);
    let other = survivors.find(|other| Some(other.ordinal) == request.ordinal);
    let Some(chosen) = chosen.or(other.as_ref()) else {
        return rejected(format!(
            "the annotation {RECOVER_QUORUM} does not select a reachable pod that has the \
             quorum's data"
        ));
    };
    if chosen.last < best.last {
        return rejected(format!(
            "pod {} is missing writes that {} has",
            chosen.pod.name, best.pod.name
        ));
    }
    let mut others = view.observed.pods.values();
    match others.find_map(may_run) {
        Some(problem) => Err(problem.message),
        None => Ok(chosen.pod),
    }
}

/// Reports a pod that may still be running on an unreachable Kubernetes node.
pub(super) fn may_run(pod: &Pod) -> Option<Problem> {
    let problem = pod.problem.as_ref();
    problem.filter(|problem| problem.reason == Reason::NodeNotReady)?;
    let node = pod.node.as_deref().unwrap_or_default();
    let message = format!(
        "cannot recover the quorum while pod {} may still be running on Kubernetes node {node}. \
         If that machine is powered off, delete its Node object or run kubectl taint node {node} \
         node.kubernetes.io/out-of-service=nodeshutdown:NoExecute",
        pod.name
    );
    Some(Problem::new(Reason::PodStuck, message))
}

/// Returns why a rebuild must not start on the pod with this ordinal.
pub(super) fn rebuild_obstacle(
    view: &View<'_>,
    request: &RebuildRequest<'_>,
    ordinal: i32,
) -> Option<String> {
    let observed = view.observed;
    if observed.now.as_second() > request.deadline {
        let text = "it has expired. Remove it, or check your clock and run the rebuild again";
        Some(text.to_owned())
    } else if observed.holds_brokers() == Some(false) {
        Some("the quorum has a controller, which holds no broker".to_owned())
    } else if observed.has_doomed_log(ordinal) {
        let pod = view.pod_name(ordinal);
        Some(format!("the log PVC of pod {pod} is being deleted"))
    } else {
        Some(observed.pods.values().find_map(may_run)?.message)
    }
}

/// Rejects a recovery request while the quorum has a controller, unless it is the request that was
/// already carried out.
pub(super) fn reject_if_leader_exists(view: &View<'_>, plan: &mut PlanBuilder) {
    let Some(request) = Request::of(&view.observed.cluster) else {
        return;
    };
    let recovery = view.observed.recovery.as_ref();
    let is_done = recovery.is_some_and(|recovery| Some(recovery.survivor) == request.ordinal);
    if !is_done {
        let message = format!(
            "recovery is not needed because the quorum has a controller. Remove the annotation \
             {RECOVER_QUORUM}"
        );
        plan.reject(Problem::new(Reason::RecoveryRejected, message));
    }
}
