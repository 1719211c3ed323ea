//! Scales the voter set to match the spec. New pods join as observers and are promoted together
//! once all have caught up. Surplus voters are removed together, and their pods are deleted
//! afterwards.
//!
//! No progress is stored. Each reconcile compares the spec with the membership confirmed by the
//! controller, so a spec change takes effect even in the middle of scaling. The StatefulSet is
//! sized by [`super::voters::replicas`].

use std::ops::Range;

use dmq_api::rest::quorum::MemberResponse;
use dmq_crd::status::OperationType;
use dmq_crd::{Reason, Retention, names};

use super::blocked::Blocked;
use super::builder::PlanBuilder;
use super::operation::{self, RunningOperation};
use super::restart_checks;
use super::types::{Action, MemberChange, Requeue, Stage};
use super::view::{Health, View};
use super::voters::PODS_MAX;
use super::{bootstrap, leadership_transfer, recover, window};
use crate::observed::{CreateOnce, Leader, Pod, Problem, Voter};

/// The difference between the current and the desired voters.
pub(super) struct Difference {
    /// Ordinals of the pods to promote.
    pub(super) joining: Vec<i32>,
    /// Ordinals of the voters to remove.
    pub(super) leaving: Vec<i32>,
    /// The pod whose member is being replaced, if the change is part of a replacement.
    pub(super) replaced: Option<i32>,
}

impl Difference {
    pub(super) fn new(view: &View<'_>, leader: &Leader) -> Self {
        let wanted = wanted(view);
        let voters = leader.quorum.voters.iter();
        let voters = voters.map(|voter| names::ordinal(voter.id));
        Self {
            joining: wanted
                .clone()
                .filter(|ordinal| leader.voter(*ordinal).is_none())
                .collect(),
            leaving: voters.filter(|ordinal| !wanted.contains(ordinal)).collect(),
            replaced: None,
        }
    }

    /// Returns the type of operation needed, if any.
    pub(super) fn operation(&self) -> Option<OperationType> {
        if !self.joining.is_empty() {
            Some(OperationType::ScaleOut)
        } else if !self.leaving.is_empty() {
            Some(OperationType::ScaleIn)
        } else {
            None
        }
    }

    fn reason(&self, view: &View<'_>, leader: &Leader) -> String {
        if let Some(ordinal) = self.replaced {
            let pod = view.pod_name(ordinal);
            return format!("rebuilding pod {pod} from its peers on an empty volume");
        }
        let (now, wanted) = (leader.quorum.voters.len(), view.spec().replicas);
        format!("scaling from {now} to {wanted} voters")
    }

    /// Records the operation in the status.
    pub(super) fn begin(
        &self,
        view: &View<'_>,
        leader: &Leader,
        type_: OperationType,
        plan: &mut PlanBuilder,
    ) {
        let first = self.joining.first().or(self.leaving.first());
        let reason = self.reason(view, leader);
        operation::begin_scaling(
            view,
            type_,
            first.copied().unwrap_or_default(),
            &reason,
            plan,
        );
    }

    /// Builds one voter change from the remaining and the newly joined voters. A joining node
    /// replaces any voter with the same ID.
    pub(super) fn action(&self, leader: &Leader, joined: Vec<Voter>) -> Action {
        let staying = leader.quorum.voters.iter();
        let staying = staying.filter(|voter| {
            let ordinal = names::ordinal(voter.id);
            !self.leaving.contains(&ordinal) && !self.joining.contains(&ordinal)
        });
        let staying = staying.map(|voter| Voter {
            id: voter.id,
            directory_id: voter.directory_id,
        });
        let mut voters: Vec<Voter> = staying.chain(joined).collect();
        voters.sort_unstable();
        let ids = |ordinals: &[i32]| ordinals.iter().copied().map(names::node_id).collect();
        let change = MemberChange::Voters {
            voters,
            promoted: ids(&self.joining),
            removed: ids(&self.leaving),
        };
        Action::change_members(leader, change)
    }
}

/// Returns the ordinals of the desired voters.
fn wanted(view: &View<'_>) -> Range<i32> {
    0..view.spec().replicas
}

