//! Controller-only tasks: leader balancing, member registration, Kafka's voters and broker configs,
//! unclean elections, lowered ISR minimums, no-op entries and quotas.

pub mod balancer;
pub mod broker_configs;
pub mod kafka;
pub mod longest_log;
pub mod min_isr;
pub mod noop_writer;
pub mod quota;
pub mod registration;
