//! A single-threaded test runtime for complete members on simulated disks. It delivers messages
//! until every member is idle.
#![allow(unreachable_pub, reason = "shared by tests")]

mod command;
mod network;
mod node;
mod pending;

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::path::Path;
use std::time::Duration;

use dmq_log::{DataDir, LogOptions};
use dmq_metadata::{Command, FeatureLevel};
use dmq_raft::{Config, DirectoryId, LogIndex, MemberId, MembershipChange, Role};
use dmq_replica::{
    Ack, CommittedWrite, DriverInput, DriverOutput, FeedInput, InitializeRequest, LogInput, Member,
    Membership, MembershipRequest, PinError, Proposal, Reply, Response, Settings, Status,
    TransferOutcome, TransferRequest, write_snapshot,
};

pub use command::{envelope, heartbeat, register};
pub use node::Node;
pub use pending::PendingResponse;

pub struct Runtime {
    pub nodes: Vec<Node>,
    pub cut: BTreeSet<(usize, usize)>,
    /// Outstanding pin requests: the requesting node, the voter and the response.
    pin_calls: Vec<(usize, MemberId, PendingResponse<()>)>,
    pub settings: fn(&mut Settings),
}

impl Runtime {
    /// Formats and starts the nodes without initialising the quorum.
    pub fn new(count: u32, settings: fn(&mut Settings)) -> Self {
        let nodes = (1..=count).map(Node::format).collect();
        let mut runtime = Self {
            nodes,
            cut: BTreeSet::new(),
            pin_calls: Vec::new(),
            settings,
        };
        (0..runtime.nodes.len()).for_each(|node| runtime.start(node));
        runtime
    }

    /// Starts an initialised quorum at the highest feature level, with node 0 as the controller.
    pub fn initialized(count: u32, settings: fn(&mut Settings)) -> Self {
        let mut runtime = Self::new(count, settings);
        let request = runtime.initialize_request();
        let asked = runtime.initialize(0, request);
        runtime.until("the initial feature level is set", |runtime| {
            runtime.status(0).role == Role::Leader
                && runtime.status(0).feature_level == FeatureLevel::MAX
        });
        assert!(asked.is_done());
        runtime
    }

    /// Formats and starts another node, which is not a member yet.
    pub fn add(&mut self) -> usize {
        let number = u32::try_from(self.nodes.len() + 1).unwrap();
        self.nodes.push(Node::format(number));
        let node = self.nodes.len() - 1;
        self.start(node);
        node
    }

    /// Replaces the node's disk and restarts it empty, with a new directory id.
    pub fn wipe(&mut self, node: usize) {
        let lost = self.nodes[node].identity.directory;
        let number = u32::try_from(node + 1).unwrap();
        self.nodes[node] = Node::format_as(number, DirectoryId::from_u128(lost.as_u128() + 1));
        self.start(node);
    }

    pub fn member(&self, node: usize) -> MemberId {
        self.nodes[node].identity.member()
    }

    pub fn change(
        &mut self,
        node: usize,
        change: MembershipChange,
        expected: LogIndex,
    ) -> PendingResponse<Membership> {
        let request = MembershipRequest {
            change,
            expected,
            actor: None,
        };
        self.submit(node, |reply| DriverInput::ChangeMembership(request, reply))
    }

    pub fn start(&mut self, node: usize) {
        let this = &mut self.nodes[node];
        let dir = DataDir::open(&this.disk, Path::new("/node")).unwrap();
        let raft = Config {
            election_ticks: 20,
            heartbeat_ticks: 5,
            check_quorum_ticks: 30,
            transfer_ticks: 20,
            ..Config::new(this.identity.member(), node as u64 + 1)
        };
        let mut settings = Settings::new(Duration::from_millis(10), raft);
        // Disable pacing so that `settle` finishes all work without a tick. The pacing tests enable
        // it again.
        settings.second_group_commands = 1;
        settings.full_group_commands = 1;
        settings.follower_apply_ticks = 0;
        (self.settings)(&mut settings);
        this.member = Some(Member::open(&dir, settings, LogOptions::default()).unwrap());
        this.dir = Some(dir);
        self.settle();
    }

    /// Simulates `kill -9`.
    pub fn kill(&mut self, node: usize) {
        let this = &mut self.nodes[node];
        (this.member, this.dir) = (None, None);
        this.inbox.clear();
        this.log.clear();
        this.disk.kill();
    }

    pub fn initialize_request(&self) -> InitializeRequest {
        InitializeRequest {
            cluster_id: "dmq".into(),
            incarnation: self.nodes[0].identity.incarnation,
            voters: self
                .nodes
                .iter()
                .map(|node| node.identity.member())
                .collect(),
        }
    }

    pub fn initialize(&mut self, node: usize, request: InitializeRequest) -> PendingResponse<()> {
        self.submit(node, |reply| DriverInput::Initialize(request, reply))
    }

    pub fn transfer(
        &mut self,
        node: usize,
        request: TransferRequest,
    ) -> PendingResponse<TransferOutcome> {
        self.submit(node, |reply| DriverInput::Transfer(request, reply))
    }

