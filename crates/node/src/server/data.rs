//! Opens a node's on-disk state: the data directory, the log and the image from the latest
//! snapshot.

use std::path::Path;

use dmq_log::{
    DataDir, DataDirError, FileDisk, FormatOptions, FormatOutcome, Identity, LogOptions,
    random_directory_id,
};
use dmq_metadata::{ClusterId, Incarnation, NodeId};
use dmq_raft::Role;
use dmq_replica::{Member, StartError};
use dmq_runtime::config::{Config, node_dir};
use dmq_runtime::exit::{Exit, Failure};
use dmq_runtime::identity::NodeIdentity;

use super::settings::settings;
use super::stale_database;

/// Cluster ID used by `--bootstrap` if none is configured.
const CLUSTER_ID_DEFAULT: &str = "dmq";

/// A node's state, recovered from disk.
pub(super) struct RecoveredState {
    /// Holds the lock on the directory.
    pub(super) data_dir: DataDir<FileDisk>,
    /// The identity stored in the directory.
    pub(super) identity: NodeIdentity,
    pub(super) member: Member<FileDisk>,
}

impl RecoveredState {
    /// Whether the log is empty, meaning that the node has not yet joined or bootstrapped a quorum.
    pub(super) fn is_log_empty(&self) -> bool {
        self.member.reader.last().index.0 == 0
    }

    /// Whether the directory was created by `restore --all-nodes` and its quorum is not initialised
    /// yet.
    pub(super) fn awaits_restored_quorum(&self) -> bool {
        !self.is_log_empty() && self.member.driver.status().role == Role::Uninitialized
    }

    /// Whether the log is empty and the node has not even agreed to a set of initial voters.
    pub(super) fn is_untouched(&self) -> bool {
        self.is_log_empty() && self.data_dir.pinned().ok().flatten().is_none()
    }
}

/// Opens the data directory on a blocking thread. With `bootstrap`, formats it first if it is
/// empty.
pub(super) async fn open(config: &Config, bootstrap: bool) -> Result<RecoveredState, Failure> {
    let config = config.clone();
    tokio::task::spawn_blocking(move || open_blocking(&config, bootstrap))
        .await
        .map_err(|error| Failure::new(Exit::Defect, error))?
}

fn open_blocking(config: &Config, bootstrap: bool) -> Result<RecoveredState, Failure> {
    let disk = FileDisk;
    let root = node_dir(&config.raft.log_dir, config.node_id);
    let found = DataDir::open(&disk, &root);
    let is_formatted = found.is_ok();
    let data_dir = match found {
        Err(DataDirError::NotFormatted { .. }) if bootstrap => {
            let cluster = new_cluster(config)?;
            stale_database::check(config, &cluster)?;
            format_new(config, &cluster)?;
            DataDir::open(&disk, &root).map_err(data_dir_error)?
        }
        Err(DataDirError::NotFormatted { path }) => {
            let message = format!(
                "{} is not formatted. If this node has run before, check that its disk is mounted \
                 and that dmq.kraft.raft.log-dir is correct. To create a new quorum, start every \
                 node with `serve --bootstrap`. To join an existing one, first run `dmq-metadata \
                 format --join`, with --replace if this member has lost its disk",
                path.display()
            );
            return Err(Failure::new(Exit::DataDirectory, message));
        }
        recovered => recovered.map_err(data_dir_error)?,
    };
    let identity = identity_of(config, &data_dir)?;
    let settings = settings(config, identity.member, random());
    let member = Member::open(&data_dir, settings, LogOptions::default()).map_err(not_opened)?;
    report(&member);
    let recovered = RecoveredState {
        data_dir,
        identity,
        member,
    };
    if bootstrap && is_formatted && recovered.is_log_empty() {
        stale_database::check(config, &recovered.identity.cluster)?;
    }
    Ok(recovered)
}

