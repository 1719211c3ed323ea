//! Parses the mutants and applies all of them to a copy of the sources.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, ensure};

use crate::workspace::texts;

/// Contains one patch file per crate, and a README that describes the format.
const DIFFS: &str = "crates/dev/testkit/mutants";

/// Appended to each mutated crate's `lib.rs`. The patched code calls it to check whether a mutant
/// is active.
const SELECTOR_MODULE: &str = r#"
mod mutant {
    pub(crate) fn is(name: &str) -> bool {
        static CHOSEN: std::sync::LazyLock<String> =
            std::sync::LazyLock::new(|| std::env::var("DMQ_MUTANT").unwrap_or_default());
        *CHOSEN == name
    }
}
"#;

/// Maps repository-relative paths to file contents.
pub(super) type Sources = BTreeMap<String, String>;

/// A deliberately introduced bug.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mutant {
    pub(super) name: String,
    pub(super) breaks: String,
    /// The designated test that catches it, as `binary` or `binary::test`.
    pub(super) found_by: String,
    /// The source file that it patches.
    pub(super) file: String,
}

impl Mutant {
    /// Returns the designated test binary and, if specified, the name of the test.
    pub(super) fn finder(&self) -> (&str, Option<&str>) {
        let parts = self.found_by.split_once("::");
        parts.map_or((&self.found_by, None), |(binary, test)| {
            (binary, Some(test))
        })
    }
}

/// A mutant and its diff lines, each prefixed with `+` (added), `-` (removed) or a space (context).
struct Patch<'a> {
    mutant: Mutant,
    change: Vec<(&'a str, &'a str)>,
}

/// Loads all mutants and the patched sources of their crates. The error lists every mutant that
/// fails to apply.
pub(super) fn load() -> anyhow::Result<(Vec<Mutant>, Sources)> {
    let (mut mutants, mut sources, mut errors) = (Vec::new(), Sources::new(), Vec::new());
    for (file, text) in texts(&[&format!("{DIFFS}/*.diff")])? {
        let package = Path::new(&file).file_stem().unwrap_or_default();
        let directory = format!("crates/{}", package.display());
        let originals = texts(&[&directory])?.into_iter().collect();
        let patches = text
            .trim_end()
            .split("\n\n")
            .map(|block| parse(block).with_context(|| format!("{file}: invalid mutant:\n{block}")));
        let patches: Vec<Patch<'_>> = patches.collect::<anyhow::Result<_>>()?;
        let (mut changed, patch_errors) = apply(&patches, &originals);
        errors.extend(
            patch_errors
                .into_iter()
                .map(|error| format!("{file}, {error}")),
        );
        for Patch { mut mutant, .. } in patches {
            let call = format!("mutant::is(\"{}\")", mutant.name);
            let count = |text: &String| text.matches(&call).count();
            let callers = changed.iter().filter(|(_, text)| count(text) > 0);
            match callers.collect::<Vec<_>>()[..] {
                [(file, text)] if count(text) == 1 => file.clone_into(&mut mutant.file),
                _ if !errors.is_empty() => {}
                _ => errors.push(format!("{file}: the patch must call `{call}` exactly once")),
            }
            mutants.push(mutant);
        }
        if let Some(library) = changed.get_mut(&format!("{directory}/src/lib.rs")) {
            library.push_str(SELECTOR_MODULE);
        }
        sources.extend(changed);
    }
    ensure!(errors.is_empty(), "{}", errors.join("\n"));
    Ok((mutants, sources))
}

fn parse(block: &str) -> Option<Patch<'_>> {
    let mut lines = block.lines();
    let (name, breaks) = lines.next()?.split_once(": ")?;
    let found_by = lines.next()?.strip_prefix("found by ")?;
    let change = lines.map(|line| line.split_at_checked(1));
    Some(Patch {
        mutant: Mutant {
            name: name.to_owned(),
            breaks: breaks.to_owned(),
            found_by: found_by.to_owned(),
            ..Mutant::default()
        },
        change: change.collect::<Option<_>>()?,
    })
}

