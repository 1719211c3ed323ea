//! Reports the topics whose `min.insync.replicas` a move has lowered.

use dmq_api::rest::broker_health::BrokerHealth;
use dmq_api::rest::broker_health::FindingKind::MinIsr;
use dmq_metadata::{Image, PartitionState, min_isr};

use crate::wording::Wording;

/// Describes each lowering.
pub fn warnings(image: &Image) -> Vec<String> {
    let lowered = min_isr::lowered(image).into_iter();
    let warnings = lowered.filter_map(|(id, configured)| {
        Some(format!(
            "min.insync.replicas of topic {} is lowered from {configured} to {} while a partition \
             is copied",
            image.topic_by_id(id)?.name,
            image.min_insync_replicas(id)
        ))
    });
    warnings.collect()
}

/// Adds the lowerings, and the partitions that accept writes only because of one.
pub(crate) fn report(image: &Image, health: &mut BrokerHealth) {
    for message in warnings(image) {
        let warning = MinIsr.finding(message, "reassignments list");
        health.warnings.push(warning);
    }
    for topic in min_isr::unverified(image) {
        let name = &topic.name;
        let minimum = image.min_insync_replicas(topic.id);
        let summary = format!(
            "min.insync.replicas of topic {name} may have been lowered to {minimum} by a move \
             before the rebuild"
        );
        let advice = "set or unset it once no partition of the topic is moving";
        let warning = MinIsr
            .finding(summary, format!("configs get topics {name}"))
            .with_advice_after(", so ", advice);
        health.warnings.push(warning.about("topic", name));
    }
    let mut exposed = 0;
    for (id, configured) in min_isr::lowered(image) {
        let current = image.min_insync_replicas(id);
        let below = image.partitions_of(id).filter(|row| {
            let is_below = |minimum| row.is_in_state(PartitionState::UnderMinIsr, minimum);
            is_below(min_isr::intended(row, configured)) && !is_below(current)
        });
        exposed += below.count();
    }
    if exposed > 0 {
        let message =
            format!("partitions that accept writes below their configured minimum ISR: {exposed}");
        let problem = MinIsr.finding(message, "partitions list --under-replicated");
        health.problems.push(problem.critical(true));
    }
}
