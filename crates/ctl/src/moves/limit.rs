//! Decides which rate applies when a run meets the throttle of another.
//!
//! A broker has one rate for all its throttled replicas, so runs cannot each have their own. The
//! latest `--throttle` holds for every run's moves, after a check. The other runs report the change
//! and follow it. When the run that replaced a rate ends, it puts that rate back
//! for the run that it may have taken it from.

use std::collections::BTreeSet;

use dmq_api::rest::plans::{PlannedMove, ThrottlesResponse};

use super::meter::per_second;
use super::replicas::Key;
use super::throttle::{self, Change, ThrottleRequest, own_rates};
use crate::output::{counted, joined};

/// What the command line says about the throttle.
#[derive(Clone, Copy)]
pub(super) enum Choice {
    Rate(u64),
    /// Whichever rate `dmqctl` has set, if any.
    Keep,
    Unlimited,
}

/// What a run does about the throttle, and what the user must know first.
#[derive(Default)]
pub(super) struct Decision {
    pub(super) limit: Option<Limit>,
    pub(super) note: Option<String>,
    pub(super) check: Option<String>,
}

/// The throttle of a running command.
pub(super) struct Limit {
    rate: u64,
    /// The other rates that the user was told about. They are replaced once, so that two runs do
    /// not fight.
    replaceable: BTreeSet<u64>,
    /// The rate to give back, if another run may still want it.
    replaced: Option<u64>,
    /// The other rate that the user knows to be in effect.
    reported: Option<u64>,
}

pub(super) fn decide(
    choice: Choice,
    current: &ThrottlesResponse,
    is_moving: impl Fn(&Key) -> bool,
    is_adopted: impl Fn(&Key) -> bool,
) -> Decision {
    let mut rates = own_rates(current);
    let mut throttled = throttle::own_partitions(current);
    throttled.retain(is_moving);
    let mut decision = Decision::default();
    match (choice, rates.first().copied()) {
        (Choice::Keep | Choice::Unlimited, None) => {}
        (Choice::Keep, Some(rate)) => {
            let mut limit = Limit::new(rate, BTreeSet::new());
            limit.reported = limit.other_rate(current);
            decision.limit = Some(limit);
            decision.note = Some(format!(
                "Keeping the throttle of {} that an earlier dmqctl set. Use --throttle to change \
                 it, or --no-throttle to lift it.",
                per_second(rate)
            ));
        }
        (Choice::Unlimited, Some(rate)) => {
            throttled.retain(is_adopted);
            decision.check = (!throttled.is_empty()).then(|| {
                format!(
                    "--no-throttle lifts the limit of {} from {} in progress, which another \
                     administrator may have started",
                    per_second(rate),
                    counted(throttled.len(), "move")
                )
            });
        }
        (Choice::Rate(rate), _) => {
            rates.remove(&rate);
            if !rates.is_empty() {
                let old = joined(rates.iter().copied().map(per_second));
                let change = format!("replaces the throttle of {old} with {}", per_second(rate));
                if throttled.is_empty() {
                    decision.note = Some(format!("--throttle {change}."));
                } else {
                    decision.check = Some(format!(
                        "--throttle {change} for {} in progress, which another administrator may \
                         have started; omit it to share that throttle",
                        counted(throttled.len(), "move")
                    ));
                }
            }
            // Adopted moves are probably this command's own, but a rebalance adopts everyone's. For
            // those, only a rate that cannot lift a limit is given back.
            let is_foreign = !throttled.iter().all(is_adopted);
            let is_owed = |old: &u64| is_foreign || (!throttled.is_empty() && *old < rate);
            let replaced = rates.first().copied().filter(is_owed);
            decision.limit = Some(Limit {
                replaced,
                ..Limit::new(rate, rates)
            });
        }
    }
    decision
}

/// Says that a throttle is gone, so that resuming no longer finds it.
pub(crate) fn removal_note(rate: u64) -> String {
    format!(
        "Removed the throttle of {}. To resume an unfinished command at that rate, give it {}.",
        per_second(rate),
        flag(rate)
    )
}

/// Returns the flag that sets exactly this rate.
pub(super) fn flag(rate: u64) -> String {
    let mut units = [(1_000_000, "MB"), (1_000, "KB")].into_iter();
    let (factor, unit) = units
        .find(|(it, _)| rate.is_multiple_of(*it))
        .unwrap_or((1, ""));
    format!("--throttle {}{unit}", rate / factor)
}

