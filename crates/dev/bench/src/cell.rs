//! The benchmark matrix and the labels used in its result tables.

use dmq_xtask::bench::{Side, Workload};

/// One combination of workload, client count and system. Results are sorted in field order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cell {
    pub(crate) workload: Workload,
    pub(crate) clients: u16,
    pub(crate) side: Side,
}

/// Returns the table title, which describes the workload for both DMQ and etcd.
pub(crate) fn title(workload: Workload) -> &'static str {
    match workload {
        Workload::Update => "Update a partition (etcd: overwrite a key)",
        Workload::Create => "Create a topic (etcd: put a new key)",
        Workload::Read => "Read a partition, linearizable (etcd: a key)",
    }
}

/// Returns the name of the workload's request, as used in column headers.
pub(crate) fn request(workload: Workload) -> &'static str {
    match workload {
        Workload::Update => "update",
        Workload::Create => "create",
        Workload::Read => "read",
    }
}

pub(crate) fn system(side: Side) -> &'static str {
    match side {
        Side::Etcd => "etcd",
        Side::Default => "DMQ, defaults",
        Side::Applied => "DMQ, ack applied",
        Side::Tls => "DMQ, TLS",
        Side::Postgres => "DMQ, PostgreSQL",
        Side::PostgresApplied => "DMQ, PostgreSQL, ack applied",
    }
}
