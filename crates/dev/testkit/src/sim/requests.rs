//! Sends client requests to the drivers and checks the responses.

use std::collections::BTreeMap;
use std::sync::mpsc;

use dmq_ids::Rng;
use dmq_metadata::RejectionCode;
use dmq_raft::LogIndex;
use dmq_replica::{DriverInput, Heartbeat, Proposal, ReadRequest, RequestError};

use super::client::{BROKERS, Call, Client, Next, Task};
use super::history::Violation;
use super::params::{MS, Pace, Params, SECOND};
use super::responses::{ClientResponse, RoutedResponse, Ticket};
use super::world::{Event, World};

/// The response deadline for a controller that keeps its majority. It is long because one follower
/// may have a full disk while the other is down.
const LEADER_RESPONSE_DEADLINE: u64 = 15 * SECOND;
/// The response deadline for a member that is not, or no longer, the leader: 1.5 s for an orphaned
/// write to be resolved, 1 s for the database, and slack for queueing and clock drift.
const RESPONSE_DEADLINE: u64 = 3_500 * MS;
/// Added to the deadlines in quiet runs, where an election takes up to 2 s instead of 1 s.
const QUIET_EXTRA: u64 = 2 * SECOND;
/// The deadline for reads on a non-leader: 1 s to reach a majority, 5 s to catch up to the read
/// index, and slack for clock drift. A removed member may be given an index that it never reaches.
const READ_DEADLINE: u64 = 6_500 * MS;

/// The clients and their in-flight requests.
#[derive(Debug)]
pub(super) struct Requests {
    pub(super) clients: Vec<Client>,
    /// Requests that are waiting for a response.
    pub(super) open: BTreeMap<Ticket, Call>,
    /// Responses that have not yet been delivered to their callers.
    pub(super) responses: (mpsc::Sender<RoutedResponse>, mpsc::Receiver<RoutedResponse>),
    /// Whether clients have stopped starting new tasks.
    pub(super) quiet: bool,
    /// Whether each node was a member at the last check.
    pub(super) member_flags: Vec<bool>,
    last_ticket: u64,
}

impl Requests {
    pub(super) fn new(params: &Params, rng: &mut Rng) -> Self {
        let brokers = if params.sick_brokers { 0 } else { BROKERS };
        let numbers = 0..params.clients + brokers;
        Self {
            clients: numbers
                .map(|number| Client::new(number, params, rng.split()))
                .collect(),
            open: BTreeMap::new(),
            responses: mpsc::channel(),
            quiet: false,
            member_flags: Vec::new(),
            last_ticket: 1,
        }
    }

    /// Returns an unused ticket.
    fn ticket(&mut self) -> Ticket {
        self.last_ticket += 1;
        Ticket(self.last_ticket)
    }
}

impl World {
    /// Makes a client start a new task or retry its current one.
    pub(super) fn client_acts(&mut self, number: usize, turn: u32) {
        if self.requests.clients[number].turn != turn {
            return;
        }
        if self.requests.clients[number].task.is_none() {
            if self.requests.quiet {
                return;
            }
            let any = self.rng.below(self.nodes.len());
            let view = self.nodes[any]
                .process
                .as_ref()
                .map(|process| &process.view);
            let task = self.requests.clients[number].choose(view);
            self.requests.clients[number].task = Some(task);
        }
        let target = self.requests.clients[number].target(self.nodes.len());
        // Clients rarely contact non-members, and never after the fault phase, when every request
        // must succeed.
        let outsider = self.requests.member_flags.get(target) == Some(&false);
        let avoided = outsider && (!self.plan.chaos || self.rng.chance(900));
        if avoided || self.nodes[target].process.is_none() {
            self.requests.clients[number].leader = None;
            return self.client_after(number, 20 * MS);
        }
        self.ask(number, target);
    }

    /// Schedules a client's next action, cancelling any that is already scheduled.
    pub(super) fn client_after(&mut self, number: usize, delay: u64) {
        self.requests.clients[number].turn += 1;
        let turn = self.requests.clients[number].turn;
        self.after(delay, Event::Client(number, turn));
    }

    /// Shortens all clients' think times and wakes the clients that are not waiting for a response.
    pub(super) fn speed_up_clients(&mut self) {
        let waiting: Vec<_> = self
            .requests
            .open
            .values()
            .map(|call| call.client)
            .collect();
        for number in 0..self.requests.clients.len() {
            self.requests.clients[number].speed_up();
            if !waiting.contains(&number) {
                let delay = self.rng.between(MS, 60 * MS);
                self.client_after(number, delay);
            }
        }
    }

    fn ask(&mut self, number: usize, target: usize) {
        let ticket = self.requests.ticket();
        let observed = self.history.observed();
        let client = &mut self.requests.clients[number];
        let Some(task) = client.task.clone() else {
            return;
        };
        let mut attempt = None;
        let input = match &task {
            Task::Write { key, command, ack } => {
                let envelope = client.envelope(key, command);
                attempt = Some(envelope.request_id);
                // The client's number stands in for the image, so that some commands overtake.
                let (ack, weight) = (*ack, number % 3);
                let reply = self.reply_to_client(ticket, ClientResponse::Committed);
                DriverInput::Propose(
                    Proposal {
                        envelope,
                        ack,
                        weight,
                    },
                    reply,
                )
            }
            Task::Read => self.read(ticket, true, None),
            Task::ReadOwn => self.read(ticket, false, Some(observed)),
            Task::Heartbeat(broker) => {
                let heartbeat = Heartbeat {
                    broker_id: *broker,
                    epoch: client.registered,
                    metadata_index: None,
                    want_fence: false,
                    want_shut_down: false,
                    awaits_replica: false,
                };
                let reply = self.reply_to_client(ticket, ClientResponse::Heartbeat);
                DriverInput::Heartbeat(heartbeat, reply)
            }
        };
        let pid = self.nodes[target].pid;
        let sent_at = self.time.now;
        let call = Call {
            client: number,
            node: target,
            attempt,
            observed,
            sent_at,
        };
        self.requests.open.insert(ticket, call);
        self.queue_driver(target, pid, input);
    }

