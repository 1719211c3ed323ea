//! `bench failover` measures write downtime after the leader is killed or shut down gracefully.
//!
//! The load is open-loop: each node receives a write every 10 ms, whether or not earlier writes
//! have completed. Followers forward writes to the leader in etcd, and reject them in DMQ.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use dmq_harness::local::Process;
use dmq_xtask::bench::FailoverOptions;
use http::Method;
use rustix::process::Signal;
use tokio::task::JoinSet;

use crate::disk;
use crate::dmq::{self, NODES, PREFIX, Quorum};
use crate::etcd::Etcd;
use crate::grpc::{Keys, Putter};
use crate::http::request_once;
use crate::load::{Client as _, next_id};
use crate::process::say;
use crate::table::{median_duration, milliseconds};
use crate::wait_for;

/// Interval between writes to each node.
const INTERVAL: Duration = Duration::from_millis(10);

/// Client request timeout. Both systems respond sooner than this.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A three-node cluster under test.
trait System: 'static {
    const NAME: &str;

    /// Waits for a leader and returns its index.
    async fn leader(&mut self) -> anyhow::Result<usize>;

    fn port(&self, node: usize) -> u16;

    fn node(&mut self, node: usize) -> anyhow::Result<&mut Process>;

    /// Restarts a stopped node and waits until it has rejoined the cluster.
    async fn restart(&mut self, node: usize) -> anyhow::Result<()>;

    /// Sends one unique write to the node on `port`.
    async fn write(port: u16) -> anyhow::Result<()>;
}

impl System for Quorum {
    const NAME: &str = "DMQ";

    async fn leader(&mut self) -> anyhow::Result<usize> {
        self.controller().await
    }

    fn port(&self, node: usize) -> u16 {
        self.rest_port(node)
    }

    fn node(&mut self, node: usize) -> anyhow::Result<&mut Process> {
        self.node(node).process()
    }

    async fn restart(&mut self, node: usize) -> anyhow::Result<()> {
        self.restart(&[node]).await
    }

    async fn write(port: u16) -> anyhow::Result<()> {
        let name = next_id();
        let body =
            format!(r#"{{"topicName":"failover-{name}","numPartitions":1,"replicationFactor":1}}"#);
        let response = request_once(port, Method::POST, &format!("{PREFIX}/topics"), body).await?;
        response.json().map(drop)
    }
}

impl System for Etcd {
    const NAME: &str = "etcd";

    async fn leader(&mut self) -> anyhow::Result<usize> {
        self.leader().await
    }

    fn port(&self, node: usize) -> u16 {
        self.port(node)
    }

    fn node(&mut self, node: usize) -> anyhow::Result<&mut Process> {
        Ok(self.node(node))
    }

    async fn restart(&mut self, node: usize) -> anyhow::Result<()> {
        self.restart(node).await
    }

    async fn write(port: u16) -> anyhow::Result<()> {
        Putter::open(port, Keys::New).await?.send_request().await
    }
}

/// The timing and outcome of one write.
#[derive(Debug, Clone, Copy)]
struct Write {
    sent: Instant,
    completed: Instant,
    accepted: bool,
}

/// The disruption caused by signalling the leader once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Outage {
    /// The longest interval without a successful write.
    downtime: Duration,
    /// The longest wait for any response, including errors.
    wait: Duration,
}

pub(crate) async fn run(options: FailoverOptions) -> anyhow::Result<()> {
    let directory = disk::directory(options.dir.as_deref())?;
    let mut text = String::from(
        "| system | signal | trials | min | median | max | longest wait for a response \
         |\n|---|---|--:|--:|--:|--:|--:|\n",
    );
    let mut others = String::new();
    if !options.without_etcd {
        let mut etcd = Etcd::start(directory.path())?;
        text += &trials(&mut etcd, options.trials).await?;
        others = format!("; {}", etcd.description()?);
    }
    let nodes = directory.path().join("nodes");
    let mut quorum = Quorum::start(&nodes, &dmq::options(dmq::LONG_SESSION)).await?;
    let controller = quorum.controller().await?;
    dmq::register_fake_brokers(quorum.rest_port(controller), dmq::BROKERS).await?;
    text += &trials(&mut quorum, options.trials).await?;
    say(&format!(
        "\nWrite downtime after signalling the leader. DMQ with default \
         settings{others}.\n\n{text}"
    ));
    Ok(())
}

/// Runs `count` trials per signal and returns one table row for each signal.
async fn trials<S: System>(system: &mut S, count: u16) -> anyhow::Result<String> {
    let mut text = String::new();
    for (name, signal) in [("SIGKILL", Signal::KILL), ("SIGTERM", Signal::TERM)] {
        let mut outages = Vec::new();
        for number in 1..=count {
            let outage = trial(system, signal).await?;
            say(&format!(
                "{}, {name} {number}: {}, longest wait {}",
                S::NAME,
                milliseconds(outage.downtime),
                milliseconds(outage.wait)
            ));
            outages.push(outage);
        }
        text += &row(S::NAME, name, &outages);
    }
    Ok(text)
}

