//! One request and what its answer means, and the things that all clients share.

use std::collections::HashSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;

use dmq_api::problem::Problem;
use dmq_api::rest::PREFIX;
use dmq_testkit::checkers::operation::{Call, Clock, Freshness, Operation, Outcome, UNREACHABLE};
use serde_json::Value;

use super::meter::Meter;
use super::topics::Topics;
use super::{ClientOptions, NodeAddress};
use crate::local::{Answer, Rest, was_sent};

/// A connection that is not there by then will not come: nodes answer in microseconds.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);
/// One write in so many waits for the controller's database too.
const PROJECTED_ONCE_IN: u64 = 10;

/// What all clients share.
#[derive(Debug)]
pub(super) struct Scene {
    pub(super) options: ClientOptions,
    pub(super) clock: Clock,
    pub(super) meter: Meter,
    pub(super) topics: Mutex<Topics>,
    http: reqwest::Client,
    nodes: RwLock<Vec<NodeAddress>>,
    history: Mutex<History>,
    /// The next number that has not been used in this run.
    fresh: AtomicU64,
}

#[derive(Debug, Default)]
struct History {
    operations: Vec<Operation>,
    /// Every text once: most answers show what another one shows.
    texts: HashSet<Arc<str>>,
}

/// An attempt's outcome, and the controller if the answer named it.
#[derive(Debug)]
pub(super) struct Attempted {
    pub(super) outcome: Outcome,
    pub(super) controller: Option<u32>,
}

impl Scene {
    pub(super) fn new(nodes: Vec<NodeAddress>, options: ClientOptions) -> Self {
        let http = dmq_api::client::http_builder()
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(options.timeout)
            .build()
            .unwrap_or_default();
        let topics = Topics::new(&options.prefix);
        Self {
            options,
            clock: Clock::start(),
            meter: Meter::default(),
            topics: Mutex::new(topics),
            http,
            nodes: RwLock::new(nodes),
            history: Mutex::default(),
            fresh: AtomicU64::new(1_000),
        }
    }

    /// A number that no other call of this run carries.
    pub(super) fn fresh(&self) -> u64 {
        self.fresh.fetch_add(1, Ordering::Relaxed)
    }

