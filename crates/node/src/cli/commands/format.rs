//! The `format` command: writes a node's identity to an empty data directory.

use std::ffi::OsStr;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use dmq_log::{DataDir, DataDirError, DirEntry, Disk, FileDisk, FormatOutcome};
use dmq_metadata::{ClusterId, DirectoryId, Incarnation, MemberId, NodeId};
use dmq_runtime::config::{self, IdentityConfig, Sources, node_dir};
use dmq_runtime::exit::{Exit, Failure};
use dmq_runtime::identity::NodeIdentity;
use dmq_runtime::peer::{PeerTls, join};

use super::print;
use crate::cli::FormatArgs;
use crate::server::data::format_directory;

/// How long `--join` waits for a node that confirms the controller. Covers several elections.
const JOIN_TIMEOUT: Duration = Duration::from_secs(15);

/// Formats the data directory and prints the result.
pub fn format(args: &FormatArgs) -> Result<(), Failure> {
    let sources = Sources::of_process(args.config.clone(), args.keys());
    let config = IdentityConfig::load(&sources)?;
    let root = config.node_dir();
    if config.is_pod {
        reject_other_nodes(&config.log_dir, config.node_id)?;
    }
    let incarnation = if args.replace {
        make_room(&root, &config, || {
            query_quorum(&sources, &config.cluster_id)
        })?
    } else if !args.join {
        args.incarnation
    } else if args.if_empty
        && let Ok(existing) = DataDir::open(&FileDisk, &root)
    {
        // This may run before every start, so it must succeed while the whole quorum is down.
        existing.identity().incarnation
    } else {
        query_quorum(&sources, &config.cluster_id)?
    };
    let formatted = format_directory(
        &root,
        &config.cluster_id,
        incarnation,
        config.node_id,
        args.if_empty,
    )?;
    let (what, identity) = match &formatted {
        FormatOutcome::Created(identity) => ("formatted", identity),
        FormatOutcome::Already(identity) => ("unchanged, already formatted", identity),
    };
    print(format_args!("{}: {what} ({identity})", root.display()))
}

/// Asks the other configured nodes for the incarnation, with this node's peer certificate. Blocks
/// the calling thread.
fn query_quorum(sources: &Sources, cluster: &ClusterId) -> Result<Incarnation, Failure> {
    let mut config = config::load(sources)?;
    let node = config.node_id;
    config.nodes.retain(|peer| peer.id != node);
    if config.nodes.is_empty() {
        let message = "cannot join the quorum: `dmq.kraft.cluster.nodes` lists only this node; \
                       add a running member to it";
        return Err(Failure::new(Exit::Usage, message));
    }
    // Certificates name only the cluster and the node, so the rest of the identity is not needed.
    let own = NodeIdentity {
        cluster: cluster.clone(),
        incarnation: Incarnation::FIRST,
        member: MemberId {
            node,
            directory: DirectoryId::from_u128(0),
        },
    };
    let tls = PeerTls::new(config.peer_tls.as_ref(), &own)
        .map_err(|error| Failure::new(Exit::Usage, error))?;
    let on_wait = || {
        let notice = "waiting for a majority to confirm the controller";
        drop(writeln!(io::stderr(), "{notice}"));
    };
    let asked = join::incarnation(cluster, node, &config.nodes, &tls, JOIN_TIMEOUT, on_wait);
    tokio::runtime::Handle::current()
        .block_on(asked)
        .map_err(|reason| Failure::failed(format!("cannot join the quorum: {reason}")))
}

