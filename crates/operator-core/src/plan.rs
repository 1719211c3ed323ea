//! Turns the observed state into a plan. Planning is a pure function: no client, no clock, no
//! `async`.
//!
//! A plan contains at most one disruptive action, which always comes last. If the operator stops
//! between two actions, the next reconcile resumes from the state it observes.
//!
//! The steps run in this order: deletion, `suspend`, the controller label, [`endpoints`], the
//! running operation, [`secrets`], problems that block every change ([`blocking_problems`]),
//! [`hibernate`], identity (with [`restore`]), owned resources, [`addresses`], [`topic_policies`],
//! [`recover`], [`lost_data`], [`bootstrap`], [`no_leader`], [`drain`], [`replace`] (with
//! [`unusable_data`]), [`rolling_update`] (with [`restart_checks`], [`order`] and
//! [`leadership_transfer`]), [`scale`], [`spread`], [`volumes`]. While `suspend` is set, the operator
//! only observes and reports; it does not even move the label.

mod addresses;
mod approval;
mod blocked;
mod bootstrap;
mod builder;
mod crash_loop;
mod drain;
mod endpoints;
mod features;
mod forwarding;
mod hibernate;
mod hints;
mod identity;
mod kafka;
mod label;
mod leadership_transfer;
mod lost_data;
mod no_leader;
mod operation;
mod order;
mod owned_resources;
mod preview;
mod recover;
mod recovery_state;
mod replace;
mod restart_checks;
mod restore;
mod rolling_update;
mod rotation;
mod scale;
mod secrets;
mod security_mode;
mod spread;
#[cfg(test)]
mod tests;
mod topic_policies;
mod types;
mod unusable_data;
mod upgrade;
mod view;
mod volume_sizes;
mod volumes;
mod voters;
mod window;

use dmq_crd::Reason;

use self::builder::PlanBuilder;
pub(crate) use self::endpoints::is_unresponsive_to_leader;
pub use self::forwarding::all_forward;
pub use self::hints::pod_hint;
pub use self::kafka::{broker_restart_deadline, record_publication};
use self::operation::RunningOperation;
pub(crate) use self::recover::REBUILD_REASON;
pub use self::replace::replace_command;
pub use self::rotation::{Rotation, reissue_time, renewal_time, rotation};
pub use self::security_mode::{certificates, protection};
pub use self::spread::{ColocatedVoters, Move, Remedy, colocated, pod_to_replace};
pub use self::types::{Action, MemberChange, Plan, Report, Requeue, SecretChange, Stage};
use self::view::View;
pub use self::volume_sizes::is_to_grow;
pub(crate) use self::voters::voter_count;
pub use self::voters::{replicas, size};
use crate::observed::Observed;

/// Computes the plan for the observed state.
pub fn plan(observed: &Observed) -> Plan {
    let plan = next_steps(observed);
    if observed.cluster.is_plan_only()
        && !matches!(plan.report.stage, Stage::Deleting | Stage::Suspended)
    {
        return preview::describe(observed, plan);
    }
    plan
}

/// Whether every member has lost its data, in which case the plan needs the newest backup.
pub fn is_data_lost(observed: &Observed) -> bool {
    lost_data::find(&View::new(observed)).is_some()
}

fn next_steps(observed: &Observed) -> Plan {
    let view = View::new(observed);
    let mut plan = PlanBuilder::new(&view);
    if observed.cluster.is_deleted() {
        // Kubernetes garbage-collects the owned resources. PVCs follow the retention policy.
        return plan.finish(Stage::Deleting, Requeue::Idle);
    }
    if view.spec().suspend {
        return plan.finish(Stage::Suspended, Requeue::Idle);
    }
    label::follow_the_leader(&view, &mut plan);
    endpoints::remove_unresponsive(&view, &mut plan);
    let running = operation::running(&view);
    if let RunningOperation::Ended(why) = running {
        plan.act(Action::EndOperation(why));
    }
    secrets::advance(&view, &mut plan);
    if let Some(stage) = blocking_problems(&view, &mut plan) {
        return plan.finish(stage, Requeue::Idle);
    }
    owned_resources::apply_retention(&view, &mut plan);
    if let Some((stage, requeue)) = hibernate::advance(&view, &running, &mut plan) {
        volumes::grow_detached(&view, &mut plan);
        return plan.finish(stage, requeue);
    }
    if let Some((stage, requeue)) = identity::settle(&view, &mut plan) {
        return plan.finish(stage, requeue);
    }
    restore::clean_up(&view, &mut plan);
    owned_resources::apply(&view, &mut plan);
    addresses::notify_pods(&view, &mut plan);
    topic_policies::apply(observed, &mut plan);
    let (stage, requeue) = if let Some(next) = recover::advance(&view, &mut plan) {
        next
    } else if let Some(next) = recover::begin_rebuild(&view, &running, &mut plan) {
        next
    } else if let Some(message) = lost_data::find(&view) {
        plan.stall(Reason::DataLost, message);
        (Stage::DataLost, Requeue::Idle)
    } else if !view.is_initialized() {
        bootstrap::advance(&view, &running, &mut plan)
    } else if let Some(leader) = &observed.leader {
        rolling_update::advance(&view, leader, &running, &mut plan)
    } else {
        no_leader::advance(&view, &running, &mut plan)
    };
    let requeue = volumes::grow(&view, &mut plan, requeue);
    secrets::report(&view, &mut plan);
    topic_policies::report(observed, stage, &mut plan);
    // The next operation may start only after a reconcile has seen this one removed.
    let requeue = match running {
        RunningOperation::Ended(_) => Requeue::Now,
        _ => requeue,
    };
    plan.finish(stage, requeue)
}

/// Reports an unsupported release, an invalid spec or a name conflict. Each blocks all changes
/// except to the controller label, the endpoints and the Secrets.
fn blocking_problems(view: &View<'_>, plan: &mut PlanBuilder) -> Option<Stage> {
    let observed = view.observed;
    if let Some(problem) = upgrade::unsupported(view) {
        plan.stall(problem.reason, problem.message);
        return Some(Stage::Blocked);
    }
    if !observed.invalid.is_empty() {
        plan.stall(Reason::InvalidSpec, observed.invalid.join("; "));
        return Some(Stage::Invalid);
    }
    if observed.conflicts.is_empty() {
        return None;
    }
    let conflicts = observed.conflicts.iter();
    let are_leaving = conflicts.clone().all(|taken| taken.leaving);
    let all: Vec<String> = conflicts
        .map(|taken| format!("{} belongs to {}", taken.object, taken.owner))
        .collect();
    let message = format!(
        "resource names needed by this quorum are already in use: {}. Delete or rename those \
         resources, or choose a different name for the quorum",
        all.join("; ")
    );
    if are_leaving && !view.is_overdue() {
        plan.wait(Reason::NameConflict, message);
        return Some(Stage::Bootstrapping);
    }
    plan.stall(Reason::NameConflict, message);
    Some(Stage::Blocked)
}