/// Returns the cluster ID for a quorum created by `--bootstrap`.
fn new_cluster(config: &Config) -> Result<ClusterId, Failure> {
    match &config.cluster_id {
        Some(cluster) => Ok(cluster.clone()),
        None => ClusterId::parse(CLUSTER_ID_DEFAULT)
            .map_err(|error| Failure::new(Exit::Usage, error.message)),
    }
}

fn format_new(config: &Config, cluster: &ClusterId) -> Result<(), Failure> {
    let root = node_dir(&config.raft.log_dir, config.node_id);
    format_directory(&root, cluster, Incarnation::FIRST, config.node_id, false)?;
    tracing::info!(directory = %root.display(), %cluster, "formatted a new data directory");
    Ok(())
}

/// Returns the identity stored in the directory. Fails if the configuration contradicts it.
fn identity_of(config: &Config, data_dir: &DataDir<FileDisk>) -> Result<NodeIdentity, Failure> {
    let found = data_dir.identity();
    if let Some(expected) = &config.cluster_id
        && expected.as_str() != found.cluster_id
    {
        return Err(foreign(
            "dmq.kraft.cluster.id",
            expected,
            data_dir,
            &found.cluster_id,
        ));
    }
    if config.node_id != found.node {
        return Err(foreign(
            "dmq.kraft.node-id",
            &config.node_id,
            data_dir,
            &found.node,
        ));
    }
    let cluster = ClusterId::parse(&found.cluster_id)
        .map_err(|error| Failure::new(Exit::DataDirectory, error.message))?;
    Ok(NodeIdentity {
        cluster,
        incarnation: found.incarnation,
        member: found.member(),
    })
}

fn foreign(
    key: &str,
    expected: &dyn std::fmt::Display,
    data_dir: &DataDir<FileDisk>,
    found: &dyn std::fmt::Display,
) -> Failure {
    let path = data_dir.path().display();
    let rule = "must match the data directory";
    let message = format!("`{key}` is `{expected}` but {rule}: {path} belongs to `{found}`");
    Failure::new(Exit::DataDirectory, message)
}

fn report(member: &Member<FileDisk>) {
    for damaged in &member.damaged_snapshots {
        tracing::error!(%damaged, "a snapshot is damaged; falling back to an older one");
    }
    tracing::info!(
        first = member.reader.start().index.0 + 1,
        last = member.reader.last().index.0,
        image = member.view.last.index.0,
        "recovered the log"
    );
}

fn data_dir_error(error: DataDirError) -> Failure {
    Failure::new(Exit::DataDirectory, error)
}

fn not_opened(error: StartError) -> Failure {
    let exit = match &error {
        StartError::Config(_) => Exit::Usage,
        StartError::Directory(_)
        | StartError::Log(_)
        | StartError::Write(_)
        | StartError::Snapshot(_)
        | StartError::ClusterId(_)
        | StartError::MissingSnapshot { .. }
        | StartError::OtherHistory { .. } => Exit::DataDirectory,
    };
    Failure::new(exit, error)
}

/// Returns a fresh seed, so that nodes do not pick the same election timeouts.
fn random() -> u64 {
    rand::random()
}

/// Formats `root` with a new directory ID. With `if_empty`, a directory that already belongs to
/// this node is left unchanged.
pub(crate) fn format_directory(
    root: &Path,
    cluster: &ClusterId,
    incarnation: Incarnation,
    node: NodeId,
    if_empty: bool,
) -> Result<FormatOutcome, Failure> {
    let data_dir_error = |error: &dyn std::fmt::Display| Failure::new(Exit::DataDirectory, error);
    let disk = FileDisk;
    let identity = Identity {
        cluster_id: cluster.to_string(),
        incarnation,
        node,
        directory: random_directory_id(&disk).map_err(|error| data_dir_error(&error))?,
    };
    let options = FormatOptions {
        if_empty,
        ..FormatOptions::default()
    };
    DataDir::format(&disk, root, &identity, &options).map_err(|error| data_dir_error(&error))
}
