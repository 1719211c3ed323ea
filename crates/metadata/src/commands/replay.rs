//! What old entries and rows need from below feature level 10. None of it may ever change.
//!
//! Data from below level 8 has its undo records in other forms. The controller converts them, and
//! `apply` recognises the marks.
//!
//! - A lowering is a config of the user `lowered-min-isr:TOPIC_ID:PREVIOUS`.
//! - Our list of throttled replicas ends with a pair for a partition that cannot exist, whose broker
//!   is a checksum of the other pairs.
//! - Our follower rate is one byte per second above the leader rate.

use super::proposals::throttle::Pairs;
use super::proposals::undo::edit;
use super::{AlterConfigs, ConfigResource, Operation};
use crate::image::Image;
use crate::rows::dedup::{DEDUP_ENTRIES_MAX, DEDUP_OPERATIONS_MAX, RecordTotals};
use crate::rows::names::Principal;
use crate::rows::property::Property;
use crate::rows::scope::Scope;
use crate::rows::undo::Lowering;

const PREFIX: &str = "lowered-min-isr:";
/// The only config that a user has. It holds the lowered value.
const CONFIG: &str = "controller_mutation_rate";

impl Lowering {
    /// Returns the lowering that a user's config stands for, if any.
    pub fn of(row: &Property) -> Option<Self> {
        let Scope::User(Some(user)) = &row.scope else {
            return None;
        };
        let (topic, previous) = user.as_str().strip_prefix(PREFIX)?.split_once(':')?;
        let lowering = Self::parse(topic, previous, &row.value)?;
        (scope(lowering)? == row.scope).then_some(lowering)
    }
}

pub(crate) fn lowerings(image: &Image) -> impl Iterator<Item = Lowering> {
    image.configs_of_users(PREFIX).filter_map(Lowering::of)
}

/// Deletes the row of a lowering.
pub(crate) fn delete(lowering: Lowering) -> Option<Operation> {
    Some(Operation::AlterConfigs(AlterConfigs {
        resource: ConfigResource::Scope(scope(lowering)?),
        edits: vec![edit(CONFIG, None::<u32>)],
    }))
}

fn scope(lowering: Lowering) -> Option<Scope> {
    let user = format!("{PREFIX}{}:{}", lowering.topic, lowering.previous_text());
    Some(Scope::User(Some(Principal::parse(&user).ok()?)))
}

/// Brokers parse both halves of a pair as a Java `int`, and this is the largest one.
pub(crate) const MARKER: u32 = 0x7fff_ffff;

/// Returns the pair that marks a list.
pub(crate) fn mark(pairs: &Pairs) -> (u32, u32) {
    let numbers = pairs.iter().flat_map(|&(partition, id)| [partition, id]);
    let checksum = numbers.fold(17_u32, |sum, number| {
        sum.wrapping_mul(0x0100_0193).wrapping_add(number)
    });
    (MARKER, checksum & MARKER)
}

pub(crate) fn is_marked([leader, follower]: [Option<u64>; 2]) -> bool {
    leader.is_some_and(|rate| follower == Some(rate.saturating_add(1)))
}

/// Describes the limit on idempotency records that a write would exceed below level 6, where all
/// accounts share the limits.
pub(super) fn exceeded_shared_limit(all: RecordTotals, has_operations: bool) -> Option<String> {
    let (max, what) = if all.count >= DEDUP_ENTRIES_MAX {
        (DEDUP_ENTRIES_MAX, "idempotency keys")
    } else if has_operations && all.operations >= DEDUP_OPERATIONS_MAX {
        (DEDUP_OPERATIONS_MAX, "idempotent batch operations")
    } else {
        return None;
    };
    Some(format!(
        "the cluster has reached its limit of {max} {what} per 5 minutes"
    ))
}
