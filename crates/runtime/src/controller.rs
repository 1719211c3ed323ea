//! Controller-only tasks: leader balancing, member registration, Kafka's voters and broker configs,
//! unclean elections, quarantines, move jobs, no-op entries and quotas.

pub mod balancer;
pub mod broker_configs;
pub mod jobs;
pub mod kafka;
pub mod longest_log;
pub mod noop_writer;
pub mod quarantine;
pub mod quota;
pub mod registration;
