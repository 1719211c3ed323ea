//! Moves a broker from an automatic quarantine to probation, and from there back into service.

use std::collections::BTreeMap;
use std::time::Duration;

use dmq_metadata::quarantine::{self, Assessment, MissedIsrs, Origin, Quarantine, Stage};
use dmq_metadata::throttle::Limits;
use dmq_metadata::{Broker, BrokerEpoch, BrokerId, Brokers, Command, Image, SetQuarantine};

use super::{Mode, Observations, Symptom};

const BACKOFF_MAX: Duration = Duration::from_mins(16);
/// The longest backoff while a partition has only one in-sync replica without the broker.
const EXPOSED_BACKOFF_MAX: Duration = Duration::from_mins(1);
/// Probation costs no redundancy, so it can last this many times as long as a quarantine.
const PROBATION_FACTOR: u32 = 2;
/// How long after its release a broker's next failure still counts as a repeat.
const REMEMBERED_FOR: Duration = Duration::from_hours(1);

#[derive(Debug, Default)]
pub(super) struct Probation {
    cases: BTreeMap<BrokerId, Case>,
    scans: BTreeMap<BrokerId, Scan>,
    /// The broker rows for which `scans` is valid.
    brokers: Brokers,
}

/// The current or last stage of a broker.
#[derive(Debug)]
struct Case {
    epoch: BrokerEpoch,
    stage: Stage,
    strikes: u32,
    seen_at: Duration,
    well_since: Duration,
    /// When every partition last had its minimum ISR without the broker.
    spared_at: Duration,
}

/// A scan of one broker's partitions, which is too expensive for every step.
#[derive(Debug)]
struct Scan {
    at: Duration,
    assessment: Assessment,
    /// The size of the smallest ISR that the broker has yet to rejoin.
    smallest_isr: Option<usize>,
    has_caught_up: bool,
    is_throttled: bool,
}

impl Scan {
    fn new(seen: &Observations<'_>, broker: BrokerId) -> Self {
        let image = seen.image;
        let missed = MissedIsrs::of(image, broker);
        // A new quarantine must be able to move the transaction coordinators in its second step.
        let assessment = if image.is_quarantined(broker) {
            quarantine::assess_as(image, broker, Origin::Automatic)
        } else {
            quarantine::assess(image, broker)
        };
        Self {
            at: seen.now,
            assessment,
            smallest_isr: missed.partitions.iter().map(|row| row.isr.len()).min(),
            has_caught_up: missed.has_only_stragglers(),
            is_throttled: Limits::all(image).any(|it| it.would_delay(broker)),
        }
    }
}

/// Returns the brokers that the controller has quarantined or put on probation.
pub(super) fn automatic(image: &Image) -> impl Iterator<Item = (BrokerId, &Quarantine)> {
    image
        .quarantines()
        .filter(|(_, it)| it.origin == Origin::Automatic)
}

/// Doubles the `first` duration with each strike.
pub(super) fn backoff(first: Duration, strikes: u32) -> Duration {
    let backoff = first.saturating_mul(2_u32.saturating_pow(strikes));
    backoff.min(BACKOFF_MAX)
}

impl Probation {
    /// Drops outdated scans and cases.
    pub(super) fn observe(&mut self, seen: &Observations<'_>) {
        // A fence, a shutdown and a failed directory all change a broker's row.
        if !self.brokers.ptr_eq(seen.image.broker_rows()) {
            self.brokers.clone_from(seen.image.broker_rows());
            self.scans.clear();
        }
        self.scans
            .retain(|_, it| seen.age(it.at) < seen.timeouts.stall);
        self.cases.retain(|id, case| {
            let current = seen.image.quarantine(*id);
            seen.image
                .broker(*id)
                .is_some_and(|it| it.epoch == case.epoch)
                && current.is_none_or(|it| (it.stage, it.strikes) == (case.stage, case.strikes))
                && seen.age(case.seen_at) < REMEMBERED_FOR
        });
    }