/// Applies all patches to the sources of one crate. Also returns an error for each patch that does
/// not apply.
///
/// Patches are matched against the original lines, ignoring indentation, so adjacent patches do not
/// conflict.
fn apply(patches: &[Patch<'_>], originals: &Sources) -> (Sources, Vec<String>) {
    let mut errors = Vec::new();
    // Maps (file, line) to the text inserted before that line, and whether the line is removed.
    let mut edits = BTreeMap::<(&str, usize), (String, bool)>::new();
    for Patch { mutant, change } in patches {
        let known = change.iter().filter(|(sign, _)| *sign != "+");
        let known: Vec<&str> = known.map(|(_, text)| text.trim()).collect();
        let places = find(&known, originals);
        let [(file, mut at)] = places[..] else {
            let (name, times) = (&mutant.name, places.len());
            let lines = known.join("\n    ");
            errors.push(format!(
                "{name}: expected exactly one match for these lines, found {times}:\n    {lines}"
            ));
            continue;
        };
        for (sign, text) in change {
            let (added, removed) = edits.entry((file, at)).or_default();
            if *sign == "+" {
                added.extend([*text, "\n"]);
                continue;
            }
            if *sign == "-" && std::mem::replace(removed, true) {
                errors.push(format!(
                    "{}: another mutant changes the same line:\n    {text}",
                    mutant.name
                ));
            }
            at += 1;
        }
    }
    let changed = |(file, text): (&String, &String)| {
        let mut changed = String::new();
        for (at, line) in text.split_inclusive('\n').enumerate() {
            let (added, removed) = edits.get(&(file, at)).cloned().unwrap_or_default();
            changed += &added;
            changed += if removed { "" } else { line };
        }
        (file.clone(), changed)
    };
    (originals.iter().map(changed).collect(), errors)
}

/// Returns the file and starting line of every occurrence of `wanted`.
fn find<'a>(wanted: &[&str], sources: &'a Sources) -> Vec<(&'a str, usize)> {
    let mut found = Vec::new();
    for (file, text) in sources {
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        let places = lines.windows(wanted.len().max(1)).enumerate();
        found.extend(
            places
                .filter(|(_, lines)| *lines == wanted)
                .map(|(at, _)| (file.as_str(), at)),
        );
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "fn sync() {\n    begin();\n    disk.sync();\n}\n";

    fn applied(text: &str) -> (String, Vec<String>) {
        let originals = Sources::from([("a.rs".to_owned(), SOURCE.to_owned())]);
        let patches: Vec<_> = text
            .split("\n\n")
            .map(|block| parse(block).unwrap())
            .collect();
        let (changed, errors) = apply(&patches, &originals);
        (changed["a.rs"].clone(), errors)
    }

    #[test]
    fn adjacent_patches_do_not_conflict() {
        let first = "one: x\nfound by y\n fn sync() {\n+    if one {\n     begin();\n+    }";
        let second = "two: x\nfound by y\n begin();\n-disk.sync();\n+two || disk.sync();\n }";
        let expected = "fn sync() {\n    if one {\n    begin();\n    }\ntwo || disk.sync();\n}\n";
        let (changed, errors) = applied(&format!("{first}\n\n{second}"));
        assert_eq!((changed.as_str(), errors.len()), (expected, 0));
    }

    #[test]
    fn patch_failure_names_the_mutant_and_its_lines() {
        let (changed, errors) = applied("one: x\nfound by y\n-disk.close();\n+one");
        assert_eq!(changed, SOURCE);
        let expected =
            "one: expected exactly one match for these lines, found 0:\n    disk.close();";
        assert_eq!(errors, [expected]);
        let twice = "one: x\nfound by y\n-begin();\n\ntwo: x\nfound by y\n-begin();";
        let expected = "two: another mutant changes the same line:\n    begin();";
        assert_eq!(applied(twice).1, [expected]);
    }
}
