//! PEM files, as editors and shells save them.

use crate::text;

/// Repairs what would make the PEM parser skip a section: UTF-16, the indentation of text that was
/// copied from YAML, and the byte order marks and missing newlines of concatenated files.
///
/// The result is UTF-8. It contains a zero byte only if the file is binary, or UTF-16 without a
/// byte order mark.
pub fn clean_pem(file: &[u8]) -> Vec<u8> {
    let text = text::decode_lossy(file).replace('\u{feff}', "");
    let text = text.replace("----------BEGIN", "-----\n-----BEGIN");
    let lines: Vec<&str> = text.split('\n').map(str::trim).collect();
    lines.join("\n").into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pem_is_the_same_however_it_is_indented_and_encoded() {
        let pem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        for indent in ["", "    ", "\t", "\u{a0}"] {
            let indented = format!("{indent}{}", pem.replace('\n', &format!("\n{indent}")));
            for file in text::as_saved(&indented) {
                assert_eq!(clean_pem(&file), pem.as_bytes(), "{file:?}");
            }
        }
    }
}
