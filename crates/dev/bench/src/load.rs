//! Closed-loop load generation. Each client has one connection and waits for a response before
//! sending its next request. All clients share one thread, which leaves the other cores to the
//! servers.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow};
use async_trait::async_trait;
use hdrhistogram::Histogram;
use tokio::task::JoinSet;

use crate::cpu::{self, CpuTime};

/// The clients of one system and their accumulated results.
pub(crate) struct Load {
    clients: Vec<Box<dyn Client>>,
    /// PIDs of the servers, for CPU accounting.
    servers: Vec<u32>,
    totals: Totals,
}

#[async_trait(?Send)]
pub(crate) trait Client: 'static {
    /// Sends one request and waits for the response. Any error aborts the measurement.
    async fn send_request(&mut self) -> anyhow::Result<()>;
}

/// A period of continuous load, made up of a warm-up and a measured phase.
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
    /// Average CPU time per request.
    pub(crate) cpu: CpuTime,
}

impl Load {
    /// Creates `count` clients by calling `open` with each client's index.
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

    /// Runs the clients for one turn. Only requests that complete during the measured phase are
    /// counted.
    pub(crate) async fn run(&mut self, turn: Turn) -> anyhow::Result<()> {
        let begin = Instant::now() + turn.warm_up;
        let end = begin + turn.measured;
        let servers = self.servers.clone();
        // Read `/proc` on a separate thread so that the clients are not blocked.
        let cpu = std::thread::spawn(move || cpu::between(begin, end, &servers));
        let mut tasks = JoinSet::new();
        for client in self.clients.drain(..) {
            tasks.spawn_local(run_client(client, begin, end));
        }
        let mut latencies = histogram()?;
        while let Some(joined) = tasks.join_next().await {
            let (client, of_client) = joined.context("client task panicked")??;
            self.clients.push(client);
            latencies.add(of_client)?;
        }
        let cpu = cpu
            .join()
            .map_err(|_| anyhow!("CPU sampling thread panicked"))??;
        self.totals.add(&latencies, turn.measured, cpu)
    }

    /// Returns the combined result of all turns so far.
    pub(crate) fn sample(&self) -> Sample {
        self.totals.sample()
    }
}

impl Turn {
    /// Returns the first turn of new clients, which starts with a one-second warm-up.
    pub(crate) const fn first(seconds: u64) -> Self {
        Self {
            warm_up: Duration::from_secs(1),
            measured: Duration::from_secs(seconds),
        }
    }
}

/// Returns a process-wide unique number, used to generate names and to pick keys round-robin.
pub(crate) fn next_id() -> u64 {
    static COUNTER: AtomicU64 = AtomicU64::new(0);
    COUNTER.fetch_add(1, Ordering::Relaxed)
}

/// Creates a histogram of latencies in microseconds, up to one minute, with three significant
/// digits.
fn histogram() -> anyhow::Result<Histogram<u64>> {
    Ok(Histogram::new_with_max(60_000_000, 3)?)
}

/// Flushes the log segments that the servers have just written and waits for the disk to go idle.
/// For a second after such a burst, DMQ nodes treat their disk as slow and respond without waiting
/// for the database.
pub(crate) async fn settle() {
    rustix::fs::sync();
    tokio::time::sleep(Duration::from_millis(1_500)).await;
}

async fn run_client(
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
        client.send_request().await?;
        let completed = Instant::now();
        if (begin..end).contains(&completed) {
            latencies.saturating_record(micros(completed - sent));
        }
    }
}

/// Totals over the measured phases of all turns.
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
        async fn send_request(&mut self) -> anyhow::Result<()> {
            Ok(())
        }
    }

    #[tokio::test]
    async fn load_reuses_clients_and_sums_measured_time() {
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
    fn sample_sums_requests_and_cpu_time_across_rounds() {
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
