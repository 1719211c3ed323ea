//! Finds the controller, retries with the same idempotency key, and classifies responses.
//!
//! Unlike the `dmq-api` client, this one exposes every attempt, which the checkers need.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use dmq_api::problem::Problem;
use dmq_api::rest::{PREFIX, header};
use dmq_checkers::operation::{Moment, Outcome, UNREACHABLE};
use reqwest::Method;
use serde_json::Value;
use uuid::Uuid;

use super::meter::{Event, Meter};
use crate::rest::{HttpResponse, Rest};
use crate::wait::WAIT_TIMEOUT;

/// Initial backoff. It doubles after each failed attempt.
const BACKOFF_MIN: Duration = Duration::from_millis(5);
const BACKOFF_MAX_DEFAULT: Duration = Duration::from_millis(10);

/// A node, or a Kubernetes Service in front of nodes.
#[derive(Clone, Debug)]
pub(crate) struct Endpoint {
    /// The node ID, if known.
    pub(crate) id: Option<u32>,
    pub(crate) rest: Rest,
}

/// A request that can be sent to any node, any number of times.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) method: Method,
    /// Relative to `/api/v1/metadata`.
    pub(crate) path: String,
    pub(crate) body: Option<Value>,
    pub(crate) key: Option<Arc<str>>,
}

impl Request {
    /// A request that is safe to retry without an idempotency key.
    pub(crate) fn new(method: Method, path: impl Into<String>, body: Option<Value>) -> Self {
        let (path, key) = (path.into(), None);
        Self {
            method,
            path,
            body,
            key,
        }
    }

    /// Adds a new idempotency key, so that all attempts together take effect at most once.
    pub(crate) fn keyed(self) -> Self {
        let key = Some(Uuid::new_v4().to_string().into());
        Self { key, ..self }
    }
}

/// A single request to one node, and its result.
#[derive(Debug)]
pub(crate) struct Attempt {
    pub(crate) node: Option<u32>,
    pub(crate) invoked: Moment,
    pub(crate) returned: Moment,
    pub(crate) outcome: Outcome,
    response: anyhow::Result<HttpResponse>,
}

impl Attempt {
    /// Whether a retry could have a different result. A 409 or 422 is replayed for the same
    /// idempotency key, so it is final.
    fn is_retriable(&self) -> bool {
        match &self.response {
            Ok(reply) => reply.may_retry() && !matches!(reply.status, 409 | 422),
            Err(_) => true,
        }
    }
}

/// A client with at most one request in flight.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    nodes: Vec<Endpoint>,
    /// Selects the node to try while no controller is known.
    turn: usize,
    controller: Option<Endpoint>,
    backoff: Option<Duration>,
    backoff_max: Duration,
    deadline: Duration,
    meter: Arc<Meter>,
}

impl Client {
    /// Starts with the node at position `turn`, modulo the number of nodes.
    pub(crate) fn new(nodes: Vec<Endpoint>, turn: usize, meter: Arc<Meter>) -> Self {
        Self {
            nodes,
            turn,
            controller: None,
            backoff: None,
            backoff_max: BACKOFF_MAX_DEFAULT,
            // Longer than the timeout of one attempt, so that a hung attempt is retried.
            deadline: 2 * WAIT_TIMEOUT,
            meter,
        }
    }

    /// Sets the maximum backoff and the deadline after which [`Self::call`] stops retrying.
    pub(crate) fn with_limits(self, backoff_max: Duration, deadline: Duration) -> Self {
        Self {
            backoff_max,
            deadline,
            ..self
        }
    }

    /// Replaces the node list and starting position, keeping the known controller.
    pub(crate) fn set_nodes(&mut self, nodes: Vec<Endpoint>, turn: usize) {
        (self.nodes, self.turn) = (nodes, turn);
    }

    /// Retries until it gets a final response, which may be a rejection. Fails at the deadline.
    pub(crate) async fn call(&mut self, request: &Request) -> anyhow::Result<HttpResponse> {
        let started = Instant::now();
        let result = loop {
            let attempt = self.attempt(request).await;
            if !attempt.is_retriable() {
                break attempt.response;
            } else if started.elapsed() > self.deadline {
                let last = attempt.response.and_then(HttpResponse::success);
                break last.with_context(|| format!("gave up after {:?}", self.deadline));
            }
        };
        result.with_context(|| format!("{} {}", request.method, request.path))
    }

