//! Main loop of `dmq-load`. It keeps the fake brokers alive and writes until stopped, counting
//! failures instead of exiting.
//!
//! Writes use the public `dmq-api` client, so that the Kubernetes tests exercise it against deleted
//! pods, frozen nodes and TLS rollouts.

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use dmq_api::client::{Client as PublicClient, ClientError, address, http_builder, trusting};
use dmq_api::rest::topics::{CreateTopicRequest, PartitionResponse, TopicResponse};
use dmq_checkers::operation::REPLICAS;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;
use uuid::Uuid;

use super::brokers;
use super::client::{Client, Endpoint};
use super::meter::{Event, Meter};
use super::options::Options;
use super::report::Line;
use super::writer::toggle_isr;
use crate::rest::Rest;

const LINE_INTERVAL: Duration = Duration::from_millis(100);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// A frozen node keeps its connections open, so a broker must time out and try another node before
/// its session expires.
const BROKER_TIMEOUT: Duration = Duration::from_secs(2);
/// A broker re-registers if its request has not succeeded within this time.
const DEADLINE: Duration = Duration::from_secs(30);
const BACKOFF_MAX: Duration = Duration::from_millis(200);
const RELOAD_DELAY: Duration = Duration::from_millis(50);

/// Error codes for an update that was based on stale state.
const STALE_CODES: &[&str] = &[
    "FENCED_LEADER_EPOCH",
    "INVALID_UPDATE_VERSION",
    "STALE_BROKER_EPOCH",
    "BROKER_ID_NOT_REGISTERED",
    "INELIGIBLE_REPLICA",
    "NEWER_STATE_KNOWN",
    "UNKNOWN_TOPIC_OR_PARTITION",
    "UNKNOWN_TOPIC_ID",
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
        let client = broker_client(options)?;
        tasks.spawn(run_broker(client, id, epochs.clone(), Arc::clone(&meter)));
    }
    for number in 0..options.clients {
        let task = Task {
            client: public_client(options)?,
            topic: options.topic.clone(),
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

fn public_client(options: &Options) -> anyhow::Result<PublicClient> {
    let mut client = PublicClient::new(options.nodes.iter().cloned())?;
    if let Some(file) = &options.ca_file {
        client = client.with_tls(trusting(&std::fs::read(file)?)?)?;
    }
    if let Some(file) = &options.token_file {
        client = client.with_token(&std::fs::read_to_string(file)?)?;
    }
    Ok(client)
}

fn broker_client(options: &Options) -> anyhow::Result<Client> {
    // Packets to a deleted pod are dropped, so only a timeout detects its loss.
    let mut builder = http_builder()
        .timeout(BROKER_TIMEOUT)
        .connect_timeout(Duration::from_secs(1));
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
    Ok(Client::new(nodes, 0, Arc::default()).with_limits(BACKOFF_MAX, DEADLINE))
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

/// A client that repeatedly updates its partition, creates a topic, updates the partition again and
/// deletes the topic.
struct Task {
    client: PublicClient,
    topic: String,
    number: u32,
    epochs: Epochs,
    meter: Arc<Meter>,
}

impl Task {
    async fn run(self, partitions: u32, pause: Duration) {
        let mut epochs = self.epochs.subscribe();
        // This cannot fail, because the task holds a sender.
        let _ = epochs.wait_for(|all| all.len() == REPLICAS.len()).await;
        // All clients try to create the shared topic, and one succeeds.
        let topic = &self.topic;
        while let Err(error) = self
            .create(topic, partitions, &["TOPIC_ALREADY_EXISTS"])
            .await
        {
            self.meter.record_error(&error);
            sleep(BACKOFF_MAX).await;
        }
        let run = &Uuid::new_v4().simple().to_string()[..8];
        let mut partition = self.reload().await;
        for count in 0_u64..=u64::MAX {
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
        &self,
        count: u64,
        name: &str,
        partition: Option<&mut (Uuid, PartitionResponse)>,
    ) -> anyhow::Result<Event> {
        match (count % 4, partition) {
            (1, _) => self.create(name, 1, &[]).await,
            // There is nothing to delete if the creation failed.
            (3, _) => event(
                self.client.delete_topic(name).await,
                &["UNKNOWN_TOPIC_OR_PARTITION"],
            ),
            (_, Some((topic_id, partition))) => self.update(*topic_id, partition).await,
            (_, None) => Ok(Event::Stale),
        }
    }

    async fn create(&self, name: &str, partitions: u32, stale: &[&str]) -> anyhow::Result<Event> {
        let request = CreateTopicRequest {
            topic_name: Some(name.to_owned()),
            num_partitions: Some(partitions),
            replication_factor: Some(REPLICAS.len().try_into()?),
            ..CreateTopicRequest::default()
        };
        event(self.client.create_topic(&request).await, stale)
    }

    async fn update(
        &self,
        topic_id: Uuid,
        partition: &mut PartitionResponse,
    ) -> anyhow::Result<Event> {
        let Some(request) = toggle_isr(partition, &self.epochs.borrow()) else {
            return Ok(Event::Stale);
        };
        let updated = self
            .client
            .update_partition_by_id(topic_id, self.number, &request)
            .await;
        event(
            updated.map(|response| *partition = response.body),
            STALE_CODES,
        )
    }

    /// Reads the topic ID and this client's partition. Returns `None` if the read fails or the
    /// partition does not exist.
    async fn reload(&self) -> Option<(Uuid, PartitionResponse)> {
        sleep(RELOAD_DELAY).await;
        let path = format!("/topics/{}?consistency=linearizable", self.topic);
        let topic = self.client.read::<TopicResponse>(&path).await;
        let topic = topic
            .map_err(|error| self.meter.record_error(&error.into()))
            .ok()?;
        let mut partitions = topic.body.partitions.into_iter();
        let partition = partitions.find(|it| it.partition_id == self.number)?;
        Some((topic.body.topic_id, partition))
    }
}

/// Maps a result to an event. Errors are propagated unless their code is in `stale`.
fn event<T>(result: Result<T, ClientError>, stale: &[&str]) -> anyhow::Result<Event> {
    match result {
        Ok(_) => Ok(Event::Write),
        Err(error) if error.problem().is_some_and(|it| stale.contains(&&*it.code)) => {
            Ok(Event::Stale)
        }
        Err(error) => Err(error.into()),
    }
}