    /// Checks a driver's response and passes it to the client.
    pub(super) fn on_client_response(
        &mut self,
        node: usize,
        ticket: Ticket,
        answer: &Result<ClientResponse, RequestError>,
    ) -> Result<(), Violation> {
        self.count(answer.as_ref().err());
        let Some(call) = self.requests.open.remove(&ticket) else {
            return Err(format!(
                "node {node} responded to {ticket:?} twice: {answer:?}"
            ));
        };
        if !self.nodes[node].corrupted {
            self.check_response(node, &call, answer)?;
        }
        let process = self.nodes[node].process.as_ref();
        let is_any_held = process.is_some_and(|process| process.hold.was_active());
        let next = self.requests.clients[call.client].react(answer, is_any_held);
        match next {
            Next::Done => self.task_done(call.client, node),
            Next::RetryFailed => {
                if let Some(attempt) = call.attempt {
                    self.history.reported_failed(attempt)?;
                }
                self.retry(call.client);
            }
            Next::RetryUnknown => {
                self.faults.unknown += 1;
                self.retry(call.client);
            }
            Next::Unexpected => {
                return Err(format!("node {node} responded to {call:?} with {answer:?}"));
            }
        }
        Ok(())
    }

    pub(super) fn count(&mut self, error: Option<&RequestError>) {
        match error {
            Some(RequestError::LeaderChanged) => self.faults.replaced += 1,
            Some(RequestError::BrokersHeld) => self.faults.rejected_for_hold += 1,
            Some(RequestError::NoSpace) => self.faults.refused_for_space += 1,
            _ => {}
        }
    }

    fn check_response(
        &mut self,
        node: usize,
        call: &Call,
        answer: &Result<ClientResponse, RequestError>,
    ) -> Result<(), Violation> {
        match (answer, call.attempt) {
            (Ok(ClientResponse::Committed(write)), Some(attempt)) => {
                self.history.acknowledged(attempt, write)?;
                match &write.outcome {
                    Err(rejection) if rejection.code == RejectionCode::TopicAlreadyExists => Err(
                        format!("a retried create was not deduplicated: {rejection}"),
                    ),
                    _ => Ok(()),
                }
            }
            (Ok(ClientResponse::Read(index)), None) => {
                let Some(process) = &self.nodes[node].process else {
                    return Ok(());
                };
                self.faults.reads += 1;
                self.history.read(call.observed, *index, &process.view)
            }
            (Ok(ClientResponse::Heartbeat(_)), None) | (Err(_), _) => Ok(()),
            (other, _) => Err(format!("node {node} responded to {call:?} with {other:?}")),
        }
    }

    fn task_done(&mut self, number: usize, node: usize) {
        let client = &mut self.requests.clients[number];
        client.done += 1;
        if !matches!(client.task, Some(Task::Read | Task::ReadOwn)) {
            client.leader = Some(node);
        }
        client.task = None;
        let pause = client.pause();
        self.client_after(number, pause);
    }

    fn retry(&mut self, number: usize) {
        let pause = self.rng.between(5, 80) * MS;
        self.client_after(number, pause);
    }

    /// Breaks the connections to a process that has exited. Its clients retry without knowing the
    /// outcome.
    pub(super) fn connections_break(&mut self, node: usize) {
        self.admin.connection_breaks(node);
        let broken: Vec<_> = self
            .requests
            .open
            .extract_if(.., |_, call| call.node == node)
            .collect();
        for (_, call) in broken {
            self.requests.clients[call.client].leader = None;
            self.retry(call.client);
        }
    }

    /// Checks that no request to a running process has missed its deadline.
    pub(super) fn check_deadlines(&mut self) -> Result<(), Violation> {
        let now = self.time.now;
        for node in &mut self.nodes {
            if node.leads() {
                node.led_at = now;
            }
        }
        let late = self
            .requests
            .open
            .iter()
            .find(|(_, call)| self.is_late(call));
        match late {
            Some((ticket, call)) => Err(format!("{ticket:?} got no response in time: {call:?}")),
            None => Ok(()),
        }
    }
}

impl World {
    fn read(&self, ticket: Ticket, linearizable: bool, min_index: Option<LogIndex>) -> DriverInput {
        let request = ReadRequest {
            linearizable,
            min_index,
            wait: None,
        };
        DriverInput::Read(request, self.reply_to_client(ticket, ClientResponse::Read))
    }

    fn is_late(&self, call: &Call) -> bool {
        let node = &self.nodes[call.node];
        let from = call.sent_at.max(node.slow_until);
        let within = if call.attempt.is_some() {
            RESPONSE_DEADLINE
        } else {
            READ_DEADLINE
        };
        let within = match self.params.pace {
            Pace::Busy => within,
            Pace::Quiet => within + QUIET_EXTRA,
        };
        self.time.now > from + LEADER_RESPONSE_DEADLINE
            || self.time.now > from.max(node.led_at) + within
    }
}
