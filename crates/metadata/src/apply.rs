//! Applies log entries to the image in order. Each command is first evaluated against the current
//! image, and the resulting changes are then written to it.

mod dedup;
pub mod import;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::commands::envelope::Envelope;
use crate::commands::{Command, Context, Decision, budget, unclean_elections};
use crate::history;
use crate::history::actions::{Action, EntryActions};
use crate::image::Image;
use crate::rows::changes::{Change, Changes};
use crate::rows::ids::{
    BrokerId, FeatureLevel, LeaderEpoch, LogIndex, PARTITION_EPOCH_GAP, PartitionEpoch,
};
use crate::rows::kafka::{MalformedRow, Span};
use crate::rows::partition::Partition;
use crate::rows::rejection::Rejection;
use crate::rows::reply::{Outcome, Reply};
use crate::rules::kafka::{
    holds, lost_offsets, record_offsets, removal_offsets, repeated_credentials,
};
use crate::rules::{ceilings, deletion, gaps, quarantine};

/// The result of applying an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The response for the client.
    pub outcome: Outcome,
    /// The changes to write to the database.
    pub changes: Changes,
    /// For a deduplicated retry, the index of the original request's entry.
    pub duplicate_of: Option<LogIndex>,
    /// What it has done, at any feature level.
    pub actions: EntryActions,
}

/// What the execution of an entry has written and done so far.
#[derive(Default)]
struct Effects {
    rows: Vec<Change>,
    actions: Vec<Action>,
    /// The brokers that have lost a replica.
    losers: BTreeSet<BrokerId>,
    /// See [`Span::repeated`].
    repeated: Vec<Change>,
}

/// An error that prevents an entry from being applied. The image is unchanged, and the node must
/// not apply this entry or any later one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// The entry raises the feature level beyond what this version supports.
    #[error(
        "entry {index} requires feature level {level}, but this version only supports up to \
         {max}; upgrade this node", max = FeatureLevel::MAX
    )]
    UnknownEntry {
        index: LogIndex,
        level: FeatureLevel,
    },
    /// The entry does not directly follow the last applied entry.
    #[error("entry {index} is out of order: the last applied index is {image}")]
    OutOfOrder {
        index: LogIndex,
        /// The last applied index.
        image: LogIndex,
    },
    /// A new history would start with a row that cannot be loaded.
    #[error(transparent)]
    MalformedRow(#[from] MalformedRow),
}

/// Applies the entry at `index`, which must directly follow the last applied entry.
///
/// This is deterministic: the same image and entry produce the same outcome, changes and new image
/// on every node.
///
/// # Errors
/// See [`ApplyError`]. On error, the image is unchanged.
pub fn apply(
    image: &mut Image,
    index: LogIndex,
    envelope: &Envelope,
) -> Result<Applied, ApplyError> {
    check_known(index, envelope)?;
    advance(image, index)?;
    let log_time = image.log_time().max(envelope.log_time);
    image.set_log_time(log_time);
    let mut effects = Effects::default();
    let before = record_offsets::Before::of(image);
    let (outcome, duplicate_of) = if image.feature_level() == FeatureLevel::ZERO {
        (execute(image, envelope, &mut effects), None)
    } else {
        effects.rows = dedup::remove_expired(image);
        dedup::execute_once(image, envelope, &mut effects)
    };
    let Effects {
        mut rows,
        actions,
        losers,
        repeated,
    } = effects;
    history::record(image, envelope.wall_clock, &actions, &mut rows);
    let kafka = before.and_then(|before| {
        let is_noop = matches!(outcome, Ok(Reply::Noop(_))) && duplicate_of.is_none();
        Span::of(before, image, envelope.wall_clock, &rows, repeated, is_noop).map(Box::new)
    });
    if let Some(span) = &kafka {
        image.set_kafka_offset(span.offsets.end);
        let removals = removal_offsets::record(image, &losers, span.offsets.end);
        image.update(&removals)?;
        rows.extend(removals);
    }
    Ok(Applied {
        outcome,
        changes: Changes {
            rows,
            log_time: image.log_time(),
            feature_level: image.feature_level(),
            kafka,
        },
        duplicate_of,
        actions: EntryActions {
            index,
            time: envelope.wall_clock,
            sender: envelope.principal.clone(),
            actions,
        },
    })
}

/// Advances the index past an entry that has no command, such as the first entry of a term or a
/// membership change.
///
/// # Errors
/// Returns [`ApplyError::OutOfOrder`] if `index` is not the next index.
pub fn advance(image: &mut Image, index: LogIndex) -> Result<(), ApplyError> {
    if index != image.index().next() {
        return Err(ApplyError::OutOfOrder {
            index,
            image: image.index(),
        });
    }
    image.set_index(index);
    Ok(())
}

