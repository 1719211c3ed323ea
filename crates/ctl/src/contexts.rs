//! The contexts file, and the precedence of flags, environment variables and contexts.

pub(crate) mod provisioned;

use std::collections::BTreeMap;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf, absolute};
use std::{env, fs};

use anyhow::{Context as _, anyhow, ensure};
use clap::Subcommand;
use dmq_api::client::TlsFlags;
use dmq_files::path::resolve;
use dmq_files::tokens::TokenFile;
use dmq_files::yaml;
use serde::{Deserialize, Deserializer, Serialize};

use crate::connect::{Access, normalize_url};
use crate::options::Target;
use crate::output::{Format, line};
use crate::table::Table;

/// Reaches node 1 of `dmq-metadata dev`, or the local node when run inside a pod.
const URL_DEFAULT: &str = "localhost:8080";

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List contexts.
    #[command(alias = "describe")]
    List,
    /// Save --url, --token-file, --ca-file, --cert-file and --key-file as a named context.
    Set {
        /// Context name.
        name: String,
    },
    /// Switch to a context.
    Use {
        /// Context name.
        name: String,
    },
    /// Delete a context.
    Delete {
        /// Context name.
        name: String,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct File {
    current: Option<String>,
    #[serde(deserialize_with = "contexts")]
    contexts: BTreeMap<String, Context>,
}

/// Accepts a key without a value, which remains when everything below it is commented out.
fn contexts<'de, D: Deserializer<'de>>(given: D) -> Result<BTreeMap<String, Context>, D::Error> {
    let all = Option::<BTreeMap<String, Option<Context>>>::deserialize(given)?;
    let all = all.into_iter().flatten();
    Ok(all
        .map(|(name, context)| (name, context.unwrap_or_default()))
        .collect())
}

/// Stores only the paths of the token and the key, so the contexts file holds no secrets.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Context {
    #[serde(default, deserialize_with = "yaml::list")]
    urls: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    token_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ca_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cert_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_file: Option<PathBuf>,
}

/// Resolves the connection settings. Flags take precedence over the environment, which takes
/// precedence over the current context. The current context's token and certificate are never sent
/// to an address from a flag or the environment.
pub(crate) fn access(target: &Target) -> anyhow::Result<Access> {
    let inherited = |name| variable(name).filter(|_| target.context.is_none());
    let mut context = match (&target.context, inherited("DMQ_URL")) {
        (Some(name), _) => File::read()?.get(name)?,
        _ if !target.urls.is_empty() => Context::default(),
        (None, Some(urls)) => Context::at(&urls),
        (None, None) => File::read()?.current()?,
    };
    context.apply_flags(target)?;
    let token = match inherited("DMQ_TOKEN").filter(|_| target.token_file.is_none()) {
        None => context.token_file.as_deref().map(token).transpose()?,
        inherited => inherited,
    };
    let urls = context.normalized_urls()?;
    Ok(Access {
        tls: context.tls().load(&urls)?,
        urls,
        token,
        forwarded_host: None,
    })
}

/// Returns an environment variable unless it is unset or blank.
pub(crate) fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.trim().is_empty())
}

impl Command {
    pub(crate) fn run(self, target: &Target, format: Format) -> anyhow::Result<()> {
        let mut file = File::read()?;
        let done = match self {
            Self::List => return format.list(&file, &file.table(), "contexts"),
            Self::Set { name } => {
                let context = file.contexts.entry(name.clone()).or_default();
                context.apply_flags(target)?;
                context.normalized_urls()?;
                format!("context {name} saved; switch to it with `dmqctl contexts use {name}`")
            }
            Self::Use { name } => {
                file.get(&name)?;
                format!("switched to context {}", file.current.insert(name))
            }
            Self::Delete { name } => {
                file.get(&name)?;
                file.contexts.remove(&name);
                file.current.take_if(|current| *current == name);
                format!("context {name} deleted")
            }
        };
        let path = path()?.context("cannot locate the contexts file; set HOME or DMQCTL_CONFIG")?;
        file.write(&path)
            .with_context(|| format!("cannot write {}", path.display()))?;
        line(&done)
    }
}

impl File {
    fn read() -> anyhow::Result<Self> {
        let Some(path) = path()? else {
            return Ok(Self::default());
        };
        let file = contents(&path).with_context(|| format!("cannot read {}", path.display()))?;
        Self::parse(&file).with_context(|| format!("cannot parse {}", path.display()))
    }

    fn parse(file: &[u8]) -> anyhow::Result<Self> {
        let file: Option<Self> = yaml::parse(file).map_err(anyhow::Error::msg)?;
        Ok(file.unwrap_or_default())
    }

