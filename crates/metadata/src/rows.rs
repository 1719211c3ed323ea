//! The rows that the state consists of, the changes to them, and their encoding and hashes.
//!
//! Start with `ids` and `names`. `row` lists the kinds of rows. Kafka's state, move jobs, undo
//! records and all configs but those of topics are stored as a `property`.

pub(crate) mod broker;
pub(crate) mod ceilings;
pub(crate) mod changes;
pub(crate) mod config;
pub(crate) mod controller;
pub(crate) mod dedup;
pub(crate) mod departures;
pub(crate) mod directories;
pub mod encoding;
pub(crate) mod events;
pub(crate) mod group;
pub(crate) mod hash;
pub(crate) mod health;
pub(crate) mod ids;
pub(crate) mod kafka;
pub mod log_dirs;
pub(crate) mod log_ends;
pub(crate) mod moves;
pub(crate) mod names;
pub(crate) mod partition;
pub(crate) mod policy;
pub(crate) mod property;
pub(crate) mod quarantine;
pub(crate) mod rejection;
pub(crate) mod reply;
pub(crate) mod row;
pub(crate) mod scope;
pub(crate) mod size;
pub(crate) mod topic;
pub(crate) mod undo;
pub(crate) mod wire;
