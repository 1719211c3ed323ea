//! Shrinks a failing walk to the shortest part that violates the same property.

use std::fmt;
use std::time::{Duration, Instant};

use super::choice::{Choice, Plan};
use super::run::{attempt, trace};
use crate::shrink::fewest;

/// A failing walk, reduced to the choices needed to reproduce the failure.
#[derive(Clone, Debug)]
pub struct ShrunkWalk {
    /// The violation message.
    pub what: String,
    /// The number of remaining choices.
    pub choices: usize,
    /// A line-by-line trace. The middle of a long trace is omitted.
    pub trace: Vec<String>,
}

/// The number of lines to keep at each end of a long trace.
const TRACE_LINES: usize = 200;

/// Removes choices from the walk for as long as it still violates the same property, spending at
/// most `time`. Returns `None` if the walk does not fail.
pub fn shrink(seed: u64, time: Duration) -> Option<ShrunkWalk> {
    let begin = Instant::now();
    let mut plan = Plan::of(seed);
    let broken = attempt(&plan).err()?;
    let property = property_of(&broken.what);
    let mut what = broken.what.clone();
    plan.choices.truncate(broken.choices);
    let fails = |choices: &[Choice]| {
        if begin.elapsed() >= time {
            return false;
        }
        let choices = choices.to_vec();
        match attempt(&Plan { choices, ..plan }) {
            Err(broken) if property_of(&broken.what) == property => {
                what = broken.what;
                true
            }
            _ => false,
        }
    };
    let choices = fewest(plan.choices.clone(), fails);
    let plan = Plan { choices, ..plan };
    let mut trace = trace(&plan);
    if trace.len() > 2 * TRACE_LINES {
        let end = trace.len() - TRACE_LINES;
        trace.splice(TRACE_LINES..end, ["    ...".to_owned()]);
    }
    let choices = plan.choices.len();
    Some(ShrunkWalk {
        what,
        choices,
        trace,
    })
}

/// Extracts the property name from a violation message. For other panics, returns the start of the
/// message without its numbers.
fn property_of(what: &str) -> String {
    let name = what.split(':').next().unwrap_or(what);
    let letters = |c: &char| c.is_alphabetic() || *c == ' ';
    name.chars().filter(letters).take(60).collect()
}

impl fmt::Display for ShrunkWalk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "shortest failing walk: {} choices", self.choices)?;
        for line in &self.trace {
            writeln!(f, "{line}")?;
        }
        write!(f, "{}", self.what)
    }
}
