//! The REST API, invalid input and invalid configuration.

mod bad_configuration;
mod bad_input;
mod kafka_export;
mod large_bodies;
mod offline_commands;
mod operator_configuration;
mod quarantine;
mod topic_deletion;
