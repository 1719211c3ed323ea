//! `bench jobs` measures whether a large move job delays heartbeats or fencing. The brokers are
//! fakes that copy instantly and report no sizes, so the disk forecast is not measured.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use dmq_xtask::bench::JobsOptions;
use http::Method;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until};

use crate::dmq::{self, PREFIX, Quorum, number, post};
use crate::http::{Connection, request_once};
use crate::outage::create_topics;
use crate::process::say;
use crate::table::milliseconds;
use crate::{disk, wait_for};

const SESSION: Duration = Duration::from_secs(3);
const INTERVAL: Duration = Duration::from_millis(20);
/// The brokers that let their sessions expire in turn. They have no replicas.
const PROBES: Range<u32> = 100..130;

/// When something started and ended.
type Span = Range<Instant>;
type Samples = Rc<RefCell<Vec<Span>>>;

#[derive(Clone, Copy)]
struct Broker {
    /// The controller's REST port.
    port: u16,
    id: u32,
    epoch: u64,
}

pub(crate) async fn run(options: JobsOptions) -> anyhow::Result<()> {
    let directory = disk::directory(options.dir.as_deref())?;
    let mut quorum = Quorum::start(directory.path(), &dmq::options(SESSION)).await?;
    let controller = quorum.controller().await?;
    let port = quorum.rest_port(controller);
    let (heartbeats, fencings) = (Samples::default(), Samples::default());
    let (mut tasks, mut brokers) = (JoinSet::new(), Vec::new());
    for id in 1..=4 {
        // The last broker starts empty, so draining the first moves every partition to it.
        if id == 4 {
            create_topics(port, options.moves, 1_000).await?;
        }
        let broker = Broker::register(port, id).await?;
        broker.unfence().await?;
        tasks.spawn_local(broker.stay_alive(Rc::clone(&heartbeats)));
        brokers.push(broker);
    }
    let term = quorum.wait_for_sync().await?;
    for id in PROBES {
        let probe = Broker::register(port, id).await?;
        tasks.spawn_local(probe.keep_expiring(Rc::clone(&fencings)));
        sleep(SESSION / (PROBES.end - PROBES.start)).await;
    }
    let phases = run_job(port, &brokers, &options).await?;
    // A delayed sample of the last phase is still on its way.
    sleep(SESSION).await;
    if let Some(ended) = tasks.try_join_next() {
        ended?.context("a fake broker failed")?;
    }
    let elections = quorum.wait_for_sync().await? - term;
    say(&format!(
        "\n{} moves, {elections} elections. Cells show p50, p99 and maximum (samples).\n\n\
         | phase | duration | heartbeat latency | fencing delay |\n|---|--:|--:|--:|",
        options.moves
    ));
    for (name, span) in phases {
        let [heartbeat, fencing] = [&heartbeats, &fencings].map(|it| cell(&it.borrow(), &span));
        let duration = span.end - span.start;
        say(&format!(
            "| {name} | {duration:.1?} | {heartbeat} | {fencing} |"
        ));
    }
    Ok(())
}

/// Takes a drain through its phases, and returns when each of them ran.
async fn run_job(
    port: u16,
    brokers: &[Broker],
    options: &JobsOptions,
) -> anyhow::Result<Vec<(&'static str, Span)>> {
    let (mut phases, mut start) = (Vec::new(), Instant::now());
    let mut end = |name: &'static str| {
        let now = Instant::now();
        phases.push((name, start..now));
        start = now;
    };
    let (period, moves) = (
        Duration::from_secs(options.seconds),
        u64::from(options.moves),
    );
    sleep(period).await;
    end("no job");
    // Draining the probes keeps replicas off them. The wave is never full, so the controller has to
    // consider every pending move.
    let drained: Vec<u32> = PROBES.chain([1]).collect();
    let plan = json!({ "goal": "DRAIN", "brokers": drained });
    let request = json!({ "plan": plan, "waveSize": 500, "perBroker": 100 });
    let job = post(port, "/move-jobs", &request).await?;
    let stored = number(&job, "pendingMoves")? + number(&job, "runningMoves")?;
    ensure!(stored == moves, "the job has {stored} of {moves} moves");
    end("loading");
    sleep(period).await;
    end("blocked");
    post(port, "/move-jobs", &request).await?;
    end("planning again");
    let (started, mut copied) = (Instant::now(), 0);
    while started.elapsed() < period && copied < moves / 2 {
        copied += finish_copies(port, brokers).await?;
        sleep(INTERVAL).await;
    }
    ensure!(copied > 0, "no move completed");
    end("running");
    let path = format!("/move-jobs/{}", number(&job, "id")?);
    let cancel = r#"{"state":"CANCELLED"}"#;
    let response = request_once(port, Method::PATCH, &format!("{PREFIX}{path}"), cancel).await?;
    response.json()?;
    wait_for("the job is cancelled", async || {
        let job = get(port, &path).await?;
        Ok((job["state"] == "CANCELLED").then_some(()))
    })
    .await?;
    end("cancelling");
    say(&format!(
        "{copied} moves completed while the job was running"
    ));
    Ok(phases)
}

