//! Tests of the status and of the Events.

mod always;
mod conditions;
mod events;
mod fixture;
mod members;
mod upgrades;
