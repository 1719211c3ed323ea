//! Real processes under faults: what happens to the nodes, what clients do meanwhile, and what they saw.
//!
//! Reading order: `faults` (what may happen, a file for each) and `plan` (what does, drawn from a seed), `stage` (nodes in namespaces:
//! `network` with its `rules` and `delay`, `volume`, `databases`), `runner` (one run), `report`, `audit` (what clients saw, held
//! against the log), `program` (the whole as a program, which `contain` starts again inside of namespaces). Then `client` (clients
//! that never stop asking).

mod audit;
mod client;
mod contain;
mod databases;
mod delay;
mod faults;
mod network;
mod options;
mod plan;
mod program;
mod report;
mod rules;
mod runner;
mod shell;
mod stage;
mod volume;

pub use options::Options;
pub use program::main;
pub use report::say;
