//! The local search that chooses replicas when sizes or topics matter. The crate's documentation
//! describes its stages.

mod band;
mod bytes;
mod counts;
mod layout;
mod placement;

use std::ops::ControlFlow;

use self::band::Band;
use self::counts::{Scope, Share};
pub(crate) use self::layout::Layout;
use self::layout::Step;
use crate::brokers::Slot;
use crate::problem::Problem;

/// Bounds the fine passes, which usually end after two or three rounds. Tiny replicas are free to
/// move, so in rare cases they keep pushing a broker across a threshold.
const ROUNDS_MAX: usize = 32;

/// Returns the chosen replicas, and a broker whose headroom keeps a rebalance from going further.
pub(crate) fn solve<'a>(problem: &'a Problem<'a>) -> (Layout<'a>, Option<Slot>) {
    let mut search = Search::new(problem);
    if search.has_placed || search.probe().is_break() {
        let excess = search.excess();
        search.rough();
        search.refine();
        if search.excess() > excess {
            // The rough pass gave up a balance of bytes that the fine passes did not find again.
            search = Search::new(problem);
            search.refine();
        }
        if problem.goal.rebalances() && search.trim() {
            search.refine();
        }
    }
    let full = problem.goal.rebalances().then(|| search.full_broker());
    (search.layout, full.flatten())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// Stops at the first step that is clearly worth taking, and changes nothing.
    Probe,
    /// Evens out topics and counts, whatever that does to the bytes.
    Rough,
    Fine,
}

/// How much more uneven a step makes the topics and the counts, in that order of importance.
type Harm = (i64, i64);
const HARMLESS: Harm = (0, 0);

struct Search<'a> {
    layout: Layout<'a>,
    /// Whether a replica had to be placed, or a rack spread was repaired.
    has_placed: bool,
    mode: Mode,
    band: Band,
    /// Each topic's fair number of replicas per broker.
    shares: Vec<Share>,
    steps: usize,
}

impl<'a> Search<'a> {
    fn new(problem: &'a Problem<'a>) -> Self {
        let (mut layout, has_placed) = placement::place(problem);
        layout.index_topics();
        let band = layout.band();
        Self {
            layout,
            has_placed,
            mode: Mode::Probe,
            band,
            shares: Vec::new(),
            steps: 0,
        }
    }

    /// Starts a round. The means are computed again, because replicas may have left a cordoned
    /// broker, and the last round must see what the next plan will see.
    fn start(&mut self, mode: Mode) {
        self.mode = mode;
        self.band = self.layout.band();
        self.shares = Share::of_topics(&self.layout);
        self.layout.index_brokers(mode != Mode::Rough);
    }

    fn probe(&mut self) -> ControlFlow<Step> {
        self.start(Mode::Probe);
        self.even_counts()?;
        self.even_bytes(&[(band::PROBE, true)])
    }

    fn rough(&mut self) {
        self.start(Mode::Rough);
        let _ = self.even_counts();
    }

    fn refine(&mut self) {
        for _ in 0..ROUNDS_MAX {
            let steps = self.steps;
            self.start(Mode::Fine);
            let _ = self.even_counts();
            let _ = self.even_bytes(&[(band::AIM, false), (band::HOLD, false), (band::HOLD, true)]);
            if self.steps == steps {
                return;
            }
        }
    }

    fn even_counts(&mut self) -> ControlFlow<Step> {
        for topic in 0..self.shares.len() {
            if self.layout.tally.spreads(topic) {
                self.level(Scope::Topic(topic))?;
            }
        }
        self.level(Scope::All)
    }

    /// Probes as if disks were unlimited, and returns the broker that the step would overfill.
    fn full_broker(&mut self) -> Option<Slot> {
        if !self.layout.is_tight() {
            return None;
        }
        self.layout.ignores_headroom = true;
        let step = self.probe().break_value();
        self.layout.ignores_headroom = false;
        let mut legs = step?.legs();
        let overfills = legs.find(|(item, _, to)| !self.layout.has_room(*item, *to));
        overfills.map(|(_, _, to)| to)
    }

    /// Returns the bytes by which the open brokers miss the band.
    fn excess(&self) -> i128 {
        let band = self.layout.band();
        let open = self.layout.brokers.open();
        open.map(|slot| band.excess(band::PROBE, self.layout.bytes(slot)))
            .sum()
    }

    /// Returns how much of a sample to examine. The probe examines less than the fine passes, so
    /// that it finds nothing new when growing partitions change places at the sample's edge.
    fn sample(&self, size: usize) -> usize {
        if self.mode == Mode::Probe {
            size * 3 / 4
        } else {
            size
        }
    }

    fn take(&mut self, step: Step) -> ControlFlow<Step> {
        if self.mode == Mode::Probe {
            return ControlFlow::Break(step);
        }
        for (item, from, to) in step.legs() {
            self.layout.shift(item, from, to);
        }
        self.steps += 1;
        ControlFlow::Continue(())
    }

    fn topic_harm(&self, (item, from, to): (usize, Slot, Slot)) -> i64 {
        let topic = self.layout.topic(item);
        self.shares[topic].harm(self.layout.tally.of(topic), from, to)
    }

    fn harm(&self, step: Step) -> Harm {
        let layout = &self.layout;
        let topic_harm = |leg| self.topic_harm(leg);
        let count = |slot| i64::from(layout.count(slot));
        match step.back {
            Some(back) if layout.topic(back) == layout.topic(step.out) => HARMLESS,
            Some(_) => (step.legs().map(topic_harm).sum(), 0),
            None => (
                step.legs().map(topic_harm).sum(),
                count(step.to) + 1 - count(step.from),
            ),
        }
    }
}
