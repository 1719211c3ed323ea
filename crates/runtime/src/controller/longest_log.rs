//! Runs the unclean elections that compare the replicas' logs. [`longest_log`] has the rules.

use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dmq_metadata::longest_log::{self, Elector, LogEnds, Questions, SHORT_WAIT};
use dmq_metadata::{
    Batch, Command, Election, FeatureLevel, Image, OPERATIONS_MAX, Partition, PartitionKey,
    SetLogComparison, UpdateLeader,
};
use tokio::time::sleep;

use crate::brokers::{BrokerClient, ElectionRetries, LogEndClient, TIMEOUT, blocking, uptime};
use crate::handle::{CommandRequest, Handle, HandleError};

const INTERVAL: Duration = Duration::from_millis(200);
/// Each offline partition adds this to the interval, which bounds the share of a core that it takes.
const INTERVAL_PER_PARTITION: Duration = Duration::from_micros(10);
/// The backoff before brokers are asked again.
const BACKOFF: Duration = Duration::from_millis(500);

/// Runs forever, on every node.
pub async fn run(handle: Handle, brokers: BrokerClient) {
    let client = brokers.log_ends.as_deref();
    let elections = async {
        let mut elector = Elector::default();
        loop {
            if let Err(error) = Box::pin(lead(&handle, client, &mut elector)).await {
                tracing::warn!(error, "failed to run unclean leader elections; retrying");
            }
            elector = stand_by(&handle, client, elector).await.unwrap_or_default();
            sleep(interval(&handle)).await;
        }
    };
    let probes = async {
        if let Some(client) = client {
            loop {
                sleep(client.interval).await;
                probe(&handle, client).await;
            }
        }
    };
    tokio::join!(elections, probes);
}

fn interval(handle: &Handle) -> Duration {
    let offline = handle.view().image.counts().offline_partitions;
    INTERVAL + INTERVAL_PER_PARTITION * u32::try_from(offline).unwrap_or(u32::MAX)
}

/// Collects what a new controller could no longer learn once a partition's leader is down. Returns
/// `None` if nothing is worth keeping.
async fn stand_by(
    handle: &Handle,
    client: Option<&LogEndClient>,
    mut elector: Elector,
) -> Option<Elector> {
    let asked = handle.view();
    let client = client.filter(|_| asked.image.compares_logs())?;
    let view = Arc::clone(&asked);
    let observe = move || (elector.stand_by(&view.image, uptime()), elector);
    let (questions, mut elector) = blocking(observe).await.ok()?;
    // A node that is behind may have addresses that no longer belong to the brokers.
    if questions.is_empty() || !handle.status().ready {
        return Some(elector);
    }
    let found = client.ask(&asked.image, questions, SHORT_WAIT).await;
    let record = move || {
        for (broker, key, end) in found.ends {
            elector.record(&asked.image, broker, key, end);
        }
        elector
    };
    blocking(record).await.ok()
}

/// Returns when this node may no longer elect.
async fn lead(
    handle: &Handle,
    client: Option<&LogEndClient>,
    elector: &mut Elector,
) -> Result<(), String> {
    let term = handle.status().term;
    let mut retries = ElectionRetries::default();
    loop {
        let (status, view) = (handle.status(), handle.view());
        let is_supported =
            view.image.serves_kafka() && view.image.feature_level() >= FeatureLevel::LONGEST_LOG;
        if !is_supported || !status.is_caught_up_leader() || status.term != term {
            return Ok(());
        }
        let client = client.filter(|it| it.has_listener(&view.image));
        let enabled = client.is_some();
        let is_stored = view.image.compares_logs() == enabled;
        drop(view);
        // Enabling cannot wait for the end of a hold, which is when the brokers return.
        if !is_stored && (enabled || !status.is_leadership_frozen) {
            commit(
                handle,
                Command::SetLogComparison(SetLogComparison { enabled }),
            )
            .await?;
        }
        let Some(client) = client.filter(|_| !status.is_leadership_frozen) else {
            return Ok(());
        };
        elector.starting = status.starting_brokers.iter().copied().collect();
        *elector = round(handle, client, mem::take(elector), &mut retries, uptime()).await?;
        sleep(interval(handle)).await;
    }
}

