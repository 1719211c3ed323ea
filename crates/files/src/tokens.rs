//! Token files, which have one bearer token per line, and `#` comments. Nodes accept every token in
//! a file, and clients send the first.
//!
//! Any other line makes the whole file invalid. Accepting it would grant admin rights to a client
//! that guesses it, and skipping it would keep the tokens after a `/*` valid.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use super::{path, text};
use crate::accounts::parse_hash;

const FILE_BYTES_MAX: usize = 64 * 1024;
/// A shorter token has less than 96 bits of entropy, even if it is random Base64.
const SECRET_LENGTH_MIN: usize = 16;
/// How comments and rules start, in this format and others.
const MARKUP_STARTS: [&str; 6] = ["#", ";", "//", "```", "---", "==="];
/// What surrounds a heading such as `[admin]`.
const BRACKETS: &str = "<>[](){}*=|~";

/// The contents of a token file. It has no `Debug` output, to keep the tokens out of logs.
pub struct TokenFile {
    /// Each token with its line number.
    tokens: Vec<(usize, String)>,
    has_hash: bool,
}

impl TokenFile {
    /// Reads a file. Performs blocking I/O.
    pub fn read(file: &Path) -> Result<Self, String> {
        let mut bytes = Vec::new();
        File::open(path::resolve(file)?)
            .and_then(|file| file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
            .map_err(|error| error.to_string())?;
        Self::parse(&bytes)
    }

    /// Parses the contents of a file. The result has no tokens if all of them are commented out.
    ///
    /// # Errors
    /// Fails if the file is blank, binary or too large, or if a line is not a token. The message
    /// never quotes the file.
    pub fn parse(file: &[u8]) -> Result<Self, String> {
        if file.len() > FILE_BYTES_MAX {
            return Err(format!("the file is larger than {FILE_BYTES_MAX} bytes"));
        }
        let text = text::decode(file)?.replace("\r\n", "\n");
        if text.trim().is_empty() {
            return Err("the file contains no token".to_owned());
        }
        // Beside other lines, a passphrase cannot be told from a banner.
        let allows_spaces = !text.trim().contains(['\n', '\r']);
        let (mut tokens, mut has_hash) = (Vec::new(), false);
        for (number, line) in (1..).zip(text.split(['\n', '\r'])) {
            // Concatenated files have byte order marks in the middle.
            let line = without_comment(line.trim_start_matches('\u{feff}'));
            if is_printed_hash(line) {
                has_hash = true;
            } else if !line.is_empty() && !line.starts_with('#') {
                let token = secret(line);
                check(token, allows_spaces).map_err(|reason| {
                    format!(
                        "line {number} is not a token, because it {reason}; delete it, or start \
                         it with `#`"
                    )
                })?;
                tokens.push((number, token.to_owned()));
            }
        }
        Ok(Self { tokens, has_hash })
    }

    /// Returns the token that a client sends.
    ///
    /// # Errors
    /// Fails if there is none, and explains why.
    pub fn first(&self) -> Result<String, String> {
        let cause = match self.tokens.first() {
            Some((_, token)) => return Ok(token.clone()),
            None if self.has_hash => "it contains the hash of a token, which belongs in auth.file",
            None => "every line is a comment",
        };
        Err(format!("the file contains no token: {cause}"))
    }

    /// Returns what a node compares with the [`secret`] of a request's token.
    pub fn secrets(&self) -> impl Iterator<Item = &str> {
        self.tokens.iter().map(|(_, token)| token.as_str())
    }

    /// Describes what the owner of a node's file should fix, without quoting the file.
    pub fn warnings(&self) -> Vec<String> {
        if let Err(error) = self.first() {
            return vec![error];
        }
        let tokens = self.tokens.iter();
        let short = tokens.filter(|(_, token)| token.len() < SECRET_LENGTH_MIN);
        let warnings = short.map(|(number, _)| {
            format!(
                "the token on line {number} has fewer than {SECRET_LENGTH_MIN} characters, which \
                 is too short to be a secret; generate one with `dmq-metadata token`"
            )
        });
        warnings.collect()
    }
}

/// Strips a trailing comment and the `token:` label that `dmq-metadata token` prints. Nodes also
/// apply this to requests, because a client may send a whole line.
pub fn secret(line: &str) -> &str {
    let line = without_comment(line);
    let is_generated = |rest: &str| rest.len() == 64 && hex::decode(rest).is_ok();
    match line.strip_prefix("token:") {
        Some(rest) if rest.starts_with(char::is_whitespace) || is_generated(rest) => rest.trim(),
        _ => line,
    }
}

fn without_comment(line: &str) -> &str {
    let mut starts = line.match_indices('#').map(|(start, _)| &line[..start]);
    let before = starts.find(|before| before.ends_with(char::is_whitespace));
    before.unwrap_or(line).trim()
}

/// Whether this is the second line that `dmq-metadata token` prints, whose output is a token file.
fn is_printed_hash(line: &str) -> bool {
    line.strip_prefix("hash:").and_then(parse_hash).is_some()
}

/// Returns what shows that `token` is not a secret.
fn check(token: &str, allows_spaces: bool) -> Result<(), &'static str> {
    if token.to_ascii_lowercase().starts_with("hash:") || parse_hash(token).is_some() {
        Err("is a hash")
    } else if !allows_spaces && token.contains(char::is_whitespace) {
        Err("has spaces")
    } else if token.contains(char::REPLACEMENT_CHARACTER) {
        Err("has a damaged character")
    } else if starts_markup(token) || opens_block_comment(token) || is_heading(token) {
        Err("looks like a heading or a comment in another syntax")
    } else {
        Ok(())
    }
}

