//! Runs a process's components. Each one handles some or all of its queue after a random delay.

use dmq_raft::{LogIndex, MemberId, Message, Role};
use dmq_replica::{
    ApplierInput, ApplierOutput, ApplierStop, DriverInput, DriverOutput, ExitReason, FeedInput,
    LogInput, LogOutput, PeerMessage, PinError, RequestError, Response, fill, write_snapshot,
};

use super::history::Violation;
use super::messages::Delivery;
use super::node::{Part, Process};
use super::params::MS;
use super::responses::RoutedResponse;
use super::trace;
use super::world::{Event, World};

impl World {
    /// Schedules a component to run, unless it is already scheduled.
    pub(super) fn wake(&mut self, node: usize, part: Part) {
        let delay = self.delay_of(node, part);
        let pid = self.nodes[node].pid;
        let Some(process) = &mut self.nodes[node].process else {
            return;
        };
        if process.woken.insert(part) {
            self.after(delay, Event::Work(node, pid, part));
        }
    }

    /// Returns a random scheduling delay for a component, in microseconds.
    fn delay_of(&mut self, node: usize, part: Part) -> u64 {
        let slow = self.nodes[node].slow_disk_until > self.time.now;
        let longest = match part {
            Part::Driver => self.params.turn_max,
            Part::Log if slow => self.nodes[node].slow_write,
            Part::Log => self.params.disk_max,
            Part::Applier => 2_000,
            Part::Feed => 1_000,
            Part::Store => 8_000,
            Part::Snapshot => 200_000,
        };
        self.nodes[node].rng.between(5, longest)
    }

    /// Runs one turn of a component.
    pub(super) fn work(&mut self, node: usize, pid: u32, part: Part) -> Result<(), Violation> {
        if self.nodes[node].pid != pid {
            return Ok(());
        }
        let Some(process) = &mut self.nodes[node].process else {
            return Ok(());
        };
        process.woken.remove(&part);
        match part {
            Part::Driver => self.drive(node),
            Part::Log => {
                self.write_log(node);
                Ok(())
            }
            Part::Applier => self.apply(node),
            Part::Feed => {
                self.feed(node);
                Ok(())
            }
            Part::Store => self.store(node),
            Part::Snapshot => {
                self.snapshot(node);
                Ok(())
            }
        }
    }

    /// Picks how many queued inputs to process. In strained runs a component takes all of them, as
    /// a real one does after a long wait.
    fn batch_size(&mut self, node: usize, waiting: usize) -> usize {
        let rng = &mut self.nodes[node].rng;
        if self.params.starved || rng.chance(500) {
            waiting
        } else {
            rng.below(waiting + 1)
        }
    }

    fn process(&mut self, node: usize) -> Option<&mut Process> {
        self.nodes[node].process.as_mut()
    }

    fn drive(&mut self, node: usize) -> Result<(), Violation> {
        let waiting = self.process(node).map_or(0, |it| it.driver_inbox.len());
        let count = self.batch_size(node, waiting).max(1).min(waiting);
        let Some(process) = self.process(node) else {
            return Ok(());
        };
        let inputs: Vec<_> = process.driver_inbox.drain(..count).collect();
        process.hold.before_turn(&process.driver, &inputs);
        process.crashes.before_turn(&inputs);
        let output = process.driver.turn(&mut inputs.into_iter());
        process.hold.check_turn(&process.driver, &output)?;
        let (pacing, early) = (process.driver.pacing(), process.crashes.check(&output)?);
        self.faults.fenced_early += early;
        self.faults.observe_pacing(pacing);
        if count < waiting {
            self.wake(node, Part::Driver);
        }
        self.execute(node, output)
    }