    /// Replaces the file, which drops its comments, unless it has these contexts already.
    fn write(&self, path: &Path) -> anyhow::Result<()> {
        if Self::parse(&contents(path)?)? == *self {
            return Ok(());
        }
        // Resolve symlinks so that the target is replaced, not the link.
        let path = path.canonicalize().or_else(|_| absolute(path))?;
        let directory = path.parent().context("the path has no parent directory")?;
        fs::create_dir_all(directory)?;
        let mut part = tempfile::NamedTempFile::new_in(directory)?;
        part.write_all(serde_yaml::to_string(self)?.as_bytes())?;
        part.as_file().sync_all()?;
        part.persist(&path)?;
        Ok(())
    }

    fn current(&self) -> anyhow::Result<Context> {
        self.current
            .as_ref()
            .map_or_else(|| Ok(Context::at(URL_DEFAULT)), |name| self.get(name))
    }

    fn get(&self, name: &str) -> anyhow::Result<Context> {
        self.contexts
            .get(name)
            .cloned()
            .with_context(|| format!("no context '{name}' exists; see `dmqctl contexts list`"))
    }

    fn table(&self) -> Table {
        let rows = self.contexts.iter().map(|(name, context)| {
            let mark = if self.current.as_ref() == Some(name) {
                "*"
            } else {
                ""
            };
            vec![name.clone(), mark.to_owned(), context.urls.join(",")]
        });
        Table::new("NAME CURRENT URLS", "", rows)
    }
}

impl Context {
    fn at(urls: &str) -> Self {
        Self {
            urls: vec![urls.to_owned()],
            ..Self::default()
        }
    }

    fn apply_flags(&mut self, target: &Target) -> anyhow::Result<()> {
        if !target.urls.is_empty() {
            self.urls.clone_from(&target.urls);
        }
        for (own, flag) in [
            (&mut self.token_file, &target.token_file),
            (&mut self.ca_file, &target.ca_file),
            (&mut self.cert_file, &target.cert_file),
            (&mut self.key_file, &target.key_file),
        ] {
            if let Some(file) = flag {
                *own = Some(absolute(expand(file)?)?);
            }
        }
        Ok(())
    }

    fn tls(&self) -> TlsFlags {
        TlsFlags {
            ca_file: self.ca_file.clone(),
            cert_file: self.cert_file.clone(),
            key_file: self.key_file.clone(),
        }
    }

    fn normalized_urls(&self) -> anyhow::Result<Vec<String>> {
        let given = self.urls.iter().flat_map(|urls| urls.split(','));
        let urls = given
            .filter(|url| !url.trim().is_empty())
            .map(|url| normalize_url(url, self.tls().is_set()))
            .collect::<anyhow::Result<Vec<_>>>()?;
        ensure!(
            !urls.is_empty(),
            "no node address given; pass one with --url"
        );
        Ok(urls)
    }
}

fn path() -> anyhow::Result<Option<PathBuf>> {
    let directory = || variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")? + "/.config"));
    let path = variable("DMQCTL_CONFIG").or_else(|| Some(directory()? + "/dmq/contexts.yaml"));
    path.map(|path| expand(path.as_ref())).transpose()
}

fn expand(path: &Path) -> anyhow::Result<PathBuf> {
    resolve(path).map_err(|reason| anyhow!("{}: {reason}", path.display()))
}

/// Reads the contexts file, which is empty until the first context is saved.
fn contents(path: &Path) -> std::io::Result<Vec<u8>> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        read => read,
    }
}

fn token(file: &Path) -> anyhow::Result<String> {
    let token = TokenFile::read(file).and_then(|file| file.first());
    token.map_err(|reason| anyhow!("cannot read {}: {reason}", file.display()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn file_is_replaced_only_if_it_is_valid_and_changes() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("contexts.yaml");
        let contexts = File::parse(b"current: dev").unwrap();
        for (text, is_valid) in [("current: dev # for now", true), ("curent: dev", false)] {
            fs::write(&path, text).unwrap();
            assert_eq!(contexts.write(&path).is_ok(), is_valid);
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
        }
    }

    #[test]
    fn keys_may_be_left_without_a_value() {
        for file in ["", "# none", "current:\ncontexts:\n#  a: {urls: [b]}"] {
            assert_eq!(File::parse(file.as_bytes()).unwrap(), File::default());
        }
        let file = File::parse(b"contexts:\n  a:\n  b:\n    urls:\n    # - c").unwrap();
        for name in ["a", "b"] {
            assert_eq!(file.get(name).unwrap(), Context::default());
        }
    }

    proptest! {
        #[test]
        fn any_name_is_read_as_it_was_written(name in "1|no|null|~|0x1|[a-z: #']{1,3}") {
            let file = File {
                current: Some(name.clone()),
                contexts: [(name.clone(), Context::at(&name))].into(),
            };
            let written = serde_yaml::to_string(&file).unwrap();
            prop_assert_eq!(File::parse(written.as_bytes()).unwrap(), file);
        }
    }
}
