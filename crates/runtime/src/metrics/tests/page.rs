//! Generates a table of the metrics reference from a registry. The operator's tests include this
//! file too, so that both tables have the same format.

use std::fmt::Write as _;

use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;

/// Checks the table of `component`, which is `node` or `operator`.
pub(super) fn check(component: &str, registry: &Registry) {
    dmq_golden::check_section("docs/reference/metrics.md", component, &table(registry));
}

fn table(registry: &Registry) -> String {
    let mut text = String::new();
    encode(&mut text, registry).unwrap();
    let mut rows: Vec<String> = text.split("# HELP ").skip(1).map(row).collect();
    rows.sort();
    // The encoder skips families without a sample, and only the registry's `Debug` output reveals
    // them.
    let registered = format!("{registry:?}").matches("Descriptor {").count();
    assert_eq!(
        rows.len(),
        registered,
        "every registered metric needs a sample in this test, but only these have one:\n{text}"
    );
    let mut table = "| Metric | Type | Labels | Description |\n|---|---|---|---|\n".to_owned();
    for row in rows {
        writeln!(table, "{row}").unwrap();
    }
    table
}

/// Renders one metric family, given its exposition text from the name in the `HELP` line onwards.
fn row(family: &str) -> String {
    let mut lines = family.lines();
    let (name, help) = lines.next().unwrap().split_once(' ').unwrap();
    let (_, kind) = lines.next().unwrap().rsplit_once(' ').unwrap();
    let sample = lines.find(|line| !line.starts_with('#')).unwrap();
    let pairs = sample.split(['{', ',']).skip(1);
    let labels: Vec<String> = pairs
        .filter_map(|pair| pair.split_once('='))
        .map(|(label, _)| format!("`{label}`"))
        .collect();
    let labels = labels.join(", ");
    let suffix = if kind == "counter" { "_total" } else { "" };
    format!("| `{name}{suffix}` | {kind} | {labels} | {help} |")
}
