//! Tests the linearizability search on known valid and invalid histories, and against a brute-force
//! search on short ones.

use std::time::{Duration, Instant};

use dmq_checkers::wgl::{Event, Linearizable, Model, search};
use dmq_ids::Rng;

use Call::{Read, Swap, Write};
use Response::{Done, Failed, Value};

/// A compare-and-set register.
struct Register;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Call {
    Read,
    Write(u8),
    Swap(u8, u8),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Response {
    Value(u8),
    Done,
    Failed,
}

impl Model for Register {
    type State = u8;
    type Call = Call;
    type Response = Response;

    fn initial(&self) -> u8 {
        0
    }

    fn step(&self, state: &u8, call: &Call, response: Option<&Response>) -> Option<u8> {
        let (next, right) = apply(*state, *call);
        response
            .is_none_or(|response| *response == right)
            .then_some(next)
    }

    fn changes_nothing(&self, call: &Call, response: &Response) -> bool {
        *call == Read || *response == Failed
    }
}

fn apply(state: u8, call: Call) -> (u8, Response) {
    match call {
        Read => (state, Value(state)),
        Write(value) => (value, Done),
        Swap(from, to) if from == state => (to, Done),
        Swap(..) => (state, Failed),
    }
}

type E = Event<Call, Response>;

fn event(invoked: u64, returned: u64, call: Call, response: Response) -> E {
    Event {
        call,
        response: Some(response),
        invoked,
        returned,
    }
}

fn unknown(invoked: u64, call: Call) -> E {
    Event {
        call,
        response: None,
        invoked,
        returned: 0,
    }
}

fn run_check(events: &[E]) -> Linearizable {
    search(&Register, events, Instant::now() + Duration::from_mins(1))
}

fn accepts(events: &[E]) -> bool {
    match run_check(events) {
        Linearizable::Yes => true,
        Linearizable::No(_) => false,
        Linearizable::Undecided => panic!("the search timed out"),
    }
}

#[test]
fn reads_may_or_may_not_observe_in_flight_write() {
    let write = event(1, 10, Write(1), Done);
    assert!(accepts(&[
        write.clone(),
        event(2, 3, Read, Value(0)),
        event(4, 5, Read, Value(1))
    ]));
    assert!(accepts(&[
        write.clone(),
        event(2, 5, Read, Value(1)),
        event(3, 4, Read, Value(0))
    ]));
    // Once a read has observed the write, later reads must observe it too.
    assert!(!accepts(&[
        write,
        event(2, 3, Read, Value(1)),
        event(4, 5, Read, Value(0))
    ]));
}

#[test]
fn stale_read_is_detected() {
    assert!(!accepts(&[
        event(1, 2, Write(1), Done),
        event(3, 4, Read, Value(0))
    ]));
}

#[test]
fn lost_update_is_detected() {
    let both_win = [
        event(1, 4, Swap(0, 1), Done),
        event(2, 3, Swap(0, 2), Done),
        event(5, 6, Read, Value(1)),
    ];
    assert!(!accepts(&both_win));
}

#[test]
fn write_applied_twice_is_detected() {
    // The value 1 is written once and overwritten by 2, but then reappears.
    let history = [
        event(1, 2, Write(1), Done),
        event(3, 4, Write(2), Done),
        event(5, 6, Read, Value(1)),
    ];
    assert!(!accepts(&history));
}

#[test]
fn rejected_write_that_took_effect_is_detected() {
    assert!(!accepts(&[
        event(1, 2, Swap(3, 4), Failed),
        event(3, 4, Read, Value(4))
    ]));
}

#[test]
fn non_monotonic_reads_are_detected() {
    let history = [
        event(1, 20, Write(1), Done),
        event(2, 20, Write(2), Done),
        event(3, 4, Read, Value(1)),
        event(5, 6, Read, Value(2)),
        event(7, 8, Read, Value(1)),
    ];
    assert!(!accepts(&history));
}

#[test]
fn write_with_unknown_outcome_applies_at_most_once_and_never_early() {
    let asked = unknown(3, Write(7));
    let late = [
        event(1, 2, Write(1), Done),
        asked.clone(),
        event(4, 5, Read, Value(1)),
        event(8, 9, Read, Value(7)),
    ];
    assert!(accepts(&late));
    assert!(accepts(&late[..3]));
    let twice = [
        asked.clone(),
        event(4, 5, Read, Value(7)),
        event(6, 7, Write(2), Done),
        event(8, 9, Read, Value(7)),
    ];
    assert!(!accepts(&twice));
    assert!(!accepts(&[event(1, 2, Read, Value(7)), asked]));
}

#[test]
fn search_is_inconclusive_if_it_times_out() {
    // Use enough unknown writes that the search checks the deadline before it finishes.
    let mut events: Vec<E> = (0..40).map(|value| unknown(1, Write(value + 1))).collect();
    events.push(event(2, 3, Read, Value(99)));
    assert_eq!(
        search(&Register, &events, Instant::now()),
        Linearizable::Undecided
    );
}

#[test]
fn failure_message_names_state_and_blocked_operation() {
    let Linearizable::No(text) =
        run_check(&[event(1, 2, Write(1), Done), event(3, 4, Read, Value(0))])
    else {
        panic!("expected the history to be rejected");
    };
    assert!(
        text.contains("in state 1") && text.contains("Read"),
        "{text}"
    );
}

/// Generates a random history of a correct register. Each client has one call in flight at a time,
/// and each call takes effect between its invocation and its response.
fn good(rng: &mut Rng, operations: usize, clients: usize, values: u8, unknowns: bool) -> Vec<E> {
    let mut events: Vec<E> = Vec::new();
    // Each client's in-flight event, and whether it has taken effect yet.
    let mut open: Vec<Option<(usize, bool)>> = vec![None; clients];
    let (mut state, mut now) = (0, 0);
    while events.len() < operations || open.iter().any(Option::is_some) {
        now += 1;
        let client = rng.below(clients);
        match open[client] {
            None if events.len() < operations => {
                open[client] = Some((events.len(), false));
                events.push(Event {
                    call: draw(rng, values),
                    response: None,
                    invoked: now,
                    returned: u64::MAX,
                });
            }
            None => {}
            Some((at, false)) => {
                // Sometimes the call is lost before it takes effect, leaving its outcome unknown.
                if unknowns && rng.once_in(40) {
                    open[client] = None;
                    continue;
                }
                let (next, response) = apply(state, events[at].call);
                state = next;
                events[at].response = Some(response);
                open[client] = Some((at, true));
            }
            Some((at, true)) => {
                events[at].returned = now;
                if unknowns && rng.once_in(40) {
                    events[at].response = None;
                }
                open[client] = None;
            }
        }
    }
    events
}

fn draw(rng: &mut Rng, values: u8) -> Call {
    let mut value = || u8::try_from(rng.below(usize::from(values))).unwrap_or(0);
    let (one, other) = (value(), value());
    match rng.below(4) {
        0 => Write(one),
        1 => Swap(one, other),
        _ => Read,
    }
}

#[test]
fn correct_histories_are_accepted() {
    for seed in 0..300 {
        let mut rng = Rng::new(seed);
        let clients = 1 + rng.below(8);
        let unknowns = rng.once_in(2);
        let events = good(&mut rng, 120, clients, 4, unknowns);
        assert_eq!(run_check(&events), Linearizable::Yes, "seed {seed}");
    }
}

#[test]
fn search_handles_ten_thousand_operations_from_eight_clients() {
    let mut rng = Rng::new(1);
    let mut events = good(&mut rng, 10_000, 8, 200, false);
    assert_eq!(run_check(&events), Linearizable::Yes);
    // Make the last read return a value that was never written.
    let read = events.iter().rposition(|event| event.call == Read).unwrap();
    events[read].response = Some(Value(250));
    assert!(matches!(run_check(&events), Linearizable::No(_)));
}

/// Whether a valid order exists. Tries every permutation, with every subset of the unknown
/// operations.
fn brute_force(events: &[E]) -> bool {
    fn extend(events: &[E], taken: u32, state: u8) -> bool {
        let left = |at: usize| taken & (1 << at) == 0;
        if (0..events.len()).all(|at| !left(at) || events[at].response.is_none()) {
            return true;
        }
        (0..events.len()).filter(|at| left(*at)).any(|at| {
            let overtakes = |other: usize| {
                left(other)
                    && events[other].response.is_some()
                    && events[other].returned < events[at].invoked
            };
            if (0..events.len()).any(overtakes) {
                return false;
            }
            let next = Register.step(&state, &events[at].call, events[at].response.as_ref());
            next.is_some_and(|next| extend(events, taken | (1 << at), next))
        })
    }
    extend(events, 0, 0)
}

/// Changes the response or a timestamp of one random event.
fn corrupt(rng: &mut Rng, events: &mut [E], values: u8) {
    let at = rng.below(events.len());
    let value = u8::try_from(rng.below(usize::from(values))).unwrap_or(0);
    let event = &mut events[at];
    match rng.below(4) {
        0 => {
            event.response = (event.call == Read)
                .then_some(Value(value))
                .or(event.response);
        }
        1 => {
            event.response = match event.response {
                Some(Done) if event.call != Write(value) => Some(Failed),
                Some(Failed) => Some(Done),
                other => other,
            }
        }
        2 => event.returned = event.invoked,
        _ => event.invoked = event.returned.min(1_000),
    }
}

#[test]
fn search_agrees_with_brute_force_on_short_histories() {
    let (mut yes, mut no) = (0, 0);
    for seed in 0..6_000 {
        let mut rng = Rng::new(seed);
        let (operations, clients) = (2 + rng.below(6), 1 + rng.below(4));
        let unknowns = rng.once_in(2);
        let mut events = good(&mut rng, operations, clients, 3, unknowns);
        for _ in 0..rng.below(4) {
            corrupt(&mut rng, &mut events, 3);
        }
        let expected = brute_force(&events);
        assert_eq!(accepts(&events), expected, "seed {seed}: {events:?}");
        if expected { yes += 1 } else { no += 1 }
    }
    assert!(
        yes > 500 && no > 500,
        "{yes} valid and {no} invalid histories"
    );
}

#[test]
fn stale_read_in_long_history_is_detected() {
    for seed in 0..200 {
        let mut rng = Rng::new(seed);
        // Write each value only once, so that reading an overwritten value is always a violation.
        let mut events = good(&mut rng, 200, 1, 2, false);
        for (at, event) in events.iter_mut().enumerate() {
            event.call = if at % 2 == 0 {
                Write(u8::try_from(at / 2 + 1).unwrap())
            } else {
                Read
            };
        }
        let mut state = 0;
        for event in &mut events {
            let (next, response) = apply(state, event.call);
            state = next;
            event.response = Some(response);
        }
        assert!(accepts(&events), "seed {seed}");
        let at = 3 + 2 * rng.below(98);
        // Make this read return the same value as the previous read.
        events[at].response = events[at - 2].response;
        assert!(!accepts(&events), "seed {seed}, read {at}");
    }
}
