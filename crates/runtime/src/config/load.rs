//! Merges the file, environment and flags into a flat table of values, then validates it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use dmq_files::yaml;
use dmq_settings::table::SETTINGS;
use dmq_settings::{Kind, Setting};
use serde_json::Value;

use super::sources::{RawValue, Sources, Table};
use super::values::display;
use super::{Config, ConfigError, Origin, environment, validate};

/// What a file contains that has no effect.
#[derive(Default)]
struct Ignored {
    /// Keys and sections without a value.
    empty: Vec<String>,
    /// Keys that are written both with dots and nested, which YAML does not see as duplicates.
    repeated: Vec<&'static str>,
}

/// Reads and validates the configuration.
pub fn load(sources: &Sources) -> Result<Config, ConfigError> {
    let mut ignored = Ignored::default();
    let table = read_sources(sources, &mut ignored)?;
    finish(&table, &ignored, sources.file.clone())
}

/// Parses and validates YAML text on its own, without environment or flags. `name` identifies it in
/// errors.
pub fn of_text(name: &str, text: &str) -> Result<Config, ConfigError> {
    let (mut table, mut ignored) = (Table::new(), Ignored::default());
    read_yaml(name.to_owned(), text.as_bytes(), &mut table, &mut ignored)?;
    finish(&table, &ignored, None)
}

/// Returns each value that the sources give, by the path of its setting, in the form that a flag
/// has. It checks only that the keys are known, so the sources need not name a node.
pub fn given_values(sources: &Sources) -> Result<BTreeMap<&'static str, String>, ConfigError> {
    let given = table(sources)?.into_iter();
    Ok(given.map(|(path, it)| (path, display(&it.value))).collect())
}

/// Merges the sources in order of precedence, checking only that their keys are known.
pub(super) fn table(sources: &Sources) -> Result<Table, ConfigError> {
    read_sources(sources, &mut Ignored::default())
}

fn finish(table: &Table, ignored: &Ignored, file: Option<PathBuf>) -> Result<Config, ConfigError> {
    let mut config = validate::validate(table, &ignored.empty, file)?;
    config.warnings.extend(ignored.repeated.iter().map(|key| {
        format!(
            "ignoring one value of `{key}`: the file sets it twice, with dots and nested; \
             remove one of the two"
        )
    }));
    Ok(config)
}

fn read_sources(sources: &Sources, ignored: &mut Ignored) -> Result<Table, ConfigError> {
    let mut table = Table::new();
    if let Some(path) = &sources.file {
        let name = path.display().to_string();
        let file = std::fs::read(path).map_err(|error| ConfigError::Unreadable {
            path: name.clone(),
            reason: error.to_string(),
        })?;
        read_yaml(name, &file, &mut table, ignored)?;
    }
    read_environment(&sources.environment, &mut table)?;
    read_flags(&sources.flags, &mut table)?;
    Ok(table)
}

fn read_yaml(
    name: String,
    file: &[u8],
    table: &mut Table,
    ignored: &mut Ignored,
) -> Result<(), ConfigError> {
    let tree = yaml::parse(file).map_err(|reason| ConfigError::NotYaml {
        path: name.clone(),
        reason,
    })?;
    flatten("", tree, &Origin::File(name), table, ignored)
}

/// Flattens the YAML tree into dotted keys, rejecting any key that is not a known setting.
fn flatten(
    path: &str,
    tree: Value,
    origin: &Origin,
    table: &mut Table,
    ignored: &mut Ignored,
) -> Result<(), ConfigError> {
    if let Some(key) = find(path) {
        let (value, origin) = (normalize_list(key, tree), origin.clone());
        if value.is_null() {
            ignored.empty.push(key.path.to_owned());
        } else if table.insert(key.path, RawValue { value, origin }).is_some() {
            ignored.repeated.push(key.path);
        }
        return Ok(());
    }
    let has_no_keys = tree.is_null() || tree.as_object().is_some_and(serde_json::Map::is_empty);
    if has_no_keys && is_section(path) {
        ignored.empty.push(path.to_owned());
    }
    match tree {
        Value::Null if path.is_empty() || is_section(path) => Ok(()),
        Value::Object(members) if path.is_empty() || is_section(path) => {
            members.into_iter().try_for_each(|(name, value)| {
                let below = if path.is_empty() {
                    name
                } else {
                    format!("{path}.{name}")
                };
                flatten(&below, value, origin, table, ignored)
            })
        }
        value if path.is_empty() || is_section(path) => Err(ConfigError::Invalid {
            key: if path.is_empty() {
                "(top level)".to_owned()
            } else {
                path.to_owned()
            },
            value: redact_misplaced(&display(&value)),
            origin: origin.clone(),
            rule: "a section with nested keys".to_owned(),
        }),
        _ => Err(unknown(path, origin.clone())),
    }
}

