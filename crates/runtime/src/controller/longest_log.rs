//! Runs the rounds of [`Elections`], and compares logs for the unclean elections that clients request.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dmq_controller::elections::{
    BACKOFF, Elections, LogEnds, RoundPlan, SilentBrokers, record_gaps,
};
use dmq_metadata::longest_log::LogChoice;
use dmq_metadata::{
    Command, Election, Image, Partition, PartitionKey, ReplicaGap, UpdateLeader, longest_log,
};
use tokio::time::sleep;

use super::{Activity, Moment, Tenure};
use crate::brokers::{BrokerClient, InFlight, LogEndClient, TIMEOUT, blocking};
use crate::handle::{CommandRequest, Handle, HandleError};

/// How long a client's request compares logs. It stays below the default timeout of `dmqctl`.
const COMPARISON_MAX: Duration = Duration::from_secs(10);

/// Runs forever, on every node.
pub(super) async fn run(handle: Handle, brokers: BrokerClient, activity: Arc<Activity>) {
    let client = brokers.log_ends.as_ref();
    let mut elections = Elections::default();
    let mut in_flight = InFlight::default();
    loop {
        let finished = Box::pin(round(&handle, client, &activity, elections, &mut in_flight)).await;
        elections = finished.unwrap_or_else(|error| {
            tracing::warn!(error, "failed to run unclean leader elections; retrying");
            Elections::default()
        });
        let view = handle.view();
        if let Some(client) = client.filter(|_| view.image.counts().offline_partitions == 0) {
            // No retry is left to continue.
            drop(client.take_requested());
        }
        let interval = elections.interval(&view.image);
        drop(view);
        sleep(interval).await;
    }
}

/// Fails only if a decision panics.
async fn round(
    handle: &Handle,
    client: Option<&Arc<LogEndClient>>,
    activity: &Activity,
    mut elections: Elections,
    in_flight: &mut InFlight,
) -> Result<Elections, String> {
    let heartbeats = activity.positions().heartbeats_since(Duration::ZERO);
    let asked = Moment::of(handle);
    let connection = client.map(|it| it.connection(&asked.view.image));
    let start = move || {
        (
            elections.start_round(asked.local(), connection, &heartbeats),
            elections,
            asked,
        )
    };
    let (plan, mut elections, asked) = blocking(start).await?;
    let tenure = Tenure::at(handle, &asked.status);
    let questions = match plan {
        RoundPlan::Configure(command) => {
            commit(tenure, vec![command]).await;
            return Ok(elections);
        }
        RoundPlan::Ask(questions) => questions,
        RoundPlan::StandBy => return Ok(elections),
    };
    let Some(client) = client else {
        return Ok(elections);
    };
    let found = client
        .ask(&asked.view.image, questions, TIMEOUT, in_flight)
        .await;
    let latest = Moment::of(handle);
    let finish = move || {
        let due = elections.finish_round(asked.local(), found, latest.local());
        (due, elections.unanswered(&latest.view.image), elections)
    };
    let (due, unanswered, elections) = blocking(finish).await?;
    client.unanswered.store(Arc::new(unanswered));
    commit(tenure, due).await;
    Ok(elections)
}

async fn commit(tenure: Option<Tenure>, commands: Vec<Command>) {
    if let Some(tenure) = tenure
        && let Err(error) = tenure.commit_all(commands).await
    {
        tracing::warn!(%error, "failed to commit what a comparison of logs has found; retrying");
    }
}

/// Chooses the winners of the unclean elections that a client's command requests, and records the
/// gaps in their logs. Every front end calls this before it proposes a command, because `apply`
/// rejects such elections otherwise.
pub async fn prepare_elections(
    handle: &Handle,
    brokers: &BrokerClient,
    command: &mut Command,
) -> Result<(), HandleError> {
    let gaps = choose_leaders(handle, brokers, command).await?;
    for record in record_gaps(&gaps) {
        handle.propose(CommandRequest::own(record)).await?;
    }
    Ok(())
}

/// Like [`prepare_elections`], but only returns the gaps, as a preview must.
pub async fn choose_leaders(
    handle: &Handle,
    brokers: &BrokerClient,
    command: &mut Command,
) -> Result<Vec<ReplicaGap>, HandleError> {
    let mut updates = command.elections_mut();
    updates.retain(|update| update.election == Election::Unclean);
    if updates.is_empty() {
        return Ok(Vec::new());
    }
    let view = handle.view();
    let image = &view.image;
    let keys: Vec<PartitionKey> = (updates.iter())
        .filter_map(|update| waiting(image, update).map(Partition::key))
        .collect();
    let comparison = Box::pin(compare_logs(handle, brokers, image, &keys)).await?;
    let mut gaps = Vec::new();
    for update in updates {
        if let Some(partition) = waiting(image, update)
            && let Some(choice) = comparison.choose(image, partition)
        {
            gaps.extend(
                comparison
                    .ends
                    .new_gaps(image, partition, Some(choice.broker)),
            );
            update.election = Election::LongestLog(choice);
        }
    }
    Ok(gaps)
}

fn waiting<'a>(image: &'a Image, update: &UpdateLeader) -> Option<&'a Partition> {
    let partition: &Partition =
        image.partition(image.topic(&update.topic)?.id, update.partition_id)?;
    (partition.leader.is_none() && longest_log::applies(image, partition)).then_some(partition)
}

/// What a client's request has learnt about the logs.
#[derive(Debug, Default)]
pub struct Comparison {
    pub ends: LogEnds,
    /// The partitions for which a broker that keeps responding has not finished.
    unfinished: BTreeSet<PartitionKey>,
}

impl Comparison {
    /// Returns `None` rather than pass over a log that a retry would report.
    pub fn choose(&self, image: &Image, partition: &Partition) -> Option<LogChoice> {
        let choice = self.ends.choose(image, partition);
        choice.filter(|_| !self.unfinished.contains(&partition.key()))
    }
}

/// Asks the online replicas of offline partitions where their logs end, and gives up on
/// [`SilentBrokers`]. Only the controller may be able to reach the brokers, so other nodes fail.
pub async fn compare_logs(
    handle: &Handle,
    brokers: &BrokerClient,
    image: &Image,
    keys: &[PartitionKey],
) -> Result<Comparison, HandleError> {
    let status = handle.status();
    if !keys.is_empty() && !status.is_leader() {
        let (leader, url) = (status.leader_node(), status.leader_url.clone());
        return Err(HandleError::NotController { leader, url });
    }
    let Some(client) = &brokers.log_ends else {
        return Ok(Comparison::default());
    };
    let (mut ends, mut in_flight) = client.take_requested();
    let (started, mut silent) = (Instant::now(), SilentBrokers::default());
    let mut questions = silent.questions(image, &ends, keys);
    while !questions.is_empty() && started.elapsed() < COMPARISON_MAX {
        let asked = questions.keys().copied().collect();
        let asked_at = started.elapsed();
        let found = client.ask(image, questions, BACKOFF, &mut in_flight).await;
        silent.record(&asked, &found, asked_at..started.elapsed());
        for (broker, question, end) in found.ends {
            ends.record(image, broker, question, end);
        }
        questions = silent.questions(image, &ends, keys);
        if !questions.is_empty() {
            sleep(BACKOFF).await;
        }
    }
    client.leave_requested(image, ends.clone(), in_flight);
    let unfinished = questions.values().flatten().map(|it| it.key).collect();
    Ok(Comparison { ends, unfinished })
}
