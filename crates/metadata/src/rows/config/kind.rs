//! Config types, with their validation and canonical forms.

use std::collections::BTreeSet;

/// The maximum value length in bytes. Kafka has the same limit.
const VALUE_LENGTH_MAX: usize = 32_767;
/// The maximum number of decimal places in a ratio.
const RATIO_DIGITS_MAX: usize = 17;

/// The type of a config, which determines its valid values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigKind {
    /// An integer in the given inclusive range.
    Integer(i64, i64),
    /// A decimal number between 0 and 1.
    Ratio,
    /// Like [`Self::Ratio`], but stored as written.
    Decimal,
    /// `true` or `false`.
    Boolean,
    /// One of the given keywords.
    Word(&'static [&'static str]),
    /// A non-empty, comma-separated list of the given keywords.
    Words(&'static [&'static str]),
    /// Like [`Self::Words`], but stored in the given order.
    OrderedWords {
        words: &'static [&'static str],
        may_be_empty: bool,
    },
    /// A comma-separated list of strings.
    List,
    /// `*`, or a comma-separated list of `partition:broker` pairs.
    Replicas,
    /// A string without control characters.
    Text,
    /// An arbitrary string that is always redacted.
    Password,
}

impl ConfigKind {
    /// Returns Kafka's name for the type.
    pub fn type_name(self) -> &'static str {
        match self {
            Self::Integer(_, max) if max <= i32::MAX.into() => "INT",
            Self::Integer(..) => "LONG",
            Self::Ratio | Self::Decimal => "DOUBLE",
            Self::Boolean => "BOOLEAN",
            Self::Word(_) | Self::Text => "STRING",
            Self::Words(_) | Self::OrderedWords { .. } | Self::List | Self::Replicas => "LIST",
            Self::Password => "PASSWORD",
        }
    }

    /// Returns a human-readable description of the valid values.
    pub fn rule(self) -> String {
        let up_to = format!("at most {VALUE_LENGTH_MAX} bytes");
        match self {
            Self::Integer(min, max) => format!("an integer from {min} to {max}"),
            Self::Ratio | Self::Decimal => "a number from 0 to 1, such as 0.5".to_owned(),
            Self::Boolean => "true or false".to_owned(),
            Self::Word(words) => format!("one of {}", words.join(", ")),
            Self::Words(words) | Self::OrderedWords { words, .. } => {
                format!("one or more of {}", words.join(", "))
            }
            Self::List => format!("a comma-separated list of {up_to}"),
            Self::Replicas => format!("* or a list of partition:broker pairs ({up_to})"),
            Self::Text => format!("a single line of {up_to}"),
            Self::Password => format!("a string of {up_to}"),
        }
    }

    /// Whether the type supports the append and subtract operations.
    pub(crate) fn is_list(self) -> bool {
        matches!(
            self,
            Self::Words(_) | Self::OrderedWords { .. } | Self::List | Self::Replicas
        )
    }

    /// Returns the canonical form of a value, or `None` if it is invalid.
    pub(crate) fn canonical(self, given: &str) -> Option<String> {
        if given.len() > VALUE_LENGTH_MAX {
            return None;
        }
        let value = given.trim();
        let is_line = !value.chars().any(char::is_control);
        match self {
            Self::Integer(min, max) => {
                let number = value.parse::<i64>().ok()?;
                (min..=max).contains(&number).then(|| number.to_string())
            }
            Self::Ratio => ratio(value, RATIO_DIGITS_MAX),
            Self::Decimal => ratio(value, VALUE_LENGTH_MAX).map(|_| value.to_owned()),
            Self::Boolean => word(&["true", "false"], value).map(str::to_owned),
            Self::Word(words) => word(words, value).map(str::to_owned),
            Self::Words(known) => {
                let mut given = keywords(known, value)?;
                given.sort_unstable();
                (!given.is_empty()).then(|| given.join(","))
            }
            Self::OrderedWords {
                words,
                may_be_empty,
            } => {
                let given = keywords(words, value)?;
                (may_be_empty || !given.is_empty()).then(|| given.join(","))
            }
            Self::List => is_line.then(|| items(value).join(",")),
            Self::Replicas => replicas(&items(value)),
            Self::Text => is_line.then(|| value.to_owned()),
            Self::Password => Some(given.to_owned()),
        }
    }

    /// Appends the items in `more` to `list`. Items that are already present keep their position.
    pub(crate) fn appended(list: &str, more: &str) -> String {
        items(&format!("{list},{more}")).join(",")
    }

    /// Removes the items in `less` from `list`.
    pub(crate) fn subtracted(list: &str, less: &str) -> String {
        let less: BTreeSet<&str> = items(less).into_iter().collect();
        let mut left = items(list);
        left.retain(|item| !less.contains(item));
        left.join(",")
    }
}

/// Splits a comma-separated list, dropping empty and duplicate items.
fn items(list: &str) -> Vec<&str> {
    let mut seen = BTreeSet::new();
    let all = list.split(',').map(str::trim);
    all.filter(|item| !item.is_empty() && seen.insert(*item))
        .collect()
}

fn word(known: &[&'static str], value: &str) -> Option<&'static str> {
    known
        .iter()
        .copied()
        .find(|word| word.eq_ignore_ascii_case(value))
}

/// Splits a list of keywords, dropping duplicates.
fn keywords(known: &[&'static str], value: &str) -> Option<Vec<&'static str>> {
    let given = items(value).into_iter().map(|item| word(known, item));
    let (mut given, mut seen) = (given.collect::<Option<Vec<_>>>()?, BTreeSet::new());
    given.retain(|word| seen.insert(*word));
    Some(given)
}

fn replicas(items: &[&str]) -> Option<String> {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_pair = |item: &&str| {
        let pair = item.split_once(':');
        pair.is_some_and(|(partition, broker)| is_number(partition) && is_number(broker))
    };
    (items == ["*"] || items.iter().all(is_pair)).then(|| items.join(","))
}

/// Normalises a ratio as text, because the state machine must not use floating point.
fn ratio(value: &str, digits_max: usize) -> Option<String> {
    let (whole, fraction) = value.split_once('.').unwrap_or((value, ""));
    let digits = [whole, fraction].concat();
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    match (
        whole.trim_start_matches('0'),
        fraction.trim_end_matches('0'),
    ) {
        ("", "") => Some("0".to_owned()),
        ("1", "") => Some("1".to_owned()),
        ("", fraction) if fraction.len() <= digits_max => Some(format!("0.{fraction}")),
        _ => None,
    }
}
