//! The rules of a cluster that serves Kafka brokers, and the changes that keep its state up to date.

pub(crate) mod broker_min_isr;
pub(crate) mod configs;
pub(crate) mod holds;
pub(crate) mod lost_offsets;
pub(crate) mod record_offsets;
mod registration;
pub(crate) mod removal_offsets;
pub(crate) mod repeated_credentials;
pub(crate) mod served;
pub(crate) mod voters;
