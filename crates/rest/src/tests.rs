//! REST API tests. They run against a fake member with a real image and injectable errors.

mod accounts;
mod auth;
mod budget;
mod change_fanout;
mod change_history;
mod changes;
mod connections;
mod controller;
mod controller_port;
mod errors;
mod events;
mod eviction;
mod fake;
mod golden;
mod kafka_controller;
mod kafka_state;
mod key_limits;
mod members;
mod openapi;
mod plans;
mod probes;
mod registration;
mod snapshots;
mod summary;
mod tls;
mod topic_ids;
