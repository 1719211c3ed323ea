//! What is measured at a time, and the names of it.

use dmq_xtask::bench::{Side, Workload};

/// One cell of the tables. They are in the order of these fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cell {
    pub(crate) workload: Workload,
    pub(crate) clients: u16,
    pub(crate) side: Side,
}

/// What the clients of both systems do.
pub(crate) fn title(workload: Workload) -> &'static str {
    match workload {
        Workload::Update => "Update a partition (etcd: overwrite a key)",
        Workload::Create => "Create a topic (etcd: put a new key)",
        Workload::Read => "Read a partition, linearizable (etcd: a key)",
    }
}

/// The name of a request.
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
