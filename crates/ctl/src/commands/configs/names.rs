//! Matches a config name, as a user typed it, against the configs that a resource has.

use dmq_api::rest::configs::ConfigResponse;

/// No config has a longer name.
const NAME_LENGTH_MAX: usize = 255;
/// A shorter text is part of too many names to suggest one of them.
const PART_LENGTH_MIN: usize = 5;

/// Finds a config by name, ignoring letter case and separators.
pub(super) fn find<'a>(known: &'a [ConfigResponse], key: &str) -> Option<&'a ConfigResponse> {
    let wanted = letters(key);
    let exact = known.iter().find(|config| config.name == key.trim());
    exact.or_else(|| known.iter().find(|config| letters(&config.name) == wanted))
}

/// Whether `key` names a known config, or overrides one for a listener.
pub(super) fn is_known(known: &[ConfigResponse], key: &str) -> bool {
    let (_, base) = split_listener(key);
    find(known, key).is_some() || known.iter().any(|config| config.name == base)
}

/// Returns the name that was probably meant. Besides typing errors, it recognises most mix-ups of
/// topic and broker names, such as `retention.ms` for `log.retention.ms`.
pub(super) fn suggest(known: &[ConfigResponse], key: &str) -> Option<String> {
    if key.len() > NAME_LENGTH_MAX {
        return None;
    }
    let (prefix, base) = split_listener(key);
    let (given, given_words) = (letters(base), words(base));
    let distance = |name: &str| {
        if words(name) == given_words || base.strip_prefix("log.") == Some(name) {
            return Some(0);
        }
        let name = letters(name);
        let edits = strsim::osa_distance(&name, &given);
        let shorter = name.len().min(given.len());
        // A small part of a much longer name is a coincidence.
        let is_part = shorter >= PART_LENGTH_MIN
            && edits <= 3 * shorter
            && (name.contains(&given) || given.contains(&name));
        (is_part || edits <= (given.len() / 4).clamp(1, 3)).then_some(edits)
    };
    let candidates = known
        .iter()
        .filter_map(|config| Some((distance(&config.name)?, &config.name)));
    let (_, nearest) = candidates.min()?;
    Some(format!("{prefix}{nearest}")).filter(|name| name != key)
}

/// Splits off `listener.name.LISTENER.`, if the name starts with it.
fn split_listener(key: &str) -> (&str, &str) {
    let rest = key.strip_prefix("listener.name.");
    let listener_and_base = rest.and_then(|rest| rest.split_once('.'));
    let base = listener_and_base.map_or(key, |(_, base)| base);
    key.split_at(key.len() - base.len())
}

fn letters(name: &str) -> String {
    name.trim()
        .replace(['.', '_', '-'], "")
        .to_ascii_lowercase()
}

fn words(name: &str) -> Vec<&str> {
    let mut words: Vec<&str> = name.split(['.', '_', '-']).collect();
    words.sort_unstable();
    words
}

#[cfg(test)]
mod tests {
    use dmq_api::rest::configs::ConfigSource;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    const NAMES: [&str; 6] = [
        "log.local.retention.ms",
        "log.retention.bytes",
        "log.retention.ms",
        "max.connections",
        "message.max.bytes",
        "min.insync.replicas",
    ];

    fn known() -> Vec<ConfigResponse> {
        configs(&NAMES)
    }

    fn configs(names: &[&str]) -> Vec<ConfigResponse> {
        let config = |name: &str| ConfigResponse {
            name: name.to_owned(),
            value: None,
            source: ConfigSource::Default,
            kind: "LONG".to_owned(),
            sensitive: false,
            synonyms: Vec::new(),
        };
        names.iter().copied().map(config).collect()
    }

    #[test]
    fn name_is_known_in_other_spellings_and_for_a_listener() {
        for key in [" LOG_RETENTION_MS", "listener.name.a.max.connections"] {
            assert!(is_known(&known(), key), "{key}");
        }
        for key in ["", "log.retention", "listener.name.a.maxConnections"] {
            assert!(!is_known(&known(), key), "{key}");
        }
    }

    #[test]
    fn suggestion_covers_topic_names_and_listener_prefixes() {
        for (key, expected) in [
            ("retention.ms", Some("log.retention.ms")),
            ("max.message.bytes", Some("message.max.bytes")),
            ("min.insync.replcias", Some("min.insync.replicas")),
            (
                "listener.name.a.max.conections",
                Some("listener.name.a.max.connections"),
            ),
            ("listener.name.a.max.connections", None),
            ("my.plugin.url", None),
            ("log", None),
        ] {
            assert_eq!(suggest(&known(), key).as_deref(), expected, "{key}");
        }
    }

    #[test]
    fn suggestion_is_not_an_unrelated_config_that_looks_similar() {
        let topic = configs(&["local.retention.ms", "retention.ms"]);
        let suggested = suggest(&topic, "log.retention.ms");
        assert_eq!(suggested.as_deref(), Some("retention.ms"));
        let broker = configs(&["replica.alter.log.dirs.io.max.bytes.per.second"]);
        assert_eq!(suggest(&broker, "log.dirs"), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn suggestion_undoes_one_typing_error(
            name in prop::sample::select(NAMES.to_vec()),
            at in any::<prop::sample::Index>(),
            typed in "[xzé]?",
        ) {
            let (mut key, at) = (name.to_owned(), at.index(name.len()));
            key.replace_range(at..=at, &typed);
            prop_assume!(key != name);
            let suggested = suggest(&known(), &key);
            prop_assert_eq!(suggested.as_deref(), Some(name));
        }
    }
}