    fn scan(&mut self, seen: &Observations<'_>, broker: BrokerId) -> &Scan {
        let scan = self.scans.entry(broker);
        scan.or_insert_with(|| Scan::new(seen, broker))
    }

    /// Whether a throttle could keep the broker from rejoining an ISR that it leaves.
    pub(super) fn is_throttled(&mut self, seen: &Observations<'_>, broker: BrokerId) -> bool {
        self.scan(seen, broker).is_throttled
    }

    pub(super) fn can_spare(&mut self, seen: &Observations<'_>, broker: BrokerId) -> bool {
        let it = &self.scan(seen, broker).assessment;
        // A quarantine that frees no partition could only keep the broker from those that need it.
        let is_wanted = !(it.kept.is_empty() && it.lagging.is_empty() && it.blocked.is_empty());
        it.can_be_spared() && (it.isrs_left > 0 || !is_wanted)
    }

    pub(super) fn quarantine(&self, mode: Mode, broker: &Broker, symptom: &Symptom) -> Command {
        let case = self.cases.get(&broker.id);
        let strikes = case.map_or(0, |it| it.strikes.saturating_add(1));
        let reason = symptom.to_string();
        if mode == Mode::Act {
            SetQuarantine::automatic(broker, Some(Stage::Quarantined), &reason, strikes)
        } else {
            SetQuarantine::safe(broker, &reason, strikes)
        }
    }

    /// Returns the command that ends the broker's stage, if it is due. `has_rival` is whether
    /// another broker would be quarantined if this one were not.
    pub(super) fn review(
        &mut self,
        seen: &Observations<'_>,
        broker: &Broker,
        is_well: bool,
        has_rival: bool,
    ) -> Option<Command> {
        let Observations { now, timeouts, .. } = *seen;
        let &Quarantine { stage, strikes, .. } = broker.quarantine.as_deref()?;
        let enter = |stage| SetQuarantine::automatic(broker, stage, "", strikes);
        if !seen.mode.quarantines() {
            return Some(enter(None));
        }
        let case = self.cases.entry(broker.id).or_insert(Case {
            epoch: broker.epoch,
            stage,
            strikes,
            seen_at: now,
            well_since: now,
            spared_at: now,
        });
        case.seen_at = now;
        if !broker.is_running() {
            // A host that never returns must not occupy the only quarantine. It is fenced anyway.
            (case.well_since, case.spared_at) = (now, now);
            return (has_rival && broker.is_quarantined()).then(|| enter(Some(Stage::Probation)));
        }
        let scan = self
            .scans
            .entry(broker.id)
            .or_insert_with(|| Scan::new(seen, broker.id));
        if !is_well || (stage == Stage::Probation && !scan.has_caught_up) {
            case.well_since = now;
        }
        let well_for = seen.age(case.well_since);
        let full_term = backoff(timeouts.recurrence, strikes);
        if stage == Stage::Probation {
            // The broker may have left an ISR since the last scan.
            let is_in_sync = || Scan::new(seen, broker.id).has_caught_up;
            return (well_for >= full_term * PROBATION_FACTOR && is_in_sync()).then(|| enter(None));
        }
        let assessment = &scan.assessment;
        if assessment.lagging.is_empty() {
            case.spared_at = now;
        }
        // Followers need a moment to join a leader that was elected from the eligible replicas.
        let is_needed = !assessment.needed.is_empty()
            || scan.at >= case.spared_at + timeouts.settling
            || (seen.is_shutdown_delayed && is_well);
        let wait = if has_rival || !assessment.blocked.is_empty() {
            timeouts.stall
        } else if scan.smallest_isr == Some(1) {
            // Until then, a partition is one crash away from going offline.
            backoff(timeouts.stall, strikes).min(EXPOSED_BACKOFF_MAX.max(timeouts.stall))
        } else {
            full_term
        };
        (is_needed || well_for >= wait).then(|| enter(Some(Stage::Probation)))
    }
}
