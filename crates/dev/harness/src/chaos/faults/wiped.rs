//! Wipes one node's disk and rejoins it with a new directory ID.

use async_trait::async_trait;

use super::{Environment, Fault};
use crate::local::wait_until;

/// Number of entries that the other nodes must apply before the wiped node rejoins.
const ENTRIES: u64 = 100;

#[derive(Default)]
pub(super) struct Wiped;

#[async_trait(?Send)]
impl Fault for Wiped {
    fn is_one_shot(&self) -> bool {
        true
    }

    async fn inject(&mut self, env: &mut Environment, node: u32) -> anyhow::Result<()> {
        env.quorum.node(node)?.kill()?;
        env.start_empty(node).await?;
        wait_for_writes(env).await?;
        env.quorum.add_observer(node).await?;
        env.set_voters(&env.ids()).await
    }
}

/// Waits for writes to resume. Otherwise the fault could end a few milliseconds after the election,
/// before any client has had time to write.
async fn wait_for_writes(env: &mut Environment) -> anyhow::Result<()> {
    let mut first = None;
    wait_until("writes resume without the wiped node", async || {
        let controller = env.quorum.leading().await?;
        let seen = env.quorum.rest(controller)?.get("/controller").await?;
        let applied = seen.number("appliedIndex")?;
        Ok((applied >= *first.get_or_insert(applied) + ENTRIES).then_some(()))
    })
    .await
}
