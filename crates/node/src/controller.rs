//! Work that only the controller does: leader balancing, member registration, no-op entries, quotas.

pub(crate) mod balancer;
pub(crate) mod noop_writer;
pub(crate) mod quota;
pub(crate) mod registration;