    /// Processes the fields of a `DriverOutput` in declaration order.
    fn execute(&mut self, node: usize, output: DriverOutput) -> Result<(), Violation> {
        self.trace(node, || trace::summary(&output));
        for input in output.log {
            if let LogInput::Persist(persist) = &input {
                self.history.appended(&persist.entries);
                self.record_configurations(&persist.entries);
            }
            self.queue_log(node, input);
        }
        if let Some(index) = output.durable {
            self.queue_feed(node, FeedInput::Durable(index));
        }
        for (to, message) in output.send {
            self.send_to_peer(node, to, message);
        }
        for message in output.send_snapshots {
            self.start_transfer(node, message);
        }
        for mut input in output.applier {
            match &mut input {
                ApplierInput::Apply(committed) => self.corrupt_entries(node, committed),
                ApplierInput::Install(_) => self.faults.installs += 1,
                ApplierInput::Readable | ApplierInput::HoldImage => {}
            }
            self.queue_applier(node, input);
        }
        if let Some(image) = output.write_snapshot {
            if let Some(process) = self.process(node) {
                process.snapshot_jobs.push_back(image);
            }
            self.wake(node, Part::Snapshot);
        }
        for digest in output.pins {
            self.pin(node, digest);
        }
        for (to, digest) in output.request_pins {
            if let Some(to) = self.position(to) {
                self.send(node, to, &Delivery::Pin { from: node, digest });
            }
        }
        for alarm in output.alarms {
            self.alarmed(node, &alarm)?;
        }
        if let Some(event) = output.event.filter(|event| event.role == Role::Leader) {
            self.record_leader(node);
            self.history.leads(node, event.term)?;
        }
        output.responses.into_iter().for_each(Response::deliver);
        let responses: Vec<_> = self.requests.responses.1.try_iter().collect();
        for routed in responses {
            self.routed(node, routed)?;
        }
        output.exit.map_or(Ok(()), |it| self.exited(node, &it))
    }

    fn send_to_peer(&mut self, node: usize, to: MemberId, message: PeerMessage) {
        match message {
            PeerMessage::Raft(message) => self.send_message(node, message),
            PeerMessage::Fill { message, range } => {
                let pid = self.nodes[node].pid;
                let delay = self.nodes[node].rng.between(10, 20 * MS);
                self.after(delay, Event::Fill(node, pid, message, range));
            }
            PeerMessage::Report(report) => {
                if let Some(to) = self.position(to) {
                    self.send(node, to, &Delivery::Report(report));
                }
            }
        }
    }

    fn send_message(&mut self, node: usize, message: Message) {
        if let Some(to) = self.position(message.to) {
            let open = self.network.is_open(node, to);
            let peer = message.to;
            self.send(node, to, &Delivery::Raft(message));
            if !open && self.rng.chance(20) {
                let pid = self.nodes[node].pid;
                self.queue_driver(node, pid, DriverInput::Unreachable(peer));
            }
        }
    }

    pub(super) fn fill(
        &mut self,
        node: usize,
        pid: u32,
        message: Message,
        range: &std::ops::RangeInclusive<LogIndex>,
    ) {
        if self.nodes[node].pid != pid {
            return;
        }
        let Some(process) = self.process(node) else {
            return;
        };
        let peer = message.to;
        match fill(&process.reader, message, range) {
            Some(message) => {
                self.faults.fills += 1;
                self.send_message(node, message);
            }
            None => self.queue_driver(node, pid, DriverInput::Unreachable(peer)),
        }
    }

    fn queue_log(&mut self, node: usize, input: LogInput) {
        if let Some(process) = self.process(node) {
            process.log_inbox.push_back(input);
            process.log_idle = 0;
        }
        self.wake(node, Part::Log);
    }

    fn queue_applier(&mut self, node: usize, input: ApplierInput) {
        if let Some(process) = self.process(node) {
            process.applier.push(input);
        }
        self.wake(node, Part::Applier);
    }

    pub(super) fn queue_feed(&mut self, node: usize, input: FeedInput) {
        if let Some(process) = self.process(node) {
            process.feed_inbox.push_back(input);
        }
        self.wake(node, Part::Feed);
    }

    fn write_log(&mut self, node: usize) {
        let waiting = self
            .process(node)
            .map_or(0, |process| process.log_inbox.len());
        let count = self.batch_size(node, waiting).max(1).min(waiting);
        let Some(process) = self.process(node) else {
            return;
        };
        let inputs: Vec<_> = process.log_inbox.drain(..count).collect();
        let outputs = process.writer.run(inputs);
        for output in &outputs {
            process.log_idle = 0;
            if let LogOutput::NoSpace(starved) = output {
                process.log_starved = *starved;
            }
        }
        self.trace(node, || format!("log {outputs:?}"));
        if count < waiting {
            self.wake(node, Part::Log);
        }
        let pid = self.nodes[node].pid;
        for output in outputs {
            self.queue_driver(node, pid, DriverInput::Log(output));
        }
    }

