//! The `configs` subcommand.

mod names;
mod resource;
mod review;

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};

use anyhow::{Context as _, bail, ensure};
use clap::Subcommand;
use dmq_api::client::ClientError;
use dmq_api::rest::configs::{
    AlterConfigsRequest, AlterConfigsResponse, ConfigResponse, ConfigsResponse,
};
use dmq_api::rest::topics::ConfigValue;
use dmq_files::text;
use http::Method;

use self::resource::{Kind, Resource};
use crate::checks;
use crate::connect::{Connection, Freshness};
use crate::output::{Format, counted, joined, line, print_stderr};
use crate::table::Table;
use crate::units::values::{Unit, stored};

/// The size limit of a request, which no value can exceed.
const FILE_BYTES_MAX: u64 = 1 << 20;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Show the effective configs of a resource, and where each value comes from.
    #[command(alias = "describe")]
    Get {
        #[command(flatten)]
        resource: Resource,
        /// Show only these configs.
        #[arg(value_name = "KEY", value_delimiter = ',')]
        keys: Vec<String>,
        /// Show only the configs that are set on this resource.
        #[arg(long)]
        overrides: bool,
    },
    /// Set configs. Either all of them change or none does.
    Set {
        #[command(flatten)]
        resource: Resource,
        /// A config, such as retention.ms=7d. The value may contain commas and equals signs.
        #[arg(value_name = "KEY=VALUE", value_parser = setting, required_unless_present = "from_file")]
        settings: Vec<(String, String)>,
        /// Read a value, such as a password, from a file, or from standard input if FILE is `-`.
        /// May be repeated.
        #[arg(long, value_name = "KEY=FILE", value_parser = setting)]
        from_file: Vec<(String, String)>,
        #[command(flatten)]
        flags: AlterFlags,
    },
    /// Remove configs from a resource, so that their defaults apply again.
    Unset {
        #[command(flatten)]
        resource: Resource,
        /// The configs to remove.
        #[arg(value_name = "KEY", value_delimiter = ',', required = true)]
        keys: Vec<String>,
        #[command(flatten)]
        flags: AlterFlags,
    },
}

#[derive(Clone, Copy, clap::Args)]
pub(crate) struct AlterFlags {
    /// Accept a broker config that the quorum does not know, such as a plugin's.
    #[arg(long)]
    force: bool,
    /// Validate the change and show what it would destroy, without making it.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    checks: checks::Flags,
}

/// The name of a config, and its new value or `None` to remove it.
type Edit = (String, Option<String>);

impl Command {
    pub(crate) fn changes_an_account(&self) -> bool {
        match self {
            Self::Get { .. } => false,
            Self::Set { resource, .. } | Self::Unset { resource, .. } => {
                resource.kind == Kind::User
            }
        }
    }

    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let (resource, edits, flags) = match self {
            Self::Get {
                resource,
                keys,
                overrides,
            } => return get(connection, &resource, &keys, overrides, format).await,
            Self::Set {
                resource,
                settings,
                from_file,
                flags,
            } => (resource, values(settings, from_file)?, flags),
            Self::Unset {
                resource,
                keys,
                flags,
            } => {
                let edits = keys.into_iter().map(|key| (key, None));
                (resource, edits.collect(), flags)
            }
        };
        let response = alter(connection, &resource, edits, flags).await?;
        if resource.kind == Kind::User {
            print_stderr(
                "This limits an account of the REST API. For Kafka clients, use `quotas` instead.",
            );
        }
        let summary = changed(response.changed, "config", flags.dry_run);
        format.one(&response, &resource.name, || {
            line(&format!("{resource}: {summary}"))
        })
    }
}

