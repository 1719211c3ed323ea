//! Sets up `tracing` for a process: human or JSON lines on standard error.

use std::io::IsTerminal;

use tracing_subscriber::EnvFilter;

use crate::config::{self, Ignored, LogConfig, LogFormat, Sources};

/// Names the environment variables that look like settings of a node and are none.
pub fn tell_ignored(sources: &Sources) {
    for Ignored { name, meant } in config::ignored_variables(sources) {
        let hint = meant.map_or_else(String::new, |meant| format!("; did you mean {meant}?"));
        tracing::warn!(
            "the environment variable {name} has no effect: there is no such setting{hint}"
        );
    }
}

/// Installs the subscriber of the process. A second call changes nothing.
pub fn install(config: &LogConfig) {
    let filter = EnvFilter::try_new(&config.level).unwrap_or_else(|_| EnvFilter::new("info"));
    let lines = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        .with_ansi(std::io::stderr().is_terminal())
        // A terminal that was closed takes no lines, and no complaints about that either.
        .log_internal_errors(false);
    let installed = match config.format {
        LogFormat::Human => lines.with_target(false).try_init(),
        LogFormat::Json => lines.json().flatten_event(true).try_init(),
    };
    drop(installed);
}
