//! The Wing and Gong linearizability search, with Lowe's memoisation. It looks for an order of the
//! operations that respects real time and explains every response. It does not use indexes, terms
//! or logs, so an incorrect index cannot mislead it.
//!
//! Three optimisations keep the search small:
//!
//! - A read or rejection that matches the current state is linearized immediately, because
//!   deferring it cannot help.
//! - Operations with an unknown outcome are tried last, and only if they change the state.
//! - Each combination of linearized operations and state is visited once. The set of operations is
//!   stored as a 128-bit hash: the XOR of one random number per operation.

use std::collections::HashSet;
use std::hash::Hash;
use std::time::Instant;

use dmq_ids::SeededRng;

/// The sequential specification of an object. It must be deterministic: a state, a call and a
/// response lead to at most one next state.
pub trait Model {
    type State: Clone + Eq + Hash + std::fmt::Debug;
    type Call: std::fmt::Debug;
    type Response: std::fmt::Debug;

    fn initial(&self) -> Self::State;

    /// Returns the state after the call, or `None` if the call cannot produce this response. A
    /// `response` of `None` matches any result.
    fn step(
        &self,
        state: &Self::State,
        call: &Self::Call,
        response: Option<&Self::Response>,
    ) -> Option<Self::State>;

    /// Whether a call with this response leaves every possible state unchanged.
    fn changes_nothing(&self, call: &Self::Call, response: &Self::Response) -> bool;
}

/// One operation on the object.
#[derive(Clone, Debug)]
pub struct Event<C, A> {
    pub call: C,
    /// `None` if the outcome is unknown: the call takes effect at any time after it was invoked, or
    /// never.
    pub response: Option<A>,
    /// When the request was sent.
    pub invoked: u64,
    /// When the response arrived. Ignored if there is no response.
    pub returned: u64,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Linearizable {
    /// A valid order exists.
    Yes,
    /// No valid order exists. The text describes the longest valid prefix and the operations that
    /// cannot follow it.
    No(String),
    /// The search timed out. Callers must not treat this as success.
    Undecided,
}

/// The number of search steps between deadline checks.
const DEADLINE_CHECK_INTERVAL: usize = 1_024;

/// Searches for a valid order, giving up at `deadline`.
pub fn search<M: Model>(
    model: &M,
    events: &[Event<M::Call, M::Response>],
    deadline: Instant,
) -> Linearizable {
    let mut search = Search::new(model, events);
    let mut branches = Vec::new();
    let mut state = model.initial();
    let mut taken = Vec::new();
    for position in 1_usize.. {
        if position.is_multiple_of(DEADLINE_CHECK_INTERVAL) && Instant::now() > deadline {
            return Linearizable::Undecided;
        }
        search.take_what_changes_nothing(&state, &mut taken);
        if search.left == 0 {
            return Linearizable::Yes;
        }
        let options = if search.seen.insert((search.set, state.clone())) {
            search.options(&state)
        } else {
            Vec::new()
        };
        search.record_depth(&state);
        branches.push(Branch {
            state,
            taken: std::mem::take(&mut taken),
            options,
        });
        match search.next(&mut branches) {
            Some((option, next)) => {
                state = next;
                taken.push(option);
            }
            None => return Linearizable::No(search.describe_failure()),
        }
    }
    Linearizable::Undecided
}

/// A node on the current search path: its state, the events linearized since its parent, and the
/// events left to try.
struct Branch<S> {
    state: S,
    taken: Vec<usize>,
    /// Ordered with the most promising last.
    options: Vec<usize>,
}

struct Search<'a, M: Model> {
    model: &'a M,
    events: &'a [Event<M::Call, M::Response>],
    /// Events with a response, in invocation order.
    completed: Vec<usize>,
    /// Events without a response, in invocation order.
    unknown: Vec<usize>,
    /// The position of the first event in `completed` that is not yet linearized.
    low: usize,
    /// The number of completed events that are not yet linearized.
    left: usize,
    is_taken: Vec<bool>,
    numbers: Vec<u128>,
    /// The hash of the set of linearized events.
    set: u128,
    seen: HashSet<(u128, M::State)>,
    /// The furthest point reached: the number of completed events left, the state, and the
    /// candidates for the next event.
    deepest: Option<(usize, M::State, Vec<usize>)>,
}

