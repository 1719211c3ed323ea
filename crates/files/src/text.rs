//! Text encodings: UTF-8 and UTF-16, which Windows PowerShell writes, with or without a byte order
//! mark.

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Decodes a file that has no comments, so that every byte matters.
///
/// # Errors
/// Fails if the file is binary or in another encoding, such as Latin-1.
pub fn decode(file: &[u8]) -> Result<String, String> {
    String::from_utf8(normalize(file)?).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        not_utf8(valid.split(|byte| *byte == b'\n').count())
    })
}

/// Converts UTF-16 to UTF-8 and removes the byte order mark. Bytes in other encodings are kept,
/// because they are harmless in a comment. The caller must reject them anywhere else.
///
/// # Errors
/// Fails if the file is binary.
pub fn normalize(file: &[u8]) -> Result<Vec<u8>, String> {
    // Our formats start with an ASCII character, so a zero in the first two bytes indicates UTF-16.
    let bytes = match file {
        [0xff, 0xfe, ..] | [_, 0, ..] => from_utf16(file, u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, _, ..] => from_utf16(file, u16::from_be_bytes),
        _ => Some(file.to_vec()),
    };
    let mut bytes = bytes
        .filter(|bytes| !bytes.contains(&0))
        .ok_or("the file is binary, or neither UTF-8 nor UTF-16; save it as UTF-8")?;
    let (starts, _) = bytes.as_chunks::<3>();
    let marks = starts.iter().take_while(|start| *start == BYTE_ORDER_MARK);
    bytes.drain(..marks.count() * BYTE_ORDER_MARK.len());
    Ok(bytes)
}

pub(super) fn not_utf8(line: usize) -> String {
    format!("line {line} is not valid UTF-8; save the file as UTF-8")
}

fn from_utf16(file: &[u8], unit: fn([u8; 2]) -> u16) -> Option<Vec<u8>> {
    let (pairs, []) = file.as_chunks::<2>() else {
        return None;
    };
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    text.ok().map(String::into_bytes)
}

/// Returns `text` in every supported encoding, with either line ending.
#[cfg(test)]
pub(crate) fn as_saved(text: &str) -> Vec<Vec<u8>> {
    let mut all = Vec::new();
    for mark in ["", "\u{feff}"] {
        for ending in ["\n", "\r\n"] {
            let text = format!("{mark}{}", text.replace('\n', ending));
            all.push(text.encode_utf16().flat_map(u16::to_le_bytes).collect());
            all.push(text.encode_utf16().flat_map(u16::to_be_bytes).collect());
            all.push(text.into_bytes());
        }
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
            }
        }
    }

    #[test]
    fn other_encodings_are_rejected_rather_than_guessed() {
        for (file, cause) in [
            (&b"a\nb\xe4\n"[..], "line 2 is not valid UTF-8"),
            (b"\xff\xfe\0\0a\0\0\0", "neither UTF-8 nor UTF-16"),
            (b"\xff\xfea\0b", "neither UTF-8 nor UTF-16"),
            (b"\xff\xfe\x00\xd8", "neither UTF-8 nor UTF-16"),
            (b"one\nt\0w\0o\0", "neither UTF-8 nor UTF-16"),
        ] {
            let error = decode(file).unwrap_err();
            assert!(error.contains(cause), "{file:?}: {error}");
        }
    }
}
