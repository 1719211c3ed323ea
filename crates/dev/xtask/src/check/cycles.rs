//! Finds import cycles between the top-level modules of a crate, which the compiler allows, and
//! imports against the order of a crate's layers.

use std::collections::{BTreeMap, BTreeSet};

use super::tidy::is_test;
use crate::workspace::texts;

/// The crates whose top-level modules are layers, each with their order, lowest first. A crate
/// without an order may have any that is free of cycles.
const CRATES: [(&str, Option<&[&str]>); 5] = [
    ("runtime", None),
    ("node", None),
    ("kafka", None),
    ("operator", None),
    (
        "metadata",
        Some(&["rows", "image", "rules", "commands", "history", "apply"]),
    ),
];

/// The top-level modules that only tests use, and that are therefore in no layer.
const TEST_MODULES: [&str; 2] = ["fixtures", "tests"];

/// Reports every import that is part of a cycle, or against the order of the layers.
pub(super) fn findings() -> anyhow::Result<Vec<String>> {
    let mut findings = Vec::new();
    for (name, order) in CRATES {
        let directory = format!("crates/{name}/src/");
        let texts = texts(&[&format!("{directory}*.rs")])?;
        let files = texts.iter().filter(|(path, _)| !is_test(path));
        let files = files.map(|(path, text)| (&path[directory.len()..], text.as_str()));
        let found = match order {
            Some(layers) => misordered_imports(layers, &files.collect()),
            None => cyclic_imports(&files.collect()),
        };
        findings.extend(found.iter().map(|finding| format!("{directory}{finding}")));
    }
    Ok(findings)
}

/// Requires every path from the crate's root to start with the file's own layer or a lower one. A
/// name or glob from `lib.rs` is reported too, because it does not show which layer it is from.
fn misordered_imports(layers: &[&str], files: &BTreeMap<&str, &str>) -> Vec<String> {
    let position = |name: &str| layers.iter().position(|layer| *layer == name);
    let mut findings = Vec::new();
    for (&path, text) in files {
        let from = top_module(path);
        if path == "lib.rs" || TEST_MODULES.contains(&from) {
            continue;
        }
        let Some(own) = position(from) else {
            findings.push(format!("{path}: `{from}` is no layer; move it into one"));
            continue;
        };
        for to in root_names(path, &code(text)) {
            let problem = match position(to) {
                Some(other) if other <= own => continue,
                Some(_) => format!("`{from}` must not import the higher layer `{to}`"),
                None if TEST_MODULES.contains(&to) => continue,
                None => format!("import from a layer instead of `crate::{to}`"),
            };
            findings.push(format!("{path}: {problem}"));
        }
    }
    findings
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
        let top = top_module(path);
        let Some(&from) = owners.get(top).filter(|owner| **owner == top) else {
            continue;
        };
        for name in root_names(path, &code(text)) {
            if let Some(&to) = owners.get(name) {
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

fn module_path(path: &str) -> &str {
    path.trim_end_matches(".rs").trim_end_matches("/mod")
}

fn top_module(path: &str) -> &str {
    module_path(path).split('/').next().unwrap_or_default()
}

/// Returns the names in the crate's root that the `code` of the file at `path` uses.
fn root_names<'a>(path: &str, code: &'a str) -> BTreeSet<&'a str> {
    let relative_root = "super::".repeat(module_path(path).split('/').count());
    let paths = ["crate::", &relative_root].map(|root| code.split(root).skip(1));
    paths
        .into_iter()
        .flatten()
        .flat_map(first_segments)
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
    let word_at = |at: usize| {
        let rest = text[at..].trim_start();
        let word = rest.split(|c| !is_identifier(c) && c != '*').next();
        word.filter(|word| !word.is_empty())
    };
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

    /// Checks one file of a crate with the layers `low`, `middle` and `high`.
    fn misordered(path: &str, text: &str) -> Vec<String> {
        misordered_imports(&["low", "middle", "high"], &[(path, text)].into())
    }

    #[test]
    fn import_of_a_higher_layer_is_found_without_a_cycle() {
        let expected = ["middle/deep.rs: `middle` must not import the higher layer `high`"];
        for text in [
            "use crate::high::Item;",
            "use crate::{\n    low::{self, Item},\n    high::*,\n};",
            "use super::super::high;",
            "macro_rules! m { () => { $crate::high::f() } }",
        ] {
            assert_eq!(misordered("middle/deep.rs", text), expected, "{text}");
        }
    }

    #[test]
    fn export_of_the_root_cannot_hide_a_layer() {
        for (text, name) in [
            ("use crate::Item;", "Item"),
            ("use crate::facade::Item;", "facade"),
            ("use crate::*;", "*"),
            ("use super::{low, *};", "*"),
        ] {
            let expected = format!("high.rs: import from a layer instead of `crate::{name}`");
            assert_eq!(misordered("high.rs", text), [expected]);
        }
    }

    #[test]
    fn module_outside_the_layers_is_found() {
        let expected = ["other.rs: `other` is no layer; move it into one"];
        assert_eq!(misordered("other.rs", ""), expected);
    }

    #[test]
    fn lower_layers_and_test_modules_may_be_imported() {
        for (path, text) in [
            ("middle.rs", "use crate::{low::high, middle::Item,};"),
            ("middle/deep.rs", "use super::high;"),
            ("low.rs", "#[cfg(test)]\nuse crate::tests::generators;"),
            ("fixtures/deep.rs", "use crate::{Item, high};"),
            ("lib.rs", "pub mod facade { pub use crate::high::Item; }"),
        ] {
            assert_eq!(misordered(path, text), [""; 0], "{text}");
        }
    }
}
