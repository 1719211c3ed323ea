//! Release numbers.

/// `major.minor.patch`.
pub(crate) type Release = (u64, u64, u64);

/// The oldest release of the nodes that this operator manages.
pub(crate) const OLDEST_SUPPORTED: Release = (0, 6, 0);

/// Parses `major.minor.patch`, ignoring any pre-release or build suffix.
pub(crate) fn release(version: &str) -> Option<Release> {
    let numbers = version.split(['-', '+']).next()?;
    let mut parts = numbers.split('.').map(|part| part.parse::<u64>().ok());
    let release = (parts.next()??, parts.next()??, parts.next()??);
    parts.next().is_none().then_some(release)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_versions_do_not_parse() {
        for text in ["", "1", "1.2", "1.2.3.4", "a.b.c", "latest"] {
            assert_eq!(release(text), None, "{text}");
        }
    }
}
