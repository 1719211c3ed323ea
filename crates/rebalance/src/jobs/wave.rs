//! Decides which moves start next. A wave is topped up as its moves complete, so one large
//! partition does not hold back the others.

use std::collections::BTreeMap;

use dmq_metadata::min_isr::{self, Guard};
use dmq_metadata::moves::{GoalKind, Limits, Move};
use dmq_metadata::reassignment::last_confirmation;
use dmq_metadata::{BrokerId, Image, OPERATIONS_MAX, Partition, throttle};

use super::draft::{Draft, name, reassignment};
use super::{BACKOFF_MS, BATCH_MAX, Reason, Step};
use crate::disks::{DiskWait, Forecast};

/// How many moves to one broker may have to wait for it before its others are passed over. This
/// keeps a blocked job cheap.
const ATTEMPTS_MAX: u32 = 200;
/// How many pending moves a step visits while copies are running. The limit per broker often keeps
/// a wave from filling, and visiting them all would make a job quadratic.
const LOOKAHEAD: usize = 5_000;

/// The copies that count towards a job's limits. Those to a broker that is down are counted apart,
/// so that they hold up no others. One that has caught up and only awaits a heartbeat does not count.
struct Usage {
    limits: Limits,
    active: Vec<BrokerId>,
    pools: [Pool; 2],
}

#[derive(Default)]
struct Pool {
    total: u32,
    by_broker: BTreeMap<BrokerId, u32>,
}

struct Wave<'a> {
    draft: Draft<'a>,
    usage: Usage,
    guard: Guard<'a>,
    forecast: Forecast<'a>,
    /// How many moves have to wait for each target.
    attempts: BTreeMap<BrokerId, u32>,
    /// An upper bound on the operations of the write.
    cost: usize,
}

/// Why a move stays pending.
enum Obstacle {
    /// Its partition or its brokers are no longer as the goal was planned for.
    Outdated,
    WriteIsFull,
    Wait(Reason),
}

impl Draft<'_> {
    pub(super) fn start_wave(self) -> Step {
        let (job, image, observed) = (self.job, self.image, self.observed);
        let mut usage = Usage {
            limits: job.spec.limits,
            active: image.active_brokers(),
            pools: Default::default(),
        };
        for running in job.running() {
            let is_done = self.partition(running.partition).is_some_and(|row| {
                running.added().all(|id| row.is_in_sync(id))
                    && last_confirmation(image, row).is_some()
            });
            if !is_done {
                usage.add(running);
            }
        }
        let mut wave = Wave {
            draft: self,
            usage,
            guard: Guard::new(image, &job.progress.grown),
            forecast: Forecast::new(image, observed.sizes),
            attempts: BTreeMap::new(),
            cost: 0,
        };
        let mut reason = Reason::Copies;
        for (visited, (slot, planned)) in job.pending().enumerate() {
            let is_far = visited >= LOOKAHEAD && wave.usage.pools[0].total > 0;
            if is_far || wave.usage.is_full() || !wave.draft.can_take(slot) {
                break;
            }
            let is_blocked = |id: BrokerId| wave.attempts.get(&id) >= Some(&ATTEMPTS_MAX);
            if planned.added().any(is_blocked) || !wave.usage.has_room(planned) {
                continue;
            }
            match wave.take(planned) {
                Ok(()) => wave.draft.edit.take.push(slot),
                Err(Obstacle::Outdated) => return Draft::new(job, observed).plan(),
                Err(Obstacle::WriteIsFull) => break,
                Err(Obstacle::Wait(first)) if reason == Reason::Copies => reason = first,
                Err(Obstacle::Wait(_)) => {}
            }
        }
        if wave.draft.has_changes() {
            wave.draft.write_wave()
        } else {
            wave.draft.wait(reason)
        }
    }

    fn write_wave(mut self) -> Step {
        let (job, image) = (self.job, self.image);
        if self.progress.grown != job.progress.grown {
            // The image cannot show who grew a topic, so this is recorded before the wave starts.
            let mut ahead = Self::new(job, self.observed);
            ahead.progress.grown = self.progress.grown;
            return ahead.write();
        }
        if let Some(rate) = job.spec.throttle {
            self.prepend(throttle::start(image, rate, &self.edit.run));
            self.progress.is_throttled = true;
        }
        if !self.edit.run.is_empty()
            && let Err(rejection) = min_isr::keep_writable(image, &mut self.transaction)
        {
            return Self::new(job, self.observed).fail(rejection.message);
        }
        // No wave may start after another client has cancelled the running moves.
        for running in job.running().take(2 * BATCH_MAX) {
            if let Some(row) = self.partition(running.partition) {
                self.require(row);
            }
        }
        self.transaction.compare.truncate(OPERATIONS_MAX);
        self.write()
    }

    /// A goal that has waited too long for a target looks for other brokers, or else fails.
    fn wait(self, reason: Reason) -> Step {
        let is_stuck = self.job.spec.goal.kind != GoalKind::File
            && self.job.running().len() == 0
            && self.observed.now >= self.progress.active_at.after_ms(BACKOFF_MS);
        match reason {
            Reason::Quarantined { .. } if is_stuck => self.plan(),
            Reason::Disk { .. } if is_stuck && self.progress.fruitless_plans == 0 => Step::Plan,
            Reason::Disk {
                wait: DiskWait::Full { .. },
                ..
            } if is_stuck => self.fail(reason.to_string()),
            _ => Step::Wait(reason),
        }
    }
}

