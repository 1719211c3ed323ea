//! `dmq-load`: keeps fake brokers alive, writes until it is stopped, and counts failures instead of
//! exiting on them.

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use dmq_api::client::{address, http_builder, trusting};
use dmq_api::rest::topics::PartitionResponse;
use dmq_testkit::checkers::operation::REPLICAS;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;
use uuid::Uuid;

use super::brokers;
use super::client::{Client, Endpoint};
use super::meter::{Event, Meter};
use super::options::Options;
use super::report::Line;
use super::writer::Writer;
use crate::rest::{Answer, Rest};

const LINE_INTERVAL: Duration = Duration::from_millis(100);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// A frozen node keeps its connections open. A broker must try another before its session expires.
const BROKER_TIMEOUT: Duration = Duration::from_secs(2);
/// Longer than a node takes to report an unknown outcome.
const WRITE_TIMEOUT: Duration = Duration::from_secs(12);
/// A write that is still being retried after this time counts as failed.
const DEADLINE: Duration = Duration::from_secs(30);
const BACKOFF_MAX: Duration = Duration::from_millis(200);
const RELOAD_DELAY: Duration = Duration::from_millis(50);

/// The rejections of an update that was based on an outdated state.
const STALE_CODES: &[&str] = &[
    "FENCED_LEADER_EPOCH",
    "INVALID_UPDATE_VERSION",
    "STALE_BROKER_EPOCH",
    "BROKER_ID_NOT_REGISTERED",
    "INELIGIBLE_REPLICA",
    "NEWER_STATE_KNOWN",
    "UNKNOWN_TOPIC_OR_PARTITION",
];

/// The epochs of the brokers that have been unfenced.
type Epochs = watch::Sender<BTreeMap<u32, u64>>;

/// Writes until `stop` completes, and prints a line to `out` every 100 ms and at the end.
pub async fn run(
    options: &Options,
    meter: Arc<Meter>,
    mut out: impl Write,
    stop: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let (mut tasks, epochs) = (JoinSet::new(), Epochs::default());
    for id in REPLICAS {
        let client = connect(options, BROKER_TIMEOUT, Arc::default())?;
        tasks.spawn(run_broker(client, id, epochs.clone(), Arc::clone(&meter)));
    }
    for number in 0..options.clients {
        let client = connect(options, WRITE_TIMEOUT, Arc::clone(&meter))?;
        let topic = options.topic.clone();
        let task = Task {
            writer: Writer { client, topic },
            number,
            epochs: epochs.clone(),
            meter: Arc::clone(&meter),
        };
        tasks.spawn(task.run(options.clients, options.pause));
    }
    tokio::pin!(stop);
    let mut line = Line::default();
    loop {
        let stopped = tokio::time::timeout(LINE_INTERVAL, &mut stop).await.is_ok();
        line = line.next(&meter, meter.now());
        writeln!(out, "{}", serde_json::to_string(&line)?)
            .and_then(|()| out.flush())
            .context("failed to write the report")?;
        if stopped {
            return Ok(());
        }
    }
}

fn connect(options: &Options, timeout: Duration, meter: Arc<Meter>) -> anyhow::Result<Client> {
    // Packets to a deleted pod are dropped, so only timeouts and keepalives detect its loss.
    let second = Duration::from_secs(1);
    let mut builder = http_builder()
        .timeout(timeout)
        .connect_timeout(second)
        .pool_idle_timeout(5 * second)
        .tcp_keepalive(second)
        .tcp_keepalive_interval(second)
        .tcp_keepalive_retries(2);
    #[cfg(target_os = "linux")]
    {
        builder = builder.tcp_user_timeout(3 * second);
    }
    if let Some(file) = &options.ca_file {
        builder = builder.tls_backend_preconfigured(trusting(&std::fs::read(file)?)?);
    }
    let http = builder.build()?;
    let token = options.token_file.as_ref().map(std::fs::read_to_string);
    let token = token.transpose()?.map(|token| token.trim().to_owned());
    let mut nodes = Vec::new();
    for url in &options.nodes {
        let rest = Rest::with(http.clone(), address(url)?).with_token(token.clone());
        nodes.push(Endpoint { id: None, rest });
    }
    Ok(Client::new(nodes, 0, meter).with_limits(BACKOFF_MAX, DEADLINE))
}

