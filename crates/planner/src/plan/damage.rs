//! Members whose data is of no use any more: the volume is damaged, went with its machine, or holds another state than the
//! majority's. With `Automatic` they are replaced like on request ([`super::replace`]), otherwise the operator asks for the request.
//!
//! `status.automaticReplacement` names the member that goes, since a damaged node may run now and then.

use dmq_crd::Reason;
use dmq_crd::status::Replacement;
use jiff::SignedDuration;

use super::builder::PlanBuilder;
use super::replace;
use super::view::View;
use crate::observed::{Leader, Machine};

/// Why a member cannot come back with its data.
struct Cause {
    /// The beginning of a sentence.
    why: String,
    /// The volume is on a lost machine, which may still be found.
    is_machine: bool,
}

/// The member whose automatic replacement has begun and is not done.
pub(super) fn begun(view: &View<'_>, leader: &Leader) -> Option<i32> {
    let noted = noted(view)?;
    let mut ordinals = 0..view.spec().replicas;
    let ordinal = ordinals.find(|ordinal| view.pod_name(*ordinal) == noted.pod_name)?;
    if !replace::may_act(view, ordinal) {
        return None;
    }
    let is_open = match leader.voter(ordinal) {
        Some(voter) => {
            voter.directory_id.to_string() == noted.directory_id && cause(view, ordinal).is_some()
        }
        None => true,
    };
    is_open.then_some(ordinal)
}

/// The next member that is replaced without a request.
pub(super) fn found(view: &View<'_>, leader: &Leader) -> Option<i32> {
    let mut wanted = 0..view.spec().replicas;
    if leader.quorum.voters.len() == 1 || begun(view, leader).is_some() {
        return None;
    }
    let is_due = |ordinal: i32| cause(view, ordinal).is_some_and(|why| is_due(view, ordinal, &why));
    wanted.find(|ordinal| replace::may_act(view, *ordinal) && is_due(*ordinal))
}

/// Tells the user what becomes of a member that cannot come back, unless it is being replaced.
pub(super) fn report(view: &View<'_>, leader: &Leader, plan: &mut PlanBuilder) {
    let found = view
        .ordinals()
        .find_map(|ordinal| Some((ordinal, cause(view, ordinal)?)));
    let Some((ordinal, Cause { why, is_machine })) = found else {
        return;
    };
    if replace::current(view, leader) == Some(ordinal) {
        return;
    }
    if leader.voter(ordinal).is_none() {
        let message = format!(
            "{why}. Its node has no vote, so its volumes may be emptied. Run this command:\n{}",
            emptying(view, ordinal)
        );
        plan.stall(Reason::PodStuck, message);
        return;
    }
    if is_machine && replace::may_act(view, ordinal) {
        let seconds = view.spec().recovery.replace_after_seconds;
        let message = format!(
            "{why}. The member gets an empty volume when it has been away for {seconds} s. To have that at once, run this \
             command:\n{}",
            replace::command(view, ordinal)
        );
        plan.wait(Reason::ReplacingMember, message);
        return;
    }
    let message = format!(
        "{why}. The other members serve, but tolerate fewer failures. Bring its data back, or run this command, and the operator \
         gives it an empty volume, which the others fill:\n{}",
        replace::command(view, ordinal)
    );
    plan.stall(Reason::MemberDataLost, message);
}

/// The line for a shell that deletes a pod with its claims.
fn emptying(view: &View<'_>, ordinal: i32) -> String {
    let claims = view.observed.claims.iter();
    let claims = claims.filter(|((_, of), _)| *of == ordinal);
    let claims: Vec<String> = claims
        .map(|(_, claim)| format!("pvc/{}", claim.name))
        .collect();
    format!(
        "kubectl -n {} delete --wait=false {} pod/{}",
        view.observed.cluster.in_namespace(),
        claims.join(" "),
        view.pod_name(ordinal)
    )
}

/// The member of this pod cannot come back with its data.
pub(super) fn is_useless(view: &View<'_>, ordinal: i32) -> bool {
    cause(view, ordinal).is_some()
}

/// Why the member of this pod cannot come back with its data, if it cannot.
fn cause(view: &View<'_>, ordinal: i32) -> Option<Cause> {
    let pod = view
        .pod(ordinal)
        .filter(|pod| !pod.ready && !pod.terminating)?;
    let (name, problem) = (&pod.name, pod.problem.as_ref()?);
    if problem.reason == Reason::DataDamaged {
        let why = format!("the data of pod {name} is damaged: {}", problem.message);
        return Some(Cause {
            why,
            is_machine: false,
        });
    }
    // A disk in the network outlives the machine, and only waits for another one in its zone.
    let machine = view.observed.machine_name(ordinal)?;
    let mut claims = view.observed.claims.iter();
    let is_tied = claims.any(|((_, of), claim)| *of == ordinal && claim.is_tied_to(machine));
    let is_bound = problem.reason == Reason::Unschedulable && is_tied;
    let is_gone = view.observed.machine(ordinal) == Some(Machine::Gone);
    (is_bound && is_gone).then(|| Cause {
        why: format!("the volume of pod {name} is on the Kubernetes node {machine}, which is gone"),
        is_machine: true,
    })
}

/// A lost machine may be found again for a while. Damage may come from a new template, so it waits until a roll has ended or was
/// taken back.
fn is_due(view: &View<'_>, ordinal: i32, cause: &Cause) -> bool {
    if replace::is_asked(view, ordinal) {
        return true;
    }
    if !cause.is_machine {
        return !view.pods().any(|(_, pod)| view.is_outdated(pod));
    }
    let limit = i64::from(view.spec().recovery.replace_after_seconds);
    let pod = view.pod(ordinal);
    pod.is_some_and(|pod| view.down_for(pod) >= SignedDuration::from_secs(limit))
}

/// What was written down about the member that is replaced without a request.
pub(super) fn noted<'a>(view: &View<'a>) -> Option<&'a Replacement> {
    let status = view.observed.cluster.status.as_ref()?;
    status.automatic_replacement.as_ref()
}
