//! Kafka's `ssl.principal.mapping.rules`, which turn a certificate's subject into a user name.
//!
//! ACLs and super users are written for Kafka's result. Wherever ours could differ, the rules or
//! the subject are rejected instead.

mod pattern;
mod replacement;
#[cfg(test)]
mod tests;

use std::str::FromStr;

use self::pattern::Pattern;
use self::replacement::Replacement;

const RULES_BYTES_MAX: usize = 16 << 10;
/// What Java's `\s` matches.
const SPACES: [char; 6] = [' ', '\t', '\n', '\x0b', '\x0c', '\r'];
/// What Java's `.` does not match.
const LINE_BREAKS: [char; 5] = ['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}'];
const SYNTAX: &str = "a rule is DEFAULT or RULE:pattern/replacement/ with an optional L or U, \
                      and a comma separates it from the next";

/// A list of rules, of which the first that matches applies. The default keeps every subject.
#[derive(Clone, Debug)]
pub struct PrincipalMapper {
    text: String,
    rules: Vec<Rule>,
}

#[derive(Clone, Debug)]
enum Rule {
    Default,
    Replace(Pattern, Replacement, Option<Case>),
}

#[derive(Clone, Copy, Debug)]
enum Case {
    Lower,
    Upper,
}

/// The rules are invalid, or use a construct that would not behave as it does in Kafka.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidRules(String);

/// Why a subject has no user name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unmapped {
    #[error("no rule matches it")]
    NoRule,
    #[error("Kafka could give it another name, because {0}")]
    Ambiguous(&'static str),
}

impl PrincipalMapper {
    /// Returns the user name for a subject such as `CN=broker,O=Shop`.
    pub fn map(&self, subject: &str) -> Result<String, Unmapped> {
        let mut names = self.rules.iter().map(|rule| rule.apply(subject));
        let name = names.find(|name| *name != Err(Unmapped::NoRule));
        name.unwrap_or(Err(Unmapped::NoRule))
    }
}

impl Default for PrincipalMapper {
    fn default() -> Self {
        Self {
            text: "DEFAULT".to_owned(),
            rules: vec![Rule::Default],
        }
    }
}

impl PartialEq for PrincipalMapper {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for PrincipalMapper {}

impl FromStr for PrincipalMapper {
    type Err = InvalidRules;

    fn from_str(text: &str) -> Result<Self, InvalidRules> {
        if text.len() > RULES_BYTES_MAX {
            let cause = format!("the rules are longer than {RULES_BYTES_MAX} bytes");
            return Err(InvalidRules(cause));
        }
        let (mut rest, mut rules) = (text, Vec::new());
        loop {
            rest = rest.trim_start_matches(|it| it == ',' || SPACES.contains(&it));
            if rest.is_empty() {
                break;
            }
            let number = rules.len() + 1;
            let invalid = |cause| InvalidRules(format!("rule {number}: {cause}"));
            rules.push(Rule::read(&mut rest).map_err(invalid)?);
        }
        if rules.is_empty() {
            let cause = "there is no rule, so every certificate would be rejected";
            return Err(InvalidRules(cause.to_owned()));
        }
        let text = text.to_owned();
        Ok(Self { text, rules })
    }
}

impl Rule {
    /// Reads one rule, up to its comma.
    fn read(rest: &mut &str) -> Result<Self, String> {
        let rule = if skip(rest, "DEFAULT") {
            Self::Default
        } else if skip(rest, "RULE:") {
            let (pattern, replacement) = field(rest).zip(field(rest)).ok_or(SYNTAX)?;
            let pattern = Pattern::new(pattern)?;
            let replacement = Replacement::new(replacement, &pattern.groups)?;
            let mut cases = [("L", Case::Lower), ("U", Case::Upper)].into_iter();
            let case = cases.find_map(|(letter, case)| skip(rest, letter).then_some(case));
            Self::Replace(pattern, replacement, case)
        } else {
            return Err(SYNTAX.to_owned());
        };
        *rest = rest.trim_start_matches(SPACES);
        if rest.is_empty() || rest.starts_with(',') {
            Ok(rule)
        } else {
            Err(SYNTAX.to_owned())
        }
    }

    fn apply(&self, subject: &str) -> Result<String, Unmapped> {
        let Self::Replace(pattern, replacement, case) = self else {
            return Ok(subject.to_owned());
        };
        // Java's `$` also matches before a final line break.
        if subject.ends_with(LINE_BREAKS) {
            return Err(Unmapped::Ambiguous("it ends with a line break"));
        }
        if !pattern.matches_whole(subject) {
            return Err(Unmapped::NoRule);
        }
        let name = replace_all(subject, pattern, replacement)?;
        match case {
            None => Ok(name),
            // Java finds the end of a word, where it becomes `ς`, by rules of its own.
            Some(Case::Lower) if name.contains('Σ') => {
                Err(Unmapped::Ambiguous("the letter Σ has two lower-case forms"))
            }
            Some(Case::Lower) => Ok(name.to_lowercase()),
            Some(Case::Upper) => Ok(name.to_uppercase()),
        }
    }
}

/// Kafka searches again after it has matched the whole subject, and replaces every match. A lazy
/// pattern may then match less, and `.*` matches a second time at the end.
fn replace_all(
    subject: &str,
    pattern: &Pattern,
    replacement: &Replacement,
) -> Result<String, Unmapped> {
    // Java could continue its search between the two UTF-16 units of such a character.
    let has_surrogates = subject.chars().any(|it| it.len_utf16() > 1);
    let (mut name, mut copied) = (String::new(), 0);
    for found in pattern.find_all(subject) {
        if has_surrogates && found.range.end < subject.len() {
            return Err(Unmapped::Ambiguous(
                "it has a character above U+FFFF, and the rule replaces only a part of it",
            ));
        }
        name.push_str(&subject[copied..found.range.start]);
        replacement.append(&found, &mut name);
        copied = found.range.end;
    }
    Ok(name + &subject[copied..])
}

fn skip(rest: &mut &str, prefix: &str) -> bool {
    let after = rest.strip_prefix(prefix);
    after.inspect(|after| *rest = after).is_some()
}

/// Reads up to the next `/` that is not escaped. The escapes stay in the text.
fn field<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let mut characters = rest.char_indices();
    loop {
        match characters.next()? {
            (at, '/') => {
                let field = &rest[..at];
                *rest = characters.as_str();
                return Some(field);
            }
            (_, '\\') => {
                characters
                    .next()
                    .filter(|(_, it)| !LINE_BREAKS.contains(it))?;
            }
            _ => {}
        }
    }
}
