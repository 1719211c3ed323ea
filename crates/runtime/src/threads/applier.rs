//! The applier thread, which applies committed entries and publishes the view.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use arc_swap::ArcSwap;
use dmq_log::{CommitHint, Disk};
use dmq_metadata::{FeatureLevel, LogIndex, StateHash, audit};
use dmq_replica::{Applier, ApplierInput, ApplierOutput, DriverInput, FeedInput, View};

use super::commit_hint::{HintedWork, Work};
use super::{AuditLog, Threads};
use crate::change_buffer::ChangeLog;
use crate::exit::Failure;
use crate::metrics::Metrics;
use crate::projector::FeedInlet;
use crate::queue::{self, Receiver, Sender};

/// Number of state hashes retained for `GET /state-hash?index=`. There is one per entry, of 40
/// bytes.
const HASHES_KEPT: usize = 8_192;

/// State hashes of the most recent entries.
#[derive(Debug, Default)]
pub struct HashRing(Mutex<VecDeque<(LogIndex, StateHash, FeatureLevel)>>);

impl HashRing {
    /// Seeds the ring with the node's initial state, so that users can verify the hash printed by
    /// `restore`.
    pub fn starting_at(view: &View) -> Self {
        let image = &view.image;
        let first = (view.last.index, image.state_hash(), image.feature_level());
        Self(Mutex::new(VecDeque::from([first])))
    }

    /// Returns the hash after the entry at `index`, if it is still retained.
    pub fn at(&self, index: LogIndex) -> Option<(StateHash, FeatureLevel)> {
        let ring = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let position = ring
            .binary_search_by_key(&index, |(index, ..)| *index)
            .ok()?;
        ring.get(position).map(|(_, hash, level)| (*hash, *level))
    }

    fn record(&self, feed: &FeedInput) {
        let mut ring = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match feed {
            FeedInput::Changes { sets, .. } => {
                ring.extend(
                    sets.iter()
                        .map(|set| (set.id.index, set.state_hash, set.feature_level)),
                );
                let surplus = ring.len().saturating_sub(HASHES_KEPT);
                ring.drain(..surplus);
            }
            FeedInput::Replaced(_) => ring.clear(),
            FeedInput::Start(_) | FeedInput::Durable(_) | FeedInput::Stored(_) => {}
        }
    }
}

/// Destinations of the applier's outputs.
pub struct ApplierPorts {
    pub view: Arc<ArcSwap<View>>,
    pub hashes: Arc<HashRing>,
    pub changes: Arc<ChangeLog>,
    /// Sees each change before the new view is published. It must not block.
    pub observer: Box<dyn Fn(&FeedInput) + Send>,
    pub audit: AuditLog,
    pub feed: FeedInlet,
    pub driver: Sender<DriverInput>,
    pub metrics: Arc<Metrics>,
}

/// Starts the applier thread and its deputy.
pub fn spawn<D: Disk>(
    threads: &mut Threads,
    applier: Applier<D>,
    hint: CommitHint<D>,
    ports: ApplierPorts,
) -> Result<Sender<ApplierInput>, Failure> {
    let (sender, inbox) = queue::bounded(0);
    let inbox = Arc::new(inbox);
    let applying = Applying {
        applier,
        inbox: Arc::clone(&inbox),
        batch: Vec::new(),
        ports,
    };
    let work = HintedWork::start(threads, applying)?;
    let queue = sender.clone();
    let close = move || queue.close();
    threads.start("applier", close, move || run(&work, &inbox, &hint))?;
    Ok(sender)
}

fn run<D: Disk>(
    work: &HintedWork<impl Work>,
    inbox: &Receiver<ApplierInput>,
    hint: &CommitHint<D>,
) {
    while inbox.wait_until(None) && work.run(|last| hint.write(last)).is_some() {}
    // Sync on graceful shutdown, so that the commit hint survives a power loss.
    hint.sync();
}

struct Applying<D: Disk> {
    applier: Applier<D>,
    inbox: Arc<Receiver<ApplierInput>>,
    /// Scratch buffer, reused to avoid allocations.
    batch: Vec<ApplierInput>,
    ports: ApplierPorts,
}

impl<D: Disk> Work for Applying<D> {
    fn next(&mut self) -> Option<ApplierOutput> {
        let started = Instant::now();
        if !self.inbox.drain_until(&mut self.batch, Some(started)) {
            return None;
        }
        for input in self.batch.drain(..) {
            self.applier.push(input);
        }
        let output = self.applier.work()?;
        count(&output, started, &self.ports.metrics);
        Some(output)
    }