impl<'a, M: Model> Search<'a, M> {
    fn new(model: &'a M, events: &'a [Event<M::Call, M::Response>]) -> Self {
        let mut order: Vec<usize> = (0..events.len()).collect();
        order.sort_by_key(|at| events[*at].invoked);
        let (completed, unknown): (Vec<_>, Vec<_>) = order
            .into_iter()
            .partition(|at| events[*at].response.is_some());
        let mut rng = SeededRng::new(events.len() as u64);
        let number = || u128::from(rng.roll()) << 64 | u128::from(rng.roll());
        Self {
            model,
            events,
            low: 0,
            left: completed.len(),
            completed,
            unknown,
            is_taken: vec![false; events.len()],
            numbers: std::iter::repeat_with(number).take(events.len()).collect(),
            set: 0,
            seen: HashSet::new(),
            deepest: None,
        }
    }

    fn step(&self, state: &M::State, at: usize) -> Option<M::State> {
        let event = &self.events[at];
        self.model.step(state, &event.call, event.response.as_ref())
    }

    fn changes_nothing(&self, at: usize) -> bool {
        let event = &self.events[at];
        let response = event.response.as_ref();
        response.is_some_and(|response| self.model.changes_nothing(&event.call, response))
    }

    fn take(&mut self, at: usize) {
        self.is_taken[at] = true;
        self.set ^= self.numbers[at];
        if self.events[at].response.is_some() {
            self.left -= 1;
        }
        while self
            .completed
            .get(self.low)
            .is_some_and(|at| self.is_taken[*at])
        {
            self.low += 1;
        }
    }

    fn undo(&mut self, at: usize) {
        self.is_taken[at] = false;
        self.set ^= self.numbers[at];
        let event = &self.events[at];
        if event.response.is_some() {
            self.left += 1;
            let invoked = |at: &usize| self.events[*at].invoked;
            let first = self
                .completed
                .partition_point(|other| invoked(other) < event.invoked);
            self.low = self.low.min(first);
        }
    }

    /// Returns the completed events that can be linearized next, which are those invoked before any
    /// remaining event returned. Also returns that return time, the latest possible invocation time
    /// of the next event.
    fn candidates(&self) -> (Vec<usize>, u64) {
        let (mut found, mut first_return) = (Vec::new(), u64::MAX);
        for &at in &self.completed[self.low..] {
            let event = &self.events[at];
            if event.invoked > first_return {
                break;
            }
            if !self.is_taken[at] {
                first_return = first_return.min(event.returned);
                found.push(at);
            }
        }
        found.retain(|at| self.events[*at].invoked <= first_return);
        (found, first_return)
    }

    fn take_what_changes_nothing(&mut self, state: &M::State, taken: &mut Vec<usize>) {
        loop {
            let (candidates, _) = self.candidates();
            let idle = |at: &&usize| self.changes_nothing(**at) && self.step(state, **at).is_some();
            let idle: Vec<usize> = candidates.iter().filter(idle).copied().collect();
            if idle.is_empty() {
                return;
            }
            for at in idle {
                self.take(at);
                taken.push(at);
            }
        }
    }

    /// Returns the events that can be linearized next. Popping from the end yields completed events
    /// in response order, then those with an unknown outcome.
    fn options(&self, state: &M::State) -> Vec<usize> {
        let (mut completed, first_return) = self.candidates();
        completed.retain(|at| self.step(state, *at).is_some());
        completed.sort_by_key(|at| std::cmp::Reverse(self.events[*at].returned));
        let asked = |at: &&usize| self.events[**at].invoked <= first_return;
        let changes = |at: &usize| self.step(state, *at).is_some_and(|next| next != *state);
        let unknown = self.unknown.iter().take_while(asked).copied();
        let mut options: Vec<usize> = unknown
            .filter(|at| !self.is_taken[*at] && changes(at))
            .collect();
        options.append(&mut completed);
        options
    }

    /// Backtracks to the nearest branch with an untried option and takes that option.
    fn next(&mut self, branches: &mut Vec<Branch<M::State>>) -> Option<(usize, M::State)> {
        loop {
            let branch = branches.last_mut()?;
            if let Some(option) = branch.options.pop() {
                let next = self.step(&branch.state, option)?;
                self.take(option);
                return Some((option, next));
            }
            for at in branches.pop()?.taken {
                self.undo(at);
            }
        }
    }

    fn record_depth(&mut self, state: &M::State) {
        if self
            .deepest
            .as_ref()
            .is_none_or(|(left, ..)| self.left < *left)
        {
            self.deepest = Some((self.left, state.clone(), self.candidates().0));
        }
    }

    fn describe_failure(&self) -> String {
        let Some((left, state, candidates)) = &self.deepest else {
            return "no valid order exists".to_owned();
        };
        let next: Vec<String> = candidates
            .iter()
            .map(|at| format!("\n  {:?}", self.events[*at]))
            .collect();
        let done = self.completed.len() - left;
        format!(
            "after {done} operations, in state {state:?}, none of these can follow:{}",
            next.concat()
        )
    }
}
