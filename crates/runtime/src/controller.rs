//! Controller-only tasks: leader balancing, member registration, Kafka's voters and broker configs,
//! lowered ISR minimums, no-op entries and quotas.

pub mod balancer;
pub mod broker_configs;
pub mod kafka;
pub mod min_isr;
pub mod noop_writer;
pub mod quota;
pub mod registration;
