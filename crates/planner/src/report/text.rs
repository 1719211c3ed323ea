//! Texts for people: whole sentences, not too long, without figures that change all the time.

use crate::observed::Problem;

/// Longest message of a condition in bytes. Kubernetes allows 32 KiB, which nobody reads.
const MESSAGE_MAX: usize = 3_000;

/// A problem in one line.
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

/// The words without the time in Kubernetes' `back-off 20s restarting`. The time doubles at every attempt, so the status would be
/// written at every attempt.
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

/// The text with a capital letter at the beginning.
pub(super) fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    let first = letters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(letters).collect()
}

/// Joins messages to one text and ends each with a full stop. A message that ends in lines for a shell ends with a line break
/// instead.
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

/// The text of a condition or an Event: without superfluous blanks, empty lines and times of Kubernetes, and not too long.
pub(super) fn tidy(message: &str) -> String {
    let lines = message
        .lines()
        .map(|line| without_back_off(line.split_whitespace()));
    let lines: Vec<String> = lines.filter(|line| !line.is_empty()).collect();
    cut(&lines.join("\n"), MESSAGE_MAX)
}

/// The message without figures and times. Two messages with the same gist are the same news: the log line that Kubernetes quotes
/// of a crashed container has another time after each crash.
pub(super) fn gist(message: &str) -> String {
    let has_time = |word: &str| {
        let mut threes = word.as_bytes().windows(3);
        threes
            .any(|three| three[0].is_ascii_digit() && three[1] == b':' && three[2].is_ascii_digit())
    };
    let is_figure =
        |word: &&str| word.starts_with(|first: char| first.is_ascii_digit()) || has_time(word);
    let words: Vec<&str> = message
        .split_whitespace()
        .filter(|word| !is_figure(word))
        .collect();
    words.join(" ")
}

/// At most so many bytes of the text, and no part of a character.
pub fn cut(text: &str, bytes: usize) -> String {
    if text.len() <= bytes {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(bytes.saturating_sub(3));
    format!("{}...", &text[..end])
}

#[cfg(test)]
mod tests {
    use super::cut;

    #[test]
    fn a_text_is_cut_between_characters() {
        assert_eq!(cut("short", 128), "short");
        assert_eq!(cut("äöüäöü", 8), "äö...");
        assert_eq!(cut(&"x".repeat(2000), 1024).len(), 1024);
    }
}
