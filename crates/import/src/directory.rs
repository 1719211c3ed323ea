//! The metadata directory of a KRaft controller or a Kafka broker. Every file is opened read-only.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek as _};
use std::path::{Path, PathBuf};

use dmq_kafka::migrate::PARTITION_DIRECTORY;
use dmq_kafka::migrate::import::{
    BatchId, Files, MetaProperties, Position, ReadError, Replay, Scan,
};
use dmq_metadata::ClusterId;
use indicatif::ProgressBar;
use serde::Deserialize;

use crate::Error;

/// The file that names the cluster and the node.
pub const META_PROPERTIES: &str = "meta.properties";
/// The file in [`PARTITION_DIRECTORY`] that has the last known election.
pub const QUORUM_STATE: &str = "quorum-state";
/// The most that is read of those two files, which have a few lines.
const TEXT_BYTES_MAX: u64 = 1 << 20;
const BUFFER_BYTES: usize = 256 << 10;
/// How often the log is listed if a running broker deletes a file before it is opened.
const LISTINGS_MAX: u32 = 3;

const CHECKPOINT_ADVICE: &str = "copy the directory again, or leave it out and use those of the \
                                 other nodes";
const SEGMENT_ADVICE: &str = "copy the directory again, in case a file is missing or incomplete. \
                              If the node crashed, keep a copy, and start it and stop it \
                              gracefully, so that Kafka repairs the end of its log. Otherwise \
                              leave this directory out, and use those of the other nodes";

/// An open directory. A running broker can neither delete its files nor add to what is read.
pub struct Directory {
    /// The directory that has `meta.properties`, without symbolic links.
    pub root: PathBuf,
    pub meta: MetaProperties,
    /// The epoch of the last election that the node knew of.
    pub epoch: u32,
    /// Empty for a dynamic quorum.
    pub static_voters: BTreeSet<u32>,
    log: Log,
}

struct Log {
    checkpoint: Option<(Position, OpenFile)>,
    /// With their first offsets.
    segments: Vec<(u64, OpenFile)>,
}

struct OpenFile {
    path: PathBuf,
    file: File,
    /// How much of it is read.
    bytes: u64,
}

