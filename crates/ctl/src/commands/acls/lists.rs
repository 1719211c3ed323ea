//! Splits the comma-separated lists in ACL flags. `kafka-acls` takes such a list as one name, so
//! that the ACL silently matches nothing.
//!
//! Where a name may itself contain a comma, the flag is rejected unless the comma is written `\,`.

/// The names in one occurrence of a flag. There is at least one.
#[derive(Clone, Debug)]
pub(crate) struct Names(Vec<String>);

/// Returns the names in all occurrences of a flag.
pub(super) fn all(flags: &[Names]) -> impl Iterator<Item = &str> {
    flags.iter().flat_map(|names| &names.0).map(String::as_str)
}

/// Parses names that cannot contain a comma, such as topics and addresses. `\,` still selects an
/// ACL that another tool created for a whole list.
pub(super) fn split(text: &str) -> Result<Names, String> {
    names(parts(text, ",", |_| true).into_iter().map(unescape))
}

/// Parses a name that may contain a comma, such as a group.
pub(super) fn single(text: &str) -> Result<Names, String> {
    if parts(text, ",", |_| true).len() > 1 {
        return Err(
            "repeat the flag for each name, or write `\\,` for a comma in a name".to_owned(),
        );
    }
    split(text)
}

/// Parses principals. A comma, or a semicolon as in `super.users`, separates two of them if a type
/// such as `User:` follows it.
pub(super) fn principals(text: &str) -> Result<Names, String> {
    let has_type = |rest: &str| {
        let (kind, _) = rest.trim_start().split_once(':').unwrap_or_default();
        rest.trim().is_empty() || (!kind.is_empty() && kind.chars().all(char::is_alphanumeric))
    };
    let each = parts(text, ",;", has_type).into_iter().map(principal);
    names(each.collect::<Result<Vec<_>, _>>()?)
}

fn principal(text: &str) -> Result<String, String> {
    let parts = parts(text, ",", |_| true);
    if parts.iter().all(|part| part.contains('=')) {
        // Commas are part of an X.500 name, and so are the backslashes that escape them.
        Ok(text.to_owned())
    } else if parts.len() == 1 {
        Ok(unescape(text))
    } else {
        Err(
            "give each principal a type, as in User:a,User:b, or write `\\,` for a comma in a name"
                .to_owned(),
        )
    }
}

/// Splits at each unescaped separator if `starts_item` accepts the text after it.
fn parts<'a>(text: &'a str, separators: &str, starts_item: impl Fn(&str) -> bool) -> Vec<&'a str> {
    let (mut parts, mut start) = (Vec::new(), 0);
    for (at, _) in text.match_indices(|letter| separators.contains(letter)) {
        if !text[..at].ends_with('\\') && starts_item(&text[at + 1..]) {
            parts.push(&text[start..at]);
            start = at + 1;
        }
    }
    parts.push(&text[start..]);
    parts
}

fn unescape(name: &str) -> String {
    name.replace("\\,", ",")
}

fn names(given: impl IntoIterator<Item = String>) -> Result<Names, String> {
    let trimmed = given.into_iter().map(|name| name.trim().to_owned());
    let names: Vec<String> = trimmed.filter(|name| !name.is_empty()).collect();
    // An empty list would select every ACL, like an absent flag.
    if names.is_empty() {
        return Err("expected a name".to_owned());
    }
    Ok(Names(names))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn list_is_split_only_where_it_is_unambiguous() {
        assert_eq!(split("a, b,").unwrap().0, ["a", "b"]);
        assert_eq!(split(r"a\,b,c").unwrap().0, ["a,b", "c"]);
        assert_eq!(single(r"a\,b").unwrap().0, ["a,b"]);
        assert_eq!(principals(r"User:a\,User:b").unwrap().0, ["User:a,User:b"]);
        for rejected in [
            split(" , "),
            single("a,b"),
            principals(","),
            principals("User:a,b"),
            principals("User:CN=a,b"),
        ] {
            assert!(rejected.is_err(), "{rejected:?}");
        }
    }

    proptest! {
        #[test]
        fn joined_principals_are_split_into_the_originals(
            originals in prop::collection::vec(
                r"(User|Group):(\*|[a-z@./:]{1,6}|CN=[a-z]{1,3}(\\, [a-z])?(, ?OU=[a-z:]{1,3}){0,2})",
                1..4,
            ),
            separator in "[,;] ?",
        ) {
            prop_assert_eq!(principals(&originals.join(&separator)).unwrap().0, originals);
        }
    }
}
