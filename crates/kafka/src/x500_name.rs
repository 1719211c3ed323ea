//! The principal of a client certificate. ACLs and super users are written for Kafka, so the
//! subject must read exactly as Java's `X500Principal.getName()` prints it.

use std::fmt::Write as _;

const OBJECT_IDENTIFIER: u8 = 0x06;
const UTF8_STRING: u8 = 0x0c;
/// `PrintableString`, `TeletexString`, `IA5String` and `GeneralString`.
const LATIN1_STRINGS: [u8; 4] = [0x13, 0x14, 0x16, 0x1b];
const BMP_STRING: u8 = 0x1e;
const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;

/// The keywords of RFC 2253. Any other attribute is printed as its OID and its encoded value.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// Returns a principal such as `User:CN=broker,O=Shop`, or `None` if the subject is malformed.
/// `subject` is the content of the DER sequence, without its tag and length.
pub fn principal(mut subject: &[u8]) -> Option<String> {
    let mut names = Vec::new();
    while !subject.is_empty() {
        let (mut set, mut attributes) = (expect(&mut subject, SET)?, Vec::new());
        while !set.is_empty() {
            attributes.push(attribute(expect(&mut set, SEQUENCE)?)?);
        }
        names.push(attributes.join("+"));
    }
    names.reverse();
    Some(format!("User:{}", names.join(",")))
}

fn attribute(mut bytes: &[u8]) -> Option<String> {
    let oid = dotted(expect(&mut bytes, OBJECT_IDENTIFIER)?)?;
    let encoded = bytes;
    let (tag, value) = read(&mut bytes)?;
    if !bytes.is_empty() {
        return None;
    }
    let known = KEYWORDS.iter().find(|(known, _)| *known == oid);
    let keyword = known.map(|(_, keyword)| *keyword);
    if let Some((keyword, text)) = keyword.zip(text(tag, value)) {
        return Some(format!("{keyword}={}", escape(&text)));
    }
    let mut printed = format!("{}=#", keyword.unwrap_or(&oid));
    for byte in encoded {
        write!(printed, "{byte:02x}").ok()?;
    }
    Some(printed)
}

/// Decodes a string as Java 25 does. Java 17 reads every type as UTF-8, which garbles some.
fn text(tag: u8, value: &[u8]) -> Option<String> {
    match tag {
        UTF8_STRING => Some(String::from_utf8_lossy(value).into_owned()),
        BMP_STRING => {
            let unit = |pair: &[u8]| pair.try_into().map_or(0xfffd, u16::from_be_bytes);
            let units: Vec<u16> = value.chunks(2).map(unit).collect();
            Some(String::from_utf16_lossy(&units))
        }
        _ if LATIN1_STRINGS.contains(&tag) => Some(value.iter().copied().map(char::from).collect()),
        _ => None,
    }
}

fn escape(text: &str) -> String {
    let padding = [' ', '\r'];
    let start = text.len() - text.trim_start_matches(padding).len();
    let inner = start..text.trim_end_matches(padding).len();
    let mut escaped = String::new();
    for (at, character) in text.char_indices() {
        if character == '\0' {
            escaped.push_str("\\00");
            continue;
        }
        if !inner.contains(&at) || ",=+<>#;\"\\".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

/// Formats an OID. An arc may have up to 128 bits, which is enough for a UUID.
fn dotted(bytes: &[u8]) -> Option<String> {
    if *bytes.last()? >= 0x80 {
        return None;
    }
    let mut arcs = Vec::new();
    for digits in bytes.split_inclusive(|byte| *byte < 0x80) {
        let push = |arc: u128, byte: &u8| Some(arc.checked_mul(128)? | u128::from(byte & 0x7f));
        let arc = digits.iter().try_fold(0, push)?;
        if arcs.is_empty() {
            let first = (arc / 40).min(2);
            arcs.push(format!("{first}.{}", arc - 40 * first));
        } else {
            arcs.push(arc.to_string());
        }
    }
    Some(arcs.join("."))
}

fn expect<'a>(bytes: &mut &'a [u8], expected: u8) -> Option<&'a [u8]> {
    let (tag, value) = read(bytes)?;
    (tag == expected).then_some(value)
}

