//! Adds a spare node as a voter, removes and re-adds another voter, then removes the spare.

use async_trait::async_trait;

use super::{Environment, Fault};

#[derive(Default)]
pub(super) struct Membership;

#[async_trait(?Send)]
impl Fault for Membership {
    fn is_one_shot(&self) -> bool {
        true
    }

    fn uses_spare(&self) -> bool {
        true
    }

    async fn inject(&mut self, env: &mut Environment, node: u32) -> anyhow::Result<()> {
        let (spare, voters) = (env.spare, env.ids());
        env.start_empty(spare).await?;
        env.quorum.add_observer(spare).await?;
        let all = [&voters[..], &[spare]].concat();
        env.set_voters(&all).await?;
        let others: Vec<u32> = all.into_iter().filter(|id| *id != node).collect();
        env.set_voters(&others).await?;
        env.quorum.add_observer(node).await?;
        env.set_voters(&voters).await
    }

    /// Kills the spare node, which has kept running since its removal.
    async fn heal(&mut self, env: &mut Environment, _node: u32) -> anyhow::Result<()> {
        let spare = env.spare;
        env.quorum.node(spare)?.kill()
    }
}
