//! Reports the topics whose `min.insync.replicas` a move has lowered.

use dmq_api::rest::broker_health::{BrokerHealth, BrokerProblem};
use dmq_metadata::{Image, PartitionState, min_isr};

pub(super) fn warnings(image: &Image) -> Vec<String> {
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
pub(super) fn report(image: &Image, health: &mut BrokerHealth) {
    for message in warnings(image) {
        let warning = BrokerProblem::new(message, "reassignments list");
        health.warnings.push(warning);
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
        let mut problem = BrokerProblem::new(message, "partitions list --under-replicated");
        problem.is_critical = true;
        health.problems.push(problem);
    }
}
