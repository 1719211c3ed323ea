//! Helpers that format status messages as complete sentences of bounded length, without values that
//! change constantly.

use crate::observed::Problem;

/// Maximum length of a condition message in bytes. Kubernetes allows 32 KiB, which is too long to
/// be useful.
const MESSAGE_MAX: usize = 3_000;

/// Formats a problem as a single line.
pub(super) fn one_line(problem: &Problem) -> String {
    let reason = problem.reason.as_str();
    let message = without_back_off(problem.message.split(' '));
    let message = message.trim().trim_end_matches('.');
    if message.is_empty() {
        reason.to_owned()
    } else if message.starts_with(reason) {
        message.to_owned()
    } else {
        format!("{reason}: {message}")
    }
}

/// Joins `words`, dropping the duration from messages like `back-off 20s restarting`. The duration
/// doubles on each retry, which would cause a status write every time.
fn without_back_off<'a>(words: impl Iterator<Item = &'a str>) -> String {
    let (mut text, mut after_back_off) = (String::new(), false);
    for word in words {
        if after_back_off && is_duration(word) {
            continue;
        }
        after_back_off = word.eq_ignore_ascii_case("back-off");
        if !text.is_empty() {
            text.push(' ');
        }
        text.push_str(word);
    }
    text
}

fn is_duration(word: &str) -> bool {
    word.starts_with(|first: char| first.is_ascii_digit()) && word.ends_with(['s', 'm', 'h'])
}

/// Capitalises the first letter.
pub(super) fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    let first = letters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(letters).collect()
}

/// Joins names as in `a, b and c`.
pub(super) fn listed(names: &[&str]) -> String {
    match names {
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        _ => names.concat(),
    }
}

/// Joins messages, ending each with a full stop. A multi-line message ends in shell commands, so it
/// gets a newline instead.
pub(super) fn sentences<'a>(messages: impl Iterator<Item = &'a str>) -> String {
    let messages = messages
        .map(str::trim)
        .filter(|message| !message.is_empty());
    let ended = messages.map(|message| {
        let end = match message.chars().next_back() {
            _ if message.contains('\n') => "\n",
            Some('.' | '!' | '?') => "",
            _ => ".",
        };
        format!("{message}{end}")
    });
    ended.collect::<Vec<_>>().join(" ")
}

/// Normalises a condition or event message by removing extra whitespace, blank lines and backoff
/// durations, then truncates it.
pub(super) fn tidy(message: &str) -> String {
    let lines = message
        .lines()
        .map(|line| without_back_off(line.split_whitespace()));
    let lines: Vec<String> = lines.filter(|line| !line.is_empty()).collect();
    cut(&lines.join("\n"), MESSAGE_MAX)
}

/// Strips numbers and timestamps so that messages can be deduplicated. For example, the error of
/// a crashed container may name a different log index after every crash.
pub(super) fn dedup_key(message: &str) -> String {
    let has_time = |word: &str| {
        let mut threes = word.as_bytes().windows(3);
        threes
            .any(|three| three[0].is_ascii_digit() && three[1] == b':' && three[2].is_ascii_digit())
    };
    let is_numeric =
        |word: &&str| word.starts_with(|first: char| first.is_ascii_digit()) || has_time(word);
    let words: Vec<&str> = message
        .split_whitespace()
        .filter(|word| !is_numeric(word))
        .collect();
    words.join(" ")
}

/// Truncates `text` to at most `bytes` bytes, including a trailing `...`, without splitting a
/// character.
pub fn cut(text: &str, bytes: usize) -> String {
    if text.len() <= bytes {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(bytes.saturating_sub(3));
    format!("{}...", &text[..end])
}

#[cfg(test)]
mod tests {
    use super::{cut, listed};

    #[test]
    fn list_has_a_single_conjunction() {
        assert_eq!(listed(&["a"]), "a");
        assert_eq!(listed(&["a", "b"]), "a and b");
        assert_eq!(listed(&["a", "b", "c"]), "a, b and c");
    }

    #[test]
    fn truncation_respects_character_boundaries() {
        assert_eq!(cut("short", 128), "short");
        assert_eq!(cut("äöüäöü", 8), "äö...");
        assert_eq!(cut(&"x".repeat(2000), 1024).len(), 1024);
    }
}