/// Moves the image to the start of a new log history during a forced recovery.
///
/// Epochs from the previous history must never be reused. This function raises the leader and
/// partition epochs. Broker epochs are log indexes, and the first Kafka offset is derived from one,
/// so the caller must choose a high enough `index`.
///
/// # Errors
/// Returns [`ApplyError::OutOfOrder`] if the image is already at or past `index`.
pub fn start_new_history_at(image: &mut Image, index: LogIndex) -> Result<(), ApplyError> {
    if index <= image.index() {
        return Err(ApplyError::OutOfOrder {
            index,
            image: image.index(),
        });
    }
    if image.serves_kafka() {
        let (offset, lost) = lost_offsets::start_at(image, index);
        image.update(lost.as_slice())?;
        image.update(holds::uncheck_all(image).as_slice())?;
        image.update(repeated_credentials::distrust_all(image).as_slice())?;
        image.set_kafka_offset(offset);
    }
    image.update(&image.jobs().mark_stale())?;
    image.update(&deletion::postpone_all(image))?;
    image.set_index(index);
    let raised = |row: &Arc<Partition>| Partition {
        leader_epoch: LeaderEpoch(row.leader_epoch.0.saturating_add(PARTITION_EPOCH_GAP)),
        partition_epoch: PartitionEpoch(row.partition_epoch.0.saturating_add(PARTITION_EPOCH_GAP)),
        ..Partition::clone(row)
    };
    let rows: Vec<Partition> = image.partitions().map(raised).collect();
    for row in rows {
        image.put_partition(&Arc::new(row));
    }
    Ok(())
}

/// Returns the outcome that the command would have as the next entry, without applying it
/// (`validateOnly`). Idempotency records are ignored.
pub fn preview(image: &Image, envelope: &Envelope) -> Outcome {
    decide(image, image.index().next(), envelope).map(|decision| decision.reply)
}

/// Fails if the entry sets an unsupported feature level. The node must stop at such an entry rather
/// than apply it as a rejection.
fn check_known(index: LogIndex, envelope: &Envelope) -> Result<(), ApplyError> {
    match envelope.command {
        Command::SetFeatureLevel(level) if level > FeatureLevel::MAX => {
            Err(ApplyError::UnknownEntry { index, level })
        }
        _ => Ok(()),
    }
}

/// Evaluates the command, writes its changes to the image and adds them to `effects`.
fn execute(image: &mut Image, envelope: &Envelope, effects: &mut Effects) -> Outcome {
    let mut decision = decide(image, image.index(), envelope)?;
    let tally = unclean_elections::record(image, envelope, &decision.changes);
    decision.changes.extend(tally);
    let is_adoption = matches!(envelope.command, Command::AdoptReplicas(_));
    let bounds = ceilings::follow(image, is_adoption, &decision.changes);
    decision.changes.extend(bounds);
    let closed = gaps::follow(image, &decision.changes);
    decision.changes.extend(closed);
    quarantine::mark_kept(image, &mut decision.changes);
    let losers = removal_offsets::losers(image, is_adoption, &decision.changes);
    let forgotten = removal_offsets::forget(image, &decision.changes);
    let repair = repeated_credentials::repair(image, &decision.changes);
    decision.changes.extend(forgotten);
    decision.changes.extend(repair.change);
    let actions = history::derive(image, envelope, &decision);
    // Only a bug could produce a row that does not parse. Rejecting its command keeps the snapshots
    // loadable, whereas stopping here would stop every node at the same entry.
    image.update(&decision.changes)?;
    effects.rows.extend(decision.changes);
    effects.actions = actions;
    effects.losers = losers;
    effects.repeated = repair.repeated;
    if let Some(level) = decision.feature_level {
        image.set_feature_level(level);
    }
    if let Some(offset) = decision.kafka_offset {
        image.set_kafka_offset(offset);
    }
    Ok(decision.reply)
}

/// Evaluates the command without modifying the image.
fn decide(image: &Image, index: LogIndex, envelope: &Envelope) -> Result<Decision, Rejection> {
    let command = &envelope.command;
    command.check_level(image.feature_level())?;
    command.check()?;
    let state_budget = budget::effective(image, envelope);
    let decision = command.decide(&Context {
        image,
        index,
        wall_clock: envelope.wall_clock,
        seed: envelope.seed,
        state_budget,
    })?;
    if budget::applies_to(image, command) {
        budget::check(image, &decision.changes, state_budget)?;
    }
    Ok(decision)
}