    /// The addresses at present.
    pub(super) fn nodes(&self) -> Vec<NodeAddress> {
        self.nodes
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    pub(super) fn set_nodes(&self, nodes: Vec<NodeAddress>) {
        *self.nodes.write().unwrap_or_else(PoisonError::into_inner) = nodes;
    }

    pub(super) fn topics(&self) -> MutexGuard<'_, Topics> {
        self.topics.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn take_history(&self) -> Vec<Operation> {
        std::mem::take(
            &mut self
                .history
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .operations,
        )
    }

    /// Sends the call to a node, waits for the answer and notes both.
    pub(super) async fn attempt(
        &self,
        client: u32,
        node: &NodeAddress,
        call: &Call,
        key: Option<&Arc<str>>,
    ) -> Attempted {
        let invoked = self.clock.now();
        let projected = invoked.0.is_multiple_of(PROJECTED_ONCE_IN);
        let answer = self.send(node, call, key, projected).await;
        let attempted = Attempted::of(&answer);
        let returned = self.clock.now();
        self.note(Operation {
            client,
            node: node.id,
            call: call.clone(),
            key: key.cloned(),
            invoked,
            returned: Some(returned),
            outcome: attempted.outcome.clone(),
        });
        attempted
    }

    fn note(&self, mut operation: Operation) {
        let mut history = self.history.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(returned) = operation.returned {
            self.meter
                .note(returned, &operation.call, &operation.outcome);
        }
        if operation.is_unknown() {
            operation.returned = None;
        }
        match &mut operation.outcome {
            Outcome::Done { body: text, .. } | Outcome::Refused { detail: text, .. } => {
                *text = history.shared(text);
            }
            Outcome::Unknown | Outcome::Broken { .. } => {}
        }
        history.operations.push(operation);
    }

    async fn send(
        &self,
        node: &NodeAddress,
        call: &Call,
        key: Option<&Arc<str>>,
        projected: bool,
    ) -> anyhow::Result<Answer> {
        let (method, path, body) = call.request();
        let timeout = self.options.timeout.as_millis();
        let query = match call.freshness() {
            None if projected => format!("timeoutMs={timeout}"),
            None => format!("ack=applied&timeoutMs={timeout}"),
            Some(Freshness::Linearizable) => {
                format!("consistency=linearizable&timeoutMs={timeout}")
            }
            Some(Freshness::Local(0)) => String::new(),
            Some(Freshness::Local(min_index)) => {
                format!("minIndex={min_index}&timeoutMs={timeout}")
            }
        };
        let mark = if path.contains('?') { '&' } else { '?' };
        let path = format!("{PREFIX}{path}{mark}{query}");
        let headers = key.map(|key| ("idempotency-key", &**key));
        let body = body.as_ref().map(Value::to_string);
        let rest = self.rest(node);
        rest.send(method.parse()?, &path, body, headers.as_slice())
            .await
    }

    /// A client of a node that keeps its connections and does not wait for long.
    pub(super) fn rest(&self, node: &NodeAddress) -> Rest {
        Rest::with(self.http.clone(), node.url.clone())
    }
}

impl History {
    fn shared(&mut self, text: &Arc<str>) -> Arc<str> {
        if let Some(known) = self.texts.get(text) {
            return Arc::clone(known);
        }
        self.texts.insert(Arc::clone(text));
        Arc::clone(text)
    }
}

impl Attempted {
    fn of(answer: &anyhow::Result<Answer>) -> Self {
        match answer {
            Ok(answer) => Self {
                outcome: meaning(answer),
                controller: answer.controller(),
            },
            Err(error) => Self {
                outcome: if was_sent(error) {
                    Outcome::Unknown
                } else {
                    refused(UNREACHABLE, "", None)
                },
                controller: None,
            },
        }
    }
}

/// What an answer says, by the rules of the interface.
fn meaning(answer: &Answer) -> Outcome {
    let text = &answer.text;
    let at = answer.position();
    let broken = || Outcome::Broken {
        text: format!("{} {at:?} {text}", answer.status).into(),
    };
    if answer.is_success() {
        return at.map_or_else(broken, |(index, term)| Outcome::Done {
            index,
            term,
            body: text.as_str().into(),
        });
    }
    match answer.body::<Problem>() {
        Ok(problem) if problem.outcome_unknown => Outcome::Unknown,
        // Beyond the log, only what may pass by itself is refused: the calls are well-formed.
        Ok(problem) if at.is_some() || problem.retriable => {
            refused(&problem.code, &problem.detail, at)
        }
        _ => broken(),
    }
}

fn refused(code: &str, detail: &str, at: Option<(u64, u64)>) -> Outcome {
    Outcome::Refused {
        code: code.into(),
        detail: detail.into(),
        at,
    }
}

#[cfg(test)]
mod tests {
    use dmq_api::status::Code;

    use super::*;

    fn answer(status: u16, at: Option<(u64, u64)>, text: &str) -> Answer {
        let headers = at.map(|(index, term)| {
            [("x-metadata-index", index), ("x-metadata-term", term)]
                .map(|(name, value)| (name.to_owned(), value.to_string()))
        });
        Answer {
            status,
            headers: headers.into_iter().flatten().collect(),
            json: serde_json::from_str(text).unwrap_or_default(),
            text: text.to_owned(),
        }
    }

    fn problem(code: Code) -> String {
        serde_json::to_string(&Problem::new(code, "d")).unwrap()
    }

    #[test]
    fn a_success_without_an_index_and_a_defect_are_broken_answers() {
        let defect = problem(Code::Internal);
        for (status, text) in [(200, "{}"), (500, defect.as_str()), (502, "<html>")] {
            let outcome = meaning(&answer(status, None, text));
            assert!(matches!(outcome, Outcome::Broken { .. }), "{outcome:?}");
        }
    }

    #[test]
    fn refusals_say_where_they_were_decided() {
        let at = Some((7, 2));
        let exists = answer(409, at, &problem(Code::TopicAlreadyExists));
        assert_eq!(meaning(&exists), refused("TOPIC_ALREADY_EXISTS", "d", at));
        let unknown = answer(504, None, &problem(Code::OutcomeUnknown));
        assert_eq!(meaning(&unknown), Outcome::Unknown);
    }
}