/// Moves the node's previous data aside, if there is any, and returns the quorum's incarnation.
/// Changes nothing unless all checks pass.
fn make_room(
    root: &Path,
    config: &IdentityConfig,
    query_quorum: impl FnOnce() -> Result<Incarnation, Failure>,
) -> Result<Incarnation, Failure> {
    let failure = |reason: &dyn std::fmt::Display| {
        let message = format!("cannot replace {}: {reason}", root.display());
        Failure::new(Exit::DataDirectory, message)
    };
    let previous = match DataDir::open(&FileDisk, root) {
        Ok(directory) => {
            directory
                .expect_owner(config.cluster_id.as_str(), config.node_id)
                .map_err(|error| failure(&error))?;
            Some(directory.identity().incarnation)
        }
        Err(error @ DataDirError::Unfinished { .. }) => return Err(failure(&error)),
        // Damage is the usual reason for a replacement.
        Err(_) => None,
    };
    // An empty directory stays in place, because it may be the mount point of a new disk.
    if !has_data(root) {
        return query_quorum();
    }
    if root.is_symlink() {
        return Err(failure(
            &"it is a symbolic link, so the new directory would not be on the same disk; move its \
              contents elsewhere, then run this command again",
        ));
    }
    let _lock = FileDisk
        .lock(&root.join("lock"))
        .map_err(|error| failure(&error))?
        .ok_or_else(|| failure(&"it is locked by another process; stop the node first"))?;
    let incarnation = query_quorum()?;
    if let Some(previous) = previous.filter(|previous| previous.number > incarnation.number) {
        return Err(failure(&format!(
            "its incarnation {previous} is newer than the running quorum's {incarnation}, so it \
             may hold the result of a recovery or restore; stop the outdated nodes, or move this \
             directory aside yourself to abandon it"
        )));
    }
    let kept = move_aside(root)?;
    // A closed stdout must not end the command halfway.
    drop(print(format_args!(
        "{}: the previous data directory; delete it once the node is a voter again",
        kept.display()
    )));
    Ok(incarnation)
}

/// Whether the directory holds anything that prevents formatting it.
fn has_data(root: &Path) -> bool {
    let is_data = |entry: &DirEntry| !["lock", "lost+found"].contains(&entry.name.as_str());
    match FileDisk.list(root) {
        Ok(entries) => entries.iter().any(is_data),
        Err(_) => root.exists(),
    }
}

/// Renames the directory and returns its new path. It is not deleted, because it would be needed
/// for a recovery if the other members failed before the new one has caught up.
fn move_aside(root: &Path) -> Result<PathBuf, Failure> {
    let name = |number: u32| root.with_extension(format!("before-replace-{number}"));
    let mut number = 1;
    while name(number).exists() {
        number += 1;
    }
    let kept = name(number);
    std::fs::rename(root, &kept).map_err(|error| {
        let message = format!(
            "cannot move {} aside: {error}; if it is a mount point, move its contents elsewhere, \
             then run this command again",
            root.display()
        );
        Failure::new(Exit::DataDirectory, message)
    })?;
    Ok(kept)
}

/// Fails if a pod's volume holds another node's directory. That means that the node ID base changed
/// or the wrong volume is mounted, and formatting a new directory would create a member that has
/// forgotten its votes.
pub(super) fn reject_other_nodes(log_dir: &Path, node: NodeId) -> Result<(), Failure> {
    let Ok(entries) = std::fs::read_dir(log_dir) else {
        return Ok(());
    };
    let own = node_dir(log_dir, node);
    let other = entries
        .filter_map(Result::ok)
        .map(|entry| entry.path())
        .find(|path| {
            // The directories that `recover` keeps have a suffix after the ID, so they do not
            // match.
            let name = path.file_name().and_then(OsStr::to_str).unwrap_or_default();
            let id = name.strip_prefix("node-").map(str::parse::<u32>);
            matches!(id, Some(Ok(_))) && *path != own
        });
    match other {
        None => Ok(()),
        Some(other) => Err(Failure::new(
            Exit::DataDirectory,
            format!(
                "{} belongs to another node, but this pod is node {node}; check the mounted \
                 volume and `dmq.kraft.node-id-base`",
                other.display(),
            ),
        )),
    }
}
