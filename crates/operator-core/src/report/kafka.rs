//! The `BrokersServed` condition, which reports whether the controller holds Kafka brokers.

use dmq_crd::{Reason, condition};

use super::condition_rules::Verdict;
use crate::observed::{CreateOnce, Observed};

/// Evaluates the condition, or returns `None` if the quorum does not serve Kafka. Every message has
/// the incarnation, because a restore needs it when no member can tell it any more.
pub(super) fn verdict(observed: &Observed) -> Option<Verdict> {
    let cluster = &observed.cluster;
    let (Some(_), CreateOnce::Set(identity)) = (&cluster.spec.kafka, &observed.identity) else {
        return None;
    };
    let type_ = condition::BROKERS_SERVED;
    let incarnation = format!(
        "The incarnation, which a restore needs as lastIncarnation, is {}.",
        identity.incarnation
    );
    let Some(holds_brokers) = observed.holds_brokers() else {
        let message = format!("No controller has responded. {incarnation}");
        return Some(Verdict::new(type_, "Unknown", Reason::Unknown, &message));
    };
    if !holds_brokers {
        let message = format!("No Kafka broker is held. {incarnation}");
        return Some(Verdict::healthy(type_, &message));
    }
    let flags = format!("-n {} -q {}", cluster.in_namespace(), cluster.instance());
    let message = format!(
        "Kafka brokers get no metadata, because they have seen changes that this quorum lacks. \
         List them with `kubectl dmq kafka status {flags}`. Unless that advises confirming, keep \
         those changes and every record with `kubectl dmq kafka rebuild {flags}`. {incarnation}"
    );
    let reason = Reason::from(condition::BROKERS_HELD_REASON);
    Some(Verdict::new(type_, "False", reason, &message))
}
