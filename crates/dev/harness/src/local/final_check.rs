//! Reads the final state from a node and checks it against the load history.

use anyhow::ensure;
use dmq_api::rest::topics::{TopicList, TopicResponse};
use dmq_checkers::{FinalState, History, exactly_once};
use dmq_metadata::PARTITION_EPOCH_GAP;
use dmq_store::{Credentials, open_as};

use super::quorum::Quorum;
use super::workload::{CHAIN_TOPIC, Load};
use crate::rest::Rest;

/// Page size for listing topics.
const PAGE: usize = 1_000;

/// Checks that the node's state matches the history, with no lost, duplicated or unexpected writes.
/// The topic list is read linearizably, so any node can be used.
pub async fn check_exactly_once(rest: &Rest, history: &History) -> anyhow::Result<()> {
    check(rest, history, 0).await
}

/// Stops the load, then checks that every acknowledged write was applied exactly once and that all
/// nodes have the same state.
pub async fn finish_and_check(quorum: &mut Quorum, load: Load) -> anyhow::Result<()> {
    let history = load.finish().await?;
    quorum.applied(history.last_index()).await?;
    quorum.same_state_everywhere().await?;
    let controller = quorum.controller().await?;
    check_exactly_once(&quorum.rest(controller)?, &history).await
}

/// Like [`check_exactly_once`], for a history recorded before a quorum recovery, which bumps the
/// partition epochs.
pub async fn check_exactly_once_before_recovery(
    rest: &Rest,
    history: &History,
) -> anyhow::Result<()> {
    check(rest, history, PARTITION_EPOCH_GAP.into()).await
}

/// Checks that the rows in a node's database match the state at the database's recorded index, and
/// returns that index.
pub async fn check_rows(quorum: &Quorum, id: u32) -> anyhow::Result<u64> {
    let url = quorum.options.stores.get(usize::try_from(id - 1)?);
    let url = url.map_or("sqlite:", String::as_str);
    let mut store = open_as(url, &quorum.data_directory(id), &Credentials::default())?;
    let audit = store.audit().await?;
    ensure!(
        audit.rows_hash == Ok(audit.at.state_hash),
        "database rows of node {id} do not match the state hash: {audit:?}"
    );
    Ok(audit.at.index.0)
}

async fn check(rest: &Rest, history: &History, first_epoch: u64) -> anyhow::Result<()> {
    ensure!(
        !history.writes.is_empty(),
        "the history contains no writes to check"
    );
    let found = FinalState {
        first_epoch,
        ..read_final(rest).await?
    };
    let wrong = exactly_once(history, &found, &[CHAIN_TOPIC.to_owned()].into());
    ensure!(
        wrong.is_empty(),
        "{} violations in {} writes:\n{}",
        wrong.len(),
        history.writes.len(),
        wrong.join("\n")
    );
    Ok(())
}

async fn read_final(rest: &Rest) -> anyhow::Result<FinalState> {
    let mut found = FinalState::default();
    for name in topic_names(rest).await? {
        let response = rest.get(&format!("/topics/{name}")).await?.success()?;
        let topic: TopicResponse = response.body()?;
        found.topics.insert(name.clone(), topic.created_index);
        for row in topic.partitions {
            let partition = (name.clone(), row.partition_id.into());
            found.epochs.insert(partition, row.partition_epoch.into());
        }
    }
    Ok(found)
}

async fn topic_names(rest: &Rest) -> anyhow::Result<Vec<String>> {
    let mut names: Vec<String> = Vec::new();
    loop {
        let after = names.last().map_or_default(|last| format!("&after={last}"));
        let path = format!("/topics?consistency=linearizable&limit={PAGE}{after}");
        let page: TopicList = rest.get(&path).await?.success()?.body()?;
        names.extend(page.topics.into_iter().map(|topic| topic.topic_name));
        if page.next.is_none() {
            return Ok(names);
        }
    }
}
