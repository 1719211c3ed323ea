//! Checks that the table of operations in the documentation matches the operator's behaviour.

use std::collections::{BTreeMap, BTreeSet};

use dmq_crd::DmqMetadataCluster;
use kube::CustomResourceExt as _;

use super::model::Log;

/// Relative to the crate directory, where tests run.
const PAGE: &str = "../../docs/development/design-rules.md";
/// The source files that contain the reasons an operation ends.
const SOURCES: [&str; 2] = [
    include_str!("../operation.rs"),
    include_str!("../recover.rs"),
];

#[derive(Clone, Debug)]
struct Row {
    ends: BTreeSet<String>,
    gives_way_to: BTreeSet<String>,
}

fn table() -> BTreeMap<String, Row> {
    let page = std::fs::read_to_string(PAGE).expect("page is readable");
    let (_, section) = page
        .split_once("### Disruptive operations")
        .expect("a section");
    let rows = section.lines().filter(|line| line.starts_with("| `"));
    let mut table: BTreeMap<String, Row> = BTreeMap::new();
    for row in rows {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let [_, name, ends, next, _] = cells[..] else {
            panic!("wrong number of cells in {row}");
        };
        let ends = match ends.strip_prefix("same as ") {
            Some(other) => table[&plain(other)].ends.clone(),
            None => ends.split("; ").map(str::to_owned).collect(),
        };
        let gives_way_to = next.split(", ").map(plain).collect();
        table.insert(plain(name), Row { ends, gives_way_to });
    }
    table
}

fn plain(name: &str) -> String {
    name.trim_matches('`').to_owned()
}

/// Asserts that the table lists every operation transition seen in the walks.
pub(super) fn allows(log: &Log) {
    let table = table();
    for what in log
        .fired
        .keys()
        .filter_map(|key| key.strip_prefix("operation "))
    {
        let (name, rest) = what.split_once(' ').expect("entry has a name");
        let row = &table[name];
        let is_known = match rest.strip_prefix("ends: ") {
            Some(why) => row.ends.contains(why),
            None => rest
                .strip_prefix("gives way to ")
                .is_some_and(|next| row.gives_way_to.contains(next)),
        };
        assert!(is_known, "the table does not list \"{what}\": {row:?}");
    }
}

#[test]
fn operations_table_lists_every_operation_and_no_unknown_end_reason() {
    let table = table();
    let definition = serde_json::to_value(DmqMetadataCluster::crd()).expect("CRD serialises");
    let schema = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    let status = &schema["properties"]["status"]["properties"];
    let names = &status["operation"]["properties"]["type"]["enum"];
    let names = names.as_array().expect("enum is an array").iter();
    let names: BTreeSet<&str> = names.filter_map(|name| name.as_str()).collect();
    assert_eq!(names, table.keys().map(String::as_str).collect());
    for row in table.values() {
        for why in &row.ends {
            let quoted = format!("\"{why}\"");
            let is_in_source = SOURCES.iter().any(|source| source.contains(&quoted));
            assert!(is_in_source, "end reason not found in the source: {why}");
        }
    }
}
