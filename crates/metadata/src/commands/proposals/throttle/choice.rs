//! Decides which rate a job gets, and what its owner must know about the shared rate first.

use std::collections::BTreeSet;

use super::{Limits, foreign_among, in_use, involved, new_replicas, own_lists, withdraw};
use crate::image::Image;
use crate::rows::ids::PartitionId;
use crate::rows::moves::{Goal, Move};
use crate::rows::partition::PartitionKey;
use crate::rows::rejection::{Rejection, RejectionCode};

/// The most topics and brokers that a conflict names.
const NAMED_MAX: usize = 10;

/// What a submission asks for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Choice {
    /// The rate of earlier moves, if they have one.
    #[default]
    Inherit,
    Rate(u64),
    Unlimited,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Resolved {
    /// The job's rate, or `None` for full speed.
    pub rate: Option<u64>,
    pub note: Option<String>,
    /// A change to moves in progress, which the owner must confirm.
    pub check: Option<String>,
}

impl Choice {
    pub fn new(rate: Option<u64>, is_unlimited: bool) -> Self {
        match rate {
            Some(rate) => Self::Rate(rate),
            None if is_unlimited => Self::Unlimited,
            None => Self::Inherit,
        }
    }
}

/// Resolves the choice for a plan. `show` formats a rate.
///
/// # Errors
/// Fails if a rate is given, and a topic or broker in the plan has a user's throttle. Also fails if a
/// new job's rate would apply to existing replicas that a user has listed.
pub fn resolve(
    image: &Image,
    choice: Choice,
    goal: &Goal,
    moves: &[Move],
    show: impl Fn(u64) -> String,
) -> Result<Resolved, Rejection> {
    let mut resolved = Resolved::default();
    if goal.only_reorders() {
        return Ok(resolved);
    }
    let jobs = image.jobs();
    let resumed = jobs.unfinished().find(|job| job.spec.goal == *goal);
    let own = resumed.and_then(|job| job.spec.throttle);
    let (current, throttled) = (super::rate(image), throttled_partitions(image));
    let planned: BTreeSet<PartitionKey> = moves.iter().map(|step| step.partition).collect();
    let adopted = throttled.iter().filter(|key| {
        if let Some(job) = jobs.running(**key) {
            return job.spec.goal == *goal;
        }
        let partition = image.partition(key.0, key.1);
        planned.contains(*key) || partition.is_some_and(|row| goal.covers(image, row))
    });
    let adopted = adopted.count();
    // A job that neither copies nor takes over a move leaves the shared rate alone.
    let copies = moves.iter().any(Move::copies)
        || (image.moving_partitions())
            .any(|it| planned.contains(&it.key()) || goal.covers(image, it));
    let in_progress = |count: usize| {
        let noun = if count == 1 { "move" } else { "moves" };
        format!("{count} {noun} in progress, which another administrator may have started")
    };
    match choice {
        Choice::Inherit => {
            let lowest = jobs.unfinished().filter_map(|job| job.spec.throttle).min();
            // A submission makes its rate the shared one, which must not change unasked.
            resolved.rate = current.or(own).or(lowest);
            resolved.note = resolved.rate.filter(|_| copies).map(|rate| {
                format!(
                    "Keeping the throttle of {} that an earlier command set. Use --throttle to \
                     change it, or --no-throttle to lift it.",
                    show(rate)
                )
            });
            if own.is_none() && resolved.rate.is_some() && !withdraw(image, moves).then.is_empty() {
                let check = "the job would replace throttled replicas that another client has \
                             listed for its topics; use --no-throttle to keep them";
                resolved.check = Some(check.to_owned());
            }
        }
        Choice::Unlimited => {
            resolved.check = current.filter(|_| adopted > 0).map(|rate| {
                let (rate, moves) = (show(rate), in_progress(adopted));
                format!("--no-throttle lifts the limit of {rate} from {moves}")
            });
        }
        Choice::Rate(rate) => {
            check_conflicts(image, rate, moves, own.is_some())?;
            resolved.rate = Some(rate);
            if let Some(old) = current.filter(|old| copies && *old != rate) {
                let (old, new) = (show(old), show(rate));
                let change = format!("--throttle replaces the throttle of {old} with {new}");
                if throttled.is_empty() {
                    resolved.note = Some(format!("{change}."));
                } else {
                    let moves = in_progress(throttled.len());
                    let check = format!("{change} for {moves}; omit it to share that throttle");
                    resolved.check = Some(check);
                }
            }
        }
    }
    if let Some(rate) = resolved.rate.filter(|_| own.is_none()) {
        check_existing_replicas(image, rate, moves)?;
    }
    Ok(resolved)
}

/// Returns the moving partitions that we throttle.
fn throttled_partitions(image: &Image) -> BTreeSet<PartitionKey> {
    let keys = own_lists(image).into_iter().flat_map(|(id, lists)| {
        let pairs = in_use(image, id, &lists).into_iter().flatten();
        pairs.map(move |pair| (id, PartitionId(pair.0)))
    });
    keys.collect()
}

/// A job that `is_throttled` already shares its topics' lists, so only rates can conflict.
fn check_conflicts(
    image: &Image,
    rate: u64,
    moves: &[Move],
    is_throttled: bool,
) -> Result<(), Rejection> {
    let needed = new_replicas(image, moves);
    let topics = needed.keys().copied().filter(|_| !is_throttled);
    let names = foreign_among(image, topics, involved(&needed));
    if names.is_empty() {
        return Ok(());
    }
    let rule = format!(
        "--throttle would overwrite replication throttles that dmqctl did not set ({}). Omit it to \
         keep them, or remove *.replication.throttled.* with `configs unset`",
        abridged(names)
    );
    let code = RejectionCode::InvalidRequest;
    Err(Rejection::new(code, "throttle", rate, &rule))
}

/// A broker's rate applies to all its listed replicas, so ours would put a forgotten list into effect.
fn check_existing_replicas(image: &Image, rate: u64, moves: &[Move]) -> Result<(), Rejection> {
    let mut brokers = involved(&new_replicas(image, moves));
    brokers.retain(|id| super::rates_of(image, *id).is_some());
    let listed = Limits::all(image).filter(|it| it.lists_existing_replica(&brokers));
    let names = foreign_among(image, listed.map(|it| it.topic.id), BTreeSet::new());
    if names.is_empty() {
        return Ok(());
    }
    let rule = format!(
        "the throttle would also apply to existing replicas that another client has listed ({}), \
         and could keep them out of the ISR. Remove *.replication.throttled.replicas with `configs \
         unset`, or use --no-throttle",
        abridged(names)
    );
    let code = RejectionCode::InvalidRequest;
    Err(Rejection::new(code, "throttle", rate, &rule))
}

fn abridged(mut names: Vec<String>) -> String {
    if names.len() > NAMED_MAX {
        let more = names.split_off(NAMED_MAX).len();
        names.push(format!("and {more} more"));
    }
    names.join(", ")
}
