//! The metadata directory of a stopped KRaft controller. Every file is opened read-only.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use dmq_kafka::migrate::PARTITION_DIRECTORY;
use dmq_kafka::migrate::import::{Files, MetaProperties, Position, ReadError, Replay, Scan};
use dmq_runtime::exit::{Exit, Failure};
use indicatif::ProgressBar;
use rustix::process::{Flock, FlockType, fcntl_getlk};
use serde::Deserialize;

use crate::cli::progress;

const META_PROPERTIES: &str = "meta.properties";
/// The most that is read of `meta.properties` and `quorum-state`, which have a few lines.
const TEXT_BYTES_MAX: u64 = 1 << 20;
const BUFFER_BYTES: usize = 256 << 10;

const CHECKPOINT_ADVICE: &str = "leave this directory out, and import those of the other \
                                 controllers";
const SEGMENT_ADVICE: &str = "copy the directory again, in case a file is missing or incomplete. \
                              If the controller crashed, keep a copy, and start it and stop it \
                              gracefully, so that Kafka repairs the end of its log. Otherwise \
                              leave this directory out, and import those of the other controllers";

pub(super) struct Source {
    /// The directory that has `meta.properties`, without symbolic links.
    pub(super) root: PathBuf,
    pub(super) meta: MetaProperties,
    /// The epoch of the last election that the controller knew of.
    pub(super) epoch: u32,
    /// Empty for a dynamic quorum.
    pub(super) static_voters: BTreeSet<u32>,
    pub(super) files: Files,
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

impl Source {
    /// Opens a `metadata.log.dir`, or the `__cluster_metadata-0` in it.
    pub(super) fn open(given: &Path) -> Result<Self, Failure> {
        let path = given
            .canonicalize()
            .map_err(|error| invalid(given, error))?;
        if !path.is_dir() {
            let reason = "not a directory; pass the controller's `metadata.log.dir`";
            return Err(invalid(given, reason));
        }
        let parent = path
            .parent()
            .filter(|_| path.ends_with(PARTITION_DIRECTORY));
        let root = parent.unwrap_or(&path).to_owned();
        let meta = meta_properties(&root)?;
        check_stopped(&root)?;
        let partition = root.join(PARTITION_DIRECTORY);
        let names = match names_in(&partition) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            names => names.map_err(|error| invalid(&partition, error))?,
        };
        let files = Files::select(&names);
        if files == Files::default() {
            let reason = format!(
                "there is no metadata log in {PARTITION_DIRECTORY}; pass the `metadata.log.dir` of a \
                 controller that has run, which defaults to the first of its `log.dirs`"
            );
            return Err(invalid(&root, reason));
        }
        let file = partition.join("quorum-state");
        let state = read_text(&file)?.map(|text| serde_json::from_str::<QuorumState>(&text));
        let state = state.transpose().map_err(|error| invalid(&file, error))?;
        let state = state.unwrap_or_default();
        let voters = state.current_voters.iter().flatten();
        Ok(Self {
            root,
            meta,
            epoch: state.leader_epoch,
            static_voters: voters.map(|voter| voter.voter_id).collect(),
            files,
        })
    }

    /// Returns the end of the log, without reading the checkpoint.
    pub(super) fn scan(&self) -> Result<Position, Failure> {
        let line = progress::step("1/4 comparing the logs");
        let checkpoint = self.files.checkpoint.as_ref();
        let mut scan = Scan::after(checkpoint.map(|(id, _)| *id).unwrap_or_default());
        for (base, name) in &self.files.segments {
            self.read(name, SEGMENT_ADVICE, &line, |input| {
                scan.read_segment(*base, input)
            })?;
        }
        Ok(scan.position())
    }

    pub(super) fn replay(&self) -> Result<Replay, Failure> {
        let checkpoint = self.files.checkpoint.iter().map(|(_, name)| name);
        let names = checkpoint.chain(self.files.segments.iter().map(|(_, name)| name));
        let sizes = names.filter_map(|name| Some(self.path(name).metadata().ok()?.len()));
        let line = progress::bytes("1/4 reading the log", sizes.sum());
        let mut replay = Replay::default();
        if let Some((id, name)) = &self.files.checkpoint {
            self.read(name, CHECKPOINT_ADVICE, &line, |input| {
                replay.read_checkpoint(*id, input)
            })?;
        }
        for (base, name) in &self.files.segments {
            self.read(name, SEGMENT_ADVICE, &line, |input| {
                replay.read_segment(*base, input)
            })?;
        }
        Ok(replay)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.join(PARTITION_DIRECTORY).join(name)
    }

    fn read(
        &self,
        name: &str,
        advice: &str,
        line: &ProgressBar,
        read: impl FnOnce(&mut dyn Read) -> Result<(), ReadError>,
    ) -> Result<(), Failure> {
        let path = self.path(name);
        let file = File::open(&path).map_err(|error| invalid(&path, error))?;
        let mut input = BufReader::with_capacity(BUFFER_BYTES, line.wrap_read(file));
        read(&mut input).map_err(|error| invalid(&path, format!("damaged {error}; {advice}")))
    }
}

fn meta_properties(root: &Path) -> Result<MetaProperties, Failure> {
    let file = root.join(META_PROPERTIES);
    if let Some(text) = read_text(&file)? {
        return MetaProperties::parse(&text).map_err(|reason| invalid(&file, reason));
    }
    let reason = if root.join("version-2").is_dir() || root.ends_with("version-2") {
        "this is the data directory of a ZooKeeper server; migrate the cluster to KRaft with Kafka \
         3.9, upgrade it to Kafka 4.0 or later, and import the directories of its controllers"
    } else {
        "there is no meta.properties; pass the controller's whole `metadata.log.dir`, which \
         defaults to the first of its `log.dirs`"
    };
    Err(invalid(root, reason))
}

/// Kafka holds a POSIX lock on `.lock` while it runs. `F_GETLK` tests for it without taking it.
fn check_stopped(root: &Path) -> Result<(), Failure> {
    let path = root.join(".lock");
    let file = match File::open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        file => file.map_err(|error| invalid(&path, error))?,
    };
    let holder = fcntl_getlk(&file, &Flock::from(FlockType::ReadLock));
    let holder =
        holder.map_err(|error| invalid(&path, format!("cannot test the lock: {error}")))?;
    if holder.is_some() {
        let reason = "the controller is still running; stop all controllers first. For a dry run, \
                      you can use a copy of the directory";
        return Err(invalid(root, reason));
    }
    Ok(())
}

fn names_in(directory: &Path) -> io::Result<Vec<String>> {
    let name = |entry: fs::DirEntry| entry.file_name().to_string_lossy().into_owned();
    fs::read_dir(directory)?
        .map(|entry| entry.map(name))
        .collect()
}

/// Returns `None` if the file does not exist.
fn read_text(path: &Path) -> Result<Option<String>, Failure> {
    let mut bytes = Vec::new();
    match File::open(path).and_then(|file| file.take(TEXT_BYTES_MAX).read_to_end(&mut bytes)) {
        Ok(_) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(invalid(path, error)),
    }
}

fn invalid<R: Display>(path: &Path, reason: R) -> Failure {
    Failure::new(Exit::DataDirectory, format!("{}: {reason}", path.display()))
}
