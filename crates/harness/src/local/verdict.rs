//! Reads everything that a load made from one node, for the checkers.

use anyhow::ensure;
use dmq_api::rest::topics::{TopicList, TopicResponse};
use dmq_metadata::PARTITION_EPOCH_GAP;
use dmq_store::{Credentials, open_as};
use dmq_testkit::checkers::{Final, History, exactly_once};

use super::quorum::Quorum;
use super::workload::CHAIN_TOPIC;
use crate::rest::Rest;

/// Topics of one page.
const PAGE: usize = 1_000;

/// Fails unless the node's state is what the history of a load says: nothing lost, nothing done twice, nothing from
/// nowhere. The first page is read linearizably, so any node may be asked.
pub async fn check_exactly_once(rest: &Rest, history: &History) -> anyhow::Result<()> {
    check(rest, history, 0).await
}

/// The same of a history that ended before the recovery of a survivor: epochs of partitions were raised by it.
pub async fn check_exactly_once_before_recovery(
    rest: &Rest,
    history: &History,
) -> anyhow::Result<()> {
    check(rest, history, PARTITION_EPOCH_GAP.into()).await
}

/// Reads every row of a node's database. Fails unless they are the state at the index that the database names, and returns it.
pub async fn check_rows(quorum: &Quorum, id: u32) -> anyhow::Result<u64> {
    let url = quorum.options.stores.get(usize::try_from(id - 1)?);
    let url = url.map_or("sqlite:", String::as_str);
    let mut store = open_as(url, &quorum.data_directory(id), &Credentials::default())?;
    let audit = store.audit().await?;
    ensure!(
        audit.rows_hash == Ok(audit.at.state_hash),
        "rows of node {id}: {audit:?}"
    );
    Ok(audit.at.index.0)
}

async fn check(rest: &Rest, history: &History, first_epoch: u64) -> anyhow::Result<()> {
    ensure!(
        !history.writes.is_empty(),
        "the load wrote nothing, so nothing was tested"
    );
    let found = Final {
        first_epoch,
        ..read_final(rest).await?
    };
    let wrong = exactly_once(history, &found, &[CHAIN_TOPIC.to_owned()].into());
    ensure!(
        wrong.is_empty(),
        "{} of {}:\n{}",
        wrong.len(),
        history.writes.len(),
        wrong.join("\n")
    );
    Ok(())
}

async fn read_final(rest: &Rest) -> anyhow::Result<Final> {
    let mut found = Final::default();
    for name in topic_names(rest).await? {
        let answer = rest.get(&format!("/topics/{name}")).await?.success()?;
        let topic: TopicResponse = answer.body()?;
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
        let after = names
            .last()
            .map(|last| format!("&after={last}"))
            .unwrap_or_default();
        let path = format!("/topics?consistency=linearizable&limit={PAGE}{after}");
        let page: TopicList = rest.get(&path).await?.success()?.body()?;
        names.extend(page.topics.into_iter().map(|topic| topic.topic_name));
        if page.next.is_none() {
            return Ok(names);
        }
    }
}
