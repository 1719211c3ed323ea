//! The table of operations in `docs/design.md` says what the planner does, no more and no less.

use std::collections::{BTreeMap, BTreeSet};

use dmq_crd::DmqMetadataCluster;
use kube::CustomResourceExt as _;

use super::model::Log;

/// A test runs in the folder of its crate.
const PAGE: &str = "../../docs/design.md";
/// The files that say why an operation has ended.
const SOURCES: [&str; 2] = [
    include_str!("../operation.rs"),
    include_str!("../recover.rs"),
];

/// What a row says.
#[derive(Clone, Debug)]
struct Row {
    ends: BTreeSet<String>,
    gives_way_to: BTreeSet<String>,
}

fn table() -> BTreeMap<String, Row> {
    let page = std::fs::read_to_string(PAGE).expect("the design is there");
    let (_, section) = page.split_once("### 9.1 Operations").expect("a section");
    let rows = section.lines().filter(|line| line.starts_with("| `"));
    let mut table: BTreeMap<String, Row> = BTreeMap::new();
    for row in rows {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let [_, name, _, _, ends, next, _] = cells[..] else {
            panic!("{row} has another number of cells");
        };
        let ends = match ends.strip_prefix("as ") {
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

/// Everything that happened to operations in these walks is in the table.
pub(super) fn allows(log: &Log) {
    let table = table();
    for what in log
        .fired
        .keys()
        .filter_map(|key| key.strip_prefix("operation "))
    {
        let (name, rest) = what.split_once(' ').expect("a name");
        let row = &table[name];
        let is_known = match rest.strip_prefix("ends: ") {
            Some(why) => row.ends.contains(why),
            None => rest
                .strip_prefix("gives way to ")
                .is_some_and(|next| row.gives_way_to.contains(next)),
        };
        assert!(is_known, "the table does not say that {what}: {row:?}");
    }
}

#[test]
fn the_table_has_every_operation_and_only_reasons_of_the_code() {
    let table = table();
    let definition = serde_json::to_value(DmqMetadataCluster::crd()).expect("JSON");
    let schema = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    let status = &schema["properties"]["status"]["properties"];
    let names = &status["operation"]["properties"]["type"]["enum"];
    let names = names.as_array().expect("the operations").iter();
    let names: BTreeSet<&str> = names.filter_map(|name| name.as_str()).collect();
    assert_eq!(names, table.keys().map(String::as_str).collect());
    for row in table.values() {
        for why in &row.ends {
            let quoted = format!("\"{why}\"");
            let is_said = SOURCES.iter().any(|source| source.contains(&quoted));
            assert!(is_said, "no operation ends because {why}");
        }
    }
}
