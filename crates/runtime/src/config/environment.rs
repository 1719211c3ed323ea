//! Detects environment variables that look like node settings but match none. Unknown keys in the
//! file and unknown flags are errors, but the environment is shared with other software, so these
//! only cause a warning. The exception is the former name of a setting.

use std::collections::BTreeMap;

use dmq_settings::Setting;
use dmq_settings::table::{CONTROLLER_PORT, SETTINGS};

use super::sources::Sources;
use super::{ConfigError, Origin};

const PREFIX: &str = "DMQ_";
const SECTION: &str = "DMQ_KRAFT_";

/// An environment variable that has no effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ignored {
    pub name: String,
    /// The variable that was probably intended.
    pub intended: Option<String>,
}

/// Returns the variables that look like settings but match none, excluding those that Kubernetes
/// injects for Services.
pub fn ignored_variables(sources: &Sources) -> Vec<Ignored> {
    let known: Vec<String> = SETTINGS.iter().flat_map(variables).collect();
    let variables = sources.environment.iter();
    variables
        .filter(|(name, value)| !known.contains(name) && !is_service_link(name, value))
        .filter_map(|(name, _)| {
            let upper = name.to_uppercase();
            let intended = nearest(&upper, &known);
            // Other DMQ components and unrelated software set variables too, so outside
            // `DMQ_KRAFT_` only likely typos are reported. Without `DMQ_`, the match must be
            // closer.
            let is_ours = upper.starts_with(SECTION)
                || (upper.starts_with(PREFIX) && intended.is_some())
                || intended.is_some_and(|intended| is_typo(&upper, intended));
            is_ours.then(|| Ignored {
                name: name.clone(),
                intended: intended.cloned(),
            })
        })
        .collect()
}

/// Returns the variables that a setting is read from, in increasing order of precedence. The
/// controller port has a second name with a `DMQ_` prefix, which the operator sets on pods of any
/// version.
pub(super) fn variables(setting: &Setting) -> impl Iterator<Item = String> + use<> {
    let own = setting.environment_variable();
    let prefixed = (setting.path == CONTROLLER_PORT.path).then(|| format!("DMQ_{own}"));
    std::iter::once(own).chain(prefixed)
}

/// Fails if a setting is given under its former name.
pub(super) fn reject_former_names(
    environment: &BTreeMap<String, String>,
) -> Result<(), ConfigError> {
    for setting in SETTINGS {
        if let Some(former) = setting.former()
            && environment.contains_key(&former.environment_variable())
        {
            return Err(ConfigError::Renamed {
                key: former.path.to_owned(),
                origin: Origin::Environment(former.environment_variable()),
                current: setting.environment_variable(),
            });
        }
    }
    Ok(())
}

/// Whether this is a variable that Kubernetes injects for a Service, such as `DMQ_SERVICE_HOST`,
/// `DMQ_SERVICE_PORT_REST`, `DMQ_PORT=tcp://10.0.0.1:8080` or `DMQ_PORT_8080_TCP_ADDR`.
pub(super) fn is_service_link(name: &str, value: &str) -> bool {
    let of_port = |rest: &str| {
        let mut words = rest.split('_');
        let is_number = words.next().is_some_and(|word| word.parse::<u16>().is_ok());
        is_number && matches!(words.next(), Some("TCP" | "UDP" | "SCTP"))
    };
    name.ends_with("_SERVICE_HOST")
        || name.ends_with("_SERVICE_PORT")
        || name.contains("_SERVICE_PORT_")
        || (name.ends_with("_PORT") && value.contains("://"))
        || name.split("_PORT_").skip(1).any(of_port)
}

/// Returns the closest known name, provided that at most a third of `name` differs or only trailing
/// words are missing. Prefixes are ignored because they are the easiest part to forget.
fn nearest<'a>(name: &str, known: &'a [String]) -> Option<&'a String> {
    let bare = |name: &'a str| name.trim_start_matches(SECTION).trim_start_matches(PREFIX);
    let name = name.trim_start_matches(SECTION).trim_start_matches(PREFIX);
    let distances = known
        .iter()
        .map(|known| (distance(name, bare(known)), known));
    let (least, nearest) = distances.min_by_key(|(distance, _)| *distance)?;
    (3 * least <= name.len() || lacks_words(name, bare(nearest))).then_some(nearest)
}

/// Whether the full name is only missing trailing words or differs in at most a sixth of its
/// characters.
fn is_typo(name: &str, intended: &str) -> bool {
    lacks_words(name, intended) || 6 * distance(name, intended) <= name.len()
}

fn lacks_words(name: &str, intended: &str) -> bool {
    let rest = intended.strip_prefix(name);
    name.contains('_') && rest.is_some_and(|rest| rest.starts_with('_'))
}

