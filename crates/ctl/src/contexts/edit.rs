//! Changes a YAML file while keeping its comments and layout.
//!
//! It edits lines of bytes, so that a comment in an unknown encoding survives too. It understands
//! only block mappings, so the caller must check that the result has the intended value.

use serde_json::{Value, json};

/// Rewrites only the entries that differ between `old`, which is the file's value, and `new`.
pub(crate) fn update(file: &[u8], old: &Value, new: &Value) -> anyhow::Result<Vec<u8>> {
    let mut output = Output::like(file);
    output.mapping(&lines(file), old, new)?;
    Ok(output.bytes)
}

/// Rewrites the whole file, with its comments at the top.
pub(crate) fn rewrite(file: &[u8], new: &Value) -> anyhow::Result<Vec<u8>> {
    let mut output = Output::like(file);
    output.comments(&lines(file), 0);
    output.value(new, 0, &[])?;
    Ok(output.bytes)
}

struct Output {
    bytes: Vec<u8>,
    line_ending: &'static [u8],
}

impl Output {
    fn like(file: &[u8]) -> Self {
        let is_crlf = file.windows(2).any(|pair| pair == b"\r\n");
        Self {
            bytes: Vec::new(),
            line_ending: if is_crlf { b"\r\n" } else { b"\n" },
        }
    }

    fn mapping(&mut self, lines: &[&[u8]], old: &Value, new: &Value) -> anyhow::Result<()> {
        let first = lines.iter().find(|line| has_content(line));
        let depth = first.map_or(0, |line| indent(line));
        let mut added = new.as_object().cloned().unwrap_or_default();
        added.retain(|key, value| old.get(key) != Some(value));
        let mut rest = lines;
        while let Some(start) = rest.iter().position(|line| has_content(line)) {
            self.copy(&rest[..start]);
            let (entry, after) = rest[start..].split_at(entry_length(&rest[start..], depth));
            let key = key(entry[0]);
            added.remove(&key);
            match (old.get(&key), new.get(&key)) {
                (old, new) if old == new => self.copy(entry),
                (_, None) => {}
                (Some(old), Some(new)) if new.is_object() && is_block(entry) => {
                    self.copy(&entry[..1]);
                    self.mapping(&entry[1..], old, new)?;
                }
                (_, Some(new)) => {
                    self.comments(&entry[1..], depth);
                    self.value(&json!({key: new}), depth, split_comment(entry[0]).1)?;
                }
            }
            rest = after;
        }
        self.copy(rest);
        if !added.is_empty() {
            self.value(&added.into(), depth, &[])?;
        }
        Ok(())
    }

    /// Writes a value, with `comment` after its first line.
    fn value(&mut self, value: &Value, depth: usize, mut comment: &[u8]) -> anyhow::Result<()> {
        for line in serde_yaml::to_string(value)?.lines() {
            self.line(depth, &[line.as_bytes(), comment].concat());
            comment = &[];
        }
        Ok(())
    }

    fn comments(&mut self, lines: &[&[u8]], depth: usize) {
        let comments = lines.iter().map(|line| split_comment(line).1.trim_ascii());
        for comment in comments.filter(|comment| !comment.is_empty()) {
            self.line(depth, comment);
        }
    }

    fn copy(&mut self, lines: &[&[u8]]) {
        for line in lines {
            self.line(0, line);
        }
    }

    fn line(&mut self, depth: usize, line: &[u8]) {
        self.bytes.extend(std::iter::repeat_n(b' ', depth));
        self.bytes.extend(line.iter().chain(self.line_ending));
    }
}

fn lines(file: &[u8]) -> Vec<&[u8]> {
    let lines = file.split_inclusive(|byte| *byte == b'\n');
    // YAML also ends a line at a carriage return alone.
    let lines = lines.flat_map(|line| line.trim_ascii_end().split(|byte| *byte == b'\r'));
    lines.collect()
}

fn indent(line: &[u8]) -> usize {
    line.len() - line.trim_ascii_start().len()
}

fn has_content(line: &[u8]) -> bool {
    !matches!(split_comment(line).0, b"" | b"---" | b"...")
}

/// Counts the lines of the first entry. Comments after its last line belong to the next entry.
fn entry_length(lines: &[&[u8]], depth: usize) -> usize {
    // The dashes of a list may be level with its key.
    let continues = |line: &[u8]| indent(line) > depth || line.trim_ascii().starts_with(b"- ");
    let later = lines.iter().enumerate().skip(1);
    let content = later.filter(|(_, line)| has_content(line));
    let last = content.take_while(|(_, line)| continues(line)).last();
    last.map_or(1, |(position, _)| position + 1)
}

/// Whether an entry's value is on the lines below its key.
fn is_block(entry: &[&[u8]]) -> bool {
    entry.len() > 1 && split_comment(entry[0]).0.ends_with(b":")
}

fn key(line: &[u8]) -> String {
    let line = format!("{} ", String::from_utf8_lossy(line));
    let (key, _) = line.split_once(": ").unwrap_or_default();
    key.trim().trim_matches(['"', '\'']).to_owned()
}

/// Splits a line before its comment and the spaces that precede it.
fn split_comment(line: &[u8]) -> (&[u8], &[u8]) {
    let is_start = |at: &usize| line[*at] == b'#' && (*at == 0 || b" \t".contains(&line[at - 1]));
    let start = (0..line.len()).find(is_start).unwrap_or(line.len());
    line.split_at(line[..start].trim_ascii_end().len())
}