/// Drops the items that are commented out after their dash, and joins a list of strings into the
/// form that a flag has. If no string is left, the key has no value.
fn normalize_list(key: &Setting, value: Value) -> Value {
    let Value::Array(mut items) = value else {
        return value;
    };
    items.retain(|item| !item.is_null());
    let strings: Option<Vec<&str>> = items.iter().map(Value::as_str).collect();
    match key.kind.separator().zip(strings) {
        Some((_, strings)) if strings.is_empty() => Value::Null,
        Some((separator, strings)) => strings.join(&separator.to_string()).into(),
        None => Value::Array(items),
    }
}

fn read_environment(
    environment: &BTreeMap<String, String>,
    table: &mut Table,
) -> Result<(), ConfigError> {
    environment::reject_former_names(environment)?;
    let named = |key: &'static Setting| environment::variables(key).map(move |name| (key, name));
    for (key, variable) in SETTINGS.iter().flat_map(named) {
        let given = environment.get(&variable);
        if let Some(text) = given.filter(|text| !environment::is_service_link(&variable, text)) {
            let origin = Origin::Environment(variable);
            table.insert(
                key.path,
                RawValue {
                    value: parse(key, text, &origin)?,
                    origin,
                },
            );
        }
    }
    Ok(())
}

fn read_flags(flags: &[(String, String)], table: &mut Table) -> Result<(), ConfigError> {
    for (path, text) in flags {
        let origin = Origin::Flag(format!("--{path}"));
        let key = find(path).ok_or_else(|| unknown(path, origin.clone()))?;
        table.insert(
            key.path,
            RawValue {
                value: parse(key, text, &origin)?,
                origin,
            },
        );
    }
    Ok(())
}

/// Converts the text of a flag or variable to the value it would have in the YAML file.
fn parse(key: &Setting, text: &str, origin: &Origin) -> Result<Value, ConfigError> {
    let as_yaml = |rule: &str| {
        yaml::parse(text.as_bytes()).map_err(|error| ConfigError::Invalid {
            key: key.path.to_owned(),
            value: text.to_owned(),
            origin: origin.clone(),
            rule: format!("{rule} ({error})"),
        })
    };
    match key.kind {
        Kind::Number(..) => Ok(text
            .trim()
            .parse::<i64>()
            .map_or_else(|_| Value::String(text.to_owned()), Value::from)),
        Kind::Nodes => as_yaml("a YAML list of {id, host, port}"),
        Kind::List(_) if text.trim_start().starts_with('[') => {
            as_yaml("a YAML list").map(|list| match normalize_list(key, list) {
                // Only a file may leave a key without a value.
                Value::Null => Value::String(String::new()),
                list => list,
            })
        }
        _ => Ok(Value::String(text.to_owned())),
    }
}

/// Prepares text that matches no setting for an error message. It may be a misplaced `store.url`.
pub fn redact_misplaced(text: &str) -> String {
    if text.contains([':', '=']) {
        dmq_store::redact(text)
    } else {
        text.to_owned()
    }
}

fn find(path: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|key| key.path == path)
}

/// Former sections count too, so that the error for a key in one can name its current path.
fn is_section(path: &str) -> bool {
    let former = SETTINGS.iter().filter_map(Setting::former);
    SETTINGS.iter().copied().chain(former).any(|key| {
        key.path
            .strip_prefix(path)
            .is_some_and(|rest| rest.starts_with('.'))
    })
}

fn unknown(path: &str, origin: Origin) -> ConfigError {
    if let Some(setting) = Setting::formerly(path) {
        return ConfigError::Renamed {
            key: path.to_owned(),
            origin,
            current: setting.path.to_owned(),
        };
    }
    let last = |path: &str| path.rsplit('.').next().unwrap_or(path).to_lowercase();
    let wanted = last(path).replace(['-', '_'], "");
    let hint = SETTINGS
        .iter()
        .find(|key| last(key.path).replace('-', "") == wanted)
        .map_or_else(String::new, |key| format!("; did you mean `{}`?", key.path));
    ConfigError::UnknownKey {
        key: redact_misplaced(path),
        origin,
        hint,
    }
}

#[cfg(test)]
mod tests;