/// `now` is the start of the round, so a wait ends only after a last request.
async fn round(
    handle: &Handle,
    client: &LogEndClient,
    mut elector: Elector,
    retries: &mut ElectionRetries,
    now: Duration,
) -> Result<Elector, String> {
    let asked = handle.view();
    let view = Arc::clone(&asked);
    let observe = move || (elector.observe(&view.image, now), elector);
    let (mut questions, mut elector) = blocking(observe).await?;
    if client.is_automatic() {
        retries.start(&asked.image, &mut questions, uptime());
    }
    let expected: usize = questions.values().map(Vec::len).sum();
    let found = client.ask(&asked.image, questions, TIMEOUT).await;
    elector.unreachable = retries.finish(&found, uptime());
    let is_incomplete = found.ends.len() < expected;
    let (view, timeout) = (handle.view(), client.election_wait);
    let decide = move || {
        elector.denied = found.denied;
        for (broker, key, end) in found.ends {
            elector.record(&asked.image, broker, key, end);
        }
        (elector.due(&view.image, now, timeout), elector)
    };
    let (due, elector) = blocking(decide).await?;
    for batch in due.chunks(OPERATIONS_MAX) {
        let operations = batch.to_vec();
        // The waits are kept, so that these elections are still due in the next round.
        if let Err(error) = commit(handle, Command::Batch(Batch { operations })).await {
            tracing::warn!(error, "failed to elect the longest logs; retrying");
            break;
        }
    }
    if is_incomplete {
        sleep(BACKOFF).await;
    }
    Ok(elector)
}

pub(super) async fn commit(handle: &Handle, command: Command) -> Result<(), String> {
    let write = handle.propose(CommandRequest::own(command)).await;
    let outcome = write.map_err(|error| error.to_string())?.outcome;
    outcome.map(drop).map_err(|rejection| rejection.message)
}

/// Asks each broker about one replica, so that a missing right is reported before an outage.
async fn probe(handle: &Handle, client: &LogEndClient) {
    let (view, is_leader) = (handle.view(), handle.status().is_leader());
    let mut questions = Questions::new();
    if is_leader && client.has_listener(&view.image) {
        questions.extend(view.image.brokers().filter_map(|broker| {
            let key = view.image.first_partition_on(broker.id)?;
            (broker.is_active() && broker.kafka.is_some()).then(|| (broker.id, vec![key]))
        }));
    }
    client.forget_others(&questions);
    client.ask(&view.image, questions, TIMEOUT).await;
}

/// Chooses the winners of the unclean elections that a client's command requests. Every front end
/// calls this before it proposes or previews a command, because `apply` rejects them otherwise.
pub async fn choose_leaders(
    handle: &Handle,
    brokers: &BrokerClient,
    command: &mut Command,
) -> Result<(), HandleError> {
    let mut updates = command.elections_mut();
    updates.retain(|update| update.election == Election::Unclean);
    if updates.is_empty() {
        return Ok(());
    }
    let view = handle.view();
    let image = &view.image;
    let keys: Vec<PartitionKey> = (updates.iter())
        .filter_map(|update| waiting(image, update).map(Partition::key))
        .collect();
    let ends = Box::pin(log_ends(handle, brokers, image, &keys)).await?;
    for update in updates {
        if let Some(choice) = waiting(image, update).and_then(|it| ends.choose(image, it)) {
            update.election = Election::LongestLog(choice);
        }
    }
    Ok(())
}

fn waiting<'a>(image: &'a Image, update: &UpdateLeader) -> Option<&'a Partition> {
    let partition: &Partition =
        image.partition(image.topic(&update.topic)?.id, update.partition_id)?;
    (partition.leader.is_none() && longest_log::applies(image, partition)).then_some(partition)
}

/// Returns the log ends that the online replicas of offline partitions report within
/// [`SHORT_WAIT`]. Only the controller may be able to reach the brokers, so other nodes fail.
pub async fn log_ends(
    handle: &Handle,
    brokers: &BrokerClient,
    image: &Image,
    keys: &[PartitionKey],
) -> Result<LogEnds, HandleError> {
    let (status, mut ends) = (handle.status(), LogEnds::default());
    if !keys.is_empty() && !status.is_leader() {
        let (leader, url) = (status.leader_node(), status.leader_url.clone());
        return Err(HandleError::NotController { leader, url });
    }
    let Some(client) = &brokers.log_ends else {
        return Ok(ends);
    };
    let (started, mut questions) = (Instant::now(), ends.missing(image, keys));
    loop {
        let left = SHORT_WAIT.saturating_sub(started.elapsed());
        for (broker, key, end) in client.ask(image, questions, left).await.ends {
            ends.record(image, broker, key, end);
        }
        questions = ends.missing(image, keys);
        if questions.is_empty() || started.elapsed() + BACKOFF * 2 > SHORT_WAIT {
            return Ok(ends);
        }
        sleep(BACKOFF).await;
    }
}
