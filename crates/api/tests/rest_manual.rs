//! Generates the tables of the REST API reference, and checks that it has an example of every route.
#![allow(clippy::unwrap_used, reason = "test code")]

use std::collections::BTreeSet;
use std::fmt::Write as _;

use dmq_api::rest::PREFIX;
use dmq_api::status::{Code, Row};
use serde_json::Value;

const PAGE: &str = "../../docs/reference/rest-api.md";
const DESCRIPTION: &str = "../../manifests/openapi.json";

#[test]
fn tables_of_routes_and_codes_are_up_to_date() {
    let page = "docs/reference/rest-api.md";
    dmq_golden::check_section(page, "routes", &routes());
    dmq_golden::check_section(page, "codes", &codes());
}

fn routes() -> String {
    let mut table = "| Route | Description |\n|---|---|\n".to_owned();
    for (route, operation) in operations() {
        let summary = operation["summary"].as_str().unwrap().replace('\n', " ");
        let summary = summary.trim_end_matches('.');
        let is_deprecated = operation["deprecated"] == true;
        let mark = if is_deprecated {
            "**Deprecated.** "
        } else {
            ""
        };
        writeln!(table, "| `{route}` | {mark}{summary} |").unwrap();
    }
    table
}

/// Renders the error table, sorted by HTTP status because logs often show only the status.
fn codes() -> String {
    let mut rows: Vec<Row> = Code::ALL.iter().copied().map(Code::row).collect();
    rows.sort_by_key(|row| row.status.as_u16());
    let mut table = "| Status | Code | Flag | Title |\n|---|---|---|---|\n".to_owned();
    for row in rows {
        let (status, name, title) = (row.status.as_u16(), row.name, row.title);
        let flag = flag(&row);
        writeln!(table, "| {status} | `{name}` | {flag} | {title} |").unwrap();
    }
    table
}

/// Returns the flag that is set in responses with this code. No code sets both.
fn flag(row: &Row) -> &'static str {
    if row.retriable {
        "`retriable`"
    } else if row.outcome_unknown {
        "`outcomeUnknown`"
    } else {
        ""
    }
}

#[test]
fn manual_names_only_routes_that_exist() {
    let unknown = &named() - &described();
    assert!(unknown.is_empty(), "{PAGE} names {unknown:?}");
}

/// The `tour` suite runs the examples and checks their responses.
#[test]
fn manual_has_an_example_for_every_route() {
    let text = std::fs::read_to_string(PAGE).unwrap();
    let examples: Vec<String> = text.lines().filter_map(example).collect();
    let mut missing = described();
    missing.retain(|route| !examples.iter().any(|example| fits(route, example)));
    let beside_the_api = ["/livez", "/metrics", "/openapi.json", "/readyz"];
    missing.retain(|route| !beside_the_api.iter().any(|path| route.ends_with(path)));
    assert!(missing.is_empty(), "{PAGE} has no example of {missing:?}");
}

/// Extracts the method and path, such as `DELETE /topics/orders`, from a `curl` command.
fn example(line: &str) -> Option<String> {
    let (options, rest) = line.strip_prefix("curl ")?.split_once("$API")?;
    let method = options.split_once("-X ").map_or("GET", |(_, rest)| rest);
    let path = rest.split([' ', '?', '"']).next()?;
    Some(format!("{} {path}", method.trim_end_matches([' ', '"'])))
}

fn fits(route: &str, example: &str) -> bool {
    let mut parts = route.split('/').zip(example.split('/'));
    route.matches('/').count() == example.matches('/').count()
        && parts.all(|(wanted, part)| wanted == part || wanted.starts_with('{'))
}

/// Returns the routes that appear in backticks on the page.
fn named() -> BTreeSet<String> {
    let text = std::fs::read_to_string(PAGE).unwrap();
    let quoted = text.split('`').skip(1).step_by(2);
    quoted.filter_map(route).collect()
}

/// Strips the query from a route such as `GET /topics?limit=`. Returns `None` for other text.
fn route(quoted: &str) -> Option<String> {
    let (method, rest) = quoted.split_once(" /")?;
    let path = rest.split('?').next()?;
    let is_method = method.chars().all(|letter| letter.is_ascii_uppercase());
    is_method.then(|| format!("{method} /{path}"))
}

fn described() -> BTreeSet<String> {
    operations().into_iter().map(|(route, _)| route).collect()
}

/// Returns each route of the OpenAPI document with its description, ordered by path.
fn operations() -> Vec<(String, Value)> {
    let text = std::fs::read_to_string(DESCRIPTION).unwrap();
    let document: Value = serde_json::from_str(&text).unwrap();
    let mut operations = Vec::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        let path = path.strip_prefix(PREFIX).unwrap_or(path);
        for (method, operation) in methods.as_object().unwrap() {
            let route = format!("{} {path}", method.to_uppercase());
            operations.push((route, operation.clone()));
        }
    }
    operations
}