impl Wave<'_> {
    /// Starts a move, sets it aside, or finds that it is done.
    fn take(&mut self, planned: &Move) -> Result<(), Obstacle> {
        let (draft, key) = (&mut self.draft, planned.partition);
        let (job, image) = (draft.job, draft.image);
        let Some(row) = draft.partition(key) else {
            draft.note_deleted(key);
            return Ok(());
        };
        let is_done = row.target() == planned.to;
        if !is_done && row.target() != planned.from && job.spec.goal.kind != GoalKind::File {
            return Err(Obstacle::Outdated);
        }
        // A copy that cannot finish, or that a drain would undo, is not worth waiting for.
        let is_futile = |id: &BrokerId| {
            let is_drained = image.is_cordoned(*id) && !row.original().contains(id);
            !planned.to.contains(id) && (is_drained || !image.is_active(*id))
        };
        if let Some(owner) = draft.observed.image.jobs().running(key)
            && !job.spec.goal.only_reorders()
            && (row.reassignment.is_some() || !owner.is_stale)
            && !row.target().iter().any(is_futile)
        {
            return Err(Obstacle::Wait(if owner.id == job.id {
                Reason::Copies
            } else {
                let (partition, job) = (name(image, key), owner.id);
                Reason::OtherJob { partition, job }
            }));
        }
        if is_done {
            draft.require(row);
            draft.complete(planned, row);
            Ok(())
        } else if planned.not_before > draft.observed.now {
            let partition = name(image, key);
            Err(Obstacle::Wait(Reason::Backoff { partition }))
        } else {
            self.start(planned, row)
        }
    }

    fn start(&mut self, planned: &Move, row: &Partition) -> Result<(), Obstacle> {
        let (job, key) = (self.draft.job, planned.partition);
        let only_reorders = job.spec.goal.only_reorders();
        let actual = Move::new(key, row.original().to_vec(), planned.to.clone());
        let after = match reassignment(row, &planned.to).preview(self.draft.image, row) {
            Ok(after) => after,
            Err(rejection) => {
                self.draft.set_aside(key, &rejection.message);
                return Ok(());
            }
        };
        if row.target().len() > planned.from.len().max(planned.to.len()) {
            self.draft
                .set_aside(key, "it has gained replicas since the plan was accepted");
            return Ok(());
        }
        let unfit = unfit_leader(self.draft.image, row, &planned.to);
        if unfit.is_some() && job.spec.goal.kind != GoalKind::File {
            return Err(Obstacle::Outdated);
        }
        if actual.copies() && !only_reorders {
            if !job.spec.accepts_lower_min_isr && self.guard.weakens(row, &planned.to) {
                self.draft.set_aside(key, min_isr::WEAKENS);
                return Ok(());
            }
            self.check_targets(&actual, row)?;
            self.reserve(&actual, row)?;
        }
        let draft = &mut self.draft;
        if let Some(id) = unfit.filter(|id| draft.image.is_demoted(*id)) {
            draft.note(format!(
                "warning: broker {id} is demoted, but the plan file makes it a preferred leader."
            ));
        }
        draft.reassign(row, &planned.to);
        let is_instant =
            after.reassignment.is_none() && draft.observed.image.jobs().running(key).is_none();
        if only_reorders || is_instant {
            draft.complete(planned, &after);
        } else {
            draft.run(planned, row);
        }
        Ok(())
    }

    /// Holds back a copy to a broker that is sick, or that would not throttle it.
    fn check_targets(&mut self, copy: &Move, row: &Partition) -> Result<(), Obstacle> {
        let (image, spec) = (self.draft.image, &self.draft.job.spec);
        for broker in copy.added().filter(|id| !row.is_replica(*id)) {
            let partition = name(image, copy.partition);
            let reason = if image.is_quarantined(broker) {
                Reason::Quarantined { partition, broker }
            } else if spec.throttle.is_some() && !throttle::can_limit(image, broker) {
                Reason::Unthrottled { partition, broker }
            } else {
                continue;
            };
            *self.attempts.entry(broker).or_default() += 1;
            return Err(Obstacle::Wait(reason));
        }
        Ok(())
    }

    /// Makes room for a copy within the limits, in the write and on the disks.
    fn reserve(&mut self, copy: &Move, row: &Partition) -> Result<(), Obstacle> {
        let (image, spec) = (self.draft.image, &self.draft.job.spec);
        if !self.usage.has_room(copy) {
            return Err(Obstacle::Wait(Reason::Copies));
        }
        // Its topic and brokers may need a throttle, and a lowering visits the whole topic.
        let lowers = self.guard.lowers(row, &copy.to);
        let topic = image.topic_by_id(row.topic_id).filter(|_| lowers);
        let visited = topic.map_or(0, |it| it.partition_count as usize);
        let cost = 3 + copy.from.len() + copy.added().count() + visited / 10;
        if self.cost > 0 && self.cost + cost + 2 * BATCH_MAX > OPERATIONS_MAX {
            return Err(Obstacle::WriteIsFull);
        }
        let accepts_unknown = self.draft.progress.lacks_sizes;
        let percent = spec.limits.max_disk_percent;
        if let Err(wait) = self.forecast.admit(row, &copy.to, percent, accepts_unknown) {
            let target = match wait {
                DiskWait::Full { broker, .. } | DiskWait::UnknownSpace(broker) => Some(broker),
                DiskWait::UnknownSize => copy.added().next(),
            };
            *self.attempts.entry(target.unwrap_or_default()).or_default() += 1;
            let partition = name(image, copy.partition);
            return Err(Obstacle::Wait(Reason::Disk { partition, wait }));
        }
        if lowers {
            self.draft.record_growth(row, &copy.to);
        }
        self.usage.add(copy);
        self.cost += cost;
        Ok(())
    }
}

