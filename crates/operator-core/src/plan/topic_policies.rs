//! Makes the quorum's topic policies equal to `spec.topicPolicies`.

use dmq_crd::Reason;

use super::builder::PlanBuilder;
use super::types::{Action, Requeue, Stage};
use crate::observed::Observed;
use crate::topic_policies::Gap;

/// Needs only a controller, so it waits for no rolling update or unhealthy member.
pub(super) fn apply(observed: &Observed, plan: &mut PlanBuilder) {
    match Gap::of(observed).filter(|_| observed.leader.is_some()) {
        Some(Gap::Differs(request)) => {
            plan.act(Action::AlterTopicPolicies(request));
            plan.requeue_by(Requeue::Soon);
        }
        Some(Gap::Unknown | Gap::AwaitsLevel) => plan.requeue_by(Requeue::Soon),
        Some(Gap::Unsupported(_)) | None => {}
    }
}

/// Must be the last step, because a stall holds up the rolling update that would cure it. While one
/// is in progress, nobody has to act.
pub(super) fn report(observed: &Observed, stage: Stage, plan: &mut PlanBuilder) {
    if stage == Stage::Steady
        && !plan.is_waiting()
        && let Some(gap @ Gap::Unsupported(_)) = Gap::of(observed)
    {
        plan.stall(Reason::TopicPoliciesUnsupported, gap.message());
    }
}
