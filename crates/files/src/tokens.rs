//! Token files, which have one bearer token per line. Nodes accept every token in a file, and
//! clients send the first.
//!
//! A line that may be something other than a secret is never a token, because a node would grant
//! admin rights to any client that guesses it.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use super::{path, text};
use crate::accounts::{generated_token, parse_hash};

const FILE_BYTES_MAX: usize = 64 * 1024;
/// A shorter token has less than 96 bits of entropy, even if it is random Base64.
const SECRET_LENGTH_MIN: usize = 16;
const COMMENT_STARTS: [&str; 6] = ["#", ";", "//", "```", "---", "==="];
const BLOCK_COMMENTS: [(&str, &str); 2] = [("/*", "*/"), ("<!--", "-->")];

/// The contents of a token file. It has no `Debug` output, to keep the tokens out of logs.
pub struct TokenFile {
    /// Each token with its line number. A token keeps its label.
    tokens: Vec<(usize, String)>,
    /// Why lines that are not obviously comments were skipped.
    skipped: Vec<String>,
    has_hash: bool,
}

enum Line<'a> {
    Token(&'a str),
    Comment,
    Hash,
    Spaced(&'a str),
    NotUtf8,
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
    /// Fails if the file is blank, binary or too large. The message never quotes the file.
    pub fn parse(file: &[u8]) -> Result<Self, String> {
        if file.len() > FILE_BYTES_MAX {
            return Err(format!("the file is larger than {FILE_BYTES_MAX} bytes"));
        }
        let bytes = text::normalize(file)?;
        let text = String::from_utf8_lossy(&bytes).replace("\r\n", "\n");
        if text.trim().is_empty() {
            return Err("the file contains no token".to_owned());
        }
        let (mut tokens, mut skipped, mut has_hash) = (Vec::new(), Vec::new(), false);
        let is_single_line = !text.trim().contains(['\n', '\r']);
        let mut block_end = None;
        for (number, line) in (1..).zip(text.split(['\n', '\r'])) {
            match classify(before_block_comment(line, &mut block_end)) {
                // Beside other lines, a passphrase cannot be told from a banner.
                Line::Spaced(phrase) if is_single_line => tokens.push((number, phrase.to_owned())),
                Line::Token(token) => tokens.push((number, token.to_owned())),
                Line::Comment => {}
                Line::Hash => has_hash = true,
                Line::Spaced(_) => skipped.push(format!(
                    "line {number} is ignored, because a token cannot contain spaces; start a \
                     comment with `#`"
                )),
                Line::NotUtf8 => skipped.push(text::not_utf8(number)),
            }
        }
        Ok(Self {
            tokens,
            skipped,
            has_hash,
        })
    }

    /// Returns the token that a client sends.
    ///
    /// # Errors
    /// Fails if there is none, and explains why.
    pub fn first(&self) -> Result<String, String> {
        if let Some((_, token)) = self.tokens.first() {
            return Ok(token.clone());
        }
        let cause = match self.skipped.first() {
            Some(cause) => cause,
            None if self.has_hash => "it contains the hash of a token, which belongs in auth.file",
            None => "every line is a comment or a marker",
        };
        Err(format!("the file contains no token: {cause}"))
    }

    /// Returns what a node compares with the [`secret`] of a request's token.
    pub fn secrets(&self) -> impl Iterator<Item = &str> {
        self.tokens.iter().map(|(_, token)| secret(token))
    }

    /// Describes what the owner of a node's file should fix, without quoting the file.
    pub fn warnings(&self) -> Vec<String> {
        if let Err(error) = self.first() {
            return vec![error];
        }
        let tokens = self.tokens.iter();
        let short = tokens.filter(|(_, token)| secret(token).len() < SECRET_LENGTH_MIN);
        let short = short.map(|(number, _)| {
            format!(
                "the token on line {number} has fewer than {SECRET_LENGTH_MIN} characters, which \
                 is too short to be a secret; generate one with `dmq-metadata token`"
            )
        });
        self.skipped.iter().cloned().chain(short).collect()
    }
}

/// Strips a trailing comment and the `token:` label that `dmq-metadata token` prints. Nodes also
/// apply this to requests, because a client may send a whole line.
pub fn secret(line: &str) -> &str {
    let line = without_comment(line);
    let labelled = line.strip_prefix("token:");
    let labelled = labelled.filter(|rest| rest.starts_with(char::is_whitespace));
    generated_token(line).or(labelled).unwrap_or(line).trim()
}

fn without_comment(line: &str) -> &str {
    let mut starts = line.match_indices('#').map(|(start, _)| &line[..start]);
    let before = starts.find(|before| before.ends_with(char::is_whitespace));
    before.unwrap_or(line).trim()
}

fn classify(line: &str) -> Line<'_> {
    let line = without_comment(line);
    let word = secret(line);
    if line.to_ascii_lowercase().starts_with("hash:") || parse_hash(word).is_some() {
        Line::Hash
    } else if is_comment(word) || is_marker(word) {
        Line::Comment
    } else if word.contains(char::REPLACEMENT_CHARACTER) {
        Line::NotUtf8
    } else if word.contains(char::is_whitespace) {
        Line::Spaced(line)
    } else {
        Line::Token(line)
    }
}

