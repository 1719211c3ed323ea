//! The one way in which a job changes, whether it is in the log or in the controller's memory.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;

use imbl::OrdMap;

use super::{JobSpec, JobState, Jobs, Move, MoveJob, Progress};
use crate::rows::changes::Change;
use crate::rows::ids::{JobId, WallTime};
use crate::rows::partition::PartitionKey;
use crate::rows::rejection::{Rejection, RejectionCause, RejectionCode};
use crate::rows::scope::Scope;

/// The most pending moves in one row.
pub const PAGE_MOVES: usize = 100;
/// The most pages that one edit discards or takes moves from.
pub const EDIT_PAGES_MAX: usize = 16;
/// The most moves in each list of an edit.
pub const EDIT_MOVES_MAX: usize = EDIT_PAGES_MAX * PAGE_MOVES;
/// The most failures, and the most warnings, that a job keeps.
pub const DETAILS_MAX: usize = 20;
const DETAIL_BYTES_MAX: usize = 1_000;
/// The most unfinished jobs, and the most finished ones.
const JOBS_MAX: usize = 100;
/// Every edit rewrites the goal, so its topic names and patterns are limited too.
const SELECTOR_BYTES_MAX: usize = 64 * 1024;

/// Where a pending move is stored. It is valid for one revision of its job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Slot {
    pub page: u32,
    pub position: u32,
}

/// A bounded change to one job. Its parts are applied in this order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobEdit {
    pub id: JobId,
    /// The revision that the job must have.
    pub revision: Option<u64>,
    /// Replaces the spec, or creates the job.
    pub spec: Option<JobSpec>,
    pub state: Option<JobState>,
    pub is_loading: Option<bool>,
    pub progress: Option<Progress>,
    /// The pending moves to remove.
    pub take: Vec<Slot>,
    /// Removes the first [`EDIT_PAGES_MAX`] pages of pending moves.
    pub discard: bool,
    /// The pending moves to add.
    pub append: Vec<Move>,
    /// The running moves to remove.
    pub settle: Vec<PartitionKey>,
    /// The running moves to add or replace. Any other job loses its move of the same partition.
    pub run: Vec<Move>,
}

impl JobEdit {
    fn of(id: JobId) -> Self {
        Self {
            id,
            ..Self::default()
        }
    }

    pub(crate) fn check(&self) -> Result<(), Rejection> {
        let goals = self.spec.iter().map(|spec| &spec.goal);
        let selectors = goals.flat_map(|goal| goal.topics.iter().chain(&goal.excluded_topics));
        let selector_bytes: usize = selectors.map(|it| it.len() + 1).sum();
        for (field, size, max) in [
            ("topics", selector_bytes, SELECTOR_BYTES_MAX),
            ("take", self.taken_pages().len(), EDIT_PAGES_MAX),
            ("append", self.append.len(), EDIT_MOVES_MAX),
            ("settle", self.settle.len(), EDIT_MOVES_MAX),
            ("run", self.run.len(), EDIT_MOVES_MAX),
        ] {
            if size > max {
                return invalid(field, size, &format!("its size must be at most {max}"));
            }
        }
        if self.revision.is_none() && !self.take.is_empty() {
            return invalid("revision", "null", "is required to take pending moves");
        }
        Ok(())
    }

    /// Returns about how many moves the edit rewrites.
    pub(crate) fn weight(&self) -> usize {
        let pages = self.taken_pages().len() + usize::from(self.discard) * EDIT_PAGES_MAX;
        pages * PAGE_MOVES + self.append.len() + self.settle.len() + self.run.len()
    }

    fn taken_pages(&self) -> BTreeSet<u32> {
        self.take.iter().map(|slot| slot.page).collect()
    }
}

impl Jobs {
    /// Returns the edits that replace a job's pending moves, of which the first extends `first`.
    /// The others are unconditional, so that a pause does not interrupt them.
    pub fn load(&self, first: JobEdit, moves: &[Move]) -> Vec<JobEdit> {
        let pages = self.get(first.id).map_or(0, |job| job.pages.len());
        let (discards, chunks) = (pages.div_ceil(EDIT_PAGES_MAX), moves.chunks(EDIT_MOVES_MAX));
        // The last discard shares an edit with the first chunk.
        let start = discards.saturating_sub(1);
        let count = start + chunks.len().max(1);
        let mut edits = vec![JobEdit::of(first.id); count];
        edits[0] = first;
        for (position, edit) in edits.iter_mut().enumerate() {
            edit.discard = position < discards;
            edit.is_loading = Some(position + 1 < count);
        }
        for (edit, chunk) in edits[start..].iter_mut().zip(chunks) {
            edit.append = chunk.to_vec();
        }
        edits
    }

    /// Returns the rows that an edit writes, each of them once.
    pub(crate) fn changes(&self, edit: &JobEdit, now: WallTime) -> Result<Vec<Change>, Rejection> {
        let mut job = match self.get(edit.id) {
            Some(job) => job.clone(),
            None => self.create(edit, now)?,
        };
        job.edit_header(edit, now)?;
        let mut rows = vec![job.header_row()];
        rows.extend(job.edit_pending(edit)?);
        rows.extend(job.edit_running(&edit.settle, &edit.run));
        for other in self.unfinished().filter(|other| other.id != edit.id) {
            let keys = edit.run.iter().map(|it| it.partition);
            let lost: Vec<_> = keys.filter(|key| other.running.contains_key(key)).collect();
            if !lost.is_empty() {
                let mut other = other.clone();
                other.revision += 1;
                other.progress.lose(lost.len(), edit.id);
                rows.push(other.header_row());
                rows.extend(other.edit_running(&lost, &[]));
            }
        }
        if job.state.is_finished() {
            if !job.pages.is_empty() || !job.running.is_empty() {
                return invalid_state(job.state, "the job still has moves");
            }
            rows.extend(self.prune());
        }
        Ok(rows)
    }

