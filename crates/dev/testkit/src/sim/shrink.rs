//! Shrinks a failing run. It first tries disabling random network faults, then removes planned
//! faults for as long as the same violation occurs (Zeller's ddmin).

use std::collections::BTreeSet;
use std::fmt;
use std::time::{Duration, Instant};

use super::report::Failure;
use super::{Params, run_with};
use crate::shrink::fewest;

/// What is left out of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cuts {
    /// The numbers of the planned faults to keep, or `None` to keep all of them.
    pub keep: Option<BTreeSet<usize>>,
    /// Disables random message loss, duplication and reordering.
    pub calm_network: bool,
    /// Varies the randomness outside the plan, such as message delays.
    pub salt: u64,
}

impl Cuts {
    /// Whether the planned fault with this number is kept.
    pub(super) fn keeps(&self, number: usize) -> bool {
        self.keep.as_ref().is_none_or(|keep| keep.contains(&number))
    }

    /// Parses the value of `DMQ_SIM_ONLY`, in the format that [`fmt::Display`] writes.
    ///
    /// # Panics
    /// Panics if a fault number or the salt is not an integer.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let mut parts = text.split(':');
        let keep = parts.next().unwrap_or_default();
        let numbers = keep.split(',').filter(|number| !number.is_empty());
        let number = |text: &str| text.parse().expect("invalid fault number");
        Self {
            keep: (keep != "all").then(|| numbers.map(number).collect()),
            calm_network: parts.next() == Some("calm"),
            salt: parts
                .next()
                .map_or(0, |salt| salt.parse().expect("invalid salt")),
        }
    }
}

impl fmt::Display for Cuts {
    /// Writes the `DMQ_SIM_ONLY` assignment that reproduces these cuts, followed by a space. Writes
    /// nothing for a full run.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Self::default() {
            return Ok(());
        }
        let keep = self.keep.as_ref().map_or_else(
            || "all".to_owned(),
            |keep| {
                let numbers: Vec<_> = keep.iter().map(ToString::to_string).collect();
                numbers.join(",")
            },
        );
        let network = if self.calm_network { "calm" } else { "wild" };
        write!(f, "DMQ_SIM_ONLY={keep}:{network}:{} ", self.salt)
    }
}

/// Searches for a shorter run with the same violation, for at most `budget`. The result is an
/// ordinary failure, with its own list of faults and replay command.
#[must_use]
pub fn shrink(failure: &Failure, budget: Duration) -> Failure {
    let until = Instant::now() + budget;
    let mut best = failure.clone();
    // Faults planned for after the failure cannot have caused it.
    let mut candidates = vec![Cuts {
        keep: Some(best.numbers.iter().copied().collect()),
        ..Cuts::default()
    }];
    candidates.push(Cuts {
        calm_network: true,
        ..candidates[0].clone()
    });
    for cuts in candidates {
        try_cuts(&mut best, cuts);
    }
    let kept = best.numbers.clone();
    let fails = |keep: &[usize]| {
        let cuts = best.params.cuts.clone();
        Instant::now() < until
            && (0..2).any(|salt| {
                let cuts = Cuts {
                    keep: Some(keep.iter().copied().collect()),
                    salt,
                    ..cuts.clone()
                };
                try_cuts(&mut best, cuts)
            })
    };
    fewest(kept, fails);
    best
}

/// Reruns with `cuts`. If the same violation occurs, replaces `best` and returns `true`.
fn try_cuts(best: &mut Failure, cuts: Cuts) -> bool {
    let params = Params {
        cuts,
        ..(*best.params).clone()
    };
    match run_with(params) {
        Err(failure) if failure.kind() == best.kind() => {
            *best = failure;
            true
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shrink_settings_round_trip_through_text() {
        let cuts = Cuts {
            keep: Some([3, 7].into()),
            calm_network: true,
            salt: 1,
        };
        assert_eq!(cuts.to_string(), "DMQ_SIM_ONLY=3,7:calm:1 ");
        assert_eq!(Cuts::parse("3,7:calm:1"), cuts);
        assert_eq!(Cuts::parse("all:wild:0"), Cuts::default());
        assert_eq!(Cuts::default().to_string(), "");
    }
}
