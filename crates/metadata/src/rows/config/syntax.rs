//! Recognisers for config values that brokers parse with Java's libraries. Each accepts a subset of
//! what Java accepts, so an accepted value never fails on a broker.

/// The client attributes that a metrics subscription can match.
const SELECTORS: [&str; 6] = [
    "client_id",
    "client_instance_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

/// Java compiles patterns recursively, so their length is limited.
const PATTERN_LENGTH_MAX: usize = 512;
/// Any number with this many digits fits in a Java `int`.
const DIGITS_MAX: usize = 9;

/// Whether every number in a list of throttled replicas fits in a Java `int`.
pub(super) fn has_int_replicas(list: &str) -> bool {
    matches!(list, "" | "*") || list.split([',', ':']).all(|id| id.parse::<i32>().is_ok())
}

/// Whether `value` is a share group's offset reset strategy.
pub(super) fn is_offset_reset(value: &str) -> bool {
    matches!(value, "earliest" | "latest")
        || value.strip_prefix("by_duration:").is_some_and(is_duration)
}

/// Whether `text` is an ISO 8601 duration of the form `PnDTnHnMn.nS`, with at least one part.
fn is_duration(text: &str) -> bool {
    let text = text.to_ascii_uppercase();
    let Some(parts) = text.strip_prefix('P').filter(|parts| !parts.is_empty()) else {
        return false;
    };
    let rest = skip_part(parts, 'D');
    let Some(time) = rest.strip_prefix('T').filter(|time| !time.is_empty()) else {
        return rest.is_empty();
    };
    let rest = skip_part(skip_part(time, 'H'), 'M');
    let is_seconds = |seconds: &str| seconds.splitn(2, '.').all(is_number);
    rest.is_empty() || rest.strip_suffix('S').is_some_and(is_seconds)
}

/// Skips a leading number that is followed by `unit`, if there is one.
fn skip_part(text: &str, unit: char) -> &str {
    let part = text.split_once(unit).filter(|(count, _)| is_number(count));
    part.map_or(text, |(_, rest)| rest)
}

fn is_number(text: &str) -> bool {
    (1..=DIGITS_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether a canonical list consists of `selector=pattern` pairs.
pub(super) fn is_client_match(list: &str) -> bool {
    let is_pair = |item: &str| {
        item.split_once('=').is_some_and(|(selector, pattern)| {
            SELECTORS.contains(&selector.trim_matches(' '))
                && !pattern.contains('=')
                && is_pattern(pattern.trim_matches(' '))
        })
    };
    list.is_empty() || list.split(',').all(is_pair)
}

fn is_pattern(pattern: &str) -> bool {
    (1..=PATTERN_LENGTH_MAX).contains(&pattern.len())
        && pattern.is_ascii()
        && open_groups(pattern.strip_prefix("(?i)").unwrap_or(pattern)) == Some(0)
}

/// Scans an ASCII regular expression, and returns the number of groups that it leaves open.
fn open_groups(mut rest: &str) -> Option<usize> {
    let (mut depth, mut can_repeat) = (0_usize, false);
    while let Some((first, tail)) = rest.split_at_checked(1) {
        (rest, can_repeat) = match first {
            "(" => {
                depth += 1;
                (tail.strip_prefix("?:").unwrap_or(tail), false)
            }
            ")" => {
                depth = depth.checked_sub(1)?;
                (tail, true)
            }
            "*" | "+" | "?" | "{" if !can_repeat => return None,
            "*" | "+" | "?" => (tail.strip_prefix('?').unwrap_or(tail), false),
            "{" => {
                let (_, tail) = tail.split_once('}').filter(|(count, _)| is_number(count))?;
                (tail, false)
            }
            "|" | "^" | "$" => (tail, false),
            "[" => (after_class(tail.strip_prefix('^').unwrap_or(tail))?, true),
            "\\" => (after_escape(tail)?, true),
            _ => (tail, true),
        };
    }
    Some(depth)
}

/// Skips the character after a backslash.
fn after_escape(text: &str) -> Option<&str> {
    text.strip_prefix(|c: char| c.is_ascii_punctuation() || "dDsSwW".contains(c))
}

/// Skips the members of a non-empty character class and its closing bracket. A hyphen must be part
/// of a range, or come first or last.
fn after_class(class: &str) -> Option<&str> {
    let mut rest = class.strip_prefix('-').unwrap_or(class);
    loop {
        let length = match rest.as_bytes() {
            [b']', ..] if rest.len() < class.len() => return rest.get(1..),
            [b'-', b']', ..] => 1,
            [b'\\', ..] => rest.len() - after_escape(rest.get(1..)?)?.len(),
            [low, b'-', high, ..]
                if low.is_ascii_alphanumeric() && high.is_ascii_alphanumeric() && low <= high =>
            {
                3
            }
            [] | [b'[' | b']' | b'&' | b'-', ..] => return None,
            _ => 1,
        };
        rest = rest.get(length..)?;
    }
}

#[cfg(test)]
mod tests {
    use dmq_ids::Rng;

    use super::{is_client_match, is_duration, is_pattern};
    use crate::tests::generators::one_of;

    #[test]
    fn duration_needs_ordered_unsigned_parts() {
        for valid in ["P1D", "PT1H", "pt5m", "P2DT3H4M5.25S", "PT0S"] {
            assert!(is_duration(valid), "{valid}");
        }
        for invalid in "P PT P1DT P1H PT1M1H PT-1S PT.5S PT1.2.3S P1W 1D P9999999999D".split(' ') {
            assert!(!is_duration(invalid), "{invalid}");
        }
    }

    #[test]
    fn client_match_needs_known_selector_and_one_pattern() {
        assert!(is_client_match(""));
        assert!(is_client_match(r"client_id = a.*,client_source_port=\d{4}"));
        for invalid in ["client_id", "client_id=", "client_id=a=b", "user=a"] {
            assert!(!is_client_match(invalid), "{invalid}");
        }
    }

    #[test]
    fn pattern_that_java_rejects_is_rejected() {
        for invalid in r"* a** (a a) [a [] [^] [z-a] [a-\d] a{ a{x} \ \y (?<a) a|+".split(' ') {
            assert!(!is_pattern(invalid), "{invalid}");
        }
    }

    fn pattern(rng: &mut Rng, depth: u32) -> String {
        let atom = if depth > 0 && rng.once_in(2) {
            let (left, right) = (pattern(rng, depth - 1), pattern(rng, depth - 1));
            let (open, separator) = (one_of(rng, &["(", "(?:"]), one_of(rng, &["", "|"]));
            format!("{open}{left}{separator}{right})")
        } else {
            one_of(rng, &["a", ".", r"\d", r"\(", "[a-f0-9_-]", r"[^\]x]"]).to_owned()
        };
        atom + one_of(rng, &["", "*", "+?", "?", "{3}"])
    }

    #[test]
    fn generated_pattern_is_accepted_unless_it_is_left_open() {
        for seed in 0..500 {
            let pattern = pattern(&mut Rng::new(seed), 3);
            assert!(is_pattern(&pattern), "{pattern}");
            for suffix in ["(", ")", "[", "\\", "{"] {
                assert!(!is_pattern(&format!("{pattern}{suffix}")), "{pattern}");
            }
        }
    }
}
