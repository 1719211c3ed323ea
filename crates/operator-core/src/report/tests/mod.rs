//! Tests for the status and events.

mod always;
mod conditions;
mod events;
mod fixture;
mod members;
mod upgrades;
