//! The `kafka` commands, which move a cluster between KRaft controllers and the quorum.

mod export;
mod import;

use crate::exit::Failure;

#[derive(Clone, Debug, clap::Subcommand)]
pub enum KafkaCommand {
    /// Convert the metadata directory of a stopped KRaft controller to a backup for `restore`
    Import(import::ImportArgs),
    /// Write metadata directories that KRaft controllers start from
    Export(export::ExportArgs),
}

pub fn kafka(command: &KafkaCommand) -> Result<(), Failure> {
    match command {
        KafkaCommand::Import(args) => import::import(args),
        KafkaCommand::Export(args) => export::export(args),
    }
}
