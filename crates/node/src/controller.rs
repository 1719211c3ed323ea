//! Controller-only tasks: leader balancing, member registration, Kafka's voters and broker configs,
//! lowered ISR minimums, no-op entries and quotas.

pub(crate) mod balancer;
pub(crate) mod broker_configs;
pub(crate) mod kafka;
pub(crate) mod min_isr;
pub(crate) mod noop_writer;
pub(crate) mod quota;
pub(crate) mod registration;
