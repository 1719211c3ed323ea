//! What a move job needs from the image: the partitions that it covers, and room for its plan.

use std::sync::Arc;

use crate::image::Image;
use crate::rows::ids::JobId;
use crate::rows::moves::properties::page_row;
use crate::rows::moves::spec::{Goal, GoalKind};
use crate::rows::moves::{Move, PAGE_MOVES};
use crate::rows::partition::Partition;
use crate::rows::rejection::{Rejection, RejectionCause, RejectionCode};
use crate::rows::scope::Scope;
use crate::rows::size;

/// Returns the size of the jobs' rows whose names start with `prefix`.
pub(crate) fn stored_bytes(image: &Image, prefix: &str) -> u64 {
    let rows = image.configs_in(&Scope::MoveJobs);
    let rows = rows.filter(|row| row.name.starts_with(prefix));
    rows.map(size::property).sum()
}

/// Checks that `moves` can replace a job's pending moves, so that a load does not fail halfway.
pub fn check_budget(
    image: &Image,
    id: JobId,
    moves: &[Move],
    budget: Option<u64>,
) -> Result<(), Rejection> {
    // No stored page has this number, so each one counts in full.
    let bytes = |it: &[Move]| image.growth(&[page_row(id, u32::MAX, Some(Arc::new(it.to_vec())))]);
    let added: u64 = moves.chunks(PAGE_MOVES).map(bytes).sum();
    let freed = stored_bytes(image, &format!("{id}/pending/"));
    check_growth(image, added.saturating_sub(freed), budget)
}

/// Plans may exceed the budget by a sixteenth, so that a full cluster can still drain a broker.
pub(crate) fn check_growth(
    image: &Image,
    growth: u64,
    budget: Option<u64>,
) -> Result<(), Rejection> {
    let size = image.state_bytes();
    let is_exceeded = |it: &u64| growth > 0 && size + growth > it.saturating_add(it / 16);
    let Some(budget) = budget.filter(is_exceeded) else {
        return Ok(());
    };
    let rule = format!(
        "the plan adds {growth} bytes, which would exceed the state budget of {budget} bytes; move \
         fewer topics at a time, or raise the memory limit or dmq.kraft.state-budget-bytes on \
         every voter"
    );
    let code = RejectionCode::InvalidRequest;
    Err(Rejection::new(code, "stateBytes", size, &rule).due_to(RejectionCause::StateBudget))
}

impl Goal {
    /// Whether the goal applies to the partition. A file applies only to the moves that it lists.
    pub fn covers(&self, image: &Image, partition: &Partition) -> bool {
        let topic = image.topic_by_id(partition.topic_id);
        self.kind != GoalKind::File
            && (self.brokers.is_empty() || self.brokers.iter().any(|id| partition.is_replica(*id)))
            && topic.is_some_and(|topic| !topic.is_deleted() && self.selects(topic.name.as_str()))
    }
}