/// Has each leader report its new replicas as in sync. Returns how many moves that completed.
async fn finish_copies(port: u16, brokers: &[Broker]) -> anyhow::Result<u64> {
    let moving = get(port, "/reassignments?limit=500").await?;
    let rows = moving["partitions"].as_array();
    let rows = rows.context("response has no `partitions` array")?;
    let in_sync = |row: &Value| {
        json!({
            "topicName": row["topicName"],
            "partitionId": row["partitionId"],
            "leaderEpoch": row["leaderEpoch"],
            "partitionEpoch": row["partitionEpoch"],
            "isr": row["replicas"],
        })
    };
    let mut copied = 0;
    for &Broker { id, epoch, .. } in brokers {
        let led = rows.iter().filter(|row| row["leaderId"] == id);
        let items: Vec<Value> = led.map(in_sync).collect();
        if !items.is_empty() {
            let body = json!({ "brokerId": id, "brokerEpoch": epoch, "partitions": items });
            let response = post(port, "/partitions:alter", &body).await?;
            copied += items.len() as u64 - number(&response, "failed")?;
        }
    }
    Ok(copied)
}

impl Broker {
    async fn register(port: u16, id: u32) -> anyhow::Result<Self> {
        let body = json!({ "id": id, "host": "127.0.0.1", "port": 9092 });
        let epoch = number(&post(port, "/brokers", &body).await?, "brokerEpoch")?;
        Ok(Self { port, id, epoch })
    }

    /// Returns when the heartbeat was sent, unless the broker is fenced.
    async fn heartbeat(self, connection: &mut Connection) -> anyhow::Result<Option<Instant>> {
        let path = format!("{PREFIX}/brokers/{}/heartbeat", self.id);
        let body = json!({ "brokerEpoch": self.epoch }).to_string();
        let sent = Instant::now();
        let reply = connection.send(Method::POST, &path, body).await?.json()?;
        Ok((reply["isFenced"] == json!(false)).then_some(sent))
    }

    /// Returns when the last heartbeat was sent.
    async fn unfence(self) -> anyhow::Result<Instant> {
        let mut connection = Connection::open(self.port.into()).await?;
        wait_for("the fake broker is unfenced", async || {
            self.heartbeat(&mut connection).await
        })
        .await
    }

    async fn stay_alive(self, samples: Samples) -> anyhow::Result<()> {
        let mut connection = Connection::open(self.port.into()).await?;
        loop {
            let sent = self.heartbeat(&mut connection).await?;
            let sent = sent.context("a live broker was fenced")?;
            samples.borrow_mut().push(sent..Instant::now());
            sleep(INTERVAL).await;
        }
    }

    async fn keep_expiring(self, samples: Samples) -> anyhow::Result<()> {
        let path = format!("/brokers/{}", self.id);
        loop {
            let expiry = self.unfence().await? + SESSION;
            sleep_until(expiry.into()).await;
            wait_for("the expired broker is fenced", async || {
                let broker = get(self.port, &path).await?;
                Ok((broker["fenced"] == json!(true)).then_some(()))
            })
            .await?;
            samples.borrow_mut().push(expiry..Instant::now());
        }
    }
}

async fn get(port: u16, path: &str) -> anyhow::Result<Value> {
    let path = format!("{PREFIX}{path}");
    request_once(port, Method::GET, &path, "").await?.json()
}

/// Summarises the samples that overlap a phase, so that a stall counts even if it outlasts it.
fn cell(samples: &[Span], phase: &Span) -> String {
    let overlaps = |it: &&Span| it.start < phase.end && phase.start < it.end;
    let during = samples.iter().filter(overlaps);
    let mut times: Vec<Duration> = during.map(|it| it.end - it.start).collect();
    times.sort();
    let Some(last) = times.len().checked_sub(1) else {
        return "-".to_owned();
    };
    let at = |percent: usize| milliseconds(times[(last * percent).div_ceil(100)]);
    format!("{}, {}, {} ({})", at(50), at(99), at(100), times.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stall_counts_in_every_phase_that_it_overlaps() {
        let origin = Instant::now();
        let at = |ms| origin + Duration::from_millis(ms);
        let samples = [at(0)..at(5), at(5)..at(95), at(11)..at(12), at(13)..at(15)];
        let during = cell(&samples, &(at(10)..at(20)));
        assert_eq!(during, "2.00 ms, 90.00 ms, 90.00 ms (3)");
        assert_eq!(cell(&samples, &(at(96)..at(99))), "-");
    }
}