/// Where the valid part of a log ends.
pub(crate) struct End {
    pub(crate) position: Position,
    pub(crate) last_batch: Option<BatchId>,
    /// What follows it, if anything does.
    pub(crate) damage: Option<String>,
    /// An offset that the node is known to have reached, even if the records before it are missing.
    pub(crate) reached: u64,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct QuorumState {
    leader_epoch: u32,
    current_voters: Option<Vec<StaticVoter>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StaticVoter {
    voter_id: u32,
}

impl Directory {
    /// Opens a `metadata.log.dir`, or the `__cluster_metadata-0` in it.
    pub fn open(given: &Path) -> Result<Self, Error> {
        let path = given
            .canonicalize()
            .map_err(|error| Error::at(given, error))?;
        if !path.is_dir() {
            let reason = "not a directory; pass the node's `metadata.log.dir`";
            return Err(Error::at(given, reason));
        }
        let parent = path
            .parent()
            .filter(|_| path.ends_with(PARTITION_DIRECTORY));
        let root = parent.unwrap_or(&path).to_owned();
        let meta = meta_properties(&root)?;
        let partition = root.join(PARTITION_DIRECTORY);
        let log = Log::open(&partition, LISTINGS_MAX)?;
        if log.checkpoint.is_none() && log.segments.is_empty() {
            let reason = format!(
                "there is no metadata log in {PARTITION_DIRECTORY}; pass the `metadata.log.dir` of a \
                 node that has run, which defaults to the first of its `log.dirs`"
            );
            return Err(Error::at(&root, reason));
        }
        let file = partition.join(QUORUM_STATE);
        let state = read_text(&file)?.map(|text| serde_json::from_str::<QuorumState>(&text));
        let state = state.transpose().map_err(|error| Error::at(&file, error))?;
        let state = state.unwrap_or_default();
        let voters = state.current_voters.iter().flatten();
        Ok(Self {
            root,
            meta,
            epoch: state.leader_epoch,
            static_voters: voters.map(|voter| voter.voter_id).collect(),
            log,
        })
    }

    pub(crate) fn has_checkpoint(&self) -> bool {
        self.log.checkpoint.is_some()
    }

    /// Returns the number of bytes that [`Self::replay`] reads.
    pub fn bytes(&self) -> u64 {
        let checkpoint = self.log.checkpoint.iter().map(|(_, file)| file.bytes);
        let segments = self.log.segments.iter().map(|(_, file)| file.bytes);
        checkpoint.chain(segments).sum()
    }

    /// Passes each batch of the log to `seen` and returns its end, without reading the checkpoint.
    pub fn scan(&self, mut seen: impl FnMut(BatchId)) -> Result<Position, Error> {
        let mut scan = self.log.start();
        for (base, file) in &self.log.segments {
            let read = scan.read_segment(*base, file.reader()?, &mut seen);
            read.map_err(|error| file.damaged(&error, SEGMENT_ADVICE))?;
        }
        Ok(scan.position())
    }

    /// Ignores everything from the first torn, damaged or missing batch onwards. Only a broker's log
    /// may be cut like this, because all of it is committed.
    pub(crate) fn cut_at_damage(&mut self) -> Result<End, Error> {
        let (mut scan, mut last_batch, mut damage) = (self.log.start(), None, None);
        let last_base = self.log.segments.last().map_or(0, |(base, _)| *base);
        let mut kept = 0;
        for (base, file) in &mut self.log.segments {
            let read = scan.read_segment(*base, file.reader()?, |id| last_batch = Some(id));
            if let Err(error) = read {
                let name = file.path.file_name().unwrap_or_default().display();
                damage = Some(format!("{name} {error}"));
                file.bytes = error.byte;
                kept += usize::from(error.byte > 0);
                break;
            }
            kept += 1;
        }
        self.log.segments.truncate(kept);
        let position = scan.position();
        Ok(End {
            position,
            last_batch,
            damage,
            reached: position.end_offset.max(last_base),
        })
    }

    /// Reads the checkpoint and the log, and advances `line` by the bytes that it reads.
    pub fn replay(&self, line: &ProgressBar) -> Result<Replay, Error> {
        let mut replay = Replay::default();
        if let Some((id, file)) = &self.log.checkpoint {
            let read = replay.read_checkpoint(*id, line.wrap_read(file.reader()?));
            read.map_err(|error| file.damaged(&error, CHECKPOINT_ADVICE))?;
        }
        for (base, file) in &self.log.segments {
            let read = replay.read_segment(*base, line.wrap_read(file.reader()?));
            read.map_err(|error| file.damaged(&error, SEGMENT_ADVICE))?;
        }
        Ok(replay)
    }
}

/// Returns the cluster that all the directories belong to.
pub fn same_cluster(directories: &[Directory]) -> Result<ClusterId, Error> {
    let Some((first, others)) = directories.split_first() else {
        return Err(Error("no directory was given".to_owned()));
    };
    let cluster = &first.meta.cluster_id;
    match others.iter().find(|it| it.meta.cluster_id != *cluster) {
        None => Ok(cluster.clone()),
        Some(other) => Err(Error(format!(
            "{} belongs to cluster {cluster}, but {} belongs to cluster {}",
            first.root.display(),
            other.root.display(),
            other.meta.cluster_id
        ))),
    }
}

impl Log {
    fn open(partition: &Path, listings: u32) -> Result<Self, Error> {
        let names = match names_in(partition) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            names => names.map_err(|error| Error::at(partition, error))?,
        };
        match Self::open_files(partition, Files::select(&names)) {
            Err((_, error)) if error.kind() == io::ErrorKind::NotFound && listings > 1 => {
                Self::open(partition, listings - 1)
            }
            opened => opened.map_err(|(path, error)| Error::at(&path, error)),
        }
    }

    fn open_files(partition: &Path, files: Files) -> Result<Self, (PathBuf, io::Error)> {
        let open = |name: String| {
            let path = partition.join(name);
            match File::open(&path).and_then(|file| Ok((file.metadata()?.len(), file))) {
                Ok((bytes, file)) => Ok(OpenFile { path, file, bytes }),
                Err(error) => Err((path, error)),
            }
        };
        let checkpoint = files.checkpoint;
        let checkpoint = checkpoint.map(|(id, name)| open(name).map(|file| (id, file)));
        let segments = files.segments.into_iter();
        let segments = segments.map(|(base, name)| open(name).map(|file| (base, file)));
        Ok(Self {
            checkpoint: checkpoint.transpose()?,
            segments: segments.collect::<Result<_, _>>()?,
        })
    }

    fn start(&self) -> Scan {
        let checkpoint = self.checkpoint.as_ref();
        Scan::after(checkpoint.map_or_default(|(id, _)| *id))
    }
}

impl OpenFile {
    fn reader(&self) -> Result<impl Read, Error> {
        let mut file = &self.file;
        let rewound = file.rewind();
        rewound.map_err(|error| Error::at(&self.path, error))?;
        Ok(BufReader::with_capacity(
            BUFFER_BYTES,
            file.take(self.bytes),
        ))
    }

    fn damaged(&self, error: &ReadError, advice: &str) -> Error {
        Error::at(&self.path, format!("damaged {error}; {advice}"))
    }
}

fn meta_properties(root: &Path) -> Result<MetaProperties, Error> {
    let file = root.join(META_PROPERTIES);
    if let Some(text) = read_text(&file)? {
        return MetaProperties::parse(&text).map_err(|reason| Error::at(&file, reason));
    }
    let reason = if root.join("version-2").is_dir() || root.ends_with("version-2") {
        "this is the data directory of a ZooKeeper server; migrate the cluster to KRaft with Kafka \
         3.9, upgrade it to Kafka 4.0 or later, and import the directories of its controllers"
    } else {
        "there is no meta.properties; pass the node's whole `metadata.log.dir`, which defaults to \
         the first of its `log.dirs`"
    };
    Err(Error::at(root, reason))
}

fn names_in(directory: &Path) -> io::Result<Vec<String>> {
    let name = |entry: fs::DirEntry| entry.file_name().to_string_lossy().into_owned();
    fs::read_dir(directory)?
        .map(|entry| entry.map(name))
        .collect()
}

/// Returns `None` if the file does not exist.
fn read_text(path: &Path) -> Result<Option<String>, Error> {
    let mut bytes = Vec::new();
    match File::open(path).and_then(|file| file.take(TEXT_BYTES_MAX).read_to_end(&mut bytes)) {
        Ok(_) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::at(path, error)),
    }
}
