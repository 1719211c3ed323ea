//! Finds shipped code that names a feature level below the lowest one at which a quorum runs.

use anyhow::Context as _;

use super::cycles::code;
use super::tidy::is_test;
use crate::workspace::{root, texts};

/// The crates that replay old entries and read old rows, and the tools that test them.
const EXEMPT: [&str; 3] = ["crates/metadata/", "crates/store/", "crates/dev/"];
const DEFINITIONS: &str = "crates/metadata/src/rows/ids.rs";

pub(super) fn findings() -> anyhow::Result<Vec<String>> {
    let definitions = std::fs::read_to_string(root().join(DEFINITIONS)).context(DEFINITIONS)?;
    let outdated = outdated_levels(&definitions).context("`FeatureLevel::MIN` is not defined")?;
    let mut findings = Vec::new();
    for (path, text) in texts(&["crates/*.rs"])? {
        if !is_test(&path) && !EXEMPT.iter().any(|prefix| path.starts_with(prefix)) {
            let code = code(&text);
            let named = outdated.iter().filter(|level| code.contains(*level));
            findings.extend(named.map(|level| {
                format!("{path}: every running quorum has `{level}`, so delete the distinction")
            }));
        }
    }
    Ok(findings)
}

/// Returns the ways to name a level that every running quorum has. Level 0 is that of a new cluster.
fn outdated_levels(definitions: &str) -> Option<Vec<String>> {
    let constants: Vec<(&str, u32)> = definitions.lines().filter_map(constant).collect();
    let (_, lowest) = constants.iter().find(|(name, _)| *name == "MIN")?;
    let reached = constants.iter();
    let reached = reached.filter(|(name, level)| *name != "MIN" && (1..=*lowest).contains(level));
    let names = reached.map(|(name, _)| format!("FeatureLevel::{name}"));
    let numbers = (1..*lowest).map(|level| format!("FeatureLevel({level})"));
    Some(names.chain(numbers).collect())
}

/// Parses a line such as `pub const MIN: Self = Self(10);`.
fn constant(line: &str) -> Option<(&str, u32)> {
    let (name, value) = line.split_once("const ")?.1.split_once(": Self = Self(")?;
    Some((name, value.strip_suffix(");")?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_up_to_the_lowest_are_outdated_by_name_and_by_number() {
        let definitions = "pub const ZERO: Self = Self(0);
            pub const MIN: Self = Self(2);
            pub(crate) const OLD: Self = Self(1);
            pub const REACHED: Self = Self(2);
            pub const NEW: Self = Self(3);";
        assert_eq!(
            outdated_levels(definitions).unwrap(),
            [
                "FeatureLevel::OLD",
                "FeatureLevel::REACHED",
                "FeatureLevel(1)"
            ]
        );
    }
}
