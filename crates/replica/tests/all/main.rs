//! Tests of complete members on simulated disks, clocks and networks. They share one binary, so
//! that the members are only compiled once.
#![allow(clippy::unwrap_used, clippy::panic, reason = "tests")]

mod admission;
mod backup;
mod bootstrap;
mod budget;
mod controller;
mod crashes;
mod disk;
mod first_broker;
mod floor;
mod heartbeats;
mod hold;
mod kafka_sessions;
mod lifecycle;
mod membership;
mod new_voters;
mod outage;
mod pacing;
mod recovery;
mod registration;
mod removal;
mod requests;
mod restore_all;
mod runtime;
mod saved_commit;
mod service;
mod split_brain;
