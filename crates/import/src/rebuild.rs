//! Rebuilds the quorum's state from the brokers' copies of the metadata log. See
//! `docs/development/kafka-rebuild.md`.

mod ancestry;
mod choice;
mod history;
mod report;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use dmq_kafka::migrate::import::{ImportedCluster, Options, Replay};
use dmq_metadata::kafka::import::Lineage;
use dmq_metadata::{BrokerId, ClusterId, FeatureLevel, Image, Term};
use indicatif::ProgressBar;

use self::choice::Choice;
use self::history::{History, LogCopy};
use crate::{BrokerCopy, DEFAULT_ID_BASE, Directory, Error, Losses, contents, list, same_cluster};

/// Voters with IDs up to this far above the default base are taken to use it.
const NODE_ID_MAX: i32 = 999;
/// How many copies from each Kafka release are compared with the chosen one.
const WITNESSES_MAX: usize = 2;

/// The sources of a rebuild.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rebuild<'a> {
    /// The brokers' metadata directories.
    pub directories: &'a [PathBuf],
    /// The state in the quorum's latest backup.
    pub backup: Option<&'a Image>,
    /// A broker of the history to continue. It is required if there are several.
    pub from_broker: Option<u32>,
    /// The number that the quorum added to its node IDs.
    pub id_base: Option<i32>,
    /// The highest feature level of the nodes, if they run the previous release.
    pub level_max: Option<u32>,
}

/// The newest state that the sources have seen.
pub struct Rebuilt {
    pub cluster: ImportedCluster,
    /// Says what was found, where it came from, and what is lost or at risk.
    pub report: String,
}

impl Rebuild<'_> {
    /// Reads the sources, and modifies none of them.
    pub fn run(&self) -> Result<Rebuilt, Error> {
        let directories = self.directories.iter().map(|path| Directory::open(path));
        let directories = directories.collect::<Result<Vec<_>, _>>()?;
        let cluster_id = same_cluster(&directories)?;
        self.check_backup(&cluster_id)?;
        let copies = directories.into_iter().map(LogCopy::of);
        let mut copies = copies.collect::<Result<Vec<_>, _>>()?;
        let mut lines: Vec<String> = copies.iter().map(report::copy).collect();
        let epoch = self.highest_epoch(&copies);
        copies.retain(|copy| copy.end_offset() > 0);
        let convert = |replay: Replay, lineage: &Lineage| {
            let options = Options {
                cluster_id: cluster_id.clone(),
                epoch,
                id_base: self.id_base(&replay.voters())?,
                min_insync_replicas: None,
            };
            let rebuilt = replay.rebuild(&options, lineage, self.backup);
            rebuilt.map_err(|problems| {
                Error(format!(
                    "cannot rebuild the state, which no quorum could have served. To move in from \
                     KRaft, use `kafka import`:{problems}"
                ))
            })
        };
        let choice = self.choose(History::group(copies)?, |history| {
            Ok(convert(quietly(&history.newest)?, &Lineage::default())?.image)
        })?;
        let lineage = self.lineage(&choice);
        let Choice {
            chosen,
            ancestors,
            abandoned,
        } = choice;
        self.check_current(&chosen)?;
        let mut cluster = convert(replay(&chosen, &mut lines)?, &lineage)?;
        let backup = self.backup;
        let newer_backup = backup.filter(|it| continues(it, &chosen.newest, &cluster.image));
        if let Some(backup) = newer_backup {
            drop(cluster);
            let replay = Replay::of_image(backup, Term(backup.index().0));
            let replay = replay.map_err(|error| Error(format!("invalid backup: {error}")))?;
            cluster = convert(replay, &lineage)?;
            lines.push(report::NEWER_BACKUP.to_owned());
        } else {
            lines.push(format!(
                "using the copy of broker {}",
                chosen.newest.broker()
            ));
            lines.extend(report::incomplete(&chosen, &cluster.image));
        }
        let image = &cluster.image;
        check_complete(&chosen, image)?;
        lines.push(contents(&cluster));
        lines.extend(report::unsent(image, backup, &cluster.past_copies));
        if let Some(backup) = backup.filter(|it| it.serves_kafka() && newer_backup.is_none()) {
            let losses = Losses::between(image, backup);
            lines.push(format!("restoring the backup instead would cost:{losses}"));
        }
        lines.extend(ancestors.iter().flat_map(|it| report::ancestor(it, image)));
        for other in &abandoned {
            let losses = Losses::between(&other.state, image);
            lines.push(report::abandoned(&other.history, &losses));
        }
        let given = abandoned.iter().flat_map(|it| it.history.brokers());
        let given = given.chain(lineage.included);
        lines.extend(report::missing(image, &given.collect()));
        let report = lines.join("\n");
        Ok(Rebuilt { cluster, report })
    }

    fn check_backup(&self, cluster: &ClusterId) -> Result<(), Error> {
        match self.backup.map(Image::cluster_id) {
            Some(other) if other != cluster => Err(Error(format!(
                "the backup belongs to cluster {other}, but the brokers belong to cluster {cluster}"
            ))),
            _ => Ok(()),
        }
    }

    /// A later incarnation that does not hold these brokers has served them, or is meant to.
    fn check_current(&self, history: &History) -> Result<(), Error> {
        let copy = &history.newest;
        let has_moved_on = |backup: &Image| {
            backup.kafka_offset() >> 40 > copy.generation()
                && !backup.is_lost_offset(copy.end_offset())
        };
        if self.from_broker.is_some() || !self.backup.is_some_and(has_moved_on) {
            return Ok(());
        }
        Err(Error(format!(
            "the backup is from a later incarnation than these copies, so they are probably stale; \
             copy the brokers' directories again. If the brokers never followed that incarnation, \
             pass --from-broker={}",
            copy.broker()
        )))
    }

    /// Returns an epoch in the latest generation that any source knows of.
    fn highest_epoch(&self, copies: &[LogCopy]) -> u32 {
        let generations = copies.iter().map(|copy| copy.end.reached >> 40);
        let generations = generations.chain(self.backup.map(|backup| backup.index().0 >> 32));
        let epochs = generations.map(|it| u32::try_from(it << 22).unwrap_or(u32::MAX));
        let epochs = epochs.chain(copies.iter().map(|copy| copy.directory.epoch));
        epochs.max().unwrap_or_default()
    }

    fn lineage(&self, choice: &Choice) -> Lineage {
        let ancestors = choice.ancestors.iter().map(|it| &it.history);
        let included = ancestors.clone().chain([&choice.chosen]);
        let ancestors = ancestors.map(|it| it.newest.end_offset());
        let abandoned = choice.abandoned.iter().flat_map(|it| it.history.copies());
        Lineage {
            included: included.flat_map(History::brokers).collect(),
            ancestors: ancestors.collect(),
            abandoned: abandoned.map(|it| (it.broker(), it.end_offset())).collect(),
            level_max: self.level_max.map(FeatureLevel),
        }
    }

    /// Brokers know the nodes' Kafka IDs, but not which part of them is the base.
    fn id_base(&self, voters: &BTreeSet<u32>) -> Result<i32, Error> {
        let backup = self.backup.filter(|backup| backup.serves_kafka());
        let usual = DEFAULT_ID_BASE + 1..=DEFAULT_ID_BASE + NODE_ID_MAX;
        let is_default = voters.iter().all(|id| usual.contains(&id.cast_signed()));
        let known = self.id_base.or(backup.map(Image::kafka_id_base));
        known.or(is_default.then_some(DEFAULT_ID_BASE)).ok_or_else(|| {
            Error(format!(
                "the nodes had the Kafka IDs {}; pass the number that was added to their node IDs \
                 as --node-id-base, which is {} if the first of them was node 1",
                list(voters),
                voters.first().map_or(0, |first| i64::from(*first) - 1)
            ))
        })
    }
}

