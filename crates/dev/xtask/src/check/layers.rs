//! Checks `cargo metadata` against the table of allowed dependencies in crates/README.md, the
//! largest crates for import cycles, and which crates name an old feature level.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, bail};
use cargo_metadata::{DepKindInfo, DependencyKind, Metadata, MetadataCommand, Package, PackageId};

use super::{Verdict, cycles, levels, verdict};
use crate::workspace::{dir, root};

const BEGIN: &str = "<!-- layers:begin -->";
const END: &str = "<!-- layers:end -->";

/// One row of the table: `| crate | may use | must not link | must not use |`.
#[derive(Debug, PartialEq, Eq)]
struct Rule {
    may_use: BTreeSet<String>,
    /// Third-party crates that must not be dependencies, even indirectly.
    must_not_link: BTreeSet<String>,
    /// Third-party crates that must not be direct dependencies.
    must_not_use: BTreeSet<String>,
}

/// The parts of a workspace member's manifest that the rules apply to.
struct Member {
    name: String,
    ours: BTreeSet<String>,
    others: BTreeSet<String>,
    /// Every crate that it links, with the direct dependency that brings it in.
    linked: BTreeMap<String, String>,
    inherits_lints: bool,
}

pub(super) fn check() -> anyhow::Result<Verdict> {
    let path = root().join("crates/README.md");
    let text = std::fs::read_to_string(&path).context("crates/README.md")?;
    let rules = parse(&text)?;
    let mut findings = compare(&rules, &members()?);
    findings.extend(cycles::findings()?);
    findings.extend(levels::findings()?);
    Ok(verdict(&findings))
}

fn compare(rules: &BTreeMap<String, Rule>, members: &[Member]) -> Vec<String> {
    let mut findings = Vec::new();
    for member in members {
        let name = &member.name;
        if !member.inherits_lints {
            findings.push(format!(
                "{name}: Cargo.toml is missing `[lints] workspace = true`"
            ));
        }
        match rules.get(name) {
            Some(rule) => findings.extend(broken(name, rule, member)),
            None => findings.push(format!(
                "{name}: missing from the table in crates/README.md"
            )),
        }
    }
    let is_missing = |name: &&String| members.iter().all(|member| member.name != **name);
    let missing = rules.keys().filter(is_missing);
    findings.extend(missing.map(|name| format!("{name}: listed, but not a workspace member")));
    findings
}

fn broken(name: &str, rule: &Rule, member: &Member) -> Vec<String> {
    let mut findings = Vec::new();
    for used in member.ours.difference(&rule.may_use) {
        findings.push(format!("{name} -> {used}: dependency is not allowed"));
    }
    for used in member
        .others
        .intersection(&(&rule.must_not_link | &rule.must_not_use))
    {
        findings.push(format!(
            "{name} -> {used}: third-party dependency is banned"
        ));
    }
    for banned in rule.must_not_link.difference(&member.others) {
        if let Some(direct) = member.linked.get(banned) {
            findings.push(format!(
                "{name} -> {direct} -> {banned}: indirect dependency is banned"
            ));
        }
    }
    findings
}

fn parse(text: &str) -> anyhow::Result<BTreeMap<String, Rule>> {
    let (_, rest) = text
        .split_once(BEGIN)
        .context("missing layers:begin marker")?;
    let (table, _) = rest.split_once(END).context("missing layers:end marker")?;
    let rows = table.lines().filter(|line| line.starts_with('|')).skip(2);
    rows.map(row).collect()
}

fn row(line: &str) -> anyhow::Result<(String, Rule)> {
    let cells: Vec<&str> = line.trim_matches('|').split('|').map(str::trim).collect();
    let [name, may_use, must_not_link, must_not_use] = cells[..] else {
        bail!("expected four cells: {line}");
    };
    let rule = Rule {
        may_use: words(may_use),
        must_not_link: words(must_not_link),
        must_not_use: words(must_not_use),
    };
    Ok((name.to_owned(), rule))
}

/// Parses a comma-separated list of names. `-` means an empty list.
fn words(cell: &str) -> BTreeSet<String> {
    cell.split(',')
        .map(|word| word.trim().trim_matches('`').to_owned())
        .filter(|word| !word.is_empty() && word != "-")
        .collect()
}

fn members() -> anyhow::Result<Vec<Member>> {
    // What a library would link on another platform, such as WebAssembly, does not count.
    let platforms = ["x86_64-unknown-linux-gnu", "aarch64-apple-darwin"];
    let metadata = MetadataCommand::new()
        .current_dir(root())
        .other_options(platforms.map(|it| format!("--filter-platform={it}")))
        .exec()
        .context("cargo metadata failed")?;
    let packages = metadata.workspace_packages();
    let directories: BTreeMap<&str, &str> = packages
        .iter()
        .map(|package| (package.name.as_str(), dir(package)))
        .collect();
    packages
        .iter()
        .map(|package| member(package, &directories, linked(&metadata, package)))
        .collect()
}