fn opens_block_comment(line: &str) -> bool {
    let mut words = line.split_whitespace();
    words.any(|word| word.starts_with("/*") || word.starts_with("<!--"))
}

fn starts_markup(line: &str) -> bool {
    // One in 4,096 tokens from `openssl rand -base64 32` starts with two slashes. Padding tells it
    // from a comment, because a padded token that was commented out is two characters too long.
    let is_base64 = line.len() >= SECRET_LENGTH_MIN
        && line.len().is_multiple_of(4)
        && line.starts_with("//")
        && line.ends_with('=')
        && !line.ends_with("===")
        && (line.bytes()).all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte));
    !is_base64 && MARKUP_STARTS.iter().any(|start| line.starts_with(start))
}

/// Whether a line is like `admin:`, `[admin]`, `__admin__` or `...`.
fn is_heading(line: &str) -> bool {
    let is_bracket = |character| BRACKETS.contains(character);
    let is_framed = matches!(
        line.as_bytes(),
        [a, b, .., y, z] if a.is_ascii_punctuation() && [a, a, a] == [b, y, z]
    );
    line.ends_with(':')
        || (line.starts_with(is_bracket) && line.ends_with(is_bracket))
        || is_framed
        || !line.contains(|character: char| character.is_ascii_alphanumeric())
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::accounts::hash;

    const TOKEN: &str = "0f1e2d3c4b5a69788796a5b4c3d2e1f0";

    fn parse(text: &str) -> Result<Vec<String>, String> {
        let file = TokenFile::parse(text.as_bytes())?;
        Ok(file.secrets().map(str::to_owned).collect())
    }

    #[derive(Clone, Debug)]
    enum Line {
        Token(String),
        Ignored(String),
        /// It has the word `s3cret`, unless it has no letters.
        Invalid(String),
    }

    fn lines() -> impl Strategy<Value = Line> {
        let invalid = prop_oneof![
            r"(token: )?(;|//|/\*|<!--|```|---|===) ?s3cret[a-z0-9]{0,20}( ?\*/| ?-->)?",
            r"[a-f0-9]{8} (/\*|<!--) ?s3cret",
            r"(token: )?[<\[({*=|~]{1,2}/?s3cret[>\])}*=|~]{1,2}",
            r"--s3cret--|__s3cret__|\+\+s3cret\+\+|s3cret:",
            r"token:( # s3cret)?|token: #s3cret",
            r"[-=_*.~─管]{1,10}",
            r"(token: |Hash: ?)?(sha256|SHA256):[0-9a-f]{64}|hash: ?s3cret",
            r"s3cret([ \t\u{a0}][a-z]{1,8}){1,3}",
            r"s3cret\u{fffd}",
        ];
        let ignored = r"[ \t]{0,2}(#[ -~]{0,30})?|hash:  sha256:[0-9a-f]{64}";
        prop_oneof![
            4 => "[0-9a-zA-Z]{20}".prop_map(Line::Token),
            4 => ignored.prop_map(Line::Ignored),
            1 => invalid.prop_map(Line::Invalid),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1),
            cases: 1_000,
            ..ProptestConfig::default()
        })]

        #[test]
        fn comments_markers_and_hashes_are_never_tokens(lines in vec(lines(), 1..8)) {
            let (mut text, mut tokens) = ("# Admins\n".to_owned(), Vec::new());
            for line in &lines {
                let (Line::Token(content) | Line::Ignored(content) | Line::Invalid(content)) = line;
                text.extend([content, "\n"]);
                if let Line::Token(token) = line {
                    tokens.push(token);
                }
            }
            let invalid = lines.iter().position(|line| matches!(line, Line::Invalid(_)));
            for file in text::as_saved(&text) {
                match (TokenFile::parse(&file), invalid) {
                    (Ok(file), None) => prop_assert!(file.secrets().eq(tokens.iter().copied())),
                    (Err(error), Some(position)) => {
                        let expected = format!("line {} is not a token", position + 2);
                        prop_assert!(error.starts_with(&expected), "{error}");
                        prop_assert!(!error.contains("s3cret"), "{error}");
                    }
                    (parsed, _) => prop_assert!(false, "{:?}", parsed.err()),
                }
            }
        }
    }

    #[test]
    fn tokens_from_common_generators_are_kept_whole() {
        for token in [
            "//4Zk1Qm9x+Lr0VbT7cYw2Hs8NdE5uJaPo3GfXi6KtA=",
            "++4Zk1Qm9x/Lr0VbT7cYwA==",
            "--4Zk1Qm9x_Lr0VbT7cYwA",
            "eyJhbGciOiJIUzI1NiJ9.e30.c2ln",
            "p4$$#w0rd;[x]:größe",
            "!4Zk1Qm9x%Lr0VbT7cYw?",
        ] {
            assert_eq!(parse(&format!("# ours\n{token}")).unwrap(), [token]);
        }
        assert!(parse("//4Zk1Qm9x+Lr0VbT7cYw2A==").is_err());
    }

    #[test]
    fn passphrase_is_a_token_only_in_a_file_of_one_line() {
        assert_eq!(parse("\nopen sesame\r\n").unwrap(), ["open sesame"]);
        assert_eq!(parse("open --- sesame").unwrap(), ["open --- sesame"]);
        for text in [
            "Admin tokens\n#old",
            "a1 /* old */",
            "// open sesame",
            "//4Zk1Qm9xLr0V== old",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn label_and_trailing_comment_are_not_part_of_the_secret() {
        for line in [
            format!("{TOKEN}\t# Ada's"),
            format!("token: {TOKEN} # Ada's"),
        ] {
            assert_eq!(parse(&line).unwrap(), [TOKEN]);
            assert_eq!(secret(&line), TOKEN);
        }
    }

    #[test]
    fn output_of_the_token_command_is_a_token_file() {
        let second_line = format!("hash:  {}\n", hash(TOKEN));
        let output = format!("token: {TOKEN}\n{second_line}");
        assert_eq!(parse(&output).unwrap(), [TOKEN]);
        let only_hash = TokenFile::parse(second_line.as_bytes()).unwrap();
        assert!(
            only_hash
                .first()
                .unwrap_err()
                .contains("the hash of a token")
        );
    }

    #[test]
    fn warnings_name_lines_without_quoting_them() {
        let file = TokenFile::parse(format!("# ours\n{TOKEN}\ns3cret").as_bytes());
        let [warning] = &file.unwrap().warnings()[..] else {
            panic!("expected one warning");
        };
        assert!(warning.contains("line 3 has fewer") && !warning.contains("s3cret"));
    }
}
