//! Restores from backups. A backup is a snapshot file stored outside a data directory. Like a
//! forced recovery, a restore starts a new log history.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use dmq_log::{
    DataDir, DataDirError, Disk, FormatOptions, Identity, Incarnation, SnapshotEncoder,
    SnapshotInfo, SnapshotMeta, SnapshotReader,
};
use dmq_metadata::{FeatureLevel, Image, NodeId};
use dmq_raft::{Configuration, DirectoryId, EntryId, LogIndex, Term};
use sha2::{Digest as _, Sha256};

use crate::recovery::{fill, next_identity, start_new_history, survey};
use crate::snapshot::{SnapshotFailure, counts, load};
use crate::{INDEX_GAP, RecoveryError, View};

/// A backup that has been fully read and verified.
pub struct Backup {
    /// The metadata stored in the file.
    pub info: SnapshotInfo,
    /// SHA-256 of the file, as printed by `sha256sum`.
    pub sha256: String,
    view: View,
    /// Whether the backup is restored on every node of the new quorum.
    on_all_nodes: bool,
}

/// Why a file cannot be used as a backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file is unreadable or corrupt.
    #[error(transparent)]
    File(#[from] SnapshotFailure),
    /// The file was written by a newer version.
    #[error("{} needs feature level {level}, but this binary supports up to {}; upgrade it",
        file.display(), FeatureLevel::MAX)]
    NewerLevel { file: PathBuf, level: u32 },
}

impl Backup {
    /// Checks the file's checksums and feature level, without loading its state.
    pub fn verify<D: Disk>(disk: &D, file: &Path) -> Result<SnapshotReader<D>, BackupError> {
        let reader = SnapshotReader::open(disk, file).map_err(SnapshotFailure::from)?;
        let level = reader.info().meta.feature_level;
        if level > FeatureLevel::MAX.0 {
            let file = file.into();
            return Err(BackupError::NewerLevel { file, level });
        }
        Ok(reader)
    }

    /// Reads and verifies the entire file.
    pub fn read<D: Disk>(disk: &D, file: &Path) -> Result<Self, BackupError> {
        let reader = Self::verify(disk, file)?;
        let info = reader.info().clone();
        let sha256 = reader.file_sha256().to_owned();
        let (view, _) = load(&reader)?;
        Ok(Self {
            info,
            sha256,
            view,
            on_all_nodes: false,
        })
    }

    /// Writes the backup of an image that was imported from KRaft or rebuilt from brokers, and so
    /// belongs to no quorum. Each incarnation has a generation of its own, so none that led to this
    /// state has a higher number than the file.
    pub fn write_imported(image: &Image, term: Term, out: impl Write) -> io::Result<()> {
        let meta = SnapshotMeta {
            last: EntryId::new(term, image.index()),
            configuration: (LogIndex(0), Configuration::default()),
            cluster_id: image.cluster_id().to_string(),
            incarnation: Incarnation {
                number: image.index().0 / INDEX_GAP + 1,
                nonce: 0,
            },
            feature_level: image.feature_level().0,
            state_hash: image.state_hash().0,
        };
        let mut encoder = SnapshotEncoder::new(out, &meta)?;
        dmq_metadata::snapshot::write(image, |piece| encoder.write(piece))?;
        encoder.finish(counts(image))
    }

    /// Whether [`Self::write_imported`] wrote the file. Otherwise, only the first incarnation has
    /// no nonce, and that has voters before it has any state.
    pub fn is_imported(&self) -> bool {
        let meta = &self.info.meta;
        self.serves_kafka() && meta.incarnation.nonce == 0 && meta.configuration.1.is_empty()
    }

    /// Whether the cluster served Kafka brokers when the backup was taken.
    pub fn serves_kafka(&self) -> bool {
        self.view.image.serves_kafka()
    }

    pub fn image(&self) -> &Image {
        &self.view.image
    }

    /// Returns the state in the backup.
    pub fn into_image(self) -> Image {
        self.view.image
    }

