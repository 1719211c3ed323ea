//! Reads `GET /snapshot` row by row, because the JSON of a million partitions takes hundreds of
//! megabytes.

use super::changes::READ_TIMEOUT;
use super::{Client, ClientError};
use crate::rest::changes::{ChangeEvent, ChangedRow};

/// The text that precedes the first row. It cannot occur inside a JSON string.
const ROWS_START: &[u8] = br#""changes":["#;

impl Client {
    /// Reads `/snapshot?{query}` from one node, and passes each row to `on_row` as it arrives.
    /// Returns the snapshot event without its rows. After an error, discard the rows.
    pub async fn scan_state_of(
        &self,
        node: &str,
        query: &str,
        mut on_row: impl FnMut(ChangedRow),
    ) -> Result<ChangeEvent, ClientError> {
        let silent = |_| ClientError::Silent(READ_TIMEOUT);
        let path = format!("/snapshot?{query}");
        let opened = tokio::time::timeout(READ_TIMEOUT, self.stream(node, &path)).await;
        let (mut response, mut parser) = (opened.map_err(silent)??, RowParser::default());
        loop {
            let chunk = tokio::time::timeout(READ_TIMEOUT, response.chunk()).await;
            let Some(chunk) = chunk.map_err(silent)?.map_err(ClientError::Transport)? else {
                return parser.finish(on_row).map_err(ClientError::Decode);
            };
            parser
                .push(&chunk, &mut on_row)
                .map_err(ClientError::Decode)?;
        }
    }
}

/// Removes the rows from the JSON of an event as soon as they are complete.
#[derive(Default)]
struct RowParser {
    /// The text so far, without the rows that have been parsed.
    text: Vec<u8>,
    /// The offset just after [`ROWS_START`], once that has arrived.
    rows_at: Option<usize>,
}

impl RowParser {
    fn push(&mut self, chunk: &[u8], mut on_row: impl FnMut(ChangedRow)) -> serde_json::Result<()> {
        // Search only the new text, and as much of the old as a split match needs.
        let searched = self.text.len().saturating_sub(ROWS_START.len());
        self.text.extend_from_slice(chunk);
        self.rows_at = self.rows_at.or_else(|| {
            let mut parts = self.text[searched..].windows(ROWS_START.len());
            Some(searched + parts.position(|part| part == ROWS_START)? + ROWS_START.len())
        });
        let Some(start) = self.rows_at else {
            return Ok(());
        };
        let mut end = start;
        loop {
            match &self.text[end..] {
                [] | [b']', ..] => break,
                [b',', ..] => end += 1,
                rest => {
                    let mut rows = serde_json::Deserializer::from_slice(rest).into_iter();
                    match rows.next() {
                        Some(Ok(row)) => on_row(row),
                        Some(Err(error)) if !error.is_eof() => return Err(error),
                        _ => break,
                    }
                    end += rows.byte_offset();
                }
            }
        }
        self.text.drain(start..end);
        Ok(())
    }

    /// Parses what is left, which fails if the response was truncated. Rows are left only if a
    /// proxy has reformatted the JSON.
    fn finish(self, on_row: impl FnMut(ChangedRow)) -> serde_json::Result<ChangeEvent> {
        let mut event: ChangeEvent = serde_json::from_slice(&self.text)?;
        event.changes.drain(..).for_each(on_row);
        Ok(event)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SNAPSHOT: &str = concat!(
        r#"{"type":"snapshot","clusterId":"dmq","incarnation":"1","#,
        r#""changes":[{"kind":"featureLevel","featureLevel":16},"#,
        r#"{"kind":"config","resource":"é]\\","name":"\"changes\":[{,\u00e9","value":null},"#,
        r#"{"kind":"flag","name":"a","on":true}],"index":7}"#,
    );

    #[test]
    fn rows_are_parsed_with_any_chunk_size() {
        let whole: ChangeEvent = serde_json::from_str(SNAPSHOT).unwrap();
        for size in 1..=SNAPSHOT.len() {
            let (mut parser, mut changes) = (RowParser::default(), Vec::new());
            for chunk in SNAPSHOT.as_bytes().chunks(size) {
                parser.push(chunk, |row| changes.push(row)).unwrap();
            }
            let event = parser.finish(drop).unwrap();
            assert_eq!(ChangeEvent { changes, ..event }, whole, "size {size}");
        }
    }

    #[test]
    fn truncated_snapshot_is_rejected() {
        for cut in 0..SNAPSHOT.len() {
            let mut parser = RowParser::default();
            parser.push(&SNAPSHOT.as_bytes()[..cut], drop).unwrap();
            assert!(parser.finish(drop).is_err(), "cut at {cut}");
        }
    }

    #[test]
    fn parsed_rows_are_not_retained() {
        let mut parser = RowParser::default();
        parser.push(br#"{"changes":["#, drop).unwrap();
        for _ in 0..100 {
            let row = br#"{"kind":"brokerDeleted","brokerId":1},"#;
            parser.push(row, drop).unwrap();
        }
        assert_eq!(parser.text, br#"{"changes":["#);
    }
}