impl Decision {
    /// For a run that has nothing to copy, and so changes no rate. If a later plan does copy, it
    /// must not replace a rate that the user has not heard about.
    pub(super) fn silence(&mut self) {
        (self.note, self.check) = (None, None);
        if let Some(limit) = &mut self.limit {
            limit.replaceable.clear();
            limit.replaced = None;
        }
    }
}

impl Limit {
    fn new(rate: u64, replaceable: BTreeSet<u64>) -> Self {
        Self {
            rate,
            replaceable,
            replaced: None,
            reported: None,
        }
    }

    pub(super) fn rate(&self) -> u64 {
        self.rate
    }

    /// Returns how to throttle `moves` now.
    pub(super) fn request<'a>(
        &self,
        current: &ThrottlesResponse,
        moves: &'a [PlannedMove],
    ) -> ThrottleRequest<'a> {
        let rates = own_rates(current);
        let is_expected = |rate: &u64| *rate == self.rate || self.replaceable.contains(rate);
        let replaces_rate = rates.iter().all(is_expected);
        let in_effect = rates.first().copied().filter(|_| !replaces_rate);
        ThrottleRequest {
            rate: in_effect.unwrap_or(self.rate),
            replaces_rate,
            moves,
        }
    }

    /// Records that a request was applied to the state `before`. Returns a message if another
    /// command has changed the rate.
    pub(super) fn record(
        &mut self,
        before: &ThrottlesResponse,
        request: &ThrottleRequest<'_>,
    ) -> Option<String> {
        self.replaceable.clear();
        let other = if request.replaces_rate {
            None
        } else {
            self.other_rate(before)
        };
        if std::mem::replace(&mut self.reported, other) == other {
            return None;
        }
        let own = per_second(self.rate);
        Some(match other.map(per_second) {
            Some(other) => format!(
                "warning: another dmqctl changed the throttle from {own} to {other}, which also \
                 applies to these moves. To change it back, press Ctrl-C and run this command \
                 again with --throttle."
            ),
            None => format!("The throttle is {own} again."),
        })
    }

    /// Returns the rate that this run replaced, and the changes that give it back to the moves that
    /// are still throttled. A rate that has changed since then stays.
    pub(super) fn hand_back(&self, current: &ThrottlesResponse) -> Option<(u64, Vec<Change>)> {
        let is_unchanged = own_rates(current) == BTreeSet::from([self.rate]);
        let rate = self.replaced.filter(|_| is_unchanged)?;
        let request = ThrottleRequest {
            rate,
            replaces_rate: true,
            moves: &[],
        };
        Some((rate, throttle::set_rates(&current.brokers, &request)))
    }

    fn other_rate(&self, current: &ThrottlesResponse) -> Option<u64> {
        let mut rates = own_rates(current).into_iter();
        rates.find(|rate| *rate != self.rate)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::moves::tests::{seeded, step};
    use crate::moves::throttle::tests::{apply, throttled};

    /// Throttles a move as a running command does, and returns its message.
    fn poll(limit: &mut Limit, state: &mut ThrottlesResponse, own: PlannedMove) -> Option<String> {
        let (before, moves) = (state.clone(), [own]);
        let request = limit.request(&before, &moves);
        apply(state, throttle::changes(&before, |_| true, Some(&request)));
        limit.record(&before, &request)
    }

    fn start(rate: u64, state: &ThrottlesResponse) -> Decision {
        decide(Choice::Rate(rate), state, |_| true, |_| false)
    }

    #[test]
    fn decision_checks_only_a_change_to_moves_in_progress() {
        let state = throttled(&[step(1, 0, &[1], &[2])]);
        for (choice, is_moving, is_adopted, rate, has_note, has_check) in [
            (Choice::Rate(5000), true, false, Some(5000), false, false),
            (Choice::Rate(9000), true, false, Some(9000), false, true),
            (Choice::Rate(1000), true, true, Some(1000), false, true),
            (Choice::Rate(9000), false, false, Some(9000), true, false),
            (Choice::Keep, true, true, Some(5000), true, false),
            (Choice::Keep, false, false, Some(5000), true, false),
            (Choice::Unlimited, true, true, None, false, true),
            (Choice::Unlimited, true, false, None, false, false),
            (Choice::Unlimited, false, true, None, false, false),
        ] {
            let it = decide(choice, &state, |_| is_moving, |_| is_adopted);
            assert_eq!(it.limit.map(|limit| limit.rate), rate);
            assert_eq!(
                (it.note.is_some(), it.check.is_some()),
                (has_note, has_check)
            );
        }
    }

    #[test]
    fn rate_is_given_back_only_to_a_run_that_may_want_it() {
        for (rate, is_moving, is_adopted, expected) in [
            (1000, false, false, None),
            (9000, false, false, None),
            (1000, true, true, None),
            (9000, true, true, Some(5000)),
            (1000, true, false, Some(5000)),
        ] {
            let mut state = throttled(&[step(1, 0, &[1], &[2])]);
            let decision = decide(Choice::Rate(rate), &state, |_| is_moving, |_| is_adopted);
            let mut limit = decision.limit.unwrap();
            poll(&mut limit, &mut state, step(2, 0, &[1], &[2]));
            assert_eq!(limit.hand_back(&state).map(|(rate, _)| rate), expected);
        }
    }

    #[test]
    fn removed_rate_is_named_exactly() {
        for (rate, flag) in [
            (50_000_000, "50MB"),
            (1_500_000, "1500KB"),
            (1 << 20, "1048576"),
        ] {
            assert!(removal_note(rate).contains(&format!("--throttle {flag}.")));
        }
    }

    #[test]
    fn rate_of_a_user_is_never_kept_as_ours() {
        let mut state = throttled(&[step(1, 0, &[1], &[2])]);
        for broker in &mut state.brokers {
            broker.follower_rate = broker.leader_rate;
        }
        assert!(
            decide(Choice::Keep, &state, |_| true, |_| true)
                .limit
                .is_none()
        );
    }

    #[test]
    fn rate_that_appears_after_the_check_is_reported_and_not_replaced() {
        let mut limit = start(9000, &ThrottlesResponse::default()).limit.unwrap();
        let mut state = throttled(&[step(1, 0, &[1], &[2])]);
        let message = poll(&mut limit, &mut state, step(2, 0, &[2], &[3])).unwrap();
        assert!(message.contains("to 5.00 kB/s"), "{message}");
        assert_eq!(own_rates(&state), [5000].into());
        assert!(limit.hand_back(&state).is_none());
    }

    proptest! {
        #![proptest_config(seeded())]

        #[test]
        fn no_rate_changes_unnoticed_and_the_first_one_returns(
            rates in prop::collection::vec((1..4_u64).prop_map(|it| it * 1000), 2),
            polls in prop::collection::vec((0..2_usize, 0..4_u32, 4..8_u32), 0..12),
        ) {
            let (mut state, differ) = (ThrottlesResponse::default(), rates[0] != rates[1]);
            let mut runs = Vec::new();
            for (topic, rate) in (0..).zip(&rates) {
                let decision = start(*rate, &state);
                prop_assert_eq!(decision.check.is_some(), topic == 1 && differ);
                let mut limit = decision.limit.unwrap();
                prop_assert_eq!(poll(&mut limit, &mut state, step(topic, 0, &[0], &[4])), None);
                runs.push(limit);
            }
            let mut messages = [0, 0];
            for (number, (run, from, to)) in (1..).zip(polls.into_iter().chain([(0, 0, 4)])) {
                let message = poll(&mut runs[run], &mut state, step(2, number, &[from], &[to]));
                messages[run] += usize::from(message.is_some());
                prop_assert_eq!(own_rates(&state), BTreeSet::from([rates[1]]));
            }
            prop_assert_eq!(messages, [usize::from(differ), 0]);
            prop_assert!(runs[0].hand_back(&state).is_none());
            let changes = runs[1].hand_back(&state).map(|(_, changes)| changes);
            apply(&mut state, changes.unwrap_or_default());
            prop_assert_eq!(own_rates(&state), BTreeSet::from([rates[0]]));
            let message = poll(&mut runs[0], &mut state, step(0, 0, &[0], &[4]));
            prop_assert_eq!(message.is_some_and(|it| it.contains("again.")), differ);
        }
    }
}