/// Plans the next scaling step. Returns `None` if the membership matches the spec and former
/// members have been cleaned up. Assumes that no pod is outdated or restarting.
pub(super) fn advance(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    plan: &mut PlanBuilder,
) -> Option<(Stage, Requeue)> {
    if leader.is_changing_members() {
        let message = "membership change in progress";
        plan.wait(Reason::MembershipChanging, message);
        return Some((Stage::Scaling, Requeue::Soon));
    }
    let difference = Difference::new(view, leader);
    let set = view.observed.stateful_set.as_ref();
    if !set.is_some_and(|set| set.applied) && window::postponed(view).is_none() {
        difference.operation()?;
        // Pods cannot be added or removed while the StatefulSet is held back.
        let message = "scaling is on hold until the rest of the spec can be applied";
        plan.wait(Reason::Applying, message);
        return Some((Stage::Scaling, Requeue::Soon));
    }
    if remove_observer(view, leader, plan) {
        return Some((Stage::Scaling, Requeue::Now));
    }
    // The next operation may start only after a reconcile has seen the previous one removed.
    let has_ended = matches!(running, RunningOperation::Ended(_));
    let next = match difference.operation() {
        Some(_) if has_ended => {
            let message = difference.reason(view, leader);
            Err(Blocked::wait(Reason::MembershipChanging, message))
        }
        Some(type_) => change(view, leader, running, &difference, type_, plan),
        None => clean_up(view, has_ended, plan)?,
    };
    let requeue = next.unwrap_or_else(|blocked| {
        plan.blocked(blocked);
        Requeue::Soon
    });
    Some((Stage::Scaling, requeue))
}

/// Removes an observer that the spec no longer requires. Observers outside the StatefulSet are
/// managed by the user.
fn remove_observer(view: &View<'_>, leader: &Leader, plan: &mut PlanBuilder) -> bool {
    let mut observers = leader.quorum.observers.iter();
    let surplus = |observer: &&MemberResponse| {
        let ordinal = names::ordinal(observer.id);
        ordinal < PODS_MAX && !wanted(view).contains(&ordinal)
    };
    let Some(observer) = observers.find(surplus) else {
        return false;
    };
    let pod = view.pod_name(names::ordinal(observer.id));
    let message = format!("removing surplus observer {pod} from the quorum");
    plan.wait(Reason::MembershipChanging, message);
    let change = MemberChange::RemoveObserver(observer.id);
    plan.act(Action::change_members(leader, change));
    true
}

/// Plans the next step of a voter change.
pub(super) fn change(
    view: &View<'_>,
    leader: &Leader,
    running: &RunningOperation<'_>,
    difference: &Difference,
    type_: OperationType,
    plan: &mut PlanBuilder,
) -> Result<Requeue, Blocked> {
    let Difference {
        joining, leaving, ..
    } = difference;
    if let Some(pod) = doomed_pod(view, leader, joining) {
        let reason = "its volume is being deleted and it is not a member of the quorum";
        plan.wait(
            Reason::PodStopping,
            format!("stopping pod {}: {reason}", pod.name),
        );
        difference.begin(view, leader, type_, plan);
        plan.act(operation::deletion(pod, reason));
        return Ok(Requeue::Soon);
    }
    if let Some((ordinal, claims)) = recover::former_claims(view, leader, joining) {
        let pod = view.pod_name(ordinal);
        let message = format!("deleting the volumes of pod {pod}, which predate the recovery");
        plan.wait(Reason::DeletingClaims, message);
        difference.begin(view, leader, type_, plan);
        plan.act(Action::DeleteClaims { claims });
        return Ok(Requeue::Now);
    }
    if let Some(member) = next_observer(view, leader, joining)? {
        let pod = view.pod_name(names::ordinal(member.id));
        let message = format!("adding {pod} as an observer");
        plan.wait(Reason::MembershipChanging, message);
        difference.begin(view, leader, type_, plan);
        let change = MemberChange::AddObserver(member);
        plan.act(Action::change_members(leader, change));
        return Ok(Requeue::Now);
    }
    let joined = caught_up(view, leader, difference)?;
    if !leaving.is_empty() {
        restart_checks::staying_voters(view, leader, leaving)?;
    }
    let gave_up = matches!(running, RunningOperation::TransferFailed);
    // During a rolling update there may be no updated follower to transfer leadership to.
    let is_rolling = view.pods().any(|(_, pod)| view.is_outdated(pod));
    let has_successor = leader.quorum.voters.len() > leaving.len();
    if leaving.contains(&leader.ordinal()) && has_successor && !gave_up && !is_rolling {
        // A removed leader transfers leadership by itself, but writes would be blocked for longer.
        let reason = "transferring leadership before removing the member";
        leadership_transfer::to_one_of(view, leader, wanted(view), reason, plan)?;
        return Ok(Requeue::Soon);
    }
    let message = difference.reason(view, leader);
    plan.wait(Reason::MembershipChanging, message);
    difference.begin(view, leader, type_, plan);
    plan.act(difference.action(leader, joined));
    Ok(Requeue::Now)
}

/// Finds a joining pod whose log PVC is terminating and whose node is not a member. The pod must be
/// deleted before it can join, and comes back with an empty volume.
fn doomed_pod<'a>(view: &View<'a>, leader: &Leader, joining: &[i32]) -> Option<&'a Pod> {
    let is_member = |ordinal: &&i32| leader.has_member(names::node_id(**ordinal));
    let mut joining = joining.iter().filter(|ordinal| !is_member(ordinal));
    joining.find_map(|&ordinal| {
        let is_doomed = view.observed.has_doomed_log(ordinal);
        view.pod(ordinal)
            .filter(|pod| is_doomed && !pod.terminating)
    })
}

