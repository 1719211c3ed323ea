//! Chooses the state to export, and finds the reasons why brokers may have seen a newer one.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use dmq_log::FileDisk;
use dmq_metadata::Image;
use dmq_raft::Term;
use dmq_replica::{Backup, OfflineMember};
use dmq_runtime::exit::{Exit, Failure};

use super::ExportArgs;

/// A broker is held only once it fetches, so any lost offset may belong to one.
const UNCONFIRMED: &str = "the last import, restore or recovery is not confirmed, so a held broker \
     may have newer metadata; start the quorum, check `dmqctl kafka status`, and run `dmqctl kafka \
     confirm-recovery`";

/// The state to export.
pub(super) struct Source {
    pub(super) path: PathBuf,
    pub(super) image: Image,
    /// The highest known term.
    pub(super) term: Term,
    /// Each reason why the image may lack something that a broker has, with its fix.
    pub(super) risks: Vec<String>,
}

impl Source {
    pub(super) fn read(args: &ExportArgs) -> Result<Self, Failure> {
        let mut source = match &args.sources[..] {
            [file] if file.is_file() => Self::of_backup(file, args.backup_is_latest)?,
            directories => Self::of_directories(directories)?,
        };
        let has_every_commit = source.path.is_dir() && source.risks.is_empty();
        if !source.image.lost_offsets().is_empty() {
            source.risks.push(UNCONFIRMED.to_owned());
        }
        if !has_every_commit {
            // As in a recovery, skip the partition epochs that missing entries may have used.
            let index = source.image.index().next();
            let raised = dmq_metadata::start_new_history_at(&mut source.image, index);
            raised.map_err(|error| rejected(&source.path, error))?;
        }
        Ok(source)
    }

    fn of_backup(file: &Path, is_latest: bool) -> Result<Self, Failure> {
        if !is_latest {
            let message = format!(
                "nothing was exported, because brokers delete every topic that was created after \
                 the backup {}; pass the data directories of the stopped nodes instead, or add \
                 --backup-is-latest if no broker could reach the quorum since the backup",
                file.display()
            );
            return Err(Failure::new(Exit::Usage, message));
        }
        let backup = Backup::read(&FileDisk, file).map_err(|error| rejected(file, error))?;
        Ok(Self {
            path: file.into(),
            term: backup.info.meta.last.term,
            image: backup.into_image(),
            risks: Vec::new(),
        })
    }

    /// Chooses the member that these members would elect. If they are a majority of its voters, it
    /// has every committed entry, and brokers have seen no others.
    fn of_directories(paths: &[PathBuf]) -> Result<Self, Failure> {
        let nodes = read_nodes(paths)?;
        let term = nodes.iter().map(|(_, node)| node.term).max();
        let members: Vec<_> = nodes.iter().map(|(_, it)| it.identity.member()).collect();
        let newest = nodes.into_iter().max_by_key(|(_, node)| node.last);
        let (path, node) = newest.ok_or_else(|| Failure::new(Exit::Usage, "no source is given"))?;
        let mut risks = Vec::new();
        if !node.configuration.has_quorum(|it| members.contains(it)) {
            let voters = node.configuration.all_voters();
            let missing = voters.filter(|voter| !members.contains(voter));
            let missing: Vec<String> = missing.map(|voter| voter.node.to_string()).collect();
            risks.push(format!(
                "the sources are not a majority of the voters, so they may lack committed \
                 changes; add the data directories of the other voters (missing nodes: {})",
                missing.join(", ")
            ));
        }
        Ok(Self {
            path: path.into(),
            image: node.replay().map_err(|error| rejected(path, error))?,
            term: term.unwrap_or_default(),
            risks,
        })
    }
}

/// Reads the data directories, which must all belong to one history.
fn read_nodes(paths: &[PathBuf]) -> Result<Vec<(&Path, OfflineMember<FileDisk>)>, Failure> {
    let mut nodes: Vec<(&Path, OfflineMember<FileDisk>)> = Vec::new();
    for path in paths {
        let metadata = path.metadata().map_err(|error| rejected(path, error))?;
        if !metadata.is_dir() {
            return Err(rejected(path, "a backup file must be the only source"));
        }
        let node = OfflineMember::read(&FileDisk, path).map_err(|error| rejected(path, error))?;
        if let Some((first_path, first)) = nodes.first()
            && (first.identity.cluster_id != node.identity.cluster_id
                || first.identity.incarnation != node.identity.incarnation)
        {
            let reason = format!(
                "it ({}) belongs to another cluster or incarnation than {} ({})",
                node.identity,
                first_path.display(),
                first.identity
            );
            return Err(rejected(path, reason));
        }
        nodes.push((path.as_path(), node));
    }
    Ok(nodes)
}

fn rejected(path: &Path, reason: impl Display) -> Failure {
    let message = format!("cannot export {}: {reason}", path.display());
    Failure::new(Exit::DataDirectory, message)
}
