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
    let filter = EnvFilter::try_new(with_server_crates(&config.level))
        .unwrap_or_else(|_| EnvFilter::new("info"));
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

/// The target `dmq_node` stands for the whole server, so its directive also applies to the
/// runtime and the REST API. The copies come first, so that a directive for such a crate wins.
fn with_server_crates(filter: &str) -> String {
    let levels = filter
        .split(',')
        .filter_map(|directive| directive.strip_prefix("dmq_node"))
        .filter(|level| !level.starts_with("::"));
    let copies =
        levels.flat_map(|level| ["dmq_runtime", "dmq_rest"].map(|name| format!("{name}{level}")));
    let directives: Vec<String> = copies.chain([filter.to_owned()]).collect();
    directives.join(",")
}

#[cfg(test)]
mod tests {
    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    use super::*;

    #[test]
    fn filter_for_dmq_node_covers_the_whole_server() {
        let targets = [
            "dmq_node::kafka",
            "dmq_rest::auth",
            "dmq_runtime::peer::outbound",
            "dmq_runtime::threads::audit_log",
        ];
        for (filter, expected) in [
            ("info", [false; 4]),
            ("info,dmq_node=debug", [true; 4]),
            ("info,dmq_node", [true; 4]),
            ("info,dmq_node::kafka=debug", [true, false, false, false]),
            ("dmq_rest=info,dmq_node=debug", [true, false, true, true]),
        ] {
            let parsed: Targets = with_server_crates(filter).parse().unwrap();
            let found = targets.map(|target| parsed.would_enable(target, &Level::DEBUG));
            assert_eq!(found, expected, "{filter}");
        }
    }
}
