//! Runs the four `replica` components on threads with bounded queues, and connects them to the rest
//! of the process. This module is wiring only.
//!
//! | Thread           | Runs            | Queue bound                                     |
//! |------------------|-----------------|-------------------------------------------------|
//! | `driver`         | `Driver`        | 2 × `DRIVER_QUEUE_MAX` + `PEER_QUEUE_MAX`       |
//! | `log-writer`     | `LogWriter`     | The Raft core's limit on uncommitted bytes      |
//! | `applier`        | `Applier`       | The Raft core's limit on uncommitted bytes      |
//! | `applier-deputy` | `Applier`       | Shares the applier's queue                      |
//! | `audit-log`      | Audit logging   | 16,384 events; any more are dropped and counted |
//! | `snapshots`      | Snapshot writes | One, because the driver requests one at a time  |
//! | A blocking task  | `ProjectorFeed` | The feed's own memory limit                     |
//!
//! Messages from the other components bypass the bound of the driver's queue. The deputy applies
//! entries only while the applier thread is blocked writing the commit hint.

mod applier;
mod audit_log;
mod commit_hint;
mod commit_times;
mod driver;
mod group;
mod log_writer;
mod outputs;
mod snapshots;

use std::time::Duration;

pub use applier::{ApplierPorts, HashRing, spawn as spawn_applier};
pub use audit_log::AuditLog;
pub use driver::LastProgress;
pub use driver::{DriverPorts, spawn as spawn_driver};
pub use group::{ExitCause, Threads};
pub use log_writer::spawn as spawn_log_writer;
pub use outputs::OutputPorts;
pub use snapshots::{SnapshotWork, spawn as spawn_snapshots};

/// Maximum number of inputs per driver turn. This is about 1 ms of work, which bounds how long a
/// turn can delay a heartbeat.
pub const TURN_INPUTS_MAX: usize = 1_024;
/// One turn catches up on at most the election timeout divided by this value. A process that was
/// paused must get to read its inbox before concluding that the leader is gone.
pub const CATCH_UP_TICKS_DIVISOR: u32 = 2;
/// `/livez` fails if the driver or the log writer makes no progress for this long.
pub const STUCK_AFTER: Duration = Duration::from_secs(30);