    /// Sends the request once, to the controller if one is known. Backs off first if the previous
    /// attempt failed.
    pub(crate) async fn attempt(&mut self, request: &Request) -> Attempt {
        if let Some(backoff) = self.backoff {
            tokio::time::sleep(backoff).await;
        }
        let in_turn = &self.nodes[self.turn % self.nodes.len()];
        let node = self.controller.as_ref().unwrap_or(in_turn).clone();
        let attempt = self.attempt_at(&node, request).await;
        let longer = self.backoff.map_or(BACKOFF_MIN, |last| last * 2);
        self.backoff = attempt
            .is_retriable()
            .then_some(longer.min(self.backoff_max));
        attempt
    }

    /// Sends the request once to the given node.
    pub(crate) async fn attempt_at(&mut self, node: &Endpoint, request: &Request) -> Attempt {
        let (method, path) = (request.method.clone(), format!("{PREFIX}{}", request.path));
        let body = request.body.as_ref().map(Value::to_string);
        let key = request
            .key
            .as_deref()
            .map(|key| (header::IDEMPOTENCY_KEY, key));
        let invoked = self.meter.now();
        let response = node.rest.send(method, &path, body, key.as_slice()).await;
        let attempt = Attempt {
            node: node.id,
            invoked,
            returned: self.meter.now(),
            outcome: response.as_ref().map_or_else(classify_error, classify),
            response,
        };
        self.meter.record_at(Event::Attempt, attempt.returned);
        if matches!(attempt.outcome, Outcome::Unknown | Outcome::Broken { .. }) {
            self.meter.record_at(Event::Unknown, attempt.returned);
        }
        if attempt.is_retriable() {
            let reply = attempt.response.as_ref().ok();
            self.controller = reply.and_then(|reply| self.redirect(node, reply));
            self.turn += usize::from(self.controller.is_none());
        }
        attempt
    }

    /// Returns the controller named in a `NOT_CONTROLLER` response.
    fn redirect(&self, from: &Endpoint, reply: &HttpResponse) -> Option<Endpoint> {
        let id = Some(reply.controller()?);
        let known = self.nodes.iter().find(|node| node.id == id).cloned();
        known.or_else(|| {
            let rest = from.rest.to(reply.json["leaderUrl"].as_str()?);
            Some(Endpoint { id, rest })
        })
    }
}

/// Classifies a response according to the REST API contract.
fn classify(reply: &HttpResponse) -> Outcome {
    let text = &reply.text;
    let at = reply.position();
    let broken = || Outcome::Broken {
        text: format!("{} {at:?} {text}", reply.status).into(),
    };
    if reply.is_success() {
        return at.map_or_else(broken, |(index, term)| Outcome::Done {
            index,
            term,
            body: text.as_str().into(),
        });
    }
    match reply.body::<Problem>() {
        Ok(problem) if problem.outcome_unknown => Outcome::Unknown,
        // Our requests are well-formed, so a permanent rejection must come from the state machine.
        Ok(problem) if at.is_some() || problem.retriable => {
            rejected(&problem.code, &problem.detail, at)
        }
        _ => broken(),
    }
}

/// Classifies a transport error. The request may have been delivered unless connecting failed.
fn classify_error(error: &anyhow::Error) -> Outcome {
    match error.downcast_ref::<reqwest::Error>() {
        Some(error) if error.is_connect() => rejected(UNREACHABLE, "", None),
        _ => Outcome::Unknown,
    }
}

fn rejected(code: &str, detail: &str, at: Option<(u64, u64)>) -> Outcome {
    Outcome::Rejected {
        code: code.into(),
        detail: detail.into(),
        at,
    }
}

#[cfg(test)]
mod tests {
    use dmq_api::status::Code;

    use super::*;

    fn reply(status: u16, at: Option<(u64, u64)>, text: &str) -> HttpResponse {
        let headers = at.map(|(index, term)| {
            [("x-metadata-index", index), ("x-metadata-term", term)]
                .map(|(name, value)| (name.to_owned(), value.to_string()))
        });
        HttpResponse {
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
    fn missing_index_and_server_errors_count_as_failures() {
        let defect = problem(Code::Internal);
        for (status, text) in [(200, "{}"), (500, defect.as_str()), (502, "<html>")] {
            let outcome = classify(&reply(status, None, text));
            assert!(matches!(outcome, Outcome::Broken { .. }), "{outcome:?}");
        }
    }

    #[test]
    fn rejection_carries_its_log_position() {
        let at = Some((7, 2));
        let exists = reply(409, at, &problem(Code::TopicAlreadyExists));
        assert_eq!(classify(&exists), rejected("TOPIC_ALREADY_EXISTS", "d", at));
        let unknown = reply(504, None, &problem(Code::OutcomeUnknown));
        assert_eq!(classify(&unknown), Outcome::Unknown);
    }
}