/// Reads the tag and the content of one DER value of up to 64 KiB.
fn read<'a>(bytes: &mut &'a [u8]) -> Option<(u8, &'a [u8])> {
    let (tag, length, rest) = match *bytes {
        [tag, length @ 0..=0x7f, rest @ ..] | [tag, 0x81, length, rest @ ..] => {
            (*tag, usize::from(*length), rest)
        }
        [tag, 0x82, high, low, rest @ ..] => {
            (*tag, usize::from(u16::from_be_bytes([*high, *low])), rest)
        }
        _ => return None,
    };
    let (value, rest) = rest.split_at_checked(length)?;
    *bytes = rest;
    Some((tag, value))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use dmq_ids::Rng;

    use super::*;

    /// Encoded subjects, and what `X500Principal.getName()` returns for them in Java 25.
    #[rustfmt::skip]
    const JAVA: &[(&str, &str)] = &[
        ("3000", ""),
        ("3028310b3009060355040613024445310d300b060355040a0c04412c2042310a300806035504030c0162",
            "CN=b,O=A\\, B,C=DE"),
        ("30163114300806035504030c01613008060355040b0c0162", "CN=a+OU=b"),
        ("301631143008060355040b0c0162300806035504030c0161", "OU=b+CN=a"),
        ("300c310a30080603550407160178", "L=x"),
        ("300c310a30080603550408160178", "ST=x"),
        ("300c310a30080603550409160178", "STREET=x"),
        ("300c310a30080603550405160178", "2.5.4.5=#160178"),
        ("300c310a3008060355040c160178", "2.5.4.12=#160178"),
        ("30133111300f060a0992268993f22c640119160178", "DC=x"),
        ("30133111300f060a0992268993f22c640101160178", "UID=x"),
        ("30123110300e06092a864886f70d010901160178", "1.2.840.113549.1.9.1=#160178"),
        ("300c310a30080603883703160178", "2.999.3=#160178"),
        ("301d311b301906146983f09da7ebcfdee0c7a1a7b2c0948cc8f9d776160178",
            "2.25.329800735698586629295641978511506172918=#160178"),
        ("300b3109300706035504030c00", "CN="),
        ("30163114301206035504030c0b2c3d2b3c3e233b225c2f2a", "CN=\\,\\=\\+\\<\\>\\#\\;\\\"\\\\/*"),
        ("30123110300e06035504030c0720206120622020", "CN=\\ \\ a b\\ \\ "),
        ("300e310c300a06035504030c03202020", "CN=\\ \\ \\ "),
        ("300f310d300b06035504030c040d610d0d", "CN=\\\ra\\\r\\\r"),
        ("300f310d300b06035504030c040a09610a", "CN=\n\ta\n"),
        ("300e310c300a06035504030c03610062", "CN=a\\00b"),
        ("30143112301006035504030c09c3a9e697a5f09f9880", "CN=\u{e9}\u{65e5}\u{1f600}"),
        ("300e310c300a06035504030c03615c20", "CN=a\\\\\\ "),
        ("300e310c300a06035504030c0361ff62", "CN=a\u{fffd}b"),
        ("300d310b30090603550403130261e9", "CN=a\u{e9}"),
        ("300e310c300a0603550403160361c3a9", "CN=a\u{c3}\u{a9}"),
        ("300d310b30090603550403140261e9", "CN=a\u{e9}"),
        ("300e310c300a0603550403140361c3a9", "CN=a\u{c3}\u{a9}"),
        ("300f310d300b06035504031e04006100e9", "CN=a\u{e9}"),
        ("300f310d300b06035504031e0400610062", "CN=ab"),
        ("300d310b300906035504031e0265e5", "CN=\u{65e5}"),
        ("300f310d300b06035504031c0400000061", "CN=#1c0400000061"),
        ("300c310a300806035504031b0161", "CN=a"),
        ("300c310a30080603550403120131", "CN=#120131"),
        ("300c310a300806035504031a0161", "CN=#1a0161"),
        ("300c310a30080603550403040161", "CN=#040161"),
        ("30023100", ""),
    ];

    fn wrap(tag: u8, content: &[u8]) -> Vec<u8> {
        let length = u16::try_from(content.len()).unwrap().to_be_bytes();
        [&[tag, 0x82][..], &length[..], content].concat()
    }

    fn common_name(name: &str) -> Vec<u8> {
        let oid = wrap(OBJECT_IDENTIFIER, &[0x55, 4, 3]);
        wrap(
            SEQUENCE,
            &[oid, wrap(UTF8_STRING, name.as_bytes())].concat(),
        )
    }

    #[test]
    fn principal_matches_java() {
        for (hex, name) in JAVA {
            let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
            let subject: Vec<u8> = (4..hex.len()).step_by(2).map(byte).collect();
            assert_eq!(principal(&subject), Some(format!("User:{name}")), "{hex}");
        }
    }

    #[test]
    fn different_subjects_never_share_a_principal() {
        let pieces = ["a", ",", "+", "CN=a", "\\", " ", "\0", "00", "#"];
        let (mut rng, mut seen) = (Rng::new(1), BTreeMap::new());
        for _ in 0..5_000 {
            let mut subject = Vec::new();
            for _ in 0..=rng.below(2) {
                let mut set = Vec::new();
                for _ in 0..=rng.below(2) {
                    let length = rng.below(4);
                    let name: String = (0..length).map(|_| pieces[rng.below(9)]).collect();
                    set.extend(common_name(&name));
                }
                subject.extend(wrap(SET, &set));
            }
            let earlier = seen.insert(principal(&subject).unwrap(), subject.clone());
            assert!(earlier.is_none_or(|earlier| earlier == subject));
        }
    }

    #[test]
    fn truncated_subject_is_rejected() {
        let subject = wrap(SET, &common_name(&"a".repeat(300)));
        assert!(principal(&subject).is_some());
        for length in 1..subject.len() {
            assert_eq!(principal(&subject[..length]), None);
        }
    }
}