    fn apply(&mut self, node: usize) -> Result<(), Violation> {
        let Some(process) = self.process(node) else {
            return Ok(());
        };
        let Some(ApplierOutput {
            commit_hint,
            view,
            feed,
            driver,
            ..
        }) = process.applier.work()
        else {
            return Ok(());
        };
        if let Some(last) = commit_hint {
            process.commit_hint.write(last);
        }
        if let Some(view) = view {
            process.view = view;
        }
        self.check_applied(node, feed.as_ref(), &driver)?;
        if let Some(input) = feed {
            self.feed_kafka(node, &input)?;
            self.queue_feed(node, input);
        }
        let pid = self.nodes[node].pid;
        for input in driver {
            self.queue_driver(node, pid, input);
        }
        self.wake(node, Part::Applier);
        Ok(())
    }

    fn check_applied(
        &mut self,
        node: usize,
        feed: Option<&FeedInput>,
        driver: &[DriverInput],
    ) -> Result<(), Violation> {
        if self.nodes[node].corrupted {
            return Ok(());
        }
        for input in driver {
            match (input, feed) {
                (DriverInput::Applied(batch), Some(FeedInput::Changes { sets, .. })) => {
                    self.history.applied(node, sets, &batch.entries)?;
                }
                (DriverInput::Installed(installed), _) => {
                    self.history.installed(node, &installed.view)?;
                }
                (DriverInput::ApplierStopped(ApplierStop::UnknownEntry(reason)), _) => {
                    return Err(format!("node {node}'s applier stopped: {reason}"));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn snapshot(&mut self, node: usize) {
        let pid = self.nodes[node].pid;
        let Some(process) = self.process(node) else {
            return;
        };
        let Some(held) = process.snapshot_jobs.pop_front() else {
            return;
        };
        let written = write_snapshot(&process.snapshots, process.dir.identity(), &held);
        self.faults.snapshots += u64::from(written.is_ok());
        let result = written.map_err(|error| error.to_string());
        self.queue_driver(
            node,
            pid,
            DriverInput::SnapshotWritten {
                last: held.last,
                result,
            },
        );
    }

    fn pin(&mut self, node: usize, digest: dmq_replica::PinDigest) {
        let pid = self.nodes[node].pid;
        let Some(process) = self.process(node) else {
            return;
        };
        let stored = process.dir.pin(digest);
        let result = stored.map_err(PinError::from);
        self.queue_driver(node, pid, DriverInput::PinStored { digest, result });
    }

    fn routed(&mut self, node: usize, routed: RoutedResponse) -> Result<(), Violation> {
        self.trace(node, || format!("responds with {routed:?}"));
        match routed {
            RoutedResponse::Client(ticket, answer) => {
                self.on_client_response(node, ticket, &answer)
            }
            RoutedResponse::Initialize(answer) => self.initialized(&answer),
            RoutedResponse::Members(answer) => self.on_membership_response(&answer),
            RoutedResponse::Transfer(answer) => {
                self.count(answer.as_ref().err());
                self.faults.moved += u64::from(answer.is_ok());
                Ok(())
            }
            RoutedResponse::Job(term, result) => self.on_job_response(node, term, result),
            RoutedResponse::Pin(asked_by, answer) => {
                let from = self.nodes[node].member();
                let result = match answer {
                    Ok(()) => Ok(()),
                    Err(RequestError::Conflict(text)) => Err(PinError::Refused(text)),
                    Err(RequestError::Unavailable(text)) => Err(PinError::Unreachable(text)),
                    Err(other) => {
                        return Err(format!("unexpected response to a pin request: {other:?}"));
                    }
                };
                self.send(node, asked_by, &Delivery::PinReply { from, result });
                Ok(())
            }
        }
    }

    fn exited(&mut self, node: usize, reason: &ExitReason) -> Result<(), Violation> {
        match reason {
            ExitReason::Stopped => {
                let process = self.nodes[node].process.take();
                if let Some(Err(error)) = process.map(|process| process.writer.close())
                    && !self.count_disk_errors(node)
                    && !self.nodes[node].disk.is_without_power()
                {
                    return Err(format!("node {node} failed to close its log: {error}"));
                }
                self.mark_exited(node);
                Ok(())
            }
            ExitReason::LogFailed(reason) => self.log_failed(node, reason),
            ExitReason::Corrupt(reason) => self.found_corrupt(node, reason),
        }
    }
}