/// Follows the normal dependencies, with the features that the whole workspace enables.
fn linked(metadata: &Metadata, package: &Package) -> BTreeMap<String, String> {
    let dependencies = |id: &PackageId| {
        let all = metadata
            .resolve
            .as_ref()
            .map_or(&[][..], |graph| &graph[id].deps);
        let is_normal = |kind: &DepKindInfo| kind.kind == DependencyKind::Normal;
        let normal = all
            .iter()
            .filter(move |edge| edge.dep_kinds.iter().any(is_normal));
        normal.map(|edge| &edge.pkg)
    };
    let mut reached = BTreeMap::new();
    for direct in dependencies(&package.id) {
        let mut pending = vec![direct];
        while let Some(id) = pending.pop() {
            if let Entry::Vacant(entry) = reached.entry(id) {
                entry.insert(direct);
                pending.extend(dependencies(id));
            }
        }
    }
    let name = |id: &PackageId| metadata[id].name.to_string();
    reached
        .into_iter()
        .map(|(id, direct)| (name(id), name(direct)))
        .collect()
}

/// Collects the direct dependencies, whether they are normal, build or dev dependencies.
fn member(
    package: &Package,
    directories: &BTreeMap<&str, &str>,
    linked: BTreeMap<String, String>,
) -> anyhow::Result<Member> {
    let (ours, others): (Vec<_>, Vec<_>) = package
        .dependencies
        .iter()
        .map(|dependency| dependency.name.as_str())
        // A crate may depend on itself to enable extra features in its tests.
        .filter(|name| *name != package.name.as_str())
        .partition(|name| directories.contains_key(name));
    let manifest = std::fs::read_to_string(&package.manifest_path)?;
    Ok(Member {
        name: dir(package).to_owned(),
        ours: ours
            .iter()
            .map(|name| directories[name].to_owned())
            .collect(),
        others: others.into_iter().map(str::to_owned).collect(),
        linked,
        inherits_lints: manifest.contains("[lints]\nworkspace = true"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "\
        text <!-- layers:begin -->\n\
        | crate | may use | must not link | must not use |\n|---|---|---|---|\n\
        | raft | - | tokio | sqlx |\n\
        | log | `raft` | - | - |\n\
        <!-- layers:end -->";

    fn member(name: &str, ours: &[&str], others: &[&str]) -> Member {
        Member {
            name: name.into(),
            ours: ours.iter().map(|name| (*name).into()).collect(),
            others: others.iter().map(|name| (*name).into()).collect(),
            linked: BTreeMap::new(),
            inherits_lints: true,
        }
    }

    #[test]
    fn table_is_parsed() {
        let rules = parse(TABLE).unwrap();
        assert_eq!(rules.len(), 2);
        assert!(rules["raft"].may_use.is_empty());
        assert!(rules["raft"].must_not_use.contains("sqlx"));
        assert!(rules["log"].may_use.contains("raft"));
    }

    #[test]
    fn allowed_dependencies_pass() {
        let members = [
            member("raft", &[], &["bytes"]),
            member("log", &["raft"], &[]),
        ];
        assert!(compare(&parse(TABLE).unwrap(), &members).is_empty());
    }

    #[test]
    fn each_kind_of_violation_is_reported() {
        let mut careless = member("log", &[], &[]);
        careless.inherits_lints = false;
        let members = [
            member("raft", &["log"], &["tokio"]),
            careless,
            member("extra", &[], &[]),
        ];
        let findings = compare(&parse(TABLE).unwrap(), &members).join("\n");
        for expected in [
            "raft -> log: dependency is not allowed",
            "raft -> tokio: third-party dependency is banned",
            "log: Cargo.toml is missing",
            "extra: missing from the table",
        ] {
            assert!(findings.contains(expected), "{expected} not in {findings}");
        }
    }

    #[test]
    fn indirect_dependency_is_reported_only_if_it_must_not_be_linked() {
        let mut raft = member("raft", &[], &["client"]);
        raft.linked = ["tokio", "sqlx"]
            .map(|name| (name.into(), "client".into()))
            .into();
        let findings = compare(&parse(TABLE).unwrap(), &[raft, member("log", &[], &[])]);
        assert_eq!(
            findings,
            ["raft -> client -> tokio: indirect dependency is banned"]
        );
    }

    #[test]
    fn linked_crates_include_those_of_dependencies() {
        let members = members().unwrap();
        let health = members
            .iter()
            .find(|member| member.name == "health")
            .unwrap();
        assert_eq!(health.linked["tokio"], "dmq-api");
    }

    #[test]
    fn row_without_a_crate_is_reported() {
        let findings = compare(&parse(TABLE).unwrap(), &[member("log", &[], &[])]);
        assert_eq!(findings, ["raft: listed, but not a workspace member"]);
    }
}