    fn publish(&mut self, output: ApplierOutput) {
        publish(output, &self.ports);
    }
}

fn count(output: &ApplierOutput, started: Instant, metrics: &Metrics) {
    for input in &output.driver {
        match input {
            DriverInput::Applied(batch) => {
                metrics
                    .apply
                    .observe_batch(started.elapsed(), batch.entries.len());
                metrics.controller.observe_applied();
            }
            DriverInput::ApplierStopped(_) => {
                metrics.apply.errors.inc();
            }
            _ => {}
        }
    }
}

/// Records the changes in the change buffer. Must run before the new view is published, because it
/// needs the previous image.
fn record_changes(feed: &FeedInput, ports: &ApplierPorts) {
    match feed {
        FeedInput::Changes { sets, view } => {
            let entries = sets.iter().map(|set| (set.id.index, &set.changes));
            ports
                .changes
                .record(&ports.view.load().image, &view.image, entries);
        }
        FeedInput::Replaced(view) => ports.changes.restart(view.last.index),
        FeedInput::Start(_) | FeedInput::Durable(_) | FeedInput::Stored(_) => {}
    }
}

/// Publishes the applier's output. Hashes and changes go first, so that any reader of the new view
/// can find them. The view goes before the responses, so that clients can read their own writes.
fn publish(output: ApplierOutput, ports: &ApplierPorts) {
    if let Some(feed) = &output.feed {
        ports.hashes.record(feed);
        record_changes(feed, ports);
        (ports.observer)(feed);
    }
    // Free the old view only after the responses have been queued.
    let _old_view = output.view.map(|view| ports.view.swap(Arc::new(view)));
    if let Some(feed) = output.feed {
        ports.feed.push(feed);
    }
    for entry in &output.actions {
        ports.audit.record(audit::lines(entry));
    }
    if !output.driver.is_empty() {
        ports.driver.push_all_always(output.driver);
    }
}

#[cfg(test)]
mod tests {
    use dmq_metadata::{Changes, ClusterId, Image, LogTime};
    use dmq_raft::{Configuration, EntryId, Term};
    use dmq_replica::{ChangeSet, ProjectorFeed};

    use super::*;

    /// Small enough that every hash is retained.
    const ENTRIES: u64 = 4_000;

    fn applied(image: &mut Image, index: u64) -> ApplierOutput {
        dmq_metadata::advance(image, LogIndex(index)).unwrap();
        let configuration = (LogIndex(1), Arc::new(Configuration::default()));
        let id = EntryId {
            index: LogIndex(index),
            term: Term(1),
        };
        let view = View {
            image: image.clone(),
            last: id,
            configuration: configuration.clone(),
        };
        let set = ChangeSet {
            id,
            changes: Changes::default(),
            configuration,
            state_hash: image.state_hash(),
            feature_level: image.feature_level(),
            log_time: LogTime(0),
            size_bytes: 0,
        };
        ApplierOutput {
            commit_hint: None,
            view: Some(view.clone()),
            feed: Some(FeedInput::Changes {
                sets: vec![set],
                view,
            }),
            actions: Vec::new(),
            driver: Vec::new(),
        }
    }

    #[test]
    fn state_hash_is_published_before_the_view() {
        let mut image = Image::new(ClusterId::parse("dmq").unwrap());
        let first = View {
            image: image.clone(),
            last: EntryId::ZERO,
            configuration: (LogIndex(0), Arc::default()),
        };
        let driver = queue::bounded(1).0;
        let feed = ProjectorFeed::new(first.clone());
        let (feed, _projector) = crate::projector::feed(feed, driver.clone());
        let ports = ApplierPorts {
            view: Arc::new(ArcSwap::from_pointee(first)),
            hashes: Arc::default(),
            changes: Arc::new(ChangeLog::new(LogIndex(0), 1)),
            observer: Box::new(|_| {}),
            audit: AuditLog::new(1).0,
            feed,
            driver,
            metrics: Arc::new(Metrics::new()),
        };
        let (view, hashes) = (Arc::clone(&ports.view), Arc::clone(&ports.hashes));
        let reader = std::thread::spawn(move || {
            loop {
                let seen = view.load().image.index();
                let kept = seen.0 == 0 || hashes.at(seen).is_some();
                if !kept || seen.0 == ENTRIES {
                    return kept;
                }
            }
        });
        for index in 1..=ENTRIES {
            publish(applied(&mut image, index), &ports);
        }
        assert!(reader.join().unwrap(), "a visible index had no hash");
    }
}
