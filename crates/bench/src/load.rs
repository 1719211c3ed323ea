//! Clients that each have one connection, and send the next request after the answer to the last one (a closed loop).
//! All clients of a run share one thread, and the servers have the rest of the machine.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow};
use async_trait::async_trait;
use hdrhistogram::Histogram;
use tokio::task::JoinSet;

use crate::cpu::{self, CpuTime};

/// The clients of a system, and their results so far.
pub(crate) struct Load {
    clients: Vec<Box<dyn Client>>,
    /// The processes that serve the clients.
    servers: Vec<u32>,
    totals: Totals,
}

/// A client.
#[async_trait(?Send)]
pub(crate) trait Client: 'static {
    /// Sends one request and waits for its success. Anything else ends the measurement.
    async fn ask(&mut self) -> anyhow::Result<()>;
}

/// The clients send requests without a break for both durations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Turn {
    pub(crate) warm_up: Duration,
    pub(crate) measured: Duration,
}

/// The result of one round.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sample {
    pub(crate) per_second: f64,
    pub(crate) p50: Duration,
    pub(crate) p99: Duration,
    /// For each request.
    pub(crate) cpu: CpuTime,
}

impl Load {
    /// Opens all clients by their numbers.
    pub(crate) async fn open<C: Client>(
        count: u16,
        servers: Vec<u32>,
        open: impl AsyncFn(u16) -> anyhow::Result<C>,
    ) -> anyhow::Result<Self> {
        let mut clients: Vec<Box<dyn Client>> = Vec::new();
        for number in 0..count {
            clients.push(Box::new(open(number).await?));
        }
        Ok(Self {
            clients,
            servers,
            totals: Totals::new()?,
        })
    }

    /// Runs the clients until the turn is over. Requests that were answered within the measured time count.
    pub(crate) async fn run(&mut self, turn: Turn) -> anyhow::Result<()> {
        let begin = Instant::now() + turn.warm_up;
        let end = begin + turn.measured;
        let servers = self.servers.clone();
        // A thread of its own: the clients do not wait while it reads.
        let cpu = std::thread::spawn(move || cpu::between(begin, end, &servers));
        let mut tasks = JoinSet::new();
        for client in self.clients.drain(..) {
            tasks.spawn_local(ask_until(client, begin, end));
        }
        let mut latencies = histogram()?;
        while let Some(joined) = tasks.join_next().await {
            let (client, of_client) = joined.context("a client died")??;
            self.clients.push(client);
            latencies.add(of_client)?;
        }
        let cpu = cpu.join().map_err(|_| anyhow!("no CPU times"))??;
        self.totals.add(&latencies, turn.measured, cpu)
    }

    /// The result of all turns so far.
    pub(crate) fn sample(&self) -> Sample {
        self.totals.sample()
    }
}

impl Turn {
    /// The turn of new clients, after a second of warm-up.
    pub(crate) const fn first(seconds: u64) -> Self {
        Self {
            warm_up: Duration::from_secs(1),
            measured: Duration::from_secs(seconds),
        }
    }
}

/// A number that no other call in this process gets: for new names, and to take keys in turn.
pub(crate) fn draw() -> u64 {
    static DRAWN: AtomicU64 = AtomicU64::new(0);
    DRAWN.fetch_add(1, Ordering::Relaxed)
}

/// Latencies in microseconds with three digits, up to one minute.
fn histogram() -> anyhow::Result<Histogram<u64>> {
    Ok(Histogram::new_with_max(60_000_000, 3)?)
}

/// Waits until the disk has nothing left to do: the servers have just written whole log segments. For a second after that, ours
/// take their disk for slow, and answers do not wait for the database.
pub(crate) async fn settle() {
    rustix::fs::sync();
    tokio::time::sleep(Duration::from_millis(1_500)).await;
}

async fn ask_until(
    mut client: Box<dyn Client>,
    begin: Instant,
    end: Instant,
) -> anyhow::Result<(Box<dyn Client>, Histogram<u64>)> {
    let mut latencies = histogram()?;
    loop {
        let sent = Instant::now();
        if sent >= end {
            return Ok((client, latencies));
        }
        client.ask().await?;
        let answered = Instant::now();
        if (begin..end).contains(&answered) {
            latencies.saturating_record(micros(answered - sent));
        }
    }
}

/// The measured parts of all turns.
struct Totals {
    latencies: Histogram<u64>,
    measured: Duration,
    cpu: CpuTime,
}

impl Totals {
    fn new() -> anyhow::Result<Self> {
        Ok(Self {
            latencies: histogram()?,
            measured: Duration::ZERO,
            cpu: CpuTime::default(),
        })
    }

    fn add(
        &mut self,
        latencies: &Histogram<u64>,
        measured: Duration,
        cpu: CpuTime,
    ) -> anyhow::Result<()> {
        self.latencies.add(latencies)?;
        self.measured += measured;
        self.cpu.servers += cpu.servers;
        self.cpu.clients += cpu.clients;
        Ok(())
    }

    fn sample(&self) -> Sample {
        let at = |quantile| Duration::from_micros(self.latencies.value_at_quantile(quantile));
        let count = u32::try_from(self.latencies.len()).unwrap_or(u32::MAX);
        let each = |time: Duration| time.checked_div(count).unwrap_or_default();
        Sample {
            per_second: f64::from(count) / self.measured.as_secs_f64(),
            p50: at(0.5),
            p99: at(0.99),
            cpu: CpuTime {
                servers: each(self.cpu.servers),
                clients: each(self.cpu.clients),
            },
        }
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Idle;

    #[async_trait(?Send)]
    impl Client for Idle {
        async fn ask(&mut self) -> anyhow::Result<()> {
            Ok(())
        }
    }

    #[tokio::test]
    async fn a_turn_keeps_the_clients_and_adds_its_measured_time() {
        let turn = Turn {
            warm_up: Duration::from_millis(1),
            measured: Duration::from_millis(2),
        };
        let mut load = Load::open(3, Vec::new(), async |_| Ok(Idle)).await.unwrap();
        let tasks = tokio::task::LocalSet::new();
        for _ in 0..2 {
            tasks.run_until(load.run(turn)).await.unwrap();
        }
        assert_eq!(load.clients.len(), 3);
        assert_eq!(load.totals.measured, 2 * turn.measured);
    }

    #[test]
    fn a_sample_has_the_requests_and_cpu_time_of_all_turns() {
        let cpu = CpuTime {
            servers: Duration::from_secs(1),
            clients: Duration::from_millis(500),
        };
        let mut totals = Totals::new().unwrap();
        for (micros, count) in [(100, 3_000), (900, 1_000)] {
            let mut latencies = histogram().unwrap();
            latencies.record_n(micros, count).unwrap();
            totals.add(&latencies, Duration::from_secs(1), cpu).unwrap();
        }
        let sample = totals.sample();
        assert!((sample.per_second - 2_000.0).abs() < 0.1);
        assert_eq!([sample.p50, sample.p99].map(micros), [100, 900]);
        assert_eq!(sample.cpu.servers, Duration::from_micros(500));
        assert_eq!(sample.cpu.clients, Duration::from_micros(250));
    }
}