/// Returns the part of a line before any block comment. `end` is what closes the open block.
fn before_block_comment<'a>(line: &'a str, end: &mut Option<&'static str>) -> &'a str {
    // Concatenated files have byte order marks in the middle.
    let line = line.trim_start_matches('\u{feff}');
    if end.is_none() && is_comment(line.trim()) {
        return "";
    }
    let opened = BLOCK_COMMENTS.into_iter().find_map(|(start, end)| {
        let (before, _) = without_comment(line).split_once(start)?;
        (before.is_empty() || before.ends_with(char::is_whitespace)).then_some((before, end))
    });
    let Some((before, closing)) = end.map(|end| ("", end)).or(opened) else {
        return line;
    };
    *end = (!line.contains(closing)).then_some(closing);
    before
}

fn is_comment(line: &str) -> bool {
    // One in 4,096 tokens from `openssl rand -base64 32` starts with two slashes. Padding tells it
    // from a comment, because a padded token that was commented out is two characters too long.
    let is_base64 = line.len() >= SECRET_LENGTH_MIN
        && line.len().is_multiple_of(4)
        && line.starts_with("//")
        && line.ends_with('=')
        && !line.ends_with("===")
        && (line.bytes()).all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte));
    !is_base64 && COMMENT_STARTS.iter().any(|start| line.starts_with(start))
}

