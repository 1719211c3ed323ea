//! Reports why the controller does not delete a `DmqTopic`'s topic.

use dmq_api::problem::Problem;
use dmq_crd::DmqTopic;

use crate::entities::{Verdict, reason};

/// Returns the verdict on a deletion that the controller rejects as a `POLICY_VIOLATION`.
pub fn protected(violation: &Problem) -> Verdict {
    let message = format!(
        "{}: {}. To keep the topic and remove only this resource, set spec.deletionPolicy to \
         Retain. Otherwise the topic is deleted as soon as the policy allows it",
        violation.code, violation.detail
    );
    Verdict::stalled(reason::PROTECTED, message)
}

/// Returns that verdict if the status has it.
pub fn reported_protection(resource: &DmqTopic) -> Option<Verdict> {
    let mut conditions = resource.status.as_ref()?.readiness.conditions.iter();
    let stored = conditions.find(|condition| condition.reason == reason::PROTECTED)?;
    Some(Verdict::stalled(reason::PROTECTED, stored.message.clone()))
}