    /// Returns the rows that mark every unfinished job as stale.
    pub(crate) fn mark_stale(&self) -> Vec<Change> {
        let mark = |job: &MoveJob| {
            let mut job = job.clone();
            job.is_stale = true;
            job.revision += 1;
            job.header_row()
        };
        self.unfinished().map(mark).collect()
    }

    fn create(&self, edit: &JobEdit, now: WallTime) -> Result<MoveJob, Rejection> {
        let Some(spec) = edit.spec.clone() else {
            return invalid("id", edit.id, "there is no such job");
        };
        if self.unfinished().count() >= JOBS_MAX {
            let rule = "too many jobs are unfinished; wait for one, or cancel one";
            return invalid("jobs", JOBS_MAX, rule);
        }
        Ok(MoveJob {
            id: edit.id,
            revision: 0,
            spec,
            state: JobState::Running,
            progress: Progress::default(),
            is_loading: false,
            is_stale: false,
            created_at: now,
            updated_at: now,
            pages: OrdMap::new(),
            running: OrdMap::new(),
        })
    }

    /// Makes room for one more finished job. Going by ID would drop a long job as soon as it ends.
    fn prune(&self) -> Option<Change> {
        let finished = || self.iter().filter(|job| job.state.is_finished());
        let oldest = finished().min_by_key(|job| job.updated_at)?;
        let key = Scope::MoveJobs.key(&oldest.id.to_string());
        (finished().count() >= JOBS_MAX).then_some(Change::DeleteProperty(key))
    }
}

impl MoveJob {
    /// Returns an empty edit that is conditional on this revision.
    pub fn edit(&self) -> JobEdit {
        JobEdit {
            revision: Some(self.revision),
            ..JobEdit::of(self.id)
        }
    }

    fn edit_header(&mut self, edit: &JobEdit, now: WallTime) -> Result<(), Rejection> {
        use JobState::{Cancelling, Paused, Running};
        if let Some(revision) = edit.revision.filter(|it| *it != self.revision) {
            return invalid("revision", revision, "the job has changed in the meantime")
                .map_err(|it| it.due_to(RejectionCause::StaleJobRevision));
        }
        if self.state.is_finished() {
            return invalid_state(self.state, "the job has finished");
        }
        if self.state == Cancelling && matches!(edit.state, Some(Running | Paused)) {
            return invalid_state(self.state, "wait until the job has finished");
        }
        self.revision += 1;
        self.updated_at = now;
        self.state = edit.state.unwrap_or(self.state);
        self.is_loading = edit.is_loading.unwrap_or(self.is_loading) && !self.state.is_finished();
        self.is_stale &= matches!(edit.state, None | Some(Paused));
        if let Some(spec) = &edit.spec {
            self.spec.clone_from(spec);
        }
        if let Some(mut progress) = edit.progress.clone() {
            progress.failures.truncate(DETAILS_MAX);
            progress.warnings.truncate(DETAILS_MAX);
            for text in progress.failures.iter_mut().chain(&mut progress.warnings) {
                text.truncate(text.floor_char_boundary(DETAIL_BYTES_MAX));
            }
            self.progress = progress;
        }
        Ok(())
    }

    fn edit_pending(&mut self, edit: &JobEdit) -> Result<Vec<Change>, Rejection> {
        let mut touched = edit.taken_pages();
        let slots: BTreeSet<&Slot> = edit.take.iter().collect();
        // Going backwards keeps the remaining positions valid.
        for slot in slots.into_iter().rev() {
            let (page, position) = (self.pages.get_mut(&slot.page), slot.position as usize);
            let Some(page) = page.filter(|page| position < page.len()) else {
                return invalid("take", format!("{slot:?}"), "there is no such pending move");
            };
            Arc::make_mut(page).remove(position);
            if page.is_empty() {
                self.pages.remove(&slot.page);
            }
        }
        if edit.discard {
            for page in self.pages.clone().keys().take(EDIT_PAGES_MAX) {
                self.pages.remove(page);
                touched.insert(*page);
            }
        }
        for added in &edit.append {
            let last = self.pages.get_max();
            let page = last.map_or(0, |(page, it)| page + u32::from(it.len() >= PAGE_MOVES));
            Arc::make_mut(self.pages.entry(page).or_default()).push(added.clone());
            touched.insert(page);
        }
        Ok(touched.into_iter().map(|it| self.page_row(it)).collect())
    }

    fn edit_running(&mut self, settle: &[PartitionKey], run: &[Move]) -> Vec<Change> {
        let mut touched = BTreeSet::new();
        for key in settle {
            touched.extend(self.running.remove(key).map(|it| it.partition));
        }
        for started in run {
            self.running
                .insert(started.partition, Arc::new(started.clone()));
            touched.insert(started.partition);
        }
        touched.into_iter().map(|it| self.running_row(it)).collect()
    }
}

fn invalid_state<T>(state: JobState, rule: &str) -> Result<T, Rejection> {
    invalid("state", state.as_str(), rule).map_err(|it| it.due_to(RejectionCause::JobState))
}

fn invalid<T>(field: &str, value: impl Display, rule: &str) -> Result<T, Rejection> {
    let code = RejectionCode::InvalidRequest;
    Err(Rejection::new(code, field, value, rule))
}
