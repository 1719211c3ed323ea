//! Freezes all databases.

use async_trait::async_trait;

use super::{Environment, Fault};
use crate::chaos::databases::FreezeGuard;

#[derive(Default)]
pub(super) struct DatabaseSlow {
    frozen: Option<FreezeGuard>,
}

#[async_trait(?Send)]
impl Fault for DatabaseSlow {
    fn has_victim(&self) -> bool {
        false
    }

    async fn inject(&mut self, env: &mut Environment, _node: u32) -> anyhow::Result<()> {
        let ids = env.ids();
        self.frozen = Some(env.databases.freeze(&env.quorum, &ids)?);
        Ok(())
    }

    async fn heal(&mut self, env: &mut Environment, _node: u32) -> anyhow::Result<()> {
        env.databases.thaw(self.frozen.take());
        Ok(())
    }
}
