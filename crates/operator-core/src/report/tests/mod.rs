//! Tests for the status and events.

mod conditions;
mod events;
mod fixture;
mod members;
mod properties;
mod upgrades;