/// Splits `KEY=VALUE` at the first equals sign.
pub(super) fn setting(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text
        .split_once('=')
        .ok_or("expected KEY=VALUE, such as retention.ms=86400000")?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

/// Summarises a write, for example as `2 configs changed`.
pub(super) fn changed(count: u32, noun: &str, is_dry_run: bool) -> String {
    let verb = if is_dry_run {
        "would change"
    } else {
        "changed"
    };
    format!("{} {verb}", counted(count, noun))
}

async fn get(
    connection: &Connection,
    resource: &Resource,
    keys: &[String],
    only_overrides: bool,
    format: Format,
) -> anyhow::Result<()> {
    let known = resource.supported(connection.read(&resource.path()).await?)?;
    let mut wanted = BTreeSet::new();
    for key in keys {
        let Some(config) = names::find(&known, key) else {
            let hint = hint(resource, &known, key);
            bail!("{resource} has no config {key}{hint}");
        };
        wanted.insert(&config.name);
    }
    let configs: Vec<&ConfigResponse> = known
        .iter()
        .filter(|config| wanted.is_empty() || wanted.contains(&config.name))
        .filter(|config| !only_overrides || resource.is_own(config.source))
        .collect();
    let rows = configs.iter().map(|config| {
        let overridden = config.synonyms.iter().skip(1).map(|synonym| {
            let value = resource::shown(synonym.value.as_deref(), synonym.source);
            format!("{}:{value}", resource.source(synonym.source))
        });
        vec![
            config.name.clone(),
            resource::shown(config.value.as_deref(), config.source).to_owned(),
            resource.source(config.source).to_owned(),
            config.kind.clone(),
            joined(overridden),
        ]
    });
    let table = Table::new("NAME VALUE SOURCE", "TYPE OVERRIDES", rows);
    format.list(&configs, &table, "configs")
}

/// Combines the values from the command line with those read from files.
fn values(
    mut settings: Vec<(String, String)>,
    files: Vec<(String, String)>,
) -> anyhow::Result<Vec<Edit>> {
    let from_stdin = files.iter().filter(|(_, file)| file == "-").count();
    ensure!(
        from_stdin <= 1,
        "only one value can be read from standard input"
    );
    for (key, file) in files {
        let value = if file == "-" {
            read_value(io::stdin())
        } else {
            File::open(&file).map_err(Into::into).and_then(read_value)
        };
        let value = value.with_context(|| format!("failed to read {key} from {file}"))?;
        settings.push((key, value));
    }
    let edits = settings.into_iter().map(|(key, value)| (key, Some(value)));
    Ok(edits.collect())
}

/// Reads a value without what editors add: a byte order mark, CRLF and a final newline.
pub(super) fn read_value(source: impl Read) -> anyhow::Result<String> {
    let (mut limited, mut bytes) = (source.take(FILE_BYTES_MAX + 1), Vec::new());
    limited.read_to_end(&mut bytes)?;
    ensure!(
        limited.limit() > 0,
        "the file is larger than {FILE_BYTES_MAX} bytes"
    );
    let text = text::decode(&bytes).map_err(anyhow::Error::msg)?;
    let text = text.replace("\r\n", "\n");
    let value = text.trim_end_matches('\n');
    ensure!(!value.is_empty(), "the file is empty");
    Ok(value.to_owned())
}

async fn alter(
    connection: &Connection,
    resource: &Resource,
    edits: Vec<Edit>,
    flags: AlterFlags,
) -> anyhow::Result<AlterConfigsResponse> {
    let path = resource.path();
    let described: ConfigsResponse = connection.read_at(&path, Freshness::Latest).await?;
    let known = resource.supported(described)?;
    let unknown = edits
        .iter()
        .map(|(key, _)| key.trim().to_owned())
        .find(|key| !names::is_known(&known, key));
    let request = request(&known, edits)?;
    let Some(key) = unknown.filter(|_| !flags.force) else {
        let checks = Box::pin(review::checks(connection, resource, &known, &request)).await?;
        if !checks.is_empty() {
            // Do not ask about a change that would be rejected.
            send(connection, &path, &request, true).await?;
            flags.checks.review(&checks, flags.dry_run).await?;
        }
        return Ok(send(connection, &path, &request, flags.dry_run).await?);
    };
    // A cluster that serves Kafka accepts any name for a broker, misspelt or not. For other names,
    // the node knows best what is wrong.
    let hint = hint(resource, &known, &key);
    match send(connection, &path, &request, true).await {
        Ok(_) => bail!(
            "nothing was changed: {key} is not a known config{hint}\nIf the name is right, add \
             --force."
        ),
        Err(ClientError::Refused(problem)) if problem.code == "INVALID_CONFIG" => {
            // The node's list of similar names would only bury a hint.
            let detail = match problem.detail.split_once("; similar configs") {
                Some((detail, _)) if !hint.is_empty() => detail,
                _ => problem.detail.as_str(),
            };
            bail!("{}: {detail}{hint}", problem.code)
        }
        Err(error) => Err(error.into()),
    }
}

async fn send(
    connection: &Connection,
    path: &str,
    request: &AlterConfigsRequest,
    validate_only: bool,
) -> Result<AlterConfigsResponse, ClientError> {
    let path = format!("{path}?validateOnly={validate_only}");
    let sent = connection.client.write(Method::PATCH, &path, Some(request));
    Ok(sent.await?.body)
}

fn request(known: &[ConfigResponse], edits: Vec<Edit>) -> anyhow::Result<AlterConfigsRequest> {
    let (mut request, mut seen) = (AlterConfigsRequest::default(), BTreeSet::new());
    for (key, value) in edits {
        let config = names::find(known, &key);
        let name = config.map_or(key.trim(), |config| config.name.as_str());
        ensure!(
            seen.insert(name.to_owned()),
            "config {name} is given more than once"
        );
        let Some(value) = value else {
            request.delete.get_or_insert_default().push(name.to_owned());
            continue;
        };
        let value = stored(name, config.and_then(unit), value)?;
        // `kafka-configs` wants a list in brackets.
        let items = value.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
        let items = items.filter(|_| config.is_some_and(|config| config.kind == "LIST"));
        let value = ConfigValue::Text(items.unwrap_or(&value).to_owned());
        let set = request.set.get_or_insert_default();
        set.insert(name.to_owned(), value);
    }
    Ok(request)
}

/// The node has no numeric type for a plugin's config, nor for one of Kafka's that is a `double`.
fn unit(config: &ConfigResponse) -> Option<Unit> {
    let is_number = matches!(config.kind.as_str(), "INT" | "LONG")
        || config.name == "log.cleaner.io.max.bytes.per.second";
    Unit::of_builtin(&config.name).filter(|_| is_number)
}

/// Returns a line to append to the error about an unknown config, or nothing.
fn hint(resource: &Resource, known: &[ConfigResponse], key: &str) -> String {
    let is_user = resource.kind == Kind::User;
    if is_user && key.to_ascii_lowercase().starts_with("scram") {
        return "\nSet SCRAM credentials with `users set`.".to_owned();
    }
    match names::suggest(known, key) {
        Some(name) => format!("\nDid you mean {name} instead of {key}?"),
        None if is_user => "\nFor the quotas of Kafka clients, use `quotas` instead.".to_owned(),
        None => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_value_loses_only_what_editors_add() {
        for (content, expected) in [
            ("pass word ", "pass word "),
            ("\u{feff}a=b,c\r\n", "a=b,c"),
            ("one\r\ntwo\n\n", "one\ntwo"),
        ] {
            assert_eq!(read_value(content.as_bytes()).unwrap(), expected);
        }
    }

    #[test]
    fn file_value_must_be_short_non_empty_text() {
        for (result, cause) in [
            (read_value(b"\n".as_slice()), "empty"),
            (read_value(b"p\xe4ss".as_slice()), "not valid UTF-8"),
            (read_value(b"ab\0".as_slice()), "binary"),
            (read_value(io::repeat(b'a')), "larger than"),
        ] {
            let message = result.unwrap_err().to_string();
            assert!(message.contains(cause), "{message}");
        }
    }
}
