//! Parses user-supplied log filters. A misspelt level is rejected, because the logging library
//! would treat it as a module name and drop all other output, including errors.

/// Describes a valid filter, for error messages.
pub const RULE: &str =
    "off, error, warn, info, debug, trace, or a list such as info,dmq_raft=debug";

/// Modules that a node's filter may list without a level: our crates and the dependencies that log.
pub const NODE_MODULES: [&str; 20] = [
    "dmq_api",
    "dmq_log",
    "dmq_metadata",
    "dmq_node",
    "dmq_raft",
    "dmq_replica",
    "dmq_rest",
    "dmq_runtime",
    "dmq_store",
    "axum",
    "h2",
    "hyper",
    "hyper_util",
    "mio",
    "reqwest",
    "rustls",
    "sqlx",
    "tokio",
    "tonic",
    "tower",
];

const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

/// Normalises a filter for the logging library, or returns `None` if it is invalid. Unlisted
/// modules default to `info`, so a misspelt module name silences nothing. Only `known` modules may
/// be listed without a level.
pub fn parse(text: &str, known: &[&str]) -> Option<String> {
    let parts = text
        .split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty())
        .map(|part| directive(part, known))
        .collect::<Option<Vec<_>>>()?;
    let names_all = parts.iter().any(|part| LEVELS.contains(&part.as_str()));
    if parts.is_empty() {
        return None;
    }
    let others = if names_all { "" } else { "info," };
    Some(format!("{others}{}", parts.join(",")))
}

fn directive(part: &str, known: &[&str]) -> Option<String> {
    if let Some(level) = level(part) {
        return Some(level.to_owned());
    }
    match part.rsplit_once('=') {
        Some((module, of_module)) if !of_module.contains(['}', ']']) => {
            Some(format!("{}={}", module.trim(), level(of_module)?))
        }
        _ => {
            let module = part.split([':', '[']).next().unwrap_or_default();
            (module.is_empty() || known.contains(&module)).then(|| part.to_owned())
        }
    }
}

/// Parses a level by number or by case-insensitive name. `warning` is an alias for `warn`.
fn level(name: &str) -> Option<&'static str> {
    let name = name.trim().to_lowercase();
    let name = if name == "warning" { "warn" } else { &name };
    let number = name.parse::<usize>().ok();
    let named = LEVELS.into_iter().find(|level| *level == name);
    named.or_else(|| LEVELS.get(number?).copied())
}