impl BrokerCopy {
    /// Compares the copy in a broker's metadata directory with an older state of its cluster.
    pub fn read(directory: PathBuf, older: &Image, stale_brokers: &[u32]) -> Result<Self, Error> {
        let rebuild = Rebuild {
            directories: &[directory],
            id_base: Some(older.kafka_id_base()),
            ..Rebuild::default()
        };
        let newer = rebuild.run()?.cluster.image;
        let backup = Some(older);
        Rebuild { backup, ..rebuild }.check_backup(newer.cluster_id())?;
        Ok(Self::of(&newer, older, stale_brokers))
    }
}

fn quietly(copy: &LogCopy) -> Result<Replay, Error> {
    copy.directory.replay(&ProgressBar::hidden())
}

/// Replays the newest copy of a history, and corrects the configs of its checkpoint.
fn replay(history: &History, lines: &mut Vec<String>) -> Result<Replay, Error> {
    let (mut replay, own) = (quietly(&history.newest)?, history.newest.broker());
    if !history.newest.directory.has_checkpoint() {
        return Ok(replay);
    }
    let since = replay.topic_configs_since();
    let (mut is_confirmed, mut latest) = (since.is_none(), replay.release_of(own));
    let mut counts = BTreeMap::<_, usize>::new();
    for copy in history.others.iter().filter(|it| it.broker() != own) {
        let (broker, release) = (copy.broker(), replay.release_of(copy.broker()));
        // A copy that ends before our log may have missed a deletion, so it is the last resort.
        let is_stale = copy.end_offset() < replay.log_start();
        let count = counts.entry(release).or_default();
        if *count == WITNESSES_MAX || (is_stale && release <= latest) {
            continue;
        }
        *count += 1;
        latest = latest.max(release);
        let witness = quietly(copy)?;
        if since.is_some_and(|since| copy.end_offset() >= since) {
            is_confirmed = true;
            let dropped = replay.drop_topic_configs_missing_from(&witness);
            lines.extend(report::dropped_configs(broker, &dropped));
        }
        let added = replay.add_unknown_configs_from(&witness);
        lines.extend(report::added_configs(broker, &added, is_stale));
    }
    if !is_confirmed {
        lines.push(report::UNCONFIRMED_CONFIGS.to_owned());
    }
    Ok(replay)
}

/// Whether the backup is a later state of the copy's history. `state` is that of the copy.
fn continues(backup: &Image, copy: &LogCopy, state: &Image) -> bool {
    let knows = |id: BrokerId, epoch| {
        backup.broker(id).is_some_and(|it| it.epoch >= epoch)
            && !backup.is_unchecked(id)
            && backup.holds().iter().all(|hold| hold.broker != id)
    };
    backup.is_current_offset(copy.end_offset())
        && backup.kafka_offset() > copy.end_offset()
        && state.brokers().all(|it| knows(it.id, it.epoch))
}

/// Fails if a broker is known to have seen more than the rebuilt state.
fn check_complete(history: &History, image: &Image) -> Result<(), Error> {
    let mut copies = history.copies();
    let Some(copy) = copies.find(|it| it.end.reached > image.kafka_offset()) else {
        return Ok(());
    };
    let reason = format!(
        "the log continues at offset {}, but the records before that are missing or damaged in \
         every copy ({}); copy the directory again, or add those of other brokers",
        copy.end.reached,
        copy.end.damage.as_deref().unwrap_or_default()
    );
    Err(Error::at(&copy.directory.root, reason))
}
