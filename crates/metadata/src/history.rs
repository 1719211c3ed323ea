//! The event history: what was changed, when and by whom. See `docs/development/events.md`.
//!
//! `actions` finds what an entry does, at every feature level. From level 9, `record` stores each
//! action as an event. A level freezes everything about an event but its `message`. `audit` words
//! the actions for a node's log.

pub(crate) mod actions;
pub mod audit;
mod frozen;
mod lookup;
mod message;
mod record;
mod replay;
#[cfg(test)]
mod tests;

pub(crate) use self::actions::derive;
pub(crate) use self::record::{record, record_rebuild};