/// Sends heartbeats forever, and registers again when one fails.
async fn run_broker(mut client: Client, id: u32, epochs: Epochs, meter: Arc<Meter>) {
    loop {
        let mut alive = brokers::start(&mut client, id).await;
        while let Ok(epoch) = alive {
            epochs.send_if_modified(|epochs| epochs.insert(id, epoch) != Some(epoch));
            sleep(HEARTBEAT_INTERVAL).await;
            alive = brokers::unfence(&mut client, id, epoch)
                .await
                .map(|()| epoch);
        }
        if let Err(error) = alive {
            meter.record_error(&error);
        }
        sleep(BACKOFF_MAX).await;
    }
}

/// One client: updates its partition, creates a topic, updates again, and deletes the topic.
struct Task {
    writer: Writer,
    number: u32,
    epochs: Epochs,
    meter: Arc<Meter>,
}

impl Task {
    async fn run(mut self, partitions: u32, pause: Duration) {
        let mut epochs = self.epochs.subscribe();
        // This cannot fail, because the task holds a sender.
        let _ = epochs.wait_for(|all| all.len() == REPLICAS.len()).await;
        // All clients try to create the shared topic, and one succeeds.
        let topic = self.writer.topic.clone();
        loop {
            let created = self.writer.create(&topic, partitions, REPLICAS.len()).await;
            match created.and_then(|answer| event(answer, &["TOPIC_ALREADY_EXISTS"])) {
                Ok(_) => break,
                Err(error) => self.meter.record_error(&error),
            }
            sleep(BACKOFF_MAX).await;
        }
        let run = &Uuid::new_v4().simple().to_string()[..8];
        let mut partition = self.reload().await;
        for count in 0_u64.. {
            let name = format!("{topic}-{run}-{}-{}", self.number, count / 4);
            let result = self.write(count, &name, partition.as_mut()).await;
            let result = result.inspect_err(|error| self.meter.record_error(error));
            let event = result.unwrap_or(Event::Failed);
            self.meter.record(event);
            if !matches!(event, Event::Write) {
                partition = self.reload().await;
            }
            sleep(pause).await;
        }
    }

    async fn write(
        &mut self,
        count: u64,
        name: &str,
        partition: Option<&mut PartitionResponse>,
    ) -> anyhow::Result<Event> {
        let (writer, epochs) = (&mut self.writer, self.epochs.borrow().clone());
        let has_leader =
            |it: &PartitionResponse| it.leader_id.is_some_and(|id| epochs.contains_key(&id));
        match (count % 4, partition) {
            (1, _) => event(writer.create(name, 1, REPLICAS.len()).await?, &[]),
            // There is nothing to delete if the creation failed.
            (3, _) => event(writer.delete(name).await?, &["UNKNOWN_TOPIC_OR_PARTITION"]),
            (_, Some(it)) if has_leader(it) => {
                event(writer.update(it, &epochs).await?, STALE_CODES)
            }
            _ => Ok(Event::Stale),
        }
    }

    /// Returns `None` if the read fails, or if the topic has no partition for this client.
    async fn reload(&mut self) -> Option<PartitionResponse> {
        sleep(RELOAD_DELAY).await;
        let read = self.writer.partitions().await;
        let all = read.inspect_err(|error| self.meter.record_error(error));
        all.ok()?
            .into_iter()
            .find(|it| it.partition_id == self.number)
    }
}

/// Fails for a rejection, unless its code is one of `stale`.
fn event(answer: Answer, stale: &[&str]) -> anyhow::Result<Event> {
    if stale.contains(&answer.code()) {
        return Ok(Event::Stale);
    }
    answer.success().map(|_| Event::Write)
}