/// Returns the next reachable node that is not an observer yet. A node with a former member's data
/// directory catches up from its existing log.
fn next_observer(
    view: &View<'_>,
    leader: &Leader,
    joining: &[i32],
) -> Result<Option<Voter>, Blocked> {
    for &ordinal in joining {
        if let CreateOnce::Set(identity) = &view.observed.identity
            && let Some(message) = bootstrap::wrong_identity(view, identity, ordinal)
        {
            return Err(Blocked::stop(Reason::WrongIdentity, message));
        }
        let id = names::node_id(ordinal);
        let is_up = view.pod(ordinal).is_some_and(|pod| !pod.terminating);
        let Some(member) = view.member(ordinal).filter(|_| is_up) else {
            continue;
        };
        let directory_id = member.quorum.directory_id;
        let known = leader.observer(id).map(|known| known.directory_id);
        if known != Some(directory_id) {
            return Ok(Some(Voter { id, directory_id }));
        }
    }
    Ok(None)
}

/// Returns the joining members as voters once all of them are caught-up observers.
fn caught_up(
    view: &View<'_>,
    leader: &Leader,
    difference: &Difference,
) -> Result<Vec<Voter>, Blocked> {
    let joining = &difference.joining;
    let voters = joining.iter().map(|&ordinal| {
        let Some(pod) = view.pod(ordinal) else {
            return Err(view.absence(ordinal));
        };
        let name = &pod.name;
        match view.health(ordinal, pod) {
            _ if pod.terminating => {
                let message = format!("pod {name} is terminating");
                return Err(Problem::new(Reason::PodStopping, message));
            }
            Health::Healthy => {}
            Health::Progressing(why) | Health::Failed(why) => return Err(why),
        }
        let id = names::node_id(ordinal);
        let observer = leader.observer(id);
        let observer = observer.filter(|known| known.caught_up == Some(true));
        let message = format!("pod {name} is catching up with the controller");
        let observer = observer.ok_or_else(|| Problem::new(Reason::CatchingUp, message))?;
        Ok(Voter {
            id,
            directory_id: observer.directory_id,
        })
    });
    let voters: Result<Vec<Voter>, Problem> = voters.collect();
    voters.map_err(|why| {
        // A node gets the full deadline to catch up, however long it had to wait before joining.
        let has_time = |ordinal| view.member(ordinal).is_some() && operation::has_time(view);
        let late = joining.iter().filter(|ordinal| !has_time(**ordinal));
        let mut failures = late.filter_map(|ordinal| view.failure_of(*ordinal));
        let now = leader.quorum.voters.len();
        match failures.next() {
            None => Blocked::Wait(why),
            Some(failure) => {
                let or = match difference.replaced {
                    Some(_) => String::new(),
                    None => format!(", or set spec.replicas back to {now}"),
                };
                let message = format!(
                    "{}. The quorum stays at {now} voters until this pod is running. Fix the \
                     underlying problem{or}",
                    failure.message
                );
                Blocked::stop(Reason::PodStuck, message)
            }
        }
    })
}

/// Cleans up after removed members: waits for their pods to stop, and deletes their PVCs unless the
/// spec retains them. Returns `None` if nothing is left.
fn clean_up(
    view: &View<'_>,
    has_ended: bool,
    plan: &mut PlanBuilder,
) -> Option<Result<Requeue, Blocked>> {
    let observed = view.observed;
    let surplus = |ordinal: i32| !view.ordinals().contains(&ordinal);
    let mut pods = observed.pods.iter();
    if let Some((_, pod)) = pods.find(|(ordinal, _)| surplus(**ordinal)) {
        let failure = view.failure(pod).filter(|_| view.is_overdue());
        return Some(Err(match failure {
            Some(failure) if pod.terminating => Blocked::stop(Reason::PodStuck, failure.message),
            _ => {
                let message = format!("waiting for surplus pod {} to stop", pod.name);
                Blocked::wait(Reason::PodStopping, message)
            }
        }));
    }
    if view.spec().storage.retention_policy.when_scaled == Retention::Retain {
        return None;
    }
    let claims = observed.claims.iter();
    let claims = claims.filter(|((_, ordinal), claim)| surplus(*ordinal) && !claim.terminating);
    let claims: Vec<String> = claims.map(|(_, claim)| claim.name.clone()).collect();
    if claims.is_empty() {
        return None;
    }
    let message = format!("deleting {}, including all data", claims.join(", "));
    plan.wait(Reason::DeletingClaims, message);
    if !has_ended {
        plan.act(Action::DeleteClaims { claims });
    }
    Some(Ok(Requeue::Soon))
}
