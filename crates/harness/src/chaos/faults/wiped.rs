//! A node loses its disk, and replaces itself under a new directory id.

use async_trait::async_trait;

use super::{Fault, Stage};
use crate::local::wait_until;

/// The other nodes apply this number of entries before the empty node joins.
const ENTRIES: u64 = 100;

#[derive(Default)]
pub(super) struct Wiped;

#[async_trait(?Send)]
impl Fault for Wiped {
    fn ends_by_itself(&self) -> bool {
        true
    }

    async fn strike(&mut self, stage: &mut Stage, node: u32) -> anyhow::Result<()> {
        stage.quorum.node(node)?.kill()?;
        stage.start_empty(node).await?;
        writes_go_on(stage).await?;
        stage.quorum.observe(node).await?;
        stage.vote(&stage.ids()).await
    }
}

/// Without this wait, the fault may end a few milliseconds after the election. The clients could not write in that time.
async fn writes_go_on(stage: &mut Stage) -> anyhow::Result<()> {
    let mut first = None;
    wait_until("writes go on beside the empty node", async || {
        let controller = stage.quorum.leading().await?;
        let seen = stage.quorum.rest(controller)?.get("/controller").await?;
        let applied = seen.number("appliedIndex")?;
        Ok((applied >= *first.get_or_insert(applied) + ENTRIES).then_some(()))
    })
    .await
}
