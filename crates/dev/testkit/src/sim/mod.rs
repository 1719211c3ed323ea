//! The whole-node simulator. It runs real members on simulated disks, network and time, and injects
//! faults. The seed determines the entire run.
//!
//! The code under test is `replica` with the real `log` and `metadata`, `controller`, and the restart
//! matrix in `store`. Everything else is simulated:
//!
//! - Threads: each component processes its queue at a random time.
//! - Disks: unsynced writes are lost, torn or kept.
//! - The network: messages are dropped, duplicated or delayed, and links are cut in either
//!   direction.
//! - The database and the clients.
//!
//! A run has two phases. The first checks safety while faults are injected. In the second, the
//! faults stop and the quorum must converge and serve requests.
//!
//! | Modules | Contents |
//! |---|---|
//! | `world`, `time` | The event loop and simulated time |
//! | `node`, `scheduler`, `store`, `transfer` | A process, its components, projector and snapshots |
//! | `client`, `requests`, `initialize`, `admin` | Clients, administrators and their requests |
//! | `members` | Configurations, and which disks the quorum can lose |
//! | `plan`, `messages`, `network`, `faults`, `disk_faults`, `bit_rot` | Fault injection |
//! | `controller`, `runner` | The drivers of the controller's decisions and of its job scheduler |
//! | `moves` | Move jobs and their invariants |
//! | `brokers`, `sickness`, `quarantine` | Model brokers, their faults, and the invariants of quarantines |
//! | `starvation` | Runs with slow but healthy members |
//! | `history`, `checks`, `corruption`, `kafka` | Invariants |
//! | `report`, `trace`, `shrink` | Results, traces and shrinking |

mod admin;
mod bit_rot;
mod brokers;
mod checks;
mod client;
mod controller;
mod corruption;
mod crashes;
mod disk_faults;
mod faults;
mod history;
mod hold;
mod initialize;
mod kafka;
mod members;
mod messages;
mod moves;
mod network;
mod node;
mod overlaps;
mod params;
mod plan;
mod quarantine;
mod report;
mod requests;
mod responses;
mod runner;
mod scheduler;
mod shrink;
mod sickness;
mod starvation;
mod store;
mod time;
mod trace;
mod transfer;
mod world;

pub use corruption::{CorruptionTarget, Findings, run_corrupted};
pub use params::{Pace, Params, SECOND};
pub use report::{Failure, Faults, Report};
pub use shrink::{Cuts, shrink};

use world::World;

/// Runs the simulation for one seed.
pub fn run(seed: u64) -> Result<Report, Failure> {
    run_with(Params::from_seed(seed))
}

/// Runs the simulation with explicit parameters.
pub fn run_with(params: Params) -> Result<Report, Failure> {
    let original = params.clone();
    let mut world = World::new(params).map_err(|violation| Failure::early(&original, violation))?;
    match world.run_to_end() {
        Ok(()) => Ok(world.report()),
        Err(violation) => Err(Failure::late(&original, violation, &world)),
    }
}
