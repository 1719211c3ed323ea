//! Syntax checks for names and values that the API server does not validate.

/// Whether `text` is 1 to 64 letters, digits, underscores or hyphens, optionally ending in `=` or
/// `==`.
pub(super) fn is_cluster_id(text: &str) -> bool {
    let padded = text.strip_suffix("==").or(text.strip_suffix('='));
    let unpadded = padded.unwrap_or(text);
    text.len() <= 64
        && !unpadded.is_empty()
        && unpadded
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"_-".contains(&b))
}

/// Whether `text` is an RFC 1035 label, as required for Service names.
pub(super) fn is_service_name(text: &str) -> bool {
    text.len() <= 63
        && text.starts_with(|c: char| c.is_ascii_lowercase())
        && !text.ends_with('-')
        && text
            .bytes()
            .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
}

/// Whether `text` is a hostname or domain made of RFC 1123 labels. Underscores are also accepted.
pub(super) fn is_domain(text: &str) -> bool {
    let label = |label: &str| {
        (1..=63).contains(&label.len())
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
    };
    text.len() <= 253 && text.split('.').all(label)
}

/// Whether `text` is `major.minor.patch` with an optional pre-release or build suffix.
pub(super) fn is_version(text: &str) -> bool {
    let core = text.split(['-', '+']).next().unwrap_or_default();
    let number = |part: &str| {
        !part.is_empty()
            && part.bytes().all(|b| b.is_ascii_digit())
            && (part == "0" || !part.starts_with('0'))
    };
    let parts: Vec<&str> = core.split('.').collect();
    let rest = &text[core.len()..];
    parts.len() == 3
        && parts.into_iter().all(number)
        && rest
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"-+.".contains(&b))
        && !rest.ends_with(['-', '+', '.'])
}

/// Whether `text` is a database name that needs no URL escaping and fits PostgreSQL's 63-byte
/// limit.
pub(super) fn is_database_name(text: &str) -> bool {
    (1..=63).contains(&text.len())
        && text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && text
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"_-".contains(&b))
}

/// Whether `text` looks like an image reference. This only catches typos.
pub(super) fn is_image(text: &str) -> bool {
    !text.is_empty()
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && !text.ends_with(['/', ':', '@', '.', '-'])
        && !text.contains("//")
        && text
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"._-/:@".contains(&b))
}

pub(super) fn is_label_value(text: &str) -> bool {
    text.is_empty() || is_qualified(text)
}

/// Whether `text` is a valid label or annotation key: a name with an optional `<domain>/` prefix.
pub(super) fn is_label_key(text: &str) -> bool {
    match text.split_once('/') {
        Some((prefix, name)) => is_domain(&prefix.to_lowercase()) && is_qualified(name),
        None => is_qualified(text),
    }
}

fn is_qualified(text: &str) -> bool {
    let edge = |c: char| c.is_ascii_alphanumeric();
    (1..=63).contains(&text.len())
        && text.starts_with(edge)
        && text.ends_with(edge)
        && text
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(rule: fn(&str) -> bool, good: &[&str], bad: &[&str]) {
        for text in good {
            assert!(rule(text), "'{text}' should be accepted");
        }
        for text in bad {
            assert!(!rule(text), "'{text}' should be rejected");
        }
    }

    #[test]
    fn cluster_id_may_end_in_base64_padding() {
        check(
            is_cluster_id,
            &["a", "a=", "MkU3OEVBNTcwNTJENDM2Qg=="],
            &["", "==", "a===", "a=b", &"a".repeat(65)],
        );
    }

    #[test]
    fn version_requires_major_minor_patch() {
        check(
            is_version,
            &["0.1.0", "1.20.3", "1.0.0-rc.1", "1.0.0+build"],
            &[
                "", "1", "1.2", "v1.2.3", "1.2.3.4", "01.2.3", "1.2.x", "1.2.3-", "latest",
            ],
        );
    }

    #[test]
    fn service_name_must_be_an_rfc_1035_label() {
        check(
            is_service_name,
            &["meta", "m1", "a-b"],
            &["", "1meta", "a.b", "-a", "a-", "Meta", "a_b"],
        );
    }

    #[test]
    fn database_name_must_be_url_safe_and_at_most_63_bytes() {
        check(
            is_database_name,
            &["dmq_7", "_x", "team-a_7"],
            &["", "7", "a b", "a/b", "dmq_{nodeid}", &"x".repeat(64)],
        );
    }

    #[test]
    fn malformed_labels_and_images_are_rejected() {
        check(
            is_label_value,
            &["", "a", "a.b_c-d"],
            &["-a", "a b", &"x".repeat(64)],
        );
        check(
            is_label_key,
            &["team", "example.com/team"],
            &["", "a/b/c", "/x", "a b"],
        );
        check(
            is_image,
            &["postgres:15", "host:5000/a/b:1", "a@sha256:0f"],
            &["", "a b", "a:", "/a", "a//b"],
        );
    }
}
