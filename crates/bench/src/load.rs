//! Clients that each have one connection, and send the next request after the answer to the last one (a closed loop).
//! All clients of a run share one thread, and the servers have the rest of the machine.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow};
use async_trait::async_trait;
use hdrhistogram::Histogram;
use tokio::task::JoinSet;

use crate::cpu::{self, CpuTime};

/// The clients of a system, and the sum of their turns.
pub(crate) struct Load {
    clients: Vec<Box<dyn Client>>,
    /// The processes that serve the clients.
    servers: Vec<u32>,
    latencies: Histogram<u64>,
    measured: Duration,
    cpu: CpuTime,
}

/// A client.
#[async_trait(?Send)]
pub(crate) trait Client: 'static {
    /// Sends one request and waits for its success. Anything else ends the measurement.
    async fn ask(&mut self) -> anyhow::Result<()>;
}

/// A time of load without a break.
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
            latencies: histogram()?,
            measured: Duration::ZERO,
            cpu: CpuTime::default(),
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
        while let Some(joined) = tasks.join_next().await {
            let (client, latencies) = joined.context("a client died")??;
            self.clients.push(client);
            self.latencies.add(latencies)?;
        }
        let cpu = cpu.join().map_err(|_| anyhow!("no CPU times"))??;
        self.cpu.servers += cpu.servers;
        self.cpu.clients += cpu.clients;
        self.measured += turn.measured;
        Ok(())
    }

    /// The result of all turns so far.
    pub(crate) fn sample(&self) -> Sample {
        sample(&self.latencies, self.measured, self.cpu)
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

fn sample(latencies: &Histogram<u64>, measured: Duration, cpu: CpuTime) -> Sample {
    let at = |quantile| Duration::from_micros(latencies.value_at_quantile(quantile));
    let count = u32::try_from(latencies.len()).unwrap_or(u32::MAX);
    let each = |time: Duration| time.checked_div(count).unwrap_or_default();
    Sample {
        per_second: f64::from(count) / measured.as_secs_f64(),
        p50: at(0.5),
        p99: at(0.99),
        cpu: CpuTime {
            servers: each(cpu.servers),
            clients: each(cpu.clients),
        },
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The microseconds of an answer in an earlier turn. No answer within the turns of the test can take as long.
    const HIGH: u64 = 50_000_000;

    /// Never waits, so the clients of a load run one after the other.
    struct Instantly;

    #[async_trait(?Send)]
    impl Client for Instantly {
        async fn ask(&mut self) -> anyhow::Result<()> {
            Ok(())
        }
    }

    #[tokio::test]
    async fn turns_keep_their_clients_and_add_up() {
        let turn = Turn {
            warm_up: Duration::from_millis(1),
            measured: Duration::from_millis(2),
        };
        let mut load = Load::open(3, Vec::new(), async |_| Ok(Instantly))
            .await
            .unwrap();
        load.latencies.record(HIGH).unwrap();
        load.cpu.servers = Duration::from_secs(1);
        let tasks = tokio::task::LocalSet::new();
        for _ in 0..2 {
            tasks.run_until(load.run(turn)).await.unwrap();
        }
        assert_eq!(load.clients.len(), 3);
        assert_eq!(load.measured, 2 * turn.measured);
        assert_eq!(load.latencies.count_at(HIGH), 1);
        assert_eq!(load.cpu.servers, Duration::from_secs(1));
    }

    #[test]
    fn cpu_time_is_divided_by_the_requests() {
        let mut latencies = histogram().unwrap();
        latencies.record_n(2_000, 4_000).unwrap();
        let cpu = CpuTime {
            servers: Duration::from_secs(2),
            clients: Duration::from_secs(1),
        };
        let sample = sample(&latencies, Duration::from_secs(2), cpu);
        assert!((sample.per_second - 2_000.0).abs() < 0.1);
        assert_eq!(sample.cpu.servers, Duration::from_micros(500));
        assert_eq!(sample.cpu.clients, Duration::from_micros(250));
    }
}
