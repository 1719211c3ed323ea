//! `spec.config`: the node settings that users may override. The operator manages all others.

use dmq_settings::{Kind, broker_connection, spec_config};
use schemars::Schema;

use crate::rule::{Violation, bounded_map, key_rule, list, rule};

/// Regex for one log filter directive: a level, optionally scoped to a module.
const DIRECTIVE: &str = "([a-z0-9_:]+=)?(off|error|warn|info|debug|trace)";

/// Regex for one item of a list of sizes.
const SIZE: &str = "[a-z0-9._-]+=[1-9][0-9]{0,8}";

/// Adds the description and the validation rules for keys and values. Without these rules, an
/// invalid value would only be caught when a node starts.
pub(crate) fn rules(schema: &mut Schema) {
    let mut names: Vec<String> = spec_config::all().map(ToString::to_string).collect();
    let mut keys: Vec<String> = names.iter().map(|name| format!("'{name}'")).collect();
    keys.sort();
    // The operator validates these, because their rules would make the CRD too large.
    names.push(format!("{}*", broker_connection::PREFIX));
    let description = format!(
        "Additional node settings, with string values. Supported keys: {}. Changing them \
         triggers a rolling restart.",
        names.join(", ")
    );
    schema.insert("description".to_owned(), description.into());
    bounded_map::<40, 1024>(schema);
    let only = format!(
        "config supports only {}; the operator manages all other keys",
        list(&names)
    );
    let predicate = format!(
        "key in [{}] || key.startsWith('{}') || key.startsWith('{}')",
        keys.join(", "),
        broker_connection::PREFIX,
        broker_connection::FORMER_PREFIX
    );
    key_rule(schema, &predicate, Violation::Invalid(&only));
    values(schema);
}

fn values(schema: &mut Schema) {
    let mut settings = spec_config::CHECKED_BY_CRD.to_vec();
    // Keep the rule order in the CRD stable: numbers, then enums, then the log filter.
    settings.sort_by_key(|setting| match setting.kind {
        Kind::Number(..) => 0,
        Kind::OneOf(_) => 1,
        _ => 2,
    });
    for key in settings {
        let value = format!("self['{key}']");
        let (test, must) = match key.kind {
            Kind::Number(least, most) => (
                format!(
                    "({value}.matches('^[0-9]{{1,13}}$') && int({value}) >= {least} && int({value}) <= {most})"
                ),
                format!("a number from {least} to {most}"),
            ),
            Kind::OneOf(words) => (format!("{value} in ['{}']", words.join("', '")), key.rule()),
            Kind::LogFilter => (
                format!("{value}.matches('^{DIRECTIVE}(,{DIRECTIVE})*$')"),
                "off, error, warn, info, debug or trace, or a list such as info,dmq_raft=debug"
                    .to_owned(),
            ),
            Kind::PoolSizes => (
                format!("{value}.matches('^{SIZE}(, ?{SIZE})*$')"),
                key.rule(),
            ),
            // `bounded_map` already limits the string length. No key here is signed.
            Kind::Signed(..) | Kind::Text | Kind::List(_) | Kind::Nodes => continue,
        };
        let expression = format!("!('{key}' in self) || {test}");
        let message = format!("{key} must be {must}");
        rule(schema, "", expression, Violation::Invalid(&message));
    }
}
