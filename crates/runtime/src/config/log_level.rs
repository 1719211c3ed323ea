//! Validation of the `log.level` filter.

use dmq_settings::log_filter::{self, NODE_MODULES};
use tracing_subscriber::filter::EnvFilter;

/// Normalises a filter to `EnvFilter` syntax. Returns `None` if it is invalid.
pub(super) fn filter(text: &str) -> Option<String> {
    let filter = log_filter::parse(text, &NODE_MODULES)?;
    filter.parse::<EnvFilter>().ok().map(|_| filter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_case_insensitive_and_have_aliases() {
        for (given, expected) in [
            ("info", "info"),
            ("WARNING", "warn"),
            ("Warning", "warn"),
            ("WARN", "warn"),
            (" Debug ", "debug"),
            ("off", "off"),
            ("3", "info"),
            ("info,dmq_raft=debug", "info,dmq_raft=debug"),
            ("INFO, dmq_raft = WARNING", "info,dmq_raft=warn"),
            ("info,[request{id=1}]=debug", "info,[request{id=1}]=debug"),
        ] {
            assert_eq!(filter(given).as_deref(), Some(expected), "{given}");
        }
    }

    #[test]
    fn module_filter_does_not_silence_other_modules() {
        for (given, expected) in [
            ("dmq_raft=debug", "info,dmq_raft=debug"),
            ("dmq_raft", "info,dmq_raft"),
            ("sqlx::query", "info,sqlx::query"),
        ] {
            assert_eq!(filter(given).as_deref(), Some(expected), "{given}");
        }
    }

    #[test]
    fn unknown_levels_and_modules_are_rejected() {
        for given in [
            "verbose",
            "fatal",
            "info,verbose",
            "dmq_raft=verbose",
            "dmq_raft=",
            "warn ing",
            "",
            ",",
            "dqm_raft",
        ] {
            assert_eq!(filter(given), None, "{given}");
        }
    }
}
