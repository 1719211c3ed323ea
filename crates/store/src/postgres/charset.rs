//! Escapes the characters that a database cannot store, so that no text stops the projection.
//!
//! No database stores NUL, and only ASCII is safe in one that is not in UTF-8. Any other character
//! is written as in `<U+3042>`, which is also valid inside a JSON string. A `<` that precedes `U+`
//! is escaped too, so distinct keys stay distinct and an audit can restore the text.

use std::borrow::Cow;
use std::fmt::Write as _;

use dmq_metadata::Fingerprint;
use sqlx::{PgConnection, Row as _};

use crate::sql::SqlError;

const ESCAPE: &str = "<U+";
/// Follows the start of a shortened field, and precedes the hash of the whole field.
const SHORTENED: &str = "<U+...";
/// An index entry can have about 2,700 bytes. The longest unescaped property name has fewer than
/// this.
const KEY_BYTES_MAX: usize = 2_500;
/// A name has at most three long fields, which fit even if each character takes four bytes.
const FIELD_CHARS_MAX: usize = 180;

/// A row in the migrations table marks a database in which all text outside ASCII is escaped. 0.6.0
/// escaped less, so each release would miss the keys that the other wrote. The mark is an unknown
/// migration to 0.6.0, which therefore rebuilds the database after a rollback.
const MARK: &str = "
    INSERT INTO dmq_migrations (version, description, success, checksum, execution_time)
    VALUES (0, 'ASCII only', true, '', 0) ON CONFLICT DO NOTHING";
const UNMARK: &str = "DELETE FROM dmq_migrations WHERE version = 0";
const IS_MARKED: &str = "SELECT EXISTS (SELECT FROM dmq_migrations WHERE version = 0)";

/// The characters that are stored without an escape.
#[derive(Debug, Default)]
pub(super) enum Charset {
    /// All but NUL.
    #[default]
    Unicode,
    Ascii {
        /// PostgreSQL's name for the database's encoding.
        encoding: String,
    },
}

impl Charset {
    pub(super) async fn of(connection: &mut PgConnection) -> sqlx::Result<Self> {
        let shown = sqlx::raw_sql("SHOW server_encoding").fetch_one(connection);
        let encoding: String = shown.await?.try_get(0)?;
        Ok(match encoding.as_str() {
            // `SQL_ASCII` stores whichever bytes it is given.
            "UTF8" | "SQL_ASCII" => Self::Unicode,
            _ => Self::Ascii { encoding },
        })
    }

    /// Whether the stored rows are escaped as they would be now.
    pub(super) async fn matches_rows(&self, connection: &mut PgConnection) -> sqlx::Result<bool> {
        let marked = sqlx::raw_sql(IS_MARKED).fetch_one(connection).await?;
        Ok(marked.try_get::<bool, _>(0)? == matches!(self, Self::Ascii { .. }))
    }

    /// Returns the statement that records how the rows are escaped.
    pub(super) fn record(&self) -> &'static str {
        match self {
            Self::Unicode => UNMARK,
            Self::Ascii { .. } => MARK,
        }
    }

    pub(super) fn warning(&self) -> Option<String> {
        let Self::Ascii { encoding } = self else {
            return None;
        };
        Some(format!(
            "its encoding is {encoding}, so characters outside ASCII are stored as in <U+3042>; \
             recreate the database with ENCODING 'UTF8'"
        ))
    }

    /// Returns `text` in a form that the database can store.
    pub(super) fn escape<'t>(&self, text: impl Into<Cow<'t, str>>) -> Cow<'t, str> {
        let text = text.into();
        if !text.contains(ESCAPE) && text.chars().all(|character| self.has(character)) {
            return text;
        }
        let mut escaped = String::with_capacity(2 * text.len());
        for (position, character) in text.char_indices() {
            if self.has(character) && !text[position..].starts_with(ESCAPE) {
                escaped.push(character);
            } else {
                // Writing to a `String` cannot fail.
                let _ = write!(escaped, "{ESCAPE}{:04X}>", u32::from(character));
            }
        }
        escaped.into()
    }

    /// Escapes the name of a property, which is the only key that can outgrow an index entry. It is
    /// then shortened field by field, so that the views still find each field.
    pub(super) fn escape_key<'t>(&self, name: &'t str) -> Escaped<'t> {
        let escaped = self.escape(name);
        if escaped.len() <= KEY_BYTES_MAX {
            return Escaped(escaped);
        }
        let shorten = |field: &str| match field.char_indices().nth(FIELD_CHARS_MAX) {
            Some((end, _)) => {
                let hash = Fingerprint::of(&[field.as_bytes()]).0;
                format!("{}{SHORTENED}{hash:032x}>", &field[..end])
            }
            None => field.to_owned(),
        };
        let fields: Vec<String> = escaped.split('|').map(shorten).collect();
        Escaped(fields.join("|").into())
    }

    fn has(&self, character: char) -> bool {
        character != '\0' && (character.is_ascii() || matches!(self, Self::Unicode))
    }
}

/// Text that must not be escaped again.
pub(super) struct Escaped<'t>(pub(super) Cow<'t, str>);

/// Reverses [`Charset::escape`]. A shortened name is an error, but not an invalid value.
pub(super) fn unescape(text: String) -> Result<String, SqlError> {
    if text.contains(SHORTENED) {
        let reason = "a name was shortened to fit the database's encoding, so it cannot be read";
        return Err(SqlError::Unavailable(reason.to_owned()));
    }
    let Some((start, rest)) = text.split_once(ESCAPE) else {
        return Ok(text);
    };
    let mut restored = start.to_owned();
    for part in rest.split(ESCAPE) {
        let escaped = part.split_once('>').and_then(|(digits, after)| {
            let code = u32::from_str_radix(digits, 16).ok()?;
            Some((char::from_u32(code)?, after))
        });
        if let Some((character, after)) = escaped {
            restored.push(character);
            restored.push_str(after);
        } else {
            restored.extend([ESCAPE, part]);
        }
    }
    Ok(restored)
}

#[cfg(test)]
mod tests {
    use dmq_ids::Rng;

    use super::*;

    #[test]
    fn any_text_is_restored_from_characters_that_the_database_has() {
        let latin = Charset::Ascii {
            encoding: "LATIN1".to_owned(),
        };
        assert_eq!(latin.escape("é<あ\0"), "<U+00E9><<U+3042><U+0000>");
        assert_eq!(Charset::Unicode.escape("é<あ\0"), "é<あ<U+0000>");
        let parts = ["<", "U+", "<U+", "3042", ">", "...", "\0", "é", "あ", "😀"];
        for seed in 0..2_000 {
            let mut random = Rng::new(seed);
            let text: String = (0..8)
                .filter_map(|_| random.pick(&parts).copied())
                .collect();
            for charset in [&latin, &Charset::Unicode] {
                let escaped = charset.escape(&text).into_owned();
                assert!(escaped.chars().all(|c| charset.has(c)), "seed {seed}");
                assert_eq!(unescape(escaped).unwrap(), text, "seed {seed}");
            }
        }
    }
}
