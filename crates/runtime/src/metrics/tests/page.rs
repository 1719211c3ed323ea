//! Generates a table of the metrics reference from a registry. The operator's tests include this
//! file too, so that both tables have the same format.

use std::fmt::Write as _;

use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;

const PAGE: &str = "../../docs/reference/metrics.md";

/// Checks the table between the markers of `component`, which is `node` or `operator`. With
/// `DMQ_WRITE=1`, regenerates it instead.
pub(super) fn check(component: &str, registry: &Registry) {
    let begin = format!("<!-- {component}:begin -->\n");
    let end = format!("<!-- {component}:end -->");
    let expected = table(registry);
    let text = std::fs::read_to_string(PAGE).unwrap();
    let (before, rest) = text.split_once(begin.as_str()).unwrap();
    let (found, after) = rest.split_once(end.as_str()).unwrap();
    if std::env::var_os("DMQ_WRITE").is_some() {
        std::fs::write(PAGE, format!("{before}{begin}{expected}{end}{after}")).unwrap();
        return;
    }
    let command = format!("DMQ_WRITE=1 cargo test -p dmq-{component} manual_lists_every_metric");
    assert!(found == expected, "{PAGE} is out of date; run {command}");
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
