//! Turns bytes into text. A file is UTF-8, unless its byte order mark says that it is UTF-16, which
//! Windows PowerShell writes.

use encoding_rs::{Encoding, UTF_8};

/// Decodes a file.
///
/// # Errors
/// Fails if the file is binary or in another encoding, such as Latin-1.
pub fn decode(file: &[u8]) -> Result<String, String> {
    let (text, encoding, is_malformed) = UTF_8.decode(file);
    reject_zeros(text.as_bytes())?;
    if is_malformed {
        let valid = text.split(char::REPLACEMENT_CHARACTER).next();
        let line = valid.unwrap_or_default().split('\n').count();
        let encoding = encoding.name();
        return Err(format!(
            "line {line} is not valid {encoding}; save the file as UTF-8"
        ));
    }
    // Some tools add a byte order mark to text that already has one.
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

/// Decodes a file of which only the ASCII matters, and replaces what is invalid with U+FFFD.
pub fn decode_lossy(file: &[u8]) -> String {
    UTF_8.decode(file).0.into_owned()
}

/// Returns the bytes of a Java properties file. Kafka reads them as Latin-1, in which every byte is
/// valid, so only a file with a byte order mark is converted.
///
/// # Errors
/// Fails if the file is binary, or does not match its byte order mark.
pub fn properties_bytes(file: &[u8]) -> Result<Vec<u8>, String> {
    if Encoding::for_bom(file).is_some() {
        return decode(file).map(String::into_bytes);
    }
    reject_zeros(file)?;
    Ok(file.to_vec())
}

/// A zero is valid UTF-8, but would silently become a part of a name or a secret.
fn reject_zeros(text: &[u8]) -> Result<(), String> {
    if text.contains(&0) {
        let reason = "the file is binary, UTF-32, or UTF-16 without a byte order mark";
        return Err(format!("{reason}; save it as UTF-8"));
    }
    Ok(())
}

/// Returns `text` in every supported encoding, with either line ending.
#[cfg(test)]
pub(crate) fn as_saved(text: &str) -> Vec<Vec<u8>> {
    let mut all = Vec::new();
    for ending in ["\n", "\r\n"] {
        let text = text.replace('\n', ending);
        let marked = format!("\u{feff}{text}");
        all.push(marked.encode_utf16().flat_map(u16::to_le_bytes).collect());
        all.push(marked.encode_utf16().flat_map(u16::to_be_bytes).collect());
        all.extend([marked.into_bytes(), text.into_bytes()]);
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_encoding_gives_the_same_text() {
        for text in ["", "a", "größe: 🔑"] {
            for file in as_saved(text) {
                assert_eq!(decode(&file).as_deref(), Ok(text), "{file:?}");
                assert_eq!(properties_bytes(&file).unwrap(), text.as_bytes());
            }
        }
        assert_eq!(decode("\u{feff}\u{feff}a".as_bytes()).unwrap(), "a");
    }

    #[test]
    fn other_encodings_are_rejected_rather_than_guessed() {
        for (file, cause) in [
            (&b"a\nb\xe4\n"[..], "line 2 is not valid UTF-8"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
            (b"\xff\xfea\0b", "line 1 is not valid UTF-16LE"),
            (b"\xff\xfe\x00\xd8", "line 1 is not valid UTF-16LE"),
            (b"a\0b\0", "UTF-16 without a byte order mark"),
            (b"\0a\0\xe4", "UTF-16 without a byte order mark"),
        ] {
            let error = decode(file).unwrap_err();
            assert!(error.contains(cause), "{file:?}: {error}");
        }
    }

    #[test]
    fn properties_keep_their_latin1_bytes() {
        assert_eq!(properties_bytes(b"a=\xe4\x80").unwrap(), b"a=\xe4\x80");
        assert!(properties_bytes(b"a\0=\0").is_err());
    }
}
