//! Runs real `dmq-metadata` processes locally. Tests can start, kill, pause and partition them, and
//! call their REST API.
//!
//! Reading order: [`Quorum`] (three or five nodes), [`Node`] (a single node), [`Rest`] (the REST
//! client), [`Links`] (the network between nodes), [`Postgres`] (a private database server),
//! [`wait_until`] (used for all waiting).

mod cgroup;
mod crash_points;
mod doc_blocks;
mod final_check;
mod limits;
mod links;
mod members;
mod node;
mod options;
mod ports;
mod postgres;
mod process;
mod purge;
mod quorum;
mod sample_data;
pub mod stores;
mod workload;

pub use crate::rest::{ADMIN_TOKEN, HttpResponse, Rest, retry_until};
pub use crate::wait::{WAIT_TIMEOUT, poll_until, wait_until};
pub use cgroup::MemoryCgroup;
pub use crash_points::{CRASH_POINTS, CrashPhase, CrashPoint, OnError, chosen_crash_points};
pub use doc_blocks::{CodeBlock, code_blocks, page_blocks};
pub use final_check::{
    check_exactly_once, check_exactly_once_before_recovery, check_rows, finish_and_check,
};
pub use limits::raise_open_files;
pub use links::Links;
pub use node::{Node, Placement, server_binary};
pub use options::QuorumOptions;
pub use ports::{free_port, free_ports, free_ports_in_a_row};
pub use postgres::Postgres;
pub use process::Process;
pub use quorum::Quorum;
pub use sample_data::{READER_TOKEN, reader_account};
pub use workload::{Load, report_in_sync, start_fake_brokers};
