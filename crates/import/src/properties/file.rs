//! Java's properties format, as Kafka reads it.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use java_properties::{LineContent, PropertiesIter};

/// The keys and values of a file. It has no `Debug`, because values may be secrets.
pub struct Properties(pub(super) BTreeMap<String, Entry>);

pub(super) struct Entry {
    /// Trimmed, as by Kafka.
    pub(super) value: String,
    pub(super) line: usize,
}

impl Properties {
    /// Parses a file that has no byte order mark. The last value of a key counts.
    ///
    /// # Errors
    /// Names the line of an invalid escape sequence, but not its text.
    pub fn parse(file: &[u8]) -> Result<Self, String> {
        // Kafka reads Latin-1 even if the file is UTF-8, so a password matches the one that brokers
        // send only if we do too. The parser's own default is Windows-1252.
        let text: String = file.iter().copied().map(char::from).collect();
        // The parser drops a last line that ends in a backslash.
        let text = text.replace("\r\n", "\n").replace('\r', "\n") + "\n";
        let lines: Vec<&str> = text.lines().collect();
        let mut entries = BTreeMap::new();
        for parsed in PropertiesIter::new_with_encoding(text.as_bytes(), encoding_rs::UTF_8) {
            match parsed {
                Ok(parsed) => {
                    let line = parsed.line_number();
                    if let LineContent::KVPair(key, value) = parsed.consume_content() {
                        let value = value.trim_matches(|it| it <= ' ').to_owned();
                        entries.insert(key, Entry { value, line });
                    }
                }
                Err(error) => {
                    let line = error.line_number().unwrap_or(1);
                    // Unlike Java, the parser also unescapes comments.
                    let start = lines.get(line.saturating_sub(1)).copied();
                    if !start.is_some_and(|it| it.trim_start().starts_with(['#', '!'])) {
                        return Err(format!(
                            "line {line} has an invalid or unsupported \\u escape sequence"
                        ));
                    }
                }
            }
        }
        Ok(Self(entries))
    }

    /// Returns the value of each key.
    pub fn into_values(self) -> BTreeMap<String, String> {
        let entries = self.0.into_iter();
        entries.map(|(key, entry)| (key, entry.value)).collect()
    }
}

/// Formats one line, in ASCII. The key must need no escaping. The writer of `java-properties` does
/// not pad a `\u` escape to four digits, so Java would misread its output.
pub(super) fn line(key: &str, value: &str) -> String {
    let mut line = format!("{key}=");
    for unit in value.encode_utf16() {
        match u8::try_from(unit) {
            Ok(b'\\') => line.push_str("\\\\"),
            Ok(byte @ b' '..=b'~') => line.push(char::from(byte)),
            _ => drop(write!(line, "\\u{unit:04x}")),
        }
    }
    line + "\n"
}

/// Returns the items of a comma-separated value.
pub(super) fn items(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|it| !it.is_empty())
}