fn row(system: &str, signal: &str, outages: &[Outage]) -> String {
    let times = || outages.iter().map(|outage| outage.downtime);
    let longest = outages.iter().map(|outage| outage.wait).max();
    format!(
        "| {system} | {signal} | {} | {} | {} | {} | {} |\n",
        outages.len(),
        milliseconds(times().min().unwrap_or_default()),
        milliseconds(median_duration(times())),
        milliseconds(times().max().unwrap_or_default()),
        milliseconds(longest.unwrap_or_default())
    )
}

/// Signals the leader under load, and restarts it once the other nodes accept writes again.
async fn trial<S: System>(system: &mut S, signal: Signal) -> anyhow::Result<Outage> {
    let victim = system.leader().await?;
    let load = Load::start::<S>((0..NODES).map(|node| system.port(node)).collect());
    load.wait_until_accepted_since(Instant::now()).await?;
    let signalled = Instant::now();
    system.node(victim)?.signal(signal)?;
    wait_for("the leader exits", async || {
        Ok(system.node(victim)?.exit_status()?.map(drop))
    })
    .await?;
    load.wait_until_accepted_since(Instant::now()).await?;
    let writes = load.stop().await?;
    system.restart(victim).await?;
    Ok(outage(&writes, signalled))
}

fn outage(writes: &[Write], signalled: Instant) -> Outage {
    let after = || writes.iter().filter(|write| write.completed >= signalled);
    let accepted = after().filter(|write| write.accepted);
    let mut moments: Vec<Instant> = accepted.map(|write| write.completed).collect();
    moments.push(signalled);
    moments.sort();
    let times = moments.windows(2).map(|pair| pair[1] - pair[0]);
    let waits = after().map(|write| write.completed - write.sent.max(signalled));
    Outage {
        downtime: times.max().unwrap_or_default(),
        wait: waits.max().unwrap_or_default(),
    }
}

/// Open-loop clients, which send at a fixed rate without waiting for responses.
struct Load {
    writes: Rc<RefCell<Vec<Write>>>,
    stopped: Rc<Cell<bool>>,
    tasks: JoinSet<()>,
}

impl Load {
    fn start<S: System>(ports: Vec<u16>) -> Self {
        let mut load = Self {
            writes: Rc::default(),
            stopped: Rc::default(),
            tasks: JoinSet::new(),
        };
        for port in ports {
            let (writes, stopped) = (Rc::clone(&load.writes), Rc::clone(&load.stopped));
            load.tasks
                .spawn_local(open_loop::<S>(port, writes, stopped));
        }
        load
    }

    /// Waits until a write sent after `moment` succeeds.
    async fn wait_until_accepted_since(&self, moment: Instant) -> anyhow::Result<()> {
        wait_for("a write is accepted", async || {
            let writes = self.writes.borrow();
            let mut new = writes.iter().rev();
            Ok(new
                .any(|write| write.accepted && write.sent > moment)
                .then_some(()))
        })
        .await
    }

    /// Stops sending and waits for the outstanding responses.
    async fn stop(mut self) -> anyhow::Result<Vec<Write>> {
        self.stopped.set(true);
        while let Some(joined) = self.tasks.join_next().await {
            joined?;
        }
        Ok(self.writes.take())
    }
}

async fn open_loop<S: System>(port: u16, writes: Rc<RefCell<Vec<Write>>>, stopped: Rc<Cell<bool>>) {
    let mut clock = tokio::time::interval(INTERVAL);
    let mut in_flight = JoinSet::new();
    while !stopped.get() {
        clock.tick().await;
        let writes = Rc::clone(&writes);
        in_flight.spawn_local(async move {
            let sent = Instant::now();
            let response = tokio::time::timeout(TIMEOUT, S::write(port)).await;
            writes.borrow_mut().push(Write {
                sent,
                completed: Instant::now(),
                accepted: matches!(response, Ok(Ok(()))),
            });
        });
        while in_flight.try_join_next().is_some() {}
    }
    while in_flight.join_next().await.is_some() {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn downtime_is_longest_gap_between_successful_writes() {
        let signalled = Instant::now();
        let at = |milliseconds| signalled + Duration::from_millis(milliseconds);
        let write = |sent, completed, accepted| Write {
            sent: at(sent),
            completed: at(completed),
            accepted,
        };
        let writes = [
            write(90, 700, true),
            write(10, 900, false),
            write(0, 2, true),
            write(705, 710, true),
        ];
        let expected = Outage {
            downtime: Duration::from_millis(698),
            wait: Duration::from_millis(890),
        };
        assert_eq!(outage(&writes, signalled), expected);
    }
}
