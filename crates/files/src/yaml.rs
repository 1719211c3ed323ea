//! YAML files. Errors name a line, and are meant for the file's author.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{self, DeserializeOwned, IntoDeserializer as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_yaml::granit_parser::{Event, Parser};
use serde_yaml::{Error, MessageFormatter as _, UserMessageFormatter};

use super::text;

/// Parses a file. An error may quote a key or a value.
pub fn parse<T: DeserializeOwned>(file: &[u8]) -> Result<T, String> {
    parse_with(file, None)
}

/// Parses a file that contains secrets. An error never quotes it, and shows `layout` instead.
pub fn parse_secret<T: DeserializeOwned>(file: &[u8], layout: &str) -> Result<T, String> {
    parse_with(file, Some(layout))
}

/// Deserialises a list, for `#[serde(default, deserialize_with = "yaml::list")]`.
///
/// Commenting out items leaves a key or a dash without a value, which counts as no item. A single
/// string counts as a list of one.
pub fn list<'de, D, T>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    deserializer.deserialize_any(List(PhantomData))
}

fn parse_with<T: DeserializeOwned>(file: &[u8], layout: Option<&str>) -> Result<T, String> {
    let text = text::decode(file)?;
    // Parse `off` and `no` as strings, since they may be a log level or a cluster ID. Templates often
    // quote numbers and booleans.
    let options = serde_yaml::options! { strict_booleans: true, coerce_quoted_scalars: true };
    serde_yaml::from_str_with_options(&text, options)
        .map_err(|error| explain(error.without_snippet(), &text, layout))
}

/// Returns the line on which the second document starts. The error has the line of its content.
fn second_document(text: &str) -> Option<u64> {
    let events = Parser::new_from_str(text).map_while(Result::ok);
    let mut starts = events.filter(|(event, _)| matches!(event, Event::DocumentStart { .. }));
    starts.nth(1).map(|(_, span)| span.start.line() as u64)
}

fn explain(error: &Error, text: &str, layout: Option<&str>) -> String {
    let line = error.location().map_or(1, |location| location.line());
    match (error, layout) {
        (Error::MultipleDocuments { .. }, _) => {
            let line = second_document(text).unwrap_or(line);
            format!(
                "line {line} starts a second YAML document, but the file must have only one; \
                 remove the `---` or `...` between them"
            )
        }
        (Error::DuplicateMappingKey { key, .. }, _) => {
            // A key that the layout lacks may be a misplaced secret.
            let key = key.as_deref();
            let key = key.filter(|key| layout.is_none_or(|layout| layout.contains(key)));
            let key = key.map_or_else(|| "a key".to_owned(), |key| format!("the key `{key}`"));
            format!("line {line} repeats {key}; remove one of the two, or merge them")
        }
        (_, Some(layout)) => format!("line {line} is invalid; expected `{layout}`"),
        (_, None) => format!(
            "line {line}: {}",
            UserMessageFormatter.format_message(error)
        ),
    }
}

struct List<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for List<T> {
    type Value = Vec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_unit<E: de::Error>(self) -> Result<Vec<T>, E> {
        Ok(Vec::new())
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Vec<T>, E> {
        T::deserialize(text.into_deserializer()).map(|item| vec![item])
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Vec<T>, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element::<Option<T>>()? {
            list.extend(item);
        }
        Ok(list)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct File {
        #[serde(default, deserialize_with = "list")]
        names: Vec<String>,
    }

    #[test]
    fn every_encoding_gives_the_same_value() {
        for file in text::as_saved("# Zürich\n---\na: [größe, off]\n") {
            assert_eq!(parse(&file), Ok(json!({"a": ["größe", "off"]})));
        }
    }

    #[test]
    fn quoted_number_or_boolean_is_read_like_a_plain_one() {
        for file in ["[8080, true]", r#"["8080", 'true']"#] {
            assert_eq!(parse(file.as_bytes()), Ok((8080_u16, true)), "{file}");
        }
    }

    #[test]
    fn errors_name_the_line_in_plain_words() {
        for (file, expected) in [
            ("names: [a]\n\nnames: [b]", "line 3 repeats the key `names`"),
            (
                "---\nnames: [a]\n---\n\nnames: [b]",
                "line 3 starts a second",
            ),
            ("names: [a]\n...\nnames: [b]", "line 3 starts a second"),
        ] {
            let (file, layout) = (file.as_bytes(), "names: [...]");
            for error in [parse::<File>(file), parse_secret(file, layout)] {
                let error = error.unwrap_err();
                assert!(error.starts_with(expected), "{error}");
            }
        }
        let error = parse::<File>(b"\nnmaes: []").unwrap_err();
        assert!(
            error.starts_with("line 2: unknown field `nmaes`"),
            "{error}"
        );
    }

    #[test]
    fn errors_never_quote_a_secret_file() {
        for file in ["s3cret: 1", "{s3cret, s3cret}", "names: [s3cret", "s3cret"] {
            let file = file.as_bytes();
            let errors = [
                parse_secret::<File>(file, "names: [...]").err(),
                parse_secret::<Value>(file, "names: [...]").err(),
            ];
            assert!(errors[0].is_some() && !format!("{errors:?}").contains("s3cret"));
        }
    }

    #[test]
    fn list_may_be_commented_out_or_a_single_string() {
        for (file, expected) in [
            ("# names: [a]", ""),
            ("names:\n# - a", ""),
            ("names:\n- # a", ""),
            ("names:\n- # a\n- b\n- 007", "b 007"),
            ("names: a", "a"),
        ] {
            let parsed: File = parse(file.as_bytes()).unwrap();
            assert_eq!(parsed.names.join(" "), expected, "{file}");
        }
    }
}
