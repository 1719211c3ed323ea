//! The annotation `dmq.io/recover-quorum`, and the survivors that it may name.

use std::cmp::Reverse;

use dmq_api::rest::quorum::QuorumResponse;
use dmq_crd::Reason;
use dmq_crd::names::annotation::RECOVER_QUORUM;

use super::super::builder::PlanBuilder;
use super::super::recovery_state::Request;
use super::super::upgrade;
use super::super::view::View;
use crate::observed::{CreateOnce, Pod, Problem, is_initialized};

impl Request<'_> {
    /// It was carried out or refused before, and stands since.
    fn is_answered(&self, view: &View<'_>) -> bool {
        let status = view.observed.cluster.status.as_ref();
        let answered = status.and_then(|status| status.recovery_request.as_deref());
        answered == Some(self.text)
    }
}

/// A member that answers and has data of the quorum.
struct Survivor<'a> {
    ordinal: i32,
    pod: &'a Pod,
    /// Term and index of its last entry.
    last: (u64, u64),
    /// Its release does not know `recover --incarnation`.
    is_old: bool,
}

/// All survivors, those with the newest log first.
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
                last: last_entry(&member.quorum),
                is_old: member.quorum.last_term.is_none(),
            })
        })
        .collect();
    survivors.sort_by_key(|survivor| (Reverse(survivor.last), survivor.ordinal));
    survivors
}

/// Nodes of earlier releases do not tell the term of their last entry, which is at most their own.
fn last_entry(quorum: &QuorumResponse) -> (u64, u64) {
    (quorum.last_term.unwrap_or(quorum.term), quorum.last_index)
}

/// What a user can do if the majority does not come back: the survivors in their order, what is lost, and the command.
pub(in crate::plan) fn offer(view: &View<'_>) -> String {
    let survivors = survivors(view);
    let Some(best) = survivors.first() else {
        return String::new();
    };
    let each = survivors.iter().map(|survivor| {
        let (term, index) = survivor.last;
        format!("{} (entry {index} of term {term})", survivor.pod.name)
    });
    let each: Vec<String> = each.collect();
    format!(
        ". If the volumes of the others are lost for good, the quorum can go on with the data of {}. These members answer, the \
         newest log first: {}. Writes that only the others have are lost, and their volumes are emptied:\n{}",
        best.pod.name,
        each.join(", "),
        command(view, best.ordinal),
    )
}

/// What becomes of a request while the voters that are down may still come back.
pub(in crate::plan) fn pending(view: &View<'_>) -> String {
    match Request::of(&view.observed.cluster) {
        Some(request) if !request.is_answered(view) => {
            format!(". The annotation {RECOVER_QUORUM} is answered when a majority has failed")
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

/// The pod that the annotation names, or why it is refused. The quorum is lost.
pub(super) fn survivor<'a>(view: &View<'a>) -> Option<Result<&'a Pod, String>> {
    let request = Request::of(&view.observed.cluster)?;
    Some(check(view, &request))
}

fn check<'a>(view: &View<'a>, request: &Request<'_>) -> Result<&'a Pod, String> {
    if request.is_answered(view) {
        return Err(format!(
            "the annotation {RECOVER_QUORUM} has an earlier request: remove it first\n{}",
            annotate(view, "-")
        ));
    }
    if let Some(problem) = upgrade::refused(view) {
        return Err(format!(
            "the quorum cannot be recovered with this version: {}",
            problem.message
        ));
    }
    let named = request.ordinal.unwrap_or(-1);
    if view.observed.has_doomed_log(named) {
        return Err(format!(
            "the quorum is not recovered from pod {}: the claim of its log is being deleted, and its data would go when the pod stops",
            view.pod_name(named)
        ));
    }
    let mut survivors = survivors(view).into_iter();
    let Some(best) = survivors.next() else {
        return Err(
            "the quorum cannot be recovered, because no member answers that has its data: bring a pod back with its volume"
                .to_owned(),
        );
    };
    let right = command(view, best.ordinal);
    let refused = |why: String| Err(format!("{why}. The right request is\n{right}"));
    if !right.contains(&format!("={}:", request.cluster_id)) {
        return refused(format!(
            "the annotation {RECOVER_QUORUM} does not name this cluster"
        ));
    }
    let chosen = std::iter::once(&best).find(|best| Some(best.ordinal) == request.ordinal);
    let other = survivors.find(|other| Some(other.ordinal) == request.ordinal);
    let Some(chosen) = chosen.or(other.as_ref()) else {
        return refused(format!(
            "the annotation {RECOVER_QUORUM} names no pod that answers and has the data of the quorum"
        ));
    };
    if chosen.last < best.last {
        return refused(format!(
            "pod {} lacks writes that {} has",
            chosen.pod.name, best.pod.name
        ));
    }
    if chosen.is_old {
        return Err(format!(
            "pod {} runs a release that the operator cannot recover: recover it by hand, as the manual of that release says",
            chosen.pod.name
        ));
    }
    let mut others = view.observed.pods.values();
    match others.find_map(may_run) {
        Some(problem) => Err(problem.message),
        None => Ok(chosen.pod),
    }
}

/// The machine of this pod is silent, so the pod may still run there.
pub(super) fn may_run(pod: &Pod) -> Option<Problem> {
    let problem = pod.problem.as_ref();
    problem.filter(|problem| problem.reason == Reason::NodeNotReady)?;
    let node = pod.node.as_deref().unwrap_or_default();
    let message = format!(
        "the quorum is not recovered while pod {} may still run on the machine {node}. If that machine is off, delete its Node \
         object, or run kubectl taint node {node} node.kubernetes.io/out-of-service=nodeshutdown:NoExecute",
        pod.name
    );
    Some(Problem::new(Reason::PodStuck, message))
}

/// Nothing is recovered while a controller leads. A request that was carried out is no mistake.
pub(super) fn refuse_while_led(view: &View<'_>, plan: &mut PlanBuilder) {
    let Some(request) = Request::of(&view.observed.cluster) else {
        return;
    };
    let recovery = view.observed.recovery.as_ref();
    let is_done = recovery.is_some_and(|recovery| Some(recovery.survivor) == request.ordinal);
    if !is_done {
        let message = format!(
            "the quorum has a controller, so it is not recovered: remove the annotation {RECOVER_QUORUM}"
        );
        plan.reject(Problem::new(Reason::RecoveryRejected, message));
    }
}
