//! The black-box linearizability check. For each topic and each broker, it searches for an order of
//! the requests that explains the responses. It uses only response bodies and timestamps, never
//! indexes, terms or the log. Objects can be checked separately because linearizability is a local
//! property.
//!
//! Attempts that share an idempotency key count as one operation with one effect. It starts when
//! the first attempt is sent and ends when the first response arrives. Topics with the same name
//! are distinguished by a unique mark that is set at creation.

mod broker;
mod objects;
mod topic;

use std::time::{Duration, Instant};

use self::objects::Objects;
use super::wgl::{Event, Linearizable, Model, search};
use crate::operation::Operation;

/// The result of the black-box check.
#[derive(Clone, Debug, Default)]
pub struct Verdict {
    /// Objects whose history is not linearizable, and retries that got conflicting responses.
    pub violations: Vec<String>,
    /// Objects whose search timed out. Callers must treat these as failures.
    pub undecided: Vec<String>,
    /// The number of objects checked.
    pub objects: usize,
    /// The total number of operations on those objects.
    pub operations: usize,
}

/// Checks every object in a history, spending at most `budget` in total.
pub fn check(history: &[Operation], budget: Duration) -> Verdict {
    let deadline = Instant::now() + budget;
    let objects = Objects::of(history);
    let mut verdict = Verdict {
        violations: objects.violations,
        ..Verdict::default()
    };
    for (name, events) in &objects.topics {
        verdict.check(&format!("topic {name}"), &topic::Topics, events, deadline);
    }
    for (id, events) in &objects.brokers {
        verdict.check(&format!("broker {id}"), &broker::Racks, events, deadline);
    }
    verdict
}

impl Verdict {
    fn check<M: Model>(
        &mut self,
        object: &str,
        model: &M,
        events: &[Event<M::Call, M::Response>],
        deadline: Instant,
    ) {
        self.objects += 1;
        self.operations += events.len();
        match search(model, events, deadline) {
            Linearizable::Yes => {}
            Linearizable::No(text) => self.violations.push(format!("{object}: {text}")),
            Linearizable::Undecided => {
                let unknown = events
                    .iter()
                    .filter(|event| event.response.is_none())
                    .count();
                self.undecided.push(format!(
                    "{object}: {} operations, {unknown} of them with an unknown outcome",
                    events.len()
                ));
            }
        }
    }
}