impl Usage {
    fn is_full(&self) -> bool {
        self.pools[0].total >= self.limits.wave_size
    }

    fn pool_of(&self, copy: &Move) -> usize {
        usize::from(
            copy.added()
                .any(|id| self.active.binary_search(&id).is_err()),
        )
    }

    fn has_room(&self, planned: &Move) -> bool {
        let pool = &self.pools[self.pool_of(planned)];
        let is_free = |id: BrokerId| pool.by_broker.get(&id) < Some(&self.limits.per_broker);
        !planned.copies() || (pool.total < self.limits.wave_size && busy(planned).all(is_free))
    }

    fn add(&mut self, running: &Move) {
        if running.copies() {
            let position = self.pool_of(running);
            let pool = &mut self.pools[position];
            pool.total += 1;
            for id in busy(running) {
                *pool.by_broker.entry(id).or_default() += 1;
            }
        }
    }
}

/// Returns the demoted or cordoned broker that the move would make the preferred leader, if the
/// planner would now choose another.
fn unfit_leader(image: &Image, row: &Partition, to: &[BrokerId]) -> Option<BrokerId> {
    let (&first, followers) = to.split_first()?;
    if row.preferred_leader() == Some(first)
        || !(image.is_demoted(first) || image.is_cordoned(first))
    {
        return None;
    }
    let is_fit =
        |id| image.is_active(id) && image.accepts_replicas(id) && image.accepts_leadership(id);
    let is_new = |id| !row.is_replica(id);
    let has_alternative = if followers.is_empty() {
        is_new(first) && image.brokers().any(|it| is_new(it.id) && is_fit(it.id))
    } else {
        followers
            .iter()
            .any(|&id| (is_new(id) || row.is_in_sync(id)) && is_fit(id))
    };
    has_alternative.then_some(first)
}

/// Returns the brokers that a copy loads: the new replicas, and the leader that they fetch from,
/// which is usually the first replica.
fn busy(copy: &Move) -> impl Iterator<Item = BrokerId> {
    copy.added().chain(copy.from.first().copied())
}
