//! Tracks the applier's progress and the work queued for it. The applier owns the image itself.

use dmq_metadata::liveness::Incarnations;
use dmq_metadata::{Brokers, ClusterId, FeatureLevel, LogTime};
use dmq_raft::{EntryId, Input, LogIndex};

use super::Driver;
use super::backlog::Backlog;
use super::clock::LogClock;
use super::controller::ControllerState;
use super::pipeline::{Next, Pipeline};
use super::readiness::{KnownCommit, Readiness};
use super::snapshots::ROWS_PER_ENTRY;
use crate::{
    AlarmKind, AppliedBatch, ApplierInput, ApplierStop, ExitReason, InstalledImage, Settings,
    StoredHolds, View,
};

/// The state of the image, as last reported by the applier.
#[derive(Debug)]
pub(super) struct ImageState {
    pub(super) cluster_id: ClusterId,
    applied: EntryId,
    feature_level: FeatureLevel,
    brokers: Brokers,
    state_bytes: u64,
    pub(super) holds: StoredHolds,
    pub(super) runs: Incarnations,
    /// Whether the applier has stopped at an entry that this version does not support.
    is_stopped: bool,
    pub(super) clock: LogClock,
    pub(super) pipeline: Pipeline,
    pub(super) backlog: Backlog,
    pub(super) readiness: Readiness,
}

impl ImageState {
    /// Creates the state at startup, with all entries up to `commit` queued for the applier.
    pub(super) fn new(
        view: &View,
        commit: LogIndex,
        known: Option<KnownCommit>,
        settings: &Settings,
    ) -> Self {
        Self {
            cluster_id: view.image.cluster_id().clone(),
            applied: view.last,
            feature_level: view.image.feature_level(),
            brokers: view.image.broker_rows().clone(),
            state_bytes: view.image.state_bytes(),
            holds: StoredHolds::of(&view.image),
            runs: Incarnations::new(view.image.broker_rows()),
            is_stopped: false,
            clock: LogClock::new(view.image.log_time(), settings.tick),
            pipeline: Pipeline::new(view.last.index).behind(commit),
            backlog: Backlog::new(settings.raft.election_ticks.into()),
            readiness: Readiness::new(known),
        }
    }

    pub(super) fn applied(&self) -> EntryId {
        self.applied
    }

    pub(super) fn feature_level(&self) -> FeatureLevel {
        self.feature_level
    }

    pub(super) fn brokers(&self) -> &Brokers {
        &self.brokers
    }

    pub(super) fn state_bytes(&self) -> u64 {
        self.state_bytes
    }

    /// Whether the applier has stopped at an unsupported entry.
    pub(super) fn is_stopped(&self) -> bool {
        self.is_stopped
    }
}

impl Driver {
    /// Sends the applier as much work as it has room for.
    pub(super) fn feed_applier(&mut self) {
        if self.defers_apply() {
            return;
        }
        let next_apply = self.now + self.settings.follower_apply_ticks;
        while let Some(next) = self.image.pipeline.next(self.log.last_persisted()) {
            self.pacing.defer_apply_until(next_apply);
            self.out.turn.applier.push(match next {
                Next::Install(last) => ApplierInput::Install(last),
                Next::Apply(range) => ApplierInput::Apply(self.log.committed(range)),
            });
        }
    }

    pub(super) fn applied(&mut self, batch: AppliedBatch) {
        let Some(last) = batch.entries.last().map(|entry| entry.id) else {
            return;
        };
        let count = batch.entries.len() as u64;
        self.out.counters.applied += count;
        let work = count.max(batch.rows / ROWS_PER_ENTRY);
        self.snapshots.grow(batch.size_bytes, work);
        for sample in batch.hashes {
            self.reports.record_hash(sample);
        }
        self.image.state_bytes = batch.state_bytes;
        self.set_stored_holds(batch.holds);
        if let Some(brokers) = &batch.brokers {
            self.image.runs.observe(batch.broker_rows.iter(), brokers);
        }
        self.image_moved(last, batch.feature_level, batch.log_time, batch.brokers);
        let decided = self.requests.writes.decide(batch.entries);
        self.writes_decided(decided);
        self.serve_reads();
    }

    /// Handles a snapshot that the applier has installed.
    pub(super) fn installed(&mut self, installed: InstalledImage) {
        let InstalledImage { view, size_bytes } = installed;
        self.out.counters.snapshots_installed += 1;
        self.snapshots.installed(view.last, size_bytes);
        self.record_replaced();
        let image = &view.image;
        self.image
            .runs
            .observe(image.brokers(), image.broker_rows());
        let brokers = Some(image.broker_rows().clone());
        self.image.state_bytes = image.state_bytes();
        self.set_stored_holds(StoredHolds::of(image));
        self.image_moved(view.last, image.feature_level(), image.log_time(), brokers);
        let decided = self.requests.writes.forget_up_to(view.last);
        self.writes_decided(decided);
        self.serve_reads();
    }

    /// Records the image's new position. `brokers` holds all brokers if any of them changed.
    fn image_moved(
        &mut self,
        last: EntryId,
        feature_level: FeatureLevel,
        log_time: LogTime,
        brokers: Option<Brokers>,
    ) {
        let image = &mut self.image;
        (image.applied, image.feature_level) = (last, feature_level);
        image.clock.observe(log_time, self.now);
        image.pipeline.applied(last.index);
        image.readiness.applied(last.index);
        if let Some(brokers) = brokers {
            let before = std::mem::replace(&mut image.brokers, brokers);
            if let ControllerState::Active(active) = &mut self.controller {
                for (session, reason) in
                    active.sessions.observe(&before, &image.brokers, last.index)
                {
                    self.out.counters.fenced[reason as usize] += 1;
                    self.out.turn.fenced.push((session, reason));
                    self.out.turn.status = true;
                }
            }
        }
        if last.term == self.core.term()
            && let ControllerState::Active(active) = &mut self.controller
        {
            active.confirm(image, self.settings.redial_ticks);
            image.clock.resume();
            image.readiness.confirm();
        }
        self.step(Input::Applied(last.index));
        self.watch_budget();
    }

    pub(super) fn applier_stopped(&mut self, stop: ApplierStop) {
        match stop {
            ApplierStop::UnknownEntry(reason) => {
                self.out.alarm(AlarmKind::UnknownEntry, Some(reason));
                let decided = self.requests.writes.drain();
                self.writes_decided(decided);
                self.image.is_stopped = true;
                self.resign();
            }
            ApplierStop::Unreadable(reason) => self.exit(ExitReason::LogFailed(reason)),
        }
    }
}
