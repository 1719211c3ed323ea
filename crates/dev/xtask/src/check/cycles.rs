//! Finds import cycles between the top-level modules of a crate, which the compiler allows.

use std::collections::{BTreeMap, BTreeSet};

use super::tidy::is_test;
use crate::workspace::texts;

/// The crates whose top-level modules are layers.
const CRATES: [&str; 4] = ["runtime", "node", "kafka", "operator"];

/// Reports every import that is part of a cycle.
pub(super) fn findings() -> anyhow::Result<Vec<String>> {
    let mut findings = Vec::new();
    for name in CRATES {
        let directory = format!("crates/{name}/src/");
        let texts = texts(&[&format!("{directory}*.rs")])?;
        let files = texts.iter().filter(|(path, _)| !is_test(path));
        let files = files.map(|(path, text)| (&path[directory.len()..], text.as_str()));
        let cyclic = cyclic_imports(&files.collect());
        findings.extend(cyclic.iter().map(|it| format!("{directory}{it}")));
    }
    Ok(findings)
}

/// `files` maps the paths under `src` to their text.
fn cyclic_imports(files: &BTreeMap<&str, &str>) -> Vec<String> {
    let Some(library) = files.get("lib.rs").map(|text| code(text)) else {
        return vec!["lib.rs does not exist".to_owned()];
    };
    let owners = owners(&library);
    // For each pair of modules, the first file in which one imports the other.
    let mut imports = BTreeMap::new();
    for (&path, text) in files {
        let module_path = path.trim_end_matches(".rs").trim_end_matches("/mod");
        let top = module_path.split('/').next().unwrap_or_default();
        let Some(&from) = owners.get(top).filter(|owner| **owner == top) else {
            continue;
        };
        let code = code(text);
        let relative_root = "super::".repeat(module_path.split('/').count());
        for root in ["crate::", &relative_root] {
            let names = code.split(root).skip(1).flat_map(first_segments);
            for &to in names.filter_map(|name| owners.get(name)) {
                imports.entry((from, to)).or_insert(path);
            }
        }
    }
    let reaches = |start, goal| {
        let (mut visited, mut queue) = (BTreeSet::new(), vec![start]);
        while let Some(module) = queue.pop() {
            let next = imports.keys().filter(|(from, _)| *from == module);
            queue.extend(next.map(|&(_, to)| to).filter(|&to| visited.insert(to)));
        }
        visited.contains(goal)
    };
    let cyclic = imports.iter();
    let cyclic = cyclic.filter(|&(&(from, to), _)| from != to && reaches(to, from));
    cyclic
        .map(|((from, to), path)| format!("{path}: `{from}` -> `{to}` is part of a cycle"))
        .collect()
}

/// Returns a file without its comment lines and its inline tests.
pub(super) fn code(text: &str) -> String {
    let code = text.split("#[cfg(test)]\nmod tests {").next();
    let lines = code.unwrap_or_default().split_inclusive('\n');
    lines
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect()
}

/// Maps each module of `lib.rs`, and each name that it imports from one, to that module.
fn owners(library: &str) -> BTreeMap<&str, &str> {
    let statements = library.split(';').filter(|it| !it.contains("#[cfg(test)]"));
    let words = |statement| {
        let words = str::split(statement, |c| !is_identifier(c));
        let words = words.filter(|word| !["", "crate", "self"].contains(word));
        words
            .skip_while(|word| !["mod", "use"].contains(word))
            .collect()
    };
    let statements: Vec<Vec<&str>> = statements.map(words).collect();
    let mut owners = BTreeMap::new();
    for words in &statements {
        if let ["mod", module] = words[..] {
            owners.insert(module, module);
        }
    }
    for words in &statements {
        if let ["use", module, ref names @ ..] = words[..]
            && owners.get(module) == Some(&module)
        {
            for &name in names {
                owners.entry(name).or_insert(module);
            }
        }
    }
    owners
}

/// Returns the first segment of the path that starts `text`, or of each path in a leading `{...}`.
fn first_segments(text: &str) -> Vec<&str> {
    let word_at = |at: usize| text[at..].trim_start().split(|c| !is_identifier(c)).next();
    if !text.starts_with('{') {
        return Vec::from_iter(word_at(0));
    }
    let (mut segments, mut depth) = (Vec::new(), 0);
    for (at, sign) in text.match_indices(['{', ',', '}']) {
        depth += i32::from(sign == "{") - i32::from(sign == "}");
        match depth {
            0 => break,
            1 => segments.extend(word_at(at + 1)),
            _ => {}
        }
    }
    segments
}

fn is_identifier(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a crate in which `c` imports `a`, `a` imports `b`, and `b` has the given text.
    fn cycles(b: &str) -> Vec<String> {
        let library = "pub mod a;\nmod b;\nmod c;\nmod d;\n#[cfg(test)]\nmod fixture;\n\
                       pub use a::{One, Two as Alias};";
        let files = [
            ("lib.rs", library),
            ("a/deep.rs", "use crate::b::Item;"),
            ("b/mod.rs", b),
            ("c.rs", "use crate::a;"),
            ("fixture.rs", "use crate::b;"),
        ];
        cyclic_imports(&files.into())
    }

    #[test]
    fn cycle_is_found_through_every_kind_of_import() {
        let expected = [
            "a/deep.rs: `a` -> `b` is part of a cycle",
            "b/mod.rs: `b` -> `a` is part of a cycle",
        ];
        for b in [
            "fn f() { crate::a::f() }",
            "use crate::{\n    d::{self, Item},\n    a::Item,\n};",
            "use crate::One;",
            "use crate::{Alias, d};",
            "use super::a;",
            "#[cfg(test)]\nmod tests;\nuse crate::a;",
        ] {
            assert_eq!(cycles(b), expected, "{b}");
        }
        assert_eq!(cycles("use crate::c;").len(), 3);
    }

    #[test]
    fn comments_tests_and_inner_segments_form_no_cycle() {
        for b in [
            "use crate::{b::inner, d::{Item, a}};",
            "/// See [`crate::a`].",
            "#[cfg(test)]\nmod tests {\n    use crate::a;\n}",
            "use crate::fixture;",
        ] {
            assert_eq!(cycles(b), [""; 0], "{b}");
        }
    }
}
