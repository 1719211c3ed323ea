//! The context that `dmqctl provision` keeps up to date.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};

use super::{Context, File, expand, path};
use crate::output::print_stderr;

/// How the admin reaches a provisioned quorum.
pub(crate) struct Endpoint {
    /// The `host:port` of each node.
    pub(crate) addresses: Vec<String>,
    /// The same before this run.
    pub(crate) earlier_addresses: Vec<String>,
    /// `None` while the port is changing its mode, and the context's scheme must stay as it is.
    pub(crate) uses_tls: Option<bool>,
    /// The working directory.
    pub(crate) dir: PathBuf,
    pub(crate) token_file: PathBuf,
    pub(crate) ca_file: PathBuf,
}

/// The contents of the contexts file, which have not been saved yet.
pub(crate) struct Update {
    file: File,
    path: PathBuf,
}

/// Creates or updates a context in memory. It keeps a token or addresses that the user has chosen,
/// and becomes the current context only if there is none.
pub(crate) fn prepare(name: &str, endpoint: &Endpoint) -> anyhow::Result<Update> {
    let path = path()?.context("cannot locate the contexts file; set HOME or DMQCTL_CONFIG")?;
    let mut file = File::read()?;
    file.current.get_or_insert_with(|| name.to_owned());
    let context = file.contexts.entry(name.to_owned()).or_default();
    ensure!(
        !belongs_elsewhere(context, &endpoint.dir),
        "the context {name} exists, and does not use the files in {}; choose another name with \
         --context, or run `dmqctl contexts delete {name}`",
        endpoint.dir.display()
    );
    let urls = context.normalized_urls().unwrap_or_default();
    let had_tls = !urls.iter().any(|url| url.starts_with("http://"));
    let uses_tls = endpoint.uses_tls.unwrap_or(had_tls);
    let is_node = |url: &String| {
        let mut known = endpoint.addresses.iter().chain(&endpoint.earlier_addresses);
        known.any(|address| host_of(address) == host_of(url))
    };
    if urls.iter().all(is_node) {
        let scheme = if uses_tls { "https" } else { "http" };
        let addresses = endpoint.addresses.iter();
        context.urls = addresses
            .map(|address| format!("{scheme}://{address}"))
            .collect();
        context.ca_file = uses_tls.then(|| endpoint.ca_file.clone());
    } else {
        print_stderr(&format!(
            "note: the context {name} keeps the addresses that you gave it"
        ));
    }
    if context.cert_file.is_none() && context.token_file.as_deref().and_then(existing).is_none() {
        context.token_file = Some(endpoint.token_file.clone());
    }
    Ok(Update { file, path })
}

impl Update {
    pub(crate) fn save(&self) -> anyhow::Result<()> {
        let written = self.file.write(&self.path);
        written.with_context(|| format!("cannot write {}", self.path.display()))
    }
}

/// Whether a context is for another quorum. If all its files are gone, the directory has moved.
fn belongs_elsewhere(context: &Context, dir: &Path) -> bool {
    let named = [&context.token_file, &context.ca_file, &context.cert_file];
    let named: Vec<&Path> = named.into_iter().filter_map(Option::as_deref).collect();
    if named.is_empty() {
        return !context.urls.is_empty();
    }
    let found: Vec<PathBuf> = named.into_iter().filter_map(existing).collect();
    let is_ours = |file: &PathBuf| {
        let parent = file.parent();
        parent == Some(dir) || parent == Some(&dir.join("admin"))
    };
    !found.is_empty() && !found.iter().any(is_ours)
}

fn existing(file: &Path) -> Option<PathBuf> {
    expand(file).ok()?.canonicalize().ok()
}

/// Returns the host of a URL or of `host:port`.
fn host_of(address: &str) -> &str {
    let address = address.split_once("://").map_or(address, |(_, rest)| rest);
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}
