//! The commands that end by themselves: offline work on a data directory, backups, and printing the OpenAPI document.

mod backup;
mod dump;
mod format;
mod recover;
mod restore;
mod token;

use std::io::Write;

pub use backup::backup;
pub use dump::{dump_log, dump_snapshot, verify_log};
pub use format::{format, format_directory};
pub use recover::recover;
pub use restore::restore;
pub use token::token;

use dmq_log::Identity;

use crate::exit::Failure;

/// What comes after a new history has begun with one member.
fn tell_next(identity: &Identity) -> Result<(), Failure> {
    print(format_args!(
        "next: `dmq-metadata serve` leads alone; format the other nodes' empty directories with \
         --incarnation={} and add them as voters",
        identity.incarnation
    ))
}

/// Writes a line to standard output. A reader that went away (`| head`) ends the command quietly.
pub(crate) fn print(line: impl std::fmt::Display) -> Result<(), Failure> {
    writeln!(std::io::stdout().lock(), "{line}").map_err(|error| match error.kind() {
        std::io::ErrorKind::BrokenPipe => Failure::quiet(),
        _ => Failure::failed(error),
    })
}