/// Returns the Levenshtein distance between two names.
fn distance(one: &str, other: &str) -> usize {
    let mut row: Vec<usize> = (0..=other.len()).collect();
    for (at, letter) in one.bytes().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], at + 1);
        for (below, other) in other.bytes().enumerate() {
            let exchanged = diagonal + usize::from(letter != other);
            diagonal = row[below + 1];
            row[below + 1] = exchanged.min(diagonal + 1).min(row[below] + 1);
        }
    }
    row[other.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ignored(variables: &[(&str, &str)]) -> Vec<(String, Option<String>)> {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let sources = Sources {
            environment: variables.iter().map(owned).collect(),
            ..Sources::default()
        };
        let found = ignored_variables(&sources).into_iter();
        found
            .map(|ignored| (ignored.name, ignored.intended))
            .collect()
    }

    #[test]
    fn misspelt_variable_is_reported_with_a_suggestion() {
        for (name, intended) in [
            (
                "DMQ_KRAFT_RAFT_ELECTION_TIMEOUT",
                Some("DMQ_KRAFT_RAFT_ELECTION_TIMEOUT_MS"),
            ),
            ("DMQ_KRAFT_NODEID", Some("DMQ_KRAFT_NODE_ID")),
            ("DMQ_NODE_ID", Some("DMQ_KRAFT_NODE_ID")),
            ("DMQ_SERVER_PORT", Some("SERVER_PORT")),
            ("DMQ_LOG_LEVEL", Some("LOG_LEVEL")),
            ("dmq_kraft_node_id", Some("DMQ_KRAFT_NODE_ID")),
            ("BROKER_SESSION_TIMEOUT", Some("BROKER_SESSION_TIMEOUT_MS")),
            ("AUTH_ADMIN_TOKEN", Some("AUTH_ADMIN_TOKEN_FILE")),
            ("STORE_PASSWORD", Some("STORE_PASSWORD_FILE")),
            ("STORE_URI", Some("STORE_URL")),
            ("DMQ_KRAFT_COLOUR_OF_THE_ROOF", None),
        ] {
            let expected = vec![(name.to_owned(), intended.map(str::to_owned))];
            assert_eq!(ignored(&[(name, "1")]), expected);
        }
    }

    #[test]
    fn valid_unrelated_and_kubernetes_variables_are_not_reported() {
        let mut quiet = vec![
            ("PATH", "/bin"),
            ("LOG_FILE", "x"),
            ("SERVER_NAME", "x"),
            ("SERVER", "x"),
            ("STORE_KEY", "x"),
            ("BROKER_ID", "1"),
            ("HOME_URL", "x"),
            ("DMQ_CACHE_DIR", "/tmp"),
            ("DMQ_TOKEN", "x"),
            ("DMQ_URL", "x"),
            ("DMQCTL_CONFIG", "x"),
            ("DMQ_MUTANT", "x"),
            ("DMQ_CRASH_POINT", "x"),
            ("DMQ_TEST_KEEP", "1"),
            ("DMQ_BROKER_ID", "1"),
        ];
        let known: Vec<String> = SETTINGS.iter().map(Setting::environment_variable).collect();
        quiet.extend(known.iter().map(|name| (name.as_str(), "1")));
        assert!(ignored(&quiet).is_empty(), "{:?}", ignored(&quiet));
        for service in [
            "DMQ",
            "DMQ_KRAFT",
            "DMQ_KRAFT_NODE",
            "DMQ_SERVER",
            "DMQ_KRAFT_PORT_1",
        ] {
            for (end, value) in [
                ("SERVICE_HOST", "10.0.0.1"),
                ("SERVICE_PORT", "8080"),
                ("SERVICE_PORT_REST", "8080"),
                ("PORT", "tcp://10.0.0.1:8080"),
                ("PORT_8080_TCP", "tcp://10.0.0.1:8080"),
                ("PORT_8080_TCP_PROTO", "tcp"),
                ("PORT_8080_TCP_PORT", "8080"),
                ("PORT_8080_TCP_ADDR", "10.0.0.1"),
                ("PORT_53_UDP", "udp://10.0.0.1:53"),
            ] {
                let name = format!("{service}_{end}");
                assert!(ignored(&[(&name, value)]).is_empty(), "{name}");
            }
        }
    }

    #[test]
    fn edit_distance_counts_single_character_changes() {
        for (one, other, expected) in [
            ("", "", 0),
            ("", "ab", 2),
            ("abc", "abc", 0),
            ("abc", "axcd", 2),
        ] {
            assert_eq!(distance(one, other), expected);
            assert_eq!(distance(other, one), expected);
        }
    }
}
