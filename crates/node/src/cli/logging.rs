//! Sets up `tracing` to write human-readable or JSON lines to stderr.

use std::io::IsTerminal;

use dmq_runtime::config::{self, Ignored, LogConfig, LogFormat, Sources};
use tracing_subscriber::EnvFilter;

/// Warns about environment variables that look like node settings but match none.
pub fn warn_ignored_variables(sources: &Sources) {
    for Ignored { name, intended } in config::ignored_variables(sources) {
        let hint = intended.map_or_else(String::new, |intended| {
            format!("; did you mean {intended}?")
        });
        tracing::warn!(
            "environment variable {name} has no effect: it does not match any setting{hint}"
        );
    }
}

/// Installs the global subscriber. Later calls have no effect.
pub fn install(config: &LogConfig) {
    let filter = EnvFilter::try_new(&config.level).unwrap_or_else(|_| EnvFilter::new("info"));
    let lines = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        .with_ansi(std::io::stderr().is_terminal())
        // If the terminal was closed, reporting a write error to it would fail too.
        .log_internal_errors(false);
    let installed = match config.format {
        LogFormat::Human => lines.with_target(false).try_init(),
        LogFormat::Json => lines.json().flatten_event(true).try_init(),
    };
    drop(installed);
}
