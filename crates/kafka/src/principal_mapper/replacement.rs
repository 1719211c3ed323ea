//! The replacement of a rule: text, `\` escapes, and references such as `$1` and `${name}`.

use super::pattern::{Group, Match};

/// Kafka fails on a number that overflows 32 bits, even after an escaped `$`.
const DIGITS_MAX: usize = 9;

#[derive(Clone, Debug)]
pub(super) struct Replacement(Vec<Part>);

#[derive(Clone, Copy, Debug)]
enum Part {
    Character(char),
    Group(usize),
}

impl Replacement {
    /// Rejects what Kafka fails on only once a subject matches.
    pub(super) fn new(text: &str, groups: &[Group]) -> Result<Self, String> {
        // Kafka keeps a reference to a missing group as text, by escaping its `$`. That goes wrong
        // for a second such reference and for an escaped one, and is skipped without any group.
        let is_text = |after: &str| {
            !groups.is_empty() && first_digit(after).is_some_and(|digit| digit > groups.len())
        };
        let references = || text.split('$').skip(1);
        if references().filter(|after| is_text(after)).count() > 1 {
            return Err("the replacement refers to several groups that do not exist".to_owned());
        }
        if references()
            .any(|after| after.bytes().take_while(u8::is_ascii_digit).count() > DIGITS_MAX)
        {
            return Err("the replacement has too many digits after a `$`".to_owned());
        }
        let (mut rest, mut parts) = (text.chars(), Vec::new());
        while let Some(character) = rest.next() {
            parts.push(match character {
                '\\' => match rest.next() {
                    Some('$') if is_text(rest.as_str()) => {
                        let cause = r"Kafka fails on `\$` before the number of a missing group";
                        return Err(cause.to_owned());
                    }
                    escaped => Part::Character(escaped.unwrap_or(character)),
                },
                '$' if !is_text(rest.as_str()) => {
                    let (number, after) = reference(rest.as_str(), groups)?;
                    rest = after.chars();
                    Part::Group(number)
                }
                _ => Part::Character(character),
            });
        }
        Ok(Self(parts))
    }

    pub(super) fn append(&self, found: &Match<'_>, name: &mut String) {
        for part in &self.0 {
            match *part {
                Part::Character(character) => name.push(character),
                Part::Group(number) => name.push_str(found.group(number)),
            }
        }
    }
}

/// Reads what follows a `$`. Returns the group's number, and the remaining text.
fn reference<'a>(text: &'a str, groups: &[Group]) -> Result<(usize, &'a str), String> {
    let named = text.strip_prefix('{').and_then(|it| it.split_once('}'));
    let found = if let Some((name, rest)) = named {
        let mut names = groups.iter().map(|group| group.name.as_deref());
        let index = names.position(|known| known == Some(name));
        index.map(|index| (index + 1, rest))
    } else {
        // A number takes as many digits as still name a group.
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        (1..=digits).rev().find_map(|length| {
            let number: usize = text[..length].parse().ok()?;
            (number <= groups.len()).then(|| (number, &text[length..]))
        })
    };
    let (number, rest) = found.ok_or_else(|| {
        format!(r"`${text}` in the replacement names no group; write a dollar sign as `\$`")
    })?;
    if number > 0 && groups[number - 1].is_repeated {
        return Err(format!(
            "a reference to a repeated group is not supported; move the quantifier into group \
             {number}"
        ));
    }
    Ok((number, rest))
}

fn first_digit(text: &str) -> Option<usize> {
    text.get(..1)?.parse().ok()
}
