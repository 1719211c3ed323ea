//! The `kafka` commands, which move a cluster between KRaft controllers and the quorum.

mod export;
mod import;

use std::path::Path;

use dmq_runtime::exit::{Exit, Failure};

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

fn directory_of(path: &Path) -> &Path {
    let parent = path.parent().filter(|it| !it.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

/// Fails before the slow part if `output` cannot be created, or would modify one of the sources.
fn check_output(
    output: &Path,
    sources: impl IntoIterator<Item = impl AsRef<Path>>,
) -> Result<(), Failure> {
    let usage = |reason: &str| {
        let message = format!("--output={}: {reason}", output.display());
        Failure::new(Exit::Usage, message)
    };
    if output.symlink_metadata().is_ok() {
        return Err(usage("it already exists; choose another name"));
    }
    let directory = directory_of(output).canonicalize();
    let directory = directory.map_err(|error| usage(&format!("invalid directory: {error}")))?;
    let sources = sources.into_iter();
    let mut sources = sources.filter_map(|source| source.as_ref().canonicalize().ok());
    if sources.any(|source| directory.starts_with(source)) {
        return Err(usage("it must be outside the source directories"));
    }
    Ok(())
}