    pub fn submit<T: Debug + Send + Sync + 'static>(
        &mut self,
        node: usize,
        input: impl FnOnce(Reply<T>) -> DriverInput,
    ) -> PendingResponse<T> {
        let (asked, reply) = PendingResponse::new();
        self.send_input(node, input(reply));
        asked
    }

    /// Submits several requests in a single turn.
    pub fn submit_together<T: Debug + Send + Sync + 'static>(
        &mut self,
        node: usize,
        inputs: impl IntoIterator<Item = impl FnOnce(Reply<T>) -> DriverInput>,
    ) -> Vec<PendingResponse<T>> {
        let mut all = Vec::new();
        for input in inputs {
            let (asked, reply) = PendingResponse::new();
            self.nodes[node].inbox.push_back(input(reply));
            all.push(asked);
        }
        self.settle();
        all
    }

    pub fn send_input(&mut self, node: usize, input: DriverInput) {
        self.nodes[node].inbox.push_back(input);
        self.settle();
    }

    /// Registers a broker, as an example of a simple write.
    pub fn write(&mut self, node: usize, broker: u32, ack: Ack) -> PendingResponse<CommittedWrite> {
        self.propose(node, register(broker, "localhost"), ack)
    }

    pub fn propose(
        &mut self,
        node: usize,
        command: Command,
        ack: Ack,
    ) -> PendingResponse<CommittedWrite> {
        let envelope = envelope(command);
        let proposal = Proposal {
            envelope,
            ack,
            weight: 1,
        };
        self.submit(node, |reply| DriverInput::Propose(proposal, reply))
    }

    pub fn status(&self, node: usize) -> Status {
        self.nodes[node].member.as_ref().unwrap().driver.status()
    }

    pub fn tick(&mut self) {
        for node in &mut self.nodes {
            if node.member.is_some() {
                node.inbox.push_back(DriverInput::Tick);
                node.log.push(LogInput::Tick);
            }
        }
        self.settle();
    }

    /// Ticks until the condition holds.
    pub fn until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        for _ in 0..5_000 {
            if holds(self) {
                return;
            }
            self.tick();
        }
        panic!("timed out waiting for: {what}");
    }

    pub fn wait_for_response<T: Debug + Send + Sync + 'static>(
        &mut self,
        asked: &PendingResponse<T>,
    ) {
        self.until("a response", |_| asked.has_response());
    }

    pub fn leader(&self) -> Option<usize> {
        (0..self.nodes.len()).find(|node| {
            self.nodes[*node].member.is_some() && self.status(*node).role == Role::Leader
        })
    }

    pub fn isolate(&mut self, node: usize) {
        for other in (0..self.nodes.len()).filter(|other| *other != node) {
            self.cut.extend([(node, other), (other, node)]);
        }
    }

    /// Delivers messages until every member is idle.
    pub fn settle(&mut self) {
        while (0..self.nodes.len()).any(|node| self.turn(node)) {}
    }

    fn turn(&mut self, node: usize) -> bool {
        let this = &mut self.nodes[node];
        let Some(member) = &mut this.member else {
            return false;
        };
        let mut busy = !this.inbox.is_empty();
        let output = member.driver.turn(&mut this.inbox.drain(..));
        busy |= !output.send.is_empty();
        self.carry_out(node, output);
        busy |= !self.nodes[node].inbox.is_empty();
        busy | self.run_log(node) | self.run_applier(node)
    }

    fn run_log(&mut self, node: usize) -> bool {
        let this = &mut self.nodes[node];
        let Some(member) = this.member.as_mut().filter(|_| !this.log_held) else {
            return false;
        };
        let inputs = std::mem::take(&mut this.log);
        let busy = !inputs.is_empty();
        let outputs = member.writer.run(inputs);
        this.inbox.extend(outputs.into_iter().map(DriverInput::Log));
        busy
    }

    fn run_applier(&mut self, node: usize) -> bool {
        let this = &mut self.nodes[node];
        let Some(member) = this.member.as_mut().filter(|_| !this.applier_held) else {
            return false;
        };
        let Some(output) = member.applier.work() else {
            return false;
        };
        if let Some(last) = output.commit_hint {
            member.commit_hint.write(last);
        }
        if let Some(view) = output.view {
            member.view = view;
        }
        this.feed.extend(output.feed);
        this.inbox.extend(output.driver);
        true
    }

    fn carry_out(&mut self, node: usize, output: DriverOutput) {
        let this = &mut self.nodes[node];
        let Some(member) = &mut this.member else {
            return;
        };
        this.statuses_published += u32::from(output.status);
        this.log.extend(output.log);
        this.feed.extend(output.durable.map(FeedInput::Durable));
        for input in output.applier {
            member.applier.push(input);
        }
        if let Some(held) = output.write_snapshot {
            let written = write_snapshot(&member.snapshots, &this.identity, &held);
            let result = written.map_err(|error| error.to_string());
            let last = held.last;
            this.inbox
                .push_back(DriverInput::SnapshotWritten { last, result });
        }
        for digest in output.pins {
            let stored = this.dir.as_ref().unwrap().pin(digest);
            let result = stored.map_err(PinError::from);
            this.inbox
                .push_back(DriverInput::PinStored { digest, result });
        }
        if let Some(reason) = output.superseded {
            let dir = this.dir.as_ref().unwrap();
            dir.mark_superseded(&reason).unwrap();
        }
        this.alarms.extend(output.alarms);
        for (to, message) in output.send {
            self.send(node, to, message);
        }
        for message in output.send_snapshots {
            self.send_snapshot(node, message);
        }
        for (to, digest) in output.request_pins {
            self.request_pin(node, to, digest);
        }
        output.responses.into_iter().for_each(Response::deliver);
        self.return_pins();
        if let Some(reason) = output.exit {
            self.nodes[node].exit = Some(reason);
            self.kill(node);
        }
    }
}
