//! Chaos testing. Injects faults into real node processes under load and checks what the clients
//! observed.
//!
//! Reading order:
//!
//! - `faults` defines the faults, and `plan` schedules them from a seed.
//! - `environment` sets up the nodes, using `network` (with `rules` and `delay`), `volume` and
//!   `databases`.
//! - `runner` executes the plan, and `report` summarises the run.
//! - `audit` checks the client history against the log.
//! - `main` is the entry point, which `namespaces` re-executes in new namespaces.
//! - `client` generates the load.

mod audit;
mod client;
mod databases;
mod delay;
mod environment;
mod faults;
mod main;
pub mod namespaces;
mod network;
mod options;
mod plan;
mod report;
mod rules;
mod runner;
pub(crate) mod shell;
mod volume;

pub use main::main;
pub use network::{Cut, Network};
pub use options::Options;
pub use report::print_line;
