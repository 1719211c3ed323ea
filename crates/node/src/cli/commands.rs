//! One-shot commands: offline operations on a data directory, backups and token generation.

mod backup;
mod dump;
mod format;
mod kafka;
mod recover;
mod restore;
mod token;

use std::io::Write;

use dmq_log::Identity;
use dmq_runtime::exit::Failure;

pub use backup::backup;
pub use dump::{dump_log, dump_snapshot, verify_log};
pub use format::format;
pub use kafka::{KafkaCommand, kafka};
pub use recover::recover;
pub use restore::restore;
pub use token::token;

/// Prints the next steps after starting a new incarnation with a single member.
fn print_next_steps(identity: &Identity) -> Result<(), Failure> {
    print(format_args!(
        "next: start this node with `dmq-metadata serve`, then format the other nodes with \
         `--join --replace` (or empty ones with --incarnation={}) and add them as voters",
        identity.incarnation
    ))
}

/// Explains why Kafka brokers may wait after a recovery or restore.
fn print_kafka_guard() -> Result<(), Failure> {
    print(
        "  a Kafka broker that has read newer metadata than this state is held, because it would \
         lose records. If `dmqctl kafka status` lists any, do not confirm the recovery, but stop \
         the quorum and run `dmq-metadata kafka rebuild` on the brokers' metadata directories",
    )
}

/// Writes a line to stdout. A closed pipe (`| head`) ends the command without an error.
pub(crate) fn print(line: impl std::fmt::Display) -> Result<(), Failure> {
    writeln!(std::io::stdout().lock(), "{line}").map_err(|error| match error.kind() {
        std::io::ErrorKind::BrokenPipe => Failure::quiet(),
        _ => Failure::failed(error),
    })
}