/// Whether a line is a rule such as `---`, or a heading such as `==admin==`, `[admin]` or `admin:`.
fn is_marker(line: &str) -> bool {
    let is_framed = matches!(
        line.as_bytes(),
        [a, b, .., y, z] if a.is_ascii_punctuation() && [a, a, a] == [b, y, z]
    );
    let inside = |open, close| line.strip_prefix(open)?.strip_suffix(close);
    let heading = (line.strip_suffix(':'))
        .or_else(|| inside('[', ']'))
        .or_else(|| inside('<', '>'));
    let is_name = |name: &str| (name.chars()).all(|it| it.is_alphanumeric() || "-_.".contains(it));
    let is_border = |letter: char| "<>[](){}*=|~".contains(letter);
    let word = line.trim_matches(|it| is_border(it) || it == '/');
    let is_decorated = line.starts_with(is_border)
        && line.ends_with(is_border)
        && (word.chars()).all(|it| it.is_alphabetic() || "-_.".contains(it));
    is_framed
        || is_decorated
        || heading.is_some_and(is_name)
        || !line.contains(|letter: char| letter.is_ascii_alphanumeric())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::accounts::hash;

    const TOKEN: &str = "0f1e2d3c4b5a69788796a5b4c3d2e1f0";

    fn parse(text: &str) -> TokenFile {
        TokenFile::parse(text.as_bytes()).unwrap()
    }

    fn other_lines() -> Vec<String> {
        let fixed = "#|# old|  # old|#old|// old|//old|; old|/*old*/|<!--old-->|---|...|=====|\
                     ────|```sh|-----BEGIN TOKEN-----|==admin==|[admin]|<token>|tokens:|token:|\
                     token: # old|token: <token>|Admin tokens for production|\u{feff}#old|管理员";
        let hash = hash(TOKEN);
        let made = [
            format!("#{TOKEN}"),
            format!("/*\n{TOKEN}0\n*/"),
            format!("<!-- old:\n{TOKEN}0\n-->"),
            "//AdminTokenFile\n//4Zk1Qm9xLr0VbT7cYwA2Hs\n//4Zk1Qm9x+Lr0VbT7cYw2A==".to_owned(),
            "</tokens>\n[[admin]]\n*admin*\n=admin=\n---production-admins".to_owned(),
            format!("//{TOKEN}"),
            format!("# token: {TOKEN}"),
            format!("hash:  {hash}"),
            format!("Hash:{hash}"),
            hash,
        ];
        fixed.split('|').map(str::to_owned).chain(made).collect()
    }

    #[test]
    fn comments_markers_and_hashes_are_never_tokens() {
        for other in other_lines() {
            let alone = parse(&format!("{other}\n#{TOKEN}"));
            assert_eq!(alone.secrets().count(), 0, "{other}");
            assert!(alone.first().unwrap_err().contains("no token"), "{other}");
            for file in text::as_saved(&format!("\n{other}\n {TOKEN} \n{other}\n")) {
                let file = TokenFile::parse(&file).unwrap();
                assert_eq!(file.secrets().collect::<Vec<_>>(), [TOKEN], "{other}");
                assert_eq!(file.first().unwrap(), TOKEN, "{other}");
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
        ] {
            assert_eq!(parse(token).secrets().collect::<Vec<_>>(), [token]);
        }
    }

    #[test]
    fn passphrase_is_a_token_only_in_a_file_of_one_line() {
        assert_eq!(parse("\nopen sesame\r\n").first().unwrap(), "open sesame");
        assert!(parse("Admin tokens\n#old").first().is_err());
    }

    #[test]
    fn block_comment_starts_after_a_token_but_not_within_a_comment() {
        for text in [
            "a1 /* old:\nb2\n*/\nc3",
            "# /*\na1 # /*\nc3",
            "a1 <!-- b2 -->\nc3",
        ] {
            assert_eq!(parse(text).secrets().collect::<Vec<_>>(), ["a1", "c3"]);
        }
    }

    #[test]
    fn label_and_trailing_comment_are_not_part_of_the_secret() {
        let labelled = format!("token: {TOKEN}");
        for (line, sent) in [
            (format!("{TOKEN}\t# Ada's"), TOKEN),
            (format!("{labelled} # Ada's"), &labelled),
        ] {
            let file = parse(&line);
            assert_eq!(file.secrets().collect::<Vec<_>>(), [TOKEN]);
            assert_eq!(file.first().unwrap(), sent);
            assert_eq!((secret(&line), secret(sent)), (TOKEN, TOKEN));
        }
    }

    #[test]
    fn warnings_name_lines_without_quoting_them() {
        assert!(parse(&format!("# a\n---\n{TOKEN}")).warnings().is_empty());
        let file = TokenFile::parse(b"# J\xf6rg\ns3cret phrase\ns3cret\xe4\ns3cret # J\xf6rg");
        let file = file.unwrap();
        assert_eq!(file.secrets().collect::<Vec<_>>(), ["s3cret"]);
        let warnings = file.warnings();
        let expected = ["line 2 is ignored", "line 3 is not", "line 4 has fewer"];
        assert_eq!(warnings.len(), expected.len());
        for (warning, expected) in warnings.iter().zip(expected) {
            assert!(warning.contains(expected) && !warning.contains("s3cret"));
        }
    }
}
