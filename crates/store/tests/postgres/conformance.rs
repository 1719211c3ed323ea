//! Runs the conformance suite against a real PostgreSQL server, with one database per case.

use crate::server::backend;

dmq_store::conformance_tests!(
    backend(),
    ignore = "needs PostgreSQL: cargo xtask test store"
);
dmq_store::sql_conformance_tests!(
    backend(),
    ignore = "needs PostgreSQL: cargo xtask test store"
);