    /// Prepares the backup for a restore on every node. All nodes derive the same incarnation from
    /// the file and start without voters, so that they initialise one quorum together. Directory
    /// ids stay random: a node that is restored again must not be mistaken for its former member.
    #[must_use]
    pub fn on_all_nodes(mut self) -> Self {
        self.on_all_nodes = true;
        self
    }

    /// Looks for a member that an earlier run of the same restore created at `root`. Returns it and
    /// whether it has been used since, or `None` if `root` is unused. Fails if `root` holds
    /// anything else.
    pub fn find_restored<D: Disk>(
        &self,
        disk: &D,
        root: &Path,
        latest: Option<Incarnation>,
    ) -> Result<Option<(Identity, bool)>, RecoveryError> {
        let Some(dir) = DataDir::find_restored(disk, root, &self.sha256)? else {
            return Ok(None);
        };
        let identity = dir.identity().clone();
        let shared = self.shared_incarnation(latest);
        let is_same_mode = (identity.incarnation == shared) == self.on_all_nodes;
        if identity.incarnation.number == shared.number && is_same_mode {
            let was_used = survey(&dir)?.last != self.initial_view(&identity)?.last;
            return Ok(Some((identity, was_used)));
        }
        let (path, identity) = (root.into(), Box::new(identity));
        Err(DataDirError::AlreadyFormatted { path, identity }.into())
    }

    /// Returns the state that this member's history starts with. Skips one extra gap for each
    /// incarnation since the backup, so that their indexes and terms are not reused.
    fn initial_view(&self, identity: &Identity) -> Result<View, RecoveryError> {
        let mut view = start_new_history(&self.view, self.view.last.term, identity)?;
        for _ in self.info.meta.incarnation.number + 1..identity.incarnation.number {
            view = start_new_history(&view, view.last.term, identity)?;
        }
        if self.on_all_nodes {
            view.configuration = (LogIndex(0), Arc::default());
        }
        Ok(view)
    }

    /// Returns the next incarnation, with a nonce derived from the file alone.
    fn shared_incarnation(&self, latest: Option<Incarnation>) -> Incarnation {
        let digest = Sha256::digest(self.sha256.as_bytes());
        let bytes = digest.iter().take(size_of::<u64>());
        let nonce = bytes.fold(0_u64, |nonce, byte| (nonce << 8) | u64::from(*byte));
        Incarnation {
            number: self.previous(latest).number + 1,
            // Nonce 0 is reserved for the first incarnation.
            nonce: nonce.max(1),
        }
    }

    /// Returns the incarnation that precedes the restored one.
    fn previous(&self, latest: Option<Incarnation>) -> Incarnation {
        self.info.meta.incarnation.max(latest.unwrap_or_default())
    }

    /// Creates the identity of the first restored member. `latest` is the cluster's last
    /// incarnation, if it is newer than the backup's.
    pub fn first_member<D: Disk>(
        &self,
        disk: &D,
        node: NodeId,
        latest: Option<Incarnation>,
    ) -> Result<Identity, RecoveryError> {
        let previous = Identity {
            cluster_id: self.info.meta.cluster_id.clone(),
            incarnation: self.previous(latest),
            node,
            directory: DirectoryId::from_u128(0),
        };
        let mut identity = next_identity(disk, &previous)?;
        if self.on_all_nodes {
            identity.incarnation = self.shared_incarnation(latest);
        }
        Ok(identity)
    }

    /// Creates the first member's data directory at `root`, which must be unused, and returns its
    /// initial state. After an interrupted restore, `root` is unusable until the restore is run
    /// again.
    pub fn restore<D: Disk>(
        self,
        disk: &D,
        root: &Path,
        identity: &Identity,
        options: &FormatOptions,
    ) -> Result<View, RecoveryError> {
        let view = self.initial_view(identity)?;
        let dir = DataDir::format_beside(disk, root, identity, options)?;
        fill(&dir, &view)?;
        dir.record_backup(&self.sha256)?;
        dir.sync_and_move_into_place()?;
        Ok(view)
    }
}
