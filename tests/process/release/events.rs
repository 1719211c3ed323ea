//! The event history. The events after the snapshots are not in the data directories, so a later
//! version must derive the same ones from the log.

use anyhow::{Context as _, ensure};
use dmq_harness::local::Rest;
use serde_json::{Map, Value};

/// Returns the events by their IDs, because every start of the quorum adds more.
pub(super) async fn list(rest: &Rest) -> anyhow::Result<Value> {
    let path = "/events?limit=1000&consistency=linearizable";
    let mut page = rest.get(path).await?.success()?.json;
    ensure!(page["hasMore"] == false, "the history has several pages");
    let mut by_id = Map::new();
    for mut event in serde_json::from_value::<Vec<Map<String, Value>>>(page["events"].take())? {
        // A release may reword it.
        event.remove("message");
        let id = event["id"].as_str().context("id")?.to_owned();
        by_id.insert(id, event.into());
    }
    ensure!(!by_id.is_empty(), "the history is empty");
    Ok(by_id.into())
}

/// Checks that every recorded event is still there, and names the first that is not.
pub(super) fn check_kept(recorded: &Value, now: &Value) -> anyhow::Result<()> {
    for (id, event) in recorded.as_object().context("no events were recorded")? {
        let found = &now[id];
        ensure!(
            super::is_subset(event, found),
            "before: {event}\nnow: {found}"
        );
    }
    Ok(())
}
