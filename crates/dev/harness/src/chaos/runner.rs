//! Executes a fault schedule step by step under continuous load, healing each fault and recording
//! the client history for the checkers.

use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use dmq_checkers::SeenLogs;
use dmq_checkers::operation::{Moment, Operation};

use super::audit::Auditor;
use super::client::Clients;
use super::environment::Environment;
use super::faults::Fault;
use super::options::Options;
use super::plan::{Step, Victim};
use super::report::{Report, Row, print_line};
use crate::load::Event;
use crate::local::{WAIT_TIMEOUT, wait_until};

/// Fault-free time before each fault.
const BASELINE: Duration = Duration::from_secs(2);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Number of writes that must complete before a fault may end.
const PROGRESS_WRITES: u64 = 20;

/// The result of a run.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) report: Report,
    /// Every client request and its response.
    pub(super) history: Vec<Operation>,
    /// Log entries collected from the nodes during the run.
    pub(super) log: SeenLogs,
    /// Why the run was aborted: a node exited unexpectedly, writes stalled despite a healthy
    /// majority, or the quorum did not recover.
    pub(super) failure: Option<anyhow::Error>,
}

/// Executes the plan and returns the observations.
pub(super) async fn run(env: &mut Environment, options: &Options) -> anyhow::Result<Outcome> {
    let clients = Clients::start(env.addresses(false), options.seed).await?;
    let auditor = Auditor::start(env.directories());
    let mut report = Report::default();
    let mut failure = None;
    for step in options.plan() {
        let mut step_runner = StepRunner {
            env,
            clients: &clients,
        };
        match step_runner.perform(step).await {
            Ok(row) => {
                print_line(&line(&row));
                report.rows.push(row);
            }
            Err(error) => {
                failure = Some(error.context(format!("{step}")));
                break;
            }
        }
    }
    tokio::time::sleep(BASELINE).await;
    Ok(Outcome {
        report,
        history: clients.stop().await?,
        log: auditor.finish()?,
        failure,
    })
}

/// Executes a single step.
struct StepRunner<'a> {
    env: &'a mut Environment,
    clients: &'a Clients,
}

impl StepRunner<'_> {
    async fn perform(&mut self, step: Step) -> anyhow::Result<Row> {
        let started_at = self.clients.meter().now();
        tokio::time::sleep(BASELINE).await;
        let node = self.victim(step.victim).await?;
        let mut fault = step.fault.make();
        let injected_at = self.clients.meter().now();
        self.clients
            .set_nodes(self.env.addresses(fault.uses_spare()));
        self.hold(fault.as_mut(), node, step.hold).await?;
        let healed_at = self.clients.meter().now();
        self.clients.set_nodes(self.env.addresses(false));
        fault.heal(self.env, node).await?;
        self.recovered().await?;
        let window = |from: Moment, to: Moment| self.clients.meter().window(from, to);
        Ok(Row {
            step,
            node,
            baseline: window(started_at, injected_at),
            during: window(injected_at, healed_at),
            recovered_after: since(healed_at, self.clients.meter().now()),
        })
    }

    /// Resolves the target to a node ID, based on the current controller.
    async fn victim(&mut self, victim: Victim) -> anyhow::Result<u32> {
        let controller = self.env.quorum.controller().await?;
        let Victim::Follower(number) = victim else {
            return Ok(controller);
        };
        let mut others = self.env.ids();
        others.retain(|id| *id != controller);
        Ok(others[number % others.len()])
    }

    /// Injects the fault and holds it for at least `time`, and until it has taken effect and writes
    /// have progressed.
    async fn hold(
        &mut self,
        fault: &mut dyn Fault,
        node: u32,
        time: Duration,
    ) -> anyhow::Result<()> {
        let started = Instant::now();
        let mut before = self.clients.meter().count(Event::Write);
        fault.inject(self.env, node).await?;
        let progress =
            |before| self.clients.meter().count(Event::Write) >= before + PROGRESS_WRITES;
        if fault.is_one_shot() {
            ensure!(progress(before), "no write progress during the fault");
        }
        before = self.clients.meter().count(Event::Write);
        while started.elapsed() < time
            || !fault.has_effect(self.env, node).await?
            || fault.leaves_majority() && !progress(before)
        {
            if started.elapsed() > WAIT_TIMEOUT {
                bail!(
                    "after {} s, either the fault had no effect or writes stalled despite a \
                     healthy majority",
                    WAIT_TIMEOUT.as_secs()
                );
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            self.check()?;
        }
        Ok(())
    }

    /// Fails if a node has exited unexpectedly.
    fn check(&mut self) -> anyhow::Result<()> {
        let nodes = self.env.quorum.nodes();
        nodes.iter_mut().try_for_each(crate::local::Node::check)
    }

    /// Waits until all nodes follow the same controller, and until they and their databases have
    /// reached its commit index at the end of the fault.
    async fn recovered(&mut self) -> anyhow::Result<()> {
        let controller = self.env.quorum.controller().await?;
        let rest = self.env.quorum.rest(controller)?;
        let response = rest.get("/controller").await?.success()?;
        let committed = response.number("commitIndex")?;
        self.env.quorum.applied(committed).await?;
        for id in self.env.ids() {
            let rest = self.env.quorum.rest(id)?;
            let what = format!("the database of node {id} has caught up");
            wait_until(&what, async || {
                let response = rest.get("/controller").await?.success()?;
                Ok((response.number("projectedIndex")? >= committed).then_some(()))
            })
            .await?;
        }
        Ok(())
    }
}

fn since(from: Moment, to: Moment) -> Duration {
    Duration::from_nanos(to.0.saturating_sub(from.0))
}

fn line(row: &Row) -> String {
    format!(
        "{} (node {}): {} ops/s before, {} during, {} unknown outcomes, max write gap {:.1} s, \
         recovered in {:.1} s",
        row.step,
        row.node,
        row.baseline.operations_per_second(),
        row.during.operations_per_second(),
        row.during.unknown,
        row.during.longest_gap.as_secs_f64(),
        row.recovered_after.as_secs_f64(),
    )
}
